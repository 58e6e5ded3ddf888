"""Deletes one pod of each workload, or kills or freezes its container, under traffic."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.draining import require_workloads
from pytest_k8sha.checks.availability.disruptions.services import (
    ServiceTrial,
    frontends_of,
    judge_services,
    judge_unserved,
    service_trial,
)
from pytest_k8sha.checks.availability.workloads.scaling.shared_claims import ADD_REPLICAS
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.faults import CHECK_RISKS, pod_fault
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
    from pytest_k8sha.experiments.faults.engine import Target
    from pytest_k8sha.experiments.faults.experiment import Experiment
    from pytest_k8sha.experiments.faults.trial import Trial
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds, TrialThreshold
    from pytest_k8sha.models.workloads.model import Inventory, Workload

_LIVENESS_DELAY = 3.0
"""Seconds to wait after a thaw, in case a liveness probe that has already failed kills the container."""


@dataclass(eq=False)
class PodTarget:
    """One pod of a workload, or its ``container``, that a fault stops. ``pod`` is its state before the fault."""

    workload: Workload
    name: str
    pod: PodState | None = None
    container: str = ""

    @property
    def path(self) -> str:
        return f"{self.workload.namespace}/{self.name}"

    def record_pod(self, frame: ClusterState) -> None:
        """Remembers the pod's state before the fault, so that `whole` can tell it from its replacement."""
        self.pod = next((pod for pod in frame.of(self.workload) if pod.name == self.name), None)

    def whole(self, frame: ClusterState, action: str) -> bool:
        """Returns whether all replicas are ready again, not counting the pod or container from before the fault."""
        ready_pods = {pod.uid: pod for pod in frame.ready(self.workload)}
        if self.pod is not None:
            survivor = ready_pods.get(self.pod.uid)
            # For a moment after the fault, the old pod is still reported as ready. A deleted pod
            # must be gone, and a killed container must have restarted.
            if survivor is not None:
                has_restarted = survivor.restarts > self.pod.restarts
                if action != "container-kill" or not has_restarted:
                    return False

        return len(ready_pods) >= self.workload.replicas


def choose_targets(inventory: Inventory) -> list[PodTarget]:
    """Returns one ready pod of each workload, with the container that serves requests. Takes the first pod by name, so
    that runs are repeatable."""
    targets = []
    for workload in inventory.scalable:
        ready = sorted(p["metadata"]["name"] for p in inventory.pods_of(workload) if is_ready(p))
        if ready:
            serving = next(
                (str(c["name"]) for c in inventory.serving(workload) if c not in workload.sidecars),
                "",
            )
            targets.append(PodTarget(workload, ready[0], container=serving))
    return targets


def experiment(
    cluster: Cluster,
    name: str,
    action: str,
    targets: Sequence[PodTarget],
    threshold: TrialThreshold,
) -> Experiment:
    """Returns an experiment on one pod of each workload. It accepts outages and exhausted budgets, which the check
    reports. `confirmed_targets` reports pods that were already gone."""
    return pod_fault(
        cluster,
        name,
        action,
        [target.workload.namespace for target in targets],
        [target.path for target in targets],
        engine=PodsEngine(cluster, {(t.workload.namespace, t.name): t.container for t in targets}),
        accept=[*CHECK_RISKS, "empty"],
        prove_within=threshold.within,
        recover_within=threshold.within,
    )


def confirmed_targets(
    judge: Judge, selected: Sequence[PodTarget], targets: Iterable[Target]
) -> list[PodTarget]:
    """Returns the targets that the fault hit. A workload whose pod was already gone is reported as inconclusive."""
    uids = {target.uid for target in targets}
    confirmed = [
        candidate
        for candidate in selected
        if candidate.pod is not None and candidate.pod.uid in uids
    ]
    for candidate in selected:
        if candidate not in confirmed:
            judge.inconclusive(
                candidate.workload,
                f"its pod {candidate.name} was already gone before the fault was injected",
            )
    return confirmed


def lose_pods(
    run: Trial[Any],
    judge: Judge,
    recorder: StateRecorder,
    targets: Sequence[PodTarget],
    removal: Experiment,
) -> list[PodTarget]:
    """Runs an `experiment` on the targets, and waits within its time limit until their workloads have all replicas
    ready again. Returns the targets that it hit."""
    spec = removal.spec.spec
    for target in targets:
        target.record_pod(recorder.last)

    with run.inject(f"{spec.action} of a pod", removal, judge):
        hit = confirmed_targets(judge, targets, removal.report.targets)
        recorder.until(
            lambda state: all(target.whole(state, spec.action) for target in hit),
            timeout=spec.recover_within,
            what="all replicas of every workload are ready again",
        )
    return hit


