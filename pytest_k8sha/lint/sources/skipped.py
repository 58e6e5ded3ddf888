"""The files, releases and objects that the linter did not check, each with the reason."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Literal

from pytest_k8sha.core.registry import ExtensionPoint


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


class _KindsByGroup(Mapping[str, tuple[str, ...]]):
    """A view of `RELEASE_KINDS`. Looking up a built-in group such as ``apps`` does not load the systems."""

    def __getitem__(self, group: str) -> tuple[str, ...]:
        if "." in group and (
            kinds := tuple(item.kind for item in RELEASE_KINDS if item.api_group == group)
        ):
            return kinds
        raise KeyError(group)

    def __iter__(self) -> Iterator[str]:
        return iter(dict.fromkeys(item.api_group for item in RELEASE_KINDS))

    def __len__(self) -> int:
        return len({item.api_group for item in RELEASE_KINDS})


RELEASES: Mapping[str, tuple[str, ...]] = _KindsByGroup()
"""The release kinds of all systems, by API group."""

NOT_A_MANIFEST = "not a Kubernetes manifest"
NOT_RENDERED = "remote or generated; pipe the rendered manifests to k8sha lint -"
NEEDS_VALUE = "needs a value"
PATCH = "invalid alone, but its path suggests a patch"
NO_OBJECTS = "no objects"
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
    return kind in RELEASES.get(group, ())
