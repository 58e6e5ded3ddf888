"""Shares one power loss among all checks that would stop the same nodes.

Most of such an experiment is spent waiting for the cluster to notice the loss. The first check
injects the fault, and the measurements for the others are taken during it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions import zones
from pytest_k8sha.checks.availability.disruptions.draining import require_workloads
from pytest_k8sha.checks.availability.disruptions.pod_rescheduling import Rescheduling
from pytest_k8sha.checks.availability.workloads.scaling.shared_claims import ADD_REPLICAS
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes.cluster_health import failure_domains

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.experiments.probes.cluster_health.failure_domains import Place
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds, TrialThreshold
    from pytest_k8sha.models.workloads.model import Inventory

CHOOSERS = {"AVL-NOD-001": failure_domains.choose, "AVL-ZON-001": failure_domains.choose_zone}


@check(
    "AVL-NOD-004",
    "Requests are answered while a zone is lost, or a node in a cluster without zones",
    severity="critical",
    impact="disrupt",
    why=(
        "Cloud providers lose whole zones, and a service with all replicas in one zone is down until that zone is back."
    ),
    remedy=f"{ADD_REPLICAS} Spread them over zones with a required topologySpreadConstraint.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real", "nodes>=2", "faults:heartbeat"],
    causes=[Cause("requests-lost-with-node")],
    tags=["real-loss"],
    trial=FaultTrial("zone", or_node=True),
)
def check_zone_outage(
    cluster: Cluster,
    namespace: str,
    current_inventory: Inventory,
    thresholds: Thresholds,
    judge: Judge,
    power_losses: PowerLosses,
) -> None:
    """The check stops all nodes of one zone at once. Of the zones without a control-plane node, it
    selects the one with the most workloads. Until the cluster detects the loss, some requests go to
    lost pods, so individual errors do not fail the check. The check requires that:

    - some requests succeed at all times, and the errors stop;
    - each workload with pods in that zone had a ready pod in another zone when the nodes stopped.

    This check, AVL-NOD-001 and AVL-ZON-001 share one fault if they would stop the same nodes. Each
    takes its own measurements.
    """
    power_losses.judge_requests(cluster, judge, namespace, current_inventory, thresholds["zone"])


@check(
    "AVL-NOD-001",
    "The pods of a lost node are evicted and replaced in time",
    severity="high",
    impact="disrupt",
    why="A pod that stays bound to a lost node is missing capacity until an operator notices.",
    remedy="Give tolerations a key or tolerationSeconds, and keep nodes available for the replacement pods.",
    controls=control_sets.RECOVERY,
    requires=["faults:heartbeat", "nodes>=2"],
    causes=[Cause("pods-not-replaced")],
    tags=["real-loss"],
    trial=FaultTrial("node", suggested=True),
)
def check_node_rescheduling(
    cluster: Cluster,
    namespace: str,
    current_inventory: Inventory,
    judge: Judge,
    power_losses: PowerLosses,
) -> None:
    """The check stops the worker node with the most workloads.

    A pod stays on a lost node until its toleration expires, after 300 s by default. A pod whose
    toleration exceeds the goal `replaced` fails immediately.

    With that default, this check and AVL-ZON-001 take six minutes each. A local cluster shortens
    the wait to 5 s (`toleration`).
    """
    power_losses.judge_replacement("AVL-NOD-001", cluster, judge, namespace, current_inventory)


@check(
    "AVL-ZON-001",
    "The pods of a lost zone are evicted, and replaced in the other zones",
    severity="high",
    impact="disrupt",
    why="Until the pods are replaced, the other zones carry the load with fewer replicas, and the next failure is "
    "an outage.",
    remedy=(
        "Spread replicas over zones with nodeTaintsPolicy: Honor, and keep capacity for the replicas of a lost zone."
    ),
    controls=control_sets.RECOVERY,
    requires=["faults:heartbeat", "zones>=2"],
    causes=[
        Cause("pods-not-replaced"),
        Cause("replicas-in-one-zone", code="single-zone"),
        Cause("replicas-colocated", code="single-node"),
    ],
    tags=["real-loss"],
    trial=FaultTrial("zone", suggested=True),
)
def check_zone_rescheduling(
    cluster: Cluster,
    namespace: str,
    current_inventory: Inventory,
    judge: Judge,
    power_losses: PowerLosses,
) -> None:
    """The check stops all nodes of a zone. It also works on simulated nodes.

    A pod stays on a lost node until its toleration expires, after 300 s by default. A pod whose
    toleration exceeds the goal `replaced` fails immediately.

    The nodes of a zone are evicted one at a time, 10 s apart (`--node-eviction-rate`).
    """
    power_losses.judge_replacement("AVL-ZON-001", cluster, judge, namespace, current_inventory)


class PowerLosses:
    """The shared power losses of a run. ``selected`` holds the cluster name and id of each selected check. A pod may be
    missing for ``allowed`` seconds."""

    def __init__(self, selected: Iterable[tuple[str, str]], allowed: float) -> None:
        self._pending = set(selected)
        self._allowed = allowed
        self._results: dict[tuple[str, str], Judge] = {}

    def judge_requests(
        self,
        cluster: Cluster,
        judge: Judge,
        namespace: str,
        inventory: Inventory,
        threshold: TrialThreshold,
    ) -> None:
        """Runs `zones.lose`, and takes the measurements of the checks that share the loss."""
        require_workloads(inventory)
        sharing = self._checks_sharing(cluster, inventory, zones.choose(inventory).nodes)
        rescheduling = None
        if sharing:
            # If the canary cannot be placed, this check still runs, because it needs none. The other
            # checks then inject their own fault, and report the error.
            with suppress(K8shaError):
                judges = dict(sharing.values())
                rescheduling = Rescheduling(cluster, namespace, inventory, judges, self._allowed)

        zones.lose(cluster, judge, inventory, threshold, rescheduling)
        if rescheduling:
            self._store_results(cluster, sharing)

    def judge_replacement(
        self, check: str, cluster: Cluster, judge: Judge, namespace: str, inventory: Inventory
    ) -> None:
        """Runs `Rescheduling` for a check in `CHOOSERS`. Uses a stored measurement, once, if there is one."""
        self._pending.discard((cluster.name, check))
        result = self._results.pop((cluster.name, check), None)
        if result is not None:
            _copy_result(result, judge)
            return

        domain = _choose_domain(check, inventory)
        sharing = self._checks_sharing(cluster, inventory, domain.nodes)
        Rescheduling(
            cluster, namespace, inventory, {domain: judge, **dict(sharing.values())}, self._allowed
        ).run()
        self._store_results(cluster, sharing)

    def _checks_sharing(
        self, cluster: Cluster, inventory: Inventory, nodes: Collection[str]
    ) -> dict[str, tuple[Place, Judge]]:
        """Returns the pending checks that would stop exactly these nodes, each with its domain and a new judge."""
        sharing = {}
        for check_id in CHOOSERS:
            with suppress(Inconclusive):
                is_pending = (cluster.name, check_id) in self._pending
                if is_pending and (domain := _choose_domain(check_id, inventory)).nodes == nodes:
                    sharing[check_id] = domain, Judge()
        return sharing

    def _store_results(self, cluster: Cluster, results: dict[str, tuple[Place, Judge]]) -> None:
        for check_id, (_, judge) in results.items():
            self._pending.discard((cluster.name, check_id))
            self._results[cluster.name, check_id] = judge


def _copy_result(result: Judge, judge: Judge) -> None:
    """Gives a check what was recorded for it during another check's power loss."""
    judge.measures += result.measures
    judge.timelines += result.timelines
    judge.tables |= result.tables
    judge.add(result.findings)  # which gives the failures this check's rule and remedy


def _choose_domain(check_id: str, inventory: Inventory) -> Place:
    return CHOOSERS[check_id](inventory, but=failure_domains.control_planes(inventory.nodes))