@check(
    "AVL-SRV-003",
    "A deleted pod is replaced in time, and users lose no request",
    severity="high",
    impact="disrupt",
    why="Autoscalers, evictions and operators delete pods every day.",
    remedy=f"Set a preStop sleep and a termination grace period for in-flight requests. {ADD_REPLICAS}",
    controls=control_sets.RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("requests-lost-with-pod")],
    trial=FaultTrial("pod", suggested=True),
)
def check_pod_deletion(
    cluster: Cluster, current_inventory: Inventory, thresholds: Thresholds, judge: Judge
) -> None:
    """The check deletes one pod of each workload. These rules apply to every experiment that sends
    requests to your Services:

    - The requests go through the load balancer, or through a node port on a node that the fault
      does not affect. If the Service has neither, or its node port prefers nearby pods, the
      experiment creates a temporary NodePort Service, `k8sha-traffic-…`, for the same pods.
    - Pods and EndpointSlices are polled five times a second. Client errors count until the
      recovery is complete. The report has durations such as the time until a pod was replaced, and
      `--k8sha-compare` compares them with an earlier record.
    - A Service whose workload lost no pod is not evaluated. One that did not respond before the
      fault is inconclusive.
    - If the request rate and timeout are too coarse for an objective, the result is inconclusive,
      and the finding suggests suitable values. For example, a 5 s outage cannot be detected if one
      request may take 10 s.
    - If this machine sent nothing for a second or more after the fault, the error rate passes only
      if it would also pass with all missed requests counted as failures.
    - A workload for which AVL-RUN-001 has failed is not evaluated. If the run does not include that
      check, or the workload broke after it, the result is inconclusive.
    - The report lists workloads without a Service, or with only a headless or UDP Service. If there
      are no others, the effect on clients is inconclusive. `--k8sha-objective "delete:"` removes
      the objective, and likewise for `kill` and `zone`.
    - Different faults never overlap, so that each error can be attributed to one of them.
    - `k8sha run` and `pytest -v` show every wait of two seconds or more, with its condition and
      timeout. pytest-xdist workers do not.

    `fixtures/workloads/serving.yaml` is a service that passes these experiments. Its pods tolerate
    a lost node for only 2 s.
    """
    remove(cluster, judge, current_inventory, thresholds["delete"])


@check(
    "AVL-SRV-005",
    "A killed container runs again in time, and requests fail only for a moment",
    severity="medium",
    impact="disrupt",
    why="A process that crashes or runs out of memory should cost a few requests, not the service.",
    remedy=f"Set a short readiness probe period, so that the failed pod leaves the Service quickly. {ADD_REPLICAS}",
    controls=control_sets.RECOVERY,
    requires=["nodes:real", "faults:containers"],
    causes=[Cause("requests-lost-with-pod")],
    trial=FaultTrial("pod"),
)
def check_container_kill(
    cluster: Cluster, current_inventory: Inventory, thresholds: Thresholds, judge: Judge
) -> None:
    remove(cluster, judge, current_inventory, thresholds["kill"], action="container-kill")


def remove(
    cluster: Cluster,
    judge: Judge,
    inventory: Inventory,
    threshold: TrialThreshold,
    *,
    action: str = "delete",
) -> None:
    """Deletes one pod of each workload, or kills its container, and checks replica recovery and client requests.

    ``action`` is delete or container-kill.
    """
    require_workloads(inventory)
    targets = choose_targets(inventory)
    scaled_to_zero = [workload for workload in inventory.workloads if not workload.replicas]
    report_untouched(judge, [*inventory.scalable, *scaled_to_zero], targets)
    if not targets:
        return

    frontends = frontends_of(inventory, [target.workload for target in targets])
    with service_trial(cluster, frontends, threshold) as run, StateRecorder(cluster) as recorder:
        _target_affine_pod(judge, run, recorder.last, targets)
        removal = experiment(cluster, action, action, targets, threshold)
        targets = lose_pods(run, judge, recorder, targets, removal)

    started_at, _ = removal.report.injected
    for target in targets:
        transition = recorder.moment(partial(target.whole, action=action), since=started_at)
        _judge_recovery(judge, target, transition, threshold, recorder.last, action)

    affected = [target.workload for target in targets]
    judge_services(judge, run, threshold, affected)
    judge_unserved(judge, run, threshold, affected)


