"""The output of `k8sha fix`, as text and as JSON."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.text import plural
from pytest_k8sha.results.fixes import fix_plan, fix_text

if TYPE_CHECKING:
    from pytest_k8sha.results.fixes.fix_plan import FixStep, Plan
    from pytest_k8sha.results.fixes.fix_sources import SourceFolder
    from pytest_k8sha.results.model import ReportModel


def summary(plan: Plan, accepted: int) -> str:
    """Returns the closing line, which counts the fixes and the problems without one."""
    counts = [plural(len(plan.steps), "fix", "fixes"), f"{len(plan.decisions):,} without a patch"]
    if accepted:
        counts.append(f"{accepted:,} accepted and left out")
    return f"{', '.join(counts)}. Nothing was changed on a cluster."


def plan_lines(plan: Plan, notes: list[str]) -> Iterator[str]:
    """Yields the output without ``--out``: the patches, the problems without one, and the notes as comments."""
    for step in plan.steps:
        yield from fix_plan.step_lines(step)
        yield ""

    yield from fix_plan.decision_lines(plan.decisions)
    if plan.decisions:
        yield ""

    if any(change.patch_field for step in plan.steps for change in step.changes):
        yield "# With --out, each Helm release, Flux object or Argo CD Application gets one folder with its patches."

    for note in notes:
        yield f"# {note}"


def written_lines(
    plan: Plan, paths: Sequence[Path], folders: Sequence[SourceFolder], out: Path, notes: list[str]
) -> Iterator[str]:
    """Yields the output with ``--out``, where the files have the patches."""
    for step in plan.steps:
        for warning in step.warnings:
            yield f"warning: step {step.number}: {warning}"

    for path in paths:
        yield f"wrote {path}"

    for folder in folders:
        yield f"wrote {out / folder.path}/ with the patches for {folder.source}: {', '.join(folder.files)}"
        for number in folder.left_out:
            yield f"warning: it lacks step {number}: apply the others, then run the checks again"
    yield from notes


def as_json(
    plan: Plan,
    model: ReportModel,
    paths: Sequence[Path],
    folders: Sequence[SourceFolder],
    out: Path | None,
) -> dict[str, Any]:
    """Returns the plan, and what was written to ``out``, as JSON data."""
    from pytest_k8sha.results.formats.json_export import problems_as_json

    steps = [_step_as_json(step) for step in plan.steps]
    decisions = problems_as_json(plan.decisions, model)["problems"]
    written = [_folder_as_json(folder, out) for folder in folders] if out else []
    return {"fixes": steps, "decisions": decisions, "files": paths, "folders": written}


def _folder_as_json(folder: SourceFolder, out: Path) -> dict[str, Any]:
    return {
        "source": folder.source,
        "cluster": folder.target.name,
        "path": out / folder.path,
        "files": list(folder.files),
        "steps_left_out": folder.left_out,
    }


def _step_as_json(step: FixStep) -> dict[str, Any]:
    partial = [problem.id for problem in step.problems if fix_text.unresolved(problem)]
    rehearsals = {problem.id: str(problem.rehearsal.verdict) for problem in step.problems}
    changes = [{**vars(change), "command": step.target.command(change)} for change in step.changes]
    return {
        "problem": step.problem.id,
        "problems": [problem.id for problem in step.problems],
        "suggestions": [problem.id for problem in step.problems if problem.suggestion],
        "partial": partial,
        "rehearsals": rehearsals,
        "title": step.problem.title,
        "cluster": step.target.name,
        "context": step.target.context,
        "summary": step.summary,
        "warnings": step.warnings,
        "changes": changes,
    }
