"""Finds, for each workload and for the nodes, the scenario with the highest predicted usage."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.autoscalers import min_active_replicas, scale_target
from pytest_k8sha.core.model import Purpose
from pytest_k8sha.models.workloads.purposes import purposes
from pytest_k8sha.whatif.load import autoscaling
from pytest_k8sha.whatif.load.autoscaling import ScaleUp
from pytest_k8sha.whatif.load.nodes import NodeDemand, NodeUsage, Resource
from pytest_k8sha.whatif.load.pods import PodDemand, WorkloadUsage

if TYPE_CHECKING:
    from pytest_k8sha.whatif.outcomes import ScenarioOutcome
    from pytest_k8sha.whatif.replicas import Replica, Source


@dataclass(frozen=True)
class WorkloadLoad:
    """The load on the remaining pods of a workload in one scenario."""

    outcome: ScenarioOutcome
    demand: PodDemand
    scale_up: ScaleUp | None
    lowest_share: float
    """The share of the available CPU if the autoscaler adds all pods that it may."""

    @property
    def may_scale_further(self) -> bool:
        return self.scale_up is not None and self.scale_up.possible > self.scale_up.pods


@dataclass(frozen=True)
class NodeLoad:
    """The load on the remaining nodes in one scenario."""

    outcome: ScenarioOutcome
    demand: NodeDemand


class Prediction:
    """The worst load in a list of scenarios. With ``namespaces``, only of what their pods need."""

    def __init__(
        self, source: Source, outcomes: Iterable[ScenarioOutcome], namespaces: Collection[str] = ()
    ) -> None:
        self.source = source
        self.workloads: dict[str, WorkloadLoad] = {}
        self.nodes: dict[Resource, NodeLoad] = {}
        self._namespaces = namespaces
        self._cpu = NodeUsage(source, "cpu")
        self._memory = NodeUsage(source, "memory")
        self.usage = self._read_workloads()
        self.minimum_replicas = dict(source.desired)
        self._scale_ups: dict[str, ScaleUp] = {}
        self._read_autoscalers()

        for outcome in outcomes:
            self._add(outcome)

    def _read_workloads(self) -> dict[str, WorkloadUsage]:
        """Returns the usage of the workloads with several ready pods."""
        by_workload = purposes(self.source.inventory)

        pairs = []
        for replica in self.source.replicas:
            if not (replica.ready and self._is_selected(replica)):
                continue

            # The load of a DaemonSet's pod ends with its node, unless it comes from outside.
            if replica.workload or by_workload.get(replica.owner) is Purpose.ENTRY_POINT:
                pairs.append((replica.owner, replica))

        return {
            workload: WorkloadUsage(replicas, self.source.snapshot.usage, self._cpu)
            for workload, replicas in grouped(pairs).items()
            if len(replicas) > 1
        }

    def _read_autoscalers(self) -> None:
        for autoscaler in self.source.snapshot["horizontalpodautoscalers.autoscaling"]:
            workload = str(scale_target(autoscaler))
            if workload in self.usage:
                self._scale_ups[workload] = autoscaling.scale_up(autoscaler, self.usage[workload])
                self.minimum_replicas[workload] = min_active_replicas(autoscaler)

    def _is_selected(self, replica: Replica) -> bool:
        return not self._namespaces or replica.namespace in self._namespaces

    def _add(self, outcome: ScenarioOutcome) -> None:
        lost: list[Replica] = []
        for node in outcome.scenario.nodes:
            lost += [r for r in self.source.by_node[node] if r.ready and self._is_selected(r)]
        if not lost:
            return

        for workload, replicas in grouped((r.owner, r) for r in lost).items():
            if workload in self.usage:
                self._add_workload(outcome, workload, set(replicas))

        for nodes in (self._memory, self._cpu):
            for demand in nodes.after(outcome):
                worst = self.nodes.get(nodes.resource)
                if worst is None or demand.share > worst.demand.share:
                    self.nodes[nodes.resource] = NodeLoad(outcome, demand)

    def _add_workload(self, outcome: ScenarioOutcome, workload: str, lost: set[Replica]) -> None:
        effect = outcome.effects.get(workload)
        missing = effect.before - effect.after if effect else len(lost)

        # A drain replaces pods at once. Those of a lost node stay for five minutes by default.
        is_drain = outcome.scenario.action == "drain"
        if is_drain and not (effect and missing):
            return
        added = max(len(lost) - missing, 0) if is_drain else 0

        scale_up = self._scale_ups.get(workload)
        if scale_up and missing:
            scale_up = ScaleUp("cannot help, because new pods do not start")

        most_added = added
        if scale_up:
            most_added += max(scale_up.pods, scale_up.possible)
            added += scale_up.pods

        usage = self.usage[workload]
        demand = usage.without(lost, added)
        worst = self.workloads.get(workload)
        if demand is None or (worst and worst.demand.share >= demand.share):
            return

        lowest_share = demand.share * demand.pods / (demand.pods - added + most_added)
        self.workloads[workload] = WorkloadLoad(outcome, demand, scale_up, lowest_share)
