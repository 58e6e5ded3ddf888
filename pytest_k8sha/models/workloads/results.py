"""Helpers for the results of rules."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding


def code_of(kind: str, values: Iterable[str]) -> str:
    """A cause code with its values, such as ``missing-probe:livenessProbe,readinessProbe``; empty without values."""
    listed = ",".join(sorted(set(values)))
    return f"{kind}:{listed}" if listed else ""


def require(objects: Collection[object], kind: str) -> None:
    """Raises `NotEvaluated` if there are no objects. For rules about a kind that a cluster need not have."""
    if not objects:
        raise NotEvaluated(f"there is no {kind}")


def uncertain(finding: Finding) -> Finding:
    """Marks a failure that the objects do not prove: a suggestion on a cluster, and a warning in manifests."""
    return replace(finding, suggestion=True, severity="warning")
