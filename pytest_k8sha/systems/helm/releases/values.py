"""Turns values files, mappings and keywords into options of Helm."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path, PurePath
from typing import Any

from pytest_k8sha.core import commands, text_files
from pytest_k8sha.core.errors import FileProblem, FileProblems, UsageError
from pytest_k8sha.core.files import write
from pytest_k8sha.core.yaml_io import documents
from pytest_k8sha.systems.helm.releases import downloads, folders

__tracebackhide__ = True  # pytest would show the arguments, which have the values

Values = str | Path | Mapping[str, Any]
"""A values file, or its content."""

_MISREAD_IN_PATH = re.compile(r'[,"%\n]')
"""Helm parses the value of ``--values`` as CSV, and then as a URL."""


def options(
    folder: Path, files: Sequence[Values], keywords: Mapping[str, Any], search: Sequence[Path] = ()
) -> tuple[str, ...]:
    """Returns a ``--values`` option for each file and then for the keywords, so that later ones win.

    Mappings go to files that only this user can read. Raises `FileProblems` with the errors of all files.
    """
    paths = []
    problems: list[FileProblem] = []
    for item in (*files, keywords):
        if not isinstance(item, Mapping):
            try:
                paths.append(_checked_file(item, folder, search))
            except FileProblems as error:
                problems += error.problems
        elif item:
            paths.append(_private_file(_as_json(item), folder))

    if problems:
        raise FileProblems(problems)
    return tuple(commands.options(values=paths))


def read(file: Path) -> list[object]:
    """Returns the documents of a values file without validating it: its text if it has none, or nothing."""
    try:
        text = text_files.read(file)
    except FileProblems:
        return []

    parsed = documents.parse(text, str(file), [], duplicate_keys=True)
    return [document for document, _ in parsed] or [text]


def _checked_file(name: str | Path, folder: Path, search: Sequence[Path]) -> Path:
    path = folders.find(name, search)
    if path is None:
        message = "does not exist; pass the path of a values file"
        raise FileProblems([FileProblem(downloads.public(str(name)), 0, "", message)])

    text = text_files.read(path)
    _validate(text, folders.shown(path))

    # A pipe can be read only once, and Helm does not read every encoding.
    is_plain = path.is_file() and path.stat().st_size == len(text.encode())
    if not is_plain or _MISREAD_IN_PATH.search(str(path)):
        return _private_file(text, folder)
    return path


def _validate(text: str, name: str) -> None:
    problems: list[FileProblem] = []

    # In Helm, the last of two equal keys wins.
    for document, _ in documents.parse(text, name, problems, duplicate_keys=True):
        if document is not None and not isinstance(document, dict):
            problems.append(
                FileProblem(name, 1, "", "must be a mapping, with lines such as `replicas: 2`")
            )

    if problems:
        raise FileProblems(problems)


def _as_json(values: Mapping[str, Any]) -> str:
    """JSON quotes every string. In YAML, Helm would read ``y`` as a boolean."""
    try:
        return json.dumps(values, ensure_ascii=False, allow_nan=False, default=_plain)
    except (TypeError, ValueError) as error:
        remedy = "use only strings, finite numbers, booleans, None, lists and mappings"
        raise UsageError(f"the values cannot be passed to Helm ({error})", remedy=remedy) from None


def _plain(value: object) -> object:
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, PurePath):
        return str(value)
    raise TypeError(f"one has the type {type(value).__name__}")


def _private_file(text: str, folder: Path) -> Path:
    path = folders.new(folder) / "values.yaml"
    write(path, text)
    return path
