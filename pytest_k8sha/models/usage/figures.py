"""Turns what was measured, and what could not be, into findings."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding

if TYPE_CHECKING:
    from pytest_k8sha.clusters.usage.model import Days
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.usage.history import UsageHistory

SAMPLE = "one sample"


@dataclass(slots=True)
class Figure:
    """How much of one limit an object uses. ``code`` is the cause code, and ``seen`` gives both amounts in words."""

    ref: ObjectRef
    code: str
    used: float
    limit: float
    seen: str
    _: KW_ONLY
    remedy: str
    threshold: float = 0.9
    basis: str = SAMPLE
    daily: Days = ()
    """The peak of each day, in the unit of ``used``."""
    has_fixed_limit: bool = True
    """False if the limit depends on which nodes exist."""
    forecast: bool = True
    is_volatile: bool = False
    may_be_intended: bool = False
    """Whether it counts only if an earlier run saw another value."""
    mitigation: str = ""
    """Why the figure may be harmless, which makes its finding a suggestion."""

    @property
    def share(self) -> float:
        return self.used / self.limit


@dataclass(frozen=True)
class Gap:
    """What could not be measured: the figures of one object, or all whose cause code starts with one of ``codes``."""

    subject: ObjectRef | str
    reason: str
    codes: tuple[str, ...] = ()
    reason_code: str = ""


Observation = Figure | Gap | Finding


def judge_usage(
    observations: Iterable[Observation],
    history: UsageHistory,
    judge: Judge,
    *,
    is_partial: bool = False,
) -> None:
    """Records the findings, and the table of figures. ``is_partial`` is that of `UsageHistory.assess`."""
    figures: list[Figure] = []
    gaps: list[Gap] = []
    failure = "an error ended the check"
    try:
        for observation in observations:
            if isinstance(observation, Figure):
                figures.append(observation)
            elif isinstance(observation, Gap):
                gaps.append(observation)
            else:
                judge.add([observation])
        failure = ""
    finally:
        # An error must cost neither the figures so far nor those of earlier runs.
        _judge_figures(figures, history, judge, is_partial=is_partial)
        _record(gaps, failure, history, judge)


def _judge_figures(
    figures: list[Figure], history: UsageHistory, judge: Judge, *, is_partial: bool
) -> None:
    """Fails each figure that is reported. An object passes once, with its highest figure."""
    judged: set[str] = set()
    for figure in sorted(figures, key=lambda figure: -figure.share):
        subject = str(figure.ref)
        if figure.may_be_intended and not history.knows(subject, figure.code):
            continue

        assessment = history.assess(
            subject,
            figure.code,
            figure.share,
            figure.threshold,
            basis=figure.basis,
            limit=figure.limit if figure.has_fixed_limit else 0,
            forecast=figure.forecast,
            daily=tuple(value and value / figure.limit for value in figure.daily),
            is_volatile=figure.is_volatile,
            is_partial=is_partial,
        )
        seen = f"{figure.seen} ({figure.share * 100:.0f} %, {figure.basis}){assessment.note}"
        if assessment.is_reported:
            judge.failed(
                figure.ref,
                f"{seen}; {figure.mitigation}" if figure.mitigation else seen,
                code=figure.code,
                remedy=figure.remedy,
                suggestion=bool(figure.mitigation),
            )
        elif subject not in judged:
            judge.passed(figure.ref, seen)
        judged.add(subject)


def _record(gaps: list[Gap], failure: str, history: UsageHistory, judge: Judge) -> None:
    for gap in gaps:
        judge.skipped(gap.subject, gap.reason, code=gap.reason_code)

    by_subject = {str(gap.subject): gap.reason for gap in gaps}
    general = [gap for gap in gaps if gap.codes]

    def why_missing(subject: str, code: str) -> str:
        for gap in general:
            if code.startswith(gap.codes):
                return gap.reason
        return by_subject.get(subject, failure)

    history.record(judge, why_missing)


def size(amount: float) -> str:
    """Formats bytes as a quantity, such as ``1.5Gi``."""
    if amount >= 2**30:
        return f"{round(amount / 2**30, 1):g}Gi"
    return f"{amount / 2**20:.0f}Mi"


def cores(amount: float) -> str:
    return f"{amount * 1000:.0f}m"
