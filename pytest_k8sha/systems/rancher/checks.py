"""Checks the quotas of Rancher's projects, and that their namespaces have their share. Read-only.

Rancher does not count usage across namespaces. It gives each a ResourceQuota, as long as they fit into the project's.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.core.kubernetes.quantity import format_quantity, is_quantity, parse
from pytest_k8sha.extension import (
    Cause,
    Problem,
    annotations_of,
    check,
    is_being_deleted,
    labels_of,
    name_of,
    redact_text,
    resource_check,
    value_at,
)
from pytest_k8sha.models.workloads.resource_checks import evaluate_object
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.systems.rancher import API_VERSION, GROUP, QUOTA_LABEL
from pytest_k8sha.systems.rancher.namespace_managers import PROJECT

if TYPE_CHECKING:
    from fractions import Fraction

    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

LOCAL = "local"
"""The cluster on which Rancher runs. It holds the Projects of all clusters."""
STATUS_ANNOTATION = "cattle.io/status"
RESOURCES = {
    "pods": "pods",
    "services": "services",
    "secrets": "secrets",
    "configMaps": "configmaps",
    "persistentVolumeClaims": "persistentvolumeclaims",
    "replicationControllers": "replicationcontrollers",
    "requestsCpu": "requests.cpu",
    "requestsMemory": "requests.memory",
    "limitsCpu": "limits.cpu",
    "limitsMemory": "limits.memory",
    "requestsStorage": "requests.storage",
    "servicesNodePorts": "services.nodeports",
    "servicesLoadBalancers": "services.loadbalancers",
}
"""The name in a ResourceQuota for each field of a project's limit."""
TOTAL = "spec.resourceQuota.limit"
"""The field with the quota of the whole project."""
SHARE = "spec.namespaceDefaultResourceQuota.limit"
"""The field with the quota that each of its namespaces gets by default."""


def amounts(limit: Object | None) -> dict[str, Fraction]:
    """Returns the valid amounts of a limit by their names in a ResourceQuota."""
    limit = limit or {}
    by_name = dict(limit.get("extended") or {})
    by_name |= {RESOURCES[key]: limit[key] for key in limit if key in RESOURCES}
    return {name: parse(amount) for name, amount in by_name.items() if is_quantity(amount)}


@resource_check(
    "TEN-RAN-001",
    "The quota of each Rancher project is valid, and has room for a namespace",
    api_version=API_VERSION,
    kind="Project",
    severity="high",
    why="Rancher rejects such a project, or drops the field, and its namespaces get no quota.",
    remedy="Set the same resources in spec.resourceQuota and spec.namespaceDefaultResourceQuota, with the larger "
    "amount in the first.",
    controls=controls.CAPACITY,
    causes=[Cause("rancher-quota-invalid", "broken", "{object} {has|have} an invalid quota")],
)
def check_project(project: Object) -> Iterator[Problem]:
    """The check and `k8sha lint` find a project quota with unknown or unpaired resources or invalid
    amounts, or that is smaller than a namespace's default. They also find a default request for
    containers that exceeds the default limit.
    """
    for field in (TOTAL, SHARE):
        for key, amount in (value_at(project, field) or {}).items():
            if key not in {*RESOURCES, "extended"}:
                remedy = f"use one of {', '.join(RESOURCES)}"
                message = f"a project has no limit {key}"
                yield Problem(message, f"unknown-limit:{key}", f"{field}.{key}", remedy=remedy)
            elif key != "extended" and not is_quantity(amount) and "$" not in amount:
                message = f"{key} is not a quantity"
                remedy = "write an amount such as 500m or 4Gi"
                yield Problem(message, f"invalid-limit:{key}", f"{field}.{key}", remedy=remedy)

    total_keys = set(value_at(project, TOTAL) or ())
    share_keys = set(value_at(project, SHARE) or ())
    unpaired = sorted((total_keys ^ share_keys) & {*RESOURCES})
    if unpaired:
        yield Problem(
            f"only one of its two quotas limits {', '.join(unpaired)}", "limits-differ", TOTAL
        )

    total = amounts(value_at(project, TOTAL))
    share = amounts(value_at(project, SHARE))
    larger = [name for name in share if share[name] > total.get(name, share[name])]
    if larger:
        message = f"one namespace gets more {', '.join(larger)} than the whole project"
        yield Problem(message, "default-too-large", SHARE)

    field = "spec.containerDefaultResourceLimit"
    defaults = amounts(value_at(project, field))
    for name in ("cpu", "memory"):
        if defaults.get(f"requests.{name}", 0) > defaults.get(f"limits.{name}", float("inf")):
            message = f"the default request of {name} exceeds the default limit"
            remedy = "lower the request, or raise the limit"
            yield Problem(message, f"request-above-limit:{name}", field, remedy=remedy)


