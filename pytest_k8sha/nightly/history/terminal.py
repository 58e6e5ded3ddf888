"""The history in the terminal: on one screen, or with every list and table."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.text import one_line, plural
from pytest_k8sha.nightly.history import text
from pytest_k8sha.results.terminal.overview import ROWS
from pytest_k8sha.results.terminal.screen import ScreenSection, cut, fit, listing

if TYPE_CHECKING:
    from pytest_k8sha.nightly.history.fault_table.commands import Command
    from pytest_k8sha.nightly.history.fault_table.table import Cell, FaultTable
    from pytest_k8sha.nightly.history.model import History


SERVICES = 20
"""The maximum rows of the table of service by fault with ``--details``."""
_Section = tuple[str, list[str]]
"""A sentence and the list that follows it. Either may be empty."""


class Table(NamedTuple):
    """A table, which the command fits to the width of the terminal."""

    columns: list[str]
    rows: list[list[object]]


def screen(result: History, command: str) -> list[str]:
    """Returns as much as fits one screen. ``command`` prints the details."""
    sections: list[_Section] = [(line, []) for line in _opening(result)]
    sections.append((_team_counts(result), []))
    sections += _changes(result)
    sections.append((_fault_counts(result.faults), []))
    sections.append(("", _warnings(result)))

    parts = []
    for heading, entries in sections:
        heading_lines = [cut(heading, 2)] if heading else []
        parts.append(ScreenSection([(-1, heading_lines)]))
        parts.append(listing(entries, command))
    parts.append(ScreenSection([(-1, [f"details: {command}"])]))

    return fit(parts, ROWS - 2)


def details(result: History) -> Iterator[str | Table]:
    """Yields every list, the open problems by team, and the table of service by fault."""
    lines = _opening(result)
    for heading, entries in _changes(result):
        lines += [heading, *entries]
    lines += _warnings(result)

    yield from (one_line(line) for line in lines if line)
    if result.open:
        yield _teams(result)
    yield from _faults(result.faults)


def _opening(result: History) -> list[str]:
    """Returns the first lines of the output: the headline, the warnings, and the problems by state."""
    headline = f"{text.headline(result)}. {text.period(result)}"
    return [headline, *text.warnings(result), text.states(result)]


def _warnings(result: History) -> list[str]:
    return [f"warning: {note}" for note in result.notes]


def _team_counts(result: History) -> str:
    """Returns the number of open problems of each team. Empty unless there are several teams."""
    counts = Counter(text.team(case.team) for case in result.open)
    if len(counts) < 2:
        return ""
    return "By team: " + ", ".join(f"{team} {count:,}" for team, count in counts.most_common())


def _teams(result: History) -> Table:
    """Returns the table of open problems by team and severity."""
    rows: list[list[object]] = [
        [one_line(team), *counts] for team, counts in text.open_by_team(result)
    ]
    headings = [severity or "unrated" for severity in result.severities]
    return Table(["team", "open", *headings], rows)


def _changes(result: History) -> Iterator[_Section]:
    """Yields what changed in the last night, and the exceptions that expire."""
    if result.nights:
        new = [f"new: {case.title} ({text.place(case)})" for case in result.new]
        yield text.changes(result), new

        worse = [case for case in result.open if case.state == "worse"]
        yield "", [f"worse: {case.title} ({case.reason})" for case in worse]

        fixed = [
            f"{case.state}: {case.title} ({text.place(case)}; {text.duration(case)})"
            for case in result.fixed
        ]
        yield "", fixed
        yield text.time_to_fix(result.fix_times()[0]), []

    if result.exceptions_file:
        count = plural(len(result.expiring), "exception")
        period = plural(result.expiry_days, "day")
        entries = []
        for entry in result.expiring:
            entries.append(f"{entry.label}: {entry.rule.label} ({entry.rule.owner or 'no owner'})")
        yield f"{count} expired or expiring within {period} ({result.exceptions_file}).", entries


def _fault_counts(table: FaultTable) -> str:
    """Returns a sentence that counts the services that survived a real fault, and those that failed in one."""
    if not table.rows:
        return "No record names a workload, so there is no table of service by fault."

    services: Counter[str] = Counter()
    for row in table.rows:
        services.update({cell.state for cell in row.cells})

    survived = f"{services['proved']:,} of {len(table.rows):,} services survived one"
    return f"Real faults: {survived}, and {services['failed']:,} failed in one."


def _faults(table: FaultTable) -> Iterator[str | Table]:
    """Yields the table of service by fault. Its cells refer to runs as (r1) and to commands as [1], which follow it."""
    yield _fault_counts(table)
    numbers = table.commands(SERVICES)
    runs: dict[tuple[str, str, str], str] = {}
    rows: list[list[object]] = []
    for row in table.rows[:SERVICES]:
        cells = []
        for cell in row.cells:
            evidence = _last_evidence(cell, runs)
            cells.append(f"{evidence} [{numbers[cell.command]}]" if cell.command else evidence)

        service = f"{row.workload.namespace}/{row.workload.name}"
        rows.append([one_line(row.cluster), service, *cells])

    if rows:
        yield Table(["cluster", "service", *table.faults], rows)

    for (source, run, detail), label in runs.items():
        suffix = f" ({detail})" if detail else ""
        yield one_line(f"{label} {source}, {run}{suffix}")

    yield from _commands(numbers)
    omitted = len(table.rows) - SERVICES
    if omitted > 0:
        yield f"{omitted:,} more services: see the page, or use --team or --namespace."

    for note in table.notes:
        yield one_line(note)


def _last_evidence(cell: Cell, runs: dict[tuple[str, str, str], str]) -> str:
    """Returns the date and the label of the run that a cell rests on. Adds a new label to ``runs``."""
    evidence = cell.evidence
    if not evidence:
        return "never"

    detail = evidence.detail if evidence.passed else ""
    label = runs.setdefault((evidence.source, evidence.run, detail), f"(r{len(runs) + 1})")
    date = f"{evidence.time:%Y-%m-%d} {label}"
    return date if evidence.passed else f"FAILED {date}"


def _commands(numbers: Mapping[Command, int]) -> Iterator[str]:
    """Yields the numbered commands, and each of their notes once."""
    if numbers:
        yield "These commands fill the cells. They inject real faults:"

    notes: dict[str, list[str]] = {}
    for command, number in numbers.items():
        yield one_line(f"[{number}] {command.text}")
        if command.note:
            notes.setdefault(command.note, []).append(str(number))

    for note, labels in notes.items():
        yield f"[{', '.join(labels)}] {note}"
