"""Follows problems from night to night. The tracker says which findings are open, and a case adds dates and states.

A problem closes only when each of its findings was evaluated again and no longer fails. A finding that can no longer be
evaluated, or that a worse one hides, keeps its problem open at its severity.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Literal, NamedTuple

from pytest_k8sha.core.catalogue.check_index import declared_trials
from pytest_k8sha.nightly.history.fault_table.evidence import identity
from pytest_k8sha.results import copies
from pytest_k8sha.results.fields import moment
from pytest_k8sha.results.findings import Offender, foreign_clusters
from pytest_k8sha.results.model import ClusterView, ReportModel, severity_rank
from pytest_k8sha.results.problems import Problem, object_problems
from pytest_k8sha.results.shared_values import unchanged
from pytest_k8sha.results.tracking.tracker import Changes, Known, OpenFinding, versions_of

if TYPE_CHECKING:
    from pytest_k8sha.results.tracking.coverage import Coverage
    from pytest_k8sha.results.tracking.evaluation import Key

State = Literal["open", "worse", "absorbed", "not evaluated", "fixed", "deleted"]

COPY_OF = "copy:"
"""The prefix of a twin's identity, before the UID of its source."""
_SAME_DAY = timedelta(hours=20)
"""A cluster that another store's night checked within this time does not count as missing."""


class Mark(NamedTuple):
    """How an open case appears in the counts of a night."""

    severity: str
    evaluated: bool
    counted: bool


@dataclass(slots=True, eq=False)
class Case:
    """One problem, from the night on which it appears until it closes. A problem that returns is a new case."""

    id: str
    cluster: str
    uid: str
    """The identity of the cluster. Another cluster of the same name has other cases."""
    foreign: bool
    """Whether k8sha did not create the cluster."""
    since: datetime
    dated: bool
    """Whether ``since`` is when it began. Otherwise it may be older."""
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
    changes: list[tuple[int, Mark | None]] = field(default_factory=list)
    """From which night on it had which mark. None ends the case."""
    cause: str = ""
    suggestion: bool = False
    kinds: list[tuple[int, bool]] = field(default_factory=list)
    """From which night on it was a suggestion, or a problem."""
    counted: bool = True
    """False if another problem has taken its place, and counts for both."""

    @property
    def first_night(self) -> int:
        night, _ = self.changes[0]
        return night


@dataclass(frozen=True)
class Night:
    """One night of the history. ``has_data`` is false if no cluster got a verdict."""

    name: str
    started: datetime
    has_data: bool
    missing: tuple[str, ...]
    """The clusters of this or an earlier night that have no verdict."""


class _Start(NamedTuple):
    since: datetime
    dated: bool
    """Whether an earlier night evaluated the subject without the finding, so that it began at ``since``."""


class _Tonight:
    """The night that is being added, indexed for lookups. It has only the findings of its own clusters."""

    def __init__(
        self, model: ReportModel, time: datetime, identities: dict[str, str], known: Known
    ) -> None:
        self.time = time
        self.identities = identities
        self.problems = {problem.id: problem for problem in object_problems(model)}
        listed = [(f, problem) for problem in self.problems.values() for f in problem.findings]
        self.changes = Changes(model, known, (finding for finding, _ in listed))

        self.earlier = {entry.finding.id: entry for entry in known.findings}
        self.new = {finding.id: finding for finding in self.changes.new}
        problem_of = self.changes.problem_of
        self.shared = {f.id for f, problem in listed if problem is not problem_of[f.id]}
        """The ids of findings that several problems have, as equal bindings do. Each can be fixed on its own."""

        entries = self.changes.open.values()
        self.open_ids = {entry.problem_id for entry in entries} | self.problems.keys()
        """The problems and suggestions that the nightly run counts."""
        self.problem_ids = {entry.problem_id for entry in entries if not entry.suggestion}

        is_experiment = [
            r.impact == "disrupt" or r.check in declared_trials() for r in model.results
        ]
        self.experiments_only = bool(is_experiment) and all(is_experiment)

    def uid(self, cluster: str) -> str:
        return self.identities.get(cluster, "")


