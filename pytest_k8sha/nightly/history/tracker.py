"""Follows problems from night to night.

A problem closes only when each of its findings was evaluated again and no longer fails. A finding that can no longer be
evaluated, or that a worse one hides, keeps its problem open at its severity.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.nightly.history.fault_table.trials import TRIALS
from pytest_k8sha.nightly.history.reevaluation import Reevaluation
from pytest_k8sha.results.fields import moment
from pytest_k8sha.results.findings import Offender, foreign_clusters, index
from pytest_k8sha.results.findings import match as match_findings
from pytest_k8sha.results.model import ReportModel, severity_rank
from pytest_k8sha.results.problems import Problem, object_problems, symptoms
from pytest_k8sha.results.tracking.compare import Key, continued

if TYPE_CHECKING:
    from pytest_k8sha.results.tracking.coverage import Coverage

State = Literal["open", "worse", "absorbed", "not evaluated", "fixed", "deleted"]

_ROOT_CAUSE = "single-replica"
"""Checks of redundancy have nothing to evaluate for a workload with this finding."""
_SAME_DAY = timedelta(hours=20)
"""A cluster that another store's night checked within this time does not count as missing."""


@dataclass(slots=True)
class OpenFinding:
    """A finding that has not been shown to be gone, and since when it is open."""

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
    changes: list[tuple[int, tuple[str, bool] | None]] = field(default_factory=list)
    """From which night on it had which severity, and whether it was evaluated. None ends the case."""
    cause: str = ""
    suggestion: bool = False
    kinds: list[tuple[int, bool]] = field(default_factory=list)
    """From which night on it was a suggestion, or a problem."""


@dataclass(frozen=True)
class Night:
    """One night of the history. ``has_data`` is false if no cluster got a verdict."""

    name: str
    started: datetime
    has_data: bool
    missing: tuple[str, ...]
    """The clusters of this or an earlier night that have no verdict."""


@dataclass
class _Tonight:
    """The night that is being added, indexed for lookups."""

    time: datetime
    evaluation: Reevaluation
    problems: dict[tuple[str, str], Problem]
    """By the cluster's identity and the problem's id."""
    findings: dict[tuple[str, str], tuple[Offender, Problem]]
    appeared: dict[tuple[str, str], list[Offender]] = field(default_factory=dict)
    """The findings that were not open before, by cluster and object."""
    experiments_only: bool = False
    shared: set[str] = field(default_factory=set)
    """The ids of findings that several problems have, as equal bindings do. Each of them can be fixed on its own."""


