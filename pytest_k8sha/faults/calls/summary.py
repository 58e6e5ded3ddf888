"""The result of a search as a table and as text."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.faults.calls.search import Faults, dependencies, describe

if TYPE_CHECKING:
    from pytest_k8sha.faults.calls.fault import Dependency
    from pytest_k8sha.faults.calls.findings import Findings
    from pytest_k8sha.faults.calls.search import Run

Replay = Callable[[Faults], str]
"""Returns the command that replays the faults."""


def rows(findings: Findings) -> list[dict[str, str]]:
    """Returns a row for each dependency: how it is needed, which faults fail the test, its timeout and its attempts."""
    return [_row(findings, dependency) for dependency in findings.dependencies]


def _row(findings: Findings, dependency: Dependency) -> dict[str, str]:
    runs = findings.runs_of(dependency)
    failing = dict.fromkeys(run.faults[-1].action for run in runs if run.failed)

    attempts = []
    for run in runs:
        chain = findings.attempts(run)
        if chain:
            _, count = chain[0]  # that of the faulty call itself
            attempts.append(count)

    need: str = findings.need(dependency) or "unknown"
    if need == "required" and max(attempts, default=1) > 1:
        need = "required (retried, no fallback)"
    elif need == "fallback":
        need = _describe_fallback(findings, dependency)

    return {
        "call": str(dependency),
        "dependency": need,
        "test fails on": ", ".join(failing) or "-",
        "timeout": _timeout_cell(findings, runs),
        "attempts": str(max(attempts, default="-")),
    }


def _describe_fallback(findings: Findings, dependency: Dependency) -> str:
    """Names the calls that replace this one, or else those that it replaces."""
    chains = [dependencies(run.faults) for run in findings.smallest_sets()]

    after = [keys[keys.index(dependency) + 1].target for keys in chains if dependency in keys[:-1]]
    if after:
        return f"falls back to {', '.join(dict.fromkeys(after))}"

    before = [keys[-2].target for keys in chains if dependency == keys[-1]]
    return f"fallback for {', '.join(before)}"


def _timeout_cell(findings: Findings, runs: Sequence[Run]) -> str:
    hangs = [run for run in runs if run.faults[-1].action == "hang"]
    if not hangs:
        return "-"

    timeouts = [run.timeout for run in hangs if run.timeout is not None]
    if timeouts:
        return f"{max(timeouts):.1f} s"
    return _waited(findings, hangs[0])


def _waited(findings: Findings, hang: Run) -> str:
    """Returns the cell for a timeout that was not measured, with the reason if it is known."""
    if any(call.outcome == "limit" for call in hang.calls):
        return f"not seen in {findings.max_timeout:g} s"
    if not hang.timed_out:
        return "unknown"
    return "unknown: the test gave up first"


def overview(findings: Findings, replay: Replay) -> list[str]:
    """Returns the table of dependencies, the smallest sets of faults, and what was not tried."""
    lines = _aligned(rows(findings))

    sets = findings.smallest_sets()
    if sets:
        lines += ["", "Smallest sets of faults that fail the test:"]
        lines += [f"  {replay(run.faults)}" for run in sets]

    for reason, names in untried(findings).items():
        lines += ["", f"Not tried, because {reason}:"]
        lines += [f"  {name}" for name in names]
    return lines


def _aligned(table: list[dict[str, str]]) -> list[str]:
    """Returns the lines of a table, with its header."""
    if not table:
        return []

    cells = [list(table[0])] + [list(row.values()) for row in table]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in cells]


def untried(findings: Findings) -> dict[str, list[str]]:
    """Returns the faults that were not tried, by reason."""
    reasons: dict[str, list[str]] = {}
    unmade = [faults for faults, run in findings.search.results.items() if not run.had_effect]
    missed = {
        faults: "the call was not made again"
        for faults in unmade
        if not findings.need(faults[-1].dependency)
    }
    for faults, reason in (missed | findings.search.untried).items():
        reasons.setdefault(reason, []).append(describe(faults))
    return reasons
