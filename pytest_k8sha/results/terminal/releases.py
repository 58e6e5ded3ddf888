"""The steps of each tested release, and what is only listed about it. The checks record both as tables."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.results.shared_values import shared
from pytest_k8sha.results.terminal.screen import wrap

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

STEPS = "release steps"
NOTES = "release notes"
ALL = "all"
"""In place of a release, for a note that is about every one."""
FINDING_ROWS = 10
"""The finding of a release ends with its cause, such as Helm's message or the log of a hook."""


@shared
def were_tested(model: ReportModel) -> bool:
    return any(result.tables.get(STEPS) for result in model.results)


def finding_rows(model: ReportModel, default: int) -> int:
    """Returns how many rows of the terminal one finding may take."""
    return FINDING_ROWS if were_tested(model) else default


def notice(model: ReportModel) -> str:
    """Returns what limits the results of all releases, such as simulated nodes; empty if nothing does."""
    for result in model.results:
        for row in result.tables.get(NOTES, ()):
            if row.get("release") == ALL:
                where = f"{result.cluster}: " if model.has_several_clusters else ""
                return f"{where}{row.get('note')}"
    return ""


def lines(model: ReportModel) -> list[str]:
    """Returns a paragraph for each release; nothing for a run without releases."""
    output = []
    for result in model.results:
        steps = grouped((row.get("release"), row) for row in result.tables.get(STEPS, ()))
        notes = grouped(
            (row.get("release"), str(row.get("note"))) for row in result.tables.get(NOTES, ())
        )
        where = f", on {result.cluster}" if model.has_several_clusters else ""

        for release, rows in steps.items():
            output += wrap(f"{release}{where}")
            for text in (*_by_result(rows), *notes.get(release, ())):
                output += wrap(text, "  - ")

        if steps:
            output.append("")
    return output


def _by_result(rows: list[dict[str, Any]]) -> list[str]:
    steps = grouped((str(row.get("result")), str(row.get("step"))) for row in rows)
    return [f"{result.capitalize()}: {', '.join(names)}." for result, names in steps.items()]