class Tracker:
    """Builds the history of problems from nights, which must be added oldest first.

    It keeps the findings of open problems, and one small entry for each closed one.
    """

    def __init__(self) -> None:
        self.nights: list[Night] = []
        self.open: dict[tuple[str, str], Case] = {}
        """By the cluster's identity and the problem's id."""
        self.closed: list[Case] = []
        self._evaluated: dict[tuple[str, Key], Coverage] = {}
        """The subjects that each check covered when it was last evaluated, by the cluster's identity."""
        self._checked: dict[str, datetime] = {}
        """When each cluster last got a verdict."""
        self._identities: set[tuple[str, str]] = set()
        """The name and identity of each cluster that a night has checked."""
        self._versions: set[str] = set()

    def add(self, name: str, time: datetime, model: ReportModel) -> None:
        """Adds a night. A run of experiments alone is not a night: it changes only the findings of its checks."""
        tonight = _read_night(model, time)
        self._rename(tonight, {run.tool_version for run in model.runs} - {""})

        earlier: dict[tuple[str, str], OpenFinding] = {}
        for case in self.open.values():
            for id_, finding in case.findings.items():
                earlier[case.uid, id_] = finding

        for key in tonight.findings.keys() - earlier.keys():
            offender, _ = tonight.findings[key]
            tonight.appeared.setdefault((offender.cluster, _object(offender)), []).append(offender)

        self._open_cases(tonight, earlier, foreign_clusters(model))
        for key, case in list(self.open.items()):
            self._update(case, tonight, earlier)
            mark = (case.severity, case.state != "not evaluated") if case.findings else None
            if not case.changes or case.changes[-1][1] != mark:
                case.changes.append((len(self.nights), mark))
            if not case.kinds or case.kinds[-1][1] != case.suggestion:
                case.kinds.append((len(self.nights), case.suggestion))
            if not case.findings:
                self.closed.append(self.open.pop(key))

        self._remember(name, tonight, model)

    def _open_cases(
        self, tonight: _Tonight, earlier: dict[tuple[str, str], OpenFinding], foreign: set[str]
    ) -> None:
        """Opens a case for each problem that has none. If its first finding was open in another, it keeps that date."""
        for (uid, id_), problem in tonight.problems.items():
            if (uid, id_) in self.open:
                continue

            lead = problem.findings[0]
            known = earlier.get((uid, lead.id))
            start = known or self._start(tonight, uid, lead)
            self.open[uid, id_] = Case(
                id=id_,
                cluster=problem.cluster,
                uid=uid,
                foreign=problem.cluster in foreign,
                since=start.since,
                dated=start.dated,
                new=known is None and (problem.cluster, uid) in self._identities,
            )

    def _remember(self, name: str, tonight: _Tonight, model: ReportModel) -> None:
        """Stores what later nights need to know: which checks were evaluated, and which clusters were checked."""
        evaluation = tonight.evaluation
        time = tonight.time
        for key in evaluation.results:
            if not evaluation.obstacle(key):
                _, cluster = key
                uid = evaluation.identities.get(cluster, "")
                self._evaluated[uid, key] = evaluation.coverage(key)

        if tonight.experiments_only:
            return

        checked = {view.name for view in model.clusters if view.totals.judged}
        self._identities.update((cluster, evaluation.identities[cluster]) for cluster in checked)
        self._checked.update(dict.fromkeys(checked, time))

        overdue = {cluster for cluster, at in self._checked.items() if time - at > _SAME_DAY}
        missing = (overdue | evaluation.clusters.keys()) - checked - {""}
        self.nights.append(Night(name, time, bool(checked), tuple(sorted(missing))))

    def _start(self, tonight: _Tonight, uid: str, offender: Offender) -> OpenFinding:
        """Dates a finding that was not open before. It began tonight only if an earlier night saw its subject
        without it.
        """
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
        candidates = self._rename_candidates(tonight)
        if not candidates:
            return

        old = index(finding.offender for _, finding in candidates)
        origins = {}
        for case, finding in candidates:
            if finding.offender is old[finding.offender.id]:
                origins[finding.offender.id] = case, finding

        open_ids = {id_ for case in self.open.values() for id_ in case.findings}
        new = {o.id: o for o, _ in tonight.findings.values() if o.id not in open_ids}
        for new_id, old_id in _successors(new, old, upgraded=upgraded):
            case, finding = origins[old_id]
            self._move(case, finding, new_id, tonight)

        self.open = {key: case for key, case in self.open.items() if case.findings}

    def _rename_candidates(self, tonight: _Tonight) -> list[tuple[Case, OpenFinding]]:
        """Returns the open findings that may have another id tonight."""
        candidates = []
        for case in self.open.values():
            if tonight.evaluation.identities.get(case.cluster) != case.uid:
                continue
            for id_, finding in case.findings.items():
                # A part of a finding about connections can split off, although its id remains.
                if (case.uid, id_) not in tonight.findings or finding.offender.targets:
                    candidates.append((case, finding))
        return candidates

    def _move(self, case: Case, finding: OpenFinding, new_id: str, tonight: _Tonight) -> None:
        """Continues a finding under its new id, in the case of tonight's problem."""
        old_id = finding.offender.id
        if (case.uid, old_id) not in tonight.findings:
            case.findings.pop(old_id, None)

        offender, problem = tonight.findings[case.uid, new_id]
        key = case.uid, problem.id
        successor = self.open.get(key)
        if successor is None or case.changes[0][0] < successor.changes[0][0]:
            # The earlier nights then count tonight's problems: another grouping must not look like progress.
            successor = replace(
                case,
                id=problem.id,
                first_severity=problem.severity,
                findings=successor.findings if successor else {},
                causes=set(),
                changes=list(case.changes),
                kinds=list(case.kinds),
            )
            self.open[key] = successor

        successor.findings[new_id] = OpenFinding(offender, finding.since, finding.dated)
        if finding.offender.code:
            successor.worse = ""

    def _update(
        self, case: Case, tonight: _Tonight, earlier: dict[tuple[str, str], OpenFinding]
    ) -> None:
        """Gives a case tonight's findings and state. It keeps the findings that tonight does not show to be gone."""
        problem = tonight.problems.get((case.uid, case.id))
        before = case.findings
        case.findings = {}
        if problem:
            self._confirm(case, problem, tonight, earlier)

        marks: list[tuple[State, str]] = []
        for id_, finding in before.items():
            if id_ in case.findings:
                continue
            mark = self._absence(case, finding, tonight, confirmed=bool(problem))
            if mark:
                case.findings[id_] = finding
                marks.append(mark)

        # A problem stays one while a finding of it was not evaluated again, such as that of a rehearsal.
        if problem and not (problem.suggestion and marks):
            case.suggestion = problem.suggestion

        if not case.findings:
            deleted = all(tonight.evaluation.deleted(f.offender) for f in before.values())
            case.state = "deleted" if deleted else "fixed"
            case.reason = ""
            case.closed = tonight.time
            case.causes.clear()
            return

        case.causes &= case.findings.keys()
        severities = {finding.offender.severity for finding in case.findings.values()}
        case.severity = max(severities, key=severity_rank)
        if not case.changes:
            case.first_severity = case.severity

        if not problem:
            # Of the reasons that keep the case open, "absorbed" comes first.
            case.state, case.reason = min(marks, key=lambda mark: mark[0] != "absorbed")
        elif severity_rank(case.severity) > severity_rank(case.first_severity):
            case.state = "worse"
            case.reason = f"its severity was {case.first_severity or 'unrated'}"
        else:
            if case.findings.keys() != before.keys():
                appeared = [o for o in problem.findings if (case.uid, o.id) not in earlier]
                case.worse = _growth(appeared, problem.cause, before)
            case.state = "worse" if case.worse else "open"
            case.reason = case.worse

    def _confirm(
        self,
        case: Case,
        problem: Problem,
        tonight: _Tonight,
        earlier: dict[tuple[str, str], OpenFinding],
    ) -> None:
        """Copies the texts and findings of tonight's problem into its case. A finding that was open keeps its date."""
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
            _, new_problem = moved
            return "absorbed", f"now part of: {new_problem.title}"

        # The state stays if this run was not meant to evaluate the finding.
        if (
            tonight.experiments_only
            and (offender.check, offender.cluster) not in evaluation.results
        ):
            return case.state, case.reason
        in_other_store = bool(evaluation.clusters) and offender.cluster not in evaluation.clusters
        last_checked = self._checked.get(offender.cluster, case.since)
        if in_other_store and tonight.time - last_checked < _SAME_DAY:
            return case.state, case.reason

        doubt = evaluation.doubt(offender, case.uid, selected=finding.selected)
        if offender.id in case.causes:
            title = _hidden(case, finding, tonight, confirmed=confirmed)
            if title:
                return "absorbed", f"hidden by: {title}"

        return ("not evaluated", doubt) if doubt else None


