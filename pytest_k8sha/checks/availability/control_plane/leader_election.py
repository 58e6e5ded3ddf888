"""Leader election in the control plane: when a leader is killed, frozen or isolated, another takes over in time."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, RequestError, WaitTimeout
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.flags import boolean_flag, command_line
from pytest_k8sha.core.kubernetes.leases import age
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.owners import is_mirror_pod
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.faults.engines.control_plane import DONE, MembersEngine
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.experiments.faults.trial import Stopwatch, run_stopwatches
from pytest_k8sha.experiments.probes.cluster_health import (
    canary,
    control_plane,
    lease_clock,
    managed_control_plane,
)
from pytest_k8sha.experiments.probes.cluster_health.leader_leases import judge_leaders
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.models.nodes import node_roles

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults.engine import Plan

SERVER = "kube-apiserver"

_POLL_INTERVAL = 0.2
_WAIT_MARGIN = 2.0
"""Seconds to wait for a successor beyond the time limit, to be certain that the limit was exceeded."""


_TAKEOVER_TIMEOUT = 20.0
"""Seconds for a successor to take over a Lease of `control_plane.LEASE_SECONDS`, plus a margin."""

FAULT_DESCRIPTIONS = {**DONE, "cut": "cut off from the API"}
"""The description of each fault. A leader uses the API server of its own member, so isolating that server isolates the
leader."""


@dataclass
class LeaderChange:
    """The loss of one leader, and the takeover by another instance.

    ``name`` is the component, ``before`` the holder of its Lease, and ``member`` the number of the
    control plane member that runs the holder. ``allowed`` is the time limit in seconds.

    ``action`` happened between the two monotonic times in ``ended``. The instance ``after`` took
    over at the time ``takeover``; it is empty if none did.
    """

    name: str
    before: str
    member: int
    allowed: float
    action: str = "kill"
    ended: tuple[float, float] = (0.0, 0.0)
    after: str = ""
    takeover: ObservedTransition = field(default_factory=ObservedTransition)


class _Leader(MembersEngine):
    """Stops an instance only while it is the leader. Stopping a standby would look like an instant recovery."""

    def __init__(self, cluster: Cluster, leader: LeaderChange) -> None:
        super().__init__(cluster)
        self._leader = leader

    def inject(self, plan: Plan) -> None:
        holder = _holder(control_plane.leader_leases(self._cluster)[self._leader.name])
        if holder != self._leader.before:
            raise Inconclusive(
                f"{self._leader.before} was selected as the leader to stop, but the leader is now {holder or 'unknown'}"
            )
        super().inject(plan)


def candidates(
    cluster: Cluster, judge: Judge, allowed: float, names: Iterable[str] = control_plane.LEADERS
) -> list[LeaderChange]:
    """Returns the leaders that can fail over: they hold a Lease, and a second instance is running. ``allowed`` is the
    maximum time without a leader, in seconds.

    Reports a failure for each other component. Raises `Inconclusive` if a leader's member is unknown.
    """
    leaders = []
    leases = _await_running_leaders(cluster, allowed)
    faults = cluster.faults
    for name in names:
        lease = leases[name]
        holder = _holder(lease)
        running = faults.running(name)
        if lease is None or not holder:
            observation = f"{len(running)} running, but no Lease kube-system/{name} names a leader"
            remedy = f"start {name} with --leader-elect=true on each member"
            judge.failed(
                ObjectRef.for_name(name), seen=observation, remedy=remedy, code="no-leader-lease"
            )
        elif len(running) < 2:
            observation = f"{len(running)} running: no other instance could take over from {holder}"
            remedy = f"run {name} on three members"
            judge.failed(
                ObjectRef.for_name(name), seen=observation, remedy=remedy, code="single-instance"
            )
        elif (member := faults.member_of(holder)) is None:
            raise Inconclusive(f"cannot determine which member runs {holder}")
        else:
            leaders.append(LeaderChange(name, holder, member, allowed))
    return leaders


@check(
    "AVL-LDR-001",
    "The scheduler and the controller manager elect leaders, which renew their Leases in time",
    severity="high",
    impact="observe",
    why="Without leader election no other instance takes over when the running one dies; with a long lease "
    "duration the takeover is late.",
    remedy="Start both with --leader-elect=true and the default durations of 15 s, 10 s and 2 s.",
    controls=control_sets.REDUNDANCY,
    causes=[
        Cause(
            "no-controller-leader",
            "broken",
            "Leader election does not work for the scheduler or controller manager of {object}",
            object="cluster",
        ),
        Cause("controller-failover-fails", code="lease-duration-too-long"),
    ],
    reads=["leases.coordination.k8s.io"],
)
def check_leaders_elected(cluster: Cluster, judge: Judge) -> None:
    """The check reads the Leases of the scheduler and the controller manager. It also fails for a
    static control-plane pod with `--leader-elect=false`.

    Lease durations that a managed service or OpenShift's operator sets are not checked.
    A single control plane node needs no election: k3s with SQLite and minikube turn it off.
    """
    service = managed_control_plane.find(cluster)
    leases, now = renewed_leases(cluster)

    is_alone = False
    with suppress(RequestError):  # without the nodes, the stricter rule applies
        nodes = cluster.snapshot.current("v1", "Node")
        is_alone = sum(map(node_roles.runs_api_server, nodes)) == 1

    for name in [name for name, lease in leases.items() if lease is None and is_alone]:
        reason = "it has no Lease, and needs none on the only control plane node"
        judge.not_applicable(ObjectRef.for_name(name), reason)
        del leases[name]

    judge_at = partial(judge_leaders, leases, operator=service.name if service else "")
    judge.add(lease_clock.confirmed(cluster, judge_at, now))

    if not is_alone:
        pods = cluster.snapshot.list("v1", "Pod", "kube-system")
        judge_flags(judge, filter(is_mirror_pod, pods))


def judge_flags(judge: Judge, pods: Iterable[Mapping[str, Any]]) -> None:
    """Reports each static control-plane pod whose flags disable leader election. The Lease does not reveal such an
    instance as long as the others renew it."""
    for pod in pods:
        component = node_roles.component_of(pod) or labels_of(pod).get("component")
        arguments = [
            word for container in pod["spec"]["containers"] for word in command_line(container)
        ]
        is_disabled = boolean_flag(arguments, "--leader-elect") is False
        if component in control_plane.LEADERS and is_disabled:
            judge.failed(
                ObjectRef("Pod", pod["metadata"]["name"], "kube-system"),
                seen=f"it runs with --leader-elect=false, so it is active even if another {component} leads",
                remedy=f"start {component} with --leader-elect=true on each member",
                code="leader-election-disabled",
            )


def _holder(lease: Mapping[str, Any] | None) -> str:
    return ((lease or {}).get("spec") or {}).get("holderIdentity") or ""


def _await_running_leaders(cluster: Cluster, allowed: float) -> dict[str, dict[str, Any] | None]:
    """Returns the Leases once each is held by a running instance, or as they are after ``allowed`` seconds. A dead
    leader keeps its Lease until it expires."""
    faults = cluster.faults

    def have_leaders(leases: Mapping[str, Mapping[str, Any] | None]) -> bool:
        for name, lease in leases.items():
            running = faults.running(name)
            if lease is None or not running:
                continue  # no instance is going to take this Lease

            # If the members share one host name, the member of a dead holder is unknown.
            holder = _holder(lease)
            if not holder or faults.member_of(holder) not in running:
                return False
        return True

    read = partial(control_plane.leader_leases, cluster)
    with suppress(WaitTimeout):
        return eventually(
            read, what="the leaders are running", timeout=allowed, interval=0.3, accept=have_leaders
        )
    return read()


def renewed_leases(cluster: Cluster) -> tuple[dict[str, dict[str, Any] | None], float]:
    """Returns the leaders' Leases and the server time at which they were read. If one is overdue, polls until it is
    renewed, for as long as a takeover may last: no Lease is renewed while the API server restarts."""

    def read() -> tuple[dict[str, dict[str, Any] | None], float]:
        return control_plane.leader_leases(cluster), control_plane.server_time(cluster)

    def renewed(latest: tuple[dict[str, dict[str, Any] | None], float]) -> bool:
        leases, now = latest
        leading = [lease for lease in leases.values() if lease and _holder(lease)]
        return all(
            (age(lease, now) or 0.0) <= int(lease["spec"].get("leaseDurationSeconds") or 0)
            for lease in leading
        )

    with suppress(WaitTimeout):
        goal = "the leaders renew their Leases"
        return eventually(read, what=goal, timeout=_TAKEOVER_TIMEOUT, interval=1.0, accept=renewed)
    return read()


@check(
    "AVL-LDR-002",
    "When a leader dies, another instance takes over in time, and pods are scheduled again",
    severity="high",
    impact="disrupt",
    why="Without a leader no pod is scheduled and no lost pod replaced, and a second failure becomes an outage.",
    remedy="Run the scheduler and the controller manager on three members, with leader election.",
    controls=control_sets.RECOVERY,
    requires=["faults:members"],
    causes=[Cause("controller-failover-fails")],
    tags=["real-loss"],
)
def check_leader_crash(
    cluster: Cluster, namespace: str, judge: Judge, goals: Mapping[str, float]
) -> None:
    """In this check, the leading scheduler and controller manager are killed. Others must take over,
    and a new pod must be scheduled. Then the new leaders are restarted, and their Leases also have
    to expire. The goal `takeover` sets the time limit.
    """
    leaders = candidates(cluster, judge, goals["takeover"])
    if leaders:
        kill_leaders(cluster, judge, namespace, leaders)
        restart(cluster, judge, namespace, leaders)


def restart(cluster: Cluster, judge: Judge, namespace: str, replaced: list[LeaderChange]) -> None:
    """Kills and restarts the leaders that took over from ``replaced``, to simulate a crash.

    The processes run again immediately, but none leads until the killed process's Lease expires. Does nothing if a
    leader had no successor, which has already been reported.
    """
    if not all(leader.after for leader in replaced):
        return

    successors = candidates(
        cluster, judge, replaced[0].allowed, [leader.name for leader in replaced]
    )
    for leader in successors:
        leader.action = "restart"

    if successors:
        kill_leaders(cluster, judge, namespace, successors)


@check(
    "AVL-LDR-003",
    "A leader that hangs or is cut off is replaced in time, and stops leading when it comes back",
    severity="high",
    impact="disrupt",
    why="A leader that only seems dead may keep running, and two leaders then schedule and scale the same pods.",
    remedy="Run the scheduler and the controller manager on three members, with the default leader election.",
    controls=control_sets.RECOVERY,
    requires=["faults:members"],
    causes=[Cause("controller-failover-fails")],
)
def check_leader_hang(
    cluster: Cluster, namespace: str, judge: Judge, goals: Mapping[str, float]
) -> None:
    """In this check, the leading scheduler is frozen (SIGSTOP), and the leading controller manager
    loses its connection to its member's API server. Others must take over, a new pod must be
    scheduled, and the old leaders must step down when they resume. On a cluster without
    `links=true`, both leaders are frozen. The goal `takeover` sets the time limit.
    """
    leaders = candidates(cluster, judge, goals["takeover"])
    if leaders:
        freeze_leaders(cluster, judge, namespace, leaders)


def freeze_leaders(
    cluster: Cluster, judge: Judge, namespace: str, leaders: list[LeaderChange]
) -> None:
    """Like `kill_leaders`, but the leaders keep running: the first is frozen (SIGSTOP), and the second is cut off from
    the API if the cluster supports that. Each must step down when it resumes."""
    can_cut_links = "faults:links" in cluster.capabilities.known
    actions = ("freeze", "cut" if can_cut_links else "freeze")
    for leader, action in zip(leaders, actions, strict=False):
        leader.action = action

    processes = [cluster.faults.instance(leader.name, leader.member) for leader in leaders]
    kill_leaders(cluster, judge, namespace, leaders)
    resumed_at = clock.now()
    for leader, process in zip(leaders, processes, strict=True):
        if leader.after:
            _judge_step_down(cluster, judge, leader, process, resumed_at)


def _judge_step_down(
    cluster: Cluster, judge: Judge, leader: LeaderChange, process: str, resumed_at: float
) -> None:
    """Checks that the old leader exits, after client-go's renew deadline of 10 s. Until then two are active."""
    instance = partial(cluster.faults.instance, leader.name, leader.member)
    wait_at_most(
        lambda: instance() != process, timeout=leader.allowed, interval=_POLL_INTERVAL, growth=1.0
    )
    restarted = instance() != process
    state = "had stepped down" if restarted else f"was still active alongside {leader.after}"
    judge.that(
        restarted,
        f"{leader.name} that led before",
        seen=f"{leader.before} {state} {clock.now() - resumed_at:.0f} s after it resumed",
        rule=f"a leader that has been replaced steps down within {leader.allowed:.0f} s",
        remedy=f"see the log of {leader.name}: it must exit when it loses its Lease (--leader-elect-renew-deadline)",
        name=leader.name,
        code="old-leader-still-active",
        about=ObjectRef.for_name(leader.name),
    )


