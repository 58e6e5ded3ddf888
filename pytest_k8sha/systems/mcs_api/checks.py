"""Checks of the Multi-Cluster Services API (KEP-1645): each export is valid, and each import lists the clusters that
serve it and no lost cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.clusters.identity import ClusterSubject, duplicates
from pytest_k8sha.core.errors import TransportError
from pytest_k8sha.core.kubernetes.conditions import conditions_of, is_condition_true
from pytest_k8sha.core.wait import at_once
from pytest_k8sha.extension import (
    Cause,
    NotEvaluated,
    ObjectRef,
    WaitTimeout,
    check,
    eventually,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.systems.submariner.internal_imports import internal_imports

if TYPE_CHECKING:
    from pytest_k8sha.experiments.federation.plan import Plan
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object
    from pytest_k8sha.models.fleet.overview import Overview


GROUP = "multicluster.x-k8s.io"
PROPERTIES = ("about.k8s.io", "clusterproperties")
IDENTITY = "cluster.clusterset.k8s.io"
"""The ClusterProperty that holds a cluster's id in its ClusterSet (KEP-2149)."""
WANTED = {"Valid": "True", "Ready": "True", "Conflict": "False"}
"""The expected status of each condition of an export. An implementation may omit all but the first."""
READ_TIMEOUT = 30.0
"""Timeout in seconds for reading a cluster's exports and imports."""


@dataclass
class ClusterSetMember:
    """The exports and imports of one cluster by NAMESPACE/NAME; ``offers`` is false if the cluster does not serve the
    API."""

    id: str
    offers: bool = False
    exports: dict[str, Object] = field(default_factory=dict)
    imports: dict[str, Object] = field(default_factory=dict)

    def usable_imports(self, services: Collection[str]) -> dict[str, Object]:
        """Returns the imports that pods use, without those that Submariner keeps for itself."""
        internal = set(internal_imports(self.imports, services))
        return {key: obj for key, obj in self.imports.items() if key not in internal}


@dataclass(frozen=True)
class _Subject:
    """The export or import NAMESPACE/NAME in one cluster, or in any if ``cluster`` is empty."""

    kind: str
    service: str
    cluster: str = ""

    @property
    def ref(self) -> ObjectRef:
        namespace, _, name = self.service.partition("/")
        return ObjectRef(self.kind, name, namespace, f"{GROUP}/v1alpha1")

    def __str__(self) -> str:
        if self.cluster:
            return f"{self.ref} in {self.cluster}"
        return str(self.ref)


@dataclass
class FleetServices:
    """The exports and imports of a fleet's clusters. ``lost`` clusters gave no answer, and serve no requests;
    ``unread`` ones answered with an error, and may serve."""

    members: dict[str, ClusterSetMember] = field(default_factory=dict)
    lost: dict[str, str] = field(default_factory=dict)
    unread: dict[str, str] = field(default_factory=dict)

    @property
    def services(self) -> set[str]:
        """The services that any cluster exports or imports."""
        return {
            service
            for member in self.members.values()
            for service in (*member.exports, *member.imports)
        }

    @property
    def problems(self) -> dict[str, str]:
        """Why each lost or unread cluster has no data, by its name."""
        return {**self.lost, **self.unread}


def look(fleet_state: Overview, plan: Plan) -> FleetServices:
    """Reads all clusters at the same time. Raises `NotEvaluated` if none of them serves the API."""
    survey = FleetServices()
    requests = {}
    for status in fleet_state.statuses:
        if status.is_reachable and status.name in fleet_state.clusters:
            cluster = fleet_state.clusters[status.name]
            requests[status.name] = partial(_member, cluster, plan.ids.get(status.name, ""))
        else:
            survey.lost[status.name] = f"did not answer: {status.failure}"

    answers = at_once(requests, READ_TIMEOUT)
    for name in requests:
        answer = answers.get(name)
        if isinstance(answer, ClusterSetMember):
            survey.members[name] = answer
        elif answer is None or isinstance(answer, TransportError):
            cause = answer or f"no response within {READ_TIMEOUT:g} s"
            survey.lost[name] = f"did not answer: {cause}"
        else:
            survey.unread[name] = f"could not be read: {answer}"

    if not any(member.offers for member in survey.members.values()):
        raise NotEvaluated(f"no cluster that answers serves {GROUP}")
    return survey


