"""The workloads that have ready pods on lost nodes, and how far a recorded state shows them to have recovered."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.cluster_health.state_recorder import ClusterState, PodState
    from pytest_k8sha.models.workloads.model import Workload


@dataclass(frozen=True)
class AffectedWorkload:
    """A workload, and its ``pods`` that were ready on the ``nodes`` before their loss."""

    workload: Workload
    nodes: Collection[str]
    pods: list[PodState]

    @property
    def stateful(self) -> bool:
        return self.workload.kind == "StatefulSet"

    @property
    def tolerated(self) -> float | None:
        """The longest time, in seconds, for which one of the pods tolerates the loss; None is for ever."""
        limits = [pod.tolerated for pod in self.pods if pod.tolerated is not None]
        return max(limits) if len(limits) == len(self.pods) else None

    def tolerates_loss(self, seconds: float) -> bool:
        """Whether a pod tolerates the loss for longer than this, so that waiting for its eviction cannot help."""
        return self.tolerated is None or self.tolerated > seconds

    def is_evicted(self, state: ClusterState) -> bool:
        """Whether all these pods are deleted or terminating, which they stay without their kubelet."""
        return all(pod.uid not in state.pods or state.pods[pod.uid].leaving for pod in self.pods)

    def is_replaced(self, state: ClusterState) -> bool:
        """Whether the pods are evicted, and all replicas are ready on other nodes."""
        return self.is_evicted(state) and state.has_moved(self.workload, self.nodes)

    def is_settled(self, state: ClusterState) -> bool:
        """Whether the cluster has done what it can. A StatefulSet gets no new pod until the node is declared lost."""
        return self.is_evicted(state) if self.stateful else self.is_replaced(state)


def affected_by(
    nodes: Collection[str], workloads: Iterable[Workload], state: ClusterState
) -> list[AffectedWorkload]:
    """Returns the workloads that have ready pods on these nodes."""
    affected = []
    for workload in workloads:
        pods = [pod for pod in state.ready(workload) if pod.node in nodes]
        if pods:
            affected.append(AffectedWorkload(workload, nodes, pods))
    return affected
