"""The terminal's line for each objective that a test has measured."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.text import one_line

if TYPE_CHECKING:
    from pytest_k8sha.core.model import Verdict


def objective_lines(result: Mapping[str, Any]) -> Iterator[tuple[Verdict, str]]:
    """Yields the verdict and the text of each clause, for a result that is given as its record line."""
    if not result.get("timelines"):
        return

    from pytest_k8sha.reports.timeline import Timeline

    name = result["nodeid"].partition("::")[2]
    if result["check"]:
        name = f"{result['check']} {result['cluster']}".strip()

    lines = [Timeline.read(data) for data in result["timelines"]]
    objectives = [clause.text for line in lines for clause in line.objective]
    for line in lines:
        for clause in line.objective:
            text = f"{name}, {line.describe(clause)}"
            if objectives.count(clause.text) > 1:
                text += f" for {line.subject}"
            yield clause.verdict, one_line(text)
