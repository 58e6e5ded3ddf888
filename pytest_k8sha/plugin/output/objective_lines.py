"""The terminal's line for each objective that a test has measured."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import one_line


def objective_lines(result: Mapping[str, Any]) -> Iterator[tuple[Verdict, str]]:
    """Yields the verdict and the text of each clause, for a result that is given as its record line."""
    if not result.get("timelines"):
        return

    from pytest_k8sha.results.html.timeline import Timeline

    name = result["nodeid"].partition("::")[2]
    if result["check"]:
        name = f"{result['check']} {result['cluster']}".strip()

    lines = [Timeline.read(data) for data in result["timelines"]]
    objectives = [clause.text for line in lines for clause in line.objective]
    for line in lines:
        # A test can read its results and assert nothing, so the outage must not go unnoticed.
        sent = sum(line.outcomes.values()) - line.lost
        failed = sent - line.outcomes.get("ok", 0)
        if failed and not (line.objective or result["check"]):
            text = f"{name}, no objective: {failed} of {sent} requests to {line.subject} failed"
            yield Verdict.NOT_EVALUATED, one_line(text)

        if line.write_pause and not line.objective:
            text = f"{name}, {line.subject}: not read back, {line.write_pause}"
            yield Verdict.NOT_EVALUATED, one_line(text)

        for clause in line.objective:
            text = f"{name}, {line.describe(clause)}"
            if objectives.count(clause.text) > 1:
                text += f" for {line.subject}"
            yield clause.verdict, one_line(text)
