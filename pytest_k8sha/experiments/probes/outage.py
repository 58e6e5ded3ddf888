"""The analysis of a probe's samples: downtime windows, metrics with error bars, and verdicts.

Each metric is an `Interval`, because the samples only bound it. A clause such as ``longest <= 5s`` passes for
[3.9, 4.1], fails for [5.2, 5.4], and is inconclusive for [4.9, 5.1].

Two doubts make a verdict inconclusive. A pass needs evidence: a probe that ran to its end, a request after each
fault, and enough samples. A failure must be the fault's own: it does not count if the errors before the fault
(`SteadyErrors`) or the load of this machine explain it.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import groupby

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.experiments.probes import machine_load
from pytest_k8sha.experiments.probes.interval import Interval, worst
from pytest_k8sha.experiments.probes.objective import TIMES, Clause, Objective
from pytest_k8sha.experiments.probes.recovery import STEADY_COUNT, STEADY_SECONDS, steady
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample, as_missed
from pytest_k8sha.experiments.probes.windows import Course, Window, blind, course, quantile

MISSED_ALLOWED = 0.1
"""If a larger share of the samples was missed, rates and percentiles are inconclusive."""

LEAST = STEADY_COUNT
"""The minimum number of requests for "no errors" to be meaningful. A probe that waited for a steady state has sent that
many, whatever its rate."""

MIN_REQUESTS = 30
"""The minimum number of baseline requests. The chance that they all miss one faulty replica is 1 in 190,000 with three
replicas, and 1 in 55 with eight."""
WINDOW = 100
"""The number of requests just before a fault that form its baseline; earlier errors were transient."""
SIGNIFICANCE = 0.001
"""The baseline explains the errors after a fault unless their p-value is below this."""


@dataclass
class Fault:
    """A fault on the clock of the samples. The injection lies within [``start``, ``end``].

    ``undone`` is when the fault was undone; None if that was not marked. ``has_failed`` says that an error ended the
    injection, so the fault may not have happened. Without ``is_injected``, it stands for changes at unknown times.
    """

    name: str
    start: float
    end: float | None = None
    undone: float | None = None
    has_failed: bool = False
    is_injected: bool = True


def span(fault: Fault) -> Interval:
    """Returns the interval in which a fault was injected."""
    return Interval(fault.start, fault.end or fault.start)


@dataclass(frozen=True)
class SteadyErrors:
    """A baseline, before a fault, in which ``failed`` of ``sent`` requests failed. ``detail`` is of the last one."""

    sent: int
    failed: int
    detail: str

    @classmethod
    def before(cls, samples: Sequence[Sample], moment: float) -> SteadyErrors | None:
        """Returns the errors among the last requests that completed before ``moment``; None if there are none."""
        earlier = [s for s in samples if s.outcome is not RequestOutcome.MISSED and s.done < moment]
        baseline = earlier[-WINDOW:]
        failures = [sample for sample in baseline if not sample.ok]
        if not failures:
            return None
        return cls(len(baseline), len(failures), failures[-1].detail or str(failures[-1].outcome))

    def explain(self, samples: Sequence[Sample]) -> bool:
        """Returns whether the baseline errors explain the failures in ``samples``: both their share and their longest
        run, since a short outage hardly raises the share in a long trial."""
        results = [sample.ok for sample in samples if sample.outcome is not RequestOutcome.MISSED]
        longest_run = max((len(list(group)) for ok, group in groupby(results) if not ok), default=0)
        by_share = self._p_value(len(results), results.count(False))
        # The run could have begun at any sample, so its chance is multiplied by their number.
        by_run = self._p_value(longest_run, longest_run) * max(len(results), 1)
        return min(by_share, by_run) >= SIGNIFICANCE

    def _p_value(self, sent: int, failed: int) -> float:
        """Fisher's exact test, one-sided: the chance of so few failures in the baseline at an unchanged rate."""
        total = self.sent + sent
        failures = self.failed + failed
        combinations = sum(
            math.comb(failures, n) * math.comb(total - failures, self.sent - n)
            for n in range(self.failed + 1)
        )
        return combinations / math.comb(total, self.sent)

    def __str__(self) -> str:
        return f"{self.failed} of {self.sent} requests failed before the fault ({self.detail})"


