"""The availability of the API while members of the control plane are lost, and whether acknowledged writes survive.

Each loss is an experiment. Meanwhile an open-loop probe writes and reads back, and a ledger records acknowledged
writes; both use the cluster's stable address, as clients do.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.control_plane import etcd as members
from pytest_k8sha.checks.availability.control_plane.loss_measurement import (
    REQUEST_TIMEOUT,
    LossMeasurement,
)
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.errors import Inconclusive, K8shaError, RequestError, WaitTimeout
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.engines.control_plane import DONE, MembersEngine
from pytest_k8sha.experiments.faults.trial import time_until
from pytest_k8sha.experiments.probes.cluster_health import control_plane
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.experiments.writes.data_loss.writes import WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger

QUORUM_LOSS_SECONDS = 3.0
"""Seconds for which the quorum stays lost. No write may be acknowledged in that time."""

_ETCD = ObjectRef.for_name("etcd")
LATENCY = 0.05
"""One-way delay in seconds between members on a slow network: a round trip of 100 ms, as between regions."""

_POLL_INTERVAL = 0.02


@check(
    "AVL-API-004",
    "The API stays available at its address when an API server dies, hangs or loses its etcd",
    severity="critical",
    impact="disrupt",
    why="A load balancer with a single backend, or without health checks, is noticed only in an outage.",
    remedy="Configure every API server as a backend of the load balancer, with a health check of /readyz.",
    controls=control_sets.RECOVERY,
    requires=["faults:members", "etcd:reachable"],
    causes=[
        Cause(
            "api-failover-fails",
            "loss",
            "The API of {object} did not tolerate the loss of an API server",
            object="cluster",
        ),
        Cause("too-few-api-servers", code="too-few-api-servers"),
    ],
    tags=["real-loss"],
)
def api_servers(loss_measurement: LossMeasurement) -> None:
    """Each API server in turn gets one fault: it is killed, frozen (SIGSTOP) or disconnected from
    its etcd. On a cluster without `links=true`, it is stopped instead of disconnected. Then one is
    restarted. The goal `api` sets the time limit.

    In each fault of the control plane, a probe writes and reads at a constant rate, and a ledger
    records the acknowledged writes. The fault stays until the API has recovered, or has been down
    for longer than the goal.

    A load balancer is evaluated only by its behaviour when members fail. A virtual IP, which points
    to a single member by design, passes if it moves in time.
    """
    count = len(control_plane.endpoints(loss_measurement.cluster))
    if count < 2:
        observation = f"{count} running: losing it takes the API down"
        loss_measurement.judge.failed(
            ObjectRef.for_name("kube-apiserver"),
            seen=observation,
            code=f"too-few-api-servers:{count}",
        )
        return

    can_cut_links = "faults:links" in loss_measurement.cluster.capabilities.known
    actions = ("kill", "freeze", "cut" if can_cut_links else "stop")
    losses = [(member, actions[member % len(actions)]) for member in range(count)]
    losses.append((0, "restart"))
    with loss_measurement.watched(
        "api", "API while an API server is lost", "kube-apiserver"
    ) as run:
        for member, action in losses:
            spec = {"component": "kube-apiserver", "numbers": [member]}
            name = f"api-{member}-{action}"
            experiment = loss_measurement.experiment(name, action, members=spec, blastRadius="50%")
            with loss_measurement.lost("api", run, experiment):
                pass  # `lost` holds the fault until the API has recovered or exceeded the limit


@check(
    "AVL-ETC-004",
    "Writes continue when an etcd member is lost, and no acknowledged write is lost",
    severity="critical",
    impact="disrupt",
    why="etcd runs three members so that one can fail; without a test, only a real failure shows whether the "
    "cluster survives it.",
    remedy="Run three or five members with the default etcd timeouts, on disks that honour fsync.",
    controls=control_sets.RECOVERY,
    requires=["faults:members", "etcd:reachable"],
    causes=[Cause("etcd-failover-fails")],
    tags=["real-loss"],
)
def store_members(loss_measurement: LossMeasurement) -> None:
    """Kills the etcd leader, freezes the next one and restarts a follower. If the quorum tolerates
    the loss of several members, also kills that many at once.

    Writes must continue, and no acknowledged write may be lost. The goal `writes` sets the time
    limit.
    """
    if not _can_lose_member(loss_measurement):
        return

    leader = {"which": "leader"}
    follower = {"which": "followers"}
    losses = [
        ("leader", "kill", leader),
        ("next-leader", "freeze", leader),
        ("follower", "restart", follower),
    ]
    tolerated = (len(loss_measurement.cluster.etcd) - 1) // 2
    if tolerated > 1:
        losses.append((f"{tolerated}-at-once", "kill", {}))

    with loss_measurement.watched("writes", "writes while a member of etcd is lost", "etcd") as run:
        for name, action, which in losses:
            spec = {"component": "etcd", "count": 1 if which else tolerated, **which}
            experiment = loss_measurement.experiment(
                f"etcd-{name}", action, members=spec, blastRadius="50%"
            )
            with loss_measurement.lost("writes", run, experiment):
                pass  # `lost` holds the fault until writes have recovered or exceeded the limit


@check(
    "AVL-ETC-006",
    "An isolated etcd member acknowledges no write, the others continue, and it rejoins them",
    severity="critical",
    impact="disrupt",
    why="In a network partition both sides keep running, and only the majority may accept writes.",
    remedy="Run three members in three zones, so that every partition leaves a majority on one side.",
    controls=control_sets.RECOVERY,
    requires=["faults:links", "etcd:reachable"],
    causes=[Cause("etcd-failover-fails")],
)
def cut_off(loss_measurement: LossMeasurement) -> None:
    """Partitions the etcd leader from its peers. It must accept no write, the others must continue,
    and it must rejoin. The goal `writes` sets the time limit.

    The check needs a local cluster with `links=true`.
    """
    if not _can_lose_member(loss_measurement):
        return

    cluster = loss_measurement.cluster
    judge = loss_measurement.judge
    spec = {"component": "etcd", "which": "leader"}
    with loss_measurement.watched(
        "writes", "writes while a member of etcd is cut off", "etcd"
    ) as run:
        experiment = loss_measurement.experiment(
            "etcd-alone", "cut", members=spec, blastRadius="50%"
        )
        with loss_measurement.lost("writes", run, experiment):
            [target] = experiment.report.targets
            subject = Subject(f"{target}, alone", target)
            value = b"no member may acknowledge this"
            try:
                cluster.etcd.put(target.member, "/k8sha/alone", value, timeout=REQUEST_TIMEOUT)
            except RequestError as error:
                judge.passed(
                    f"{target}, alone",
                    f"{experiment.report.effect}; a write was not acknowledged: {error}",
                )
            else:
                observation = "it acknowledged a write without a quorum"
                rule = "an isolated member acknowledges no write"
                judge.failed(
                    subject,
                    seen=observation,
                    rule=rule,
                    name=str(target),
                    code="write-without-quorum",
                )

    judge.passed("etcd, together again", experiment.report.phase("steady after").said)


@check(
    "AVL-ETC-007",
    "etcd acknowledges no write without a quorum; writes resume when the quorum returns, and none is lost",
    severity="critical",
    impact="disrupt",
    why="Redundancy does not cover the loss of the quorum, so the recovery procedure must be known in advance.",
    remedy="Practise restoring a member, and keep snapshots in case no member can be restored.",
    controls=control_sets.RECOVERY,
    requires=["faults:members", "etcd:reachable"],
    causes=[Cause("etcd-failover-fails")],
)
def check_quorum_loss(loss_measurement: LossMeasurement) -> None:
    """In this check, members are killed until the quorum is lost, and no write may be acknowledged.
    After one member returns, writes must succeed and none may be lost. Then the same number of
    members is restarted at once. The goal `quorum` sets the time limit.
    """
    quorum(loss_measurement)


def quorum(loss_measurement: LossMeasurement, actions: Iterable[str] = ("kill", "restart")) -> None:
    """Fails enough etcd members to lose the quorum, once for each action (`DONE`), then restores one member.

    Measures the time from its return to the first acknowledged write, and verifies the ledger. Stops after the first
    action that fails the check.
    """
    if not _can_lose_member(loss_measurement):
        return

    for action in actions:
        _lose_quorum(loss_measurement, action)
        if loss_measurement.judge.count()[Verdict.FAILED]:
            return


def _lose_quorum(measurement: LossMeasurement, action: str) -> None:
    """Kills or restarts enough etcd members to lose the quorum, and judges the writes."""
    judge = measurement.judge
    engine = MembersEngine(measurement.cluster)
    count = len(measurement.cluster.etcd)
    # The fewest members whose loss leaves no majority: 2 of 3, or 3 of 5.
    lost = count - count // 2
    fault = f"{lost} of {count} members of etcd were {DONE[action]}"
    name = f"etcd: {action}"
    spec = {"component": "etcd", "count": lost}
    radius = f"{100 * lost / count + 0.5:.0f}%"
    experiment = measurement.experiment(
        f"etcd-quorum-{action}", action, members=spec, blastRadius=radius, accept=["quorum"]
    )
    with measurement.writing() as writer:
        writer.await_history(1, timeout=30.0)
        with experiment.judged(judge) as live:
            _, quorum_lost_at = live.report.injected
            restarted_at = quorum_lost_at
            if action != "restart":  # restarted members are already running again
                quorum_lost_at = clock.now()
                live.hold(QUORUM_LOSS_SECONDS)
                restarted_at = clock.now()
                live.mark_undone()
                engine.give_back(action, live.report.targets[0])
                _judge_no_acknowledgement(
                    judge, writer.ledger, quorum_lost_at, restarted_at, fault, name=name
                )

            def new_writes() -> list[Any]:
                # An earlier write may have been committed while there was still a quorum.
                sent = [a for a in writer.ledger.acknowledged() if a.invoked > quorum_lost_at]
                return [attempt for attempt in sent if (attempt.settled or 0.0) > restarted_at]

            try:
                first = eventually(
                    new_writes,
                    what="a write",
                    timeout=2 * measurement.goals["quorum"],
                    interval=0.05,
                )
            except WaitTimeout as error:
                first = []
                judge.failed(
                    f"writes, after {fault}",
                    seen=str(error),
                    name=name,
                    code="writes-not-resumed",
                    about=_ETCD,
                )

    if first:
        seconds = min(a.settled or 0.0 for a in first) - restarted_at
        goal = measurement.goals["quorum"]
        subject = Subject(f"writes, after {fault}", _ETCD)
        event = fault if action == "restart" else f"{fault}, and one comes back"
        MeasuredDuration(
            subject, event, Interval.exactly(seconds), "quorum", goal, f"first write after {fault}"
        ).judge(
            judge,
            name=name,
            seen=f"the first was acknowledged {seconds:.1f} s after a member was back",
            rule=f"a write is acknowledged within {goal:g} s of the quorum's return",
            remedy="check how long etcd takes to start, and --election-timeout",
        )

    measurement.compare(writer, f"the quorum was lost ({fault})", name)


def _judge_no_acknowledgement(
    judge: Judge,
    ledger: Ledger,
    quorum_lost_at: float,
    restarted_at: float,
    fault: str,
    *,
    name: str = "",
) -> None:
    """Checks that no write sent without a quorum was acknowledged before the quorum returned."""
    attempted = [
        a for a in list(ledger.attempts.values()) if quorum_lost_at < a.invoked < restarted_at
    ]
    subject = Subject(f"writes while {fault}", _ETCD)
    if not attempted:
        judge.inconclusive(subject, "none was sent, so none could be acknowledged")
        return

    count = sum(
        a.outcome is WriteOutcome.OK and a.settled is not None and a.settled < restarted_at
        for a in attempted
    )
    observation = f"{count} were acknowledged" if count else "none was acknowledged"
    rule = "no write is acknowledged without a quorum"
    judge.that(
        not count, subject, seen=observation, rule=rule, name=name, code="write-without-quorum"
    )


@check(
    "AVL-ETC-005",
    "etcd elects a leader in time, even with a round trip of 100 ms between its members",
    severity="high",
    impact="disrupt",
    why="Without a leader etcd accepts no write, and on a slow network elections may never end.",
    remedy="Set --heartbeat-interval to about one round trip and --election-timeout to ten.",
    controls=control_sets.RECOVERY,
    requires=["faults:links", "etcd:reachable"],
    causes=[Cause("etcd-failover-fails")],
)
def election(loss_measurement: LossMeasurement) -> None:
    """Kills the etcd leader in a network with a round trip of 100 ms, and measures the time without
    a leader. The goal `election` sets the time limit.

    The check needs a local cluster with `links=true`.
    """
    if not _can_lose_member(loss_measurement):
        return

    judge = loss_measurement.judge
    goal = loss_measurement.goals["election"]
    slow = loss_measurement.experiment(
        "slow-network",
        "delay",
        members={"component": "etcd"},
        latency=text_of(LATENCY),
        blastRadius="100%",
    )
    with slow.judged(judge) as outer:
        judge.passed("the network between members", outer.report.effect)
        spec = {"component": "etcd", "which": "leader"}
        killed = loss_measurement.experiment("leader-dies", "kill", members=spec, blastRadius="50%")
        etcd = loss_measurement.cluster.etcd
        before = members.look(etcd)
        with killed.judged(judge):
            [target] = killed.report.targets
            survivors = [member for member in range(len(etcd)) if member != target.member]
            old_leader = before[target.member].status
            # The old leader, still reported by the others, would look like a new one.
            if old_leader is None:
                raise Inconclusive(f"{target} did not report its member ID before it was killed")

            def has_new_leader() -> bool:
                try:
                    leaders = {etcd.status(member).leader for member in survivors}
                except K8shaError:
                    return False

                # A member that knows no leader reports the ID 0.
                return len(leaders) == 1 and not leaders & {"0", old_leader.member}

            elected = time_until(
                has_new_leader,
                killed.report.injected,
                goal="etcd has a new leader",
                limit=3 * goal,
                interval=_POLL_INTERVAL,
            )

    observation = f"etcd had no leader {elected.lo:.1f} s after {target} was killed"
    if elected.hi is not None:
        bounds = f"{elected.lo:.2f} to {elected.hi:.2f} s"
        observation = f"{target} was killed; a majority knew the new leader after {bounds}"

    fault = f"the leader of etcd is killed, {2000 * LATENCY:.0f} ms between members"
    rule = f"etcd has a leader again within {goal:g} s, with a round trip of {2000 * LATENCY:.0f} ms between members"
    remedy = "--election-timeout about ten round trips, --heartbeat-interval about one (etcd's tuning guide)"
    duration = MeasuredDuration.until(
        elected, _ETCD, fault, "election", goal, "etcd without a leader"
    )
    duration.judge(judge, seen=observation, rule=rule, remedy=remedy)


def _can_lose_member(measurement: LossMeasurement) -> bool:
    """Returns whether etcd tolerates the loss of one member. If not, reports a failure; no fault may be injected."""
    reports = members.look(measurement.cluster.etcd)
    [quorum] = members.judge_voters(reports)
    voters = len({m.id for report in reports for m in report.members if not m.learner})
    if voters >= members.MIN_VOTERS:
        return True

    measurement.judge.add([replace(quorum, seen=f"{quorum.seen}: no member was stopped")])
    return False
