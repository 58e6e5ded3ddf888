"""Whether the writes that were read back meet the objective of `Cluster.writes`."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import TYPE_CHECKING

from pytest_k8sha.core.assertions.blocks import ObjectiveMissed
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.objective import Clause
from pytest_k8sha.experiments.probes.outage import Fault, Judgement, span
from pytest_k8sha.experiments.writes.objective import WriteCount
from pytest_k8sha.experiments.writes.queues import DUPLICATES, REORDERING

if TYPE_CHECKING:
    from pytest_k8sha.experiments.writes.read_back import Comparison

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

_REGULAR_GAP = 0.5
_REGULAR_PERIODS = 10
"""Writes are regular if their gaps are within these seconds, or within this many periods of their rate."""

_RECENT = 2.0
"""The seconds of writes that show how regular they were before a fault."""

NO_CORRUPTION = WriteCount("corrupt_writes", "<=", 0, "no corrupt or duplicate write")
IN_ORDER = WriteCount("reordered_writes", "<=", 0, "no write out of order")
AVAILABLE = Clause("outages", "<=", 0, "writes work during the fault")


def regular_gap(rate: float) -> float:
    """Returns the longest time between two acknowledgements, in seconds, that is no pause at this rate."""
    return max(_REGULAR_GAP, _REGULAR_PERIODS / rate)


def longest_pause(acknowledgements: Sequence[float], since: float) -> float:
    """Returns the longest time between two acknowledgements, of those that end after ``since``."""
    pairs = pairwise(sorted(acknowledgements))
    return max((later - earlier for earlier, later in pairs if later > since), default=0.0)


def pause_before(fault: Fault, acknowledgements: Sequence[float]) -> float:
    """Returns for how many seconds no write may have been acknowledged when the fault took effect."""
    injection = span(fault)
    times = sorted(time for time in acknowledgements if time <= injection.hi)
    last = times[-1]

    # A silence that begins during the injection is the fault's effect, unless the writes had such pauses anyway.
    gaps = [later - earlier for earlier, later in pairwise(times) if later > last - _RECENT]
    possible = min(injection.hi - last, max(gaps, default=0.0))
    return max(injection.lo - last, possible)


def rpo_of(comparison: Comparison, faults: Sequence[Fault]) -> Interval:
    """Returns the seconds of writes that were lost, from the first lost write to the fault that lost the last."""
    if not comparison.missing:
        return Interval.exactly(0.0)

    loss = comparison.loss
    last_lost = max(loss.attempts[seq].settled or 0.0 for seq in comparison.missing)
    open_faults = [fault for fault in faults if fault.undone is None or fault.undone >= last_lost]
    if not open_faults:
        return loss.rpo(Interval.exactly(last_lost))

    # Faults can overlap. Each one that began before a later write survived may be the cause.
    later = [loss.attempts[seq] for seq in loss.ok if loss.attempts[seq].invoked > last_lost]
    resumed = min((attempt.invoked for attempt in later), default=math.inf)
    causes = [fault for fault in open_faults if fault.start < resumed] or open_faults[:1]
    first = span(causes[0])
    last = span(causes[-1])

    # An injection can take long to confirm. It had its effect soon after the last lost write.
    latest = min(last.hi, last_lost + _REGULAR_GAP)
    return loss.rpo(Interval(first.lo, max(last.lo, latest)))


def judge_loss(objective: Clause, comparison: Comparison, rpo: Interval) -> list[Judgement]:
    """Judges the objective. Corrupt, duplicate and reordered writes get a judgement if there are any."""
    loss = comparison.loss
    value = rpo if objective.figure == "rpo" else Interval.exactly(len(loss.lost))
    verdict = objective.judge(value)

    total = f"of {loss.acknowledged} acknowledged writes"
    reason = f"{len(loss.lost)} {total} are missing on {comparison.source}"
    if loss.lost and rpo.bounded:
        reason += f", an RPO of {rpo.lo:.2f} to {rpo.hi:.2f} s"
    elif loss.lost:
        reason += f", including the first, so the RPO is {rpo.lo:.2f} s or more"

    if verdict is Verdict.INCONCLUSIVE:
        remedy = "raise rate=…" if value.bounded else "write longer before the fault"
        reason += f", which may or may not meet {objective}; remedy: {remedy}"
    judgements = [Judgement(objective, value, verdict, reason)]

    altered = len({*loss.corrupt, *loss.duplicate})
    if altered:
        reason = (
            f"{len(loss.corrupt)} {total} have another value on {comparison.source}, "
            f"and {len(loss.duplicate)} are stored more than once"
        )
        if loss.duplicate:
            reason += f'; if clients tolerate that, add "{DUPLICATES}" to allow=[…]'
        count = Interval.exactly(altered)
        judgements.append(Judgement(NO_CORRUPTION, count, Verdict.FAILED, reason))

    if comparison.reordered:
        reason = (
            f"{len(comparison.reordered)} {total} were delivered after a later one on {comparison.source}; "
            f'if clients tolerate that, add "{REORDERING}" to allow=[…]'
        )
        count = Interval.exactly(len(comparison.reordered))
        judgements.append(Judgement(IN_ORDER, count, Verdict.FAILED, reason))
    return judgements


def judge_outages(outages: Sequence[str]) -> list[Judgement]:
    """Returns a failed judgement if there are outages, each a description of a fault under which no write worked."""
    if not outages:
        return []
    return [Judgement(AVAILABLE, Interval.exactly(len(outages)), Verdict.FAILED, outages[0])]


def judge_member(comparison: Comparison) -> Judgement:
    """Judges whether one member holds the writes that have survived."""
    member = comparison.source
    clause = WriteCount("lost_writes", "<=", 0, f"{member} has every write")
    wrong = len({*comparison.missing, *comparison.loss.duplicate})
    count = Interval.exactly(wrong)

    reason = f"{wrong} of {comparison.loss.acknowledged} writes are missing or altered on {member}"
    return Judgement(clause, count, clause.judge(count), reason)


def enforce(judgements: Sequence[Judgement]) -> None:
    """Raises `AssertionError` if a clause is not met, and `Inconclusive` if its measurement does not decide it."""
    failures = [
        f"{judgement.reason} (objective: {judgement.clause})"
        for judgement in judgements
        if judgement.verdict is Verdict.FAILED
    ]
    if failures:
        raise ObjectiveMissed("\n".join(failures))

    for judgement in judgements:
        if judgement.verdict is not Verdict.PASSED:
            raise Inconclusive(judgement.reason)


def enforce_all(steps: Sequence[Callable[[], None]]) -> None:
    """Runs each step. Raises the first failure, or else the first `Inconclusive`, with the others as its notes."""
    errors: list[Exception] = []
    for step in steps:
        try:
            step()
        except (AssertionError, Inconclusive) as error:
            errors.append(error)

    errors.sort(key=lambda error: isinstance(error, Inconclusive))
    for other in errors[1:]:
        errors[0].add_note(str(other))
    if errors:
        raise errors[0]
