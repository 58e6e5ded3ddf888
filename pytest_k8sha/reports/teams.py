"""The part of a report that concerns some teams or namespaces.

It has their findings, and those of the cluster itself, which affect every team.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import PLATFORM, Verdict
from pytest_k8sha.reports import exposure
from pytest_k8sha.reports.model import ClusterView, Finding, ReportModel, Result, RunView, Selection
from pytest_k8sha.reports.owners import APPLIED_FACT, TEAMS_FACT, Owners, by_cluster, namespace_of
from pytest_k8sha.reports.team_scope import Relation, Scope


def select(
    model: ReportModel, teams: Iterable[str] = (), namespaces: Iterable[str] = ()
) -> ReportModel:
    """Returns a copy with only what is in one of the teams and in one of the namespaces, or the model itself if neither
    is given. Raises `UsageError` for a team or namespace that the records do not have."""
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
    return narrow(model, selection)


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
    """Returns the teams that own a namespace or a finding. Empty for the records of earlier releases."""
    names = {team for owners in _recorded_owners(model).values() for team in owners.names}
    names.update(model.selection.teams or ([PLATFORM] if names else []))
    return sorted(
        names.union(finding.team for result in model.results for finding in result.findings) - {""}
    )


def namespace_names(model: ReportModel) -> set[str]:
    """Returns the namespaces that the clusters have or that findings name."""
    names = {namespace_of(finding) for result in model.results for finding in result.findings}
    return (names | _recorded_owners(model)[""].teams.keys()) - {""}


def _recorded_owners(model: ReportModel) -> dict[str, Owners]:
    return by_cluster({cluster.name: cluster.facts for cluster in model.clusters})


def _owners(model: ReportModel) -> dict[str, Owners]:
    return model.owners or _recorded_owners(model)


def narrow(model: ReportModel, selection: Selection) -> ReportModel:
    """Like `select`, but does not validate the selection."""
    owners = _owners(model)
    namespaces = namespace_names(model)
    scopes = {name: Scope(selection, of_cluster, namespaces) for name, of_cluster in owners.items()}
    fleet = scopes[""]

    def narrowed(result: Result) -> Result:
        if result.selection == selection:
            return replace(result)
        return scopes.get(result.cluster, fleet).narrow(result)

    results = list(map(narrowed, model.results))
    clusters = [
        _cluster(
            cluster,
            [result for result in results if result.cluster == cluster.name],
            scopes[cluster.name],
        )
        for cluster in model.clusters
    ]
    filtered = replace(
        model,
        results=results,
        clusters=clusters,
        runs=[_run(run) for run in model.runs]
        if any(result.left_out for result in results)
        else model.runs,
        teardowns=[
            replace(t, what=fleet.mask(t.what), problem=fleet.mask(t.problem))
            for t in model.teardowns
        ],
        notes=[
            note
            for note in model.notes
            if note != model.filter_notice and not fleet.names_others(note)
        ],
        selection=selection,
        owners=owners,
        dependencies={
            name: scopes.get(name, fleet).narrow_map(m) for name, m in model.dependencies.items()
        },
    )
    filtered.notes.append(filtered.filter_notice)
    return filtered


def _cluster(cluster: ClusterView, results: list[Result], scope: Scope) -> ClusterView:
    facts = dict(cluster.facts)
    facts.pop(APPLIED_FACT, None)
    if TEAMS_FACT in facts:
        facts[TEAMS_FACT] = {
            name: team for name, team in scope.owners.teams.items() if name in scope.own_namespaces
        }
    if isinstance(facts.get("problem"), str):
        facts["problem"] = scope.mask(facts["problem"])

    return ClusterView(cluster.name, results, facts, cluster.uids)


def _run(run: RunView) -> RunView:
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
    owners = recorded | {
        name: of_cluster for name, of_cluster in now.owners.items() if of_cluster.teams
    }
    current = {
        (r.cluster, f.name or f.subject): f.team for r in now.results for f in r.findings if f.team
    }

    def reassigned(result: Result) -> Result:
        before = recorded.get(result.cluster, recorded[""])
        findings = list(result.findings)
        for index, finding in enumerate(findings):
            if finding.verdict is Verdict.FAILED:
                inherited = finding.team == before.team_of(namespace_of(finding))
                team = current.get(
                    (result.cluster, finding.name or finding.subject),
                    "" if inherited else finding.team,
                )
                findings[index] = replace(finding, team=team)

        assigned = owners.get(result.cluster, owners[""]).assign(tuple(findings), result.suite)
        return replace(result, findings=assigned)

    return narrow(
        replace(earlier, results=list(map(reassigned, earlier.results)), owners=owners),
        now.selection,
    )


def may_hide(model: ReportModel, check: str, cluster: str, subject: str) -> bool:
    """Whether the report's filter may have removed a finding about a subject, which can be a pattern."""
    results = [
        result for result in model.results if (result.name, result.cluster) == (check, cluster)
    ]
    if any(result.left_out for result in results):
        return True
    # Only a filtered report has such a finding.
    if check == exposure.CHECK and subject.startswith("Namespace "):
        return any(result.verdict is Verdict.FAILED for result in results)

    selections = {result.selection for result in results} or {model.selection}
    if not all(selections):
        return False

    owners = _owners(model)
    finding = Finding(subject, Verdict.FAILED, "")
    scopes = (Scope(selection, owners.get(cluster, owners[""])) for selection in selections)
    return all(scope.relation(finding, "tenancy") is not Relation.OWN for scope in scopes)
