"""Derives the objectives, timeline, findings and verdict of a drill from its measurements."""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Iterator
from datetime import timedelta
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.continuity.drill_record import (
    AFTER_REMOVAL,
    Diagnosis,
    DrillResult,
    End,
    Objective,
    Status,
    StepEntry,
)
from pytest_k8sha.drills.continuity.drill_record import DrillFinding as Finding
from pytest_k8sha.drills.two_writers import simultaneous_writers

if TYPE_CHECKING:
    from pytest_k8sha.drills.context import Context
    from pytest_k8sha.experiments.failover.scenarios.service_writes import ServiceWrites
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.probes.outage import Fault

    _Severity = Literal["low", "medium", "high"]

DUE_DAYS = {"high": 30, "medium": 60, "low": 90}


def record_measurements(context: Context, *, complete: bool) -> None:
    """Records the timeline and the objectives. An incomplete drill can miss an objective, but cannot meet one."""
    _record_outages(context)
    _record_objectives(context, complete=complete)

    monitor = context.monitor
    if monitor.writes and monitor.writes.service:
        _record_writers(context, monitor.writes.service, complete=complete)
    if monitor.sources:
        context.recorder.attach("samples.jsonl", "".join(_sample_lines(context)))


def _record_outages(context: Context) -> None:
    """Records the end of each fault's outage, and the first failure as the alarm if no step is one."""
    monitor = context.monitor
    recorder = context.recorder
    has_alarm = any(step.event == "alarm" for _, step in context.drill.planned_steps())
    for fault, recovery in monitor.recoveries():
        failure = monitor.first_failure(fault.start)
        if failure is None:
            continue

        # A request that was sent during the outage fails at most one timeout after its end.
        longest_timeout = max(source.timeout for source in monitor.sources)
        if failure > fault.start + recovery.hi + longest_timeout:
            continue

        if not has_alarm:
            has_alarm = True
            at = min(failure, fault.start + recovery.hi)
            recorder.event("alarm", "first failure that the drill itself measured", at=at)

        if recovery.bounded:
            _record_service_back(context, fault, recovery)


def _record_objectives(context: Context, *, complete: bool) -> None:
    monitor = context.monitor
    for name, clause in context.drill.objectives.items():
        measurement = monitor.measure(clause)
        value = measurement.value
        verdict = measurement.verdict
        method = measurement.method
        if verdict is Verdict.PASSED and not complete:
            verdict = Verdict.INCONCLUSIVE
            method = f"{method}; the drill did not run all its steps"
        elif verdict is Verdict.PASSED and monitor.unrecovered and name == "rpo":
            verdict = Verdict.INCONCLUSIVE
            method = f"{method}; read only after the drill had ended the fault"

        lo = value.rounded().lo if value and math.isfinite(value.lo) else None
        hi = value.rounded().hi if value and value.bounded else None
        fields = {"lo": lo, "hi": hi, "verdict": verdict, "method": method}
        context.recorder.write(context.drill.planned_objective(name).model_copy(update=fields))


def _record_writers(context: Context, service: ServiceWrites, *, complete: bool) -> None:
    """Records whether one member wrote at a time. Every drill whose writes move to another member must show that."""
    recorder = context.recorder
    writes = [write for write in service.acks() if write.member]
    without_url = [
        name for name in context.environment.failover.plan.members if name not in service.direct
    ]
    objective = Objective(
        name="simultaneous_writers",
        limit=1,
        unit="members",
        source="drill",
        source_file=context.drill.path.name,
    )

    members = simultaneous_writers(writes, (fault.start for fault in context.monitor.faults))
    if members:
        method = f"{' and '.join(members)} acknowledged writes at the same time"
        count = len(members)
        fields = {"lo": count, "hi": count, "verdict": Verdict.FAILED, "method": method}
        recorder.write(objective.model_copy(update=fields))
    elif not writes:
        reason = "no response names its member in the header of service.header"
        recorder.event("deviation", f"a second writer would go unnoticed: {reason}")
    elif without_url:
        reason = f"the failover plan has no url for {' and '.join(without_url)}"
        recorder.event("deviation", f"a second writer may go unnoticed: {reason}")
    elif complete and len({write.member for write in writes}) > 1:
        method = f"{len(writes)} writes of users, and of clients that bypass the mechanism"
        fields = {"lo": 1, "hi": 1, "verdict": Verdict.PASSED, "method": method}
        recorder.write(objective.model_copy(update=fields))


def _record_service_back(context: Context, fault: Fault, recovery: Interval) -> None:
    """Records the end of an outage. It states a recovery time only if the RTO counts that time too."""
    monitor = context.monitor
    back = fault.start + recovery.hi
    removal = min((time for time in monitor.removals if time > fault.start), default=math.inf)
    after_removal = removal < back
    is_rto_unbounded = monitor.unrecovered and "rto" in context.drill.objectives

    if is_rto_unbounded and after_removal:
        text = AFTER_REMOVAL
    elif is_rto_unbounded and removal < back + monitor.stable:
        text = "not yet stable when the drill removed the fault"
    else:
        text = f"{recovery.rounded()} s after {fault.name}"
        for later in monitor.faults:
            if 0 < later.start - fault.start < recovery.lo:
                text += f", and after {later.name}"

    context.recorder.event(
        "service back", text, fault=fault.name, at=back, after_removal=after_removal
    )


