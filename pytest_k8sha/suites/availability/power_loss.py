"""One loss of power for all checks that would stop the same nodes.

Most of such a trial is the wait until the cluster notices the loss. The first check makes the fault, and the others
take their own measurements during it.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.judge import Judge
from pytest_k8sha.errors import Inconclusive, K8shaError
from pytest_k8sha.model import Verdict
from pytest_k8sha.probes import failure_domains
from pytest_k8sha.suites.availability import zones
from pytest_k8sha.suites.availability.draining import require_workloads
from pytest_k8sha.suites.availability.pod_rescheduling import Rescheduling

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from pytest_k8sha.fleet.cluster import Cluster
    from pytest_k8sha.probes.failure_domains import Place
    from pytest_k8sha.suites.availability.traffic_thresholds import TrialThreshold
    from pytest_k8sha.workloads.model import Inventory

CHOOSERS = {"AVL-NOD-001": failure_domains.choose, "AVL-ZON-001": failure_domains.choose_zone}


class PowerLosses:
    """``selected`` are the cluster and the id of each check of the run; a pod may be missing for ``allowed``
    seconds."""

    def __init__(self, selected: Iterable[tuple[str, str]], allowed: float) -> None:
        self._pending, self._allowed = set(selected), allowed
        self._results: dict[tuple[str, str], Judge] = {}

    def judge_requests(
        self, cluster: Cluster, judge: Judge, namespace: str, inventory: Inventory, demand: TrialThreshold
    ) -> None:
        """As `zones.lose`."""
        require_workloads(inventory)
        sharing, rescheduling = self._sharing(cluster, inventory, zones.choose(inventory).nodes), None
        if sharing:
            with suppress(K8shaError):  # requests need no canary; the other checks report the error in their turn
                rescheduling = Rescheduling(
                    cluster, namespace, replace(inventory), dict(sharing.values()), self._allowed
                )
        zones.lose(cluster, judge, inventory, demand, rescheduling)
        if rescheduling:
            self._keep(cluster, sharing)

    def judge_replacement(
        self, check: str, cluster: Cluster, judge: Judge, namespace: str, inventory: Inventory
    ) -> None:
        """As `pod_rescheduling.lose`, for a check of `CHOOSERS`. A measurement is used once."""
        self._pending.discard((cluster.name, check))
        result = self._results.pop((cluster.name, check), None)
        if result is not None:
            judge.measures += result.measures
            judge.timelines += result.timelines
            judge.tables |= result.tables
            judge.findings += [
                replace(f, rule=f.rule or judge.rule, remedy=f.remedy or judge.remedy)
                if f.verdict is Verdict.FAILED
                else f
                for f in result.findings
            ]
            return
        domain = _domain(check, inventory)
        sharing = self._sharing(cluster, inventory, domain.nodes)
        Rescheduling(cluster, namespace, inventory, {domain: judge, **dict(sharing.values())}, self._allowed).run()
        self._keep(cluster, sharing)

    def _sharing(
        self, cluster: Cluster, inventory: Inventory, nodes: Collection[str]
    ) -> dict[str, tuple[Place, Judge]]:
        """The checks that are still to run and would stop exactly these nodes."""
        sharing = {}
        for check in CHOOSERS:
            with suppress(Inconclusive):
                if (cluster.name, check) in self._pending and (domain := _domain(check, inventory)).nodes == nodes:
                    sharing[check] = domain, Judge()
        return sharing

    def _keep(self, cluster: Cluster, results: dict[str, tuple[Place, Judge]]) -> None:
        for check, (_, judge) in results.items():
            self._pending.discard((cluster.name, check))
            self._results[cluster.name, check] = judge


def _domain(check: str, inventory: Inventory) -> Place:
    return CHOOSERS[check](inventory, but=failure_domains.control_planes(inventory.nodes))
