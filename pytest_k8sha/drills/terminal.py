"""The result of a drill in the terminal."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.text import one_line
from pytest_k8sha.drills import drill_changes
from pytest_k8sha.drills.conclusion import describe
from pytest_k8sha.drills.report import DrillReport

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.drills.drill import Drill


def result_lines(loaded: Drill, result: DrillResult, folder: Path) -> Iterator[str]:
    """Yields the result of a drill that has just ended, and the next steps. ``folder`` has its record."""
    reason = f": {result.end.reason}" if result.end.reason else ""
    yield f"{loaded.name}: {result.verdict}{reason}"
    if result.recorded_afterwards:
        yield (
            f"  held on {result.started.date()}, recorded on {result.recorded_afterwards.date()}"
        )

    for objective in result.objectives.values():
        yield f"  {objective.verdict}: {describe(objective)}"

    for line in result.end.diagnosis_lines:
        yield f"  {line}"

    raised = [finding for finding in result.end.findings if finding.step]
    for finding in raised:
        text = one_line(f"{finding.text} ({finding.owner}, due {finding.due})")
        yield f"  finding: {text}"
    if raised and not loaded.spec.improvements:
        update = commands.command("k8sha bcp update improvements.yaml --records {}", folder)
        yield f"  to add the findings to the continuity plan: {update}"

    for leftover in result.end.leftovers:
        yield f"  remains: {leftover}"
    yield f"evidence: {commands.command('k8sha evidence pack {} --key KEY', folder)}"


def report_lines(result: DrillResult, earlier: DrillResult | None) -> Iterator[str]:
    """Yields the headline of a drill's report with its warnings, and the changes since an ``earlier`` drill."""
    content = DrillReport(result)
    yield " ".join([f"Drill {result.plan.name}. {content.headline}.", *content.warnings])
    yield from result.end.diagnosis_lines

    if earlier:
        yield f"Compared with {content.other_run(earlier)}:"
        yield from (f"  {line}" for line in drill_changes.compare(earlier, result).lines())
