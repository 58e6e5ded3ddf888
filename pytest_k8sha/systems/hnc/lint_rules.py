"""The rules of ``k8sha lint`` for the objects that HNC's webhooks reject."""

from collections.abc import Iterator

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Scope,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.tenants import limits
from pytest_k8sha.lint.tenants.rules import HIERARCHY
from pytest_k8sha.systems.hnc import GROUP


def _singleton(obj: Object, name: str) -> Iterator[Finding]:
    if name_of(obj) != name:
        message = f"HNC accepts only the name {name} for this kind"
        yield HIERARCHY.failed(
            "wrong-name", FieldPath(obj, ("metadata", "name")), message, f"write {name}"
        )


@lint_rule(HIERARCHY, kinds=[(GROUP, "HNCConfiguration")])
def _configuration(configuration: Object, _: Scope) -> Iterator[Finding]:
    """Finds a wrong name, and a resource that has two modes."""
    yield from _singleton(configuration, "config")
    configured = [("rbac.authorization.k8s.io", resource) for resource in ("roles", "rolebindings")]
    for index, entry in enumerate(value_at(configuration, "spec.resources") or []):
        group = entry.get("group", "")
        resource = entry["resource"]
        key = (group, resource)
        if key in configured:
            at = FieldPath(configuration, ("spec", "resources", index))
            message = f"HNC rejects a second mode for {resource}; roles and rolebindings are always propagated"
            yield HIERARCHY.failed(f"configured-twice:{resource}", at, message, "remove the entry")
        configured.append(key)


@lint_rule(HIERARCHY, kinds=[(GROUP, "HierarchyConfiguration")])
def _hierarchy(hierarchy: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a wrong name, and a namespace that is its own ancestor."""
    yield from _singleton(hierarchy, "hierarchy")
    parents = {
        name_of(a): a["metadata"]["namespace"] for a in scope.objects(GROUP, "SubnamespaceAnchor")
    }
    for other in scope.objects(GROUP, "HierarchyConfiguration"):
        parent = value_at(other, "spec.parent")
        if parent:
            parents[other["metadata"]["namespace"]] = parent

    # Follow the parents until the root, or until a namespace repeats.
    path = [hierarchy["metadata"]["namespace"]]
    while path[-1] in parents and path[-1] not in path[:-1]:
        path.append(parents[path[-1]])

    if path[1:] and path[-1] == path[0] and value_at(hierarchy, "spec.parent"):
        message = f"the parents form a cycle: {' -> '.join(path)}"
        yield HIERARCHY.failed(
            "cycle", FieldPath(hierarchy, ("spec", "parent")), message, "remove one parent"
        )


@lint_rule(HIERARCHY, kinds=[(GROUP, "SubnamespaceAnchor")])
def _anchor(anchor: Object, scope: Scope) -> Iterator[Finding]:
    """Finds an anchor that has the name of its parent, or of an earlier anchor in another namespace."""
    name = name_of(anchor)
    parent = anchor["metadata"]["namespace"]
    first = next(
        other for other in scope.objects(GROUP, "SubnamespaceAnchor") if name_of(other) == name
    )
    if name == parent or first["metadata"]["namespace"] != parent:
        message = f"the namespace {name} already has another place in the hierarchy; names are unique in a cluster"
        remedy = f"choose another name, such as {parent}-{name}"
        yield HIERARCHY.failed(
            "anchor-conflict", FieldPath(anchor, ("metadata", "name")), message, remedy
        )


@lint_rule(limits.NOT_ENFORCED, kinds=[(GROUP, "HierarchicalResourceQuota")])
def _quota(quota: Object, scope: Scope) -> Iterator[Finding]:
    return limits.resource_quota(quota, scope)


LINT_RULES = [LintRules.of(__name__)]
