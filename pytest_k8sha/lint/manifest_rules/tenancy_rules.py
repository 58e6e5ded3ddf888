"""The tenancy rules for manifests: RBAC, NetworkPolicies and admission policies."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.admission.admission_rules import AdmissionRule
from pytest_k8sha.models.rbac import grants
from pytest_k8sha.models.rbac.access_types import Pair, Rule
from pytest_k8sha.models.rbac.rbac_public import (
    ALL_ACCOUNTS,
    PUBLIC_SUBJECTS,
    Roles,
    account_namespace,
)
from pytest_k8sha.models.rbac.rbac_rules import GROUP as RBAC
from pytest_k8sha.models.rbac.rbac_rules import subjects_of
from pytest_k8sha.models.workloads.objects import subject

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import FileProblem
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.sources.manifest import Manifest
    from pytest_k8sha.models.network.endpoints import Pod
    from pytest_k8sha.models.rbac.rbac_public import Grant

NETWORKING = "networking.k8s.io"
ADMISSION = "admissionregistration.k8s.io"

BUILT_IN = {
    "cluster-admin": {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]},
    "admin": {"apiGroups": [""], "resources": ["secrets"], "verbs": ["*"]},
    "edit": {"apiGroups": [""], "resources": ["secrets"], "verbs": ["*"]},
    "view": {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "watch"]},
    "system:auth-delegator": {
        "apiGroups": ["authentication.k8s.io"],
        "resources": ["tokenreviews"],
        "verbs": ["create"],
    },
    "system:kubelet-api-admin": {"apiGroups": [""], "resources": ["nodes/proxy"], "verbs": ["*"]},
    "system:monitoring": {"nonResourceURLs": ["/metrics"], "verbs": ["get"]},
    "system:node": {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get", "list", "watch"]},
}
"""Roles that every cluster has, each with one of its rules."""


def of_kind(applied: ManifestSet, group: str, *kinds: str) -> list[Manifest]:
    """Selects manifests by group and kind, since other API groups also have a NetworkPolicy or a Role."""
    return [manifest for manifest in applied.of_kind(*kinds) if manifest.group == group]


def _roles(applied: ManifestSet) -> Roles:
    """Returns the roles of the manifests, with the ClusterRoles that every cluster has."""
    built_in: list[Object] = []
    for name, rule in BUILT_IN.items():
        built_in.append({"metadata": {"name": name}, "rules": [rule]})
    for name in grants.DEFAULT_BINDINGS:
        built_in.append({"metadata": {"name": name}})

    roles = [manifest.data for manifest in of_kind(applied, RBAC, "Role")]
    cluster_roles = [manifest.data for manifest in of_kind(applied, RBAC, "ClusterRole")]
    return Roles(roles, [*built_in, *cluster_roles])


def _bindings(
    applied: ManifestSet, selected: Callable[[str], bool]
) -> Iterator[tuple[Manifest, list[str]]]:
    """Yields each binding that has a ``selected`` subject, with those subjects."""
    for manifest in of_kind(applied, RBAC, "RoleBinding", "ClusterRoleBinding"):
        subjects = [name for name in subjects_of(manifest.data) if selected(name)]
        if subjects:
            yield manifest, subjects


def _without_finding(manifest: Manifest, roles: Roles) -> Finding:
    """Returns the result for a binding without a known excess. It passes only if the manifests show all rules of its
    role."""
    name = subject(manifest.data)
    role = roles.of(manifest.data)
    reference = "{kind} {name}".format_map(manifest.data["roleRef"])
    if role is None:
        return Finding.inconclusive(name, f"{reference} is not in the manifests", about=manifest)
    if role.get("aggregationRule"):
        return Finding.inconclusive(
            name, f"{reference} also aggregates ClusterRoles of the cluster", about=manifest
        )

    return Finding.passed(name, "it grants only public information", about=manifest)


def default_accounts(applied: ManifestSet) -> Iterator[Finding]:
    """No binding grants permissions to default service accounts, by name or through a group of service accounts."""
    roles = _roles(applied)
    for manifest, subjects in _bindings(
        applied, lambda name: name == ALL_ACCOUNTS or bool(account_namespace(name))
    ):
        excess = roles.grants(manifest.data, subjects[0])
        if not excess:
            yield _without_finding(manifest, roles)
            continue

        names = ", ".join(
            name if name.startswith("Group ") else "ServiceAccount default" for name in subjects
        )
        text = (
            f"it grants {names} the rule {grants.format_rule(excess[0].rule)} of {excess[0].source}"
        )
        binding = subject(manifest.data)
        yield Finding.failed(
            binding, text, about=manifest, field="subjects", code="default-account-bound"
        )


def public_subjects(applied: ManifestSet) -> Iterator[Finding]:
    """No binding grants anonymous or all authenticated users more than the defaults, and no manifest widens a role that
    every cluster binds to them. Bindings to all service accounts are reported by `default_accounts`."""

    def is_public(name: str) -> bool:
        return name in PUBLIC_SUBJECTS and name != ALL_ACCOUNTS

    roles = _roles(applied)
    reported = set()
    for manifest, subjects in _bindings(applied, is_public):
        # One rule for each subject is enough.
        excess = [grant for name in subjects for grant in roles.grants(manifest.data, name)[:1]]
        if not excess:
            yield _without_finding(manifest, roles)
        for grant in excess:
            reported.add(grant.role)
            yield _failed(manifest, grant, "subjects")

    for manifest in of_kind(applied, RBAC, "Role", "ClusterRole"):
        if not _is_bound_by_default(manifest) or f"{manifest.kind} {manifest.name}" in reported:
            continue

        # The binding that every cluster has is not among the manifests.
        reference = {"kind": manifest.kind, "name": manifest.name}
        binding = {**manifest.data, "kind": f"{manifest.kind}Binding", "roleRef": reference}
        excess = roles.grants(binding, grants.DEFAULT_BINDINGS[manifest.name][-1])
        if excess:
            yield _failed(manifest, excess[0], "rules")


def _is_bound_by_default(role: Manifest) -> bool:
    prefix = "system:" if role.kind == "ClusterRole" else "kubeadm:"
    return role.name.startswith(prefix) and role.name in grants.DEFAULT_BINDINGS


def _failed(manifest: Manifest, grant: Grant, field: str) -> Finding:
    name = subject(manifest.data)
    return Finding.failed(
        name, grant.description, about=manifest, remedy=grant.remedy, field=field, code=grant.code
    )


def _has_pod_controller(applied: ManifestSet, namespace: str) -> bool:
    """Whether a Role of the namespace lets the service account of one of its workloads create pods."""
    roles = set()
    for role in applied.of_kind("Role"):
        if role.namespace == namespace and _allows_creating_pods(role.data):
            roles.add(role.name)

    accounts = set()
    for binding in applied.of_kind("RoleBinding"):
        if binding.namespace != namespace or value_at(binding.data, "roleRef.name") not in roles:
            continue
        for entry in binding.data.get("subjects") or []:
            if entry.get("kind") == "ServiceAccount":
                accounts.add(entry.get("name"))

    workloads = applied.inventory.indexes.workloads[namespace]
    path = "spec.template.spec.serviceAccountName"
    return any(value_at(workload.obj, path) in accounts for workload in workloads)


def _allows_creating_pods(role: Object) -> bool:
    create_pods = Pair("create", "", "pods")
    return any(Rule.of(rule).matches(create_pods) for rule in role.get("rules") or [])


def unused_policies(applied: ManifestSet) -> Iterator[Finding]:
    """Each NetworkPolicy is valid and, if the manifests include the pods, selects at least one."""
    manifests = of_kind(applied, NETWORKING, "NetworkPolicy")
    if not manifests:
        return  # importing their model takes longer than linting most folders

    from pytest_k8sha.models.network import policy
    from pytest_k8sha.models.network.evaluate import unused

    policies = []
    for manifest in manifests:
        problems: list[FileProblem] = []
        written = policy.read(manifest.data, {}, manifest.path, manifest.namespace, problems)
        for problem in problems:
            field = problem.field
            code = f"invalid-field:{problem.field}"
            yield Finding.failed(
                manifest.data, problem.message, remedy="correct the field", field=field, code=code
            )
        policies += [written] if written and applied.shows_pods(manifest.namespace) else []

    without_pods = {str(written): reason for written, reason in unused(policies, _pods(applied))}
    for written in policies:
        ref = ObjectRef("NetworkPolicy", written.name, written.namespace, f"{NETWORKING}/v1")
        is_used = str(written) not in without_pods
        text = without_pods.get(str(written), "it selects pods")
        if not is_used and _has_pod_controller(applied, written.namespace):
            yield Finding.inconclusive(
                ref, f"a workload of {written.namespace} may create pods that no manifest shows"
            )
        else:
            remedy = (
                "make spec.podSelector match spec.template.metadata.labels of the intended pods"
            )
            yield Finding.that(
                is_used, ref, text, remedy=remedy, field="spec.podSelector", code="selects-no-pods"
            )


def _pods(applied: ManifestSet) -> dict[str, list[Pod]]:
    """Returns one pod for each template, by namespace. Their addresses are not known yet."""
    from pytest_k8sha.models.network.endpoints import OUTSIDE, Namespace, Pod

    templates: list[Object] = [
        {"metadata": {"name": w.name, "namespace": w.namespace, "labels": w.labels}, "spec": w.pod}
        for w in applied.inventory.workloads
    ]
    pods: dict[str, list[Pod]] = {}
    for template in [*templates, *applied.inventory.pods]:
        name = template["metadata"]["namespace"]
        pods.setdefault(name, []).append(
            Pod.of({**template, "status": {"podIP": OUTSIDE}}, Namespace(name))
        )
    return pods


def operations(applied: ManifestSet) -> Iterator[Finding]:
    """Each policy and webhook that validates new workloads also validates their updates."""
    for manifest in of_kind(applied, ADMISSION, "ValidatingWebhookConfiguration"):
        for index, webhook in enumerate(manifest.data.get("webhooks") or []):
            rule = AdmissionRule(
                f"webhook {webhook['name']}", webhook, tuple(webhook.get("rules") or ()), ""
            )
            yield _operations(manifest.data, rule, f"webhooks[{index}].rules")

    for manifest in of_kind(applied, ADMISSION, "ValidatingAdmissionPolicy"):
        constraints = (manifest.data.get("spec") or {}).get("matchConstraints") or {}
        rules = tuple(constraints.get("resourceRules") or ())
        rule = AdmissionRule(f"policy {manifest.name}", manifest.data, rules, "")
        yield _operations(manifest.data, rule, "spec.matchConstraints.resourceRules")


def _operations(obj: Object, rule: AdmissionRule, field: str) -> Finding:
    resources = rule.only_new()
    text = f"{rule.name} validates {', '.join(resources)} on CREATE, but not on UPDATE"
    code = f"update-not-validated:{rule.name.partition(' ')[2]}"
    return Finding.that(
        not resources, obj, text if resources else "it validates updates", field=field, code=code
    )
