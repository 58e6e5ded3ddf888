"""Compares a nightly run with the findings of earlier runs.

A finding stays in the baseline until its subject is checked again. So after a night on which a cluster was down, its
findings are not reported as new.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Annotated

from pydantic import BaseModel, Field, ValidationError

from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.results import copies
from pytest_k8sha.results.findings import Offender, index, match, offenders
from pytest_k8sha.results.problems import Problem, object_problems, symptoms
from pytest_k8sha.results.problems.combining import combine_problems
from pytest_k8sha.results.threshold import is_open, unproved
from pytest_k8sha.results.tracking import hidden_findings
from pytest_k8sha.results.tracking.compare import by_key, continued, coverage_of
from pytest_k8sha.results.tracking.hidden_findings import OpenFinding

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result
    from pytest_k8sha.results.store import Store

KEY = "baseline.json"
"""The name of the baseline in the store."""
_WITHOUT_FIXES = {"clusters": {"__all__": {"findings": {"__all__": {"fix"}}}}}
"""A patch is valid only for the state that its run saw, and the record has it."""
NIGHT = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$"
NightName = Annotated[str, Field(pattern=NIGHT)]
"""The name of a nightly run. It is restricted because it names a folder that is eventually deleted."""


class ClusterBaseline(BaseModel):
    """``night`` is the last one with a complete record, and ``results`` how many that has. ``overflow`` counts the
    findings of checks that have more than a record keeps."""

    uid: str = ""
    version: str = ""
    night: NightName | None = None
    results: int = 0
    findings: list[Offender] = []
    accepted: list[Offender] = []
    """The accepted findings about connections. Closing a port can merge one of them with one of ``findings``."""
    unjudged: list[str] = []
    overflow: dict[str, int] = {}
    problem_ids: dict[str, str] = {}
    """The id of each finding's problem, by the id of the finding."""
    suggestions: list[str] = []
    """The ids of the findings that belong to suggestions."""
    hidden: list[str] = []
    """The ids of the findings that the last night could not check again for lack of data."""
    combined_ids: dict[str, str] = {}
    """For each of the problems that was listed as a part of another one, the id of that. Only for counting."""


class Baseline(BaseModel):
    """``nights`` are those in the store, the oldest first."""

    nights: list[NightName] = []
    clusters: dict[str, ClusterBaseline] = {}

    @classmethod
    def load(cls, store: Store) -> Baseline:
        """Reads the baseline, which is empty before the first run. Raises `EnvironmentFailure`."""
        content = store.get(KEY)
        try:
            if content is None:
                return cls()
            return cls.model_validate_json(content)
        except ValidationError as error:
            problem = f"{store.location}/{KEY} is damaged: {error.errors()[0]['msg']}"
            remedy = "delete it; the next run then reports every finding as new"
            raise EnvironmentFailure(problem, remedy=remedy) from error

    def save(self, store: Store) -> None:
        store.put(KEY, self.model_dump_json(exclude=_WITHOUT_FIXES).encode())

    def of(self, cluster: str) -> ClusterBaseline:
        return self.clusters.get(cluster) or ClusterBaseline()


@dataclass
class Changes:
    """The changes on one cluster in one run. ``baseline`` is what the next run is compared with."""

    baseline: ClusterBaseline
    new: list[Offender] = field(default_factory=list)
    unchanged: list[Offender] = field(default_factory=list)
    resolved: list[Offender] = field(default_factory=list)
    unjudged: list[Result] = field(default_factory=list)
    """Results that are inconclusive now, and were not in the previous run."""
    grown: list[Result] = field(default_factory=list)
    """Results with more findings than a record keeps, and more than before."""
    problem: str = ""
    """Why the cluster was not checked completely. It is reported on every run."""
    escalated: list[Offender] = field(default_factory=list)
    """Unchanged findings that belonged to a suggestion, and belong to a problem tonight."""
    hidden: list[OpenFinding] = field(default_factory=list)
    """Earlier findings that could not be checked again for lack of data."""

    @property
    def newly_hidden(self) -> list[OpenFinding]:
        return [entry for entry in self.hidden if not entry.was_hidden]

    @property
    def noteworthy(self) -> bool:
        """Whether a person is to be notified."""
        return bool(self.new or self.unjudged or self.grown or self.problem or self.newly_hidden)

    def without_new(self, teams: Collection[str]) -> ClusterBaseline:
        """Returns the baseline without the new findings of some teams, so that the next run reports them again."""
        ids = {offender.id for offender in self.new if offender.team in teams}
        findings = [offender for offender in self.baseline.findings if offender.id not in ids]
        escalated = [offender.id for offender in self.escalated if offender.team in teams]
        suggestions = [*self.baseline.suggestions, *escalated]
        return self.baseline.model_copy(update={"findings": findings, "suggestions": suggestions})

    def without_suggestions(self, checks_with_problems: Collection[str]) -> Changes:
        """Returns the changes that count with ``--fail-on problems``."""
        suggestions = set(self.baseline.suggestions)
        new = [offender for offender in self.new if offender.id not in suggestions]
        grown = [result for result in self.grown if result.name in checks_with_problems]
        hidden = [entry for entry in self.hidden if not entry.suggestion]
        return replace(self, new=[*new, *self.escalated], grown=grown, hidden=hidden)


