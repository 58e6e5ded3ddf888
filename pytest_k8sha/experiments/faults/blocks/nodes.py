"""Faults on the nodes of a workload. Each is measured, and undone at the end of its block."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    Inconclusive,
    WaitFailed,
)
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.pod_status import (
    container_statuses,
    is_serving,
    is_terminated,
)
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults import volumes
from pytest_k8sha.experiments.faults.blocks import empty_block
from pytest_k8sha.experiments.faults.blocks.pods import await_workload
from pytest_k8sha.experiments.faults.experiment import running_on
from pytest_k8sha.experiments.faults.faults import node_fault
from pytest_k8sha.experiments.traffic.service_route import await_termination
from pytest_k8sha.models.nodes.node_roles import is_control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.blocks.members import WorkloadMembers
    from pytest_k8sha.experiments.faults.engines.flood import FloodEngine
    from pytest_k8sha.experiments.traffic.service_route import ServiceRoute

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

SHORTEST_FLOOD = 10.0
"""Seconds. A shorter load meets too few requests to show in their latency."""


@dataclass
class NodeFaults:
    """Injects the faults of a test into the nodes of a workload. It spares those at which the ``routes`` of the
    running traffic enter."""

    members: WorkloadMembers
    routes: Sequence[ServiceRoute]
    is_block_empty: bool = False
    """Whether the test does nothing during the fault."""

    @property
    def cluster(self) -> ConnectedCluster:
        return self.members.cluster

    @contextmanager
    def drained(self, timeout: float, *, is_block: bool = True) -> Iterator[str]:
        """Drains the node with most of the workload's pods, if possible not one that `_spared` names. Yields it."""
        workload = self.members.workload
        is_nested = bool(running_on(self.cluster))
        pods = self.members.ready()
        spared = self._spared()
        counts = Counter(pod["spec"]["nodeName"] for pod in pods)
        node: str = min(counts, key=lambda name: (name in spared, -counts[name], name))

        hit: Sequence[Object] = [pod for pod in pods if pod["spec"]["nodeName"] == node]
        before = {pod["metadata"]["uid"] for pod in hit}
        if self.is_block_empty:
            hit = empty_block.evicted_at_once(self.cluster, hit)

        experiment = node_fault(self.cluster, "drain", "drain", [node], prove_within=timeout)
        with experiment.announced(f"node {node} is drained", is_block=is_block):
            await_termination(self.cluster, workload["metadata"]["namespace"])
            current = self.cluster.resource("v1", "Pod").list(workload["metadata"]["namespace"])
            if before <= {pod["metadata"]["uid"] for pod in current if not is_being_deleted(pod)}:
                remedy = (
                    "a drain leaves pods of DaemonSets and pods without a controller; use node_lost"
                )
                raise Inconclusive(
                    f"the drain of {node} evicted no pod of {self.members}", remedy=remedy
                )

            if workload["kind"] != "Pod" and not is_nested:
                with suppress(WaitFailed):  # no other node takes the replacements
                    self.cluster.wait(workload, timeout=timeout)

            yield node

        await_workload(self.members)
        self._judge_empty_block(pods, hit)

    @contextmanager
    def lost(self, domain: str, seconds: float | None = None) -> Iterator[str]:
        """Stops the node or zone with most of the workload's pods during the block, and yields its name."""
        domains = {
            node["name"]: node["labels"].get(ZONE, "") if domain == "zone" else node["name"]
            for node in self._nodes()
        }
        spared = {"", *(domains[name] for name in self._spared())}
        pods = self.members.ready()
        counts = Counter(domains[pod["spec"]["nodeName"]] for pod in pods)
        if not counts.keys() - spared:
            raise Inconclusive(
                f"no pod of {self.members} is in a {domain} that can be stopped: the control plane and the node at "
                "which traffic enters must stay",
                value=", ".join(sorted(name or "a node without a zone" for name in counts)),
                remedy="spread the pods with topologySpreadConstraints, or use NAME=kind,nodes=3,tainted=true",
            )

        lost: str = min(counts.keys() - spared, key=lambda name: (-counts[name], name))
        nodes = [name for name in domains if domains[name] == lost]
        hit = [pod for pod in pods if pod["spec"]["nodeName"] in nodes]
        has_real_nodes = not self.cluster.capabilities.missing(["nodes:real"])
        if has_real_nodes:
            for pod in filter(volumes.has_ephemeral_volume, hit):
                volumes.require_replaceable(pod)

        experiment = node_fault(
            self.cluster, f"lose-{domain}", "stop", nodes, prove_within=READY_TIMEOUT
        )
        with experiment.announced(f"{domain} {lost} is lost", is_block=seconds is None) as event:
            yield lost
            experiment.hold(seconds or 0.0)
            event.before_undo()

            # This comes after the measurements, since a deletion can speed up the recovery.
            if has_real_nodes:
                self._lose_ephemeral_volumes(nodes, hit)

        await_workload(self.members)
        if has_real_nodes and not running_on(self.cluster):
            for pod in hit:
                self._await_restart(pod)
        self._judge_empty_block(pods, hit)

    def _lose_ephemeral_volumes(self, nodes: Sequence[str], hit: Sequence[Object]) -> None:
        """Replaces the pods on stopped nodes that would return with an ``emptyDir``: those of the workload, and those
        in the namespaces of the run."""
        pods = list(hit)
        for node in nodes:
            on_node = self.cluster.resource("v1", "Pod").list(fields=f"spec.nodeName={node}")
            pods += [
                pod for pod in on_node if self.cluster.guard.owns(pod["metadata"]["namespace"])
            ]

        for pod in pods:
            if volumes.has_ephemeral_volume(pod) and volumes.is_replaceable(pod):
                volumes.discard(self.cluster, pod)

    def _judge_empty_block(self, pods: Sequence[Object], hit: Sequence[Object]) -> None:
        if self.is_block_empty:
            empty_block.require_survivor(self.members, pods, hit)

    def _await_restart(self, pod: Object) -> None:
        """Waits until a pod has restarted or is gone. After its node returns, a pod may be reported as ready before its
        containers run again."""
        meta = pod["metadata"]

        def restarted() -> bool:
            current = self.cluster.resource("v1", "Pod").find(meta["name"], meta["namespace"])
            if current is None or is_terminated(current):
                return True
            return is_serving(current) and _containers(current).isdisjoint(_containers(pod))

        eventually(
            restarted, what=f"pod {meta['name']} is ready again, or replaced", timeout=READY_TIMEOUT
        )

    @contextmanager
    def flooded(self, engine: FloodEngine, seconds: float | None = None) -> Iterator[None]:
        """Loads the CPUs of the workload's nodes for ``seconds``, or else during the block, and for at least
        `SHORTEST_FLOOD` seconds."""
        nodes = {pod["spec"]["nodeName"] for pod in self.members.ready()}
        experiment = node_fault(self.cluster, "flood", "flood", nodes, engine=engine)
        with experiment.announced("a neighbour floods the CPUs", is_block=seconds is None):
            shortest = clock.Deadline(SHORTEST_FLOOD if seconds is None else seconds)
            yield
            experiment.hold(shortest.left)

    def _nodes(self) -> list[Object]:
        return [node["metadata"] for node in self.cluster.resource("v1", "Node").list()]

    def _spared(self) -> set[str]:
        """Returns the nodes that the measurement depends on."""
        entrances = {route.node for route in self.routes if route.cluster.name == self.cluster.name}
        nodes = {
            node["metadata"]["name"]: node for node in self.cluster.resource("v1", "Node").list()
        }
        return {name for name, node in nodes.items() if is_control_plane(node) or name in entrances}


def _containers(pod: Object) -> set[str]:
    return {status.get("containerID", "") for status in container_statuses(pod)}
