"""Fills in the ``${name}`` placeholders of the experiment files that a test runs."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from pytest_k8sha.clusters.kube.manifests import substitute
from pytest_k8sha.core import text_files
from pytest_k8sha.core.errors import UsageError

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

_YAML_SYNTAX = re.compile(r"""["'\\{}\[\],#]|: |^[&*!|>]""")
"""The linter reads the text, so values are filled in there. These characters could change its structure."""


def filled_texts(
    paths: Sequence[Path], variables: Mapping[str, object], namespace: Callable[[], str]
) -> dict[Path, str]:
    """Returns the text of each file with its placeholders filled in. ``namespace`` is called only if a file needs it.

    Raises `FileProblems` if a file cannot be read, and `UsageError` for a variable that is invalid or unused.
    """
    texts = {path: text_files.read(path) for path in paths}

    def is_used(name: str) -> bool:
        return any(f"${{{name}}}" in text for text in texts.values())

    for name in variables:
        if not is_used(name):
            raise UsageError(
                f"no experiment file has the placeholder ${{{name}}}",
                remedy=f"correct or remove {name}=…; an objective belongs to cluster.traffic(…) or to the marker",
            )

    values = {name: _as_text(name, value) for name, value in variables.items()}
    if is_used("namespace"):
        values["namespace"] = namespace()
    return {path: substitute(text, values) for path, text in texts.items()}


def _as_text(name: str, value: object) -> str:
    text = str(value)
    is_scalar = isinstance(value, str | int | float)
    if not is_scalar or not text.isprintable() or _YAML_SYNTAX.search(text):
        raise UsageError(
            f"the value of ${{{name}}} must be a number, or one line without YAML syntax such as quotes and commas",
            remedy="write the value into the file",
        )
    return text
