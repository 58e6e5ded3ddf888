"""Checks what HNC propagates, and that its hierarchies and quotas are in effect. Read-only."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.core.kubernetes.conditions import true_conditions
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.extension import (
    Cause,
    Problem,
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
from pytest_k8sha.systems.hnc import API_VERSION, GROUP
from pytest_k8sha.systems.hnc.namespace_managers import DEPTH_SUFFIX

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

QUOTA = "HierarchicalResourceQuota"


def modes(configuration: Object) -> dict[str, str]:
    """Returns the mode of each resource that the HNCConfiguration lists."""
    entries = value_at(configuration, "spec.resources") or []
    return {entry["resource"]: entry.get("mode") or "Propagate" for entry in entries}


@resource_check(
    "TEN-HNC-001",
    "HNC passes NetworkPolicies and LimitRanges down to subnamespaces",
    api_version=API_VERSION,
    kind="HNCConfiguration",
    severity="medium",
    why="By default HNC copies only roles and bindings, so a tenant's new subnamespace has its users but no policies.",
    remedy="First check that the parents' policies suit their subnamespaces, then add the resource to spec.resources "
    "with mode: Propagate.",
    controls=controls.NAMESPACE_INTEGRITY,
    causes=[
        Cause(
            "hnc-policies-not-inherited",
            "exposed",
            "{object} {leaves|leave} subnamespaces without policies",
        )
    ],
)
def check_propagation(configuration: Object) -> Iterator[Problem]:
    """The check and `k8sha lint` find NetworkPolicies or LimitRanges that are not propagated, and
    ResourceQuotas that are copied. The check also fails for a condition of the HNCConfiguration,
    except one about a namespace, which TEN-HNC-002 reports.
    """
    configured = modes(configuration)
    for resource in ("networkpolicies", "limitranges"):
        if configured.get(resource) not in {"Propagate", "AllowPropagate"}:
            yield Problem(
                f"subnamespaces do not inherit {resource}",
                f"not-propagated:{resource}",
                "spec.resources",
            )

    if configured.get("resourcequotas") == "Propagate":
        message = "each subnamespace gets a copy of its parent's ResourceQuota, so every new one adds to the total"
        remedy = f"limit the total with a {QUOTA} in the parent"
        yield Problem(message, "quota-copied", "spec.resources", remedy=remedy)

    for entry in true_conditions(configuration):
        if entry["type"] != "NamespaceCondition":  # TEN-HNC-002 names the namespace
            yield _condition_problem(entry)


def _condition_problem(entry: Object) -> Problem:
    """Each condition of HNC that is true is an error."""
    message = (
        f"HNC reports {entry['type']} ({entry.get('reason')}): {redact_text(entry.get('message'))}"
    )
    return Problem(
        message, f"{entry['type']}:{entry.get('reason')}", remedy="resolve what the condition names"
    )


@check(
    "TEN-HNC-002",
    "Each parent, subnamespace and hierarchical quota of HNC is in effect",
    severity="high",
    impact="observe",
    why="While a namespace has a condition, HNC stops copying objects to it and its descendants. A hierarchical quota "
    "limits nothing unless HNC runs with --enable-hrq.",
    remedy="Check that HNC runs and does not exclude the namespace, and read its log.",
    controls=controls.NAMESPACE_INTEGRITY,
    requires=[f"kind:hierarchyconfigurations.{GROUP}"],
    causes=[Cause("hnc-not-applied", "broken", "HNC has not applied {object}")],
)
def check_hierarchies(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check fails for:

    - a HierarchyConfiguration that has a condition, or whose parent HNC has not applied;
    - a SubnamespaceAnchor whose namespace is missing, or exists outside the hierarchy;
    - a HierarchicalResourceQuota that is not enforced.
    """
    labels = {
        name_of(namespace): labels_of(namespace)
        for namespace in cluster.snapshot.current("v1", "Namespace")
    }
    served = {kind.kind for kind in cluster.kinds if kind.group == GROUP}
    rules: dict[str, Callable[[Object], Iterator[Problem]]] = {
        "HierarchyConfiguration": lambda obj: hierarchy_problems(obj, labels),
        "SubnamespaceAnchor": anchor_problems,
        QUOTA: quota_problems,
    }

    objects = []
    for kind in rules:
        if kind in served:
            listed = cluster.resource(API_VERSION, kind).list()
            objects += [(kind, obj) for obj in listed if not is_being_deleted(obj)]

    require(objects, "HierarchyConfiguration")
    for kind, obj in objects:
        judge.add(evaluate_object(obj, rules[kind]))


def hierarchy_problems(
    hierarchy: Object, labels: Mapping[str, Mapping[str, str]]
) -> Iterator[Problem]:
    """Finds the conditions of a HierarchyConfiguration, and a parent that HNC has not applied.

    A healthy hierarchy may have no status. HNC has applied it if the namespace has the label of its
    parent.
    """
    conditions = true_conditions(hierarchy)
    yield from map(_condition_problem, conditions)
    parent = value_at(hierarchy, "spec.parent")
    namespace_labels = labels.get(hierarchy["metadata"]["namespace"], {})
    if parent and not conditions and namespace_labels.get(f"{parent}{DEPTH_SUFFIX}") != "1":
        yield Problem(f"HNC has not made the namespace a child of {parent}", "parent-not-applied")


def anchor_problems(anchor: Object) -> Iterator[Problem]:
    """Finds a SubnamespaceAnchor whose namespace is missing, or exists outside the hierarchy."""
    state = value_at(anchor, "status.status") or "Missing"
    if state == "Conflict":
        message = "a namespace of this name exists outside the hierarchy, and inherits nothing"
        yield Problem(
            message,
            "anchor:Conflict",
            remedy="delete the anchor, and create one with an unused name",
        )
    elif state != "Ok":
        yield Problem(f"its namespace is not created: the state is {state}", f"anchor:{state}")


def quota_problems(quota: Object) -> Iterator[Problem]:
    """Finds the limits of a hierarchical quota that its status does not show as enforced."""
    enforced = value_at(quota, "status.hard") or {}
    hard = value_at(quota, "spec.hard") or {}
    missing = [
        name for name in hard if name not in enforced or parse(enforced[name]) != parse(hard[name])
    ]
    if missing:
        message = f"HNC does not enforce its limit of {', '.join(missing)}"
        remedy = "first check that the usage is within the limits, then run HNC with --enable-hrq and its webhooks"
        yield Problem(message, "quota-not-enforced", remedy=remedy)


CHECKS = [check_propagation, check_hierarchies]
