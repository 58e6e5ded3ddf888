"""``k8sha bcp`` and ``k8sha calendar``: commands for business continuity files."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core import clock, files
from pytest_k8sha.core.errors import FileProblem, write_errors
from pytest_k8sha.core.exit_codes import NOTHING_EVALUATED
from pytest_k8sha.core.text import one_line, plural

if TYPE_CHECKING:
    from datetime import date, datetime

    from pytest_k8sha.drills.continuity.calendar import Occurrence
    from pytest_k8sha.drills.continuity.files import Files
    from pytest_k8sha.drills.continuity.history import History

_NOTHING_CHECKED = "nothing was checked: the files have no service, drill, improvement or incident"
_MAX_HEADS = 3
"""How many heads of indexes a notification carries. More would not fit into a chat message."""

_paths = click.argument("paths", nargs=-1, metavar="[FILE]…", type=options.PATH)
_today = click.option(
    "--on",
    "today",
    type=click.DateTime(["%Y-%m-%d"]),
    metavar="DATE",
    help="Evaluate the files as of this day, such as 2024-03-31 (default: today).",
)
_records = options.repeatable(
    "--records",
    type=options.PATH,
    help="A record, or a folder with records at any depth (default: k8sha-out).",
)
_year = click.option(
    "--year",
    type=click.IntRange(1970, 9998),
    metavar="YEAR",
    help="The year to show (default: this one).",
)


def _load(
    paths: Sequence[Path], records: Sequence[Path], today: datetime | None
) -> tuple[Files, History, date]:
    """Returns the continuity files, the history from the records, and the day as of which they are evaluated."""
    from pytest_k8sha.drills.continuity import files, review

    day = (today or clock.wall()).date()
    opened = files.load(paths or [Path()])
    for problem in review.unread(opened):
        console.note(one_line(f"note: {problem}"))

    return opened, _history(records, day, opened.checks), day


def _history(records: Sequence[Path], day: date, checks: set[str]) -> History:
    """Reads the history of drills and checks, and warns about damaged records."""
    from pytest_k8sha.drills.continuity import history

    loaded = history.load(records, day, checks)
    recorded_run.warn_of_damage(loaded.records)
    for path, reason in loaded.unreadable.items():
        console.note(one_line(f"warning: {path} is not used: {reason}"))
    return loaded


@click.group("bcp", cls=options.Group)
def bcp() -> None:
    """Validate business continuity files, and generate the plan and the runbooks."""


@bcp.command("check")
@_paths
@_today
@_records
@click.option(
    "--fix", is_flag=True, help="Write the computed values into the `metrics` of the improvements."
)
@options.as_json
def check(
    paths: tuple[Path, ...],
    *,
    today: datetime | None,
    records: tuple[Path, ...] = (),
    fix: bool,
    as_json: bool,
) -> None:
    """Report inconsistencies in business impact analyses, drill schedules, incidents and improvements.

    The files are plain YAML or ConfigMaps. In a folder, every *.yaml and *.yml file of these four types is read
    (default: the current folder). With --records, a completed improvement that no record confirms is a finding.

    Exit code 2 when a file is invalid, 1 when there is an inconsistency, 5 when the files have no entry, else 0.
    """
    from dataclasses import asdict

    from pytest_k8sha.drills.continuity import files, metrics, review

    opened, history, day = _load(paths, records, today)
    fixed: list[FileProblem] = []
    if fix:
        for tracking in opened.trackings:
            fixed += metrics.correct(tracking.document, tracking.content)
        opened = files.load(paths or [Path()])

    findings = review.contradictions(opened, day, history.drills)
    notes = review.unknown_recoveries(opened)
    unproved = review.unproved(opened, history)
    if records:
        findings += unproved
    else:  # no record could confirm them
        notes += unproved

    is_empty = not (findings or opened.incidents or any(opened.counts.values()))
    if as_json:
        groups = {"findings": findings, "notes": notes, "fixed": fixed}
        console.dump({name: list(map(asdict, group)) for name, group in groups.items()})
    else:
        lines = [f"fixed: {change}" for change in fixed]
        lines += [*map(str, findings), *(f"note: {note}" for note in notes)]
        lines.append(_totals(opened, len(findings), day))
        if is_empty:
            lines.append(_NOTHING_CHECKED)
        console.say_all(map(one_line, lines))

    if is_empty:
        sys.exit(NOTHING_EVALUATED)
    sys.exit(1 if findings else 0)


def _totals(opened: Files, findings: int, day: date) -> str:
    # `counts` has the services, the drills and the improvements, in this order.
    services, drills, entries = (plural(number, name) for name, number in opened.counts.items())
    return f"{plural(findings, 'finding')} as of {day} in {services}, {drills} and {entries}"


@bcp.command("update")
@_paths
@_records
def update(paths: tuple[Path, ...], *, records: tuple[Path, ...]) -> None:
    """Open an improvement for each finding of a drill, and close those whose drill or check has passed.

    The last FILE is created if it does not exist. Comments in the files are preserved.
    """
    from pytest_k8sha.drills.continuity import files, follow_up

    paths = paths or (Path(),)
    # The last file may not exist yet.
    checks = files.load([*paths[:-1], *filter(Path.exists, paths[-1:])]).checks
    lines = follow_up.update(paths, _history(records, clock.wall().date(), checks))
    console.say("\n".join(map(one_line, lines)) or "no improvement is open")


@bcp.command("render")
@_paths
@_today
@_records
@_year
@click.option(
    "--out",
    type=options.FOLDER,
    default="k8sha-out/bcp",
    show_default=True,
    help="The folder for the pages.",
)
@click.option(
    "--pdf", is_flag=True, help="Also print all pages into plan.pdf; needs Chromium or Chrome."
)
def render(
    paths: tuple[Path, ...],
    *,
    today: datetime | None,
    records: tuple[Path, ...],
    out: Path,
    pdf: bool,
    year: int | None = None,
) -> None:
    """Write the continuity plan, a runbook for each service, and the page of incidents and improvements.

    Each page is written as Markdown and as HTML, from the files and the measurements of the drills.
    """
    from pytest_k8sha.drills.continuity.pages import Binder
    from pytest_k8sha.drills.continuity.period import Period

    period = Period.of_year(year) if year else None
    binder = Binder(*_load(paths, records, today), period)
    documents = binder.documents(with_pdf=pdf)
    for name, content in documents.items():
        _write(out / name, content)

    console.say(binder.headline)
    for name in documents:
        if not name.endswith(".md"):
            console.say(str(out / name))

    for path in sorted(out.iterdir()):
        if path.name not in documents and path.name.startswith(("runbook-", "plan.")):
            console.note(f"note: {path} was not regenerated, and may be out of date")


@click.command("calendar", cls=options.Command)
@_paths
@_today
@_records
@_year
@click.option("--ics", type=options.FILE, help="Also write the drills as iCalendar.")
@options.repeatable(
    "--notify",
    metavar="RECEIVER",
    help="Send overdue items to a URL, env:NAME or file:PATH, such as env:K8SHA_NOTIFY.",
)
@options.as_json
def calendar(
    paths: tuple[Path, ...],
    *,
    today: datetime | None,
    records: tuple[Path, ...],
    year: int | None,
    ics: Path | None,
    notify: tuple[str, ...],
    as_json: bool,
) -> None:
    """Show the drills of the year from the schedule and the records: planned, due, overdue, done.

    FILE is a schedule, a file of improvements, or their folder (default: the current folder).

    Exit code 1 when a drill or an improvement is overdue, 5 when the year has no drill, else 0.
    """
    from pytest_k8sha.core.notifications import delivery, receivers
    from pytest_k8sha.drills.continuity.calendar import as_icalendar, occurrences

    recipients = receivers.resolve(notify) if notify else []
    opened, history, day = _load(paths, records, today)
    entries = occurrences(opened.drills, history.drills, day, year)
    drills = [entry.drill for entry in entries if entry.status == "overdue"]
    late_drills = [
        _overdue(f"drill {drill.name}", drill.date, ", ".join(drill.participants))
        for drill in drills
    ]
    late_improvements = [
        _overdue(f"{entry.id} ({entry.title})", entry.estimated_completion, entry.assignee)
        for entry in opened.improvements
        if entry.overdue(day)
    ]
    overdue = late_drills + late_improvements
    if ics and entries:
        _write(ics, as_icalendar(entries))
    if as_json:
        described = [entry.as_dict() for entry in entries]
        console.dump({"as_of": day, "drills": described, "overdue": overdue})
    else:
        _show(entries, opened, day, year)
        console.say_all(late_improvements)

    if overdue:
        title = f"k8sha: overdue drills: {len(late_drills)}, overdue improvements: {len(late_improvements)}"
        notification = delivery.Notification("overdue", title, "\n".join(overdue))
        heads = [index.head.model_dump() for index in history.index.indexes[:_MAX_HEADS]]
        for outcome in delivery.send(recipients, delivery.with_index(notification, *heads)):
            console.note(str(outcome))
        sys.exit(1)

    sys.exit(0 if entries else NOTHING_EVALUATED)


def _overdue(subject: str, due: date | None, owner: str) -> str:
    suffix = f": {owner}" if owner else ""
    return one_line(f"{subject} was due on {due}{suffix}")


def _show(entries: Sequence[Occurrence], opened: Files, day: date, year: int | None) -> None:
    """Prints the calendar, and a hint if records seem to be missing."""
    if not entries:
        years = sorted({f"--year {drill.date.year}" for drill in opened.drills})
        if years:
            hint = f"try {' or '.join(years)}"
        else:
            hint = "no file has `annual_drills` (see `k8sha schema schedule`)"
        console.say(f"{year or day.year} has no drill; {hint}")
        return

    rows = []
    for entry in entries:
        cells = (entry.drill.date, entry.drill.name, entry.drill.type, entry.status, entry.result)
        rows.append([one_line(cell) for cell in cells])
    console.table(("date", "drill", "type", "status", "result"), rows)

    counts = Counter(entry.status for entry in entries)
    totals = ", ".join(f"{count} {status}" for status, count in counts.items())
    console.say(f"as of {day}: {totals}")

    if counts["unscheduled"] and (counts["due"] or counts["overdue"]):
        console.note(
            "note: a run counts for the schedule entry whose `name` or `drill_name` is the drill's name; "
            "a tabletop counts only for an entry with `type: tabletop`"
        )
    elif counts["overdue"] and not any(entry.runs for entry in entries):
        console.note(
            "note: no record of these drills was read; --records names the folder of the records"
        )


def _write(path: Path, content: str | bytes) -> None:
    with write_errors(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write(path, content, mode=0o644)