def project_id_problems(namespace: Object) -> Iterator[Problem]:
    """Yields the mistakes in how a namespace names its project, which must be CLUSTER:PROJECT.

    Rancher reads the annotation, and copies the project's name to the label.
    """
    written = annotations_of(namespace).get(PROJECT)
    if written and "$" not in written and not all(written.partition(":")):
        message = f"its annotation {PROJECT} names no cluster, so it gets neither the project's members nor its quota"
        yield Problem(message, "project-id-incomplete", remedy="write CLUSTER:PROJECT")
    elif not written and labels_of(namespace).get(PROJECT):
        message = f"it has the label {PROJECT}, but Rancher assigns a namespace to a project by the annotation"
        yield Problem(
            message, "project-label-only", remedy=f"add the annotation {PROJECT}: CLUSTER:PROJECT"
        )


@check(
    "TEN-RAN-002",
    "Each namespace of a Rancher project has its share of the project's quota",
    severity="high",
    impact="observe",
    why="A namespace whose project is gone or misnamed has no quota. One that does not fit into the project's quota "
    "gets a quota of zero, or keeps its old one.",
    remedy="Change the project, or the namespace's annotations; Rancher reverts changes to its ResourceQuota.",
    controls=controls.CAPACITY,
    requires=[f"api:{GROUP}"],
    causes=[
        Cause(
            "rancher-quota-not-applied",
            "exposed",
            "{object} {is|are} not within the quota of a project",
        )
    ],
)
def check_namespaces(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check finds a namespace whose project is missing or misnamed, or whose quota is missing or
    does not fit. It also finds a project whose namespaces together get more than its quota.

    Namespaces are compared with their Projects only on the cluster where Rancher runs, and that
    part is skipped elsewhere. `k8sha lint` checks only the annotation.
    """
    namespaces = []
    for namespace in cluster.snapshot.current("v1", "Namespace"):
        is_in_project = PROJECT in annotations_of(namespace) or PROJECT in labels_of(namespace)
        if is_in_project and not is_being_deleted(namespace):
            namespaces.append(namespace)
    require(namespaces, "namespace in a Rancher project")

    has_projects = any((kind.group, kind.kind) == (GROUP, "Project") for kind in cluster.kinds)
    listed = cluster.resource(API_VERSION, "Project").list(LOCAL) if has_projects else []
    projects = {f"{LOCAL}:{name_of(project)}": project for project in listed}
    quotas = cluster.resource("v1", "ResourceQuota").list(labels=QUOTA_LABEL)
    if not projects:
        reason = "the Projects are on the cluster where Rancher runs"
        judge.skipped("the quotas of the projects", reason)

    problems_of = partial(_namespace_problems, projects=projects, quotas=quotas)
    for namespace in namespaces:
        judge.add(evaluate_object(namespace, problems_of))

    for project_id, project in projects.items():
        members = set()
        for namespace in namespaces:
            if annotations_of(namespace).get(PROJECT) == project_id:
                members.add(name_of(namespace))
        shares = [quota for quota in quotas if quota["metadata"]["namespace"] in members]
        judge.add(evaluate_object(project, partial(_overdrawn, quotas=shares)))


def _namespace_problems(
    namespace: Object, projects: Mapping[str, Object], quotas: Sequence[Object]
) -> Iterator[Problem]:
    """Yields why a namespace does not have its share of its project's quota. ``projects`` are by CLUSTER:PROJECT."""
    yield from project_id_problems(namespace)
    project_id = annotations_of(namespace).get(PROJECT, "")
    if projects and project_id.startswith(f"{LOCAL}:") and project_id not in projects:
        message = f"its project {project_id} does not exist"
        yield Problem(message, "project-missing", remedy="move it to a project")

    has_quota = any(quota["metadata"]["namespace"] == name_of(namespace) for quota in quotas)
    if value_at(projects.get(project_id), SHARE) and not has_quota:
        message = f"it has no ResourceQuota from project {project_id}"
        yield Problem(message, "quota-missing", remedy="read Rancher's log for this namespace")

    # Rancher keeps its conditions of a namespace as JSON in an annotation.
    status = json.loads(annotations_of(namespace).get(STATUS_ANNOTATION) or "{}")
    for entry in status.get("Conditions") or []:
        if (entry.get("Type"), entry.get("Status")) == ("ResourceQuotaValidated", "False"):
            remedy = "raise the project's quota, or lower that of one of its namespaces"
            message = f"its quota does not fit: {redact_text(entry.get('Message'))}"
            yield Problem(message, "quota-does-not-fit", remedy=remedy)


def _overdrawn(project: Object, quotas: Sequence[Object]) -> Iterator[Problem]:
    """Yields each resource of which the ``quotas`` of a project's namespaces add up to more than its limit."""
    for name, limit in amounts(value_at(project, TOTAL)).items():
        hard_limits = [value_at(quota, "spec.hard") or {} for quota in quotas]
        allocated = sum((parse(hard.get(name, 0)) for hard in hard_limits), parse(0))
        if allocated > limit:
            message = f"its namespaces get {format_quantity(allocated)} of {name}, more than {format_quantity(limit)}"
            yield Problem(message, f"project-overdrawn:{name}")


CHECKS = [check_project, check_namespaces]
