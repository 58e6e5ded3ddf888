"""``k8sha history``: the problems of the stored nights, and the table of service by fault."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import UsageError, write_errors
from pytest_k8sha.core.text import one_line
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.nightly.history.fault_table.commands import Command
    from pytest_k8sha.nightly.history.fault_table.table import Cell, FaultTable
    from pytest_k8sha.nightly.history.model import History
    from pytest_k8sha.nightly.history.nights import Sources

STORE = "k8sha-records"
"""The default folder of the records of `k8sha nightly`."""
TRIALS = "k8sha-trials"
"""The default folder of the records of experiments."""
SERVICES = 20
"""The maximum rows of the table of service by fault with ``--details``."""

_Section = tuple[str, list[str]]
"""A sentence and the list that follows it. Either may be empty."""


_EPILOG = """
Outside a store, records that start within 12 hours are one night. A damaged record is not used.

A problem that is not fixed is `open` if the last night found it, even if it is accepted; `worse` if its
severity rose or it gained a finding; `absorbed` if another problem of the object hides it; or `not
evaluated`. The counts leave out an absorbed problem whose check now fails for another cause, or that has become
a part of another one. The problems of a retired cluster stay open while the store has its nights, and so do
those of an existing workload whose check has nothing left to evaluate. Those of a deleted workload close as
`deleted`, or as `fixed` if more than 50 workloads pass. Time to fix runs from the first night with the problem
to the first that shows it fixed; problems that were open from the start are counted separately.

These checks prove that a workload survives a fault. Pod: AVL-SRV-003, AVL-SRV-005, and AVL-DBS-002 for the
StatefulSet with the database's name. Update: AVL-SRV-001. Drain: AVL-NOD-003. Node: AVL-NOD-001, and
AVL-NOD-004 where it stops one. Zone: AVL-ZON-001, AVL-NOD-004. Restore: RST-VEL-003, RST-VEL-006, RST-VOL-003
for a StatefulSet, and RST-MAN-004 for other workloads. A failure of AVL-SRV-002 (drain) or AVL-SRV-004 (node)
also counts. A failure stays until the same check or drill passes.

