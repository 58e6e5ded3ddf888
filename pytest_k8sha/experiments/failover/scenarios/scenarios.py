"""The failover scenarios. Each runs its steps under traffic and returns the observations as a `Trial`.

The checks that evaluate a trial are in `pytest_k8sha.checks.failover`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, WaitTimeout
from pytest_k8sha.experiments.failover.mechanisms.base import MechanismFailed, SwitchRefused
from pytest_k8sha.experiments.failover.scenarios.cluster_faults import (
    ANSWERS,
    PATH,
    SERVERS,
    ClusterPart,
)
from pytest_k8sha.experiments.failover.scenarios.mechanism_watch import Watch
from pytest_k8sha.experiments.failover.scenarios.read_traffic import NAME_THE_MEMBER
from pytest_k8sha.experiments.failover.scenarios.trial import Trial, return_time
from pytest_k8sha.experiments.probes import summary as probes_summary
from pytest_k8sha.experiments.probes.interval import worst
from pytest_k8sha.experiments.probes.outage import Fault, span
from pytest_k8sha.experiments.probes.recovery import LONGEST_STEADY

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment, Failback
    from pytest_k8sha.experiments.failover.scenarios.traffic import Traffic
    from pytest_k8sha.experiments.faults.experiment import Experiment

SECOND_FAULT_RATIO = 2.0
"""A second fault must last this many times as long as the first failover took, to be able to trigger another one."""

MIN_RESPONSES = 10
"""The responses after a command that show which member serves."""

_MARGIN = 2.0
"""Seconds to wait beyond an objective, so that it is certainly missed."""


def lose(stage: DrillEnvironment, part: ClusterPart) -> Trial:
    """Breaks a part of the primary, waits for a failover or the RTO, restores the part, and fails back.

    Before restoring, also waits until the plan's alerts have notified a receiver or are late. Raises what
    `Experiment.running` and `DrillEnvironment.ready` raise.
    """
    loss_during_fault = None
    read_back_at = 0.0
    experiment = stage.experiment(stage.primary, part)
    with (
        stage.under_traffic() as traffic,
        stage.alert_watcher(part) as alerts,
        Watch(stage.mechanism) as watch,
    ):
        with experiment.running():
            fault = _mark(traffic, experiment)
            taken_over = _await_takeover(stage, traffic, fault)
            if traffic.writes is None:
                read_back_at = clock.now() if taken_over else 0.0
            elif traffic.served(fault) or any(
                ack.member == stage.standby for ack in traffic.answers()
            ):
                # Only then is there a member to read from.
                with suppress(Inconclusive):
                    loss_during_fault = traffic.writes.compare(traffic.writes.users, span(fault))
                    read_back_at = clock.now()

            if alerts:
                alerts.await_told(fault)
            # Later errors are caused by the restore, not by the fault.
            restored = traffic.mark(Fault(f"{stage.primary} is given back", clock.now()))

        fault.undone = restored.end = clock.now()
        watch.end()
        failback = _fail_back(stage, traffic)
        if alerts:
            alerts.await_ended(restored)

    # A cut network delays requests, so responses after the restore say nothing about the partition.
    cut = restored.start if part in {PATH, ANSWERS} else inf
    details = {
        "reports": [experiment.report],
        "returned": failback,
        "given": restored,
        "away": loss_during_fault,
    }
    trial = _collect_trial(
        stage, traffic, part.title, cut, read=read_back_at, watch=watch, alarm=alerts, **details
    )
    # Users may not notice the loss of the API servers. Every other fault must affect them, and one request that failed
    # by chance does not show that.
    serving = {
        a.member
        for a in trial.acks["users"]
        if trial.inject.hi < a.invoked and a.settled < restored.start
    }
    unnoticed = not trial.affected_users(until=restored.start)
    harmless = unnoticed or trial.recovery().hi <= stage.plan.objectives.rto
    if stage.read_only_reason:  # members may share the reads, so others may serve too
        stayed = not taken_over and stage.primary in serving
    else:
        stayed = serving <= {stage.primary}

    if part is not SERVERS and harmless and trial.by_status and (stayed or unnoticed):
        problem = f"{part.title}: the responses do not show that users left {stage.primary}"
        raise Inconclusive(problem, remedy=NAME_THE_MEMBER)

    if part is not SERVERS and stayed and harmless:
        message = f"{part.title}: {stage.primary} kept serving users, so no failover was tested"
        raise Inconclusive(
            message, remedy="make the plan's fault affect the path that user requests take"
        )
    return trial


def _await_takeover(stage: DrillEnvironment, traffic: Traffic, fault: Fault) -> bool:
    """Returns whether another member serves users steadily. Waits until the RTO is certainly missed."""
    rto = stage.plan.objectives.rto
    taken_over = partial(traffic.taken_over, stage.primary, fault)
    timeout = rto + stage.plan.service.timeout + _MARGIN
    if traffic.until(taken_over, timeout, "another member serves users"):
        return True

    _confirm_recovery(traffic, fault, rto)
    return taken_over()


def _confirm_recovery(traffic: Traffic, fault: Fault, limit: float) -> None:
    """Waits until a recovery within ``limit`` seconds is steady, which takes longer after intermittent failures.
    Otherwise the errors of the next step would count toward it."""

    def is_decided() -> bool:
        recoveries = [source.outage().recovery_of(fault) for source in traffic.sources]
        return traffic.served(fault) or worst(recoveries).lo > limit

    traffic.until(is_decided, max(LONGEST_STEADY, traffic.probe.stable), "the recovery is steady")


def planned_switch(stage: DrillEnvironment, action: str) -> Trial:
    """Runs a ``switch`` to the standby or a ``drain`` of the primary, without a fault, and then fails back.

    Traffic continues after the allowed pause, to reveal users who were not moved.
    """
    pause = stage.plan.objectives.pause
    share = stage.plan.members[stage.primary].weight
    mechanism = stage.mechanism
    command: Callable[[str], None] = mechanism.switch if action == "switch" else mechanism.drain
    member = stage.standby if action == "switch" else stage.primary
    with stage.under_traffic() as traffic:
        with traffic.fault(f"{action} is ordered") as mark:
            answer = _send_command(command, member)
        _await_responses(
            traffic, span(mark.fault).hi + pause, pause + stage.plan.service.timeout + _MARGIN
        )
        _confirm_recovery(traffic, mark.fault, pause)
        failback = _fail_back(stage, traffic)

    trial = _collect_trial(stage, traffic, f"{action} is ordered", returned=failback, **answer)
    trial.shared = action == "switch" and (bool(share) or trial.balanced)
    return trial


def refuse(stage: DrillEnvironment) -> Trial:
    """Stops the standby's API servers, and requests a switchover to it."""
    timeout = stage.plan.objectives.pause + stage.plan.service.timeout + _MARGIN
    experiment = stage.experiment(stage.standby, SERVERS)
    with stage.under_traffic() as traffic:
        with experiment.running() as live:
            with traffic.fault(f"{stage.standby}, which is sick, is ordered to serve") as mark:
                answer = _send_command(stage.mechanism.switch, stage.standby)

            if "refused" not in answer:  # the switchover may be in progress
                live.hold(stage.plan.objectives.pause)

            traffic.until(lambda: traffic.served(mark.fault), timeout, "users are served")
            _confirm_recovery(traffic, mark.fault, stage.plan.objectives.pause)
            # Later errors are caused by the restore, not by the switchover.
            restored = traffic.mark(Fault(f"{stage.standby} is given back", clock.now()))

        restored.end = clock.now()
        failback = _fail_back(stage, traffic)

    return _collect_trial(
        stage, traffic, mark.fault.name, reports=[experiment.report], returned=failback, **answer
    )


