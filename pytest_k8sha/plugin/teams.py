"""Records the teams of each cluster, and applies ``--k8sha-team`` and ``--k8sha-namespace`` to the checks."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from functools import cache
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core.errors import K8shaError, NotEvaluated, UsageError
from pytest_k8sha.core.model import LABEL_RUN, PLATFORM, Impact
from pytest_k8sha.plugin.item_state import ROOT, case_of
from pytest_k8sha.plugin.readiness import Readiness

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.fleet import Fleet
    from pytest_k8sha.clusters.spec import TenantOrder
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.rules.tenancy.team_labels import Teams

_WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet")
_API_VERSIONS = {
    **dict.fromkeys(_WORKLOADS, "apps/v1"),
    **dict.fromkeys(("Pod", "Service", "PersistentVolumeClaim"), "v1"),
    **dict.fromkeys(("Ingress", "NetworkPolicy"), "networking.k8s.io/v1"),
    **dict.fromkeys(("CronJob", "Job"), "batch/v1"),
    "PodDisruptionBudget": "policy/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
}
"""The kinds whose own label can name their team."""


def discover(
    session: Session, cluster: Cluster, orders: Sequence[TenantOrder], ready: Readiness
) -> None:
    """Adds the team of each namespace to the facts of a cluster. It only reads, and never raises."""
    from pytest_k8sha.reports.owners import APPLIED_FACT, PROBLEM_FACT, TEAMS_FACT
    from pytest_k8sha.rules.tenancy import platform_evidence, team_labels

    tenants = {
        name: tenant["name"]
        for tenant in ready.tenants
        for name in tenant["namespaces"] or [tenant["name"]]
    }
    try:
        namespaces, keys = cluster.snapshot.current("v1", "Namespace"), session.options.team_labels
        platform = platform_evidence.platform_of(cluster, keys)
        teams = team_labels.assign(namespaces, tenants, keys, _platform_matcher(orders), platform)
        created = (
            space["metadata"]
            for space in namespaces
            if LABEL_RUN in (space["metadata"].get("labels") or ())
        )
        applied = sorted(
            meta["name"] for meta in created if teams.namespaces[meta["name"]] == PLATFORM
        )
        if applied:
            ready.facts[APPLIED_FACT] = applied
    except K8shaError as error:
        ready.facts[PROBLEM_FACT] = str(error)
        teams = team_labels.assign([], tenants, session.options.team_labels)

    ready.facts[TEAMS_FACT], ready.teams = teams.namespaces, asdict(teams)


def _platform_matcher(orders: Sequence[TenantOrder]) -> Callable[[str], bool]:
    if not orders:
        return lambda _: False
    from pytest_k8sha.rules.tenancy import unmapped

    return unmapped.platform_matcher(orders)


def validate(session: Session, fleet: Fleet) -> None:
    """Ends the run before its first check if no cluster has a selected team or namespace."""
    from pytest_k8sha.reports import owners, teams
    from pytest_k8sha.reports.model import Selection
    from pytest_k8sha.rules.tenancy.team_labels import Teams

    facts = {name: Readiness.load(session.folder, name).facts for name in session.names}
    clusters = [owners.Owners.of(of_cluster) for of_cluster in facts.values()]
    if not all(cluster.complete for cluster in clusters):
        return  # the results say what could not be read

    names = {PLATFORM, *(team for cluster in clusters for team in cluster.names)}
    if not names.issuperset(session.options.teams):
        try:
            for name, cluster in fleet.items():
                labels = Teams(**Readiness.load(session.folder, name).teams)
                names.update(team for _, team in _labelled_workloads(labels, cluster))
        except K8shaError:
            return

    selection = Selection.of(
        session.options.teams, session.options.namespaces if session.checks else ()
    )
    try:
        teams.require(selection, names, {name for cluster in clusters for name in cluster.teams})
    except UsageError as error:
        pytest.exit(str(error), returncode=pytest.ExitCode.USAGE_ERROR)


def _teams(session: Session, cluster: Cluster) -> Teams:
    from pytest_k8sha.rules.tenancy.team_labels import Teams

    return Teams(**session.readiness(cluster.name).teams)


def _labelled_workloads(teams: Teams, cluster: Cluster) -> Iterator[tuple[str, str]]:
    """Yields the namespace and the team of each workload that does not belong to the owner of its namespace."""
    for kind in _WORKLOADS:
        for obj in cluster.snapshot.current(_API_VERSIONS[kind], kind):
            team = teams.of_object(obj)
            if team:
                yield obj["metadata"]["namespace"], team


def namespaces_of_test(request: pytest.FixtureRequest) -> list[str]:
    """Returns the namespaces that a test works on. Checks without faults read those of all teams, since a team can own
    objects in any of them."""
    session: Session = request.getfixturevalue(ROOT)
    case = case_of(request.node) if session.options.teams else None
    if case is None or not case.cluster or case.needs.impact in {Impact.OBSERVE, Impact.REHEARSE}:
        return list(session.options.namespaces)
    return namespaces_to_disrupt(session, session.cluster(case.cluster), session.options.namespaces)


def namespaces_to_disrupt(
    session: Session, cluster: Cluster, namespaces: Sequence[str]
) -> list[str]:
    """Narrows ``namespaces``, where empty means all, to those in which the selected teams own every workload. Raises
    `NotEvaluated` if there is none."""
    selected = session.options.teams
    if not selected:
        return list(namespaces)

    teams = _teams(session, cluster)
    owned = {name for name, team in teams.namespaces.items() if team in selected}
    owned = owned.intersection(namespaces or owned)
    shared = owned & {
        name for name, team in _labelled_workloads(teams, cluster) if team not in selected
    }
    remedy = "select a shared namespace with --namespace and without --team"
    if not owned - shared:
        names = ", ".join(selected)
        raise NotEvaluated(
            f"cluster {cluster.name} has no namespace that only team {names} uses", remedy=remedy
        )

    note = f"cluster {cluster.name}: trials skip {', '.join(sorted(shared))}, where other teams have workloads"
    if shared and note not in session.notes:
        session.notes.append(note)
        session.progress.say(note)
    return sorted(owned - shared)


def label_findings(session: Session, name: str, findings: list[dict[str, Any]]) -> None:
    """Sets ``team`` on findings whose object has its own team label. Uses only the lists that checks have cached."""
    from pytest_k8sha.reports.legacy_findings import recorded_object

    try:
        cluster = session.fleet[name]
        teams = _teams(session, cluster)
    except K8shaError:
        return

    @cache
    def labelled(kind: str) -> dict[str, str]:
        objects = (
            cluster.snapshot.cached(_API_VERSIONS[kind], kind) if kind in _API_VERSIONS else None
        )
        if not objects:
            return {}

        metas = ((obj["metadata"], teams.of_object(obj)) for obj in objects)
        return cluster.snapshot.derived(
            (__name__, kind),
            lambda: {f"{meta['namespace']}/{meta['name']}": team for meta, team in metas if team},
        )

    for finding in findings if teams.keys else ():
        ref = recorded_object(finding)
        if ref and (team := labelled(ref.kind).get(f"{ref.namespace}/{ref.name}")):
            finding.setdefault("team", team)


def narrow(session: Session, data: dict[str, Any]) -> None:
    """Removes the subjects of other teams and namespaces from a result, and derives its verdict from the rest."""
    from pytest_k8sha.reports import owners
    from pytest_k8sha.reports.merge import recorded_result
    from pytest_k8sha.reports.model import Selection
    from pytest_k8sha.reports.team_scope import Scope

    cluster = data["cluster"]
    before = recorded_result(data, "", "")
    names = [cluster] if cluster else session.names
    of_cluster = owners.by_cluster(
        {name: Readiness.load(session.folder, name).facts for name in names}
    )[cluster]
    selection = Selection.of(session.options.teams, session.options.namespaces)
    result = Scope(
        selection, of_cluster, set(map(owners.namespace_of, before.findings)) - {""}
    ).narrow(before)
    measures = {measure.name for measure in result.measures}
    data |= {
        "verdict": str(result.verdict),
        "reason": result.reason,
        "findings": [finding.as_dict() for finding in result.findings],
        "subjects": result.subjects,
        "measures": {
            name: measure for name, measure in data["measures"].items() if name in measures
        },
        "left_out": result.left_out,
    }
    optional = {
        "tables": result.tables,
        "timelines": list(result.timelines),
        "diagnostics": result.diagnostics,
        "reason_code": result.reason_code and str(result.reason_code),
    }
    for key in (*optional, "unfinished"):
        data.pop(key, None)

    data |= {key: value for key, value in optional.items() if value}
    if result.unfinished is not None:
        data["unfinished"] = result.unfinished