A drill counts for the workload of `probe.ready` or `service`, if its drill.yaml is next to its record. It
proves a stopped pod; a drain or a stopped node or zone, if the probe saw an outage end; a dependency, if a
fault hits another workload; and a restore, except of a StatefulSet.
"""


@click.command("history", epilog=_EPILOG, context_settings={"show_default": True})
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
    from pytest_k8sha.nightly.history import json_export, page
    from pytest_k8sha.nightly.history.build import build

    # An unset variable, as in `--team "$TEAM"`, must not select every team.
    if not all(options.split([value]) for value in (*team, *namespace)):
        raise UsageError(
            "a value of --team or --namespace is empty", remedy="give a name, or omit the option"
        )

    rules = inputs.read_exceptions(exceptions)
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

    result = result.without_suggestions or result
    if details:
        _show_details(result)
    else:
        filters = commands.options(team=team, namespace=namespace, exceptions=exceptions)
        _show_screen(result, commands.command("k8sha history --details {} {}", records, filters))

    console.say(f"history: {path}")


def _sources(locations: tuple[str, ...], folder: Path) -> Sources:
    """Finds the records in each location: a store of `k8sha nightly`, another folder, or one record.

    Raises `UsageError` if there is none.
    """
    from pytest_k8sha.nightly.history.nights import Sources
    from pytest_k8sha.nightly.stored_history import add_store
    from pytest_k8sha.nightly.stores import open_store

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


def _show_details(result: History) -> None:
    """Prints every list, the open problems by team, and the table of service by fault."""
    lines = _opening(result)
    for heading, entries in _changes(result):
        lines += [heading, *entries]
    lines += _warnings(result)

    console.say("\n".join(one_line(line) for line in lines if line))
    _show_teams(result)
    _show_faults(result.faults)


def _show_screen(result: History, command: str) -> None:
    """Prints as much as fits one screen. ``command`` prints the details."""
    from pytest_k8sha.results.screen import ScreenSection, cut, fit, listing
    from pytest_k8sha.results.terminal import ROWS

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

    console.say("\n".join(fit(parts, ROWS - 2)))


def _opening(result: History) -> list[str]:
    """Returns the first lines of the output: the headline, the warnings, and the problems by state."""
    from pytest_k8sha.nightly.history import text

    headline = f"{text.headline(result)}. {text.period(result)}"
    return [headline, *text.warnings(result), text.states(result)]


def _warnings(result: History) -> list[str]:
    return [f"warning: {note}" for note in result.notes]


def _team_counts(result: History) -> str:
    """Returns the number of open problems of each team. Empty unless there are several teams."""
    from pytest_k8sha.nightly.history import text

    counts = Counter(text.team(case.team) for case in result.open)
    if len(counts) < 2:
        return ""
    return "By team: " + ", ".join(f"{team} {count:,}" for team, count in counts.most_common())


def _show_teams(result: History) -> None:
    """Prints the table of open problems by team and severity."""
    from pytest_k8sha.nightly.history import text

    if not result.open:
        return

    severities = result.severities
    rows = []
    for team in result.team_names:
        counts = Counter(case.severity for case in result.open if case.team == team)
        by_severity = [counts[severity] for severity in severities]
        rows.append([one_line(text.team(team)), counts.total(), *by_severity])

    headings = [severity or "unrated" for severity in severities]
    console.table(["team", "open", *headings], rows)


def _changes(result: History) -> Iterator[_Section]:
    """Yields what changed in the last night, and the exceptions that expire."""
    from pytest_k8sha.core.text import plural
    from pytest_k8sha.nightly.history import text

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


def _show_faults(table: FaultTable) -> None:
    """Prints the table of service by fault. Its cells refer to runs as (r1) and to commands as [1], which follow it."""
    console.say(_fault_counts(table))
    numbers = table.commands(SERVICES)
    runs: dict[tuple[str, str, str], str] = {}
    rows = []
    for row in table.rows[:SERVICES]:
        cells = []
        for cell in row.cells:
            text = _last_evidence(cell, runs)
            cells.append(f"{text} [{numbers[cell.command]}]" if cell.command else text)

        service = f"{row.workload.namespace}/{row.workload.name}"
        rows.append([one_line(row.cluster), service, *cells])

    if rows:
        console.table(["cluster", "service", *table.faults], rows)

    for (source, run, detail), label in runs.items():
        suffix = f" ({detail})" if detail else ""
        console.say(one_line(f"{label} {source}, {run}{suffix}"))

    _show_commands(numbers)
    omitted = len(table.rows) - SERVICES
    if omitted > 0:
        console.say(f"{omitted:,} more services: see the page, or use --team or --namespace.")

    for note in table.notes:
        console.say(one_line(note))


def _last_evidence(cell: Cell, runs: dict[tuple[str, str, str], str]) -> str:
    """Returns the date and the label of the run that a cell rests on. Adds a new label to ``runs``."""
    evidence = cell.evidence
    if not evidence:
        return "never"

    detail = evidence.detail if evidence.passed else ""
    label = runs.setdefault((evidence.source, evidence.run, detail), f"(r{len(runs) + 1})")
    date = f"{evidence.time:%Y-%m-%d} {label}"
    return date if evidence.passed else f"FAILED {date}"


def _show_commands(numbers: Mapping[Command, int]) -> None:
    """Prints the numbered commands, and each of their notes once."""
    if numbers:
        console.say("These commands fill the cells. They inject real faults:")

    notes: dict[str, list[str]] = {}
    for command, number in numbers.items():
        console.say(one_line(f"[{number}] {command.text}"))
        if command.note:
            notes.setdefault(command.note, []).append(str(number))

    for note, labels in notes.items():
        console.say(f"[{', '.join(labels)}] {note}")
