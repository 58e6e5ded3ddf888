"""Session affinity: a client stays on its pod while other pods are replaced, and moves to another when its pod is lost.

A Service identifies a client by its address, so all requests from this machine belong to one client.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import dropwhile
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.pod_loss import (
    PodTarget,
    answering_pod,
    experiment,
    lose_pods,
)
from pytest_k8sha.checks.availability.disruptions.services import judge_services, service_trial
from pytest_k8sha.checks.availability.workloads.scaling.shared_claims import ADD_REPLICAS
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated, WaitTimeout
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import (
    ClusterState,
    StateRecorder,
)
from pytest_k8sha.experiments.probes.outage import span
from pytest_k8sha.models.routes import service_frontends

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds
    from pytest_k8sha.models.routes.service_frontends import ServiceFrontend
    from pytest_k8sha.models.workloads.model import Inventory

MIN_RESPONSES = 20
"""The number of responses needed while another pod could have served them. A Service that picks one of two pods at
random sends them all to the same pod once in 2^19 runs."""

TIMEOUT_MARGIN = 10.0
"""Seconds allowed for these responses beyond twice the time that they take at the probe's rate."""


@dataclass(eq=False)
class ClientSession:
    """A client and the pod ``home`` that it is pinned to. ``said`` is the instance name in that pod's responses, and
    ``others`` are the other ready pods."""

    front: ServiceFrontend
    probe: Probe
    home: str
    said: str
    others: list[str]


@check(
    "AVL-SRV-006",
    "A client stays on its pod while other pods are replaced, and moves to another pod when its own is lost",
    severity="medium",
    impact="disrupt",
    why="A user whose session is stored in one pod is logged out, or loses input, when another pod answers.",
    remedy=f"Set sessionAffinity: ClientIP, or better, store sessions outside of the pods. {ADD_REPLICAS}",
    controls=control_sets.RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("sessions-lost", "maintenance", "{object} did not keep clients on their pods")],
)
def check_session_affinity(
    cluster: Cluster, current_inventory: Inventory, thresholds: Thresholds, judge: Judge
) -> None:
    """The check tests Services that have `sessionAffinity: ClientIP`, or that you annotate with
    `k8sha.dev/sticky: "true"` because their clients need affinity. A client must stay on its pod
    while other pods are added and removed, and must move to exactly one other pod when its pod is
    lost.

    The annotation `k8sha.dev/traffic-instance` specifies where a response identifies its pod:
    `body`, `header:NAME` or `json:FIELD`. Without it the check is inconclusive. `ClientIP` affinity
    also pins this machine to one pod. The `delete` and `kill` experiments therefore target that
    pod, and are inconclusive if the responses do not identify it.

    Clients are distinguished by their address, and this machine has only one. Cookie-based affinity
    is not tested.
    """
    threshold = thresholds["sessions"]
    frontends: dict[str, ServiceFrontend] = {}
    for frontend in service_frontends.fronts(current_inventory):
        if frontend.sticky:  # two clients of one workload could occupy all its pods
            frontends.setdefault(str(frontend.workload), frontend)

    if not frontends:
        declarations = f"sessionAffinity: ClientIP, or the annotation {service_frontends.STICKY}"
        raise NotEvaluated(f"no Service declares session affinity: {declarations}")

    with (
        service_trial(cluster, [*frontends.values()], threshold) as run,
        StateRecorder(cluster) as recorder,
    ):

        def lose(targets: list[PodTarget], action: str) -> list[PodTarget]:
            if not targets:
                return []
            removal = experiment(cluster, f"sessions-{action}", action, targets, threshold)
            return lose_pods(run, judge, recorder, targets, removal)

        candidates = [
            _find_session(judge, recorder.last, frontend, probe) for frontend, probe in run.clients
        ]
        sessions = [
            session for session in candidates if session and _await_responses(judge, session)
        ]
        other_pods = [
            PodTarget(session.front.workload, session.others[0])
            for session in sessions
            if session.others
        ]
        # First replace another pod: the client must stay where it is.
        lose(other_pods, "delete")
        sessions = [
            s
            for s in sessions
            if _has_recovered(judge, recorder.last, s) and _await_responses(judge, s)
        ]
        # Then kill the client's own pod: the client must move once.
        affine_pods = [PodTarget(session.front.workload, session.home) for session in sessions]
        confirmed = lose(affine_pods, "kill")

    for session, affine_pod in zip(sessions, affine_pods, strict=True):
        if affine_pod in confirmed:
            _judge_session(judge, recorder, session, span(run.faults[-1]))

    judge_services(judge, run, threshold)


