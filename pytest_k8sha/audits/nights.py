"""The nightly runs of a period: on which nights each cluster was checked, and with which exceptions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import date
from functools import cached_property
from hashlib import sha256
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.audits.night_coverage import category
from pytest_k8sha.audits.night_exceptions import AppliedException, ExceptionLog
from pytest_k8sha.audits.night_runs import NightlyRun, State, find_runs
from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.runtime import garbage_collection
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.drills.continuity.cluster_facts import is_test_cluster, nodes_of
from pytest_k8sha.drills.continuity.index import entries
from pytest_k8sha.drills.continuity.index.drills import GONE, REPLACED
from pytest_k8sha.drills.continuity.period import Period
from pytest_k8sha.nightly.history.cases import Case, Cases
from pytest_k8sha.nightly.history.suggestions import as_problems
from pytest_k8sha.results import threshold
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.model import severity_rank
from pytest_k8sha.results.not_checked import prerequisites
from pytest_k8sha.results.run_view import Digest

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.index.reader import Index
    from pytest_k8sha.results.model import ReportModel

_DECIDING_FIELDS = {
    "run.start": ("clusters", "namespaces", "teams", "tool_version"),
    "cluster": (
        "name",
        "uid",
        "source_uid",
        "made",
        "provider",
        "problem",
        "unjudged",
        "capabilities",
    ),
    "result": ("nodeid", "verdict", "subjects", "unfinished", "reason_code", "cause", "left_out"),
    "run.end": ("interrupted", "other_failures"),
}
"""By kind of line, the fields that decide whether a run is complete, and which problems it has."""
_FINDING_FIELDS = ("subject", "verdict", "code", "suggestion", "purpose")


@dataclass(frozen=True)
class Gap:
    """Consecutive nights on which a cluster was not checked, for the same reason."""

    cluster: str
    period: Period
    state: State
    reason: str


@dataclass
class Suggestions:
    """The distinct suggestions of one check, and the nights on which it made any."""

    ids: set[str] = field(default_factory=set)
    days: set[date] = field(default_factory=set)


@dataclass
class Nights:
    """The nightly runs of the days in ``days``, oldest first."""

    days: list[date]
    runs: list[NightlyRun] = field(default_factory=list)
    oldest_stored: date = date.max
    problems: list[Case] = field(default_factory=list)
    exceptions: dict[str, AppliedException] = field(default_factory=dict)
    """Those in the index."""
    earlier_exceptions: list[AppliedException] = field(default_factory=list, kw_only=True)
    """Those in the index from before the period."""
    unchained_exceptions: dict[str, AppliedException] = field(default_factory=dict, kw_only=True)
    """Those of the other nights. Their reports have no hash chain, so they accept no problem."""
    unknown_exceptions: set[date] = field(default_factory=set)
    """The other nights whose report is missing or unreadable."""
    damaged: dict[Path, str] = field(default_factory=dict)
    damaged_reports: set[Path] = field(default_factory=set, kw_only=True)
    unlisted: dict[Path, bool] = field(default_factory=dict, kw_only=True)
    """The records that the index of their store does not list, and whether each is the copy of a listed one."""
    check_titles: dict[str, str] = field(default_factory=dict)

    @property
    def checked_runs(self) -> list[NightlyRun]:
        return [run for run in self.runs if run.state == "checked"]

    @property
    def unindexed_days(self) -> set[date]:
        """The days of the checked nights that no index lists."""
        return {run.day for run in self.checked_runs if not run.listed}

    @cached_property
    def last_checked(self) -> dict[str, NightlyRun]:
        """The last run of each cluster that counts as checked."""
        return {run.cluster: run for run in self.checked_runs}

    @cached_property
    def suggestions(self) -> dict[str, Suggestions]:
        """By check."""
        by_check: dict[str, Suggestions] = {}
        for run in self.checked_runs:
            for check, id_ in run.suggestions:
                entry = by_check.setdefault(check, Suggestions())
                entry.ids.add(id_)
                entry.days.add(run.day)
        return by_check

    def state_of(self, problem: Case) -> Literal["gone", "accepted", "open"]:
        """Returns the state of a problem on the last night on which its cluster was checked."""
        if problem.closed:
            return "gone"

        last = self.last_checked.get(problem.cluster)
        if last and last.accepted.issuperset(problem.findings):
            return "accepted"
        return "open"

    @property
    def problem_counts(self) -> Counter[str]:
        return Counter(map(self.state_of, self.problems))

    @cached_property
    def by_cluster(self) -> dict[str, list[NightlyRun]]:
        return grouped((run.cluster, run) for run in self.runs)

    @cached_property
    def gaps(self) -> list[Gap]:
        return [gap for cluster in self.by_cluster for gap in self._gaps_of(cluster)]

    def checked(self, cluster: str = "") -> int:
        """Counts the nights on which a cluster was checked. By default, every cluster must have been."""
        if not self.runs:
            return 0

        unchecked: set[date] = set()
        for gap in self.gaps:
            if cluster in {"", gap.cluster}:
                unchecked.update(gap.period.days)
        return len(self.days) - len(unchecked)

    @property
    def partly_checked(self) -> int:
        """The number of checked nights on which some checks had no verdict, or covered only some namespaces."""
        return len(
            {run.day for run in self.checked_runs if run.has_open_checks or run.filter_notice}
        )

    def _gaps_of(self, cluster: str) -> list[Gap]:
        # A complete run counts for its day, also if another run of that day is incomplete.
        complete_last = sorted(self.by_cluster[cluster], key=lambda run: run.state == "checked")
        by_day = {run.day: run for run in complete_last}

        def outcome(day: date) -> tuple[State, str]:
            if day in by_day:
                return by_day[day].state, by_day[day].reason
            if day < self.oldest_stored:
                return (
                    "no record",
                    "older than all stored nights: deleted by the store's retention, or never run",
                )
            return "no record", "the checks did not run, or their record was deleted"

        gaps = []
        for (state, reason), group in groupby(self.days, outcome):
            days = list(group)
            if state != "checked":
                gaps.append(Gap(cluster, Period(days[0], days[-1]), state, reason))
        return gaps


def load(
    stores: Iterable[Path], period: Period, today: date, indexes: Sequence[Index] = ()
) -> Nights:
    """Reads the nights of a period from the folders of stores, with one record in memory at a time."""
    elapsed = period.until(today)
    nights = Nights(elapsed.days)

    index_of = {index.store.resolve(): index for index in indexes}
    # An index still lists the nights if their folder is gone.
    folders = {store.resolve(): store for store in [*stores, *(index.store for index in indexes)]}
    stored = []
    for resolved, store in folders.items():
        found = find_runs(store, index_of.get(resolved), elapsed)
        stored += found.runs
        nights.unlisted |= found.unlisted
        nights.damaged |= dict.fromkeys(found.undated, "it cannot be read, so its date is unknown")

    nights.oldest_stored = min((run.day for run in stored), default=date.max)
    unread = [run for run in stored if run.day in elapsed]
    unread.sort(key=lambda run: run.started)

    # Tonight's run may still be to come.
    if today in period and all(run.day != today for run in unread):
        nights.days.remove(today)

    for runs in grouped((run.cluster, run) for run in unread).values():
        _read_cluster(runs, nights)

    nights.runs.sort(key=lambda run: run.started)
    nights.problems.sort(
        key=lambda case: (bool(case.closed), -severity_rank(case.severity), case.since)
    )

    _read_exceptions(nights, [run for run in stored if run.day < period.first])
    return nights


class _ClusterReader:
    """Evaluates the runs of one cluster, oldest first, and follows its problems from night to night."""

    def __init__(self, nights: Nights) -> None:
        self.cases: dict[bool, Cases] = {}
        """By whether it is a test cluster, which must close no problem of a cluster in use with the same name."""
        self._nights = nights
        self._previous: NightlyRun | None = None
        self._outcomes: list[object] = []

    # The records are freed on return, so the collector never has to scan them.
    @garbage_collection.paused()
    def read(self, run: NightlyRun) -> NightlyRun:
        """Returns the run with its results."""
        if run.state != "checked":
            return run

        records = _read_records(run, self._nights.damaged)
        if not records:
            return run
        run.lacks_index = not run.listed and any(map(entries.was_indexed, records))

        # Loading results and grouping them into problems is slow, and most nights are like the one before.
        outcomes = _outcomes(records)
        if self._previous and outcomes == self._outcomes:
            return replace(
                self._previous,
                started=run.started,
                paths=run.paths,
                digests=run.digests,
                listed=run.listed,
                lacks_index=run.lacks_index,
            )

        model = merge(records)
        _evaluate(run, model)
        if run.state == "checked":
            cases = self.cases.setdefault(run.on_test_cluster, Cases())
            cases.add(str(run.day), run.started, model)
            run.suggestions = _suggestions(cases)
            for result in model.results:
                self._nights.check_titles[result.check] = result.title

        self._previous = run
        self._outcomes = outcomes
        return run


def _read_cluster(unread: list[NightlyRun], nights: Nights) -> None:
    """Adds the runs and the problems of one cluster."""
    reader = _ClusterReader(nights)
    runs = [reader.read(run) for run in unread]
    nights.runs += runs

    by_kind = reader.cases
    if len(by_kind) > 1:
        del by_kind[True]
        for run in runs:
            if run.on_test_cluster:
                run.state = "only on a test cluster"
                run.reason = "it has the name of the cluster in use"

    for cases in by_kind.values():
        for case in (*cases.open.values(), *cases.closed):
            nights.problems += as_problems(case, cases.nights)


def _suggestions(cases: Cases) -> list[tuple[str, str]]:
    """Returns the check and the id of each suggestion that the latest night made."""
    pairs = []
    for case in cases.open.values():
        if case.suggestion and case.state in {"open", "worse"}:
            pairs += [(entry.finding.check, case.id) for entry in case.findings.values()]
    return pairs


def _read_records(run: NightlyRun, damaged: dict[Path, str]) -> list[hash_chain.RecordFile]:
    """Reads and verifies the records of a run. If one is damaged, marks the run and returns none."""
    records = []
    for path in run.paths:
        try:
            record = hash_chain.read(path)
        except UsageError as error:
            damaged[path] = error.problem if path.exists() else GONE
            continue

        listed = run.end.records if run.end else ()
        if any(entry.file == path.name and entry.head != record.head for entry in listed):
            record.problems.append(REPLACED)

        if record.intact:
            records.append(record)
            run.digests.append(Digest(path, record.head, record.length, verified=True, problems=()))
        else:
            damaged[path] = str(record.problems[0])

    reasons = [damaged[path] for path in run.paths if path in damaged]
    if reasons:
        is_gone = not all(path.exists() for path in run.paths)
        run.state = "missing record" if is_gone else "damaged record"
        run.reason = "; ".join(reasons)
        return []
    return records


def _evaluate(run: NightlyRun, model: ReportModel) -> None:
    """Fills in the results of a run, or why it is incomplete."""
    defects = [cluster.problem for cluster in model.missing] or threshold.unproved(model)
    if defects:
        run.state = "incomplete run"
        run.reason = "; ".join(defects)
        return

    run.on_test_cluster = any(is_test_cluster(cluster.facts) for cluster in model.clusters)
    run.is_simulated = any(nodes_of(cluster.facts) == "simulated" for cluster in model.clusters)
    run.uid = next((uid for cluster in model.clusters for uid in cluster.uids), "")
    run.failed = frozenset(finding.id for finding in offenders(model))
    run.totals = model.totals
    run.coverage = Counter(map(category, model.results))
    run.needs = prerequisites.summary(model)
    run.has_open_checks = any(map(threshold.is_open, model.results))
    run.filter_notice = model.filter_notice


def _outcomes(records: list[hash_chain.RecordFile]) -> list[object]:
    """Returns the content of a run without its times, texts and measurements."""
    outcomes: list[object] = []
    for record in records:
        outcomes.append(record.length)
        for line in record.lines:
            data = line["data"]
            fields = _DECIDING_FIELDS.get(line["kind"], ())
            outcomes.append([line["kind"], *map(data.get, fields)])

            # The id of a failure without a cause code depends on its text.
            findings = data.get("findings") or ()
            if not findings and data.get("verdict") == "failed":
                outcomes.append(data.get("reason"))

            for finding in findings:
                if finding.get("verdict") != "passed":
                    outcomes.append(list(map(finding.get, _FINDING_FIELDS)))
                    if not finding.get("code"):
                        outcomes.append(finding.get("seen"))
    return outcomes


def _read_exceptions(nights: Nights, earlier_runs: Iterable[NightlyRun]) -> None:
    """Adds the exceptions that the checked nights applied. The clusters of a night share one report."""
    chained = ExceptionLog()
    for run in sorted(earlier_runs, key=lambda run: run.started):
        if run.end:
            chained.add_earlier(run.end.exceptions)

    unchained = ExceptionLog()
    by_report = grouped((run.sarif, run) for run in nights.checked_runs)
    for path, runs in by_report.items():
        day = runs[-1].day
        end = runs[-1].end
        if end is None:
            if unchained.read(path, day) is None:
                nights.unknown_exceptions.add(day)
            continue

        if _digest(path) != end.sarif_sha256:
            nights.damaged_reports.add(path)

        failed = [id_ for run in runs for id_ in run.failed]
        accepted = chained.add(end.exceptions, failed, path, day)
        for run in runs:
            run.accepted = accepted

    nights.exceptions = chained.applied
    nights.earlier_exceptions = list(chained.earlier.values())
    nights.unchained_exceptions = unchained.applied


def _digest(path: Path) -> str:
    """Returns the SHA-256 of a file. Empty if it cannot be read."""
    with suppress(OSError, UsageError):
        return sha256(limits.read_bytes(path, limits.EVIDENCE_SIZE)).hexdigest()
    return ""
