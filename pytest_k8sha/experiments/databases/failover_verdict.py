"""Evaluates a failover trial: the write outage, two primaries at once, lost writes, reads, and the Services."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError, NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.core.verdicts.judge import Judge, about, add_table_rows
from pytest_k8sha.experiments.databases import faults
from pytest_k8sha.experiments.databases.client_verdict import judge_endpoints, judge_reads
from pytest_k8sha.experiments.databases.database import database_ref
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.databases.services import SERVICE_TIMEOUT, await_write_services
from pytest_k8sha.experiments.faults.experiment import Blocked
from pytest_k8sha.experiments.probes import thresholds
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss.writer import with_load

if TYPE_CHECKING:
    from pytest_k8sha.experiments.databases.failover_trial import Case
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold

TABLE = "database failovers"

UNKNOWN = "not measured"


def judge_case(judge: Judge, case: Case, threshold: TrialThreshold) -> None:
    """Records the findings about one database's failover, and adds its row to the report's table."""
    judge = about(judge.within(case.system.namespace), database_ref(case.system))
    if case.inject is None:
        _judge_without_fault(judge, case)
        return

    row: dict[str, Any] = {
        "database": str(case),
        "fault": f"the primary {faults.DESCRIPTIONS[case.action]}",
    }
    row["write outage (s)"] = _judge_outage(judge, case, case.inject, threshold)
    outages = judge_endpoints(judge, case, _subject(case), case.inject, threshold.within)
    row["outage for applications (s)"] = outages or UNKNOWN
    if case.problem:
        judge.inconclusive(f"{_subject(case)}: whole again", with_load(case.problem))

    row["two primaries (s)"] = _judge_split_brain(judge, case)
    row["lost writes"] = _judge_loss(judge, case, case.inject)
    row["anomalies in reads"] = judge_reads(judge, case, _subject(case)) or UNKNOWN
    row["replication"] = (
        f"{case.replication.mode} ({case.replication.setting})" if case.replication else UNKNOWN
    )
    _judge_services(judge, case)
    add_table_rows(judge, TABLE, [row])


def _subject(case: Case) -> str:
    """Returns the name of a case in findings.

    One check injects two partitions into a database that has an operator.
    """
    if case.action != faults.WITH_NODE:
        return str(case)
    return f"{case}, with its node"


def _judge_without_fault(judge: Judge, case: Case) -> None:
    if isinstance(case.error, Blocked):
        remedy = "allow the eviction of one member at a time, and spread the members over nodes"
        judge.failed(
            case,
            seen=case.problem,
            rule="its node can be drained",
            remedy=remedy,
            code="drain-blocked",
        )
    elif isinstance(case.error, NotEvaluated):
        judge.skipped(_subject(case), case.problem)
    else:
        judge.inconclusive(_subject(case), with_load(case.problem or "its leader was not stopped"))


def _judge_outage(judge: Judge, case: Case, inject: Interval, threshold: TrialThreshold) -> str:
    """Judges whether, and how soon, the database accepted writes again. Returns the cell for the report's table."""
    subject = _subject(case)
    if case.resumed is None:
        description = f"{case.what}, and no member accepted a write within {threshold.within:g} s{_setting(case)}"
        rule = f"writes are accepted again within {threshold.within:g} s ({threshold.source})"
        judge.failed(
            subject,
            seen=with_load(description),
            rule=rule,
            remedy=case.remedies.outage,
            code="writes-not-resumed",
        )
        return f"more than {threshold.within:g}"

    observation = f"{case.what}, and {case.resumed.member} accepted writes"
    if (
        case.action in faults.PARTITIONS
        and case.resumed.member == case.writing.leader
        and case.effective
    ):
        observation += f"; no other member took over in {case.effective.hi - inject.hi:.0f} s"
        cut_off = (
            case.action != faults.FROM_API
            and case.replication
            and case.replication.replaced_if_partitioned
        )
        if cut_off or case.failover_problem:
            reason = (
                case.failover_problem
                or "one should have; check that a quorum remains without the primary's pod"
            )
            judge.inconclusive(
                subject,
                f"{observation}, so the trial does not show that a failover is safe: {reason}",
            )
            return UNKNOWN

    judge.passed(subject, observation)
    outage = case.writing.halt(inject.lo)
    if outage is None:
        return UNKNOWN

    remedy = case.remedies.outage
    thresholds.within(
        judge, f"{subject}: no writes", outage, threshold.within, remedy, name=subject, outage=True
    )
    return str(outage)


def _setting(case: Case) -> str:
    if not case.replication:
        return ""
    return f"; it uses {case.replication.mode} ({case.replication.setting})"