def _sample_lines(context: Context) -> Iterator[str]:
    """Yields a line of JSON for each request of the probe and the ledger."""
    names = [name for name in ("probe", "ledger") if getattr(context.drill.spec, name)]
    for name, source in zip(names, context.monitor.sources, strict=False):
        for sample in source.samples():
            sent = context.recorder.wall(sample.sent or sample.scheduled).isoformat()
            seconds = round(sample.done - sample.sent, 6)
            line = {"source": name, "sent": sent, "seconds": seconds, "outcome": sample.outcome}
            yield json.dumps(line) + "\n"


def describe(objective: Objective) -> str:
    """Returns one line with an objective's limit, its measured value and the method."""
    measured = (
        f"measured {objective.measured} {objective.unit}" if objective.measured else "no value"
    )
    return f"{_target(objective)}, {measured} ({objective.method})"


def _target(objective: Objective) -> str:
    name = objective.name.upper() if objective.name in {"rto", "rpo"} else objective.name
    return f"{name} {objective.relation} {objective.limit:g} {objective.unit}"


def conclude(
    result: DrillResult, status: Status, reason: str = "", leftovers: Iterable[str] = ()
) -> End:
    """Returns the drill's result. It passes if it completed and every step and objective passed. A failed setup or
    initial steady-state step makes it inconclusive. Rollbacks, notifications, the teardown, and an unknown standby
    class that the BIA does not declare do not affect the verdict."""
    steps = [step for step in result.steps.values() if _affects_verdict(step)]
    all_passed = all(step.verdict is Verdict.PASSED for step in steps)
    finished = status == "completed" and not reason and all_passed

    findings = list(_objective_findings(result, finished=finished))
    for step in steps:
        if step.verdict is Verdict.FAILED and step.phase != "before":
            findings.append(_step_finding(result, step, "high"))
        elif step.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}:
            findings.append(_step_finding(result, step, "medium"))
    findings.sort(key=lambda finding: finding.severity != "high")

    if findings and findings[0].severity == "high":
        verdict = Verdict.FAILED
    elif finished and not findings:
        verdict = Verdict.PASSED
    else:
        verdict = Verdict.INCONCLUSIVE

    if findings:
        reason = f"{reason}; {findings[0].text}" if reason else findings[0].text

    # These are added last, so that they change neither the verdict nor its reason.
    for step in result.steps.values():
        if step.phase == "rollback" and step.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}:
            findings.append(_step_finding(result, step, "high"))
        findings += step.findings

    return End(
        status=status,
        verdict=verdict,
        reason=reason,
        findings=tuple(findings),
        leftovers=tuple(leftovers),
    )


def with_diagnosis(end: End, diagnosis: Diagnosis) -> End:
    """Adds the diagnosis of an outage to a result, and the remedy of its first cause to the finding about the RTO."""
    remedy = ""
    if diagnosis.causes and diagnosis.causes[0].remedy:
        cause = diagnosis.causes[0]
        remedy = f"{cause.title}: {cause.remedy}"

    findings = list(end.findings)
    for index, finding in enumerate(findings):
        if finding.subject == "rto":
            findings[index] = finding.model_copy(update={"remedy": remedy})

    return end.model_copy(update={"diagnosis": diagnosis, "findings": tuple(findings)})


def _affects_verdict(step: StepEntry) -> bool:
    if step.phase == "rollback" or step.kind == "notify":
        return False
    return not (step.kind == "standby" and step.verdict is Verdict.NOT_EVALUATED)


def _objective_findings(result: DrillResult, *, finished: bool) -> Iterator[Finding]:
    """Yields a finding for each missed objective, and in a ``finished`` drill for each that was not verified."""
    for name, objective in result.objectives.items():
        goal = f"Meet {_target(objective)}"
        if objective.verdict is Verdict.FAILED:
            yield _finding(result, name, goal, f"objective missed: {describe(objective)}", "high")
        elif objective.verdict is not Verdict.PASSED and finished:
            text = f"objective not verified: {describe(objective)}"
            yield _finding(result, name, goal, text, "medium")


def _step_finding(result: DrillResult, step: StepEntry, severity: _Severity) -> Finding:
    text = f"step {step.id} ({step.name}): {step.summary}"
    return _finding(result, step.name, f"Pass the step '{step.name}'", text, severity)


def _finding(
    result: DrillResult, subject: str, goal: str, text: str, severity: _Severity
) -> Finding:
    """Returns a finding with an owner, and a due date that depends on its severity."""
    owner = result.plan.people.owner or result.plan.people.operator
    due = result.started.date() + timedelta(days=DUE_DAYS[severity])
    title = f"{goal} in the drill {result.plan.name}"
    return Finding(subject=subject, title=title, text=text, severity=severity, owner=owner, due=due)