def kill_leaders(
    cluster: Cluster, judge: Judge, namespace: str, leaders: list[LeaderChange]
) -> None:
    """Stops all leaders at once, waits for their successors, and checks that a new pod is created and scheduled.

    Reports and measures each takeover, then restores all instances. Each further fault is an experiment nested in the
    first.
    """
    placed = canary.placed(cluster, namespace, nonce("before"))
    judge.control(bool(placed), "a Deployment gets its pod before the fault")
    with ExitStack() as stack:
        for leader in leaders:
            members = {
                "component": SERVER if leader.action == "cut" else leader.name,
                "numbers": [leader.member],
            }
            manifest = experiment_spec(
                f"{leader.name}-leader",
                leader.action,
                members=members,
                blastRadius="50%",
                accept=["foreign"],
            )
            experiment = Experiment(cluster, manifest, _Leader(cluster, leader))
            stack.enter_context(experiment.running())
            leader.ended = experiment.report.injected

        stopwatches = [_takeover_stopwatch(cluster, leader) for leader in leaders]
        run_stopwatches(stopwatches, goal="other instances take over")
        for leader in leaders:
            _judge_takeover(judge, leader)

        if all(leader.after for leader in leaders):
            faults = " and ".join(
                dict.fromkeys(FAULT_DESCRIPTIONS[leader.action] for leader in leaders)
            )
            _judge_scheduling(cluster, judge, namespace, f"first pod after leaders were {faults}")


