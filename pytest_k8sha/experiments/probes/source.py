"""A source of samples, such as a probe or a write ledger, with its objective and the faults that it has measured."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.finding import ref_of
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.experiments.probes import summary
from pytest_k8sha.experiments.probes.objective import TIMES, Clause, Objective
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.recovery import steady
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge


class Source:
    """``samples`` returns the completed requests of a client that sends ``rate`` a second, each with ``timeout``.

    With ``stable``, the service has recovered only after that many seconds without a failure.
    """

    def __init__(
        self,
        name: str,
        samples: Callable[[], list[Sample]],
        *,
        rate: float,
        timeout: float,
        objective: Objective | None = None,
        stable: float = 0.0,
    ) -> None:
        self.name = name
        self.rate = rate
        self.timeout = timeout
        self.objective = objective
        self.stable = stable
        self.faults: list[Fault] = []
        self.unrecovered: list[Fault] = []
        """The faults that were undone before the service had recovered."""
        self.path: Path | None = None
        """The sample file; None if the samples are not kept."""
        self.digest = ""
        """SHA-256 of that file, when the probe has ended."""
        self.began = 0.0
        """The monotonic time from which samples count."""
        self.started = ""
        """The date and time of that moment, ISO 8601."""
        self.is_halted = False
        self._read_samples = samples

    def count_from(self, moment: float) -> None:
        """Ignores the samples before ``moment``, which is on the monotonic clock."""
        self.began = moment
        started = clock.wall() - timedelta(seconds=clock.now() - moment)
        self.started = started.isoformat(timespec="milliseconds")

    def halt(self) -> None:
        """Notes that no more requests are sent, so that nothing waits for them."""
        self.is_halted = True

    def samples(self) -> list[Sample]:
        """Returns the samples that count."""
        return [s for s in self._read_samples() if (s.sent or s.scheduled) >= self.began]

    def outage(self) -> Outage:
        """Returns the analysis of the samples so far."""
        return Outage(
            sorted(self.samples(), key=lambda sample: sample.k),
            tuple(self.faults),
            self.objective,
            began=self.began,
            unrecovered=tuple(self.unrecovered),
            stable=self.stable,
        )

    def steady_until(self, since: float) -> float:
        """Returns when the latest success was sent, if the requests after ``since`` show a recovery; otherwise minus
        infinity. Times are on the monotonic clock."""
        # Incomplete samples prevent a pass, and a longer wait would not change that.
        outage = replace(self.outage(), broken="")
        successes = steady(outage.samples, since, stable=self.stable)

        # Intermittent failures before `since` call for a longer run, without which a recovery has no upper bound.
        if not successes or not all(outage.recovery_of(f).bounded for f in outage.faults):
            return -math.inf
        return successes[-1].sent

    @property
    def time_limits(self) -> list[Clause]:
        """The clauses of the objective that limit the downtime or the recovery."""
        clauses = self.objective.clauses if self.objective else ()
        return [clause for clause in clauses if clause.figure in TIMES]

    def has_missed_a_limit(self) -> bool:
        """Returns whether a time limit of the objective is exceeded, which no later request can change."""
        outage = self.outage().without_overload
        for clause in self.time_limits:
            if clause.figure == "recovery" and not outage.faults:
                continue
            if clause.judge(outage.figure(clause)) is Verdict.FAILED:
                return True
        return False

    def describe_latest(self) -> str:
        """Describes the last second of requests, for a service that does not answer steadily."""
        sent = [s for s in self.samples() if s.outcome is not RequestOutcome.MISSED]
        latest = sent[-math.ceil(self.rate) :]
        failures = [sample for sample in latest if sample.failed]
        if failures:
            last = failures[-1]
            cause = f"{last.outcome} ({last.detail})" if last.detail else last.outcome
            return f"{len(failures)} of the last {len(latest)} requests failed: {cause}"

        failed = sum(sample.failed for sample in sent)
        if failed:
            return f"{failed} of {len(sent)} requests failed, and too few have succeeded since"
        return f"only {len(sent)} requests were sent and have completed"

    def judge(
        self, judge: Judge, subject: object = "", *, name: str = "", about: object = None
    ) -> None:
        """Reports the findings and measurements for the probe's objective, and the timeline. ``subject``, ``name`` and
        ``about`` are as for `Judge.failed`; the subject defaults to the target.

        Raises `UsageError` if the probe has no objective.
        """
        subject = subject or ObjectRef.for_name(self.name)
        summary.report(
            self, self.outage(), judge, str(subject), name=name, about=about or ref_of(subject)
        )