class Cases:
    """Builds the history of problems from nights, which must be added oldest first.

    It keeps the findings of open problems, and one small entry for each closed one.
    """

    def __init__(self) -> None:
        self.nights: list[Night] = []
        self.open: dict[tuple[str, str], Case] = {}
        """By the cluster's identity and the problem's id."""
        self.closed: list[Case] = []
        self._findings: dict[tuple[str, str], OpenFinding] = {}
        self._starts: dict[tuple[str, str], _Start] = {}
        """Like the open findings, by the cluster's identity and the finding's id."""
        self._overflow: dict[Key, int] = {}
        self._versions: set[str] = set()
        self._evaluated: dict[tuple[str, Key], Coverage] = {}
        """The subjects that each check covered when it was last evaluated, by the cluster's identity."""
        self._checked: dict[str, datetime] = {}
        """When each cluster last got a verdict."""
        self._identities: set[tuple[str, str]] = set()
        """The name and identity of each cluster that a night has checked."""

    def add(self, name: str, time: datetime, model: ReportModel) -> None:
        """Adds a night. A run of experiments alone is not a night: it changes only the findings of its checks."""
        with unchanged(model):
            tonight = self._track(model, time)

        self._continue_cases(tonight)
        self._open_cases(tonight, foreign_clusters(model))
        for key, case in list(self.open.items()):
            self._update(case, tonight)
            self._mark(case)
            if not case.findings:
                self.closed.append(self.open.pop(key))

        self._remember(name, tonight, model)

    def _track(self, model: ReportModel, time: datetime) -> _Tonight:
        """Updates the open findings of the night's clusters, and their dates."""
        identities = _identities(model.clusters)
        earlier = {
            (uid, id_): entry
            for (uid, id_), entry in self._findings.items()
            if identities.get(entry.finding.cluster, "") == uid
        }
        known = Known(list(earlier.values()), self._versions, self._overflow)
        tonight = _Tonight(model, time, identities, known)

        entries = tonight.changes.open.items()
        findings = {(tonight.uid(entry.finding.cluster), id_): entry for id_, entry in entries}
        starts = {key: self._start(entry.finding, tonight) for key, entry in findings.items()}
        for key in earlier.keys() - findings.keys():
            del self._findings[key], self._starts[key]

        self._findings |= findings
        self._starts |= starts
        self._overflow = tonight.changes.overflow
        self._versions = versions_of(model) - {""} or self._versions
        return tonight

    def _start(self, finding: Offender, tonight: _Tonight) -> _Start:
        """Dates an open finding. It began tonight only if an earlier night saw its subject without it."""
        uid = tonight.uid(finding.cluster)
        for earlier in (finding, *tonight.changes.continued.get(finding.id, ())):
            if (uid, earlier.id) in self._starts:
                return self._starts[uid, earlier.id]

        coverage = self._evaluated.get((uid, (finding.check, finding.cluster)))
        if coverage and coverage.judged(finding):
            return _Start(tonight.time, dated=True)
        return _Start(min(moment(finding.since) or tonight.time, tonight.time), dated=False)

    def _continue_cases(self, tonight: _Tonight) -> None:
        """Continues the cases whose findings have other ids tonight: they narrowed, or had no cause codes."""
        origins = dict(self.open)
        for new_id, continued in tonight.changes.continued.items():
            if new_id in tonight.earlier:
                continue
            for old in continued:
                case = origins.get((tonight.uid(old.cluster), tonight.earlier[old.id].problem_id))
                if case:
                    self._move(case, old, tonight.changes.open[new_id], tonight)

        self.open = {key: case for key, case in self.open.items() if case.findings}

    def _move(self, case: Case, old: Offender, entry: OpenFinding, tonight: _Tonight) -> None:
        """Continues a finding under its new id, in the case of tonight's problem."""
        # A part of a finding about connections can split off, although its id remains.
        if old.id not in tonight.changes.open:
            case.findings.pop(old.id, None)

        key = case.uid, entry.problem_id
        successor = self.open.get(key)
        if successor is None or case.first_night < successor.first_night:
            # The earlier nights then count tonight's problems: another grouping must not look like progress.
            successor = replace(
                case,
                id=entry.problem_id,
                first_severity=tonight.problems[entry.problem_id].severity,
                findings=successor.findings if successor else {},
                causes=set(),
                changes=list(case.changes),
                kinds=list(case.kinds),
            )
            self.open[key] = successor

        successor.findings[entry.finding.id] = entry
        if old.code:
            successor.worse = ""

    def _open_cases(self, tonight: _Tonight, foreign: set[str]) -> None:
        """Opens a case for each problem that has none. If its first finding was open in another, it keeps that date."""
        for id_, problem in tonight.problems.items():
            uid = tonight.uid(problem.cluster)
            if (uid, id_) in self.open:
                continue

            lead = problem.findings[0]
            start = self._starts[uid, lead.id]
            self.open[uid, id_] = Case(
                id=id_,
                cluster=problem.cluster,
                uid=uid,
                foreign=problem.cluster in foreign,
                since=start.since,
                dated=start.dated,
                new=lead.id in tonight.new and (problem.cluster, uid) in self._identities,
            )

    def _update(self, case: Case, tonight: _Tonight) -> None:
        """Gives a case tonight's findings and state. It keeps the findings that tonight does not show to be gone."""
        is_tonights = tonight.uid(case.cluster) == case.uid
        problem = tonight.problems.get(case.id) if is_tonights else None
        before = case.findings
        case.findings = {}
        if problem:
            _confirm(case, problem, tonight)

        absences = []
        for id_, entry in before.items():
            if id_ in case.findings:
                continue
            absorber = tonight.changes.absorber(entry) if is_tonights else None
            absence = self._absence(case, entry, absorber, tonight)
            if absence:
                case.findings[id_] = replace(entry, absorbed_by=absorber.id) if absorber else entry
                absences.append(absence)

        if not case.findings:
            _close(case, before, tonight)
            return

        if is_tonights:
            case.counted = case.id in tonight.open_ids
        case.causes &= case.findings.keys()
        severities = {entry.finding.severity for entry in case.findings.values()}
        case.severity = max(severities, key=severity_rank)
        if not case.changes:
            case.first_severity = case.severity

        if problem:
            case.reason = _how_worse(case, problem, before, tonight)
            case.state = "worse" if case.reason else "open"
        else:
            # Of the reasons that keep the case open, "absorbed" comes first.
            absorbed = [(state, reason) for state, reason in absences if state == "absorbed"]
            case.state, case.reason = (absorbed or absences)[0]

    def _absence(
        self, case: Case, entry: OpenFinding, absorber: Offender | None, tonight: _Tonight
    ) -> tuple[State, str] | None:
        """Returns why a case keeps a finding that its problem lacks tonight. Returns None if it does not."""
        finding = entry.finding
        changes = tonight.changes
        uid = tonight.uid(case.cluster)
        is_cause = finding.id in case.causes
        moved_to = changes.problem_of.get(finding.id)
        if moved_to and uid == case.uid:
            return ("absorbed", f"now part of: {moved_to.title}") if is_cause else None

        if self._is_out_of_scope(finding, case, tonight):
            return case.state, case.reason
        if uid and uid != case.uid:
            return "not evaluated", "the cluster was replaced"

        if absorber:
            other = changes.problem_of[absorber.id]
            if finding.id in changes.open or (is_cause and other.id != case.id):
                return "absorbed", f"hidden by: {other.title}"

        doubt = changes.evaluation.doubt(finding, selected=entry.selected)
        if not doubt and uid != case.uid:
            doubt = "the record does not identify the cluster"
        return ("not evaluated", doubt) if doubt else None

    def _is_out_of_scope(self, finding: Offender, case: Case, tonight: _Tonight) -> bool:
        """Whether the run was not meant to evaluate a finding: it has other experiments, or is of another store."""
        evaluation = tonight.changes.evaluation
        if tonight.experiments_only and not evaluation.results_for(finding):
            return True

        in_other_store = bool(evaluation.clusters) and finding.cluster not in evaluation.clusters
        last_checked = self._checked.get(finding.cluster, case.since)
        return in_other_store and tonight.time - last_checked < _SAME_DAY

    def _mark(self, case: Case) -> None:
        """Notes what has changed for the counts of the night."""
        mark = None
        if case.findings:
            mark = Mark(case.severity, case.state != "not evaluated", case.counted)
        _note_change(case.changes, len(self.nights), mark)
        _note_change(case.kinds, len(self.nights), case.suggestion)

    def _remember(self, name: str, tonight: _Tonight, model: ReportModel) -> None:
        """Stores what later nights need to know: which checks were evaluated, and which clusters were checked."""
        evaluation = tonight.changes.evaluation
        time = tonight.time
        for check, cluster in evaluation.results:
            coverage = evaluation.coverage(check, cluster)
            if coverage.complete:
                self._evaluated[tonight.uid(cluster), (check, cluster)] = coverage

        if tonight.experiments_only:
            return

        checked = {view.name for view in model.clusters if view.totals.judged}
        self._identities.update((cluster, tonight.uid(cluster)) for cluster in checked)
        self._checked.update(dict.fromkeys(checked, time))

        overdue = {cluster for cluster, at in self._checked.items() if time - at > _SAME_DAY}
        missing = (overdue | evaluation.clusters.keys()) - checked - {""}
        self.nights.append(Night(name, time, bool(checked), tuple(sorted(missing))))