def _find_session(
    judge: Judge, state: ClusterState, frontend: ServiceFrontend, probe: Probe
) -> ClientSession | None:
    """Returns the client's session on a Service, or None after reporting that the responses name no pod."""
    instance, affine_pod = answering_pod(state, frontend, probe)
    if not affine_pod:
        remedy = f"specify the location with the annotation {service_frontends.INSTANCE}"
        judge.inconclusive(
            frontend,
            f"its responses do not identify the pod ({instance[:60] or 'nothing'}): {remedy}",
        )
        return None

    other_pods = sorted(p.name for p in state.ready(frontend.workload) if p.name != affine_pod)
    return ClientSession(frontend, probe, affine_pod, instance, other_pods)


def _await_responses(judge: Judge, session: ClientSession) -> bool:
    """Waits until the client has received enough responses while other pods were ready. Returns whether it has."""
    if not session.others:
        return True  # `_judge_session` reports that there is no other pod

    since = clock.now()

    def count_responses() -> int:
        return sum(sample.ok and sample.sent >= since for sample in session.probe.samples())

    try:
        eventually(
            count_responses,
            what=f"{session.front} answers its client {MIN_RESPONSES} times",
            timeout=TIMEOUT_MARGIN + 2 * MIN_RESPONSES / session.front.rate,
            accept=lambda count: count >= MIN_RESPONSES,
        )
    except WaitTimeout as error:
        judge.inconclusive(
            session.front, f"too few responses to show session affinity: {error.problem}"
        )
        return False
    return True


def _has_recovered(judge: Judge, state: ClusterState, session: ClientSession) -> bool:
    """Returns whether all replicas are ready after the first loss, so that the client's pod may be deleted too."""
    workload = session.front.workload
    complete = len(state.ready(workload)) >= workload.replicas
    if not complete:
        judge.inconclusive(
            session.front,
            f"another pod of {workload} did not come back, so the client's pod was not deleted",
        )
    return complete


def _ready_until(recorder: StateRecorder, session: ClientSession, lost: float) -> float:
    """Returns the last time, up to ``lost``, until which every recorded state shows the client's pod as ready."""
    last = recorder.frames[0].asked
    for state in recorder.within(last, lost):
        if all(pod.name != session.home for pod in state.ready(session.front.workload)):
            return last
        last = state.asked
    return lost


def _judge_session(
    judge: Judge, recorder: StateRecorder, session: ClientSession, lost: Interval
) -> None:
    """Checks that the client stayed on its pod, and moved to one other pod when that was lost. ``lost`` bounds the
    time of that loss."""
    answered = [sample for sample in session.probe.samples() if sample.ok]
    answered.sort(key=lambda sample: sample.sent)

    ready_until = _ready_until(recorder, session, lost.lo)
    before = [sample.instance for sample in answered if sample.done <= ready_until]
    strays = [instance for instance in before if instance != session.said]
    if strays:
        judge.failed(
            session.front,
            seen=f"{len(strays)} of {len(before)} requests of one client were "
            f"answered by {', '.join(sorted(set(strays)))}, while its pod {session.home} stayed ready",
            rule="a client stays on its pod for as long as that pod is ready",
            remedy="set sessionAffinity: ClientIP on the Service, or keep sessions outside of the pods",
            code="session-not-sticky",
        )
        return

    while_unready = [sample for sample in answered if ready_until < sample.done <= lost.lo]
    if any(sample.instance != session.said for sample in while_unready):
        reason = f"its client moved to another pod when {session.home} became unready, which no fault had caused"
        judge.inconclusive(session.front, reason)
        return

    if not session.others:
        reason = f"{session.home} was its only ready pod: session affinity cannot be shown"
        judge.inconclusive(session.front, reason)
        return

    after = [sample.instance for sample in answered if sample.sent >= lost.hi]
    after_move = dropwhile(lambda instance: instance == session.said, after)
    successors = list(dict.fromkeys(after_move))
    path = ", then to ".join(successors) or "the pod that took its name"
    judge.that(
        len(successors) <= 1,
        session.front,
        seen=f"{len(before)} requests in a row were answered by {session.home} while others were replaced; when it was "
        f"lost, the client went to {path}",
        rule="a client whose pod is lost gets one other pod, and stays there",
        code="session-not-sticky-after-loss",
    )
