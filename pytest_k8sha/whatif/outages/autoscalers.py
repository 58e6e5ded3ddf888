"""The loss of a node autoscaler."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.restarts.cold_start import is_dns, uses_cluster_dns
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.whatif import scenarios
from pytest_k8sha.whatif.outages.model import Outage, Running, some

if TYPE_CHECKING:
    from pytest_k8sha.models.nodes.node_autoscalers import NodeAutoscaler
    from pytest_k8sha.whatif.replicas import Replica, Source
    from pytest_k8sha.whatif.sweep import Sweep


def outage(autoscaler: str, sweep: Sweep, workloads: Sequence[Running]) -> Outage:
    """Says which workloads need new nodes to recover. No autoscaler runs on the copy, so its losses show that."""
    zones = scenarios.survivable_zones(sweep.source.snapshot)
    place = "zone" if zones else "node"
    losses = zones or scenarios.nodes(sweep.source.snapshot)

    waiting: set[str] = set()
    for outcome in map(sweep.run, losses):
        waiting.update(name for name, result in outcome.effects.items() if result.mitigation)

    indexes = sweep.source.inventory.indexes
    waiting &= {str(indexes.replica_group(workload) or workload) for workload, _ in workloads}

    effect = f"pods keep running, and none waits for a new node after the loss of a {place}"
    if waiting:
        effect = (
            f"pods keep running, but the loss of a {place} leaves some of {some(waiting)} Pending"
        )
    return Outage(autoscaler, effect, len(waiting))


def own_nodes(
    source: Source, autoscaler: NodeAutoscaler, namespaces: Collection[str]
) -> Iterator[Finding]:
    """Reports an autoscaler that cannot work without the nodes that only it replaces."""
    controllers = [replica for replica in source.replicas if autoscaler.is_controller(replica.pod)]
    if not controllers or (namespaces and controllers[0].namespace not in namespaces):
        return

    name = autoscaler.name
    managed = {node for node, obj in source.nodes.items() if autoscaler.alone_replaces(obj)}
    dns = [replica for replica in source.replicas if is_dns(replica.pod)]
    needs_dns = all(uses_cluster_dns(replica.pod["spec"]) for replica in controllers)

    if _is_confined(source, controllers, managed):
        yield Finding.failed(
            controllers[0].owner,
            f"it can run only on nodes that {name} manages: once these are lost, nothing adds a node for it",
            remedy=f"add a small node group that {name} does not manage, and move its pods there",
            code="autoscaler-needs-its-nodes:controller",
        )
    elif needs_dns and _is_confined(source, dns, managed):
        yield Finding.failed(
            controllers[0].owner,
            f"it needs the cluster DNS, which can run only on nodes that {name} manages: once these are lost, it "
            "cannot reach the cloud to add a node",
            remedy=f"let the cluster DNS run on nodes that {name} does not manage, or give the pods of {name} "
            "dnsPolicy: Default if they call no Service by name",
            code="autoscaler-needs-its-nodes:dns",
        )


def _is_confined(source: Source, replicas: list[Replica], nodes: set[str]) -> bool:
    """Whether the pods run on these nodes, and no other node accepts them."""
    scheduled = [replica for replica in replicas if replica.node]
    for replica in scheduled:
        if replica.node not in nodes or source.nodes_for(replica) - nodes:
            return False
    return bool(scheduled)
