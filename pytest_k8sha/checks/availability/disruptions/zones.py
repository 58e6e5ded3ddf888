"""A zone loses power under traffic, or a single node in a cluster without zones.

Until the cluster notices the loss, some requests go to the lost pods. Some errors are therefore allowed, but other
requests must succeed throughout, and the errors must stop.
"""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.disruptions.draining import require_workloads
from pytest_k8sha.checks.availability.disruptions.services import (
    judge_services,
    judge_unserved,
    service_trial,
)
from pytest_k8sha.checks.availability.workloads.scaling import shared_claims
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.experiments.faults.faults import node_fault
from pytest_k8sha.experiments.probes.cluster_health import failure_domains
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import StateRecorder
from pytest_k8sha.models.routes import service_frontends

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.checks.availability.disruptions.pod_rescheduling import Rescheduling
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.cluster_health.failure_domains import Place
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
    from pytest_k8sha.models.workloads.model import Inventory, Workload


def choose(inventory: Inventory) -> Place:
    """Chooses the zone without a control plane whose loss affects the most workloads, or else such a node.

    Raises `Inconclusive` if no node would remain.
    """
    control_planes = failure_domains.control_planes(inventory.nodes)
    try:
        return failure_domains.choose_zone(inventory, but=control_planes)
    except Inconclusive:
        return failure_domains.choose(inventory, but=control_planes)


def lose(
    cluster: Cluster,
    judge: Judge,
    inventory: Inventory,
    threshold: TrialThreshold,
    rescheduling: Rescheduling | None = None,
) -> None:
    """Stops a zone or a node, checks client requests and the placement of replicas, and starts it again.
    ``rescheduling`` takes its measurements during the same loss.

    Raises `NotEvaluated` without a workload.
    """
    require_workloads(inventory)
    failure_domain = choose(inventory)
    nodes = failure_domain.nodes
    engine = rescheduling.engine if rescheduling else None
    experiment = node_fault(
        cluster, "zone", "stop", nodes, prove_within=threshold.within, engine=engine
    )

    frontends = service_frontends.fronts(inventory)
    with (
        service_trial(cluster, frontends, threshold, avoid=nodes) as run,
        StateRecorder(cluster) as recorder,
    ):

        def await_users() -> None:
            run.await_steady(threshold.within)
            run.halt()  # a longer wait for pods would dilute the errors

        before = recorder.last
        with run.inject(f"{_describe(failure_domain)} is lost", experiment, judge):
            # The requests are ended from a thread, because `observe` may wait longer for the pods.
            waiter = threading.Thread(target=await_users, name="users", daemon=True)
            waiter.start()
            if rescheduling:
                rescheduling.observe(experiment, recorder)
            waiter.join()  # each of its waits has a deadline
            run.stop()  # errors while the nodes return are not part of the loss

    affected = []
    for workload in inventory.scalable:
        ready_on = [pod.node for pod in before.ready(workload)]
        if any(node in nodes for node in ready_on):
            affected.append(workload)
            _judge_survivors(judge, workload, ready_on, failure_domain)
        else:
            domain = _describe(failure_domain)
            reason = f"none of its {len(ready_on)} ready pods was in {domain}"
            code = "outside-lost-zone" if failure_domain.zone else "outside-lost-node"
            judge.skipped(workload, reason, code=code)

    judge_services(judge, run, threshold, affected)
    judge_unserved(judge, run, threshold, affected)
    if rescheduling:
        rescheduling.finish(experiment)


def _describe(domain: Place) -> str:
    return str(domain) if domain.zone else f"node {domain}"


def _judge_survivors(judge: Judge, workload: Workload, ready_on: list[str], lost: Place) -> None:
    """Checks that a ready pod was outside the lost zone or node. ``ready_on`` has the node of each."""
    survivors = sum(node not in lost.nodes for node in ready_on)

    topology_key = ZONE if lost.zone else HOSTNAME
    remedy = f"spread the pods by a topologySpreadConstraint on {topology_key}, with whenUnsatisfiable: DoNotSchedule"
    if workload.replicas < 2:
        scale_up = shared_claims.qualified(workload, "run two or more replicas")
        remedy = f"{scale_up}; {remedy}"

    judge.that(
        survivors > 0,
        workload,
        seen=f"{survivors} of {len(ready_on)} ready pods were outside of {_describe(lost)} when it was lost",
        rule="some ready pods are outside the lost zone or node",
        remedy=remedy,
        code="single-zone" if lost.zone else "single-node",
    )
