"""The figures of a period for an auditor: its services, drills, weaknesses and nights."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.audits import nights, period_restores, service_data
from pytest_k8sha.audits.night_coverage import describe
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.drills.continuity import history, readiness
from pytest_k8sha.drills.continuity.pages import Binder, schedule_headline, services_headline
from pytest_k8sha.results.labels import listed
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
    def unindexed(self) -> tuple[int, int]:
        """How many drills and nights count although no index lists them, as those of earlier releases."""
        listed = self.binder.history.index.listed
        drills = [run for run in self.runs if run.intact and run.ended]
        unlisted = [run for run in drills if run.records[-1].path not in listed]
        return len(unlisted), len(self.nights.unindexed_days)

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
        damaged = self.binder.history.damaged
        for record in self.binder.history.records:
            # The times in a replaced record can be false.
            listed_run = self.binder.history.index.listed.get(record.path)
            latest = max(line["time"] for line in record.lines)
            if str(listed_run.day if listed_run else latest)[:10] < str(self.period.first):
                damaged.pop(record.path, None)

        for path, listed_run in self.binder.history.index.missing.items():
            if listed_run.day < self.period.first:
                damaged.pop(path, None)

        for run in self.cited_runs:
            damaged |= history.History(run.records).damaged
        return self.restores.damaged | damaged | self.nights.damaged

    @property
    def index_answer(self) -> str:
        """Says from which day a deleted run would show, and which runs that does not cover."""
        first_days: dict[str, date] = {}
        for index in self.indexes:
            for run in index.runs:
                if run.listed_after:
                    continue

                subject = "drills" if run.is_drill else "nights"
                day = run.started.date()
                first_days[subject] = min(day, first_days.get(subject, day))

        parts = [f"{subject} since {day}" for subject, day in sorted(first_days.items())]
        text = "No index of runs was found."
        if parts:
            text = f"A hash-chained index lists the {' and the '.join(parts)}."

        drills, days = self.unindexed
        counts = [plural(drills, "drill")] if drills else []
        counts += [plural(days, "night")] if days else []
        if counts:
            text += f" In no index: {' and '.join(counts)}; a run that was deleted among them would not show."
        return text

    @property
    def restores_answer(self) -> str:
        listed = self.binder.history.index.listed
        records = self.restores.records.values()
        unindexed = sum(record.path not in listed for record in records)
        if not unindexed:
            return self.restores.answer
        return f"{self.restores.answer} {unindexed} of them from runs that no index lists."

    @property
    def services_answer(self) -> str:
        text = services_headline(self.services)
        assigned = {
            record.path for entry in self.services for run in entry.runs for record in run.records
        }
        unassigned = self.damaged.keys() - assigned - self.nights.damaged.keys()
        if not unassigned:
            return text
        return f"{text} {plural(len(unassigned), 'damaged or missing record')} could have a worse result."

    @property
    def schedule_answer(self) -> str:
        return schedule_headline(self.scheduled)

    @property
    def runs_answer(self) -> str:
        if not self.runs:
            return "No run of a drill is recorded."

        counts = Counter(map(_result, self.runs))
        parts = [f"{count} {result}" for result, count in counts.most_common()]
        return f"{plural(len(self.runs), 'run')}, including repeats: {', '.join(parts)}."

    @property
    def weaknesses_answer(self) -> str:
        earlier = [
            entry for entry in self.weaknesses if entry.opened and entry.opened < self.period.first
        ]
        opened = f"{plural(len(self.weaknesses) - len(earlier), 'weakness', 'weaknesses')} opened"
        if earlier:
            opened += f", and {len(earlier)} carried over"

        counts = Counter(entry.state for entry in self.weaknesses)
        overdue = sum(entry.is_overdue(self.day) for entry in self.weaknesses)
        parts = [f"{counts['closed']} closed by a later run", f"{counts['open']} still open"]
        if overdue:
            parts[-1] += f" ({overdue} overdue)"
        if counts["not proved"]:
            parts.append(f"{counts['not proved']} marked as completed without proof")
        if counts["cancelled"]:
            parts.append(f"{counts['cancelled']} cancelled")
        return f"{opened}: {', '.join(parts)}."

    @property
    def nights_answer(self) -> str:
        clusters = []
        for name, runs in self.nights.by_cluster.items():
            is_test = any(run.on_test_cluster and run.state == "checked" for run in runs)
            clusters.append(f"{name} (test cluster)" if is_test else name)
        if not clusters:
            return "No nightly run is recorded."

        subject = clusters[0] if len(clusters) == 1 else f"all of {listed(clusters)}"
        total = plural(len(self.nights.days), "night")
        return f"The checks of {subject} completed on {self.nights.checked()} of {total}."

    @property
    def coverage_answer(self) -> str:
        return describe([run.coverage for run in self.nights.checked_runs])

    @property
    def problems_answer(self) -> str:
        if not self.nights.checked_runs:
            return ""

        counts = self.nights.problem_counts
        return (
            f"The checks found {plural(counts.total(), 'problem')}: {counts['gone']} gone on a later night, "
            f"{counts['accepted']} accepted by an exception, {counts['open']} open."
        )

    @property
    def suggestions_answer(self) -> str:
        by_check = self.nights.suggestions
        if not by_check:
            return ""

        ids = {id_ for entry in by_check.values() for id_ in entry.ids}
        return (
            f"{listed(sorted(by_check), 3)} also failed, with {plural(len(ids), 'suggestion')}: "
            "good practices that were not followed, without a known consequence on the cluster."
        )


def _result(run: DrillResult) -> str:
    """Returns the words that follow a number of such runs."""
    label = history.result_label(run)
    if label == "held" and run.recorded_afterwards:
        return "held as a tabletop and recorded afterwards"
    if history.is_unlisted(run):
        return "not in the index"
    if history.is_backdated(run):
        return "backdated"
    return {"not proved": "with a damaged record", "held": "held as a tabletop"}.get(label, label)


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
    has_irregular_runs = nightly.unlisted or any(
        run.day in period for run in records.index.abandoned
    )
    if not (has_records or has_irregular_runs or summary.scheduled):
        raise UsageError(
            f"no drill was planned or run in {period}, and no night is stored",
            value=", ".join(map(str, folders)),
            remedy="name another --period, or add the folder of the records with --records",
        )
    return summary
