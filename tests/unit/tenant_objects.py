"""Namespaces and RoleBindings in the forms that Kubernetes, Capsule, HNC and Rancher give them."""

from __future__ import annotations

from typing import Any

from pytest_k8sha.core.kubernetes.objects import Object


def namespace(name: str, labels: dict[str, str] | None = None, **metadata: Any) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {
            "name": name,
            "uid": f"uid-of-{name}",
            "labels": {"kubernetes.io/metadata.name": name, **(labels or {})},
            **metadata,
        },
        "spec": {"finalizers": ["kubernetes"]},
        "status": {"phase": "Active"},
    }


def binding(
    space: str, role: str, *subjects: str, name: str = "", labels: dict[str, str] | None = None
) -> Object:
    """``subjects`` are ``User alice``, ``Group devs`` or ``ServiceAccount NAMESPACE:NAME``."""
    entries = []
    for subject in subjects:
        kind, _, who = subject.partition(" ")
        if kind == "ServiceAccount":
            account_space, _, account = who.partition(":")
            entries.append({"kind": kind, "name": account, "namespace": account_space})
        else:
            entries.append({"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": who})
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": {"name": name or f"{role}s", "namespace": space, "labels": labels or {}},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
        "subjects": entries,
    }


def capsule(tenant: str, *names: str, owner: str) -> tuple[list[Object], list[Object]]:
    """The namespaces of a Tenant of Capsule, and the bindings that its controller makes for the owner
    (``internal/controllers/tenant/rolebindings.go``)."""
    reference = {
        "apiVersion": "capsule.clastix.io/v1beta2",
        "kind": "Tenant",
        "name": tenant,
        "uid": f"uid-{tenant}",
    }
    spaces = [
        namespace(name, {"capsule.clastix.io/tenant": tenant}, ownerReferences=[reference])
        for name in names
    ]
    bindings = []
    for space in names:
        for number, role in enumerate(("admin", "capsule-namespace-deleter")):
            labels = {
                "projectcapsule.dev/tenant": tenant,
                "projectcapsule.dev/managed-by": "controller",
                "capsule.clastix.io/role-binding": f"5e1f{number}",
            }
            bindings.append(
                binding(space, role, owner, name=f"capsule:managed:5e1f{number}", labels=labels)
            )
    return spaces, bindings


def hnc(parents: dict[str, str]) -> list[Object]:
    """Namespaces in trees of HNC: name → parent, empty for a root (``internal/hierarchyconfig/reconciler.go``)."""
    spaces = []
    for name, parent in parents.items():
        above, depth = name, 0
        labels = {"hnc.x-k8s.io/included-namespace": "true"}
        while above:
            labels[f"{above}.tree.hnc.x-k8s.io/depth"] = str(depth)
            above, depth = parents[above], depth + 1
        annotations = {"hnc.x-k8s.io/subnamespace-of": parent} if parent else {}
        spaces.append(namespace(name, labels, annotations=annotations))
    return spaces


def rancher(project: str, *names: str) -> list[Object]:
    """Namespaces of a project (``pkg/controllers/managementagent/nslabels/labels.go``)."""
    annotations = {"field.cattle.io/projectId": f"c-m-7xk2p:{project}"}
    return [
        namespace(name, {"field.cattle.io/projectId": project}, annotations=annotations)
        for name in names
    ]


def rancher_binding(space: str, role: str, user: str) -> Object:
    """What Rancher makes of a ProjectRoleTemplateBinding (``roletemplates/prtb_handler.go``)."""
    labels = {
        "authz.cluster.cattle.io/prtb-owner-prtb-4wz9k": "true",
        "management.cattle.io/roletemplate-aggregation": "true",
    }
    return binding(
        space, f"{role}-aggregator", f"User {user}", name=f"rb-{user[-5:]}", labels=labels
    )