@dataclass(frozen=True)
class Judgement:
    """One clause of an objective with its measured value, in seconds or as a fraction of 1."""

    clause: Clause
    value: Interval
    verdict: Verdict
    reason: str = ""
    """Why the verdict is inconclusive, if the interval alone does not explain it."""

    @property
    def shown(self) -> Interval:
        """The value in the unit of the clause: seconds or percent."""
        factor = 100 if self.clause.unit == "%" else 1
        return Interval(self.value.lo * factor, self.value.hi * factor)

    def __str__(self) -> str:
        shown = self.shown
        figure = f"{self.clause.figure} in {shown} {self.clause.unit}"
        if math.isinf(shown.lo):
            figure = f"{self.clause.figure} is unbounded, because too many requests got no response"
        elif shown.width == 0:
            figure = f"{self.clause.figure} {shown.lo:.4g} {self.clause.unit}"

        return f"{figure}, wanted {self.clause.text}" + (f": {self.reason}" if self.reason else "")


@dataclass
class Outage:
    """Metrics computed from the samples alone. Times are in seconds; rates are fractions of 1.

    ``broken`` says why the probe ended early. What followed is then unknown, and no clause passes.
    """

    samples: Sequence[Sample]
    faults: Sequence[Fault] = ()
    objective: Objective | None = None
    broken: str = ""
    began: float = 0.0
    """The monotonic time that the times in a report are relative to."""
    relayed: bool = False
    """Whether a relay sent the requests, which adds an unknown delay to each latency."""
    unseen: str = ""
    """What may fail for users while every sample succeeds (`experiments.probes.target.Target.blind_spot`)."""
    has_baseline: bool = False
    """Whether a baseline was measured before the first fault. If so, existing errors do not fail a clause."""
    unrecovered: Sequence[Fault] = ()
    """The faults that were undone before the service had recovered. The outage then has no known length."""
    stable: float = 0.0
    """The least seconds without a failure that show a recovery (see `experiments.probes.recovery.steady`)."""
    load: float = 0.0
    """The highest number of runnable processes for each CPU of this machine during the requests."""
    on_verdict: Callable[[], None] | None = field(default=None, repr=False, compare=False)
    """Called when `verdict` evaluates the probe's own objective."""

    @cached_property
    def steady_errors(self) -> SteadyErrors | None:
        """The errors in the baseline; None if there are no errors, no baseline or no fault."""
        if not (self.has_baseline and self.faults):
            return None
        return SteadyErrors.before(self.samples, min(fault.start for fault in self.faults))

    @property
    def has_only_steady_errors(self) -> bool:
        """Whether requests failed before the fault, and no more of them since."""
        return bool(self.steady_errors and self.steady_errors.explain(self.counted.samples))

    @cached_property
    def without_overload(self) -> Outage:
        """The analysis in which the timeouts that this machine's load can explain count as missed."""
        injected = [fault for fault in self.faults if fault.is_injected]
        injections = [time for f in injected for time in (f.start, f.end, f.undone) if time]
        explained = machine_load.explained_timeouts(self.failures, self.load, injections)
        samples = as_missed(self.samples, {s.k for s in explained}, "this machine was overloaded")
        return replace(self, samples=samples, load=0.0) if explained else self

    @property
    def overload(self) -> str:
        """Describes the timeouts that this machine's load can explain; empty if there are none."""
        count = self.failed - self.without_overload.failed
        if not count:
            return ""
        return (
            f"{plural(count, 'request')} timed out, which {self.load:.0f} processes for each CPU of this machine can "
            f"explain; {machine_load.REMEDY}"
        )

    @cached_property
    def _course(self) -> Course:
        return course(self.samples)

    @property
    def windows(self) -> tuple[Window, ...]:
        """The periods without a success. Each flap is a separate window."""
        return self._course.windows

    @cached_property
    def longest(self) -> Interval:
        """The longest downtime in seconds, including an outage that may have fallen between two samples."""
        return self._unless_broken(self._course.longest)

    @cached_property
    def total(self) -> Interval:
        """The total downtime in seconds."""
        return self._unless_broken(self._course.total)

    @cached_property
    def outcomes(self) -> Counter[RequestOutcome]:
        return Counter(sample.outcome for sample in self.samples)

    @cached_property
    def instances(self) -> Counter[str]:
        """The number of successes per instance, for responses that name their instance."""
        return Counter(sample.instance for sample in self.samples if sample.ok and sample.instance)

    @property
    def missed(self) -> int:
        """The number of samples that this machine did not send in time. They are neither successes nor failures."""
        return self.outcomes[RequestOutcome.MISSED]

    @property
    def sent(self) -> int:
        return len(self.samples) - self.missed

    @property
    def failed(self) -> int:
        return self.sent - self.outcomes[RequestOutcome.OK]

    @property
    def failures(self) -> list[Sample]:
        """The requests that failed."""
        return [sample for sample in self.samples if sample.failed]

    @property
    def never_up(self) -> bool:
        """Whether no request succeeded, so that no outage can be measured."""
        return not self.outcomes[RequestOutcome.OK]

    @cached_property
    def counted(self) -> Outage:
        """The samples used for rates and percentiles: those from the first fault on, if one was marked. The healthy
        period before it would only dilute the errors."""
        since = min((fault.start for fault in self.faults), default=-math.inf)
        return Outage([s for s in self.samples if (s.done or s.scheduled) >= since])

    @cached_property
    def error_rate(self) -> Interval:
        """The share of the requests sent that failed; [0, 1] when none was sent (see `counted`)."""
        counted = self.counted
        if counted.sent:
            return Interval.exactly(counted.failed / counted.sent)
        return Interval(0.0, 1.0)

    @cached_property
    def availability(self) -> Interval:
        """The share of the requests sent that succeeded; [0, 1] when none was sent (see `counted`)."""
        return Interval(1 - self.error_rate.hi, 1 - self.error_rate.lo)

    @cached_property
    def _latencies(self) -> tuple[list[float], list[float]]:
        """The sorted lower bounds and upper bounds of the latencies, in seconds."""
        sent = [
            sample for sample in self.counted.samples if sample.outcome is not RequestOutcome.MISSED
        ]
        # A request that failed was never answered, however quickly it was refused.
        failed = [math.inf for sample in sent if not sample.ok]
        lower = [0.0 if self.relayed else sample.done - sample.sent for sample in sent if sample.ok]
        upper = [sample.done - sample.scheduled for sample in sent if sample.ok]
        return sorted(lower + failed), sorted(upper + failed)

    def latency(self, share: float) -> Interval:
        """Returns the seconds within which ``share`` (such as 0.99) of the requests succeeded (see `counted`).

        The lower bound counts from when a request was sent, the upper one from when it was scheduled. Infinite if more
        than 1 - ``share`` of the requests failed.
        """
        if not 0 < share < 1:
            raise UsageError(
                "the share of requests must be between 0 and 1", value=share, remedy="latency(0.99)"
            )

        lower, upper = self._latencies
        if not lower:
            return Interval(0.0, math.inf)

        return Interval(quantile(lower, share), quantile(upper, share))

    @property
    def budget_used(self) -> Interval | None:
        """The fraction of the error budget that was used; None if the objective defines no budget.

        The budget is the share of requests that ``availability`` or ``error_rate`` allows to fail.
        """
        budget = self.objective.budget if self.objective else None
        if budget is None:
            return None
        if budget == 0:
            if self.error_rate.hi == 0:
                return Interval.exactly(0.0)
            return Interval(1.0, math.inf)
        return self.error_rate / budget

    @cached_property
    def recovery(self) -> Interval | None:
        """The longest recovery of all faults (see `recovery_of`); None where no fault was marked."""
        recoveries = [self.recovery_of(fault) for fault in self.faults]
        return self._unless_broken(worst(recoveries)) if recoveries else None

    def recovery_of(self, fault: Fault) -> Interval:
        """Returns the seconds from a fault until the service had recovered.

        With s = sent and d = done: [s(last failure) - inject_end, d(first OK after it) - inject_start]. Every failure
        until the next fault is attributed to this one, since effects may be delayed. A fault that comes before the
        service has recovered does not restart the clock. Without a failure, the first OK after the fault bounds an
        outage that may have been missed. Unbounded until the successes are steady. If missed samples left a gap of
        `STEADY_SECONDS`, a failure may have lasted to its end, and the upper bound counts from there.
        """
        successes = self._successes_after(fault)
        recovered = min((sample.sent for sample in successes), default=math.inf)

        failures = [sample.sent for sample in self.failures if sample.sent < recovered]
        lo = 0.0
        if failures and fault.end is not None:
            lo = max(0.0, max(failures) - fault.end)
        if self.broken or not successes:
            return Interval(lo, math.inf)

        first_answer = min(sample.done for sample in successes)
        return Interval(lo, max(lo, first_answer - fault.start))

    def before(self, moment: float) -> list[Sample]:
        """Returns the samples that show the service before a fault at ``moment``.

        The fault may have broken a request that was in flight. One that had already hung for `STEADY_SECONDS` shows an
        earlier outage.

        :meta private:
        """

        def is_broken_by_fault(sample: Sample) -> bool:
            return sample.failed and moment - STEADY_SECONDS < sample.sent and moment < sample.done

        earlier = [s for s in self.samples if (s.sent or s.scheduled) <= moment]
        return [sample for sample in earlier if not is_broken_by_fault(sample)]

    def _successes_after(self, fault: Fault) -> list[Sample]:
        """Returns the successes from the recovery from a fault on; empty if there was none."""
        for until in sorted(other.start for other in self.faults if other.start > fault.start):
            successes = steady(self.before(until), fault.start, stable=self.stable)
            if successes:
                return successes

            if not any(fault.start <= sample.sent < until for sample in self.failures):
                gap = blind(self.samples, STEADY_SECONDS, fault.start, until)
                return [s for s in self.samples if s.ok and s.sent > max(fault.start, gap)]

        return steady(self.samples, fault.start, stable=self.stable)

    def figure(self, clause: Clause) -> Interval:
        """Returns the metric that a clause limits. Raises `UsageError` for recovery if no fault was marked."""
        if clause.share is not None:
            return self.latency(clause.share)
        match clause.figure:
            case "error_rate":
                return self.error_rate
            case "availability":
                return self.availability
            case "downtime":
                return self.total
            case "longest":
                return self.longest

        if self.recovery is None:
            problem = "an objective for recovery needs a fault to recover from"
            raise UsageError(problem, value=clause.text, remedy="mark it: with probe.fault('…'):")
        return self.recovery

    def judgements(self, objective: str | Objective | None = None) -> list[Judgement]:
        """Evaluates each clause of the given objective, or of the probe's own.

        Raises `UsageError` if there is no objective, or it is invalid.
        """
        applied = (
            Objective.parse(objective)
            if isinstance(objective, str)
            else objective or self.objective
        )
        if applied is None:
            raise UsageError(
                "there is no objective to evaluate", remedy="give one, such as 'downtime <= 5s'"
            )
        return [self._judge(clause) for clause in applied.clauses]

    def verdict(self, objective: str | Objective | None = None) -> Verdict:
        """Returns failed if any clause fails, passed if all pass, and otherwise inconclusive."""
        if self.on_verdict and objective is None:
            self.on_verdict()

        verdicts = {judgement.verdict for judgement in self.judgements(objective)}
        if Verdict.FAILED in verdicts:
            return Verdict.FAILED
        if verdicts == {Verdict.PASSED}:
            return Verdict.PASSED
        return Verdict.INCONCLUSIVE

    def _judge(self, clause: Clause) -> Judgement:
        """Evaluates one clause, and makes its verdict inconclusive for the doubts that the module describes."""
        judgement = self._judge_samples(clause)
        if judgement.verdict is not Verdict.FAILED or not self.overload:
            return judgement

        if self.without_overload.verdict(Objective((clause,))) is Verdict.FAILED:
            return judgement
        return replace(judgement, verdict=Verdict.INCONCLUSIVE, reason=self.overload)

    def _judge_samples(self, clause: Clause) -> Judgement:
        value = self.figure(clause)
        if self.never_up:
            reason = "the target never answered, so no outage can be measured"
            return Judgement(clause, value, Verdict.INCONCLUSIVE, reason)

        for fault in self.unrecovered:
            failure = self._failure_under(fault, clause)
            if failure:
                return failure

        verdict = clause.judge(value)
        reason = ""
        if verdict is Verdict.PASSED:
            reason = self.broken or self._unmeasured_fault() or self._too_few(clause)
            verdict = Verdict.INCONCLUSIVE if reason else verdict
        elif verdict is Verdict.INCONCLUSIVE and self.broken:
            reason = self.broken
        elif self.steady_errors:
            # Errors that never end have no time of recovery.
            if clause.figure == "recovery" or self.has_only_steady_errors:
                verdict = Verdict.INCONCLUSIVE
                reason = f"{self.steady_errors}, so the fault's own effect is unknown"
            else:
                reason = f"{self.steady_errors}, too few to explain it"

        return Judgement(clause, value, verdict, reason)

    def _failure_under(self, fault: Fault, clause: Clause) -> Judgement | None:
        """Returns how a clause has failed under a fault from which the service did not recover; None if it has not."""
        undone = fault.undone or math.inf
        during = Outage([s for s in self.samples if fault.start <= s.scheduled <= undone])
        if not during.failed or self.broken:
            return None  # the probe has failed, not the service

        if clause.figure in TIMES:
            reason = (
                f"it had not recovered {undone - fault.start:.1f} s after the fault ({fault.name})"
            )
            return Judgement(clause, self.figure(clause), Verdict.FAILED, reason)

        # The successes after the undo would dilute a rate.
        value = during.figure(clause)
        if clause.judge(value) is Verdict.FAILED:
            return Judgement(clause, value, Verdict.FAILED)
        return None

    def _unmeasured_fault(self) -> str:
        """Describes a fault whose injection failed, or that no request followed; empty if there is none."""
        for fault in self.faults:
            if fault.has_failed:
                return f"an error ended the injection of the fault ({fault.name}), so it may not have happened"

        last = max(
            (s.sent for s in self.samples if s.outcome is not RequestOutcome.MISSED),
            default=-math.inf,
        )
        names = [f.name for f in self.faults if last < (f.start if f.end is None else f.end)]
        if not names:
            return ""
        return f"no request was sent after the fault {names[0]}: call await_recovery before the probe ends"

    def _too_few(self, clause: Clause) -> str:
        """Returns why there are too few samples to pass a rate or a percentile; empty if there are enough."""
        if clause.share is not None:
            allowed_share = 1 - clause.share
        elif clause.unit == "%" and self.unseen:
            return self.unseen
        elif clause.unit == "%":
            allowed_share = 1 - clause.limit if clause.figure == "availability" else clause.limit
        else:
            return ""

        counted = self.counted
        if counted.missed > MISSED_ALLOWED * len(counted.samples):
            return f"{counted.missed} of {len(counted.samples)} samples were missed: this machine could not keep up"

        if self._has_gap_since_fault():
            # A fault's errors are concentrated in time, and may have fallen into this gap. So the clause must also
            # pass if every missed sample had failed.
            worst_case = [
                s._replace(outcome=RequestOutcome.TIMEOUT)
                if s.outcome is RequestOutcome.MISSED
                else s
                for s in counted.samples
            ]
            if clause.judge(Outage(worst_case).figure(clause)) is not Verdict.PASSED:
                return (
                    f"{counted.missed} samples were missed, {STEADY_SECONDS:g} s or more of them in a row, and errors "
                    "may have occurred in that gap"
                )

        # A limit of 1 % takes 100 requests to verify. 1e-9 absorbs floating-point noise.
        needed = math.ceil(1 / allowed_share - 1e-9) if allowed_share > 0 else LEAST
        if counted.sent < needed:
            return f"{counted.sent} requests are too few to verify it; at least {needed} are needed"
        return ""

    def _has_gap_since_fault(self) -> bool:
        """Returns whether samples were missed for `STEADY_SECONDS` in a row after the first fault began."""
        if not self.faults:
            return False
        first_fault_at = min(fault.start for fault in self.faults)
        return math.isfinite(blind(self.samples, STEADY_SECONDS, first_fault_at))

    def _unless_broken(self, value: Interval) -> Interval:
        """Returns a duration, without its upper bound if the probe ended early, or an undo ended the outage."""
        return Interval(value.lo, math.inf) if self.broken or self.unrecovered else value
