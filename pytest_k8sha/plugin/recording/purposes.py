"""Records with each failed finding whether its object is the cluster DNS, an entry point or a database."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import Verdict

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.model import Purpose
    from pytest_k8sha.plugin.session import Session

_LISTED_BY_INVENTORY = (
    ("apps/v1", "ReplicaSet"),
    ("autoscaling/v2", "HorizontalPodAutoscaler"),
    ("v1", "LimitRange"),
)


def label_findings(session: Session, name: str, findings: list[dict[str, Any]]) -> None:
    """Sets ``purpose``, by which reports rank problems. Does nothing unless checks have listed the workloads."""
    from pytest_k8sha.core.text_subjects import recorded_object

    failed = [finding for finding in findings if finding["verdict"] == Verdict.FAILED]
    with suppress(K8shaError):  # the checks report what cannot be read
        cluster = session.fleet[name]
        if not failed:
            return

        # A list that was refused has been requested, but is not cached.
        were_requested = cluster.snapshot.listed_at.keys() >= set(_LISTED_BY_INVENTORY)
        is_current = any(
            cluster.snapshot.cached(*kind) is not None for kind in _LISTED_BY_INVENTORY
        )
        if not (were_requested and is_current):
            return

        by_object = cluster.snapshot.derived(__name__, partial(_read, cluster))
        for finding in failed:
            purpose = by_object.get(str(recorded_object(finding)))
            if purpose:
                finding["purpose"] = str(purpose)


def _read(cluster: Cluster) -> dict[str, Purpose]:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads import partial_inventory
    from pytest_k8sha.models.workloads.purposes import purposes

    # No verdict depends on a purpose, so it does not matter which kinds are missing.
    applications = partial_inventory.read(cluster, (), Judge())
    system = partial_inventory.read(cluster, ["kube-system"], Judge())
    return purposes(applications) | purposes(system)
