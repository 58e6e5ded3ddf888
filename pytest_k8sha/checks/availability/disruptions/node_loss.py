"""The loss of a node under traffic: first of its kubelet, then of its power.

While only the kubelet is down the containers keep running, and the control plane cannot tell this from a lost node. A
StatefulSet must then wait, since a second pod with the same name could write beside the first. The taint
``node.kubernetes.io/out-of-service`` declares that the node is off, and frees the names
(https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/#non-graceful-node-shutdown).
"""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.draining import (
    choose_worker,
    require_workloads,
)
from pytest_k8sha.checks.availability.disruptions.lost_nodes import AffectedWorkload, affected_by
from pytest_k8sha.checks.availability.disruptions.services import (
    ServiceTrial,
    judge_services,
    service_trial,
)
from pytest_k8sha.checks.availability.workloads.scaling.shared_claims import ADD_REPLICAS
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.kubernetes.storage import claim_template_names, stateful_set_claim
from pytest_k8sha.experiments.faults import out_of_service
from pytest_k8sha.experiments.faults.faults import node_fault
from pytest_k8sha.experiments.probes.cluster_health import failure_domains
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import (
    ClusterState,
    PodState,
    StateRecorder,
)
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.models.routes import service_frontends

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
    from pytest_k8sha.models.routes.service_frontends import ServiceFrontend
    from pytest_k8sha.models.workloads.model import Inventory


HOLD_BEFORE_TAINT = 5.0
"""Seconds for which an evicted StatefulSet pod is observed before its node gets the out-of-service taint."""

PROPAGATION_TIMEOUT = 30.0
"""Seconds for kube-proxy or a load balancer to learn that a Service has no ready endpoint."""

RECREATE_TIMEOUT = 60.0
"""Seconds from the out-of-service taint until a pod with the same name exists again. The pod garbage collector runs
every 20 s (`pkg/controller/podgc`, gcCheckPeriod)."""


def _successors(affected: AffectedWorkload, state: ClusterState) -> list[PodState]:
    """Returns the replacement pods: those with the same names as the pods on the node, but different UIDs."""
    old_uids = {pod.name: pod.uid for pod in affected.pods}
    return [
        pod for pod in state.of(affected.workload) if old_uids.get(pod.name, pod.uid) != pod.uid
    ]


def _is_recreated(affected: AffectedWorkload, state: ClusterState) -> bool:
    """Returns whether each pod on the node has a replacement with the same name."""
    return len(_successors(affected, state)) == len(affected.pods)


@dataclass
class NodeLossResult:
    """The observations of one lost node. Times are on the monotonic clock; ``declared`` is None until the node gets its
    out-of-service taint."""

    node: str
    threshold: TrialThreshold
    trial: ServiceTrial
    recorder: StateRecorder
    shares: list[AffectedWorkload] = field(default_factory=list)
    """The workloads that had ready pods on the node."""
    began: float = 0.0
    declared: float | None = None
    claims_before: dict[tuple[str, str], str] = field(default_factory=dict)
    claims_after: dict[tuple[str, str], str] = field(default_factory=dict)
    """The uid of each PersistentVolumeClaim of the StatefulSet pods, by name and namespace; empty if it is missing."""
    stale: list[ServiceFrontend] = field(default_factory=list)
    """The Services that answered every request, although they had no ready endpoint."""

    def moment(
        self, so: Callable[[ClusterState], bool], since: float | None = None
    ) -> ObservedTransition:
        """Returns when the condition ``so`` became true, in seconds after ``since`` or the start of the fault."""
        return self.recorder.moment(so, since=self.began if since is None else since)


def node_with_stateful_pods(inventory: Inventory) -> str:
    """Of the workers that run StatefulSet pods, chooses the one whose loss affects the most workloads.

    Raises `NotEvaluated` if there is no StatefulSet, and `Inconclusive` if no worker runs a StatefulSet pod.
    """
    sets = [workload for workload in inventory.scalable if workload.kind == "StatefulSet"]
    if not sets:
        raise NotEvaluated(
            "there is no StatefulSet, so the loss of a node cannot duplicate a pod's identity"
        )

    with_stateful = {
        pod["spec"].get("nodeName")
        for stateful_set in sets
        for pod in inventory.pods_of(stateful_set)
    }
    without_stateful = {node["metadata"]["name"] for node in inventory.nodes} - with_stateful
    excluded = without_stateful | failure_domains.control_planes(inventory.nodes)
    return failure_domains.choose(inventory, but=excluded).name