def _member(cluster: ConnectedCluster, cluster_id: str) -> ClusterSetMember:
    """Reads the exports and imports of a cluster. ``cluster_id`` is its id from the plan, or empty."""
    discovery = cluster.client.discovery
    kinds = [discovery.by_plural(GROUP, plural) for plural in ("serviceexports", "serviceimports")]
    lists: list[dict[str, Object]] = []
    for kind in kinds:
        items = cluster.resource(kind.api_version, kind.kind).list() if kind else []
        lists.append({f"{obj['metadata']['namespace']}/{name_of(obj)}": obj for obj in items})

    exports, imports = lists
    return ClusterSetMember(cluster_id or _identity(cluster), any(kinds), exports, imports)


def _identity(cluster: ConnectedCluster) -> str:
    """Returns the cluster's id in its ClusterSet: from its ClusterProperty, or else its name in the fleet."""
    kind = cluster.client.discovery.by_plural(*PROPERTIES)
    found = cluster.resource(kind.api_version, kind.kind).find(IDENTITY) if kind else None
    return str(value_at(found, "spec.value") or cluster.name)


@check(
    "FLT-MCS-001",
    "Every ServiceExport is valid, exported and without conflict",
    severity="high",
    impact="observe",
    why="An export that is refused, or that conflicts with another cluster's, serves no request there.",
    remedy="See the conditions of the ServiceExport, and make the Service identical in all clusters that export it.",
    controls=NETWORK_CONTROLS,
    causes=[Cause("service-export-fails", "broken", "{object} {is|are} not exported correctly")],
)
def check_exports(fleet_overview: Overview, federation_plan: Plan, judge: Judge) -> None:
    """The check fails if the condition `Valid` or `Ready` of a ServiceExport is False, or
    `Conflict` is True. An export is inconclusive if it has no condition `Valid`, or if all of its
    unmet conditions are Unknown. So is a cluster that cannot be read.
    """
    judge_exports(judge, look(fleet_overview, federation_plan))


def judge_exports(judge: Judge, survey: FleetServices) -> None:
    """Checks that each export is valid, is ready, and does not conflict with another cluster's."""
    for name, problem in survey.problems.items():
        judge.inconclusive(ClusterSubject(name), problem)

    for name, member in survey.members.items():
        for service, export in member.exports.items():
            _judge_export(judge, _Subject("ServiceExport", service, name), export)


def _judge_export(judge: Judge, subject: _Subject, export: Object) -> None:
    reported = conditions_of(export)
    conditions = {condition["type"]: condition for condition in reported}
    if "Valid" not in conditions:
        judge.inconclusive(subject, "no controller has set the condition Valid")
        return

    # A condition of any other type may have any status.
    unmet = [
        condition
        for kind, condition in conditions.items()
        if kind in WANTED and condition["status"] != WANTED[kind]
    ]
    problems = "; ".join(map(_describe_condition, unmet))
    if unmet and all(condition["status"] == "Unknown" for condition in unmet):
        judge.inconclusive(subject, problems)
        return

    summary = problems or ", ".join(
        f"{kind} is {condition['status']}" for kind, condition in conditions.items()
    )
    code = "export-condition:" + ",".join(sorted(condition["type"] for condition in unmet))
    judge.that(not unmet, subject, seen=summary, name=str(subject), code=code)


def _describe_condition(condition: Object) -> str:
    message = redact_text(condition.get("message", ""))
    return (
        f"{condition['type']} is {condition['status']} ({condition.get('reason', '')}): {message}"
    )


@check(
    "FLT-MCS-002",
    "Every ServiceImport names the clusters that export the service, and no other",
    severity="critical",
    impact="observe",
    why="An import that still names a lost cluster sends a part of all requests there.",
    remedy="Check the controller of the Multi-Cluster Services API in the cluster that the finding names.",
    controls=NETWORK_CONTROLS,
    causes=[
        Cause(
            "service-import-differs",
            "broken",
            "{object} {does|do} not list the clusters that export the service",
        )
    ],
)
def check_imports(fleet_overview: Overview, federation_plan: Plan, judge: Judge) -> None:
    """The check fails when, for longer than `propagation.within`, a ServiceImport lists a cluster
    that is down or does not export the service, or omits one that does.

    It also fails for a valid export that no cluster imports. An import is inconclusive if it lists
    no cluster, an id that no cluster of the fleet has or that several share, or a cluster whose
    exports cannot be read.
    """
    # An incorrect import is polled, because it may still list a cluster that has just failed.
    limit = federation_plan.propagation.within
    surveys: list[FleetServices] = []

    def current_problems() -> dict[_Subject, str]:
        surveys.append(look(fleet_overview, federation_plan))
        return dict(_import_problems(surveys[-1], federation_plan))

    try:
        problems = eventually(
            current_problems, timeout=limit, accept=lambda description: not description
        )
    except WaitTimeout:
        problems = dict(_import_problems(surveys[-1], federation_plan))

    survey = surveys[-1]
    for name, problem in survey.problems.items():
        judge.inconclusive(f"imports in {name}", problem, about=ClusterSubject(name))

    for subject, description in problems.items():
        judge.failed(
            subject, seen=f"{description}, for at least {limit:g} s", code="import-out-of-sync"
        )

    names = _names(survey, federation_plan)
    for name, member in survey.members.items():
        for service, service_import in member.usable_imports(survey.services).items():
            subject = _Subject("ServiceImport", service, name)
            if subject in problems:
                continue

            listed = _listed(service_import)
            doubt = _doubt(listed, survey, names)
            if doubt:
                judge.inconclusive(subject, doubt)
            else:
                judge.passed(subject, f"names {', '.join(listed)}")


