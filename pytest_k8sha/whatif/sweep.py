"""Runs scenarios one after another on a copy, each from the state of the source."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local.commands import CONTROLLER_MANAGER
from pytest_k8sha.whatif import bare_copy, capacity, losses, preemption, unread_resources
from pytest_k8sha.whatif.admission import Admission
from pytest_k8sha.whatif.drains import Drain
from pytest_k8sha.whatif.node_storage import StorageServers
from pytest_k8sha.whatif.replicas import Source
from pytest_k8sha.whatif.rescheduling import Rescheduling
from pytest_k8sha.whatif.service_endpoints import ServiceEndpoints

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.whatif.outcomes import Scenario, ScenarioOutcome
    from pytest_k8sha.whatif.placement import Placement


def rehearse(
    snapshot: ClusterSnapshot,
    scenarios: Iterable[Scenario],
    journal: Journal,
    used: bare_copy.UsedCopy | None = None,
) -> list[ScenarioOutcome]:
    """Returns the outcome of each scenario, in their order."""
    with closing(Sweep(snapshot, journal, used)) as sweep:
        return list(map(sweep.run, scenarios))


class Sweep:
    """Runs scenarios on one copy, which starts with the first of them and stays until `close` or an error."""

    def __init__(
        self, snapshot: ClusterSnapshot, journal: Journal, used: bare_copy.UsedCopy | None = None
    ) -> None:
        self.source = Source(snapshot)
        self._journal = journal
        self.used = used
        """The copy that the sweep takes over when it starts. Without one, it starts its own."""
        self.trials = 0
        """The number of scenarios that ran on the copy. One that is equivalent to an earlier one does not run."""
        self._outcomes: dict[Hashable, ScenarioOutcome] = {}
        self._stack = ExitStack()
        self._started = False

    def start(self) -> None:
        """Starts the copy, unless it runs."""
        if self._started:
            return

        copy = bare_copy.start(self.source, self._journal, self.used)
        self._placement, self._faults = self._stack.enter_context(copy)
        self._admission = Admission(self.source, self._placement.client)
        self._started = True

    def running_copy(self) -> ClusterState:
        """Starts the copy, and returns it to a caller that changes nothing."""
        self.start()
        return self._placement.copy

    def close(self) -> None:
        self._started = False
        self._stack.close()

    def run(self, scenario: Scenario) -> ScenarioOutcome:
        """Returns the outcome of a scenario. Reuses that of an equivalent one, if one has run."""
        if scenario.action != "lose":
            unread_resources.require_for_drains(self.source)

        key = self._equivalence(scenario)
        if key not in self._outcomes:
            try:
                self._outcomes[key] = self._rehearse(scenario)
            except BaseException:
                self.close()
                raise
            self.trials += 1

        return replace(self._outcomes[key], scenario=scenario)

    @contextmanager
    def trial(self) -> Iterator[tuple[Placement, Admission]]:
        """Lends out the copy in the state of the source, and restores that state afterwards."""
        try:
            self.start()
            self._placement.reset()
            yield self._placement, self._admission
            self._placement.reset()
        except BaseException:
            self.close()
            raise

    @cached_property
    def _endpoints(self) -> ServiceEndpoints:
        return ServiceEndpoints(self.source)

    @cached_property
    def _storage(self) -> StorageServers:
        return StorageServers(self.source)

    def _equivalence(self, scenario: Scenario) -> Hashable:
        """Returns the same key for the losses of nodes with equal labels, taints, size, pods, endpoints and shares."""
        if scenario.action != "lose" or not scenario.by_node_name or len(scenario.nodes) > 1:
            return scenario

        (node,) = scenario.nodes
        endpoints = frozenset(Counter(self._endpoints.on_node(node)).items())
        replicas = [
            replica
            for replica in self.source.by_node[node]
            if "DaemonSet" not in replica.controller
        ]
        pods = sorted((replica.revision, replica.ready) for replica in replicas)
        shape: Hashable = capacity.shape(self.source.nodes[node])
        return shape, endpoints, tuple(pods), self._storage.clients_of(node)

    def _rehearse(self, scenario: Scenario) -> ScenarioOutcome:
        self.start()
        self._placement.reset()
        state = Rescheduling(self._placement, self._admission)
        if scenario.action == "lose":
            outcome = losses.lose(state, scenario, self._storage)
            outcome.services = self._endpoints.effects(state, outcome.effects)
        else:
            if not self._faults.running(CONTROLLER_MANAGER):
                self._faults.start(CONTROLLER_MANAGER)
            outcome = Drain(state, scenario).run()

        outcome.other_victims = preemption.other_victims(state)
        capacity.Capacity(state, outcome).analyse()

        # A budget that waits for a Pending pod stops blocking if an autoscaler makes room for it.
        for index, blocker in enumerate(outcome.blockers):
            effect = outcome.effects.get(blocker.workload)
            if effect and effect.mitigation:
                outcome.blockers[index] = replace(
                    blocker, condition=f"its pods find room ({effect.mitigation})"
                )
        return outcome
