"""What the rules of tenancy say about manifests: RBAC, NetworkPolicies, admission policies and quotas."""

from __future__ import annotations

from itertools import product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.tenancy import access, grants, resource_limits
from pytest_k8sha.tenancy.admission_rules import AdmissionRule
from pytest_k8sha.workloads.model import RuleResult, subject

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from pytest_k8sha.errors import FileProblem
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.tenancy.network.endpoints import Pod
    from pytest_k8sha.workloads.model import Object

BUILT_IN = {
    "cluster-admin": {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]},
    "admin": {"apiGroups": [""], "resources": ["secrets"], "verbs": ["*"]},
    "edit": {"apiGroups": [""], "resources": ["secrets"], "verbs": ["*"]},
    "view": {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "watch"]},
}
"""Roles that every cluster has, each with one of its rules."""


def default_accounts(applied: ManifestSet) -> Iterator[RuleResult]:
    """No binding gives a right to default service accounts. Of a role that no manifest shows nothing is known."""
    roles = {
        (role.kind, role.namespace if role.kind == "Role" else "", role.name): role.data.get("rules") or []
        for role in applied.of_kind("Role", "ClusterRole")
    }
    roles = {("ClusterRole", "", name): [rule] for name, rule in BUILT_IN.items()} | roles
    for manifest in applied.of_kind("RoleBinding", "ClusterRoleBinding"):
        names = [name for entry in manifest.data.get("subjects") or [] if (name := _default_account(entry))]
        if not names:
            continue
        reference = manifest.data["roleRef"]
        namespace = manifest.namespace if reference["kind"] == "Role" else ""
        rules = roles.get((reference["kind"], namespace, reference["name"]))
        name = f"{manifest.kind} {manifest.namespace}/{manifest.name}"
        if rules is None:
            yield RuleResult(name, None, f"{reference['kind']} {reference['name']} is in no manifest", open=True)
            continue
        telling = [rule for rule in rules if not _is_tolerable(rule)]
        yield RuleResult(
            name,
            ok=not telling,
            seen=f"it gives {', '.join(names)} the rule {grants.format_rule(telling[0])} of {reference['kind']} "
            f"{reference['name']}"
            if telling
            else "it gives no right that tells of others",
            field="subjects",
        )


def _default_account(entry: Mapping[str, Any]) -> str:
    """How a binding names default service accounts; empty for any other subject."""
    if entry["kind"] == "ServiceAccount" and entry["name"] == "default":
        return "ServiceAccount default"
    every = entry["kind"] == "Group" and entry["name"].startswith("system:serviceaccounts")
    return f"Group {entry['name']}" if every else ""


def _is_tolerable(rule: Mapping[str, Any]) -> bool:
    parts = (rule.get(name) or [] for name in ("verbs", "apiGroups", "resources"))
    return all(access.Pair(*pair).tolerable for pair in product(*parts))


def unused_policies(applied: ManifestSet) -> Iterator[RuleResult]:
    """Each NetworkPolicy can be understood, and selects a pod, where the manifests show the pods."""
    if not applied.of_kind("NetworkPolicy"):  # importing their model takes longer than judging most folders
        return
    from pytest_k8sha.tenancy.network import policy
    from pytest_k8sha.tenancy.network.reachability import unused

    policies = []
    for manifest in applied.of_kind("NetworkPolicy"):
        problems: list[FileProblem] = []
        written = policy.read(manifest.data, {}, manifest.path, manifest.namespace, problems)
        for problem in problems:
            yield RuleResult(
                subject(manifest.data), ok=False, seen=problem.message, remedy="correct the field", field=problem.field
            )
        policies += [written] if written and applied.shows_pods(manifest.namespace) else []
    without_pods = {str(written): reason for written, reason in unused(policies, _pods(applied))}
    for written in policies:
        yield RuleResult(
            f"NetworkPolicy {written}",
            ok=str(written) not in without_pods,
            seen=without_pods.get(str(written), "it selects pods"),
            remedy="make spec.podSelector equal to labels in spec.template.metadata.labels of the pods that it is for",
            field="spec.podSelector",
        )


def _pods(applied: ManifestSet) -> dict[str, list[Pod]]:
    """One pod for each template, by namespace. Their addresses are not known yet."""
    from pytest_k8sha.tenancy.network.endpoints import Namespace, Pod
    from pytest_k8sha.tenancy.network.policy_gaps import OUTSIDE

    templates: list[Object] = [
        {"metadata": {"name": w.name, "namespace": w.namespace, "labels": w.labels}, "spec": w.pod}
        for w in applied.inventory.workloads
    ]
    pods: dict[str, list[Pod]] = {}
    for template in [*templates, *applied.inventory.pods]:
        name = template["metadata"]["namespace"]
        pods.setdefault(name, []).append(Pod.of({**template, "status": {"podIP": OUTSIDE}}, Namespace(name)))
    return pods


def operations(applied: ManifestSet) -> Iterator[RuleResult]:
    """Each policy and webhook that judges new workloads is asked about their changes too."""
    for manifest in applied.of_kind("ValidatingWebhookConfiguration"):
        for index, webhook in enumerate(manifest.data.get("webhooks") or []):
            rule = AdmissionRule(f"webhook {webhook['name']}", webhook, tuple(webhook.get("rules") or ()), "")
            yield _operations(manifest.data, rule, f"webhooks[{index}].rules")
    for manifest in applied.of_kind("ValidatingAdmissionPolicy"):
        constraints = (manifest.data.get("spec") or {}).get("matchConstraints") or {}
        rule = AdmissionRule(
            f"policy {manifest.name}", manifest.data, tuple(constraints.get("resourceRules") or ()), ""
        )
        yield _operations(manifest.data, rule, "spec.matchConstraints.resourceRules")


def _operations(obj: Object, rule: AdmissionRule, field: str) -> RuleResult:
    resources = rule.only_new()
    observation = f"{rule.name} judges {', '.join(resources)} when they are created, and no change of them"
    return RuleResult(
        subject(obj), ok=not resources, seen=observation if resources else "it judges changes", field=field
    )


def quotas(applied: ManifestSet) -> Iterator[RuleResult]:
    """A namespace with a ResourceQuota has one for everything that its users share with others."""
    by_namespace: dict[str, list[resource_limits.Quota]] = {}
    for manifest in applied.of_kind("ResourceQuota"):
        by_namespace.setdefault(manifest.namespace, []).append(resource_limits.quota_of(manifest.data))
    for namespace, written in by_namespace.items():
        if all(quota.classes and all(name.startswith("system-") for name in quota.classes) for quota in written):
            continue  # an add-on's permit for critical pods, which some clusters demand; the namespace is no tenant's
        results = resource_limits.bounded(namespace, written)
        open_ = {result.subject.partition(": ")[2]: result.seen for result in results if not result.ok}
        reasons = {reason: [name for name in open_ if open_[name] == reason] for reason in open_.values()}
        yield RuleResult(
            f"ResourceQuota {namespace}/{written[0].name}",
            ok=not open_,
            seen="; ".join(f"{', '.join(names)}: {reason}" for reason, names in reasons.items()) or "all is bounded",
            remedy=f"add {', '.join(open_)} to spec.hard of a ResourceQuota without scopes",
            field="spec.hard",
        )