def _doubt(listed: list[str], survey: FleetServices, names: Mapping[str, str]) -> str:
    """Returns why an import without a problem cannot pass: each id must be that of one cluster, and all were read."""
    if not listed:
        return "names no cluster, and none is known to export it"

    unknown = [cluster for cluster in listed if cluster not in names]
    if unknown:
        remedy = "set each cluster's ClusterSet id under `ids` in the federation plan"
        return f"names {', '.join(unknown)}, which is not the id of any cluster in this fleet: {remedy}"

    ids = {name: member.id for name, member in survey.members.items()}
    shared = {ids[name] for name in duplicates(ids)}.intersection(listed)
    if shared:
        return f"names {', '.join(sorted(shared))}, an id that several clusters share"

    unread = [cluster for cluster in listed if names[cluster] in survey.unread]
    if unread:
        return f"names {', '.join(unread)}, whose exports could not be read"
    if survey.unread:
        return f"does not name {', '.join(survey.unread)}, whose exports could not be read"
    return ""


def _listed(service_import: Object) -> list[str]:
    """Returns the clusters that an import lists. Some versions of the API keep them outside the status."""
    entries = value_at(service_import, "status.clusters") or service_import.get("clusters") or []
    return [str(entry["cluster"]) for entry in entries]


def _names(survey: FleetServices, plan: Plan) -> Mapping[str, str]:
    """Maps each ClusterSet id to the cluster's name in the fleet. The ids of unread clusters come from the plan."""
    unreachable = {plan.ids.get(name, name): name for name in survey.problems}
    return {**unreachable, **{member.id: name for name, member in survey.members.items()}}


def _import_problems(survey: FleetServices, plan: Plan) -> Iterator[tuple[_Subject, str]]:
    """Yields the problems of each import, and the exports that no cluster imports."""
    names = _names(survey, plan)
    exporters = _valid_exporters(survey)

    imported = {service for member in survey.members.values() for service in member.imports}
    for service in sorted(set(exporters) - imported):
        ids = ", ".join(sorted(exporters[service]))
        yield _Subject("ServiceImport", service), f"exists in no cluster, although {ids} exports it"

    for name, member in survey.members.items():
        for service, service_import in member.usable_imports(survey.services).items():
            exporting = exporters.get(service, set())
            problems = _listing_problems(_listed(service_import), exporting, survey, names)
            if problems:
                yield _Subject("ServiceImport", service, name), "; ".join(problems)


def _valid_exporters(survey: FleetServices) -> dict[str, set[str]]:
    """Returns the ids of the clusters that have a valid export, by service."""
    exporters: dict[str, set[str]] = {}
    for member in survey.members.values():
        for service, export in member.exports.items():
            if is_condition_true(export, "Valid"):
                exporters.setdefault(service, set()).add(member.id)
    return exporters


def _listing_problems(
    listed: list[str], exporting: set[str], survey: FleetServices, names: Mapping[str, str]
) -> list[str]:
    """Compares the ids that an import lists with those that export it. ``names`` has the name for each id."""
    problems = []
    for cluster in listed:
        if names.get(cluster) in survey.lost:
            problems.append(f"names {cluster}, which {survey.lost[names[cluster]]}")

    for cluster in listed:
        if names.get(cluster) in survey.members and cluster not in exporting:
            problems.append(f"names {cluster}, which does not export it")

    omitted = exporting - set(listed)
    if any(cluster not in names for cluster in listed):
        # A cluster that does not publish its ClusterSet id may be one of the unknown ids.
        omitted = {cluster for cluster in omitted if names[cluster] != cluster}
    for cluster in sorted(omitted):
        problems.append(f"does not name {cluster}, which exports it")

    return problems


CHECKS = [check_exports, check_imports]
