"""Summarizes a probe: findings and measurements for the judge, and plain data for the report.

The samples stay in their file, which the summary names with its digest. Times are seconds since the first success; an
unknown end is None.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.windows import quantile

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.probes.outage import Fault, Judgement, Outage
    from pytest_k8sha.experiments.probes.windows import Window

WINDOWS_KEPT = 200
INSTANCES_KEPT = 20
STEPS = 240
"""Columns of the timeline strip; each aggregates the samples of a short period."""


class Series(Protocol):
    """What a timeline says about its `source.Source`."""

    name: str
    rate: float
    timeout: float
    started: str
    path: Path | None
    digest: str


def report(
    source: Series, outage: Outage, judge: Judge, subject: str, *, name: str, about: object
) -> None:
    """Reports a finding and a measurement for each clause of the objective, and the summary. ``name`` and ``about``
    are as for `Judge.failed`. Raises `UsageError` if there is no objective."""
    judgements = outage.judgements()
    outages = _describe_outages(outage)
    for judgement in judgements:
        figure = judgement.clause.figure
        label = f"{subject}: {figure}" if len(judgements) > 1 else subject
        description = f"{judgement}; {outages}"
        if judgement.verdict is Verdict.PASSED:
            judge.passed(label, description, about=about)
        elif judgement.verdict is Verdict.FAILED:
            rule = f"{judgement.clause.text}, for {subject}"
            code = f"objective-missed:{figure}"
            judge.failed(
                label, seen=description, rule=rule, about=about, name=name or subject, code=code
            )
        else:
            judge.inconclusive(label, description, about=about)

        value = judgement.shown
        is_outage = figure in {"downtime", "longest"}
        unit = judgement.clause.unit
        judge.measure(
            f"{figure} of {subject}", value.hi, unit, value.lo, value.hi, outage=is_outage
        )

    judge.timelines.append(summary(source, outage, subject, judgements))


def summary(
    source: Series, outage: Outage, subject: str, judgements: Sequence[Judgement] = ()
) -> dict[str, Any]:
    """Returns the plain data from which the report draws the probe's timeline."""
    began = outage.began
    ends = [sample.done or sample.scheduled for sample in outage.samples]
    reached = max(ends, default=began)

    outcomes = {str(outcome): count for outcome, count in outage.outcomes.most_common()}
    faults = [fault_data(fault, began) for fault in outage.faults]
    longest_first = sorted(outage.windows, key=lambda window: -window.duration.lo)
    windows = [_window_data(window, began) for window in longest_first[:WINDOWS_KEPT]]

    return {
        "subject": subject,
        "target": source.name,
        "rate": source.rate,
        "timeout": source.timeout,
        "started": source.started,
        "seconds": round(reached - began, 4),
        "samples": len(outage.samples),
        "outcomes": outcomes,
        "instances": dict(outage.instances.most_common(INSTANCES_KEPT)),
        "broken": outage.broken,
        "faults": faults,
        "windows": windows,
        "windows_all": len(outage.windows),
        "figures": _figures(outage),
        "objective": [clause_data(judgement) for judgement in judgements],
        "strip": _strip(outage.samples, began, reached, 1 / source.rate),
        "file": str(source.path) if source.path else "",
        "digest": source.digest,
    }


def _since(began: float, moment: float | None) -> float | None:
    """Returns the seconds since the probe began; None for a moment that never came, since JSON has no infinity."""
    if moment is None or not math.isfinite(moment):
        return None
    return round(moment - began, 4)


def fault_data(fault: Fault, began: float) -> dict[str, Any]:
    return {
        "name": fault.name,
        "start": _since(began, fault.start),
        "end": _since(began, fault.end),
        "undone": _since(began, fault.undone),
    }


def _window_data(window: Window, began: float) -> dict[str, Any]:
    description = f"{window.words}: {window.detail}" if window.detail else window.words
    return {
        "start": [_since(began, window.start.lo), _since(began, window.start.hi)],
        "end": [_since(began, window.end.lo), _since(began, window.end.hi)],
        "lo": _json_number(window.duration.lo),
        "hi": _json_number(window.duration.hi),
        "failures": window.failures,
        "said": description,
    }


def _figures(outage: Outage) -> dict[str, Any]:
    figures = {"downtime": _pair(outage.total), "longest": _pair(outage.longest)}
    if outage.recovery:
        figures["recovery"] = _pair(outage.recovery)
    if outage.budget_used:
        figures["budget"] = _pair(outage.budget_used)

    figures["error_rate"] = _pair(outage.error_rate)
    for share in (0.5, 0.99, 0.999):
        figures[f"p{share * 100:g}"] = _pair(outage.latency(share))
    return figures


def clause_data(judgement: Judgement) -> dict[str, Any]:
    return {
        "text": judgement.clause.text,
        "figure": judgement.clause.figure,
        "limit": judgement.clause.limit,
        "unit": judgement.clause.unit,
        "lo": _json_number(judgement.value.lo),
        "hi": _json_number(judgement.value.hi),
        "verdict": str(judgement.verdict),
        "reason": judgement.reason,
    }


def _strip(
    samples: Sequence[Sample], began: float, reached: float, period: float
) -> dict[str, Any]:
    """Groups the samples by scheduled time into at most `STEPS` equal buckets, each at least one period long.

    ``half`` and ``most`` are the median and maximum latency of the successes in milliseconds; None if there are none.
    """
    step = max((reached - began) / STEPS, period)
    count = math.ceil((reached - began) / step) or 1
    latencies: list[list[float]] = [[] for _ in range(count)]
    failed = [0] * count
    missed = [0] * count
    for sample in samples:
        step_index = min(count - 1, max(0, int((sample.scheduled - began) / step)))
        if sample.outcome is RequestOutcome.MISSED:
            missed[step_index] += 1
        elif sample.ok:
            latencies[step_index].append((sample.done - sample.sent) * 1000)
        else:
            failed[step_index] += 1

    for values in latencies:
        values.sort()

    return {
        "step": round(step, 5),
        "half": [round(quantile(values, 0.5), 2) if values else None for values in latencies],
        "most": [round(values[-1], 2) if values else None for values in latencies],
        "failed": failed,
        "missed": missed,
    }


def _describe_outages(outage: Outage) -> str:
    """Returns a text such as "200 requests, 3 failed, one window (3 refused)"."""
    windows = outage.windows
    parts = [f"{outage.sent} requests, {outage.failed} failed"]
    since = outage.counted
    if since.sent < outage.sent:
        parts.append(f"{since.failed} of {since.sent} since the fault")
    if outage.missed:
        parts.append(f"{outage.missed} samples missed by this machine")
    if windows:
        worst = max(windows, key=lambda w: w.duration.lo)
        shown = (
            f"{len(windows)} windows, the longest {worst.duration} s"
            if len(windows) > 1
            else "one window"
        )
        failures = f"{worst.words}: {worst.detail}" if worst.detail else worst.words
        parts.append(f"{shown} ({failures})")
    return ", ".join(parts)


def _pair(value: Interval) -> list[float | None]:
    return [_json_number(value.lo), _json_number(value.hi)]


def _json_number(value: float) -> float | None:
    """Rounds a value, or returns None if it is unbounded: JSON has no infinity."""
    return round(value, 6) if math.isfinite(value) else None
