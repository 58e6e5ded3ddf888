"""Checks the replicas and health of Longhorn volumes. Read-only."""

from __future__ import annotations

from collections.abc import Iterator

from pytest_k8sha.extension import Cause, Object, Problem, resource_check
from pytest_k8sha.rules.workloads.resource_checks import combine
from pytest_k8sha.suites.availability.storage import COPIES, REDUNDANCY_CONTROLS, Storage
from pytest_k8sha.systems.longhorn import placement, recurring_jobs
from pytest_k8sha.systems.longhorn.fixes import fix_replicas


def _volume_problems(volume: Object) -> Iterator[str]:
    spec, status = volume["spec"], volume.get("status") or {}
    layout = spec.get("dataLayout") or {}
    if layout.get("type") == "sharded":  # it has one replica, and tolerates one lost chunk per parity chunk
        if int(layout.get("parityChunks") or 0) < COPIES - 1:
            yield Problem(f"{layout.get('parityChunks') or 0} parity chunks", "few-parity-chunks")
    elif int(spec.get("numberOfReplicas") or 0) < COPIES:
        yield Problem(f"{spec.get('numberOfReplicas') or 0} replicas", "few-replicas")
    robustness = status.get("robustness") or "unknown"
    # Longhorn reports the robustness only while a volume is attached; otherwise it is `unknown`.
    if robustness != "healthy" and not (robustness == "unknown" and status.get("state") != "attached"):
        message = "it is attached, but its health is unknown" if robustness == "unknown" else f"it is {robustness}"
        yield Problem(message, f"unhealthy:{robustness}")


_VOLUMES = Storage(
    "longhorn.io/v1beta2",
    "Volume",
    f"{COPIES} replicas of every volume, all healthy",
    "set numberOfReplicas: 3 in the storage class and the volume; find out why a replica is not rebuilt",
    _volume_problems,
)
LONGHORN = (_VOLUMES,)


@resource_check(
    "AVL-STO-002",
    "Every Longhorn volume has three healthy replicas",
    api_version=_VOLUMES.api_version,
    kind=_VOLUMES.kind,
    severity="critical",
    why="A degraded volume works as usual until its last replica is lost.",
    remedy="Find out why the replica is not rebuilt, such as a full disk or a lost node.",
    controls=REDUNDANCY_CONTROLS,
    rule=_VOLUMES.rule,
    all_namespaces=True,
    needs_status=True,
    fix=fix_replicas,
    causes=[Cause("longhorn-volume-degraded", "loss", "{object} {has|have} too few healthy replicas")],
)
def check_volumes(volume: Object) -> list[Problem]:
    return combine(_VOLUMES.wrong(volume), _VOLUMES.remedy)


CHECKS = [check_volumes, recurring_jobs.judge_volumes, placement.check_placement]
