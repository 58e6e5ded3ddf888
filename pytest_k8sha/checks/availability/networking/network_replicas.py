"""Checks that the components of a network add-on have ready replicas on separate nodes. Read-only."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.control_sets import REDUNDANCY
from pytest_k8sha.core import commands
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.routes.network_components import (
    FLOW_RELAYS,
    NETWORK_COMPONENTS,
    installed,
)

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.routes.network_components import Replicas


@check(
    "AVL-CNI-003",
    "The components of the network add-on have ready replicas on separate nodes",
    severity="high",
    impact="observe",
    why="While no replica runs, new nodes get no network, or changes of pods and policies do not reach the nodes.",
    remedy="Run at least two replicas, on separate nodes.",
    controls=REDUNDANCY,
    requires=["any:network_components"],
    causes=[Cause("network-replica-loss")],
    reads=["deployments.apps"],
)
def check_replicas(cluster: Cluster, judge: Judge) -> None:
    """The check fails for:

    - fewer than two ready replicas of Cilium's operator or of Typha;
    - a Hubble Relay without a ready replica;
    - a component with all replicas on one node.
    """
    components = installed(cluster, [*NETWORK_COMPONENTS, *FLOW_RELAYS])
    nodes = len(cluster.snapshot.current("v1", "Node"))
    judge.add(evaluate(replicas, nodes) for replicas in components)


def evaluate(replicas: Replicas, nodes: int) -> Finding:
    """Checks the replicas of one component, on a cluster with this number of ``nodes``."""
    component = replicas.component
    ready = len(replicas.ready)
    total = len(replicas.pods)
    used = sorted({pod["spec"]["nodeName"] for pod in replicas.ready})
    observation = f"{ready} of {total} replicas are ready"
    if used:
        observation = f"{observation}, on {', '.join(used)}"
    code = ""
    remedy = component.scale_remedy
    if ready and nodes == 1:
        return Finding.skipped(replicas, "the cluster has one node")
    if ready < min(total, component.min_replicas):
        command = commands.command(
            "kubectl describe pods -n {} -l {}", replicas.namespace, component.selector
        )
        code = "replicas-not-ready"
        remedy = f"see `{command}`"
    elif total < component.min_replicas:
        code = "few-replicas"
        observation = f"it has {total} of at least {component.min_replicas} replicas"
    elif ready > 1 and len(used) == 1:
        code = "replicas-share-node"
        observation = f"all {ready} ready replicas are on {used[0]}"

    subject = ObjectRef.for_name(str(replicas))
    return Finding.that(
        not code, subject, observation, remedy=remedy, code=code, namespace=replicas.namespace
    )