def answering_pod(
    frame: ClusterState, front: service_frontends.ServiceFrontend, probe: Probe
) -> tuple[str, str]:
    """Returns the instance name in the last response and the matching pod, or empty strings if there is none."""
    instance = next((s.instance for s in reversed(probe.samples()) if s.ok), "")
    matching = (
        pod.name
        for pod in frame.ready(front.workload)
        if instance and instance in {pod.name, pod.address}
    )
    return instance, next(matching, "")


def _target_affine_pod(
    judge: Judge, run: ServiceTrial, state: ClusterState, targets: Sequence[PodTarget]
) -> None:
    """Targets the pod to which sessionAffinity pins this machine. Losing another pod would not affect its requests."""
    for frontend, probe in run.clients:
        if (
            frontend.service["spec"].get("sessionAffinity") != "ClientIP"
            or frontend.workload.replicas < 2
        ):
            continue

        _, affine_pod = answering_pod(state, frontend, probe)
        for target in targets:
            if str(target.workload) == str(frontend.workload):
                target.name = affine_pod or target.name

        if not affine_pod:
            problem = "it pins a client to one pod, which may not be the one that is stopped"
            remedy = f"specify where its responses name their pod with the annotation {service_frontends.INSTANCE}"
            judge.inconclusive(frontend, f"{problem}: {remedy}")


def _judge_recovery(
    judge: Judge,
    target: PodTarget,
    transition: ObservedTransition,
    threshold: TrialThreshold,
    last: ClusterState,
    action: str,
) -> None:
    """Checks the time until the target's workload had all its replicas ready again."""
    rule = f"all replicas are ready again within {threshold.within:g} s ({threshold.source})"
    observation = transition.describe("fully ready again")
    if transition.hi is None:
        reasons = last.troubles(target.workload)
        ready = f"{len(last.ready(target.workload))} of {target.workload.replicas} ready"
        observation = f"{ready}, {observation}{': ' if reasons else ''}{reasons}"

    name = f"{target.workload} whole again after {action}"
    MeasuredDuration.until(
        transition, target.workload, f"{action} of a pod", "replaced", threshold.within, name
    ).judge(judge, seen=f"{target.name}: {observation}", rule=rule)


def report_untouched(
    judge: Judge, workloads: Iterable[Workload], targets: Iterable[PodTarget]
) -> None:
    """Reports the ``workloads`` that have no target: skipped if scaled to 0, otherwise inconclusive."""
    names = {str(t.workload) for t in targets}
    for workload in (workload for workload in workloads if str(workload) not in names):
        if workload.replicas:
            judge.inconclusive(workload, "it has no ready pod to stop")
        else:
            judge.skipped(workload, "it is scaled to 0", code="scaled-to-zero")


@check(
    "AVL-PRB-003",
    "A pod that does not answer leaves its Service in time, and comes back without a restart",
    severity="high",
    impact="disrupt",
    why="A pod that hangs and stays in its Service leaves its share of the requests without an answer.",
    remedy="Give the container that serves requests a readinessProbe that sends it one, and a livenessProbe that "
    "fails later.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real", "faults:containers"],
    causes=[
        Cause(
            "unready-pod-gets-requests",
            "maintenance",
            "{object} did not handle a pod that stopped responding",
        ),
        Cause("liveness-restarts-busy-pods", code="restarted-by-liveness-probe"),
    ],
)
def check_unresponsive_pod(
    cluster: Cluster, current_inventory: Inventory, thresholds: Thresholds, judge: Judge
) -> None:
    """The check freezes a container in one pod of each workload, and then resumes it. That simulates a
    stuck process, not a process that returns errors.
    """
    threshold = thresholds["unready"]
    require_workloads(current_inventory)
    frontends = service_frontends.fronts(current_inventory)
    served = {str(frontend.workload) for frontend in frontends}
    targets = [
        target for target in choose_targets(current_inventory) if str(target.workload) in served
    ]
    report_untouched(judge, [w for w in current_inventory.scalable if str(w) in served], targets)
    if not targets:
        return

    freeze = experiment(cluster, "unready", "freeze", targets, threshold)
    with StateRecorder(cluster) as recorder:
        for target in targets:
            target.record_pod(recorder.last)

        with freeze.judged(judge):
            started_at, _ = freeze.report.injected
            frozen = confirmed_targets(judge, targets, freeze.report.targets)
            backends = _backends(frontends, frozen)

            def are_removed(state: ClusterState) -> bool:
                return all(pod.uid not in _endpoints(state, front) for front, pod in backends)

            goal = "the Services remove the frozen pods from their endpoints"
            recorder.until(are_removed, timeout=threshold.within, what=goal)
            thawed = clock.now()

        def are_back(state: ClusterState) -> bool:
            if state.asked <= thawed + _LIVENESS_DELAY:
                return False
            return all(pod.uid in _endpoints(state, front) for front, pod in backends)

        goal = "the Services add the pods to their endpoints again"
        recorder.until(are_back, timeout=threshold.within, what=goal)

    kills = liveness_kills(cluster, {pod.uid for _, pod in backends})
    for frontend, pod in backends:
        _judge_unready(judge, recorder, frontend, pod, (started_at, thawed), threshold, kills)


