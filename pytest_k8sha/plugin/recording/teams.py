"""Records the teams of each cluster, and applies ``--k8sha-team`` and ``--k8sha-namespace`` to the checks."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core.errors import K8shaError, NotEvaluated, UsageError
from pytest_k8sha.core.model import LABEL_RUN, PLATFORM, Impact
from pytest_k8sha.plugin.item_state import ROOT, case_of
from pytest_k8sha.plugin.readiness import Readiness

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.clusters.spec import TenantSpec
    from pytest_k8sha.models.tenants.discovery.team_labels import Teams
    from pytest_k8sha.plugin.session import Session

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
    session: Session, cluster: Cluster, orders: Sequence[TenantSpec], ready: Readiness
) -> None:
    """Adds the team of each namespace to the facts of a cluster. It only reads, and never raises."""
    from pytest_k8sha.models.tenants.discovery import platform_evidence, team_labels
    from pytest_k8sha.results.ownership.owners import APPLIED_FACT, PROBLEM_FACT, TEAMS_FACT

    tenants = {}
    for tenant in ready.tenants:
        for namespace in tenant["namespaces"] or [tenant["name"]]:
            tenants[namespace] = tenant["name"]

    keys = session.options.team_labels
    try:
        namespaces = cluster.snapshot.current("v1", "Namespace")
        platform = platform_evidence.platform_of(cluster, keys)
        teams = team_labels.assign(namespaces, tenants, keys, _platform_matcher(orders), platform)
        applied = _applied_platform_namespaces(namespaces, teams)
        if applied:
            ready.facts[APPLIED_FACT] = applied
    except K8shaError as error:
        ready.facts[PROBLEM_FACT] = str(error)
        teams = team_labels.assign([], tenants, keys)

    ready.facts[TEAMS_FACT] = teams.namespaces
    ready.teams = asdict(teams)


def _applied_platform_namespaces(
    namespaces: Iterable[Mapping[str, Any]], teams: Teams
) -> list[str]:
    """Returns the platform's namespaces in which a run applied the user's manifests."""
    names = []
    for namespace in namespaces:
        metadata = namespace["metadata"]
        is_created = LABEL_RUN in (metadata.get("labels") or ())
        if is_created and teams.namespaces[metadata["name"]] == PLATFORM:
            names.append(metadata["name"])
    return sorted(names)


def _platform_matcher(orders: Sequence[TenantSpec]) -> Callable[[str], bool]:
    """Returns a function that says whether the tenant mapping assigns a namespace to the platform."""
    if not orders:
        return lambda _: False
    from pytest_k8sha.models.tenants.discovery import unmapped

    return unmapped.platform_matcher(orders)


def validate(session: Session, fleet: Fleet) -> None:
    """Ends the run before its first check if no cluster has a selected team or namespace."""
    from pytest_k8sha.results.ownership import teams
    from pytest_k8sha.results.ownership.owners import Owners
    from pytest_k8sha.results.ownership.selection import Selection

    clusters = [Owners.of(Readiness.load(session.folder, name).facts) for name in session.names]
    if not all(owners.complete for owners in clusters):
        return  # the results say what could not be read

    known_teams = {PLATFORM}
    known_namespaces: set[str] = set()
    for owners in clusters:
        known_teams.update(owners.names)
        known_namespaces.update(owners.teams)

    # A team may own only workloads in the namespaces of others. Those are listed only if it is needed.
    if not known_teams.issuperset(session.options.teams):
        try:
            known_teams |= _teams_of_workloads(session, fleet)
        except K8shaError:
            return

    namespaces = session.options.namespaces if session.checks else ()
    selection = Selection.of(session.options.teams, namespaces)
    try:
        teams.require(selection, known_teams, known_namespaces)
    except UsageError as error:
        pytest.exit(str(error), returncode=pytest.ExitCode.USAGE_ERROR)


def _teams_of_workloads(session: Session, fleet: Fleet) -> set[str]:
    """Returns the teams that the labels of workloads name, in all clusters."""
    from pytest_k8sha.models.tenants.discovery.team_labels import Teams

    names: set[str] = set()
    for name, cluster in fleet.items():
        teams = Teams(**Readiness.load(session.folder, name).teams)
        names.update(team for _, team in _labelled_workloads(teams, cluster))
    return names


def _teams(session: Session, cluster: Cluster) -> Teams:
    from pytest_k8sha.models.tenants.discovery.team_labels import Teams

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
    from pytest_k8sha.core.text_subjects import recorded_object

    try:
        cluster = session.fleet[name]
        teams = _teams(session, cluster)
    except K8shaError:
        return
    if not teams.keys:
        return

    by_kind: dict[str, dict[str, str]] = {}
    for finding in findings:
        ref = recorded_object(finding)
        if not ref:
            continue

        if ref.kind not in by_kind:
            by_kind[ref.kind] = _labelled_objects(cluster, teams, ref.kind)
        team = by_kind[ref.kind].get(f"{ref.namespace}/{ref.name}")
        if team:
            finding.setdefault("team", team)


def _labelled_objects(cluster: Cluster, teams: Teams, kind: str) -> dict[str, str]:
    """Maps ``NAMESPACE/NAME`` to the team, for each cached object of a kind that has its own team label."""
    if kind not in _API_VERSIONS:
        return {}

    objects = cluster.snapshot.cached(_API_VERSIONS[kind], kind)
    if not objects:
        return {}

    def index() -> dict[str, str]:
        labelled = {}
        for obj in objects:
            team = teams.of_object(obj)
            if team:
                metadata = obj["metadata"]
                labelled[f"{metadata['namespace']}/{metadata['name']}"] = team
        return labelled

    return cluster.snapshot.derived((__name__, kind), index)


def narrow(session: Session, data: dict[str, Any]) -> None:
    """Removes the subjects of other teams and namespaces from a result, and derives its verdict from the rest."""
    from pytest_k8sha.results.merge import recorded_result
    from pytest_k8sha.results.ownership import owners
    from pytest_k8sha.results.ownership.selection import Selection
    from pytest_k8sha.results.ownership.team_scope import Scope

    whole = recorded_result(data, "", "")
    cluster = data["cluster"]
    names = [cluster] if cluster else session.names
    facts = {name: Readiness.load(session.folder, name).facts for name in names}
    cluster_owners = owners.by_cluster(facts)[cluster]

    selection = Selection.of(session.options.teams, session.options.namespaces)
    namespaces = {owners.namespace_of(finding) for finding in whole.findings} - {""}
    result = Scope(selection, cluster_owners, namespaces).narrow(whole)

    kept = {measure.name for measure in result.measures}
    data["verdict"] = str(result.verdict)
    data["reason"] = result.reason
    data["findings"] = [finding.as_dict() for finding in result.findings]
    data["subjects"] = result.subjects
    data["measures"] = {name: value for name, value in data["measures"].items() if name in kept}
    data["left_out"] = result.left_out

    # A record has these fields only if they are not empty.
    optional = {
        "tables": result.tables,
        "timelines": list(result.timelines),
        "diagnostics": result.diagnostics,
        "reason_code": result.reason_code and str(result.reason_code),
    }
    for key, value in optional.items():
        data.pop(key, None)
        if value:
            data[key] = value

    data.pop("unfinished", None)
    if result.unfinished is not None:
        data["unfinished"] = result.unfinished
