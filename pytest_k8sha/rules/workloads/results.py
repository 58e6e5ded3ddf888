"""Helpers for the results of rules."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import TYPE_CHECKING, Self

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import ref_of

if TYPE_CHECKING:
    from pytest_k8sha.core.model import ObjectRef


class Subject(str):
    """The subject of a finding as a text that keeps its object, for code that uses the text as a key or passes it on.

    ``subject`` and ``about`` are as for `Finding.failed`. A text that is derived from it has no object.
    """

    __slots__ = ("ref",)
    ref: ObjectRef | None

    def __new__(cls, subject: object, about: object = None) -> Self:
        ref = ref_of(subject)
        self = super().__new__(cls, ref if ref and isinstance(subject, dict) else subject)
        self.ref = ref_of(about) or ref
        return self


def code_of(kind: str, values: Iterable[str]) -> str:
    """A cause code with its values, such as ``missing-probe:livenessProbe,readinessProbe``; empty without values."""
    listed = ",".join(sorted(set(values)))
    return f"{kind}:{listed}" if listed else ""


def listed(items: Sequence[object], limit: int) -> str:
    """Returns a text such as ``a, b and 3 more``, with at most ``limit`` items."""
    return ", ".join(map(str, items[:limit])) + (f" and {len(items) - limit} more" if items[limit:] else "")


def require(objects: Collection[object], kind: str) -> None:
    """Raises `NotEvaluated` if there are no objects. For rules about a kind that a cluster need not have."""
    if not objects:
        raise NotEvaluated(f"there is no {kind}")