def changes(model: ReportModel, before: ClusterBaseline, night: str) -> Changes:
    """Compares the model of one cluster, to which the exceptions were applied, with its baseline."""
    problem = "; ".join([cluster.problem for cluster in model.missing] or unproved(model))
    if not model.verified:
        return Changes(before, problem=problem)

    uid = _lasting_uid(model, default=before.uid)
    if before.uid and uid != before.uid:  # the name stands for another cluster
        before = ClusterBaseline()

    outcome = Changes(before.model_copy(update={"uid": uid}), problem=problem)
    _compare_findings(outcome, model, before)
    _compare_open_results(outcome, model, before)
    _compare_overflow(outcome, model, before)

    if not problem:
        outcome.baseline.night = night
        outcome.baseline.results = len(model.results)
        outcome.baseline.version = model.runs[0].tool_version
    return outcome


def problem_ids(found: Iterable[Problem]) -> dict[str, str]:
    """Returns the id of each finding's problem, by the id of the finding."""
    return {finding.id: problem.id for problem in found for finding in problem.findings}


def _lasting_uid(model: ReportModel, default: str) -> str:
    """Returns the UID of the cluster, or of a copy's source. A cluster that the run created has a new one each time."""
    for cluster in model.clusters:
        if cluster.uids and (not cluster.facts.get("made") or copies.is_twin(cluster.facts)):
            return cluster.uids[0]
    return default


def _compare_open_results(outcome: Changes, model: ReportModel, before: ClusterBaseline) -> None:
    """Finds the checks that have become inconclusive. One that did not run keeps its state."""
    open_results = [result for result in model.results if is_open(result)]
    outcome.unjudged = [result for result in open_results if result.name not in before.unjudged]

    ran = {result.name for result in (*model.results, *model.absent)}
    still_open = {result.name for result in open_results}
    outcome.baseline.unjudged = sorted((set(before.unjudged) - ran) | still_open)


def _compare_overflow(outcome: Changes, model: ReportModel, before: ClusterBaseline) -> None:
    """Compares the counts of the checks that have more findings than a record keeps."""
    overflowing = [result for result in model.results if result.partly_kept]
    outcome.grown = [r for r in overflowing if r.failed_subjects > before.overflow.get(r.name, 0)]

    counted = {result.name for result in (*model.results, *model.absent) if not is_open(result)}
    overflow = {name: count for name, count in before.overflow.items() if name not in counted}
    for result in overflowing:
        overflow[result.name] = result.failed_subjects
    outcome.baseline.overflow = overflow


