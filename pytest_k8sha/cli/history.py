"""``k8sha history``: the problems of the stored nights, and the table of service by fault."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.text import one_line

if TYPE_CHECKING:
    from pytest_k8sha.reports.fault_table.table import FaultTable
    from pytest_k8sha.reports.history.model import History
    from pytest_k8sha.reports.history.nights import Sources

STORE, TRIALS = "k8sha-records", "k8sha-trials"
LISTED = 5
"""The maximum entries of a list in the terminal."""
SERVICES = 20
"""The maximum rows of the table of service by fault in the terminal."""


@click.command("history", context_settings={"show_default": True})
@click.argument("records", nargs=-1, metavar="[FOLDER|RECORD|s3://BUCKET/PREFIX]…")
@click.option("--team", multiple=True, metavar="NAME[,NAME]", help="Show only this team. Repeatable.")
@click.option("--namespace", multiple=True, metavar="NAME[,NAME]", help="Show only this namespace. Repeatable.")
@options.exceptions
@click.option(
    "--expires-within",
    type=click.IntRange(min=0),
    default=30,
    metavar="DAYS",
    help="List the exceptions that expire within this many days.",
)
@click.option(
    "-o",
    "--out",
    type=click.Path(path_type=Path, file_okay=False),
    default=Path("k8sha-history"),
    help="The folder for history.html.",
)
@options.as_json
@options.debug
def history(
    records: tuple[str, ...],
    *,
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    exceptions: Path | None,
    expires_within: int,
    out: Path,
    as_json: bool,
) -> None:
    """Show open, new and fixed problems over time, and when each service last survived each fault.

    Reads stores of `k8sha nightly`, and folders with the records of runs and drills (default: k8sha-records and
    k8sha-trials). It contacts no cluster. The exit code is 0 when the page was written, whatever it shows.
    """
    from pytest_k8sha.core import files, temporary
    from pytest_k8sha.reports.history import json_export, page
    from pytest_k8sha.reports.history.build import build

    if not all(options.split([value]) for value in (*team, *namespace)):  # such as an unset variable
        raise UsageError("a value of --team or --namespace is empty", remedy="give a name, or omit the option")
    rules = options.read_exceptions(exceptions)
    locations = records or [name for name in (STORE, TRIALS) if Path(name).exists()] or [STORE]
    with temporary.folder() as folder:
        result = build(
            _sources(tuple(locations), folder),
            teams=options.split(team),
            namespaces=options.split(namespace),
            exceptions=rules,
            expiry_days=expires_within,
        )
    path = (out / page.FILE).absolute()
    try:
        out.mkdir(parents=True, exist_ok=True)
        files.write(path, page.render(result), mode=0o644)
    except OSError as error:
        raise EnvironmentFailure(f"{path} cannot be written ({error.strerror})", remedy="name another --out") from error
    if as_json:
        console.dump({"page": str(path), **json_export.as_json(result)})
        return
    _show(result)
    console.say(f"history: {path}")


def _sources(locations: tuple[str, ...], folder: Path) -> Sources:
    from pytest_k8sha.reports.history.nights import Sources
    from pytest_k8sha.reports.nightly.history import add_store
    from pytest_k8sha.reports.nightly.store import open_store

    sources = Sources()
    for location in locations:
        if "://" not in location and not Path(location, "nights").is_dir():
            sources.add_path(Path(location))
        elif not add_store(sources, open_store(location), folder):
            raise UsageError("the store has no night", value=location, remedy="name the --records of `k8sha nightly`")
    if not (sources.nights or sources.drills):
        raise UsageError(f"no record can be read: {' '.join(sources.notes[:3])}", remedy="name another folder")
    return sources


def _show(result: History) -> None:
    from pytest_k8sha.reports.history import text

    opening = [f"{text.headline(result)}. {text.period(result)}", *text.warnings(result), text.states(result)]
    for line in filter(None, opening):
        console.say(one_line(line))
    if result.open:
        severities = result.severities
        teams = {name: [case for case in result.open if case.team == name] for name in result.team_names}
        rows = [
            [one_line(text.team(name)), len(cases), *(sum(case.severity == s for case in cases) for s in severities)]
            for name, cases in teams.items()
        ]
        console.table(["team", "open", *(name or "unrated" for name in severities)], rows)
    for indent, line in _changes(result):
        console.say(indent + one_line(line))
    _show_faults(result.faults)
    for indent, line in _listed("warning: ", result.notes, ""):
        console.say(indent + one_line(line))


def _listed(label: str, lines: list[str], indent: str = "  ") -> Iterator[tuple[str, str]]:
    from pytest_k8sha.reports.html import cut

    yield from ((indent, label + cut(line, 300)) for line in lines[:LISTED])
    if lines[LISTED:]:
        yield indent, f"{label}{len(lines) - LISTED:,} more on the page"


def _changes(result: History) -> Iterator[tuple[str, str]]:
    from pytest_k8sha.reports.history import text
    from pytest_k8sha.reports.labels import plural

    if result.nights:
        yield "", text.changes(result)
        yield from _listed("new: ", [f"{case.title} ({case.cluster})" for case in result.new])
        for state in ("fixed", "deleted"):
            closed = [case for case in result.fixed if case.state == state]
            yield from _listed(
                f"{state}: ", [f"{case.title} ({case.cluster}; {text.duration(case)})" for case in closed]
            )
        yield from _listed(
            "worse: ", [f"{case.title} ({case.reason})" for case in result.open if case.state == "worse"]
        )
        yield "", text.time_to_fix(result.fix_times()[0])
    if result.exceptions_file:
        count = plural(len(result.expiring), "exception")
        yield "", f"{count} expired or expiring within {plural(result.expiry_days, 'day')} ({result.exceptions_file})."
        lines = [f"{e.label}: {e.rule.check} {e.rule.subject} ({e.rule.owner})" for e in result.expiring]
        yield from _listed("", lines)


def _show_faults(table: FaultTable) -> None:
    console.say()
    if not table.rows:
        console.say("No record names a workload, so there is no table of service by fault.")
    else:
        counts = f"{table.count('proved'):,} proved, {table.count('failed'):,} failed, {table.count('never'):,} never"
        console.say(f"Service by fault: {counts} proved.")
    numbers, runs, rows = table.commands(SERVICES), dict[tuple[str, str, str], str](), []
    for row in table.rows[:SERVICES]:
        cells = []
        for cell in row.cells:
            parts = ["never"]
            if evidence := cell.evidence:
                key = evidence.source, evidence.run, evidence.detail if evidence.passed else ""
                date = f"{evidence.time:%Y-%m-%d} {runs.setdefault(key, f'(r{len(runs) + 1})')}"
                parts = [date if evidence.passed else f"FAILED {date}"]
            cells.append(" ".join([*parts, f"[{numbers[cell.command]}]"] if cell.command else parts))
        rows.append([one_line(row.cluster), f"{row.workload.namespace}/{row.workload.name}", *cells])
    if rows:
        console.table(["cluster", "service", *table.faults], rows)
    for (source, run, detail), label in runs.items():
        console.say(one_line(f"{label} {source}, {run}{f' ({detail})' if detail else ''}"))
    if numbers:
        console.say("These commands fill the cells. They inject real faults:")
    notes: dict[str, list[str]] = {}
    for command, number in numbers.items():
        console.say(one_line(f"[{number}] {command.text}"))
        notes.setdefault(command.note, []).append(str(number))
    for note, labels in notes.items():
        if note:
            console.say(f"[{', '.join(labels)}] {note}")
    if table.rows[SERVICES:]:
        console.say(f"{len(table.rows) - SERVICES:,} more services: see the page, or use --team or --namespace.")
    for indent, line in _listed("", table.notes, ""):
        console.say(indent + one_line(line))
