"""Checks of when a failover mechanism moves users: on a planned switchover, and on a flapping network."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.service_failover import (
    DRILL_CONTROLS,
    little_lost,
    require_losses,
    skip_data_loss,
    writer_sequence,
)
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.failover.scenarios import scenarios
from pytest_k8sha.experiments.failover.scenarios.read_traffic import NAME_THE_MEMBER
from pytest_k8sha.experiments.failover.scenarios.scenarios import SECOND_FAULT_RATIO
from pytest_k8sha.experiments.probes.thresholds import within
from pytest_k8sha.experiments.writes.data_loss.split_brain import writer_terms

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.failover.plan import Objectives
    from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment
    from pytest_k8sha.experiments.failover.scenarios.trial import Trial


def _require_standby(trial: Trial) -> None:
    """Raises `NotEvaluated` if the recorded requests cannot show which member is active."""
    if trial.balanced or (trial.no_ledger and trial.shared):
        raise NotEvaluated(
            "the members share the reads, and without a ledger no request shows which one is active"
        )


@check(
    "FLT-FLP-001",
    "A network that flaps moves users at most once, and costs them no data",
    severity="high",
    impact="disrupt",
    why="Each failover costs errors; a mechanism that follows every flap turns an unstable link into an outage.",
    remedy="Give the mechanism a cooldown, and a number of failovers after which an operator has to decide.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[
        Cause(
            "failover-flaps",
            "loss",
            "The failover of {object} did not tolerate a flapping network",
            object="cluster",
        )
    ],
)
def check_flapping(failover: DrillEnvironment, judge: Judge) -> None:
    """The check fails when a second failover follows within `calm`, or acknowledged writes are lost
    beyond `rpo`.

    If the service has no ledger protocol and its reads are load-balanced across the clusters, the
    check is not evaluated.
    """
    calm(judge, scenarios.flap(failover), failover.plan.objectives)


def calm(judge: Judge, trial: Trial, goals: Objectives) -> None:
    """Checks that there was one failover, no second one during the cooldown, and no data loss."""
    _require_standby(trial)
    _judge_single_failover(judge, trial, goals)
    if trial.no_ledger:
        skip_data_loss(judge, trial, goals)
    else:
        little_lost(judge, trial, goals)


def _judge_single_failover(judge: Judge, trial: Trial, objectives: Objectives) -> None:
    """Checks that users moved once, and that the second fault lasted long enough to move them again."""
    judge = about(judge, None)
    verb = "served" if trial.no_ledger else "wrote"
    failback_at = trial.returned.fault.start if trial.returned else float("inf")
    # A term is a period in which one member served, so one failover makes two terms.
    terms = writer_terms([ack for ack in trial.acks["users"] if ack.settled < failback_at])
    if len(terms) < 2:
        explanation = f"there was none: {writer_sequence(trial.acks['users'])} {verb} all the time"
        judge.inconclusive("the first failover", explanation)
    elif len(terms) > 2:
        takeover, next_takeover = terms[1:3]
        after = next_takeover.first.settled - takeover.first.settled
        second = f"{next_takeover.member} {verb} again {after:.1f} s after {takeover.member} had taken over"
        observation = f"{second}, and {objectives.calm:g} s of cooldown are required"
        judge.failed(
            "a second failover", seen=observation, name="mechanism", code="failover-flapping"
        )
    elif trial.held < SECOND_FAULT_RATIO:
        reason = f"the second fault lasted {trial.held:.1f} times as long as the first failover took: too short to tell"
        judge.inconclusive("a second failover", reason)
    else:
        observation = (
            f"none, though the second fault lasted {trial.held:.1f} times as long as the first took"
        )
        judge.passed("a second failover", observation)


@check(
    "FLT-SWI-001",
    "A switchover to an unhealthy cluster is refused, and the service stays available",
    severity="critical",
    impact="disrupt",
    why="A switchover that is requested in a hurry must not turn a partial outage into a total one.",
    remedy="Let the mechanism check the target at the moment of the switchover, and refuse it.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("switchover-fails")],
)
def check_unhealthy_target(failover: DrillEnvironment, switched: Trial, judge: Judge) -> None:
    """The check requests a switch to a standby whose API servers are down, and fails when a user is
    routed to it. The switch of FLT-SWI-002 is the positive control.

    If the service has no ledger protocol and its reads are load-balanced across the clusters, the
    check is not evaluated.
    """
    unhealthy_target_refused(judge, scenarios.refuse(failover), switched, failover.plan.objectives)


def unhealthy_target_refused(judge: Judge, trial: Trial, well: Trial, goals: Objectives) -> None:
    """Checks that a switchover to an unhealthy member moves no user. ``well`` is the positive control: the same command
    while that member was healthy. Without it, a broken mechanism would pass."""
    judge = about(judge, None)
    _require_standby(trial)
    requests = f"reads at {trial.second}" if trial.no_ledger else f"writes to {trial.second}"
    judge.control(well.moved, f"the same command moves users to {trial.second} while it is healthy")
    moved_writes = [ack for ack in trial.acks["users"] if ack.member == trial.second]
    reply = trial.refused or trial.failed or "the mechanism accepted the command"
    summary = f"{len(moved_writes)} were {'answered' if trial.no_ledger else 'acknowledged'} there; {reply}"
    if trial.failed and not moved_writes:
        judge.inconclusive(requests, f"cannot tell whether the command was refused: {trial.failed}")
    else:
        judge.that(
            not moved_writes,
            requests,
            seen=summary,
            name=trial.second,
            code="switched-to-unhealthy-member",
        )

    subject = f"users, when {trial.second} was ordered to serve"
    remedy = "refuse a switchover to an unhealthy member"
    within(judge, subject, trial.recovery(), goals.pause, remedy, name=trial.second)


@check(
    "FLT-SWI-002",
    "A planned switchover moves every user in time, and loses nothing",
    severity="high",
    impact="disrupt",
    why="A mechanism that reports success but does nothing goes unnoticed until it is needed.",
    remedy="Let the mechanism check the traffic after a switchover, and not only its own request.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("switchover-fails")],
)
def check_switchover(failover: DrillEnvironment, switched: Trial, judge: Judge) -> None:
    """The check fails when the primary still serves users after `pause`, an outage exceeds `pause`, or
    a write is lost. After a switch, the primary may keep the share of reads that `weight` assigns
    to it.

    If the service has no ledger protocol and its reads are load-balanced across the clusters, the
    check is not evaluated.
    """
    moved(judge, switched, failover.plan.objectives)


@check(
    "FLT-SWI-003",
    "A drained cluster serves no requests, and users hardly notice",
    severity="high",
    impact="disrupt",
    why="Maintenance is a failover that can be rehearsed every month; if it disrupts users, it gets postponed.",
    remedy="Let requests in flight finish, and send new ones elsewhere.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("switchover-fails")],
)
def check_drain(failover: DrillEnvironment, judge: Judge) -> None:
    """The check drains the primary. It fails when the primary still serves users after `pause`, an
    outage exceeds `pause`, or a write is lost.
    """
    moved(judge, scenarios.planned_switch(failover, "drain"), failover.plan.objectives)


def moved(judge: Judge, trial: Trial, goals: Objectives) -> None:
    """Checks that an accepted switchover moves every user in time and loses nothing. A user whom the primary still
    serves after the allowed pause has not been moved."""
    judge = about(judge, None)
    problem = trial.refused or trial.failed
    if problem:
        judge.failed(
            "the order",
            seen=f"it was not accepted: {problem}",
            name="mechanism",
            code="switchover-refused",
        )
        return
    if trial.shared:
        _require_standby(trial)

    failback_at = trial.returned.fault.start if trial.returned else float("inf")
    pause_end = trial.inject.hi + goals.pause
    writes = [
        ack.member
        for ack in trial.acks["users"]
        if pause_end < ack.invoked and ack.settled < failback_at
    ]
    reads = [
        s.instance
        for s in trial.reads.samples
        if s.ok and pause_end < s.sent and s.done < failback_at
    ]
    groups = [
        ("who writes", "writes were acknowledged", writes),
        ("who reads", "reads were answered", reads),
    ]
    if trial.no_ledger:
        # Without a ledger nothing is written, and the acknowledgements stand for answered reads.
        groups = [("who reads", "reads were answered", writes)]

    for clients, description, members in groups:
        moved_count = members.count(trial.second)
        summary = f"{moved_count} {description} by {trial.second}, {len(members) - moved_count} still by {trial.first}"
        if trial.shared and members is reads:
            judge.skipped(
                clients,
                f"the plan gives {trial.first} a share of the reads, whichever member serves",
            )
        elif trial.by_status and members and moved_count == len(members):
            judge.inconclusive(
                clients,
                f"only the mechanism itself reports that {trial.second} serves; {NAME_THE_MEMBER}",
            )
        elif members:
            code = "readers-not-switched" if "reads" in description else "writers-not-switched"
            judge.that(moved_count == len(members), clients, seen=summary, name="users", code=code)
        else:
            judge.inconclusive(
                clients,
                f"no user got a response between the pause of {goals.pause:g} s and the failback",
            )

    within(judge, "the pause for users", trial.recovery(), goals.pause, name="users")
    if trial.no_ledger:
        skip_data_loss(judge, trial, goals)
        return

    for clients, loss in require_losses(trial).items():
        code = "data-altered" if loss.altered else "writes-lost"
        judge.that(
            loss.clean, f"what was written by {clients}", seen=str(loss), name=clients, code=code
        )
