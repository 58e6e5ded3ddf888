"""Checks the replicas and health of Longhorn volumes, and offers a fix for too few replicas. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.extension import (
    Cause,
    Fix,
    Object,
    Problem,
    condition,
    name_of,
    resource_check,
    value_at,
)
from pytest_k8sha.rules.workloads.resource_checks import combine
from pytest_k8sha.suites.availability.storage import COPIES, REDUNDANCY_CONTROLS, Storage
from pytest_k8sha.systems.longhorn import placement, recurring_jobs
from pytest_k8sha.systems.longhorn.recurring_jobs import API_VERSION, LINKED_CLONE

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster


MIN_FREE = 0.25
"""The share of a disk that must stay free: the default of the setting ``storage-minimal-available-percentage``."""
SHARE_ZONES = "replica-zone-soft-anti-affinity"
"""The setting that lets the replicas of a volume share a zone."""


def fix_replicas(cluster: Cluster, volume: Object, problem: Problem) -> Fix | None:
    """Returns a fix if the volume is attached and healthy, and three nodes have a replica of it or room for one."""
    spec = volume["spec"]
    status = volume.get("status") or {}
    namespace = volume["metadata"]["namespace"]
    is_fixed_at_one = (
        spec.get("dataLocality") == "strict-local" or spec.get("cloneMode") == LINKED_CLONE
    )
    is_busy = spec.get("migrationNodeID") or spec.get("Standby") or status.get("restoreRequired")
    if (
        problem.code != "few-replicas"
        or status.get("robustness") != "healthy"
        or is_fixed_at_one
        or is_busy
    ):
        return None

    nodes = [
        node
        for node in cluster.snapshot.list(API_VERSION, "Node", namespace)
        if _can_hold(node, volume)
    ]
    settings = {
        name_of(s): s.get("value") for s in cluster.snapshot.list(API_VERSION, "Setting", namespace)
    }
    override = spec.get("replicaZoneSoftAntiAffinity")
    needs_zones = override == "disabled" or (
        override != "enabled" and settings.get(SHARE_ZONES) == "false"
    )
    if (
        len({value_at(node, "status.zone") if needs_zones else name_of(node) for node in nodes})
        < COPIES
    ):
        return None

    summary = (
        f"Set spec.numberOfReplicas to {COPIES}; the volume stays in use, and is degraded until Longhorn has built the "
        "new replicas (new volumes still get the number in their StorageClass)."
    )
    return Fix(summary, (changes.patch(volume, {"spec": {"numberOfReplicas": COPIES}}, "merge"),))


def _can_hold(node: Object, volume: Object) -> bool:
    disks = value_at(node, "status.diskStatus") or {}
    replicas = (
        replica for disk in disks.values() for replica in disk.get("scheduledReplica") or {}
    )
    if any(replica.startswith(f"{name_of(volume)}-r-") for replica in replicas):
        return True
    return (
        condition(node, "Ready").get("status") == "True"
        and _accepts(node["spec"], node.get("status") or {}, volume["spec"].get("nodeSelector"))
        and any(
            _has_room(d, disks.get(name) or {}, volume)
            for name, d in (node["spec"].get("disks") or {}).items()
        )
    )


def _accepts(spec: Object, status: Object, selector: list[str] | None) -> bool:
    """Whether a node or disk accepts new replicas. A setting may reserve a tagged one for volumes that select it."""
    tags = set(spec.get("tags") or [])
    return bool(
        spec.get("allowScheduling")
        and not spec.get("evictionRequested")
        and condition({"status": status}, "Schedulable").get("status") == "True"
        and (tags >= set(selector) if selector else not tags)
    )


def _has_room(disk: Object, status: Object, volume: Object) -> bool:
    spec = volume["spec"]
    total = status.get("storageMaximum", 0)
    unreserved = total - disk.get("storageReserved", 0) - status.get("storageScheduled", 0)
    return (
        _accepts(disk, status, spec.get("diskSelector"))
        and (disk.get("diskType") == "block") == (spec.get("dataEngine") == "v2")
        and 0
        < int(spec.get("size") or 0)
        <= min(unreserved, status.get("storageAvailable", 0) - total * MIN_FREE)
    )


def _volume_problems(volume: Object) -> Iterator[str]:
    spec = volume["spec"]
    status = volume.get("status") or {}
    layout = spec.get("dataLayout") or {}
    # It has one replica, and tolerates one lost chunk per parity chunk.
    if layout.get("type") == "sharded":
        if int(layout.get("parityChunks") or 0) < COPIES - 1:
            yield Problem(f"{layout.get('parityChunks') or 0} parity chunks", "few-parity-chunks")
    elif int(spec.get("numberOfReplicas") or 0) < COPIES:
        yield Problem(f"{spec.get('numberOfReplicas') or 0} replicas", "few-replicas")

    robustness = status.get("robustness") or "unknown"
    # Longhorn reports the robustness only while a volume is attached; otherwise it is `unknown`.
    if robustness != "healthy" and not (
        robustness == "unknown" and status.get("state") != "attached"
    ):
        message = (
            "it is attached, but its health is unknown"
            if robustness == "unknown"
            else f"it is {robustness}"
        )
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
    causes=[
        Cause("longhorn-volume-degraded", "loss", "{object} {has|have} too few healthy replicas")
    ],
)
def check_volumes(volume: Object) -> list[Problem]:
    return combine(_VOLUMES.wrong(volume), _VOLUMES.remedy)


CHECKS = [check_volumes, recurring_jobs.judge_volumes, placement.check_placement]