@check(
    "AVL-SRV-004",
    "Requests are answered while the kubelet of a node is down",
    severity="high",
    impact="disrupt",
    why="A kubelet stops at each upgrade and may hang; the cluster then treats the node as lost and takes its pods"
    " out of service.",
    remedy=f"{ADD_REPLICAS} Spread them over nodes with a required topologySpreadConstraint.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real", "nodes>=2", "faults:kubelet", "faults:heartbeat"],
    causes=[Cause("requests-lost-with-node")],
    tags=["real-loss"],
    trial=FaultTrial("node", sufficient=False),
)
def check_kubelet_loss(without_kubelet: NodeLossResult, judge: Judge) -> None:
    """When a node loses its kubelet, the containers keep running, so clients should see no errors. The
    cluster marks the node as unreachable, its pods are removed from the EndpointSlices, and other
    pods take over. A workload with all replicas on that node is down until new pods are ready. If a
    Service without a ready endpoint still answers after 30 s, the result is inconclusive. The
    experiment prefers a worker node that runs a StatefulSet pod. The objective applies until the
    node is powered off.
    """
    loss = without_kubelet
    judge_services(judge, loss.trial, loss.threshold, [share.workload for share in loss.shares])
    for frontend in loss.stale:
        judge.inconclusive(
            frontend,
            "it had no ready endpoint, but its proxy or load balancer still used the old endpoints",
        )


def kubelet(
    cluster: Cluster, inventory: Inventory, threshold: TrialThreshold, *, node: str = ""
) -> NodeLossResult:
    """Stops the kubelet of a node while its containers keep running; then stops the node, adds the out-of-service
    taint, and restores both. Prefers a node with a StatefulSet. Raises `NotEvaluated` without a workload."""
    require_workloads(inventory)
    with suppress(Inconclusive, NotEvaluated):
        node = node or node_with_stateful_pods(inventory)
    node = node or choose_worker(inventory)

    experiment = node_fault(
        cluster, "node-stop-kubelet", "stop-kubelet", [node], prove_within=threshold.within
    )
    with (
        service_trial(cluster, service_frontends.fronts(inventory), threshold, avoid=[node]) as run,
        StateRecorder(cluster) as recorder,
        ExitStack() as stack,
    ):
        shares = affected_by([node], inventory.scalable, recorder.last)
        stateful = [affected for affected in shares if affected.stateful]
        loss = NodeLossResult(node, threshold, run, recorder, shares)
        loss.claims_before = _claim_uids(cluster, stateful)
        with run.inject("kubelet", experiment) as fault:
            loss.began = fault.start
            _await_evictions(loss)
            experiment.hold(HOLD_BEFORE_TAINT)
            recorder.until(
                lambda _: not _stale_frontends(loss),
                timeout=PROPAGATION_TIMEOUT,
                what="requests fail for each Service without a ready endpoint",
            )
            loss.stale = _stale_frontends(loss)

            # Requests count only while the containers are running, not after the node is powered off.
            run.await_recovery()
            run.stop()

            if stateful:
                # The taint declares that the node is off, so power it off first.
                stack.callback(cluster.faults.resume_heartbeat, node)
                cluster.faults.stop_heartbeat(node)
                loss.declared = clock.now()
                with out_of_service.tainted(cluster, node):
                    _await_recreation(cluster, loss, stateful)
    return loss


def _await_evictions(loss: NodeLossResult) -> None:
    """Waits until the cluster has done what it can without the out-of-service taint."""
    limit = loss.threshold.within
    awaited = [affected for affected in loss.shares if not affected.tolerates_loss(limit)]
    remaining = limit - (clock.now() - loss.began)
    loss.recorder.until(
        lambda state: all(affected.is_settled(state) for affected in awaited),
        timeout=max(1.0, remaining),
        what="the pods of the lost node are replaced",
    )


def _await_recreation(
    cluster: Cluster, loss: NodeLossResult, stateful: list[AffectedWorkload]
) -> None:
    """Waits for the new pods of the StatefulSets, and records which claims exist then."""
    loss.recorder.until(
        lambda state: all(_is_recreated(affected, state) for affected in stateful),
        timeout=RECREATE_TIMEOUT,
        what="the StatefulSet pods are recreated",
    )
    loss.claims_after = _claim_uids(cluster, stateful)


def _stale_frontends(loss: NodeLossResult) -> list[ServiceFrontend]:
    """Returns the Services that answered every request, although they once had no ready endpoint."""
    states = list(loss.recorder.within(loss.began))
    stale = []
    for frontend, probe in loss.trial.clients:
        service = (frontend.namespace, frontend.name)
        if not any(state.serving.get(service) == frozenset() for state in states):
            continue

        samples = [sample for sample in probe.samples() if sample.done >= loss.began]
        if all(sample.ok for sample in samples):
            stale.append(frontend)
    return stale


def _claims_of(affected: AffectedWorkload) -> list[tuple[str, str]]:
    """Returns the name and namespace of each claim that a StatefulSet creates for these pods."""
    return [
        (stateful_set_claim(template, pod.name), pod.namespace)
        for template in claim_template_names(affected.workload.spec)
        for pod in affected.pods
    ]


def _claim_uids(cluster: Cluster, stateful: list[AffectedWorkload]) -> dict[tuple[str, str], str]:
    uids = {}
    for affected in stateful:
        for key in _claims_of(affected):
            claim = cluster.resource("v1", "PersistentVolumeClaim").find(*key)
            uids[key] = claim["metadata"]["uid"] if claim else ""
    return uids


