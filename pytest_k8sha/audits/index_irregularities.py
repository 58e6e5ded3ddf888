"""The irregularities that the indexes show: runs that are missing, replaced, abandoned, duplicated or not listed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.audits.irregularity import Irregularity, RunCounts, days_text
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.audits.night_runs import NightlyRun, State
    from pytest_k8sha.audits.period_summary import Summary

NIGHT_STATES: dict[State, tuple[str, str]] = {
    "missing record": ("Missing record", "the index lists the record, but it is gone"),
    "damaged record": ("Damaged record", "the record was changed after it was written"),
    "abandoned run": ("Abandoned night", "the run was killed, failed or is still running"),
    "backdated run": ("Backdated run", "the run is dated before an earlier entry of the index"),
    "deleted by retention": ("Deleted night", "the store's retention (--keep) deleted the record"),
}
"""The kind and the cause of the states that are irregular even if another run of the same day is complete."""


def of(summary: Summary) -> list[Irregularity]:
    """Returns the irregularities of the indexes, and then those of the drills and of the nights."""
    return [
        *_damaged_indexes(summary),
        *_missing_indexes(summary),
        *_missing_earlier_runs(summary),
        *_missing_drills(summary),
        *_abandoned_drills(summary),
        *_backdated_drills(summary),
        *_unlisted_drills(summary),
        *_nights(summary),
        *_unlisted_nights(summary),
        *_replaced_clusters(summary),
    ]


def _damaged_indexes(summary: Summary) -> Iterator[Irregularity]:
    for index in summary.indexes:
        if index.problems:
            more = f" (and {len(index.problems) - 1} more)" if index.problems[1:] else ""
            cause = f"{index.problems[0]}{more}"
            text = f"The index of {index.name} was changed or shortened, so runs may be missing: {cause}."
            yield Irregularity("Damaged index", text, "F")
        if index.copy_of:
            other = index.copy_of.resolve().name
            text = f"The indexes of {index.name} and {other} share entries: one is a copy of the other."
            yield Irregularity("Duplicated store", text, "F")


def _missing_indexes(summary: Summary) -> Iterator[Irregularity]:
    without_index = summary.binder.history.index.without_index
    drills = [run for run in summary.cited_runs if run.records[0].path in without_index]
    nights = {run.day for run in summary.nights.runs if run.lacks_index}
    if drills or nights:
        text = (
            f"The records of {RunCounts(len(drills), len(nights))} belong to an index that is gone or could not be "
            "written, so other runs may be missing."
        )
        yield Irregularity("Missing index", text, "F")


def _missing_earlier_runs(summary: Summary) -> Iterator[Irregularity]:
    """Yields the runs that a store had when its index began, and has lost."""
    for index in summary.indexes:
        # The index has only their names, so it does not say whether they belong to the period.
        if index.since and index.since >= summary.period.first:
            gone = [path for path in index.earlier - index.deleted if not _has_record(path)]
            if gone:
                names = listed(sorted(path.name for path in gone), 3)
                text = f"{index.name} had {names} when its index began on {index.since}, and no longer does."
                yield Irregularity("Missing record", text, "F")


def _has_record(folder: Path) -> bool:
    return any(folder.glob("record*.jsonl"))


def _missing_drills(summary: Summary) -> Iterator[Irregularity]:
    named = set()
    for path, run in summary.binder.history.index.missing.items():
        if path in summary.damaged:
            named.add((run.name, run.day))
            verdict = run.end.verdict if run.end else ""
            result = "was inconclusive" if verdict == Verdict.INCONCLUSIVE else verdict
            state = "was changed" if path.exists() else "is gone"
            text = f"The index says that {run.name} {result} on {run.day}, and the record of that run {state}."
            yield Irregularity("Damaged record" if path.exists() else "Missing record", text, "F")

    # Before the index, an improvement can still show that there was a run.
    drills = summary.binder.history.drills
    named |= {(run.plan.name, run.started.date()) for run in drills if not run.intact}
    starts = {run.started for run in drills}
    for weakness in summary.weaknesses:
        improvement = weakness.improvement
        criteria = improvement.verify_by
        day = improvement.created_at
        if not (criteria and day and day in summary.period):
            continue

        # A drill fills in both fields, and `after` is the start of its run.
        is_from_drill = criteria.finding and criteria.after
        has_run = weakness.found_by or criteria.after in starts
        if is_from_drill and not has_run and (criteria.drill, day) not in named:
            text = f"The run of {criteria.drill} of {day} that opened {improvement.id} is not among the records."
            yield Irregularity("Missing record", text, "D")


def _abandoned_drills(summary: Summary) -> Iterator[Irregularity]:
    # A run whose record has no end either is described from that record.
    described = {run.records[0].path.parent.resolve() for run in summary.runs if not run.ended}
    for run in summary.binder.history.index.abandoned:
        if run.day in summary.period and run.folder.resolve() not in described:
            text = f"{run.name} started on {run.day}, and the index does not have its end."
            yield Irregularity("Abandoned drill", text, "F")


def _backdated_drills(summary: Summary) -> Iterator[Irregularity]:
    for index in summary.indexes:
        for run in index.runs:
            if not (run.is_drill and run.listed_after):
                continue

            if run.day in summary.period or run.listed_after.date() in summary.period:
                text = (
                    f"{run.name} is dated {run.started:%Y-%m-%d %H:%M}, but the index lists it after a run of "
                    f"{run.listed_after:%Y-%m-%d %H:%M}. One of the clocks was wrong, so it proves nothing."
                )
                yield Irregularity("Backdated run", text, "F")


def _unlisted_drills(summary: Summary) -> Iterator[Irregularity]:
    index = summary.binder.history.index
    abandoned = {run.folder.resolve() for run in index.abandoned}
    for run in summary.cited_runs:
        paths = [record.path for record in run.records if record.path in index.unlisted]
        if any(path.parent.resolve() not in abandoned for path in paths):
            text = f"The index does not list {run.plan.name} of {run.started.date()}, so it proves nothing."
            yield Irregularity("Unlisted run", text, "F", (run,))

    cited = {record.lines[0]["hash"]: run for run in summary.runs for record in run.records}
    for record in index.duplicated:
        original = cited.get(record.lines[0]["hash"])
        if original:
            text = (
                f"{record.path.parent.name}/{record.path.name} is a copy of {original.plan.name} of "
                f"{original.started.date()}, which counts once."
            )
            yield Irregularity("Duplicated run", text, "F", (original,))


def _nights(summary: Summary) -> Iterator[Irregularity]:
    runs = summary.nights.runs
    irregular = [run for run in runs if run.state in NIGHT_STATES]
    by_cause = grouped(((run.state, run.cluster), run) for run in irregular)
    for (state, cluster), of_cluster in by_cause.items():
        kind, cause = NIGHT_STATES[state]
        yield Irregularity(kind, f"On {cluster}, {cause}: {_nights_text(of_cluster)}.", "E")

    restarted = [run for run in runs if run.listed and run.listed.was_restarted]
    if restarted:
        text = f"A run did not end, and was started again under the same name: {_nights_text(restarted)}."
        yield Irregularity("Abandoned night", text, "E")

    damaged_reports = summary.nights.damaged_reports
    with_damaged_report = [run for run in runs if run.sarif in damaged_reports]
    if with_damaged_report:
        text = (
            f"findings.sarif was changed or deleted: {_nights_text(with_damaged_report)}. "
            "The exceptions on this page are from the index."
        )
        yield Irregularity("Damaged report", text, "F")


def _unlisted_nights(summary: Summary) -> Iterator[Irregularity]:
    by_kind = grouped((is_copy, path) for path, is_copy in summary.nights.unlisted.items())
    for is_copy, paths in by_kind.items():
        names = listed([f"{path.parent.name}/{path.name}" for path in paths], 2)
        if is_copy:
            text = f"A copy of another night's record does not count: {names}."
            yield Irregularity("Duplicated run", text, "F")
        else:
            text = f"A night that the index does not list does not count: {names}."
            yield Irregularity("Unlisted run", text, "F")


def _replaced_clusters(summary: Summary) -> Iterator[Irregularity]:
    """Yields the names under which the nights checked more than one cluster."""
    for name, runs in summary.nights.by_cluster.items():
        in_use = [run for run in runs if run.uid and not run.on_test_cluster]
        uids = {run.uid for run in in_use}
        if len(uids) > 1:
            changed = next(run for run in in_use if run.uid != in_use[0].uid)
            text = f"The nights checked {len(uids)} different clusters as {name}; it first changed on {changed.day}."
            yield Irregularity("Replaced cluster", text, "E")


def _nights_text(runs: Iterable[NightlyRun]) -> str:
    return days_text(run.day for run in runs)
