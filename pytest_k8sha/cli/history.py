"""``k8sha history``: the problems of the stored nights, and the table of service by fault."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import UsageError, write_errors
from pytest_k8sha.core.text import one_line

if TYPE_CHECKING:
    from pytest_k8sha.reports.fault_table.table import FaultTable
    from pytest_k8sha.reports.history.model import History
    from pytest_k8sha.reports.history.nights import Sources

STORE = "k8sha-records"
TRIALS = "k8sha-trials"
SERVICES = 20
"""The maximum rows of the table of service by fault with ``--details``."""


@click.command("history", context_settings={"show_default": True})
@click.argument("records", nargs=-1, metavar="[FOLDER|RECORD|s3://BUCKET/PREFIX]…")
@click.option(
    "--team", multiple=True, metavar="NAME[,NAME]", help="Show only this team. Repeatable."
)
@click.option(
    "--namespace",
    multiple=True,
    metavar="NAME[,NAME]",
    help="Show only this namespace. Repeatable.",
)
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
@click.option(
    "--details",
    is_flag=True,
    help="Print every list and the table of service by fault, not one screen.",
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
    details: bool = False,
) -> None:
    """Show open, new and fixed problems over time, and when each service last survived each fault.

    Reads stores of `k8sha nightly`, and folders with the records of runs and drills (default: k8sha-records and
    k8sha-trials). It contacts no cluster. The exit code is 0 when the page was written, whatever it shows.
    """
    from pytest_k8sha.core import files, temporary
    from pytest_k8sha.reports.history import json_export, page
    from pytest_k8sha.reports.history.build import build

    # Such as an unset variable.
    if not all(options.split([value]) for value in (*team, *namespace)):
        raise UsageError(
            "a value of --team or --namespace is empty", remedy="give a name, or omit the option"
        )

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
    with write_errors(path, remedy="name another --out"):
        out.mkdir(parents=True, exist_ok=True)
        files.write(path, page.render(result), mode=0o644)

    if as_json:
        console.dump({"page": str(path), **json_export.as_json(result)})
        return

    filters = commands.options(team=team, namespace=namespace, exceptions=exceptions)
    _show(
        result, commands.command("k8sha history --details {} {}", records, filters), details=details
    )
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
            raise UsageError(
                "the store has no night",
                value=location,
                remedy="name the --records of `k8sha nightly`",
            )

    if not (sources.nights or sources.drills):
        raise UsageError(
            f"no record can be read: {' '.join(sources.notes[:3])}", remedy="name another folder"
        )
    return sources


def _show(result: History, command: str, *, details: bool) -> None:
    """``command`` prints the details."""
    from pytest_k8sha.reports.history import text
    from pytest_k8sha.reports.screen import Part, cut, fit, listing
    from pytest_k8sha.reports.terminal import ROWS

    opening = [
        f"{text.headline(result)}. {text.period(result)}",
        *text.warnings(result),
        text.states(result),
    ]
    sections: list[tuple[str, list[str]]] = [*((line, []) for line in opening), *_changes(result)]
    warnings = [f"warning: {note}" for note in result.notes]
    if details:
        lines = [line for heading, entries in sections for line in (heading, *entries) if line]
        console.say("\n".join(map(one_line, [*lines, *warnings])))
        _show_teams(result)
        _show_faults(result.faults)
        return

    teams = Counter(text.team(case.team) for case in result.open).most_common()
    sections.insert(
        len(opening),
        (f"By team: {', '.join(f'{t} {n:,}' for t, n in teams)}" if teams[1:] else "", []),
    )
    parts = []
    for heading, entries in [*sections, (_fault_counts(result.faults), []), ("", warnings)]:
        parts += [Part([(-1, [cut(heading, 2)] if heading else [])]), listing(entries, command)]

    console.say("\n".join(fit([*parts, Part([(-1, [f"details: {command}"])])], ROWS - 2)))


def _show_teams(result: History) -> None:
    from pytest_k8sha.reports.history import text

    if result.open:
        severities = result.severities
        teams = {
            name: [case for case in result.open if case.team == name] for name in result.team_names
        }
        rows = [
            [
                one_line(text.team(name)),
                len(cases),
                *(sum(case.severity == s for case in cases) for s in severities),
            ]
            for name, cases in teams.items()
        ]
        console.table(["team", "open", *(name or "unrated" for name in severities)], rows)


def _changes(result: History) -> Iterator[tuple[str, list[str]]]:
    """Yields sentences, each with the list that follows it."""
    from pytest_k8sha.reports.history import text
    from pytest_k8sha.reports.labels import plural

    if result.nights:
        yield text.changes(result), [f"new: {case.title} ({case.cluster})" for case in result.new]
        yield (
            "",
            [
                f"worse: {case.title} ({case.reason})"
                for case in result.open
                if case.state == "worse"
            ],
        )
        yield (
            "",
            [
                f"{case.state}: {case.title} ({case.cluster}; {text.duration(case)})"
                for case in result.fixed
            ],
        )
        yield text.time_to_fix(result.fix_times()[0]), []

    if result.exceptions_file:
        count = plural(len(result.expiring), "exception")
        heading = f"{count} expired or expiring within {plural(result.expiry_days, 'day')} ({result.exceptions_file})."
        yield (
            heading,
            [f"{e.label}: {e.rule.label} ({e.rule.owner or 'no owner'})" for e in result.expiring],
        )


def _fault_counts(table: FaultTable) -> str:
    if not table.rows:
        return "No record names a workload, so there is no table of service by fault."
    proved, failed = (
        sum(any(c.state == state for c in row.cells) for row in table.rows)
        for state in ("proved", "failed")
    )
    return f"Real faults: {proved:,} of {len(table.rows):,} services survived one, and {failed:,} failed in one."


def _show_faults(table: FaultTable) -> None:
    console.say(_fault_counts(table))
    numbers = table.commands(SERVICES)
    runs = dict[tuple[str, str, str], str]()
    rows = []
    for row in table.rows[:SERVICES]:
        cells = []
        for cell in row.cells:
            parts = ["never"]
            evidence = cell.evidence
            if evidence:
                key = evidence.source, evidence.run, evidence.detail if evidence.passed else ""
                date = f"{evidence.time:%Y-%m-%d} {runs.setdefault(key, f'(r{len(runs) + 1})')}"
                parts = [date if evidence.passed else f"FAILED {date}"]

            cells.append(
                " ".join([*parts, f"[{numbers[cell.command]}]"] if cell.command else parts)
            )

        rows.append(
            [one_line(row.cluster), f"{row.workload.namespace}/{row.workload.name}", *cells]
        )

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
        console.say(
            f"{len(table.rows) - SERVICES:,} more services: see the page, or use --team or --namespace."
        )

    for note in table.notes:
        console.say(one_line(note))
