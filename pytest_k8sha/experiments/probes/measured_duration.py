"""A duration measured by polling instead of by a probe: the time without a leader, a write or a new pod."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.objective import Clause

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition


@dataclass(frozen=True)
class MeasuredDuration:
    """The seconds from a ``fault`` until ``subject`` recovered, with the objective ``goal``.

    ``figure`` names the objective, a row of `pytest_k8sha.experiments.probes.control_plane_thresholds`;
    ``measure`` names the measurement in the check's result.
    """

    subject: str
    fault: str
    lasted: Interval
    figure: str
    goal: float
    measure: str

    @classmethod
    def until(
        cls,
        moment: ObservedTransition,
        subject: object,
        fault: str,
        figure: str,
        goal: float,
        measure: str,
    ) -> MeasuredDuration:
        """Returns the time from the fault until a transition, which may never have happened."""
        hi = math.inf if moment.hi is None else max(moment.lo, moment.hi)
        return cls(Subject(subject), fault, Interval(moment.lo, hi), figure, goal, measure)

    @property
    def clause(self) -> Clause:
        return Clause(self.figure, "<=", self.goal, f"{self.figure} <= {self.goal:g}s")

    @property
    def _code(self) -> str:
        return f"timeout:{self.figure.replace(' ', '-')}"

    def judge(
        self,
        judge: Judge,
        *,
        seen: str,
        rule: str,
        remedy: str = "",
        name: str = "",
        code: str = "",
    ) -> Verdict:
        """Reports one finding, one measurement and a timeline. Fails if even the lower bound misses the objective,
        passes if the upper bound meets it, and is otherwise inconclusive."""
        verdict = self.clause.judge(self.lasted)
        if verdict is Verdict.PASSED:
            judge.passed(self.subject, seen)
        elif verdict is Verdict.FAILED:
            judge.failed(
                self.subject,
                seen=seen,
                rule=rule,
                remedy=remedy,
                name=name,
                code=code or self._code,
            )
        else:
            reason = f"{seen}: the objective of {self.goal:g} s lies between the bounds"
            judge.inconclusive(self.subject, reason)

        if self.lasted.bounded:
            lo = round(self.lasted.lo, 2)
            hi = round(self.lasted.hi, 2)
            judge.measure(self.measure, hi, "s", lo, hi)

        judge.timelines.append(self._timeline(verdict, seen))
        return verdict

    def missed(
        self, judge: Judge, *, seen: str, rule: str, remedy: str = "", code: str = ""
    ) -> None:
        """Reports a failure before the time limit has passed. ``seen`` says why the objective can no longer be met."""
        judge.failed(self.subject, seen=seen, rule=rule, remedy=remedy, code=code or self._code)
        judge.timelines.append(self._timeline(Verdict.FAILED, seen))

    def _timeline(self, verdict: Verdict, description: str) -> dict[str, Any]:
        """Returns a timeline in the format of `pytest_k8sha.experiments.probes.summary.summary`, without latencies."""
        lo = round(self.lasted.lo, 4)
        hi = round(self.lasted.hi, 4) if math.isfinite(self.lasted.hi) else None
        window = {
            "start": [0.0, 0.0],
            "end": [lo, hi],
            "lo": lo,
            "hi": hi,
            "failures": 0,
            "said": description,
        }
        objective = {"figure": self.figure, "limit": self.goal, "unit": "s", "lo": lo, "hi": hi}
        return {
            "subject": str(self.subject),
            "seconds": 1.25 * max(self.goal, lo, hi or 0.0),
            "faults": [{"name": self.fault, "start": 0.0, "end": 0.0, "undone": None}],
            "windows": [window],
            "windows_all": 1,
            "figures": {self.figure: [lo, hi]},
            "objective": [{**objective, "verdict": str(verdict), "text": self.clause.text}],
        }