def flap(stage: DrillEnvironment) -> Trial:
    """Cuts off the primary until the standby has taken over, restores the network, and then cuts off the standby.

    The second fault lasts longer than the first failover took, but ends within the cooldown.
    """
    objectives = stage.plan.objectives
    timeout = objectives.rto + stage.plan.service.timeout + _MARGIN
    first_loss = stage.experiment(stage.primary, PATH)
    second_loss = stage.experiment(stage.standby, PATH)
    with stage.under_traffic() as traffic:
        with first_loss.running():
            fault = _mark(traffic, first_loss)
            traffic.until(lambda: traffic.served(fault), timeout, "users are served again")

        takeover = _first_write(traffic, stage.standby, fault)
        ratio = 0.0
        # Without a ready standby, no cooldown is needed to stay.
        if takeover and _standby_ready(stage):
            took = takeover - fault.start
            with second_loss.running():
                second_fault = _mark(traffic, second_loss)
                left = objectives.calm - (clock.now() - takeover)
                hold = min(SECOND_FAULT_RATIO * took, max(0.0, left - _MARGIN))
                goal = "the primary writes again"  # a timeout is the expected outcome
                traffic.until(
                    lambda: _first_write(traffic, stage.primary, second_fault), hold, goal
                )
                ratio = (clock.now() - second_fault.start) / took

            traffic.until(
                lambda: traffic.served(second_fault),
                objectives.rto,
                "users are served again",
            )
        failback = _fail_back(stage, traffic)

    reports = [first_loss.report]
    if ratio:
        reports.append(second_loss.report)
    return _collect_trial(
        stage, traffic, "the network flaps", reports=reports, returned=failback, held=ratio
    )


