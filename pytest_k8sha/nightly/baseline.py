"""Stores the open findings of each cluster between nightly runs, and compares a run with them."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Annotated

from pydantic import BaseModel, Field, ValidationError

from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.results.findings import Offender
from pytest_k8sha.results.threshold import is_open, unproved
from pytest_k8sha.results.tracking.tracker import (
    Changes,
    Known,
    OpenFinding,
    combined_ids,
    lasting_uids,
)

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
    selected: list[str] = []
    """The ids of the findings whose namespace ``--namespace`` named."""
    absorbed: dict[str, str] = {}
    """The id of the finding that hides another one, by the id of that."""

    def known(self, model: ReportModel) -> Known:
        """Returns what the tracker compares a run of the cluster with."""
        suggestions = set(self.suggestions)
        hidden = set(self.hidden)
        selected = set(self.selected)
        entries = [
            OpenFinding(
                finding,
                self.problem_ids.get(finding.id, finding.id),
                suggestion=finding.id in suggestions,
                hidden_by="lacked data" if finding.id in hidden else "",
                selected=finding.id in selected,
                absorbed_by=self.absorbed.get(finding.id, ""),
            )
            for finding in (*self.findings, *self.accepted)
        ]

        overflowing = [result for result in model.results if result.name in self.overflow]
        overflow = {(r.name, r.cluster): self.overflow[r.name] for r in overflowing}
        return Known(entries, {self.version} - {""}, overflow)

    def keep(self, entries: Collection[OpenFinding]) -> None:
        """Replaces the findings with those that are open after a run."""
        accepted = [entry.finding for entry in entries if entry.finding.accepted]
        self.accepted = [replace(finding, fix=None) for finding in accepted if finding.targets]

        by_id = {entry.finding.id: entry for entry in entries if not entry.finding.accepted}
        self.findings = [entry.finding for entry in by_id.values()]
        self.problem_ids = {id_: entry.problem_id for id_, entry in by_id.items()}
        self.suggestions = [id_ for id_, entry in by_id.items() if entry.suggestion]
        self.hidden = [id_ for id_, entry in by_id.items() if entry.hidden_by]
        self.selected = [id_ for id_, entry in by_id.items() if entry.selected]
        self.absorbed = {id_: e.absorbed_by for id_, e in by_id.items() if e.absorbed_by}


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
class ClusterChanges:
    """The changes on one cluster in one run. ``baseline`` is what the next run is compared with."""

    baseline: ClusterBaseline
    new: list[Offender] = field(default_factory=list)
    unchanged: list[Offender] = field(default_factory=list)
    resolved: list[OpenFinding] = field(default_factory=list)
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
        # With the count of its check, a finding would pass for one that an earlier record omitted.
        checks = {offender.check for offender in self.new if offender.id in ids}
        overflow = {name: n for name, n in self.baseline.overflow.items() if name not in checks}
        update = {"findings": findings, "suggestions": suggestions, "overflow": overflow}
        return self.baseline.model_copy(update=update)

    def without_suggestions(self, checks_with_problems: Collection[str]) -> ClusterChanges:
        """Returns the changes that count with ``--fail-on problems``."""
        suggestions = set(self.baseline.suggestions)
        new = [offender for offender in self.new if offender.id not in suggestions]
        grown = [result for result in self.grown if result.name in checks_with_problems]
        hidden = [entry for entry in self.hidden if not entry.suggestion]
        return replace(self, new=[*new, *self.escalated], grown=grown, hidden=hidden)


def changes(model: ReportModel, before: ClusterBaseline, night: str) -> ClusterChanges:
    """Compares the model of one cluster, to which the exceptions were applied, with its baseline."""
    problem = "; ".join([cluster.problem for cluster in model.missing] or unproved(model))
    if not model.verified:
        return ClusterChanges(before, problem=problem)

    uid = next(iter(lasting_uids(model).values()), before.uid)
    if before.uid and uid != before.uid:  # the name stands for another cluster
        before = ClusterBaseline()

    tracked = Changes(model, before.known(model))
    baseline = before.model_copy(update={"uid": uid})
    baseline.keep(tracked.open.values())
    open_ids = set(baseline.problem_ids.values())
    baseline.combined_ids = combined_ids(model, before.combined_ids, open_ids)

    # A check that did not run keeps its state.
    ran = {check for check, _ in tracked.evaluation.results}
    open_results = [result for result in model.results if is_open(result)]
    baseline.unjudged = sorted((set(before.unjudged) - ran) | {r.name for r in open_results})
    baseline.overflow = {name: n for name, n in before.overflow.items() if name not in ran}
    baseline.overflow |= {name: n for (name, _), n in tracked.overflow.items()}

    if not problem:
        baseline.night = night
        baseline.results = len(model.results)
        baseline.version = model.runs[0].tool_version

    return ClusterChanges(
        baseline,
        new=tracked.new,
        unchanged=tracked.unchanged,
        resolved=tracked.resolved,
        unjudged=[result for result in open_results if result.name not in before.unjudged],
        grown=tracked.grown,
        problem=problem,
        escalated=tracked.escalated,
        hidden=tracked.hidden,
    )
