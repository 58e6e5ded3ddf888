"""Builds the history from records, with one night in memory at a time."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import K8shaError, UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.nightly.history.cases import COPY_OF, Case, Cases, Night
from pytest_k8sha.nightly.history.fault_table.table import Collector
from pytest_k8sha.nightly.history.model import DAY, Expiry, History, Point
from pytest_k8sha.nightly.history.suggestions import as_problems
from pytest_k8sha.results import copies
from pytest_k8sha.results.exceptions.matching import covering, covering_its_cause
from pytest_k8sha.results.model import ReportModel, severity_rank
from pytest_k8sha.results.ownership import exposure
from pytest_k8sha.results.ownership.owners import Owners
from pytest_k8sha.results.ownership.selection import Selection
from pytest_k8sha.results.ownership.teams import narrow
from pytest_k8sha.results.shared_values import unchanged
from pytest_k8sha.results.tracking.tracker import combined_ids

if TYPE_CHECKING:
    from datetime import date, datetime

    from pytest_k8sha.nightly.history.fault_table.evidence import Ref
    from pytest_k8sha.nightly.history.nights import Sources
    from pytest_k8sha.results.exceptions import Rule
    from pytest_k8sha.results.findings import Offender


class _LatestTeams:
    """The latest team of each namespace and object. Not every record names the teams."""

    def __init__(self) -> None:
        self._objects: dict[tuple[str, str], str] = {}
        self._namespaces: dict[tuple[str, str], str] = {}

    def add(self, model: ReportModel, all_cases: Cases) -> None:
        """Remembers the teams of one night. They replace those of earlier nights."""
        self._objects.update(
            ((case.cluster, case.object), case.team)
            for case in all_cases.open.values()
            if case.team
        )
        for view in model.clusters:
            owners = Owners.of(view.facts)
            self._namespaces.update(
                ((view.name, name), team) for name, team in owners.teams.items()
            )
            if owners.teams:
                self._namespaces[view.name, ""] = owners.team_of("")

    def of(self, cluster: str, namespace: str, name: str) -> str:
        """Returns the team of an object, or else that of its namespace. Empty if no record names one."""
        return self._objects.get((cluster, name)) or self._namespaces.get((cluster, namespace), "")

    def of_workload(self, cluster: str, workload: Ref) -> str:
        return self.of(cluster, workload.namespace, str(workload))


def build(
    sources: Sources,
    *,
    teams: Sequence[str] = (),
    namespaces: Sequence[str] = (),
    exceptions: tuple[Path, list[Rule]] | None = None,
    expiry_days: int = 30,
    before_night: Callable[[], None] = lambda: None,
) -> History:
    """Reads all records. The filters apply afterwards, so a problem that changes its team does not count as fixed.

    Raises `UsageError` for a team or namespace that no record has.
    """
    all_cases = Cases()
    collector = Collector()
    owners = _LatestTeams()
    now = clock.wall()
    selection = Selection.of(teams, namespaces)
    copy_notice = ""
    combined: dict[str, str] = {}
    for night, model in sources.load():
        before_night()
        _add_exposures(model, selection)
        with unchanged(model):
            all_cases.add(night.name, night.started, model)
            combined = combined_ids(model, combined, {id_ for _, id_ in all_cases.open})
        collector.add_run(model)
        copy_notice = copies.notice(model) or copy_notice
        owners.add(model, all_cases)
    _add_drills(collector, sources)

    cases = [*all_cases.open.values(), *all_cases.closed]
    for case in cases:
        case.team = case.team or owners.of(case.cluster, case.namespace, case.object)

    if selection:
        rows = collector.table(owners.of_workload).rows
        _require("team", teams, {case.team for case in cases} | {row.team for row in rows})
        workloads = {row.workload.namespace for row in rows}
        _require("namespace", namespaces, {case.namespace for case in cases} | workloads)

    def is_selected(team: str, namespace: str) -> bool:
        return selection.includes(namespace, team)

    cases = [case for case in cases if is_selected(case.team, case.namespace)]
    open_cases, closed_cases = _open_and_closed(cases, now)

    history = History(
        today=now.date(),
        points=_points(all_cases.nights, cases, now),
        open=open_cases,
        closed=closed_cases,
        faults=collector.table(owners.of_workload, is_selected),
        teams=tuple(teams),
        namespaces=tuple(namespaces),
        hidden=len(all_cases.open) - len(open_cases),
        expiry_days=expiry_days,
        notes=sources.notes,
        copy_notice=copy_notice,
        combined_ids=combined,
    )
    if exceptions:
        _apply_exceptions(history, *exceptions)

    history.without_suggestions = _without_suggestions(history, all_cases, now)
    return history


def _open_and_closed(cases: list[Case], now: datetime) -> tuple[list[Case], list[Case]]:
    """Returns the open cases, the most severe first, and the closed ones, the latest first."""
    open_cases = [case for case in cases if case.findings]
    open_cases.sort(key=lambda case: (-severity_rank(case.severity), case.since, case.title))
    closed_cases = [case for case in cases if case.closed]
    closed_cases.sort(key=lambda case: case.closed or now, reverse=True)
    return open_cases, closed_cases


def _without_suggestions(history: History, all_cases: Cases, now: datetime) -> History:
    """Returns the history of the problems alone, with the number of open suggestions."""
    cases = []
    accepted = {}
    for case in (*history.open, *history.closed):
        for period in as_problems(case, all_cases.nights):
            cases.append(period)
            if period.findings and case in history.accepted:
                accepted[period] = history.accepted[case]

    open_cases, closed_cases = _open_and_closed(cases, now)
    all_open = sum(not case.suggestion for case in all_cases.open.values())
    return replace(
        history,
        points=_points(all_cases.nights, cases, now),
        open=open_cases,
        closed=closed_cases,
        hidden=all_open - len(open_cases),
        accepted=accepted,
        suggestions=len(history.open) - len(open_cases),
    )


def _add_drills(collector: Collector, sources: Sources) -> None:
    """Adds the drills to the table of service by fault. One that cannot be read becomes a note."""
    # A resumed drill has several records in its folder.
    for folder, paths in grouped((path.parent, path) for path in sources.drills).items():
        try:
            for drill in drill_record.load(*paths):
                collector.add_drill(drill)
        except K8shaError as error:
            sources.notes.append(f"The drill in {folder} is not used: {error.problem}.")


def _add_exposures(model: ReportModel, selection: Selection) -> None:
    """Adds the findings that only a filtered report has."""
    for result in model.results:
        if selection and result.check == check_with(Tag.NEIGHBOUR_ACCESS):
            [narrowed] = narrow(replace(model, results=[result]), selection).results
            result.findings += tuple(
                finding for finding in narrowed.findings if finding.code in exposure.CODES
            )


def _require(option: str, values: Sequence[str], allowed: set[str]) -> None:
    """Raises `UsageError` for a selected team or namespace that has neither a problem nor a workload."""
    for value in values:
        if value not in allowed:
            problem = f"no problem or workload in the records belongs to this {option}"
            raise UsageError(
                problem, value=value, allowed=sorted(allowed - {""}), remedy=f"correct --{option}"
            )


def _points(nights: list[Night], cases: list[Case], now: datetime) -> list[Point]:
    """Returns the nights, and the gaps between them and up to ``now``."""
    # By how much each count changes on each night. The loop below adds these up.
    steps: list[Counter[tuple[str, str, bool]]] = [Counter() for _ in range(len(nights) + 1)]
    new = Counter[int]()
    fixed = Counter[int]()
    for case in cases:
        previous = None
        for index, mark in case.changes:
            if previous and previous.counted:
                steps[index][case.team, previous.severity, previous.evaluated] -= 1
            if mark and mark.counted:
                steps[index][case.team, mark.severity, mark.evaluated] += 1
            previous = mark

        last_night, _ = case.changes[-1]
        new[case.first_night] += case.new
        fixed[last_night] += case.state == "fixed"

    points = []
    counts = Counter[tuple[str, str, bool]]()
    for index, night in enumerate(nights):
        counts.update(steps[index])
        shown = +counts if night.has_data else None  # a copy, without the counts of zero
        points.append(
            Point(night.started, night.name, 1, shown, new[index], fixed[index], night.missing)
        )
        following = nights[index + 1].started if index + 1 < len(nights) else now
        missing = round((following - night.started) / DAY) - 1
        if missing > 0:
            points.append(Point(night.started + DAY, days=missing))
    return points


def _apply_exceptions(history: History, path: Path, rules: list[Rule]) -> None:
    """Marks the accepted problems, and lists the exceptions that expire. An accepted problem is still open."""
    history.exceptions_file = str(path)
    by_check = grouped((rule.check, rule) for rule in rules)
    offenders = (entry.finding for case in history.open for entry in case.findings.values())
    peers = grouped(((offender.check, offender.cluster), offender) for offender in offenders)

    # Both are by the `id` of an exception, which is not hashable.
    covered: dict[int, dict[Case, None]] = {}
    matched: set[int] = set()
    for case in history.open:
        ends = []
        for matches in _exceptions_of(case, by_check, peers, history.today):
            if matches:
                matched.update(map(id, matches))
                covered.setdefault(id(matches[0]), {})[case] = None
                ends.append(matches[0].until)

        if len(ends) == len(case.findings) and min(ends) >= history.today:
            history.accepted[case] = min(ends)

    filtered = bool(history.teams or history.namespaces)
    for rule in sorted(rules, key=lambda rule: rule.until):
        days_left = (rule.until - history.today).days
        unused = not filtered and days_left >= 0 and id(rule) not in matched
        if days_left <= history.expiry_days and (id(rule) in covered or unused):
            history.expiring.append(Expiry(rule, days_left, list(covered.get(id(rule), ()))))


def _exceptions_of(
    case: Case,
    by_check: dict[str, list[Rule]],
    peers: dict[tuple[str, str], list[Offender]],
    today: date,
) -> Iterator[list[Rule]]:
    """Yields the exceptions that cover each finding of a case."""
    uid = case.uid.removeprefix(COPY_OF)
    findings = [entry.finding for entry in case.findings.values()]
    direct = {}
    for finding in findings:
        # An exception for a problem has no check.
        candidates = [*by_check.get(finding.check, ()), *by_check.get("", ())]
        candidates = [rule for rule in candidates if rule.uid in {"", uid}]
        of_check = peers[finding.check, finding.cluster]
        direct[finding.id] = covering(
            candidates, finding, case, of_check, today, foreign=case.foreign
        )

    for finding in findings:
        yield direct[finding.id] or covering_its_cause(finding, case.cause, findings, direct)
