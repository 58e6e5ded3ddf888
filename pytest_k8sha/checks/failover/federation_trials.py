"""The checks that all federation engines with a hub share: placement, weights, drift, discovery, and the loss of a
member or of the hub."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.federation_sample import (
    Sample,
    judge_time,
    outage,
    temporary_sample,
)
from pytest_k8sha.clusters.identity import ClusterSubject
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints, service_name_of
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.federation.hub import Placement
from pytest_k8sha.experiments.federation.propagation import (
    CHANGE_CONTROLS,
    LOAD,
    NOTE,
    measure_arrival,
)
from pytest_k8sha.experiments.probes.interval import Interval

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.federation.engines import FederationEngine
    from pytest_k8sha.experiments.federation.propagation import Arrival

REPLICAS_PER_WEIGHT = 2
REBALANCE_INTERVAL = 10.0
"""Seconds between requests to rebalance. One that comes before the engine has readmitted a cluster has no effect."""


def _judge_each(
    judge: Judge, sample: Sample, step: str, lacks: Callable[[str], str], began: float, code: str
) -> bool:
    """Judges the time until each member has a state. Returns whether all of them reached it."""
    arrivals = sample.wait_for_each(lacks, began)
    limit = sample.limit
    for name, arrival in arrivals.items():
        note = "" if arrival.after.bounded else sample.reported(name)
        judge_time(judge, f"{step} in cluster {name}", arrival, limit, code, note=note)

    return all(arrival.after.bounded for arrival in arrivals.values())


def _first_problem(sample: Sample, lacks: Callable[[str], str]) -> dict[str, str]:
    """Polls the members for the plan's steady time, and returns the first problem of each; empty if it had none."""
    problems = dict.fromkeys(sample.members, "")
    deadline = clock.Deadline(sample.plan.propagation.steady)
    while True:
        problems = {name: problem or lacks(name) for name, problem in problems.items()}
        if deadline.passed:
            return problems
        clock.pause(min(0.5, deadline.left))


def _submit_weighted(sample: Sample, heavy: str) -> float:
    """Submits a workload in which one cluster has twice the weight of each other."""
    weights = {name: 2 if name == heavy else 1 for name in sample.members}
    total = REPLICAS_PER_WEIGHT * sum(weights.values())
    return sample.submit(Placement(list(weights), weights=weights), total, runs=True)


def _share_problem(sample: Sample, cluster: str) -> str:
    """Describes a member's replicas if they differ from what its weight gives it; otherwise empty."""
    return sample.miscount(REPLICAS_PER_WEIGHT * (sample.placement.weights or {})[cluster], cluster)


@check(
    "FLT-FED-001",
    "Objects reach exactly the chosen clusters, with their overrides, in time",
    severity="high",
    impact="exercise",
    why="A cluster that is left out cannot take over, and one that keeps an object serves what it should not.",
    remedy="Check that the hub lists the cluster as ready and without taints, and that no other policy overrides it.",
    controls=CHANGE_CONTROLS,
    clusters=3,
    causes=[Cause("federation-does-not-follow-placement")],
)
def check_placement(federation_engine: FederationEngine, judge: Judge) -> None:
    """The check passes if the objects reach the chosen members with their overrides, and no other,
    within `propagation.within`.

    The placement then changes: the objects must leave the first member, and reach the one that was
    left out. That proves that objects can reach it.

    Each federation experiment asks the engine for a ConfigMap and a Deployment. One that the engine
    does not support is not evaluated. The hub cannot also be a member, and its user must be able to
    write these objects:

    - Karmada: PropagationPolicy, OverridePolicy, WorkloadRebalancer, ServiceExport and
      ServiceImport.
    - KubeFed: federated objects and a ReplicaSchedulingPreference.
    - Open Cluster Management: a ManifestWork for each member.
    - Argo CD: an ApplicationSet with a list generator.
    - Flux: a Kustomization for each member.

    Argo CD and Flux deploy an empty ConfigMap and Deployment from Git, and get their content as
    Kustomize patches.
    """
    judge = about(judge, None)
    with temporary_sample(federation_engine) as sample:
        names = list(sample.members)
        for step, chosen in (("placement", names[:-1]), ("new placement", names[1:])):
            began = sample.submit(Placement(chosen, sample.overrides(chosen)), 2, runs=False)
            if not _judge_each(judge, sample, step, sample.difference, began, "not-as-placed"):
                return

            for name, problem in _first_problem(sample, sample.difference).items():
                if problem:
                    judge.failed(
                        f"{step} in cluster {name}",
                        seen=f"it was right, and then {problem}",
                        code="not-steady",
                    )


