"""Fixes for the changes that Rook applies to a running Ceph cluster. A fix is offered only if Ceph is healthy and has
the nodes and the space for it, and only if it resolves every problem of the object."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.stateful.storage import COPIES
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.kubernetes import node_affinity, taints
from pytest_k8sha.core.kubernetes.node_status import is_schedulable
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.extension import Fix, labels_of, value_at
from pytest_k8sha.models.workloads.resource_checks import describe_patch

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Object, Problem

DAEMONS = {"mon": (COPIES, 3), "mgr": (2, 1)}
"""The required number of each daemon, and the default of Rook."""
MAX_USAGE = 0.5
"""The largest share of the raw capacity that may be in use after a fix. It is far below Ceph's full ratio, because
the status does not show how the capacity is distributed over the hosts."""
LOCATION = "topology-location-"
"""Begins the labels with the CRUSH location of an OSD pod."""


def fix_cluster(cluster: ConnectedCluster, ceph: Object, problem: Problem) -> Fix | None:
    """Adds monitors or managers, or forbids them to share a node if they do not share one now."""
    if not _is_changeable(ceph):
        return None

    spec: Object = {}
    for code in problem.code.split(","):
        cause, _, daemon = code.partition(":")
        if cause == "few-daemons" and _eligible_nodes(cluster, ceph, daemon) >= DAEMONS[daemon][0]:
            spec.setdefault(daemon, {})["count"] = DAEMONS[daemon][0]
            # It would be the next finding.
            if value_at(ceph, f"spec.{daemon}.allowMultiplePerNode"):
                spec[daemon]["allowMultiplePerNode"] = False
        elif cause == "daemons-may-share-node" and _are_apart(cluster, ceph, daemon):
            spec.setdefault(daemon, {})["allowMultiplePerNode"] = False
        else:
            return None

    adds = any("count" in fields for fields in spec.values())
    effect = (
        "Rook starts the new daemons on other nodes"
        if adds
        else "the daemons already run on separate nodes"
    )
    summary = (
        f"{describe_patch({'spec': spec})}; {effect}, and may restart the others one at a time."
    )
    return Fix(summary, (changes.patch(ceph, {"spec": spec}, "merge"),))


def fix_pools(cluster: ConnectedCluster, owner: Object, problem: Problem) -> Fix | None:
    """Gives replicated pools a third copy, or spreads their copies over hosts."""
    namespace = owner["metadata"]["namespace"]
    cephs = cluster.snapshot.current("ceph.rook.io/v1", "CephCluster", namespace)
    if len(cephs) != 1 or not _is_changeable(cephs[0]):
        return None

    operations: list[Object] = []
    settings = list[str]()
    growth = 1.0
    for code in problem.code.split(","):
        cause, _, field = code.partition(":")
        # The field "dataPools[0]" gives "/spec/dataPools/0". A CephBlockPool has no field, and gives "/spec".
        path = f"/spec/{field.replace('[', '/').removesuffix(']')}".removesuffix("/")
        pool = _at(owner, path)
        size = int(value_at(pool, "replicated.size") or 0)
        # With one copy, the higher min_size of a pool with three would block all I/O until the data is copied.
        if size < COPIES - 1 or _failure_domains(cluster, namespace, pool) < max(size, COPIES):
            return None

        values: Object
        if cause == "few-copies":
            values = {"replicated/size": COPIES}
            growth = COPIES / size
        elif cause == "failure-domain-osd":
            values = {"failureDomain": "host", "enableCrushUpdates": True}
        else:
            return None

        # The patch must fail if the pool has changed or moved in its list. All tests come before the first change.
        guards = {"replicated/size": size} | ({"name": pool["name"]} if pool.get("name") else {})
        tests = [
            {"op": "test", "path": f"{path}/{key}", "value": value} for key, value in guards.items()
        ]
        operations[:0] = [test for test in tests if test not in operations]
        operations += [
            {"op": "add", "path": f"{path}/{key}", "value": value} for key, value in values.items()
        ]
        setting = (
            f"replicated.size to {COPIES}" if cause == "few-copies" else "failureDomain to host"
        )
        settings.append(".".join(filter(None, ["spec", field, setting])))

    capacity = value_at(cephs[0], "status.ceph.capacity") or {}
    if (
        not capacity.get("bytesTotal")
        or capacity.get("bytesUsed", 0) * growth > capacity["bytesTotal"] * MAX_USAGE
    ):
        return None

    effect = "Ceph copies data between hosts, which slows clients, and may report HEALTH_WARN until it has finished"
    return Fix(
        f"Set {' and '.join(settings)}; {effect}.", (changes.patch(owner, operations, "json"),)
    )


def _at(obj: Any, path: str) -> Any:
    """Returns the value at a JSON pointer."""
    for key in path.split("/")[1:]:
        obj = obj[int(key)] if isinstance(obj, list) else obj[key]
    return obj


def _is_changeable(ceph: Object) -> bool:
    """Whether a Ceph cluster is healthy, and Rook would apply a change to it.

    Rook does not resize the pools of a stretch cluster, and does not run the daemons of an external one.
    """
    is_special = value_at(ceph, "spec.mon.stretchCluster.zones") or value_at(
        ceph, "spec.external.enable"
    )
    return value_at(ceph, "status.ceph.health") == "HEALTH_OK" and not is_special


def ready_daemons(cluster: ConnectedCluster, namespace: str, daemon: str) -> list[Object]:
    """Returns the ready pods of a daemon, without the canaries with which Rook finds nodes for new monitors."""
    pods = [
        pod
        for pod in cluster.snapshot.current("v1", "Pod", namespace)
        if "mon_canary" not in labels_of(pod)
    ]
    return [
        pod
        for pod in pods
        if labels_of(pod).get("app") == f"rook-ceph-{daemon}" and is_serving(pod)
    ]


def _are_apart(cluster: ConnectedCluster, ceph: Object, daemon: str) -> bool:
    """Whether all daemons of a kind are ready, each on its own node."""
    pods = ready_daemons(cluster, ceph["metadata"]["namespace"], daemon)
    nodes = [pod["spec"].get("nodeName") for pod in pods]
    if len(nodes) != len(set(nodes)):
        return False

    _, default_count = DAEMONS[daemon]
    return len(nodes) == (value_at(ceph, f"spec.{daemon}.count") or default_count)


def _eligible_nodes(cluster: ConnectedCluster, ceph: Object, daemon: str) -> int:
    """Returns the number of nodes that can run the daemon; 0 if that also depends on other pods, zones or volumes."""
    own = value_at(ceph, f"spec.placement.{daemon}") or {}
    shared = value_at(ceph, "spec.placement.all") or {}
    if (own.keys() | shared.keys()) - {"nodeAffinity", "tolerations"}:
        return 0
    if any(value_at(ceph, f"spec.{daemon}.{key}") for key in ("zones", "volumeClaimTemplate")):
        return 0

    tolerations = own.get("tolerations") or shared.get("tolerations") or []

    def is_eligible(node: Object) -> bool:
        if not is_schedulable(node):
            return False
        if not taints.admits(node, tolerations):
            return False
        return all(node_affinity.matches({"affinity": rules}, node) for rules in (own, shared))

    return sum(is_eligible(node) for node in cluster.snapshot.current("v1", "Node"))


def _failure_domains(cluster: ConnectedCluster, namespace: str, pool: Object) -> int:
    """Returns the number of hosts, zones or racks with OSDs for a pool; 0 if it uses only some of the OSDs."""
    replicated = pool.get("replicated") or {}
    is_layered = (
        replicated.get("hybridStorage") or int(replicated.get("replicasPerFailureDomain") or 1) > 1
    )
    labels = [labels_of(pod) for pod in ready_daemons(cluster, namespace, "osd")]
    has_several_roots = len({osd.get(f"{LOCATION}root") for osd in labels}) > 1
    if is_layered or has_several_roots or pool.get("deviceClass") or pool.get("crushRoot"):
        return 0

    domain = "host" if pool.get("failureDomain") in {None, "", "osd"} else pool["failureDomain"]
    return len({osd.get(f"{LOCATION}{domain}") for osd in labels} - {None})
