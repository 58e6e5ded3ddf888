"""The part of a report that concerns some teams or namespaces.

It has their findings, and those of the cluster itself, which affect every team.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import PLATFORM, Verdict
from pytest_k8sha.results.fields import read
from pytest_k8sha.results.model import ClusterView, ReportModel, Result
from pytest_k8sha.results.ownership.owners import (
    APPLIED_FACT,
    TEAMS_FACT,
    Owners,
    by_cluster,
    namespace_of,
)
from pytest_k8sha.results.ownership.selection import Selection
from pytest_k8sha.results.ownership.team_scope import Relation, Scope
from pytest_k8sha.results.recovery.rows import POINTS, PointRow, RestoreRow

if TYPE_CHECKING:
    from pytest_k8sha.results.run_view import RunView, Teardown


def select(
    model: ReportModel,
    teams: Iterable[str] = (),
    namespaces: Iterable[str] = (),
    *,
    masks_failures: bool = True,
) -> ReportModel:
    """Returns a copy with only what is in one of the teams and in one of the namespaces, or the model itself if neither
    is given. Raises `UsageError` for a team or namespace that the records do not have.

    Without ``masks_failures``, the selected failures keep the names of other teams.
    """
    selection = Selection.of(teams, namespaces)
    if not selection:
        return model
    if selection.teams and not team_names(model):
        raise UsageError(
            "--team needs the owners of the namespaces, and the records do not have them",
            value=",".join(selection.teams),
            remedy="run the checks again with the permission to list namespaces, or use --namespace",
        )

    require(selection, team_names(model), namespace_names(model))
    earlier = model.selection
    if earlier:
        selection = Selection(
            selection.teams or earlier.teams, selection.namespaces or earlier.namespaces
        )
    return narrow(model, selection, masks_failures=masks_failures)


def require(selection: Selection, teams: Collection[str], namespaces: Collection[str]) -> None:
    """Raises `UsageError` if a selection names another team or namespace than these."""
    for kind, names, existing in (
        ("team", selection.teams, teams),
        ("namespace", selection.namespaces, namespaces),
    ):
        for name in names:
            if name not in existing:
                raise UsageError(f"unknown {kind}", value=name, allowed=sorted(existing))


def team_names(model: ReportModel) -> list[str]:
    """Returns the teams that own a namespace or a finding. Empty if the record names none."""
    names: set[str] = set()
    for owners in _recorded_owners(model).values():
        names.update(owners.names)

    if model.selection.teams:
        names.update(model.selection.teams)
    elif names:
        names.add(PLATFORM)

    for result in model.results:
        names.update(finding.team for finding in result.findings)
    return sorted(names - {""})


def namespace_names(model: ReportModel) -> set[str]:
    """Returns the namespaces that the clusters have or that findings name."""
    names = {namespace_of(finding) for result in model.results for finding in result.findings}
    return (names | _recorded_owners(model)[""].teams.keys()) - {""}


def _recorded_owners(model: ReportModel) -> dict[str, Owners]:
    return by_cluster({cluster.name: cluster.facts for cluster in model.clusters})


def _owners(model: ReportModel) -> dict[str, Owners]:
    """Returns the owners by cluster. A filtered report keeps them apart, because its facts omit other teams."""
    return model.owners or _recorded_owners(model)


def narrow(model: ReportModel, selection: Selection, *, masks_failures: bool = True) -> ReportModel:
    """Like `select`, but does not validate the selection."""
    owners = _owners(model)
    namespaces = namespace_names(model)
    scopes = {
        name: Scope(selection, of_cluster, namespaces, masks_failures)
        for name, of_cluster in owners.items()
    }
    fleet = scopes[""]  # for what belongs to no single cluster

    results = []
    for result in model.results:
        if result.selection == selection:  # the run filtered it already
            results.append(replace(result))
        else:
            results.append(scopes.get(result.cluster, fleet).narrow(result))

    clusters = [_narrow_cluster(view, results, scopes[view.name]) for view in model.clusters]
    runs = model.runs
    if any(result.left_out for result in results):
        runs = [_without_exit_status(run) for run in runs]

    dependencies = {}
    for name, graph in model.dependencies.items():
        dependencies[name] = scopes.get(name, fleet).narrow_map(graph)

    filtered = replace(
        model,
        results=results,
        clusters=clusters,
        runs=runs,
        teardowns=[_mask_teardown(teardown, fleet) for teardown in model.teardowns],
        notes=_narrow_notes(model, fleet),
        selection=selection,
        owners=owners,
        dependencies=dependencies,
        restores=_narrow_restores(model, results, scopes),
    )
    filtered.notes.append(filtered.filter_notice)
    return filtered


def _narrow_restores(
    model: ReportModel, narrowed: list[Result], scopes: dict[str, Scope]
) -> list[RestoreRow]:
    """Keeps the restores of data whose recovery point is shown. For data without one, the namespace decides."""
    if not model.restores:
        return []

    shown = _data_with_points(narrowed)
    hidden = _data_with_points(model.results) - shown
    restores = []
    for restore in model.restores:
        scope = scopes.get(restore.cluster, scopes[""])
        key = restore.cluster, restore.data
        if key in shown or (key not in hidden and restore.namespace in scope.own_namespaces):
            reason = scope.mask(restore.reason)
            restores.append(replace(restore, reason=reason, backup=scope.mask(restore.backup)))
    return restores


def _data_with_points(results: list[Result]) -> set[tuple[str, str]]:
    """Returns the cluster and the name of each claim and database that has a recovery point."""
    names: set[tuple[str, str]] = set()
    for result in results:
        for row in result.tables.get(POINTS, ()):
            point = read(PointRow, row)
            names.update((result.cluster, data) for data in point.names)
    return names


def _mask_teardown(teardown: Teardown, scope: Scope) -> Teardown:
    return replace(teardown, what=scope.mask(teardown.what), problem=scope.mask(teardown.problem))


def _narrow_notes(model: ReportModel, scope: Scope) -> list[str]:
    """Drops the notes that name other teams, and the one about an earlier filter."""
    notice = model.filter_notice
    return [note for note in model.notes if note != notice and not scope.names_others(note)]


def _narrow_cluster(cluster: ClusterView, results: list[Result], scope: Scope) -> ClusterView:
    """Returns a cluster with its share of the filtered results, and without the namespaces of other teams."""
    facts = dict(cluster.facts)
    facts.pop(APPLIED_FACT, None)
    if TEAMS_FACT in facts:
        teams = scope.owners.teams
        facts[TEAMS_FACT] = {name: teams[name] for name in teams if name in scope.own_namespaces}
    if isinstance(facts.get("problem"), str):
        facts["problem"] = scope.mask(facts["problem"])

    own_results = [result for result in results if result.cluster == cluster.name]
    return ClusterView(cluster.name, own_results, facts, cluster.uids)


def _without_exit_status(run: RunView) -> RunView:
    """Removes an exit status that only results explain, since those may be filtered out."""
    if run.exitstatus == 1 and run.other_failures == 0:
        return replace(run, exitstatus=None)
    return run


def comparable(earlier: ReportModel, now: ReportModel) -> ReportModel:
    """Filters an earlier report like the current one, by today's owners. A finding that moved to another team is then
    neither new nor resolved."""
    if not now.selection:
        return earlier

    recorded = _owners(earlier)
    known_today = {name: of_cluster for name, of_cluster in now.owners.items() if of_cluster.teams}
    owners = recorded | known_today

    teams_today = {}
    for result in now.results:
        for finding in result.findings:
            if finding.team:
                teams_today[result.cluster, finding.name or finding.subject] = finding.team

    def with_team_of_today(finding: Finding, cluster: str) -> Finding:
        if finding.verdict is not Verdict.FAILED:
            return finding

        team = teams_today.get((cluster, finding.name or finding.subject))
        if team:
            return replace(finding, team=team)

        # A team that only came from the namespace is cleared, so that `assign` gives it today's owner.
        inherited = recorded.get(cluster, recorded[""]).team_of(namespace_of(finding))
        return replace(finding, team="") if finding.team == inherited else finding

    results = []
    for result in earlier.results:
        findings = tuple(with_team_of_today(finding, result.cluster) for finding in result.findings)
        assigned = owners.get(result.cluster, owners[""]).assign(findings, result.suite)
        results.append(replace(result, findings=assigned))
    return narrow(replace(earlier, results=results, owners=owners), now.selection)


def may_hide(model: ReportModel, check: str, cluster: str, subject: str) -> bool:
    """Whether the report's filter may have removed a finding about a subject, which can be a pattern."""
    results = [
        result for result in model.results if (result.name, result.cluster) == (check, cluster)
    ]
    if any(result.left_out for result in results):
        return True
    # Only a filtered report has such a finding.
    if check == check_with(Tag.NEIGHBOUR_ACCESS) and subject.startswith("Namespace "):
        return any(result.verdict is Verdict.FAILED for result in results)

    selections = {result.selection for result in results} or {model.selection}
    if not all(selections):
        return False

    owners = _owners(model)
    finding = Finding(subject, Verdict.FAILED, "")
    scopes = (Scope(selection, owners.get(cluster, owners[""])) for selection in selections)
    return all(scope.relation(finding, "tenancy") is not Relation.OWN for scope in scopes)