def _note_change[Value](changes: list[tuple[int, Value]], night: int, value: Value) -> None:
    if changes:
        _, last_value = changes[-1]
        if last_value == value:
            return
    changes.append((night, value))


def _confirm(case: Case, problem: Problem, tonight: _Tonight) -> None:
    """Copies the texts and findings of tonight's problem into its case."""
    case.title = problem.title
    case.object = problem.object
    case.namespace = problem.namespace
    case.team = problem.team
    case.cause = problem.cause
    case.suggestion = problem.suggestion and problem.id not in tonight.problem_ids
    case.causes = {*case.causes, problem.findings[0].id} - tonight.shared
    for finding in problem.findings:
        entry = tonight.changes.open[finding.id]
        # Of equal bindings, each case needs the finding about its own.
        is_shared = finding.id in tonight.shared
        case.findings[finding.id] = replace(entry, finding=finding) if is_shared else entry


def _close(case: Case, last_findings: dict[str, OpenFinding], tonight: _Tonight) -> None:
    evaluation = tonight.changes.evaluation
    deleted = all(evaluation.is_deleted(entry.finding) for entry in last_findings.values())
    case.state = "deleted" if deleted else "fixed"
    case.reason = ""
    case.closed = tonight.time
    case.causes.clear()


def _how_worse(
    case: Case, problem: Problem, before: dict[str, OpenFinding], tonight: _Tonight
) -> str:
    """Returns how a case got worse, or nothing. A gained finding is remembered until its findings change again."""
    if severity_rank(case.severity) > severity_rank(case.first_severity):
        return f"its severity was {case.first_severity or 'unrated'}"

    new = [tonight.new[f.id] for f in problem.findings if f.id in tonight.new]
    gained = [finding for finding in new if not _is_reworded(finding, before.values())]
    if before and gained:
        case.worse = f"{gained[0].check} now also finds: {gained[0].seen}"
    elif case.findings.keys() != before.keys():
        case.worse = ""
    return case.worse


def _identities(clusters: list[ClusterView]) -> dict[str, str]:
    """Returns, by name, the text by which each cluster is recognized on another night."""
    identities = {}
    for view in clusters:
        uids = " ".join(sorted(view.uids))
        if view.uids and copies.is_twin(view.facts):
            identities[view.name] = COPY_OF + uids
        elif view.uids and not view.facts.get("made"):
            identities[view.name] = uids
        else:
            identities[view.name] = identity(view.facts)

    if "" in identities:  # checks across clusters belong to the whole fleet
        members = [f"{name}={uid}" for name, uid in identities.items() if name]
        identities[""] = " ".join(sorted(members))
    return identities


def _is_reworded(finding: Offender, earlier: Iterable[OpenFinding]) -> bool:
    """Whether a finding without a cause code has only another text. That changes its id, but nothing is worse.

    The tracker assumes this only between versions, but stored nights of one version can have different texts.
    """
    if finding.code:
        return False
    return any((e.finding.check, e.finding.name) == (finding.check, finding.name) for e in earlier)