def _compare_findings(outcome: Changes, model: ReportModel, before: ClusterBaseline) -> None:
    """Sorts the findings into new, unchanged and resolved, and updates those of the baseline."""
    current = index(offenders(model))
    upgraded = before.version not in {"", model.runs[0].tool_version}
    since, absent = _continued(current, before, upgraded=upgraded)
    tonight = object_problems(model)
    since = symptoms.first_seen(tonight, before.findings) | since

    for id_, offender in current.items():
        if offender.accepted:
            continue  # it leaves the baseline, and is new when its exception ends
        if id_ in since:
            outcome.unchanged.append(replace(offender, since=since[id_]))
        else:
            outcome.new.append(offender)

    coverages = coverage_of(by_key(model), absent)
    not_checked: list[Offender] = []
    for offender in absent:
        key = offender.check, offender.cluster
        if not model.missing and coverages[key].is_resolved(offender):
            outcome.resolved.append(offender)
        else:
            not_checked.append(offender)

    baseline = outcome.baseline
    baseline.findings = [*outcome.new, *outcome.unchanged, *not_checked]
    baseline.accepted = [replace(o, fix=None) for o in current.values() if o.accepted and o.targets]
    ids = before.problem_ids | problem_ids(tonight)
    baseline.problem_ids = {o.id: ids[o.id] for o in baseline.findings if o.id in ids}
    baseline.combined_ids = _combined_ids(combine_problems(tonight, model), baseline, before)
    _compare_suggestions(outcome, tonight, before)
    if not model.missing:  # a lost cluster fails the night by itself
        _find_hidden(outcome, model, before, not_checked)


def _combined_ids(
    tonight: list[Problem], baseline: ClusterBaseline, before: ClusterBaseline
) -> dict[str, str]:
    """Maps the id of each part to that of its problem. A part that was not checked again stays where it was."""
    still_open = set(baseline.problem_ids.values())
    ids = {part: whole for part, whole in before.combined_ids.items() if part in still_open}
    for problem in tonight:
        ids.pop(problem.id, None)
        ids.update((part.id, problem.id) for part in problem.parts)
    return ids


def _find_hidden(
    outcome: Changes, model: ReportModel, before: ClusterBaseline, not_checked: list[Offender]
) -> None:
    """Notes the earlier findings that a lack of data hides, or makes look like suggestions."""
    were_suggestions = set(before.suggestions)
    were_hidden = set(before.hidden)
    earlier = {}
    for offender in before.findings:
        earlier[offender.id] = OpenFinding(
            offender,
            problem_id=before.problem_ids.get(offender.id, offender.id),
            suggestion=offender.id in were_suggestions,
            was_hidden=offender.id in were_hidden,
        )

    baseline = outcome.baseline
    absent = [earlier[offender.id] for offender in not_checked]
    demoted = hidden_findings.demoted(earlier.values(), set(baseline.suggestions), model)
    outcome.hidden = [*hidden_findings.among(absent, model), *demoted]
    baseline.hidden = [entry.finding.id for entry in outcome.hidden]

    # These stay as they were reported with all data, so that the next night sees the same lack.
    originals = {entry.finding.id: entry.finding for entry in demoted}
    baseline.findings = [originals.get(offender.id, offender) for offender in baseline.findings]
    baseline.suggestions = [id_ for id_ in baseline.suggestions if id_ not in originals]


def _compare_suggestions(outcome: Changes, tonight: list[Problem], before: ClusterBaseline) -> None:
    """Notes which findings belong to suggestions. One that was not checked again stays what it was."""
    earlier = set(before.suggestions)
    current = problem_ids(tonight)
    problem_of = outcome.baseline.problem_ids
    # The evidence for these was not checked again, as when no copy could be started, so they stay problems.
    undecided = {problem_of[id_] for id_ in problem_of.keys() - current.keys() - earlier}

    suggestions = set(earlier)
    suggestions.update(problem_ids(p for p in tonight if p.suggestion and p.id not in undecided))
    suggestions.difference_update(problem_ids(p for p in tonight if not p.suggestion))

    escalated = earlier - suggestions
    outcome.escalated = [offender for offender in outcome.unchanged if offender.id in escalated]
    outcome.baseline.suggestions = [o.id for o in outcome.baseline.findings if o.id in suggestions]


def _continued(
    current: dict[str, Offender], before: ClusterBaseline, *, upgraded: bool
) -> tuple[dict[str, str], list[Offender]]:
    """Returns when each finding that is not new was first seen, by id, and the earlier findings that are absent."""
    earlier = {offender.id: offender for offender in before.findings}
    since, absent = continued(current, earlier, upgraded=upgraded)
    if not before.accepted:
        return since, absent

    # Closing a port can merge an accepted finding with another one. The result continues that other one.
    matches = match(current.values(), [*before.findings, *before.accepted])
    for id_, merged in matches.items():
        unaccepted = [offender for offender in merged if not offender.accepted]
        if unaccepted and id_ not in since:
            since[id_] = unaccepted[0].since
            absent = [offender for offender in absent if offender not in unaccepted]
    return since, absent
