"""Flagger copies the target of a Canary to a workload named ``NAME-primary``, and scales the target to 0."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import WorkloadOperator, owner_of

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.indexes import Indexes
    from pytest_k8sha.models.workloads.workload import Workload

FLAGGER_CANARY = ("flagger.app", "Canary")


def _scaled_to_zero(indexes: Indexes, workload: Workload) -> str:
    """Explains why Flagger keeps a workload at 0 replicas; empty if it does not manage the workload."""
    primary = indexes.by_name.get(f"{workload}-primary")
    if primary is not None and owner_of(primary.obj).get("kind") == "Canary":
        return f"Flagger keeps it at 0 between releases, and {primary} serves the traffic"
    return ""


WORKLOAD_OPERATORS = [
    WorkloadOperator(
        remedy_prefixes={
            FLAGGER_CANARY: "change the target of Canary {name}, from which Flagger copies this workload"
        },
        scaled_to_zero=_scaled_to_zero,
    )
]
