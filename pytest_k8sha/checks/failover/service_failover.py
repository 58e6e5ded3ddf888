"""Judges a failover experiment against each objective.

A `Trial` is the record of one experiment: the primary (``first``) was lost, and the standby
(``second``) was to take over. Fixtures run the experiments, and several checks judge the same
record.

If the service accepts numbered writes, a ledger records which member acknowledged each. For any
other service, ``no_ledger`` says why not, and only reads are judged.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.reason_code import skip_code
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.failover.scenarios import cluster_faults
from pytest_k8sha.experiments.failover.scenarios.recovery_phases import parts
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import verdict, within
from pytest_k8sha.experiments.writes.data_loss.split_brain import AcknowledgedWrite, writer_terms

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.failover.plan import Objectives
    from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment
    from pytest_k8sha.experiments.failover.scenarios.trial import Trial
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss


DRILL_CONTROLS = [
    "SOC2:A1.3",
    "ISO-27001:A.5.30",
    "ISO-27001:A.8.14",
    "NIST-800-53r5:CP-4",
    "NIST-800-53r5:CP-10",
    "DORA:25",
]


def require_ledger(no_ledger: str) -> None:
    """Raises `NotEvaluated` for a service that takes no writes."""
    if no_ledger:
        remedy = "make service.url accept numbered writes, as `k8sha schema failover` describes"
        raise NotEvaluated(f"the service has no ledger ({no_ledger})", remedy=remedy)


def skip_data_loss(judge: Judge, trial: Trial, goals: Objectives) -> None:
    """Reports that a service takes no writes. That prevents a pass if the plan sets an RPO."""
    reason = f"data loss was not measured, since the service has no ledger ({trial.no_ledger})"
    if "rpo" in goals.model_fields_set:
        judge.inconclusive("the data", f"{reason}; add one, or remove `rpo` from the failover plan")
    else:
        judge.skipped("the data", reason)


@check(
    "FLT-LOS-001",
    "When a whole cluster is lost, users are served again in time, with their data",
    severity="critical",
    impact="disrupt",
    why="Until a standby has taken over once, you do not know whether it can, or how long that takes.",
    remedy="Read the status and the health checks of the mechanism, and fix what kept it from failing over.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("failover-fails")],
    tags=["cluster-loss"],
)
def check_cluster_loss(failover: DrillEnvironment, cluster_lost: Trial, judge: Judge) -> None:
    """The check fails when the outage exceeds `rto`, either after the fault or after the cluster
    returns, or acknowledged writes are lost beyond `rpo`. It is inconclusive if a cluster other
    than the primary served users before the fault, regardless of the mechanism's status.

    For a service without the ledger protocol, only reads are measured. It counts as recovered after
    20 consecutive successful reads, or more if only some of the reads were failing.

    The following applies to all checks of a failover plan. Without a plan, they are not evaluated.

    Simulated users send `service.rate` requests a second (10), with a timeout of `service.timeout`
    (1 s). A ledger records each write, and the member that acknowledged it. Additional clients
    write to each cluster directly. Without the ledger protocol, FLT-DAT-001, FLT-DAT-002 and
    FLT-FNC-001 are not evaluated, and the other checks state that data loss was not measured.
    If the plan sets `rpo`, they are then inconclusive.

    The cluster that served a response is identified by the first source that applies:

    1. The pattern `service.body`, if it is set. Its group captures the name, as in
       `served by ([a-z]+)`. The first 8,192 characters are searched, and a response without a match
       counts as failed.
    2. The header `service.header`, if it is set, or `X-Member`, if the first response has it.
    3. A member's name in the body. For every member, the first name in the response from its `url`
       must be its own.
    4. The mechanism's status, which is only what it reports about itself. A planned switch or drain
       then cannot pass. The loss of a cluster, service or network is inconclusive unless it caused
       a failed read.

    For the mechanism `orders`, a non-zero exit code or a 4xx response means that the command was
    refused. A call that is missing, hangs or prints invalid output has failed.

    Host names are resolved for each request, so every outage includes the caching of this machine's
    resolver. One failover is one sample: it shows what can happen, not how often it happens.
    """
    served_again(judge, cluster_lost, failover.plan.objectives)


@check(
    "FLT-LOS-002",
    "When the API servers of a cluster are lost, users are served again in time, with their data",
    severity="critical",
    impact="disrupt",
    why="A health check that only reaches a process, a cache or a load balancer does not detect that the Kubernetes "
    "API is down.",
    remedy="Make the health check do what users do: a read, or better a write, that reaches the data store.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("failover-fails")],
)
def check_api_server_loss(failover: DrillEnvironment, servers_lost: Trial, judge: Judge) -> None:
    """The check fails when the outage exceeds `rto`, either after the fault or after the cluster
    returns, or acknowledged writes are lost beyond `rpo`. It is inconclusive if a cluster other
    than the primary served users before the fault, regardless of the mechanism's status.
    """
    served_again(judge, servers_lost, failover.plan.objectives)


@check(
    "FLT-LOS-003",
    "When the service in a cluster is lost, users are served again in time, with their data",
    severity="critical",
    impact="disrupt",
    why="A cluster may be healthy while the service in it is not: a process that hangs still accepts connections.",
    remedy="Make the health check require a response from the service, not only a connection.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("failover-fails")],
)
def check_service_loss(failover: DrillEnvironment, workload_lost: Trial, judge: Judge) -> None:
    """The check fails when the outage exceeds `rto`, either after the fault or after the cluster
    returns, or acknowledged writes are lost beyond `rpo`. It is inconclusive if a cluster other
    than the primary served users before the fault, regardless of the mechanism's status.
    """
    served_again(judge, workload_lost, failover.plan.objectives)


@check(
    "FLT-PTH-001",
    "When the network to a cluster is lost, users are served again in time, with their data",
    severity="critical",
    impact="disrupt",
    why="A cluster that no client reaches reports itself healthy and refuses nothing: requests time out.",
    remedy="Run health checks from where the users are, and take a cluster that does not answer out of service.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("failover-fails")],
)
def check_network_loss(failover: DrillEnvironment, path_lost: Trial, judge: Judge) -> None:
    """The check fails when the outage exceeds `rto`, either after the fault or after the cluster
    returns, or acknowledged writes are lost beyond `rpo`. It is inconclusive if a cluster other
    than the primary served users before the fault, regardless of the mechanism's status.
    """
    served_again(judge, path_lost, failover.plan.objectives)


@check(
    "FLT-PTH-002",
    "When a cluster receives requests but its replies are lost, users are served again in time, with their data",
    severity="high",
    impact="disrupt",
    why="A one-way network partition looks different from each side, and each may wait for the other.",
    remedy="Let a single arbiter decide which member serves, and let a member that loses contact stop by itself.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("failover-fails")],
)
def check_reply_loss(failover: DrillEnvironment, answers_lost: Trial, judge: Judge) -> None:
    """The check fails when the outage exceeds `rto`, either after the fault or after the cluster
    returns, or acknowledged writes are lost beyond `rpo`. It is inconclusive if a cluster other
    than the primary served users before the fault, regardless of the mechanism's status.
    """
    served_again(judge, answers_lost, failover.plan.objectives)


def served_again(judge: Judge, trial: Trial, goals: Objectives) -> None:
    """Checks that the fault took effect, and that users could read and write again in time and find their data."""
    judge = about(judge, None)
    for report in trial.reports:
        judge.passed(f"{report.title}: {trial.first}", report.effect)

    restored = trial.given.start if trial.given else float("inf")
    serving = sorted(
        {ack.member for ack in trial.acks["users"] if trial.inject.hi < ack.invoked < restored}
    )
    if serving:
        source = ", according to the mechanism's status" if trial.by_status else ""
        verb = "answered" if trial.no_ledger else "wrote"
        judge.passed(f"who {verb} afterwards", ", ".join(serving) + source)
    if trial.no_ledger:
        skip_data_loss(judge, trial, goals)

    within(
        judge, "RTO", trial.recovery(), goals.rto, "check the status and the log of the mechanism"
    )
    try:
        parts(trial).measure(judge)
    except Inconclusive as error:
        judge.skipped("the parts of the RTO", str(error))

    if verdict(trial.recovery(), goals.rto) is Verdict.FAILED and not trial.moved:
        no_requests = "answered no read" if trial.no_ledger else "acknowledged no write"
        observation = f"{trial.second} never took over: it {no_requests} of users"
        judge.failed("the mechanism", seen=observation, name="mechanism", code="no-failover")

    if trial.given:
        subject = f"users, when {trial.first} came back"
        within(
            judge,
            subject,
            trial.waited(trial.given),
            goals.rto,
            name=trial.first,
            code="outage-on-return",
        )

    judge.timelines.append(trial.timeline)
    if not trial.no_ledger:
        little_lost(judge, trial, goals)


@check(
    "FLT-DAT-001",
    "A failover loses no more writes than the RPO allows, and corrupts no data",
    severity="critical",
    impact="disrupt",
    why="Customers notice when acknowledged data are gone.",
    remedy="Acknowledge a write only when the standby has it, or let the standby take over only when it has every "
    "write.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("failover-loses-data")],
    tags=["real-failover"],
)
def check_data_loss(failover: DrillEnvironment, workload_lost: Trial, judge: Judge) -> None:
    """The check fails when acknowledged writes are lost beyond `rpo`, altered or duplicated.

    Lost data is counted twice: while the primary is down, because its data is unavailable until it
    returns, and after the failback. Both counts read from the cluster that accepts writes. If reads
    are load-balanced, another cluster may still have data that the writer has lost.
    """
    little_lost(judge, workload_lost, failover.plan.objectives)


def little_lost(judge: Judge, trial: Trial, goals: Objectives) -> None:
    """Checks that every acknowledged write is stored once and unaltered, or that the loss is within the RPO.

    This is checked both during the fault and at the end: data that return with the primary were missing until then.
    """
    judge = about(judge, None)
    require_ledger(trial.no_ledger)
    during_fault = {}
    if trial.away is not None:
        during_fault[f"users, while {trial.first} was lost"] = trial.away

    if trial.given and not during_fault:
        judge.inconclusive(
            "the data", f"users could not read their data while {trial.first} was down"
        )

    for clients, loss in {**during_fault, **require_losses(trial)}.items():
        judge.measure(f"writes acknowledged to {clients}", loss.acknowledged, "writes")
        judge.measure(f"writes lost of {clients}", len(loss.lost), "writes")
        subject = f"what was written by {clients}"
        rule = "every acknowledged write is stored once and unchanged"
        remedy = "no rollback explains this: check the replication between the members"
        judge.that(
            not loss.altered,
            subject,
            seen=str(loss),
            rule=rule,
            remedy=remedy,
            name=clients,
            code="data-altered",
        )
        remedy = "acknowledge only writes that the standby has, or relax the RPO"
        within(
            judge,
            f"RPO of {clients}",
            loss.rpo(trial.inject),
            goals.rpo,
            remedy,
            name=clients,
            code="rpo-exceeded",
        )


@check(
    "FLT-ERR-001",
    "A failover costs users no more errors than the objective allows",
    severity="high",
    impact="disrupt",
    why="Users can still get errors after a failover has completed, because of caches, connections and retries.",
    remedy="Close the connections to the lost cluster, and shorten the time for which clients and resolvers cache its "
    "address.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("failover-fails")],
)
def check_error_rate(failover: DrillEnvironment, cluster_lost: Trial, judge: Judge) -> None:
    """The check stops the whole cluster, and fails when more than `errors` of the requests in a
    `window` fail.
    """
    few_errors(judge, cluster_lost, failover.plan.objectives)


def few_errors(judge: Judge, trial: Trial, goals: Objectives) -> None:
    """Checks the share of failed requests within the objective's window, which starts at the fault. A missed sample may
    have been a failure."""
    judge = about(judge, None)
    if not trial.recovery().bounded:
        observation = "they were not served again, so their errors are unbounded"
        judge.failed("users", seen=observation, code="service-not-restored")
        return

    end = trial.fault.start + goals.window
    for operation, measured in trial.outages.items():
        outage = replace(
            measured, samples=[sample for sample in measured.samples if sample.scheduled < end]
        )
        total = trial.rate * goals.window
        share = Interval(
            min(1.0, outage.failed / total), min(1.0, (outage.failed + outage.missed) / total)
        )
        judge.measure(f"errors of {operation}", 100 * share.hi, "%", 100 * share.lo, 100 * share.hi)
        percentage = f"{100 * share.hi:.3g} % of the requests in {goals.window:g} s"
        summary = f"{outage.failed} of {outage.sent} failed: {percentage}"
        match verdict(share, goals.errors / 100):
            case Verdict.PASSED:
                judge.passed(operation, summary)
            case Verdict.FAILED:
                judge.failed(
                    operation,
                    seen=f"{summary}; the limit is {goals.errors:g} %",
                    code="error-rate-too-high",
                )
            case _:
                judge.inconclusive(operation, f"{summary}: too many samples were missed to tell")


@check(
    "FLT-FNC-001",
    "Two clusters never write at the same time",
    severity="critical",
    impact="disrupt",
    why="With two writers (split brain), the data diverge: one side's writes are lost, or both are mixed and the "
    "correct state is unknown.",
    remedy="Fence the old writer: its write lease must expire, by its own clock, before the new writer starts.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[
        Cause(
            "split-brain",
            "loss",
            "Two clusters wrote at the same time during a failover of {object}",
            object="cluster",
        )
    ],
)
def check_fencing(request: Any, judge: Judge) -> None:
    """The check resumes a frozen service, and keeps a cluster running while it is isolated or its
    responses are dropped. It fails when two members acknowledge writes at the same time.

    - A direct client must get a response from the demoted cluster: the primary after the failover,
      and the standby after the failback. Otherwise the result is inconclusive. So
      `members.NAME.url` must reach the cluster while `path` is cut. A response after the network is
      restored does not count.
    - A mechanism may move users back as soon as the primary is healthy. This does not count as a
      second writer, unless the standby acknowledges another write afterwards.
    - A write takes effect at some point between its request and its response. The check calculates
      the smallest number of writer changes that explains all responses, so a late response does not
      count as a second writer.
    """
    judge = about(judge, None)
    # The old writer resumes after the first fault, and keeps running during the other two.
    # Each fault's fixture is requested separately, because a plan need not define all of them.
    for part in (cluster_faults.WORKLOAD, cluster_faults.PATH, cluster_faults.ANSWERS):
        try:
            one_writer(judge, request.getfixturevalue(f"{part.name}_lost"), name=part.name)
        except NotEvaluated as error:
            # A network partition is the main cause of split brain, so the check is inconclusive without one.
            if part is cluster_faults.PATH:
                judge.inconclusive(part.title, str(error))
            else:
                judge.skipped(part.title, str(error), code=skip_code(error))
        except K8shaError as error:
            judge.inconclusive(part.title, str(error))


def one_writer(judge: Judge, trial: Trial, *, name: str = "") -> None:
    """Checks that a member that lost the write role does not write while another one does. Uses the acknowledged writes
    of users and of the clients that bypass the mechanism."""
    judge = about(judge, None)
    require_ledger(trial.no_ledger)

    acks = [ack for client_acks in trial.acks.values() for ack in client_acks]
    acks.sort(key=lambda ack: ack.settled)
    if len({ack.member for ack in acks}) < 2:
        judge.inconclusive(
            trial.title,
            f"only one member wrote, so there was nothing to fence: {writer_sequence(acks)}",
        )
        return

    for member, answers in (trial.late or {trial.first: 0}).items():
        if not answers:
            problem = f"no client wrote to {member} directly after it lost the write role"
            remedy = f"set members.{member}.url to its direct URL"
            judge.inconclusive(
                trial.title, f"{problem}, so a second writer may have gone unnoticed; {remedy}"
            )

    overlaps = _find_overlaps(trial, acks)
    if overlaps:
        observation = "; ".join(overlaps)
    else:
        observation = f"{len(acks)} writes were acknowledged, in turn by {writer_sequence(acks)}"
    judge.that(not overlaps, trial.title, seen=observation, name=name, code="split-brain")


def _find_overlaps(trial: Trial, acks: list[AcknowledgedWrite]) -> list[str]:
    """Describes a second writer during the fault, and one after the failback."""
    # The two periods are judged apart, because the primary rightly writes again after the failback.
    failback_at = trial.home
    during_fault = [ack for ack in acks if ack.settled < failback_at]
    # The last write before the failback shows which member has lost the write role since.
    after_failback = acks[max(0, len(during_fault) - 1) :]

    overlaps = []
    overlap = _describe_overlap(during_fault)
    if overlap:
        overlaps.append(overlap)

    overlap = _describe_overlap(after_failback)
    if overlap:
        event = "the failback was requested" if trial.returned else f"{trial.first} was back"
        overlaps.append(f"after {event}, {overlap}")
    return overlaps


@check(
    "FLT-DAT-002",
    "Data written during a failover survives the failback",
    severity="critical",
    impact="disrupt",
    why="The old cluster comes back with old data: a failback without a copy loses every write since the failover.",
    remedy="Bring the cluster up to date before it serves again.",
    controls=DRILL_CONTROLS,
    clusters=2,
    causes=[Cause("failover-loses-data")],
)
def check_failback(workload_lost: Trial, judge: Judge) -> None:
    judge = about(judge, None)
    require_ledger(workload_lost.no_ledger)
    loss = require_losses(workload_lost)["users"]
    users = workload_lost.acks["users"]
    standby_writes = {ack.seq: ack.settled for ack in users if ack.member != workload_lost.first}
    if not standby_writes:
        judge.inconclusive(
            "failback", f"no member took over from {workload_lost.first}, so there was no failback"
        )
        return

    failback = workload_lost.returned
    since = failback.fault.start if failback else max(standby_writes.values())
    primary_writes = [
        ack for ack in users if ack.member == workload_lost.first and ack.invoked > since
    ]
    if not failback and not primary_writes:
        judge.inconclusive(
            "failback",
            f"{workload_lost.first} is reported as active, but accepted no further user write",
        )
        return

    subject = f"{workload_lost.first}, after the failback"
    observation = f"acknowledged {len(primary_writes)} writes"
    judge.that(
        bool(primary_writes),
        subject,
        seen=observation,
        name=workload_lost.first,
        code="no-writes-after-failback",
    )
    lost_writes = sorted(standby_writes.keys() & {*loss.lost, *loss.corrupt})
    summary = f"{len(lost_writes)} of {len(standby_writes)} writes are lost"
    subject = "what was written meanwhile"
    remedy = f"bring {workload_lost.first} up to date before it serves"
    judge.that(
        not lost_writes,
        subject,
        seen=summary,
        remedy=remedy,
        name="ledger",
        code="writes-lost-in-failback",
    )
    if failback and failback.refused:
        judge.skipped(
            "the order",
            f"the mechanism refused the failback, so a switch was used: {failback.refused}",
        )


def require_losses(trial: Trial) -> dict[str, Loss]:
    """Returns the data loss of each group of clients. Raises `Inconclusive` if it was not measured."""
    if not trial.losses:
        raise Inconclusive(
            f"the data loss is unknown: {trial.unread or 'no write was acknowledged'}"
        )
    return trial.losses


def _describe_overlap(acks: list[AcknowledgedWrite]) -> str:
    """Describes the first member that wrote again after another one had taken over; empty if there is none."""
    terms = writer_terms(acks)
    for number, term in enumerate(terms):
        if any(earlier.member == term.member for earlier in terms[:number]):
            other = terms[number - 1]
            late = max(a.invoked for a in acks if a.member == term.member) - other.first.settled
            return (
                f"{term.member} acknowledged writes that were sent up to {late:.1f} s after {other.member} had "
                "acknowledged its first: two members wrote at the same time"
            )
    return ""


def writer_sequence(acks: list[AcknowledgedWrite]) -> str:
    """Returns the members in the order in which they wrote, such as ``east, west, east``."""
    return ", ".join(term.member for term in writer_terms(acks)) or "no member"