@check(
    "FLT-FED-002",
    "Replicas follow the weights of the clusters",
    severity="high",
    impact="exercise",
    why="A cluster with fewer replicas than its share of the traffic is overloaded.",
    remedy="Check that the cluster is ready and has room, and that no other policy or autoscaler sets the replicas.",
    controls=CHANGE_CONTROLS,
    clusters=3,
    causes=[Cause("federation-does-not-follow-placement")],
)
def check_weights(federation_engine: FederationEngine, judge: Judge) -> None:
    """The check passes if each member has exactly its share of ready replicas, also after the weights
    change.

    Only Karmada and KubeFed divide replicas. With Open Cluster Management, Argo CD and Flux, the
    check is not evaluated.
    """
    with temporary_sample(federation_engine, "weights") as sample:
        names = list(sample.members)
        for step, heavy in (("weights", names[0]), ("new weights", names[-1])):
            began = _submit_weighted(sample, heavy)
            lacks = partial(_share_problem, sample)
            if not _judge_each(judge, sample, step, lacks, began, "not-as-weighted"):
                return


@dataclass(frozen=True)
class MemberLoss:
    """The observations of the loss of a member.

    ``moved`` is the time until its replicas were ready elsewhere, with the limit ``rto``.
    ``returns`` holds the times, after its return, until the ``total`` and then the ``weights`` were
    right again, with the limit ``within``. It is empty if the replicas never moved.
    """

    member: str
    rto: float
    within: float
    remedy: str
    moved: Arrival
    returns: Mapping[str, Arrival]


def lose_member(engine: FederationEngine) -> MemberLoss:
    """Takes down the member with the most replicas until they are ready elsewhere or the RTO is missed."""
    with temporary_sample(engine, "weights") as sample:
        plan = sample.plan
        names = list(sample.members)
        lost = next((name for name in names if name in plan.outages), names[0])
        experiment = outage(sample.members[lost], plan)
        sample.prepare(partial(_share_problem, sample), _submit_weighted(sample, lost))
        total = sample.objects[1]["spec"]["replicas"]
        survivors = [name for name in names if name != lost]
        with experiment.running():
            began, ended = experiment.report.injected
            moved = measure_arrival(
                partial(sample.miscount, total, *survivors), began, plan.rto + ended - began
            )

        # The member went down at some moment during the injection.
        moved = replace(moved, after=(moved.after - Interval(0.0, ended - began)).at_least(0.0))
        returns = {}
        if moved.after.bounded:
            returns["total"] = sample.wait(partial(sample.miscount, total, *names), clock.now())
        if moved.after.bounded and returns["total"].after.bounded:
            returns["weights"] = _rebalance(sample)

        return MemberLoss(
            lost, plan.rto, plan.propagation.within, sample.engine.failover_remedy, moved, returns
        )


def _rebalance(sample: Sample) -> Arrival:
    """Asks the engine to rebalance until each member has its share, and returns how long that took."""
    next_request = clock.Deadline(0)

    def lacks() -> str:
        nonlocal next_request
        problem = next(filter(None, (_share_problem(sample, name) for name in sample.members)), "")
        if problem and next_request.passed:
            sample.engine.rebalance(sample.objects[1])
            next_request = clock.Deadline(REBALANCE_INTERVAL)
        return problem

    return sample.wait(lacks, clock.now())


