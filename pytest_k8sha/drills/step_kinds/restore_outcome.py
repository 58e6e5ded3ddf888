"""Adds the outcome of a restore to the result of its step."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import listed

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.drills.context import StepOutcome


def with_findings(step: StepOutcome, findings: Sequence[Finding]) -> StepOutcome:
    """Returns the result of a step that has restored its objects, given the findings about whether they work."""
    skipped = [finding.subject for finding in findings if finding.verdict is Verdict.NOT_EVALUATED]
    if skipped:
        step = replace(step, details=step.details | {"not evaluated": listed(skipped)})

    for verdict in (Verdict.FAILED, Verdict.INCONCLUSIVE):
        for finding in findings:
            if finding.verdict is verdict:
                summary = f"{step.summary}; {finding.subject}: {finding.seen}"
                return replace(step, summary=summary, verdict=verdict)
    return step
