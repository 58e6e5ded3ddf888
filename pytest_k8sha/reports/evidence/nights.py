"""The nightly runs of a period: on which nights each cluster was checked, and with which exceptions."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from functools import cached_property
from itertools import groupby, islice
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.core import fast_json, garbage_collection, limits
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.disaster_recovery.continuity.history import is_test_cluster
from pytest_k8sha.disaster_recovery.continuity.period import Period
from pytest_k8sha.reports import threshold
from pytest_k8sha.reports.fields import moment
from pytest_k8sha.reports.history.suggestions import as_problems
from pytest_k8sha.reports.history.tracker import Case, Tracker
from pytest_k8sha.reports.merge import merge
from pytest_k8sha.reports.model import Digest, severity_rank

if TYPE_CHECKING:
    from pytest_k8sha.reports.model import ReportModel, Totals

SARIF = "findings.sarif"
"""The report of a night that says which findings were accepted. Records do not contain exceptions."""

_DECIDING_FIELDS = {
    "run.start": ("clusters", "namespaces", "teams", "tool_version"),
    "cluster": ("name", "uid", "source_uid", "made", "provider", "problem", "unjudged"),
    "result": ("nodeid", "verdict", "subjects", "unfinished", "reason_code", "cause", "left_out"),
    "run.end": ("interrupted", "other_failures"),
}
"""By kind of line, the fields that decide whether a run is complete, and which problems it has."""
_FINDING_FIELDS = ("subject", "verdict", "code", "suggestion", "purpose")

State = Literal["checked", "the run broke", "damaged record", "only on a test cluster", "no record"]


@dataclass
class NightlyRun:
    """The run of one night on one cluster. ``reason`` says why it does not count as checked."""

    cluster: str
    started: datetime
    paths: list[Path]
    state: State = "checked"
    reason: str = ""
    on_test_cluster: bool = False
    totals: Totals | None = None
    has_open_checks: bool = False
    """Whether a check left a subject without a verdict."""
    filter_notice: str = ""
    digests: list[Digest] = field(default_factory=list)

    @property
    def day(self) -> date:
        return self.started.date()

    @property
    def sarif(self) -> Path:
        return self.paths[0].with_name(SARIF)


@dataclass(frozen=True)
class Gap:
    """Consecutive nights on which a cluster was not checked, for the same reason."""

    cluster: str
    period: Period
    state: State
    reason: str


@dataclass
class AppliedException:
    """An exception as the reports of the nights state it. ``reports`` has one of them for each day."""

    justification: str
    findings: set[str] = field(default_factory=set)
    reports: dict[date, Path] = field(default_factory=dict)


@dataclass
class Nights:
    """The nightly runs of the days in ``days``, oldest first."""

    days: list[date]
    runs: list[NightlyRun] = field(default_factory=list)
    oldest_stored: date = date.max
    problems: list[Case] = field(default_factory=list)
    exceptions: dict[str, AppliedException] = field(default_factory=dict)
    unknown_exceptions: set[date] = field(default_factory=set)
    """The checked nights whose report is missing or unreadable."""
    damaged: dict[Path, str] = field(default_factory=dict)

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
        checked = [run for run in self.runs if run.state == "checked"]
        return len({run.day for run in checked if run.has_open_checks or run.filter_notice})

    def _gaps_of(self, cluster: str) -> list[Gap]:
        # A complete run counts for its day, also if another run of that day broke.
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


def _folder_time(folder: Path) -> datetime | None:
    """Returns the time in the default name of a night's folder. None for another name."""
    with suppress(ValueError):
        return datetime.strptime(folder.name, "%Y%m%d-%H%M%S").replace(tzinfo=UTC)
    return None


def load(stores: Iterable[Path], period: Period, today: date) -> Nights:
    """Reads the nights of a period from the folders of stores, with one record in memory at a time."""
    nights = Nights(period.until(today).days)
    for (folder, cluster), paths in _records(stores).items():
        started = _start(paths[0]) or _folder_time(folder)
        if started is None:
            nights.damaged[paths[0]] = "it cannot be read, so its date is unknown"
            continue

        nights.oldest_stored = min(nights.oldest_stored, started.date())
        if started.date() in period.until(today):
            nights.runs.append(NightlyRun(cluster, started, paths))
    nights.runs.sort(key=lambda run: run.started)

    # Tonight's run may still be to come.
    if today in period and all(run.day != today for run in nights.runs):
        nights.days.remove(today)

    for runs in nights.by_cluster.values():
        _read_cluster(runs, nights)
    nights.problems.sort(
        key=lambda case: (bool(case.closed), -severity_rank(case.severity), case.since)
    )

    reports = {run.sarif: run.day for run in nights.runs if run.state == "checked"}
    for path, day in reports.items():
        _read_exceptions(path, day, nights)
    return nights


