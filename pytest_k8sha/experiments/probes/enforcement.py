"""Fails a test whose requests have missed their objective, with the cause in the first lines."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.core.assertions.blocks import ObjectiveMissed
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.fault_events import measured_test
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.machine_load import overload
from pytest_k8sha.experiments.probes.objective import Clause, Objective
from pytest_k8sha.experiments.probes.outage import Judgement, Outage
from pytest_k8sha.experiments.probes.recovery import STEADY_SECONDS
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

INTERRUPTED = "an error ended the block before the measurement was complete"
NO_FAULT = "there was no fault or change to recover from; inject a fault inside the block"


class _CrashCount(Clause):
    @property
    def unit(self) -> str:
        return "crashes"


_NO_CRASH = _CrashCount("crashes", "<=", 0, "no crash after the rollout")


def missing_fault(subject: str, outage: Outage, watch: FaultWatch, *, is_url: bool) -> str:
    """Returns why the requests say nothing about a fault; empty if one has reached ``subject``.

    The workloads behind a URL are unknown, so each fault that is marked on its probe counts.
    """
    # A busy machine causes single timeouts, so these show no fault.
    has_errors = any(sample.outcome is not RequestOutcome.TIMEOUT for sample in outage.failures)
    is_evident = has_errors or outage.total.lo > 0 or (is_url and bool(outage.faults))

    doubt = "" if is_evident else watch.doubt(subject)
    if not doubt:
        measured_test.has_measured_fault = True
        return ""

    earlier_faults = blocks.unmeasured_faults()
    if earlier_faults and not outage.faults:
        return (
            f"the requests had not started when the fault began ({earlier_faults[0]}); "
            "start them first, and inject the fault inside their block"
        )
    return doubt


def evaluate(outage: Outage, doubt: str = "") -> list[Judgement]:
    """Evaluates each clause of the objective, if there is one. With a ``doubt``, no clause passes."""
    judgements = []
    for clause in outage.objective.clauses if outage.objective else ():
        if clause.figure == "recovery" and not outage.faults:
            judgement = Judgement(
                clause, Interval(0.0, math.inf), Verdict.INCONCLUSIVE, doubt or NO_FAULT
            )
        else:
            (judgement,) = outage.judgements(Objective((clause,)))

        if doubt and judgement.verdict is not Verdict.FAILED and not judgement.reason:
            judgement = replace(judgement, verdict=Verdict.INCONCLUSIVE, reason=doubt)
        judgements.append(judgement)
    return judgements


def judge_crashes(crashes: Sequence[str]) -> list[Judgement]:
    """Returns a failure if new pods have crashed. The outage of one crash may be short, but it will come again."""
    if not crashes:
        return []

    reason = f"{crashes[0]}; remedy: read its log with cluster.logs(…, previous=True)"
    return [Judgement(_NO_CRASH, Interval.exactly(len(crashes)), Verdict.FAILED, reason)]


def enforce(subject: str, outage: Outage, judgements: Sequence[Judgement]) -> None:
    """Raises `AssertionError` if a clause has failed, and otherwise `Inconclusive` unless all have passed."""
    failed = [j for j in judgements if j.verdict is Verdict.FAILED]
    if failed:
        lines = [f"{subject} missed its objective {_describe_clause(j)}" for j in failed]
        raise ObjectiveMissed(_message(lines, subject, outage))

    undecided = [j for j in judgements if j.verdict is not Verdict.PASSED]
    if undecided:
        lines = [f"cannot tell whether {subject} meets {_describe_clause(j)}" for j in undecided]
        raise Inconclusive(_message(lines, subject, outage))


def _message(lines: list[str], subject: str, outage: Outage) -> str:
    """Adds the failed requests to a verdict, and the load of this machine if it can explain them."""
    lines = [*lines, *describe_requests(subject, outage)]
    has_delays = outage.missed or outage.outcomes[RequestOutcome.TIMEOUT]
    load = overload()
    if load and not outage.overload and (has_delays or outage.longest.width > STEADY_SECONDS):
        lines.append(load)
    return "\n".join(lines)


def require_no_failures(subject: str, outage: Outage) -> None:
    """Raises `AssertionError` if a request failed. It is for results that have no objective, and that nobody read."""
    if outage.overload and not outage.without_overload.failed:
        raise Inconclusive("\n".join([*describe_requests(subject, outage), outage.overload]))

    if outage.failed:
        remedy = (
            "the test has no objective and does not check the results; "
            'if some failures are acceptable, pass one such as objective="downtime <= 5s"'
        )
        raise AssertionError("\n".join([*describe_requests(subject, outage), remedy]))


def describe_requests(subject: str, outage: Outage) -> list[str]:
    """Returns a line about all failed requests, and one for each fault with the failures until the next."""
    failures = outage.failures
    total = f"{outage.failed} of {outage.sent} requests to {subject} failed"
    if not failures:
        return [total]

    lines = [f"{total} {_describe_failures(failures, outage.began)}"]
    faults = sorted(outage.faults, key=lambda fault: fault.start)
    for position, fault in enumerate(faults, 1):
        until = faults[position].start if position < len(faults) else math.inf
        own = [sample for sample in failures if sample.sent < until]
        failures = [sample for sample in failures if sample.sent >= until]

        line = f"at {fault.start - outage.began:.1f} s: {fault.name}"
        if own and len(faults) > 1:
            line += f"; {len(own)} failed {_describe_failures(own, outage.began)}"
        lines.append(line)
    return lines


def _describe_failures(failures: Sequence[Sample], began: float) -> str:
    """Returns a text such as "from 1.0 s to 1.1 s: 2 refused"."""
    causes: Counter[str] = Counter()
    for sample in failures:
        has_detail = sample.outcome in {RequestOutcome.ERROR, RequestOutcome.WRONG}
        causes[sample.detail if has_detail else str(sample.outcome)] += 1

    counts = ", ".join(f"{count} {cause}" for cause, count in causes.most_common(3))
    return f"from {failures[0].sent - began:.1f} s to {failures[-1].sent - began:.1f} s: {counts}"


def _describe_clause(judgement: Judgement) -> str:
    clause = judgement.clause
    if judgement.reason:
        return f"{clause}: {judgement.reason}"

    lo = judgement.shown.lo
    hi = judgement.shown.hi
    if math.isinf(lo):
        return f"{clause}: too many requests failed"
    if math.isinf(hi):
        return f"{clause}: {clause.figure} was at least {lo:.3g} {clause.unit}"
    if lo == hi:
        return f"{clause}: {clause.figure} was {lo:.4g} {clause.unit}"

    measured = f"{clause}: {clause.figure} was between {lo:.3g} and {hi:.3g} {clause.unit}"
    if judgement.verdict is Verdict.FAILED:
        return measured
    if clause.figure == "recovery":
        return f"{measured}; this range includes the time that it took to inject the fault"
    if overload():
        return measured  # more requests would add to the load
    return f"{measured}; a higher rate and a shorter timeout narrow this range"
