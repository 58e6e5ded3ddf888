"""Merges the records of a nightly run, compares them with the baseline, and stores the result."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha import results as reports
from pytest_k8sha.core import temporary
from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import PLATFORM
from pytest_k8sha.nightly.baseline import Baseline, ClusterChanges, changes
from pytest_k8sha.nightly.night import SARIF, Night
from pytest_k8sha.results import threshold
from pytest_k8sha.results.exceptions import Exceptions, Rule, apply
from pytest_k8sha.results.findings import Offender, offenders
from pytest_k8sha.results.formats import exports
from pytest_k8sha.results.model import ReportModel, severity_rank
from pytest_k8sha.results.ownership import exposure
from pytest_k8sha.results.ownership.selection import Selection
from pytest_k8sha.results.ownership.teams import narrow, select, team_names
from pytest_k8sha.results.problems import Problem, problems
from pytest_k8sha.results.shared_values import unchanged
from pytest_k8sha.results.tracking import hidden_findings

if TYPE_CHECKING:
    from pytest_k8sha.results.tracking.tracker import OpenFinding


TEAMS = "teams"
"""The folder of a night that has a folder for each team."""


def team_folder(team: str) -> str:
    """Returns a name that is safe in a path and a URL. Label values and tenant names stay as they are."""
    return re.sub(r"[^A-Za-z0-9._-]|^\.", lambda match: f"~{ord(match[0]):x}~", team)


def _exposes(access: Offender, warning: Offender) -> bool:
    """Whether a finding about someone's access is the reason for a warning in another team's report."""
    if access.cluster != warning.cluster:
        return False
    return exposure.exposes(
        access.name, access.code, access.related, warning.namespace, warning.code
    )


def _new_findings(by_cluster: dict[str, ClusterChanges]) -> list[tuple[str, Offender]]:
    """Returns the new findings with their clusters, the most severe first."""
    findings = []
    for cluster, change in by_cluster.items():
        findings += [(cluster, offender) for offender in change.new]
    return sorted(
        findings, key=lambda pair: (-severity_rank(pair[1].severity), pair[1].check, pair[0])
    )


@dataclass
class NightOutcome:
    """The result of one night, compared with the baseline.

    ``model`` has all clusters; ``models`` and ``changes`` are by cluster.
    """

    night: Night
    model: ReportModel
    models: dict[str, ReportModel]
    changes: dict[str, ClusterChanges]
    exceptions: Exceptions | None
    rules: list[Rule] = field(default_factory=list)
    level: str = field(default="new", kw_only=True)
    """The value of ``--fail-on``."""
    errors: list[str] = field(default_factory=list, kw_only=True)
    """What the run could not write."""
    index_head: dict[str, Any] | None = field(default=None, kw_only=True)
    """The head of the store's index, for notifications."""
    _team_reports: dict[str, tuple[ReportModel, Exceptions | None]] = field(
        default_factory=dict, init=False
    )

    @classmethod
    def of(
        cls,
        night: Night,
        records: dict[str, list[Path]],
        accepted: tuple[Path, list[Rule]] | None,
        selection: Selection | None = None,
    ) -> NightOutcome:
        """Reads the records of each cluster, filters them, applies the exceptions, and compares with the baseline.

        Raises `UsageError` if all clusters were checked and none has a selected team or namespace.
        """
        models = {cluster: reports.load(paths) for cluster, paths in records.items()}
        merged = reports.load(path for paths in records.values() for path in paths)
        if selection:
            if threshold.unproved(merged):  # the team may be on a cluster that was not checked
                merged = narrow(merged, selection)
            else:
                merged = select(merged, selection.teams, selection.namespaces)
            models = {cluster: narrow(model, merged.selection) for cluster, model in models.items()}

        applied = None
        rules: list[Rule] = []
        if accepted:
            path, rules = accepted
            applied = apply(merged, rules, str(path))
            for model in models.values():
                apply(model, rules)

        by_cluster = {}
        for name, model in models.items():
            with unchanged(model):
                change = changes(model, night.baseline.of(name), night.name)
            change.hidden = hidden_findings.unaccepted(change.hidden, model, rules, applied)
            by_cluster[name] = change
        return cls(night, merged, models, by_cluster, applied, rules)

    @cached_property
    def teams(self) -> list[str]:
        """The selected teams, or else all teams of the report."""
        return list(self.model.selection.teams) or team_names(self.model)

    def of_team(self, team: str) -> tuple[ReportModel, Exceptions | None]:
        """Returns the report that a team may see, and the exceptions that apply to it."""
        if team not in self._team_reports:
            model = narrow(self.model, Selection((team,), self.model.selection.namespaces))
            applied = apply(model, self.rules, self.exceptions.path) if self.exceptions else None
            self._team_reports[team] = model, applied
        return self._team_reports[team]

    def new_of(self, team: str = "") -> list[tuple[str, Offender]]:
        """Returns the findings to notify about: all, or those of a team. These include what a new finding of others
        exposes."""
        new = _new_findings(self.news)
        if not team:
            return new

        own = [(cluster, offender) for cluster, offender in new if offender.team == team]
        return own + [(warning.cluster, warning) for warning in self._new_exposures(team)]

    def _new_exposures(self, team: str) -> Iterator[Offender]:
        """Yields the findings of a team's report that follow from new access of other teams."""
        check = check_with(Tag.NEIGHBOUR_ACCESS)
        access = [o for _, o in self.new_of() if o.check == check and o.team != team]
        if not access:
            return

        model, _ = self.of_team(team)
        for warning in offenders(model):
            if not warning.accepted and any(_exposes(other, warning) for other in access):
                yield warning

    def new_problems(self, team: str = "") -> list[Problem]:
        """Returns the problems and suggestions that have a finding of `new_of`, most urgent first."""
        ids = {offender.id for _, offender in self.new_of(team)}
        model = self.of_team(team)[0] if team else self.model

        def is_new(problem: Problem) -> bool:
            return any(finding.id in ids for finding in problem.findings)

        return [problem for problem in problems(model) if is_new(problem)]

    def new_suggestions(self, team: str = "") -> int:
        """Counts the suggestions that have a new finding, at any level: those of one team, or all."""
        ids = set()
        for change in self.changes.values():
            suggestions = set(change.baseline.suggestions)
            for offender in change.new:
                if offender.id in suggestions and team in {"", offender.team}:
                    ids.add(change.baseline.problem_ids[offender.id])
        return len(ids)

    @cached_property
    def news(self) -> dict[str, ClusterChanges]:
        """The changes to notify about, by cluster. With ``--fail-on problems``, a new suggestion is not among them,
        and a suggestion that has become a problem is."""
        if self.level != "problems":
            return self.changes

        news = {}
        for cluster, change in self.changes.items():
            open_problems = threshold.open_problems(self.models[cluster])
            checks = {check for problem in open_problems for check in problem.checks}
            news[cluster] = change.without_suggestions(checks)
        return news

    @property
    def noteworthy(self) -> bool:
        """Whether a person is to be notified."""
        return bool(self.errors) or any(change.noteworthy for change in self.news.values())

    @property
    def problems(self) -> dict[str, str]:
        """The clusters that were not checked completely, with the reason."""
        return {
            cluster: change.problem for cluster, change in self.changes.items() if change.problem
        }

    @cached_property
    def new(self) -> list[tuple[str, Offender]]:
        """The new findings with their clusters, the most severe first."""
        return _new_findings(self.changes)

    def unresolved(self, cluster: str) -> list[Offender]:
        """Returns the open findings, whether they were checked again or not. Of those that an unfiltered night has
        stored, a filtered one gets only its own."""
        findings = self.changes[cluster].baseline.findings
        selection = self.models[cluster].selection
        return [
            o
            for o in findings
            if o.team in {"", PLATFORM} or selection.includes(o.namespace, o.team)
        ]

    def hidden(self, level: str) -> list[OpenFinding]:
        """Returns the earlier findings that could not be checked again, and count at a level of ``--fail-on``."""
        hidden = [entry for change in self.changes.values() for entry in change.hidden]
        return [entry for entry in hidden if entry.fails(level)]

    def fails(self, level: str) -> bool:
        """Whether the night fails at a level of ``--fail-on``."""
        if level == "new":
            return self.noteworthy or bool(self.exceptions and self.exceptions.expired)
        return bool(self.problems or self.hidden(level) or threshold.reasons(self.model, level))

    def write_reports(self, out: Path) -> None:
        """Writes the HTML, SARIF and JUnit reports to ``out`` and to the store."""
        night = self.night
        with temporary.folder() as folder:
            earlier = filter(
                None, (night.earlier_record(cluster, folder) for cluster in self.models)
            )
            page = reports.make(
                [], out, model=self.model, earlier=earlier, exceptions=self.exceptions
            )

        sarif = out / SARIF
        junit = out / "junit.xml"
        exports.write(
            self.model, sarif=sarif, junit=junit, new={offender.id for _, offender in self.new}
        )
        for path in (page, sarif, junit):
            night.store.put(night.key(path.name), path.read_bytes())

    def write_team_pages(self, out: Path) -> None:
        """Writes ``teams/TEAM/index.html`` for each team, to ``out`` and to the store."""
        night = self.night
        with temporary.folder() as folder:
            paths = [
                path for cluster in self.models if (path := night.earlier_record(cluster, folder))
            ]
            earlier = reports.load(paths) if paths else None

        for team in self.teams:
            model, exceptions = self.of_team(team)
            team_out = out / TEAMS / team_folder(team)
            page = reports.make(
                [], team_out, model=model, earlier=earlier or (), exceptions=exceptions
            )
            night.store.put(night.key(page.relative_to(out).as_posix()), page.read_bytes())

    def commit(self, *, delivered: bool, unnotified: Collection[str] = ()) -> None:
        """Updates the baseline, unless a notification was not delivered: then the next run reports the same findings.
        For the ``unnotified`` teams, it reports only their findings again."""
        night = self.night

        # Retention, or a concurrent run, may have changed it since this night started.
        baseline = Baseline.load(night.store)
        baseline.nights.append(night.name)
        if delivered:
            for cluster, change in self.changes.items():
                baseline.clusters[cluster] = change.without_new(unnotified)
        baseline.save(night.store)
