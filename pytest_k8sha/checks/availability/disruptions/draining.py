"""Cordons and drains a node under traffic, and uncordons it afterwards."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.services import (
    ServiceTrial,
    judge_services,
    service_trial,
)
from pytest_k8sha.checks.availability.workloads.scaling.shared_claims import ADD_REPLICAS
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.errors import NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.faults.faults import node_fault
from pytest_k8sha.experiments.probes.cluster_health import canary, failure_domains
from pytest_k8sha.experiments.probes.cluster_health.failure_domains import stands_on
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import (
    ClusterState,
    StateRecorder,
)
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.models.routes import service_frontends

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults.engine import Target
    from pytest_k8sha.experiments.faults.engines.blocking_budgets import Blockage
    from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
    from pytest_k8sha.models.workloads.model import Inventory, Workload

NO_WORKLOAD = "there is no running workload in the selected namespaces"
NAME_NAMESPACES = "deploy one, or name its namespace: `k8sha run --namespace NAME`, `pytest --k8sha-namespace NAME`"


def choose_worker(inventory: Inventory) -> str:
    """Chooses the worker whose loss affects the most workloads. Raises `Inconclusive` if no other node remains."""
    return failure_domains.choose(
        inventory, but=failure_domains.control_planes(inventory.nodes)
    ).name


def require_workloads(inventory: Inventory) -> None:
    """Raises `NotEvaluated` if there is no workload to check, so that no node is drained or stopped needlessly."""
    if not inventory.scalable:
        raise NotEvaluated(NO_WORKLOAD, remedy=NAME_NAMESPACES)


@dataclass
class DrainResult:
    """The observations of one drain.

    ``moved`` holds the workloads that had a pod on the node, with the time until all their replicas were ready on other
    nodes. ``ended`` holds the time until each evicted pod terminated. ``left`` holds the pods that a drain does not
    evict.
    """

    node: str
    threshold: TrialThreshold
    trial: ServiceTrial
    affected: list[Workload] = field(default_factory=list)
    """The workloads that lost a ready pod."""
    blocked: dict[Target, str] = field(default_factory=dict)
    """The pods that could not be evicted, each with the refusal."""
    evicted: dict[Target, float] = field(default_factory=dict)
    """When each pod was evicted, on the monotonic clock."""
    began: float = 0.0
    moved: list[tuple[Workload, list[str], ObservedTransition]] = field(default_factory=list)
    ended: dict[Target, ObservedTransition] = field(default_factory=dict)
    left: list[Target] = field(default_factory=list)
    reasons: dict[str, str] = field(default_factory=dict)
    """For each workload, why its pods were not running at the end of the drain."""
    blockages: dict[Target, Blockage] = field(default_factory=dict)
    """The ``blocked`` pods that a PodDisruptionBudget blocks permanently."""

    @property
    def fault(self) -> str:
        return f"drain of {self.node}"


@check(
    "AVL-NOD-002",
    "The scheduler places no new pod on a cordoned node",
    severity="medium",
    impact="disrupt",
    why="A node that is drained for a repair must not get new pods.",
    remedy="Leave the placement of pods to the scheduler, and remove tolerations of node.kubernetes.io/unschedulable "
    "from all pods but those of DaemonSets.",
    controls=control_sets.RECOVERY,
    requires=["nodes>=2"],
    causes=[Cause("cordon-ignored", "maintenance", "{object} got a new pod while cordoned")],
)
def check_cordon(
    cluster: Cluster, namespace: str, current_inventory: Inventory, judge: Judge
) -> None:
    """The check creates a pod that prefers a node, cordons the node, and creates a second such pod,
    which must be scheduled elsewhere. This detects policies that add tolerations, and so send pods
    to nodes that are being drained. It also works on simulated nodes.
    """
    node = choose_worker(current_inventory)
    before = canary.placed(cluster, namespace, "before", near=node)
    control = f"a pod that prefers {node} is placed there before the cordon, not on {before}"
    if not judge.control(before == node, control):
        return

    with node_fault(
        cluster, "cordon", "cordon", [node], recover_within=60.0, accept=["foreign"]
    ).running():
        try:
            canary_node = canary.placed(cluster, namespace, "during", near=node)
        except WaitTimeout as error:
            reason = f"while it was cordoned a new pod was not scheduled: {canary.trouble(error)}"
            judge.inconclusive(ObjectRef("Node", node), reason)
            return

    observation = f"while it was cordoned, a new pod that prefers it was placed on {canary_node}"
    remedy = "find what adds a toleration of node.kubernetes.io/unschedulable to pods, or bypasses the scheduler"
    judge.that(
        canary_node != node,
        ObjectRef("Node", node),
        seen=observation,
        remedy=remedy,
        code="pod-on-cordoned-node",
    )


@check(
    "AVL-SRV-002",
    "Evictions lose no request",
    severity="high",
    impact="disrupt",
    why="Every node upgrade drains nodes, so a service that loses requests to evictions loses them often.",
    remedy=f"Set a preStop sleep and a termination grace period for in-flight requests. {ADD_REPLICAS}",
    controls=control_sets.RECOVERY,
    requires=["nodes:real", "nodes>=2"],
    causes=[
        Cause(
            "requests-lost-in-eviction",
            "maintenance",
            "{object} did not get through an eviction without errors",
        )
    ],
    trial=FaultTrial("drain", sufficient=False, suggested=True),
)
def check_evictions(drained: DrainResult, judge: Judge) -> None:
    judge_services(judge, drained.trial, drained.threshold, drained.affected)


def drain(cluster: Cluster, inventory: Inventory, threshold: TrialThreshold) -> DrainResult:
    """Drains one node under traffic, and uncordons it. Raises `NotEvaluated` without a workload."""
    require_workloads(inventory)
    node = choose_worker(inventory)
    engine = NodesEngine(cluster, partly=True)
    experiment = node_fault(
        cluster,
        "drain",
        "drain",
        [node],
        prove_within=threshold.within,
        recover_within=60.0,
        accept=["outage", "foreign"],
        engine=engine,
    )
    frontends = service_frontends.fronts(inventory)
    on_node = _workloads_on(inventory, node)
    with (
        service_trial(cluster, frontends, threshold, avoid=[node]) as run,
        StateRecorder(cluster) as recorder,
    ):
        before = recorder.last
        with run.inject("drain", experiment) as fault:
            fault.end = clock.now()  # the fault includes the evictions
            result = DrainResult(node, threshold, run, began=fault.start)
            evicted_uids = {pod.uid for pod in engine.evicted}
            _await_move(recorder, result, evicted_uids, _without_blocked(on_node, engine.blocked))

            # Read before the uncordon, after which pending pods can be scheduled on the node.
            for workload, _ in on_node:
                result.reasons[str(workload)] = recorder.last.troubles(workload)

    result.blocked = engine.blocked
    result.evicted = engine.evicted
    result.left = engine.left
    result.blockages = engine.blockages

    for workload in inventory.scalable:
        if any(pod.uid in evicted_uids for pod in before.ready(workload)):
            result.affected.append(workload)
    for pod in engine.evicted:
        result.ended[pod] = recorder.moment(partial(_is_gone, pod.uid), since=result.began)
    for workload, names in on_node:
        has_moved = partial(ClusterState.has_moved, workload=workload, nodes=[node])
        moved = recorder.moment(has_moved, since=result.began)
        result.moved.append((workload, names, moved))
    return result


def _workloads_on(inventory: Inventory, node: str) -> list[tuple[Workload, list[str]]]:
    """Returns each workload that has pods on the node, with their names."""
    affected = []
    for workload in inventory.scalable:
        names = [name_of(pod) for pod in inventory.pods_of(workload) if stands_on(pod, {node})]
        if names:
            affected.append((workload, names))
    return affected


def _without_blocked(
    affected: list[tuple[Workload, list[str]]], blocked: Iterable[Target]
) -> list[Workload]:
    """Returns the workloads that can leave the node, because no eviction of theirs was refused."""
    blocked_pods = {(pod.namespace, pod.name) for pod in blocked}
    evictable = []
    for workload, names in affected:
        if not any((workload.namespace, name) in blocked_pods for name in names):
            evictable.append(workload)
    return evictable


def _await_move(
    recorder: StateRecorder, result: DrainResult, evicted_uids: set[str], workloads: list[Workload]
) -> None:
    """Waits, for the rest of the time limit, until the evicted pods are replaced on other nodes."""

    def has_moved(state: ClusterState) -> bool:
        if not evicted_uids.isdisjoint(state.pods):
            return False
        return all(state.has_moved(workload, [result.node]) for workload in workloads)

    remaining = result.threshold.within - (clock.now() - result.began)
    recorder.until(
        has_moved,
        timeout=max(1.0, remaining),
        what="the evicted pods have terminated and are replaced on other nodes",
    )


def _is_gone(uid: str, state: ClusterState) -> bool:
    return uid not in state.pods


@check(
    "AVL-NOD-003",
    "A drain finishes in time and respects the PodDisruptionBudgets, and every workload gets its replicas back on "
    "other nodes",
    severity="high",
    impact="disrupt",
    why=(
        "A drain that does not finish blocks every upgrade of nodes, and a forced one ignores the PodDisruptionBudgets."
    ),
    remedy="Correct the budget that blocks evictions, or the reason why replacements do not start.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real", "nodes>=2"],
    causes=[
        Cause(
            "drain-fails", "maintenance", "{object} did not get through a node drain as required"
        ),
        Cause("blocks-drain", code="eviction-blocked"),
    ],
    trial=FaultTrial("drain", suggested=True),
)
def check_drain(drained: DrainResult, judge: Judge) -> None:
    """The check cordons one worker node and evicts its pods. As with `kubectl drain`, pods without a
    controller are not evicted, because nothing would replace them.

    A drain waits while a PodDisruptionBudget waits for a replacement pod. If waiting cannot help,
    it fails sooner. The same rules apply to `cluster.drain`, `k8sha chaos run` and drills:

    - It fails after 3 s if the budget allows no eviction even when all pods are ready:
      `minAvailable` equal to the replicas, `maxUnavailable: 0`, or a percentage that rounds up to
      all.
    - It fails after 3 s if two budgets select the same pod, or Kubernetes cannot count a budget's
      pods.
    - It fails after 15 s if the replacement pod is unschedulable. On an existing cluster, which may
      have a node autoscaler, it waits for the timeout.
    - It fails after 3 s if the budget waits for pods that have been unready for 15 minutes. For a
      more recent crash loop, it waits for the timeout.
    - It waits for the timeout if an operator manages the budget, or the budget selects one role,
      such as a database's primary, because the operator may move the pod.

    An experiment whose drain is still waiting for a replacement pod, or finds no pod to evict, is
    inconclusive.
    """
    limit = drained.threshold.within
    rule = f"a drain ends within {limit:g} s ({drained.threshold.source}), respecting budgets"
    _judge_moves(drained, judge, rule)
    _judge_other_pods(drained, judge, rule)

    if drained.evicted and not drained.blocked:
        seconds = max(drained.evicted.values()) - drained.began
        judge.measure("all evictions let through after", round(seconds, 2), "s")


def _judge_moves(drained: DrainResult, judge: Judge, rule: str) -> None:
    """Judges whether each workload that had pods on the node was evicted, and got its replicas back in time."""
    node = drained.node
    limit = drained.threshold.within
    refused = {(pod.namespace, pod.name): pod for pod in drained.blocked}
    evicted = {(pod.namespace, pod.name) for pod in drained.evicted}
    for workload, names, transition in drained.moved:
        pods = [(workload.namespace, name) for name in names]
        blocked = [refused[pod] for pod in pods if pod in refused]
        label = f"{workload} whole elsewhere after"
        duration = MeasuredDuration.until(
            transition, workload, drained.fault, "replaced", limit, label
        )

        if blocked:
            reasons = "; ".join(f"{pod.name}: {_describe_refusal(drained, pod)}" for pod in blocked)
            seen = f"{len(blocked)} of {len(names)} pods on {node} could not be evicted: {reasons}"
            remedy = _remedy(drained, blocked)
            duration.missed(judge, seen=seen, rule=rule, remedy=remedy, code="eviction-blocked")
        elif evicted.isdisjoint(pods):
            reason = f"none of its pods on {node} was evicted: they had already terminated or been deleted"
            judge.skipped(workload, reason)
        else:
            seen = f"evicted from {node}, {transition.describe('fully ready on other nodes')}"
            if transition.hi is None:
                seen += f": {drained.reasons.get(str(workload)) or 'its pods on other nodes are not all ready'}"
            duration.judge(judge, seen=seen, rule=rule)


def _judge_other_pods(drained: DrainResult, judge: Judge, rule: str) -> None:
    """Reports the pods that no workload's finding covers: blocked, slow to terminate, or without a controller."""
    node = drained.node
    limit = drained.threshold.within
    covered = {(workload.namespace, name) for workload, names, _ in drained.moved for name in names}
    for pod in drained.blocked:
        if (pod.namespace, pod.name) not in covered:
            seen = f"it could not be evicted from {node}: {_describe_refusal(drained, pod)}"
            remedy = _remedy(drained, [pod])
            judge.failed(pod, seen=seen, rule=rule, remedy=remedy, code="eviction-blocked")

    for pod, transition in drained.ended.items():
        if transition.hi is None or transition.hi > limit:
            seen = f"it was evicted from {node}, and {transition.describe('terminated')}"
            remedy = "see its metadata.finalizers and terminationGracePeriodSeconds"
            label = f"{pod} ended"
            duration = MeasuredDuration.until(transition, pod, drained.fault, "ended", limit, label)
            duration.judge(judge, seen=seen, rule=rule, remedy=remedy)

    for pod in drained.left:
        judge.skipped(pod, f"it has no controller to recreate it, and was left on {node}")


def _describe_refusal(result: DrainResult, pod: Target) -> str:
    blockage = result.blockages.get(pod)
    if blockage:
        return f"{blockage.reason} ({result.blocked[pod]})"
    return result.blocked[pod]


def _remedy(result: DrainResult, pods: list[Target]) -> str:
    remedies = [result.blockages[pod].remedy for pod in pods if pod in result.blockages]
    otherwise = "find out why its other pods are not ready, or which webhook refuses the eviction"
    return "; ".join(dict.fromkeys(remedies)) or otherwise
