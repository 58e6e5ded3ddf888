"""Checks the replicas and health of Longhorn volumes, and offers a fix for too few replicas. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.stateful.storage import (
    COPIES,
    REDUNDANCY_CONTROLS,
)
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.kubernetes.conditions import is_condition_true, is_ready
from pytest_k8sha.extension import (
    Cause,
    Fix,
    Object,
    Problem,
    name_of,
    resource_check,
    value_at,
)
from pytest_k8sha.models.workloads.resource_checks import combine
from pytest_k8sha.models.workloads.storage_health import StorageHealthRule
from pytest_k8sha.systems.longhorn import placement, recurring_jobs
from pytest_k8sha.systems.longhorn.recurring_jobs import API_VERSION, LINKED_CLONE

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster


MIN_FREE = 0.25
"""The share of a disk that must stay free: the default of the setting ``storage-minimal-available-percentage``."""
SHARE_ZONES = "replica-zone-soft-anti-affinity"
"""The setting that lets the replicas of a volume share a zone."""


def fix_replicas(cluster: ConnectedCluster, volume: Object, problem: Problem) -> Fix | None:
    """Returns a fix if the volume is attached and healthy, and three nodes have a replica of it or room for one."""
    spec = volume["spec"]
    status = volume.get("status") or {}
    if problem.code != "few-replicas" or status.get("robustness") != "healthy":
        return None
    if spec.get("dataLocality") == "strict-local" or spec.get("cloneMode") == LINKED_CLONE:
        return None  # such a volume has exactly one replica
    if spec.get("migrationNodeID") or spec.get("Standby") or status.get("restoreRequired"):
        return None
    if _count_failure_domains(cluster, volume) < COPIES:
        return None

    summary = (
        f"Set spec.numberOfReplicas to {COPIES}; the volume stays in use, and is degraded until Longhorn has built the "
        "new replicas (new volumes still get the number in their StorageClass)."
    )
    patch = changes.patch(volume, {"spec": {"numberOfReplicas": COPIES}}, "merge")
    return Fix(summary, (patch,))


def _count_failure_domains(cluster: ConnectedCluster, volume: Object) -> int:
    """Counts the nodes that can hold a replica, or their zones if two replicas must not share one."""
    namespace = volume["metadata"]["namespace"]
    nodes = cluster.snapshot.list(API_VERSION, "Node", namespace)
    usable = [node for node in nodes if _can_hold(node, volume)]
    settings = cluster.snapshot.list(API_VERSION, "Setting", namespace)
    values = {name_of(setting): setting.get("value") for setting in settings}

    override = volume["spec"].get("replicaZoneSoftAntiAffinity")
    if override in {"enabled", "disabled"}:
        needs_zones = override == "disabled"
    else:
        needs_zones = values.get(SHARE_ZONES) == "false"

    if needs_zones:
        return len({value_at(node, "status.zone") for node in usable})
    return len({name_of(node) for node in usable})


def _can_hold(node: Object, volume: Object) -> bool:
    """Whether a node has a replica of the volume, or can take a new one."""
    disk_states = value_at(node, "status.diskStatus") or {}
    for state in disk_states.values():
        replicas = state.get("scheduledReplica") or {}
        if any(replica.startswith(f"{name_of(volume)}-r-") for replica in replicas):
            return True

    if not is_ready(node):
        return False
    if not _accepts(node["spec"], node.get("status") or {}, volume["spec"].get("nodeSelector")):
        return False

    disks = node["spec"].get("disks") or {}
    return any(_has_room(disk, disk_states.get(name) or {}, volume) for name, disk in disks.items())


def _accepts(spec: Object, status: Object, selector: list[str] | None) -> bool:
    """Whether a node or disk accepts new replicas. A setting may reserve a tagged one for volumes that select it."""
    tags = set(spec.get("tags") or [])
    return bool(
        spec.get("allowScheduling")
        and not spec.get("evictionRequested")
        and is_condition_true({"status": status}, "Schedulable")
        and (tags >= set(selector) if selector else not tags)
    )


def _has_room(disk: Object, status: Object, volume: Object) -> bool:
    """Whether a disk can take a new replica of the volume, and still keep `MIN_FREE` free."""
    spec = volume["spec"]
    total = status.get("storageMaximum", 0)
    unreserved = total - disk.get("storageReserved", 0) - status.get("storageScheduled", 0)
    if not _accepts(disk, status, spec.get("diskSelector")):
        return False
    # The v2 data engine uses block disks, and v1 the others.
    if (disk.get("diskType") == "block") != (spec.get("dataEngine") == "v2"):
        return False

    room = min(unreserved, status.get("storageAvailable", 0) - total * MIN_FREE)
    return bool(0 < int(spec.get("size") or 0) <= room)


def _volume_problems(volume: Object) -> Iterator[Problem]:
    spec = volume["spec"]
    status = volume.get("status") or {}
    layout = spec.get("dataLayout") or {}
    # A sharded volume has one replica, and tolerates one lost chunk per parity chunk.
    if layout.get("type") == "sharded":
        if int(layout.get("parityChunks") or 0) < COPIES - 1:
            yield Problem(f"{layout.get('parityChunks') or 0} parity chunks", "few-parity-chunks")
    elif int(spec.get("numberOfReplicas") or 0) < COPIES:
        yield Problem(f"{spec.get('numberOfReplicas') or 0} replicas", "few-replicas")

    robustness = status.get("robustness") or "unknown"
    # Longhorn reports the robustness only while a volume is attached; otherwise it is `unknown`.
    if robustness == "unknown":
        if status.get("state") == "attached":
            yield Problem("it is attached, but its health is unknown", "unhealthy:unknown")
    elif robustness != "healthy":
        yield Problem(f"it is {robustness}", f"unhealthy:{robustness}")


_VOLUMES = StorageHealthRule(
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
    remedy="Remove what keeps the replica from being rebuilt, such as a full disk or a lost node.",
    controls=REDUNDANCY_CONTROLS,
    rule=_VOLUMES.rule,
    all_namespaces=True,
    needs_status=True,
    fix=fix_replicas,
    causes=[
        Cause("longhorn-volume-degraded", "loss", "{object} {has|have} too few healthy replicas")
    ],
)
def check_volumes(volume: Object) -> list[Problem]:
    """A sharded volume needs two parity chunks instead of three replicas. An unknown health fails
    only for a volume that is attached.
    """
    return combine(_VOLUMES.problems(volume), _VOLUMES.remedy)


CHECKS = [check_volumes, recurring_jobs.judge_volumes, placement.check_placement]
