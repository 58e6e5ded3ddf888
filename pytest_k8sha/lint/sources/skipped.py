"""The files, releases and objects that the linter did not check, each with the reason."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.text import plural


@dataclass(frozen=True)
class ReleaseKind:
    """A custom resource that deploys manifests from a chart or a repository.

    The linter does not render them, and lists the resource as not checked::

        ReleaseKind("deploy.example.com", "Release")
    """

    api_group: str
    kind: str


RELEASE_KINDS: ExtensionPoint[ReleaseKind] = ExtensionPoint(
    "LintSupport.release_kinds", ReleaseKind
)


NOT_A_MANIFEST = "not a Kubernetes manifest"
NOT_RENDERED = "remote or generated; pipe the rendered manifests to k8sha lint -"
NEEDS_VALUE = "needs a value"
PATCH = "invalid alone, but its path suggests a patch"
NO_OBJECTS = "no objects"
NAMED = 5
"""How many names a line about skipped input lists."""

NO_RULE = "no rule for the kind"
FIELDS_ONLY = "only the fields were validated"
TEMPLATE = "a template; lint the rendered file"
NO_SECTION = "empty, or without a section that the program knows"
PREPROCESSED = "has includes, conditions or parameters"
INVALID = "invalid; see the errors"
NO_SHELL_PARSER = "only the shell scripts, which need a parser; run `pip install tree-sitter`"
ENCRYPTED = "encrypted with SOPS"


@dataclass(frozen=True, slots=True)
class Skipped:
    """A part of the input that the linter did not check.

    ``name`` is a path, or ``Kind namespace/name``. ``line`` counts from 1, and is 0 for a whole file or folder. In
    ``reason``, what to do follows a semicolon.
    """

    type: Literal["file", "folder", "chart", "kustomization", "release", "object", "variable"]
    name: str
    reason: str
    path: str
    line: int = 0
    kind: str = ""


def is_release(group: str, kind: str) -> bool:
    """Whether objects of this API group and kind deploy a chart or a repository."""
    if "." not in group:
        return False  # without loading the systems
    return any((entry.api_group, entry.kind) == (group, kind) for entry in RELEASE_KINDS)


def summary(skipped: Sequence[Skipped]) -> Iterator[str]:
    """Yields one line for each type and reason. Objects for which there is no rule are counted by kind."""
    groups: dict[tuple[str, str], Counter[str]] = {}
    for entry in skipped:
        is_counted_by_kind = entry.type == "object" and entry.reason in {NO_RULE, FIELDS_ONLY}
        name = entry.kind if is_counted_by_kind else entry.name
        groups.setdefault((entry.type, entry.reason), Counter())[name] += 1

    for (type_, reason), names in groups.items():
        shown = ", ".join(_with_count(name, count) for name, count in names.most_common(NAMED))
        if len(names) > NAMED:
            shown = f"{shown} and {len(names) - NAMED} more in --format json"
        yield f"not checked: {plural(names.total(), type_)} ({reason}): {shown}"


def _with_count(name: str, count: int) -> str:
    return name if count == 1 else f"{name} ({count})"
