"""Follows problems from night to night.

A problem closes only when each of its findings was evaluated again and no longer fails. A finding that can no longer be
evaluated, or that a worse one hides, keeps its problem open at its severity.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.reports.compare import Key, continued
from pytest_k8sha.reports.fault_table.trials import TRIALS
from pytest_k8sha.reports.fields import moment
from pytest_k8sha.reports.findings import Offender, foreign_clusters, index
from pytest_k8sha.reports.findings import match as match_findings
from pytest_k8sha.reports.history.reevaluation import Reevaluation
from pytest_k8sha.reports.model import SEVERITIES, ReportModel, severity_rank
from pytest_k8sha.reports.problems import Problem, problems, symptoms

if TYPE_CHECKING:
    from pytest_k8sha.reports.coverage import Coverage

State = Literal["open", "worse", "absorbed", "not evaluated", "fixed", "deleted"]

_ROOT_CAUSE = "single-replica"
"""Checks of redundancy have nothing to evaluate for a workload with this finding."""
_SAME_DAY = timedelta(hours=20)
"""A cluster that another store's night checked within this time does not count as missing."""


@dataclass(slots=True)
class OpenFinding:
    offender: Offender
    since: datetime
    dated: bool
    """Whether an earlier night evaluated its subject without this finding, so that ``since`` is its start."""
    selected: bool = False
    """Whether ``--namespace`` named its namespace in the availability suite."""
    hidden_by: frozenset[str] = frozenset()
    """The ids of the findings that appeared on its object when it disappeared."""


@dataclass(slots=True, eq=False)
class Case:
    """One problem, from the night on which it appears until it closes. A problem that returns is a new case."""

    id: str
    cluster: str
    uid: str
    foreign: bool
    since: datetime
    dated: bool
    new: bool
    """False if it was open on the first night of its cluster, or continues another case."""
    title: str = ""
    object: str = ""
    namespace: str = ""
    team: str = ""
    severity: str = ""
    state: State = "open"
    reason: str = ""
    worse: str = ""
    """How it got worse, until that is undone."""
    first_severity: str = ""
    causes: set[str] = field(default_factory=set)
    """The ids of the findings that show its cause. The others only follow from it."""
    findings: dict[str, OpenFinding] = field(default_factory=dict)
    closed: datetime | None = None
    changes: list[tuple[int, tuple[str, bool] | None]] = field(default_factory=list)
    """From which night on it had which severity, and whether it was evaluated. None ends the case."""
    cause: str = ""


@dataclass(frozen=True)
class Night:
    name: str
    started: datetime
    has_data: bool
    missing: tuple[str, ...]
    """The clusters of this or an earlier night that have no verdict."""


@dataclass
class _Tonight:
    time: datetime
    evaluation: Reevaluation
    problems: dict[tuple[str, str], Problem]
    """By the cluster's identity and the problem's id."""
    findings: dict[tuple[str, str], tuple[Offender, Problem]]
    appeared: dict[tuple[str, str], list[Offender]] = field(default_factory=dict)
    """The findings that were not open before, by cluster and object."""
    trials_only: bool = False
    shared: set[str] = field(default_factory=set)
    """The ids of findings that several problems have, as equal bindings do. Each of them can be fixed on its own."""