def _records(stores: Iterable[Path]) -> Mapping[tuple[Path, str], list[Path]]:
    """Returns the records by night and cluster. A lost cluster has a second record, which says why."""
    pairs = []
    for store in stores:
        for path in sorted(store.glob("nights/*/record-*.jsonl")):
            cluster = path.stem.removeprefix("record-").removesuffix(".lost")
            pairs.append(((path.parent, cluster), path))
    return grouped(pairs)


def _start(path: Path) -> datetime | None:
    """Returns when a record began. None if it cannot be read."""
    with suppress(UsageError):
        reader = hash_chain.Reader(path)
        for number, line in enumerate(islice(reader.lines, 3)):
            # The time of a damaged line could move the night out of the period.
            if len(reader.problems) <= number:
                return moment(line["time"])
    return None


def _read_cluster(runs: list[NightlyRun], nights: Nights) -> None:
    """Evaluates the runs of one cluster, and follows its problems from night to night."""
    # Separate trackers, so that a test cluster of the same name closes no problem of the cluster in use.
    trackers: dict[bool, Tracker] = {}
    model = None
    previous = None
    for run in runs:
        records = _read_records(run, nights.damaged)
        if not records:
            continue

        # Loading results and grouping them into problems is slow, and most nights are like the one before.
        outcomes = _outcomes(records)
        has_changed = outcomes != previous
        previous = outcomes
        if model is None or has_changed:
            model = merge(records)

        _evaluate(run, model)
        if has_changed and run.state == "checked":
            tracker = trackers.setdefault(run.on_test_cluster, Tracker())
            tracker.add(str(run.day), run.started, model)

    if len(trackers) > 1:
        del trackers[True]
        for run in runs:
            if run.on_test_cluster:
                run.state = "only on a test cluster"
                run.reason = "it has the name of the cluster in use"

    for tracker in trackers.values():
        for case in (*tracker.open.values(), *tracker.closed):
            nights.problems += as_problems(case, tracker.nights)


@garbage_collection.paused()
def _read_records(run: NightlyRun, damaged: dict[Path, str]) -> list[hash_chain.RecordFile]:
    """Reads and verifies the records of a run. If one is damaged, marks the run and returns none."""
    records = []
    for path in run.paths:
        try:
            record = hash_chain.read(path)
        except UsageError as error:
            damaged[path] = error.problem
            continue

        if record.intact:
            records.append(record)
            run.digests.append(Digest(path, record.head, record.length, verified=True, problems=()))
        else:
            damaged[path] = str(record.problems[0])

    reasons = [damaged[path] for path in run.paths if path in damaged]
    if reasons:
        run.state = "damaged record"
        run.reason = "; ".join(reasons)
        return []
    return records


def _evaluate(run: NightlyRun, model: ReportModel) -> None:
    """Fills in the results of a run, or why it broke."""
    defects = [cluster.problem for cluster in model.missing] or threshold.unproved(model)
    if defects:
        run.state = "the run broke"
        run.reason = "; ".join(defects)
        return

    run.on_test_cluster = any(is_test_cluster(cluster.facts) for cluster in model.clusters)
    run.totals = model.totals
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

            for finding in data.get("findings") or ():
                if finding.get("verdict") != "passed":
                    outcomes.append(list(map(finding.get, _FINDING_FIELDS)))
    return outcomes


def _read_exceptions(path: Path, day: date, nights: Nights) -> None:
    """Adds the exceptions that a night applied. Today's exceptions file cannot tell: it has changed since."""
    try:
        accepted = _accepted_findings(path)
    except (OSError, UsageError, ValueError, LookupError, TypeError):
        nights.unknown_exceptions.add(day)
        return

    for justification, finding in accepted:
        exception = nights.exceptions.setdefault(justification, AppliedException(justification))
        exception.findings.add(finding)
        exception.reports[day] = path


def _accepted_findings(path: Path) -> list[tuple[str, str]]:
    """Returns the justification and the name of each suppressed result in a SARIF file."""
    log = fast_json.loads(limits.read_bytes(path))
    accepted = []
    for result in log["runs"][0]["results"]:
        for suppression in result["suppressions"]:
            subject = result["locations"][0]["logicalLocations"][0]["fullyQualifiedName"]
            accepted.append((str(suppression["justification"]), f"{subject} ({result['ruleId']})"))
    return accepted
