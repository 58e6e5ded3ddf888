"""Remedies for a workload whose only pod writes to a claim that a second pod would share."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.model import Workload


def qualified(workload: Workload, remedy: str) -> str:
    """A remedy that runs two pods at once, with its condition: two databases on one volume corrupt it."""
    claims = [volume.get("persistentVolumeClaim") for volume in workload.pod.get("volumes") or []]
    names = ", ".join(str(claim.get("claimName")) for claim in claims if claim and not claim.get("readOnly"))
    if not names or workload.replicas > 1:
        return remedy
    return f"replicate its data, with a claim for each pod; only if two pods may write to claim {names}, {remedy}"