class Tracker:
    """Takes the nights oldest first. Keeps the findings of open problems, and one small entry for each closed one."""

    def __init__(self) -> None:
        self.nights: list[Night] = []
        self.open: dict[tuple[str, str], Case] = {}
        self.closed: list[Case] = []
        self._evaluated: dict[tuple[str, Key], Coverage] = {}
        self._checked: dict[str, datetime] = {}
        self._identities: set[tuple[str, str]] = set()
        self._versions: set[str] = set()

    def add(self, name: str, time: datetime, model: ReportModel) -> None:
        """Adds a night. A run of trials alone is not a night: it changes only the findings of its checks."""
        evaluation = Reevaluation(model)
        current = {(evaluation.identities.get(p.cluster, ""), p.id): p for p in problems(model)}
        listed = [
            ((uid, f.id), f, problem)
            for (uid, _), problem in current.items()
            for f in problem.findings
        ]
        by_id = index(f for _, f, _ in listed)
        findings = {key: (f, problem) for key, f, problem in listed if f is by_id[f.id]}
        shared = {f.id for key, f, problem in listed if problem is not findings[key][1]}
        trials_only = bool(model.results) and all(
            r.impact == "disrupt" or r.check in TRIALS for r in model.results
        )
        tonight = _Tonight(
            time, evaluation, current, findings, trials_only=trials_only, shared=shared
        )
        self._rename(tonight, {run.tool_version for run in model.runs} - {""})
        earlier = {
            (case.uid, id_): f for case in self.open.values() for id_, f in case.findings.items()
        }
        for key in findings.keys() - earlier.keys():
            offender = findings[key][0]
            tonight.appeared.setdefault((offender.cluster, _object(offender)), []).append(offender)

        foreign = foreign_clusters(model)
        for key, problem in current.items():
            if key not in self.open:
                first = earlier.get((key[0], problem.findings[0].id))
                start = first or self._start(tonight, key[0], problem.findings[0])
                new = first is None and (problem.cluster, key[0]) in self._identities
                is_foreign = problem.cluster in foreign
                self.open[key] = Case(
                    problem.id, problem.cluster, key[0], is_foreign, start.since, start.dated, new
                )

        for key, case in list(self.open.items()):
            self._update(case, tonight, earlier)
            mark = (case.severity, case.state != "not evaluated") if case.findings else None
            if not case.changes or case.changes[-1][1] != mark:
                case.changes.append((len(self.nights), mark))
            if not case.findings:
                self.closed.append(self.open.pop(key))

        self._remember(name, tonight, model)

    def _remember(self, name: str, tonight: _Tonight, model: ReportModel) -> None:
        evaluation = tonight.evaluation
        time = tonight.time
        for key in evaluation.results:
            if not evaluation.obstacle(key):
                self._evaluated[evaluation.identities.get(key[1], ""), key] = evaluation.coverage(
                    key
                )

        if tonight.trials_only:
            return

        checked = {view.name for view in model.clusters if view.totals.judged}
        self._identities.update((cluster, evaluation.identities[cluster]) for cluster in checked)
        self._checked.update(dict.fromkeys(checked, time))
        expected = {
            *evaluation.clusters,
            *(cluster for cluster, at in self._checked.items() if time - at > _SAME_DAY),
        }
        self.nights.append(
            Night(name, time, bool(checked), tuple(sorted(expected - checked - {""})))
        )

    def _start(self, tonight: _Tonight, uid: str, offender: Offender) -> OpenFinding:
        coverage = self._evaluated.get((uid, (offender.check, offender.cluster)))
        if coverage and coverage.judged(offender):
            return OpenFinding(offender, tonight.time, dated=True)
        return OpenFinding(
            offender, min(moment(offender.since) or tonight.time, tonight.time), dated=False
        )

    def _rename(self, tonight: _Tonight, versions: set[str]) -> None:
        """Continues the cases whose findings have other ids tonight: they narrowed, or had no cause codes."""
        upgraded = bool(versions and self._versions) and versions != self._versions
        self._versions = versions or self._versions
        candidates = [
            (case, finding)
            for case in self.open.values()
            if tonight.evaluation.identities.get(case.cluster) == case.uid
            for id_, finding in case.findings.items()
            # A part of it can split off.
            if (case.uid, id_) not in tonight.findings or finding.offender.targets
        ]
        if not candidates:
            return

        offenders = index(finding.offender for _, finding in candidates)
        old = {
            f.offender.id: (case, f)
            for case, f in candidates
            if f.offender is offenders[f.offender.id]
        }
        ids = {id_ for case in self.open.values() for id_ in case.findings}
        new = {
            id_: offender for (_, id_), (offender, _) in tonight.findings.items() if id_ not in ids
        }
        pairs = [
            (id_, o.id)
            for id_, olds in match_findings(new.values(), offenders.values()).items()
            for o in olds
        ]
        if upgraded:
            since, _ = continued(new, offenders, upgraded=True)
            by_subject = {(o.check, o.cluster, o.name): id_ for id_, o in offenders.items()}
            reworded = since.keys() - dict(pairs).keys()
            pairs += [
                (id_, by_subject[new[id_].check, new[id_].cluster, new[id_].name])
                for id_ in sorted(reworded)
            ]

        for new_id, old_id in pairs:
            case, finding = old[old_id]
            offender, problem = tonight.findings[case.uid, new_id]
            if (case.uid, old_id) not in tonight.findings:
                case.findings.pop(old_id, None)

            successor = self.open.get(key := (case.uid, problem.id))
            if successor is None or case.changes[0][0] < successor.changes[0][0]:
                # The earlier nights then count tonight's problems: another grouping must not look like progress.
                kept = successor.findings if successor else {}
                self.open[key] = replace(
                    case, id=problem.id, findings=kept, causes=set(), changes=list(case.changes)
                )
                self.open[key].first_severity = problem.severity

            self.open[key].findings[new_id] = OpenFinding(offender, finding.since, finding.dated)
            if finding.offender.code:
                self.open[key].worse = ""

        self.open = {key: case for key, case in self.open.items() if case.findings}

    def _update(
        self, case: Case, tonight: _Tonight, earlier: dict[tuple[str, str], OpenFinding]
    ) -> None:
        problem = tonight.problems.get((case.uid, case.id))
        before = case.findings
        case.findings = {}
        if problem:
            self._confirm(case, problem, tonight, earlier)

        marks: list[tuple[State, str]] = []
        for id_, finding in before.items():
            if id_ not in case.findings and (
                mark := self._absence(case, finding, tonight, confirmed=bool(problem))
            ):
                case.findings[id_] = finding
                marks.append(mark)

        if not case.findings:
            deleted = all(
                tonight.evaluation.deleted(finding.offender) for finding in before.values()
            )
            case.state = "deleted" if deleted else "fixed"
            case.reason = ""
            case.closed = tonight.time
            case.causes.clear()
            return

        case.causes &= case.findings.keys()
        severities = {finding.offender.severity for finding in case.findings.values()}
        case.severity = (
            severities.pop() if len(severities) == 1 else max(severities, key=severity_rank)
        )
        if not case.changes:
            case.first_severity = case.severity
        if not problem:
            case.state, case.reason = min(marks, key=lambda mark: mark[0] != "absorbed")
        elif case.severity in SEVERITIES[: SEVERITIES.index(case.first_severity)]:
            case.state, case.reason = (
                "worse",
                f"its severity was {case.first_severity or 'unrated'}",
            )
        else:
            gained = [
                offender for offender in problem.findings if (case.uid, offender.id) not in earlier
            ]
            earlier_findings = [finding.offender for finding in before.values()]
            gained = [
                offender
                for offender in gained
                if not symptoms.repeated(offender, problem.cause, earlier_findings)
            ]
            case.worse = (
                _growth(gained, before) if case.findings.keys() != before.keys() else case.worse
            )
            case.state, case.reason = ("worse", case.worse) if case.worse else ("open", "")

    def _confirm(
        self,
        case: Case,
        problem: Problem,
        tonight: _Tonight,
        earlier: dict[tuple[str, str], OpenFinding],
    ) -> None:
        case.title = problem.title
        case.object = problem.object
        case.namespace = problem.namespace
        case.team = problem.team
        case.cause = problem.cause
        case.causes = {*case.causes, problem.findings[0].id} - tonight.shared
        for offender in problem.findings:
            finding = earlier.get((case.uid, offender.id)) or self._start(
                tonight, case.uid, offender
            )
            result = tonight.evaluation.results[offender.check, offender.cluster][0]
            selected = result.suite == "availability" and offender.namespace in result.namespaces
            case.findings[offender.id] = OpenFinding(
                offender, finding.since, finding.dated, selected
            )

    def _absence(
        self, case: Case, finding: OpenFinding, tonight: _Tonight, *, confirmed: bool
    ) -> tuple[State, str] | None:
        """Returns why a finding that its problem lacks tonight still counts. Returns None if it no longer does."""
        offender = finding.offender
        evaluation = tonight.evaluation
        moved = tonight.findings.get((case.uid, offender.id))
        if moved:
            if offender.id not in case.causes:
                return None
            return ("absorbed", f"now part of: {moved[1].title}")

        other_store = offender.cluster not in evaluation.clusters and bool(evaluation.clusters)
        if (
            tonight.trials_only and (offender.check, offender.cluster) not in evaluation.results
        ) or (
            other_store
            and tonight.time - self._checked.get(offender.cluster, case.since) < _SAME_DAY
        ):
            return case.state, case.reason

        doubt = evaluation.doubt(offender, case.uid, selected=finding.selected)
        if offender.id in case.causes and (
            title := _hidden(case, finding, tonight, confirmed=confirmed)
        ):
            return "absorbed", f"hidden by: {title}"

        return ("not evaluated", doubt) if doubt else None


