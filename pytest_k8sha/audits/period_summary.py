"""Selects the services, drills, weaknesses and nights that belong to a period. `period_answers` words them."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.audits import nights, period_restores, service_data
from pytest_k8sha.audits.irregularity import RunCounts
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.continuity import history, readiness
from pytest_k8sha.drills.continuity.pages import Binder
from pytest_k8sha.results.merge import merge_files
from pytest_k8sha.results.model import WORST_FIRST

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.core.safety.hash_chain import RecordFile
    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.drills.continuity.files import Files
    from pytest_k8sha.drills.continuity.index.entries import PlanSnapshot
    from pytest_k8sha.drills.continuity.period import Period
    from pytest_k8sha.drills.continuity.weaknesses import Weakness
    from pytest_k8sha.results.recovery.table import RecoveryTable


class Summary:
    """A period as of its last day, or as of today if it has not ended."""

    def __init__(
        self,
        period: Period,
        binder: Binder,
        nightly: nights.Nights,
        restores: period_restores.PeriodRestores | None = None,
    ) -> None:
        self.period = period
        self.binder = binder
        self.nights = nightly
        self.restores = restores or period_restores.PeriodRestores()
        self.day = binder.today
        self.has_ended = period.last < binder.written

        self.runs = [run for run in binder.history.drills if run.started.date() in period]
        self.scheduled = binder.scheduled
        self.indexes = binder.history.index.indexes

        # Only the runs of the period count, although the plan accepts earlier ones.
        self.services = readiness.of(binder.files, self.runs, self.day)
        self.services.sort(
            key=lambda entry: (entry.verdict is Verdict.PASSED, WORST_FIRST.index(entry.verdict))
        )

        self.weaknesses = []
        for weakness in binder.weaknesses:
            # A backdated tabletop must not remove a weakness from the periods in which it was shown as open.
            ended = weakness.recorded_late or weakness.ended
            if ended is None or ended >= period.first:
                self.weaknesses.append(weakness)

    @cached_property
    def cited_runs(self) -> list[DrillResult]:
        """The runs of the period, and the others that the summary or the plan rests on, oldest first."""
        runs = list(self.runs)
        for drill in self.scheduled:
            runs += drill.runs
        for weakness in self.weaknesses:
            runs += weakness.found_by
        for service in self.binder.services:
            runs += service.current

        by_id = {run.id: run for run in runs}
        return sorted(by_id.values(), key=lambda run: run.started)

    @cached_property
    def plan_snapshots(self) -> list[tuple[date, PlanSnapshot]]:
        """What the continuity files said at the start of each drill of the period, oldest first."""
        return [(day, noted) for day, noted in self.all_plan_snapshots if day in self.period]

    @cached_property
    def all_plan_snapshots(self) -> list[tuple[date, PlanSnapshot]]:
        """Like `plan_snapshots`, with the drills before and after the period."""
        found = []
        for index in self.indexes:
            for run in index.runs:
                day = run.started.date()
                found += [(day, start.plan) for start in run.starts if start.plan]
        return sorted(found, key=lambda pair: pair[0])

    @cached_property
    def unindexed(self) -> RunCounts:
        """How many drills and nights count although no index lists them, as those of earlier releases."""
        listed = self.binder.history.index.listed
        drills = [run for run in self.runs if run.intact and run.ended]
        unlisted = [run for run in drills if run.records[-1].path not in listed]
        return RunCounts(len(unlisted), len(self.nights.unindexed_days))

    @cached_property
    def recovery(self) -> RecoveryTable:
        """The recovery points of all clusters, each on its last checked night."""
        models = [merge_files(run.paths) for run in self.nights.last_checked.values()]
        return service_data.of_clusters(models, self.restores.rows)

    def data_of(self, service: readiness.Readiness) -> service_data.ServiceData:
        return service_data.of_service(service, self.recovery, self.restores.rows)

    def label(self, run: DrillResult) -> str:
        """Returns the short name by which the pages refer to a run, such as ``D3``."""
        ids = [other.id for other in self.cited_runs]
        return f"D{ids.index(run.id) + 1}"

    def missed_drills(self, service: str) -> int:
        missed = [drill for drill in self.scheduled if drill.timeliness == "missed"]
        return sum(service in occurrence.services for occurrence in missed)

    def closing_records(self, weakness: Weakness) -> list[RecordFile]:
        """Returns the records that closed a weakness, up to the line that it cites."""
        if weakness.closed_by is None:
            return []
        return list(self.binder.history.at_heads(weakness.closed_by.heads).records)

    def closing_run(self, weakness: Weakness) -> DrillResult | None:
        """Returns the drill that closed a weakness. None if it is open, or if a check closed it."""
        paths = {record.path for record in self.closing_records(weakness)}
        return next((run for run in self.cited_runs if run.records[-1].path in paths), None)

    @cached_property
    def damaged(self) -> dict[Path, str]:
        """The damaged and missing records that may belong to the period, with the reason."""
        damaged = _damaged_since(self.binder.history, self.period.first)
        for run in self.cited_runs:
            damaged |= history.History(run.records).damaged
        return self.restores.damaged | damaged | self.nights.damaged


def _damaged_since(records: history.History, first_day: date) -> dict[Path, str]:
    """Returns the damaged and missing records of drills, except those that are known to be older than a day."""
    # The times in a replaced record can be false, so the day in the index is preferred.
    older = {path for path, run in records.index.missing.items() if run.day < first_day}
    for record in records.records:
        listed_run = records.index.listed.get(record.path)
        latest = max(line["time"] for line in record.lines)
        day = str(listed_run.day if listed_run else latest)[: len("YYYY-MM-DD")]
        if day < str(first_day):
            older.add(record.path)

    return {path: reason for path, reason in records.damaged.items() if path not in older}


def _is_not_as_listed(record: RecordFile) -> bool:
    """Whether the index contradicts a record whose own hash chain is intact."""
    return any(problem.kind in {"anchor", "unlisted"} for problem in record.problems)


def load(period: Period, files: Files, folders: Sequence[Path], today: date) -> Summary:
    """Reads the drills and the nightly stores at any depth below the folders. Raises `UsageError`."""
    if period.first > today:
        raise UsageError(
            "the period has not begun",
            value=str(period),
            remedy=f"name one that begins on {today} or earlier",
        )

    stores: dict[Path, Path] = {}
    for folder in folders:
        for path in sorted(folder.rglob("nights")):
            stores.setdefault(path.resolve(), path.parent)

    records = history.load(folders, today, files.checks).without_unlisted_passes()
    indexes = records.index.indexes
    binder = Binder(files, records, today, period)
    nightly = nights.load(stores.values(), period, today, indexes)

    replaced = [record.path for record in records.records if _is_not_as_listed(record)]
    restores = period_restores.load(folders or [history.DEFAULT], period, replaced)

    summary = Summary(period, binder, nightly, restores)
    has_records = summary.runs or nightly.runs or summary.damaged or restores.records
    has_abandoned_run = any(run.day in period for run in records.index.abandoned)
    if not (has_records or nightly.unlisted or has_abandoned_run or summary.scheduled):
        raise UsageError(
            f"no drill was planned or run in {period}, and no night is stored",
            value=", ".join(map(str, folders)),
            remedy="name another --period, or add the folder of the records with --records",
        )
    return summary