def _read_night(model: ReportModel, time: datetime) -> _Tonight:
    """Indexes the problems and findings of a night by the identity of their cluster."""
    evaluation = Reevaluation(model)
    current = {(evaluation.identities.get(p.cluster, ""), p.id): p for p in object_problems(model)}

    listed = []
    for (uid, _), problem in current.items():
        listed += [(uid, finding, problem) for finding in problem.findings]

    # Of several findings with the same id, one stands for all.
    by_id = index(finding for _, finding, _ in listed)
    findings = {(uid, f.id): (f, problem) for uid, f, problem in listed if f is by_id[f.id]}
    shared = {f.id for uid, f, problem in listed if problem is not findings[uid, f.id][1]}

    is_experiment = [r.impact == "disrupt" or r.check in TRIALS for r in model.results]
    experiments_only = bool(is_experiment) and all(is_experiment)
    return _Tonight(
        time, evaluation, current, findings, experiments_only=experiments_only, shared=shared
    )


def _successors(
    new: dict[str, Offender], old: dict[str, Offender], *, upgraded: bool
) -> list[tuple[str, str]]:
    """Returns pairs of ids: a new finding, and an old one that it continues."""
    pairs = []
    for id_, matches in match_findings(new.values(), old.values()).items():
        pairs += [(id_, offender.id) for offender in matches]

    if upgraded:  # another release can have reworded a finding that has no code
        since, _ = continued(new, old, upgraded=True)
        by_subject = {(o.check, o.cluster, o.name): id_ for id_, o in old.items()}
        matched = {id_ for id_, _ in pairs}
        for id_ in sorted(since.keys() - matched):
            offender = new[id_]
            pairs.append((id_, by_subject[offender.check, offender.cluster, offender.name]))
    return pairs


def _object(offender: Offender) -> str:
    return str(offender.namespaced_object or offender.name)


def _hidden(case: Case, finding: OpenFinding, tonight: _Tonight, *, confirmed: bool) -> str:
    """Returns the title of the problem that took the place of a finding: one of the same check and object, or the root
    cause. Empty if there is none."""
    offender = finding.offender
    for other in tonight.appeared.get((offender.cluster, _object(offender)), ()):
        is_same_subject = (other.check, other.name) == (offender.check, offender.name)
        is_root_cause = other.code == _ROOT_CAUSE and offender.check.startswith("AVL-")
        if is_same_subject or is_root_cause:
            finding.hidden_by |= {other.id}

    passed = tonight.evaluation.passed(offender)
    for id_ in sorted(finding.hidden_by):
        if (case.uid, id_) not in tonight.findings:
            continue

        other, problem = tonight.findings[case.uid, id_]
        if confirmed and problem.id == case.id:
            continue
        if not passed or (other.check, other.subject) == (offender.check, offender.subject):
            return problem.title
    return ""


def _growth(appeared: list[Offender], cause: str, before: dict[str, OpenFinding]) -> str:
    """Describes the first finding that a problem has gained. Fewer values in a cause code are not a gain, and neither
    is a finding that only repeats an earlier one."""
    if not before:
        return ""

    earlier = [finding.offender for finding in before.values()]
    values: dict[tuple[str, str, str], set[str]] = {}
    for offender in earlier:
        # A cause code can list values after its kind, as in "kind:a,b".
        kind, _, listed = offender.code.partition(":")
        values.setdefault((offender.check, offender.name, kind), set()).update(listed.split(","))

    for offender in appeared:
        if symptoms.repeated(offender, cause, earlier):
            continue
        kind, _, listed = offender.code.partition(":")
        known = values.get((offender.check, offender.name, kind))
        if known is None or (not listed.isdigit() and not known.issuperset(listed.split(","))):
            return f"{offender.check} now also finds: {offender.seen}"
    return ""