def _mark(traffic: Traffic, experiment: Experiment) -> Fault:
    """Adds the injection of a running experiment to the timeline of the traffic."""
    report = experiment.report
    return traffic.mark(Fault(report.title, *report.injected))


def _send_command(command: Callable[[str], None], member: str) -> dict[str, Any]:
    """Sends a command. Returns ``refused`` or ``failed`` with the reason; empty if it was accepted."""
    try:
        command(member)
    except SwitchRefused as error:
        return {"refused": str(error)}
    except MechanismFailed as error:
        return {"failed": str(error)}
    return {}


def _standby_ready(environment: DrillEnvironment) -> bool:
    try:
        environment.await_standby(calm=False)
    except WaitTimeout:
        return False
    return True


def _first_write(traffic: Traffic, member: str, since: Fault) -> float:
    """Returns when a member first acknowledged a user write that was sent after a fault; 0 if it has not."""
    return min(
        (a.settled for a in traffic.answers() if a.member == member and a.invoked > since.start),
        default=0.0,
    )


def _fail_back(environment: DrillEnvironment, traffic: Traffic) -> Failback | None:
    """Fails back under the same traffic, which then continues briefly."""
    failback = None
    began = clock.now()
    if environment.mechanism.status().active != environment.primary:
        failback = environment.fail_back()
        began = clock.now()
        traffic.mark(failback.fault)
        timeout = environment.plan.objectives.pause + _MARGIN
        traffic.until(lambda: traffic.served(failback.fault), timeout, "users are served")

    _await_responses(traffic, began, 10.0)
    return failback


def _await_responses(traffic: Traffic, since: float, timeout: float) -> None:
    """Waits until users have had enough responses to requests that were sent after ``since``, or until the timeout."""
    goal = "the pause is over, and users are served"
    traffic.until(
        lambda: sum(a.invoked > since for a in traffic.answers()) >= MIN_RESPONSES,
        timeout,
        goal,
    )


def _collect_trial(
    stage: DrillEnvironment, traffic: Traffic, title: str, cut: float = inf, **details: Any
) -> Trial:
    """Collects the observations after the traffic has ended. ``cut`` is when the primary's partition ended, if any."""
    reads = traffic.probe.outage()
    clients = traffic.writes.clients if traffic.writes else {}
    acks = {name: client.acks() for name, client in clients.items()} | {"users": traffic.answers()}
    failback_at = return_time(stage.primary, acks, details.get("returned"))
    return Trial(
        title,
        stage.primary,
        stage.standby,
        traffic.faults,
        reads,
        traffic.write_outage(),
        acks,
        traffic.losses,
        traffic.unread,
        probes_summary.summary(traffic.probe, reads, title),
        late=_late_responses(stage, traffic, failback_at, cut),
        no_ledger=stage.read_only_reason,
        by_status=traffic.by_status,
        rate=traffic.rate,
        **details,
    )


def _late_responses(
    stage: DrillEnvironment, traffic: Traffic, failback_at: float, cut: float
) -> dict[str, int]:
    """Counts each member's responses to direct writes after it lost the write role: the primary at the failover, the
    standby at the failback.

    For a partitioned member only responses during the partition count: its direct clients may have kept writing then,
    and afterwards it knows that it was replaced.
    """
    users = traffic.answers()
    late = {}
    terms = (stage.primary, 0.0, failback_at, cut), (stage.standby, failback_at, inf, inf)
    for demoted, since, until, reachable_until in terms:
        takeover = min(
            (a.settled for a in users if a.member != demoted and since < a.invoked < until),
            default=inf,
        )
        if takeover < inf:
            client = traffic.writes.direct.get(demoted) if traffic.writes else None
            late[demoted] = client.answered(takeover, min(until, reachable_until)) if client else 0
    return late
