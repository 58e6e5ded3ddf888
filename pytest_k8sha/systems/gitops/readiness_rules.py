"""The readiness rules for Argo CD resources and Argo Workflows templates."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import ReadinessRule

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object


def _is_synced_and_healthy(status: Object) -> tuple[bool, str]:
    sync, health = ((status.get(part) or {}).get("status", "Unknown") for part in ("sync", "health"))
    return (sync, health) == ("Synced", "Healthy"), f"its sync status is {sync}, its health {health}"


READINESS_RULES = [
    ReadinessRule("argoproj.io", ["Application"], _is_synced_and_healthy),
    ReadinessRule("argoproj.io", ["AppProject", "WorkflowTemplate"]),
]