def _backends(
    frontends: Iterable[service_frontends.ServiceFrontend], targets: Iterable[PodTarget]
) -> list[tuple[service_frontends.ServiceFrontend, PodState]]:
    """Pairs each Service with the targeted pod of its workload, if there is one."""
    pod_by_workload = {str(target.workload): target.pod for target in targets}
    backends = []
    for frontend in frontends:
        pod = pod_by_workload.get(str(frontend.workload))
        if pod is not None:
            backends.append((frontend, pod))
    return backends


def _endpoints(state: ClusterState, frontend: service_frontends.ServiceFrontend) -> frozenset[str]:
    """Returns the UIDs of the pods that the Service sends requests to."""
    return state.serving.get((frontend.namespace, frontend.name), frozenset())


def _judge_unready(
    judge: Judge,
    recorder: StateRecorder,
    frontend: service_frontends.ServiceFrontend,
    pod: PodState,
    times: tuple[float, float],
    threshold: TrialThreshold,
    kills: Mapping[str, str],
) -> None:
    """Checks that a frozen pod left the Service's endpoints in time, and returned without a restart.

    ``times`` holds when the pod was frozen and when it was thawed. ``kills`` is from
    `liveness_kills`.
    """
    started_at, thawed = times
    removed = recorder.moment(
        lambda state: pod.uid not in _endpoints(state, frontend), since=started_at
    )
    restored = recorder.moment(lambda state: pod.uid in _endpoints(state, frontend), since=thawed)
    counts = (
        state.pods[pod.uid].restarts
        for state in recorder.within(started_at)
        if pod.uid in state.pods
    )
    restarts = max(counts, default=pod.restarts)
    name = f"{frontend} leaves a silent pod out"
    removal = removed.describe("removed from the endpoints")
    duration = MeasuredDuration.until(
        removed, frontend, "a pod falls silent", "excluded", threshold.within, name
    )
    observation = f"{pod.name} did not respond, and was still sent requests: {removal}"
    rule = f"an unresponsive pod leaves the endpoints within {threshold.within:g} s ({threshold.source})"
    remedy = "give the serving container a readinessProbe that sends it a request, with a short periodSeconds"
    if duration.judge(judge, seen=observation, rule=rule, remedy=remedy) is Verdict.FAILED:
        return

    history = f"{pod.name} was removed from the endpoints {removed}"
    if pod.uid in kills or restarts > pod.restarts:
        reason = kills.get(pod.uid) or f"{restarts - pod.restarts} restarts"
        observation = f"{history}, and restarted at the same time: {reason}"
        rule = "a briefly unresponsive pod is removed from the endpoints and added again, not restarted"
        remedy = "make livenessProbe slower than readinessProbe (failureThreshold, periodSeconds), or less strict"
        judge.failed(
            frontend, seen=observation, rule=rule, remedy=remedy, code="restarted-by-liveness-probe"
        )
        return

    observation = f"{history}, {restored.describe('added again')}, not restarted"
    rule = "a pod that responds again is added to the endpoints again"
    judge.that(
        restored.hi is not None, frontend, seen=observation, rule=rule, code="endpoint-not-restored"
    )


def liveness_kills(cluster: Cluster, uids: set[str]) -> dict[str, str]:
    """Returns the kubelet's event messages for containers killed by a liveness probe, by pod UID."""
    events = cluster.resource("v1", "Event").list(fields="reason=Killing")
    messages = (
        (value_at(event, "involvedObject.uid"), str(event.get("message", ""))) for event in events
    )
    return {
        uid: redact_text(message)
        for uid, message in messages
        if uid in uids and "liveness" in message
    }