def _judge_split_brain(judge: Judge, case: Case) -> str:
    """Judges whether two primaries acknowledged writes at once. Returns the cell for the report's table."""
    writes = case.writing
    subject = _subject(case)
    overlap = case.overlap()
    writer = "group of primaries" if writes.multi_primary else "member"
    observation = f"{len(writes.taken())} writes were acknowledged, by one {writer} at a time"
    if overlap:
        lead = f"{overlap.duration.lo:.1f} s after {overlap.new} had taken over"
        observation = f"{overlap.old} acknowledged a write {lead}{_setting(case)}"
        judge.measure(
            f"{subject}: two primaries",
            overlap.duration.hi,
            "s",
            overlap.duration.lo,
            overlap.duration.hi,
        )

    rule = "only one member accepts writes at a time"
    remedy = case.remedies.data_loss
    title = f"{subject}: one leader"
    judge.that(
        overlap is None,
        title,
        seen=observation,
        rule=rule,
        remedy=remedy,
        name=subject,
        code="split-brain",
    )
    return str(overlap.duration) if overlap else "0"


def _judge_loss(judge: Judge, case: Case, inject: Interval) -> str:
    """Judges the acknowledged writes that are lost or altered. Returns the cell for the report's table."""
    name = _subject(case)
    subject = f"{name}: acknowledged writes"
    try:
        losses = case.writing.lost(inject)
    except K8shaError as error:
        judge.inconclusive(subject, str(error))
        return UNKNOWN

    count = sum(len(loss.lost) for loss in losses.values())
    altered = any(loss.altered for loss in losses.values())
    rpo = case.system.rpo if isinstance(case.system, PodDatabase) else 0.0

    verdict = Verdict.FAILED if altered or count else Verdict.PASSED
    observation = "; ".join(f"{member}: {loss}" for member, loss in losses.items())
    if count:
        observation = f"{_describe_loss(case, count, rpo)}; {observation}"

    # An RPO allows lost writes, but never altered ones.
    if count and rpo and not altered:
        windows = [loss.rpo(inject) for loss in losses.values() if loss.lost]
        window = Interval(max(each.lo for each in windows), max(each.hi for each in windows))
        verdict = thresholds.verdict(window, rpo)
        observation = f"{observation}; the lost writes span {window} s"

    judge.measure(f"{name}: writes lost", count, "writes")
    if verdict is Verdict.INCONCLUSIVE:
        judge.inconclusive(subject, f"{observation}: the measurement is too coarse to tell")
    else:
        judge.that(
            verdict is Verdict.PASSED,
            subject,
            seen=observation,
            rule="every acknowledged write is still present and unchanged",
            remedy=case.remedies.data_loss,
            name=name,
            code="data-altered" if altered else "writes-lost",
        )

    acknowledged = sum(loss.acknowledged for loss in losses.values())
    return f"{count} of {acknowledged}"


def _describe_loss(case: Case, count: int, rpo: float) -> str:
    writes = plural(count, "acknowledged write")
    objective = f"the RPO is {rpo:g} s" if rpo else "the RPO is 0"
    if not case.replication:
        return f"it lost {writes}; {objective}"
    return f"{case.replication.mode} lost {writes} ({case.replication.setting}); {objective}"


def _judge_services(judge: Judge, case: Case) -> None:
    """Judges whether the Services for writes lead only to the new primary, during a partition and after the fault.

    A Service that also leads to the old primary may work for one connection, and fail for the next.
    """
    database = case.system
    if (
        not isinstance(database, PodDatabase)
        or not case.resumed
        or case.resumed.member == case.writing.leader
    ):
        return

    for name, problem in case.services.items():
        observation = f"{case.what} and replaced; {SERVICE_TIMEOUT:g} s later {problem}"
        judge.that(
            not problem,
            f"{_subject(case)}: Service {name} during the partition",
            seen=observation if problem else "it leads to the new primary",
            rule="a Service for writes leads only to the primary",
            remedy=case.service_remedy
            or "a partitioned member cannot remove its own role label: use a readiness probe that fails on a "
            "member that is neither the primary nor replicating from it",
            code="service-wrong-member",
        )

    try:
        problems = await_write_services(
            database,
            lambda: [member for member, status in database.statuses()[0].items() if status.primary],
        )
    except K8shaError as error:
        judge.inconclusive(f"{_subject(case)}: Services", str(error))
        return

    rule = "a Service for writes leads to the primary"
    remedy = (
        case.service_remedy
        or "select the primary by a label that the failover moves, not by the name of a pod"
    )
    for name, problem in problems.items():
        subject = f"{_subject(case)}: Service {name}"
        observation = f"after the failover {problem or 'it leads to the primary'}"
        judge.that(
            not problem,
            subject,
            seen=observation,
            rule=rule,
            remedy=remedy,
            code="service-wrong-member",
        )