def _object(offender: Offender) -> str:
    return str(offender.namespaced_object or offender.name)


def _hidden(case: Case, finding: OpenFinding, tonight: _Tonight, *, confirmed: bool) -> str:
    """Returns the title of the problem that took the place of a finding: one of the same check and object, or the root
    cause. Empty if there is none."""
    offender = finding.offender
    passed = tonight.evaluation.passed(offender)
    finding.hidden_by |= {
        other.id
        for other in tonight.appeared.get((offender.cluster, _object(offender)), ())
        if (other.check, other.name) == (offender.check, offender.name)
        or (other.code == _ROOT_CAUSE and offender.check.startswith("AVL-"))
    }
    for id_ in sorted(finding.hidden_by):
        other, problem = tonight.findings.get((case.uid, id_), (None, None))
        if other is None or problem is None or (confirmed and problem.id == case.id):
            continue
        if not passed or (other.check, other.subject) == (offender.check, offender.subject):
            return problem.title
    return ""


def _growth(gained: list[Offender], before: dict[str, OpenFinding]) -> str:
    """Describes the findings that a problem has gained. Fewer values in a cause code are not a gain."""
    if not before:
        return ""

    values: dict[tuple[str, str, str], set[str]] = {}
    for finding in before.values():
        cause, _, listed = finding.offender.code.partition(":")
        values.setdefault((finding.offender.check, finding.offender.name, cause), set()).update(
            listed.split(",")
        )

    for offender in gained:
        cause, _, listed = offender.code.partition(":")
        earlier = values.get((offender.check, offender.name, cause))
        if earlier is None or (not listed.isdigit() and not earlier.issuperset(listed.split(","))):
            return f"{offender.check} now also finds: {offender.seen}"
    return ""