@check(
    "FLT-FED-003",
    "When a member is lost, all replicas are ready in the other clusters within the RTO",
    severity="critical",
    impact="disrupt",
    why="Otherwise the service runs without that cluster's share of the replicas until the cluster is back.",
    remedy="Enable the engine's failover, shorten its health checks, and leave room in the other clusters.",
    controls=CHANGE_CONTROLS,
    clusters=3,
    causes=[Cause("federation-does-not-survive-loss")],
    tags=["real-failover"],
)
def check_member_loss(member_loss: MemberLoss, judge: Judge) -> None:
    """The check passes if, after the member with the most replicas goes down, all replicas are ready
    in the others within `rto`.

    Only Karmada and KubeFed divide replicas. With Open Cluster Management, Argo CD and Flux, the
    check is not evaluated.

    k8sha stops the control plane of a cluster that it created. That does not stop the containers on
    real nodes, so the check does not show that the lost member's pods have stopped serving.

    For any other cluster, it runs the commands under `outages` in the working directory. The first
    member that has such commands is the one that is lost. The fault counts only while that
    cluster's API does not answer.
    """
    subject = f"loss of cluster {member_loss.member}"
    remedy = "" if member_loss.moved.after.bounded else member_loss.remedy
    judge_time(judge, subject, member_loss.moved, member_loss.rto, "no-failover", remedy=remedy)


@check(
    "FLT-FED-004",
    "When a lost member returns, the total is right and the weights can be restored",
    severity="high",
    impact="disrupt",
    why="Replicas that stay in the returned cluster run twice, and a cluster that is not readmitted takes no load.",
    remedy="Check that the hub lists the cluster as ready again, and has removed the taints that it added.",
    controls=CHANGE_CONTROLS,
    clusters=3,
    causes=[Cause("federation-does-not-survive-loss")],
)
def check_member_return(member_loss: MemberLoss, judge: Judge) -> None:
    """After the lost member returns, the members together must have the total of replicas again and no
    more. A rebalance must restore the weights.

    Only Karmada and KubeFed divide replicas. With Open Cluster Management, Argo CD and Flux, the
    check is not evaluated.

    Karmada does not move replicas back by itself. The check asks for that with a
    WorkloadRebalancer.
    """
    if not member_loss.returns:
        raise Inconclusive(
            f"no replicas were seen to move off cluster {member_loss.member}; see FLT-FED-003"
        )
    for step, arrival in member_loss.returns.items():
        subject = f"{step} after the return of cluster {member_loss.member}"
        judge_time(judge, subject, arrival, member_loss.within, f"wrong-{step}")


@check(
    "FLT-FED-005",
    "The engine undoes a change that is made directly in a member",
    severity="medium",
    impact="exercise",
    why="Otherwise a manual change stays in one cluster, and shows only after a failover.",
    remedy="Enable the engine's correction of drift, and check which fields it is configured to leave to the members.",
    controls=CHANGE_CONTROLS,
    clusters=3,
    causes=[Cause("federation-does-not-follow-placement")],
)
def check_drift(federation_engine: FederationEngine, judge: Judge) -> None:
    """The check passes if an edit and a deletion in a member are undone within `propagation.within`.
    Open Cluster Management gets six minutes more, because its work agent does not watch for drift.
    With Argo CD, the edit waits until the Application lists the objects as synced.
    """
    with temporary_sample(federation_engine) as sample:
        names = list(sample.members)
        namespace = sample.namespace
        sample.prepare(
            lambda name: sample.difference(name) or sample.engine.untracked(name),
            sample.submit(Placement(names, sample.overrides(names)), 2, runs=False),
        )

        sample.delay = sample.engine.resync_period
        began = clock.now()
        for cluster in sample.members.values():
            note = cluster.resource("v1", "ConfigMap").patch(
                NOTE, {"data": {"cluster": "drift"}}, namespace
            )
            load = cluster.resource("apps/v1", "Deployment").patch(
                LOAD, {"spec": {"replicas": 1}}, namespace
            )
            if (note["data"]["cluster"], load["spec"]["replicas"]) != ("drift", 1):
                raise Inconclusive(
                    f"cluster {cluster.name} did not store the change, so there is no drift to undo"
                )

        if _judge_each(judge, sample, "undoing an edit", sample.difference, began, "drift-stays"):
            began = clock.now()
            for cluster in sample.members.values():
                cluster.resource("v1", "ConfigMap").delete(NOTE, namespace)
            _judge_each(
                judge, sample, "undoing a deletion", sample.difference, began, "drift-stays"
            )