def _takeover_stopwatch(cluster: Cluster, leader: LeaderChange) -> Stopwatch:
    """Returns a stopwatch that records in ``leader`` when its Lease gets a new holder."""

    def is_replaced() -> bool | None:
        try:
            holder = _holder(control_plane.leader_leases(cluster)[leader.name])
        except RequestError:
            return None

        if holder != leader.before:
            leader.after = holder
        return bool(leader.after)

    return Stopwatch(is_replaced, leader.ended, leader.allowed + _WAIT_MARGIN, leader.takeover)


def _judge_takeover(judge: Judge, leader: LeaderChange) -> None:
    fault = FAULT_DESCRIPTIONS[leader.action]
    outcome = f"and no other instance took over within {leader.takeover.lo:.1f} s"
    if leader.after:
        outcome = f"{leader.after} took over {leader.takeover}"

    subject = ObjectRef.for_name(leader.name)
    measure = f"{leader.name} {fault}, and replaced after"
    event = f"the leading {leader.name} is {fault}"
    duration = MeasuredDuration.until(
        leader.takeover, subject, event, "takeover", leader.allowed, measure
    )
    duration.judge(
        judge,
        seen=f"{leader.before} was {fault}, {outcome}",
        rule=f"another instance takes over within {leader.allowed:.0f} s",
        remedy=f"run {leader.name} on three members with --leader-elect=true; see why the others do not take the Lease",
    )


def _judge_scheduling(cluster: Cluster, judge: Judge, namespace: str, measure: str) -> None:
    """Checks that a new Deployment gets a ready pod, which needs both the controller manager and the scheduler."""
    started_at = clock.now()
    try:
        node = canary.placed(cluster, namespace, nonce("after"))
    except WaitTimeout as error:
        subject = Subject("a new Deployment", ObjectRef.for_name("Deployment"))
        problem = canary.trouble(error)
        rule = "after the change of leaders a new Deployment gets its pod"
        remedy = "read the logs of the new leaders: they hold their Leases but do no work"
        judge.failed(
            subject,
            seen=problem,
            rule=rule,
            remedy=remedy,
            name="Deployment",
            code="pod-not-scheduled",
        )
        return

    judge.measure(measure, round(clock.now() - started_at, 2), "s")
    judge.passed("a new Deployment", f"its pod is ready on {node}")