@check(
    "AVL-STS-002",
    "No two pods with the same name run at once, and a node that is declared lost frees the names of its pods and "
    "their claims",
    severity="critical",
    impact="disrupt",
    why="Two pods with the same name both write as the same member, and the data of a database diverges.",
    remedy="Never force the deletion of pods on a node that may still run; add the taint node.kubernetes.io/out-of-"
    "service once the node is off.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real", "nodes>=2", "faults:kubelet", "faults:heartbeat"],
    causes=[
        Cause(
            "stateful-pod-not-fenced",
            "loss",
            "{object} did not safely replace the pod of a lost node",
        )
    ],
)
def check_pod_identity(without_kubelet: NodeLossResult, judge: Judge) -> None:
    """A node without its kubelet appears lost, but its containers keep writing. The check therefore
    requires the pods of a StatefulSet to stay *Terminating*, and no second pod with the same name
    to start. It then powers off the node and adds the taint `node.kubernetes.io/out-of-service`.
    The pods must be re-created with the same names and claims.

    - If a claim's volume is on the lost node, the new pod stays *Pending* until the node returns.
      It must keep its name and claim, and must not get another volume.
    - If there is no StatefulSet, this check stops no node.
    - The taint also evicts pods, so the check needs the cluster to evict them first. By default
      pods tolerate a lost node for 300 s, which exceeds the time limit of the `kubelet` experiment.
      The check is inconclusive until you raise the limit, for example with
      `--k8sha-objective "kubelet within 450s"`.
    """
    loss = without_kubelet
    for affected in loss.shares:
        if not affected.stateful:
            continue

        # A replacement before the node was declared lost ran beside the original pod.
        early = loss.moment(lambda state, s=affected: bool(_successors(s, state)))  # type: ignore[misc]
        declared = math.inf if loss.declared is None else loss.declared - loss.began
        if early.hi is not None and early.hi <= declared:
            states = loss.recorder.within(loss.began, loss.declared)
            successors = [pod for state in states for pod in _successors(affected, state)]
            nodes = {pod.name: pod.node for pod in successors}
            duplicates = ", ".join(
                f"{name} on {node or 'no node yet'}" for name, node in sorted(nodes.items())
            )
            judge.failed(
                affected.workload,
                seen=f"{early} there was a second {duplicates}, while the containers of the first on {loss.node} were "
                "still running and the node was not declared lost: two writers",
                rule="at most one pod of each name runs, even when its node is lost",
                remedy="never delete pods of a StatefulSet with a grace period of 0 (--force); taint a "
                "powered-off node with node.kubernetes.io/out-of-service instead",
                code="duplicate-pod",
            )
            continue

        if loss.declared is None:
            judge.inconclusive(
                affected.workload,
                f"no second pod was seen, and {loss.node} was never declared lost",
            )
            continue

        # That no second pod appeared proves something only if the first had been evicted for a while.
        evicted = loss.moment(affected.is_evicted)
        if evicted.hi is None or evicted.hi + HOLD_BEFORE_TAINT > declared:
            judge.inconclusive(affected.workload, _inconclusive_reason(loss, affected))
            continue

        last = max(state.asked for state in loss.recorder.within(loss.began, loss.declared))
        if last < loss.declared - HOLD_BEFORE_TAINT / 2:
            observation = f"no state was recorded in the {loss.declared - last:.0f} s before the node was declared lost"
            judge.inconclusive(affected.workload, observation)
            continue
        _judge_recreation(judge, loss, affected)


def _judge_recreation(judge: Judge, loss: NodeLossResult, affected: AffectedWorkload) -> None:
    """Checks that the pods were recreated in time after the taint, and kept their claims."""
    workload = affected.workload
    recreated = loss.moment(partial(_is_recreated, affected), since=loss.declared)
    claims = _claims_of(affected)
    kept = [key for key in claims if loss.claims_after[key] == loss.claims_before[key]]
    names = ", ".join(sorted(pod.name for pod in affected.pods))
    fault = f"{loss.node} is declared lost"
    name = f"{workload} free after the declaration"
    duration = MeasuredDuration.until(recreated, workload, fault, "freed", RECREATE_TIMEOUT, name)
    rule = f"once its node is declared lost, a pod is recreated with its name and claim within {RECREATE_TIMEOUT:g} s"
    observation = (
        f"{names}: one pod per name until the node was declared lost, {recreated.describe('recreated')}, "
        f"{len(kept)} of {len(claims)} claims kept"
    )
    if kept == claims:
        duration.judge(judge, seen=observation, rule=rule)
    else:
        duration.missed(judge, seen=observation, rule=rule)


def _inconclusive_reason(loss: NodeLossResult, affected: AffectedWorkload) -> str:
    """Returns why the check cannot show that the StatefulSet would have waited: a pod that is not evicted gets no
    replacement anyway."""
    reason = (
        f"its pods were not evicted {HOLD_BEFORE_TAINT:g} s before {loss.node} was declared lost, "
        "which evicts them as well"
    )
    if affected.tolerated is None:
        return f"{reason}: they tolerate a lost node for ever"
    longer = f"kubelet within {2 * loss.threshold.within + affected.tolerated:g}s"
    return f"{reason}: they tolerate a lost node for {affected.tolerated:g} s; raise the time limit: {longer!r}"
