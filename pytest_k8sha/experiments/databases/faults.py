"""The faults that the database trials inject into a primary."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine, node_fault_spec
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.faults import pod_fault_spec
from pytest_k8sha.experiments.faults.network.engine import NetworkEngine
from pytest_k8sha.experiments.faults.network.filters import require_provider_partitions
from pytest_k8sha.experiments.faults.network.other_side import OtherSide
from pytest_k8sha.experiments.faults.preflight import runs
from pytest_k8sha.models.nodes.node_roles import is_control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.databases.operators import Database
    from pytest_k8sha.experiments.faults.engine import ChaosEngine
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

KILL = "container-kill"
FREEZE = "freeze"
DRAIN = "drain"
FROM_REPLICAS, FROM_API, FROM_BOTH, WITH_NODE = (
    f"partition-{side}" for side in ("replicas", "api", "both", "node")
)

PARTITIONS = frozenset({FROM_REPLICAS, FROM_API, FROM_BOTH, WITH_NODE})

DESCRIPTIONS = {
    KILL: "was killed",
    FREEZE: "was frozen",
    DRAIN: "was evicted by a drain of its node",
    FROM_REPLICAS: "was partitioned from its replicas",
    FROM_API: "was partitioned from the API server",
    FROM_BOTH: "was partitioned from its replicas and the API server",
    WITH_NODE: "and its node were partitioned from the other nodes' pods and the API server",
}

PROVE_WITHIN = 60.0
NODE_PROVE_WITHIN = 120.0
"""Seconds for a node to become NotReady, and for an operator to allow the eviction of its primary."""


def experiments(
    cluster: ConnectedCluster, database: Database, primary: str, fault: str, recover_within: float
) -> list[tuple[ExperimentSpec, ChaosEngine]]:
    """Returns the experiments that inject the fault, in order. They accept outages and PodDisruptionBudget violations,
    which the trial reports. Raises `NotEvaluated` if the fault is not possible."""
    namespace = database.namespace
    name = f"{fault}-{primary}"[:63].rstrip("-.").replace(".", "-")  # a valid DNS label
    pod_fault = partial(pod_fault_spec, prove_within=PROVE_WITHIN, recover_within=recover_within)
    if fault in {KILL, FREEZE}:
        spec = pod_fault(name, fault, [namespace], [primary], container=database.container(primary))
        return [(spec, PodsEngine(cluster))]

    node = cluster.resource("v1", "Pod").get(primary, namespace)["spec"]["nodeName"]
    managers = database.managers() if isinstance(database, PodDatabase) else []
    pods = {*database.members(), *managers}
    if fault == DRAIN:
        engine = NodesEngine(cluster, only={(namespace, pod) for pod in pods})
        return [(node_fault_spec(name, DRAIN, [node], NODE_PROVE_WITHIN), engine)]

    peers = sorted(pods - {primary}) if fault != FROM_API else []
    if fault == FROM_REPLICAS and not peers:
        raise NotEvaluated("it has no replica")

    selection = {"namespaces": [namespace], "names": peers} if peers else None
    other = OtherSide.model_validate({"pods": selection, "apiServer": fault != FROM_REPLICAS})
    spec = pod_fault(name, "partition", [namespace], [primary], other_side=other)
    if fault != WITH_NODE:
        return [(spec, NetworkEngine(cluster))]
    if is_control_plane(cluster.resource("v1", "Node").get(node)):
        raise NotEvaluated(f"its primary runs on the control plane node {node}")

    require_provider_partitions(cluster)
    # An operator that still reaches the primary does not replace it, even if its node is NotReady.
    running = filter(runs, cluster.resource("v1", "Pod").list())
    remote = [
        pod
        for pod in running
        if pod["spec"].get("nodeName") != node and not pod["spec"].get("hostNetwork")
    ]
    return [
        (spec, NetworkEngine(cluster, remote=remote)),
        (node_fault_spec(name, "partition", [node], NODE_PROVE_WITHIN), NodesEngine(cluster)),
    ]