@check(
    "FLT-FED-006",
    "The members keep their workloads and replace pods while the hub is down",
    severity="critical",
    impact="disrupt",
    why="A hub that its members depend on is a single point of failure for all of them.",
    remedy="Read the events of the ReplicaSet, and remove what the member needs from the hub, such as a webhook.",
    controls=CHANGE_CONTROLS,
    clusters=3,
    causes=[Cause("federation-does-not-survive-loss")],
)
def check_hub_loss(federation_engine: FederationEngine, judge: Judge) -> None:
    """The check passes if, while the hub is down, each member keeps its objects and replaces a
    deleted pod. Afterwards a change must arrive again, and the engine must not have recreated the
    workload.
    """
    judge = about(judge, None)
    with temporary_sample(federation_engine) as sample:
        experiment = outage(sample.engine.hub, sample.plan)
        placement = Placement(list(sample.members))

        def lacks(cluster: str) -> str:
            return sample.difference(cluster) or sample.miscount(2, cluster)

        def uids() -> dict[str, str]:
            deployments = {name: sample.find(name, sample.objects[1]) for name in sample.members}
            return {
                name: value_at(deployment, "metadata.uid") or ""
                for name, deployment in deployments.items()
            }

        sample.prepare(lacks, sample.submit(placement, 2, runs=True))
        before = uids()
        with experiment.running():
            began = clock.now()
            for name, cluster in sample.members.items():
                for pod in sample.ready_pods(name)[:1]:
                    cluster.resource("v1", "Pod").delete(name_of(pod), sample.namespace)
            arrivals = sample.wait_for_each(lacks, began)
            problems = _first_problem(sample, lacks)

        for name, arrival in arrivals.items():
            subject = f"replacing a pod without the hub in cluster {name}"
            limit = sample.plan.propagation.within
            was_replaced = judge_time(judge, subject, arrival, limit, "needs-hub")
            if was_replaced and problems[name]:
                judge.failed(
                    subject,
                    seen=f"the pod was replaced, and then {problems[name]}",
                    code="not-steady",
                )

        began = sample.submit(placement, 2, runs=True)
        _judge_each(
            judge,
            sample,
            "a change after the hub's return",
            sample.difference,
            began,
            "hub-not-back",
        )
        for name, uid in uids().items():
            if uid != before[name]:
                observation = "its Deployment was deleted during or after the outage of the hub"
                judge.failed(ClusterSubject(name), seen=observation, code="recreated")


@check(
    "FLT-FED-007",
    "An exported Service has its current endpoints in the other clusters",
    severity="high",
    impact="exercise",
    why="Clients in another cluster otherwise reach no pod, or pods that no longer exist.",
    remedy="Check the engine's controllers for ServiceExport, ServiceImport and EndpointSlice.",
    controls=CHANGE_CONTROLS,
    clusters=3,
    causes=[Cause("federation-does-not-follow-placement")],
)
def check_discovery(federation_engine: FederationEngine, judge: Judge) -> None:
    """The check passes if a Service that one member exports has the addresses of its ready pods in
    the other members, also after a scale-down.

    It reads EndpointSlices and sends no traffic, so it does not prove that the clusters' pod
    networks are connected. Of the bundled engines, only Karmada supports it.
    """
    with temporary_sample(federation_engine, "discovery") as sample:
        exporter, *importers = sample.members

        def lacks(replicas: int, cluster: str) -> str:
            if cluster == exporter:
                return sample.miscount(replicas, exporter)

            expected = {pod["status"].get("podIP") for pod in sample.ready_pods(exporter)}
            actual = _ready_addresses(sample, cluster)
            if len(expected) == replicas and actual == expected:
                return ""

            matching = (
                f"{len(actual & expected)} are among the {len(expected)} ready pods in {exporter}"
            )
            return f"its Services have {len(actual)} endpoints, of which {matching}"

        for step, replicas in (("export", 2), ("scale-down", 1)):
            began = sample.submit(Placement([exporter], importers=importers), replicas, runs=True)
            if not _judge_each(
                judge, sample, step, partial(lacks, replicas), began, "endpoints-differ"
            ):
                return


def _ready_addresses(sample: Sample, name: str) -> set[str]:
    """Returns the ready addresses of all Services in the sample's namespace, in one member.

    Engines name an imported Service differently, so it cannot be looked up by name.
    """
    cluster = sample.members[name]
    services = set(map(name_of, cluster.resource("v1", "Service").list(sample.namespace)))
    slices = cluster.resource("discovery.k8s.io/v1", "EndpointSlice").list(sample.namespace)

    own_slices = [item for item in slices if service_name_of(item) in services]
    return {ip for endpoint in ready_endpoints(own_slices) for ip in endpoint["addresses"]}
