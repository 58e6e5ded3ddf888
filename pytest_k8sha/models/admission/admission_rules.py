"""Reads which validating webhooks and policies apply to the objects of a namespace."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.selectors import selects, text
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

API = "admissionregistration.k8s.io/v1"

WORKLOADS = (
    ("apps", "deployments"),
    ("apps", "statefulsets"),
    ("apps", "daemonsets"),
    ("apps", "replicasets"),
    ("batch", "jobs"),
    ("batch", "cronjobs"),
)
CHANGEABLE = ("image", "labels", "annotations")
"""The mutable fields of a pod, as policy expressions name them."""

ENFORCEMENT_SETTINGS: ExtensionPoint[str] = ExtensionPoint("AddOn.enforcement_settings", str)


@dataclass(frozen=True)
class AdmissionRule:
    """A validating webhook, or a policy with one of its bindings. ``elsewhere`` is the reason why it does not apply to
    the namespace; empty if it applies."""

    name: str
    obj: Mapping[str, Any]
    rules: tuple[Mapping[str, Any], ...]
    failure_policy: str
    actions: tuple[str, ...] = ("Deny",)
    elsewhere: str = ""
    narrowed: tuple[Mapping[str, Any], ...] = ()
    """The rules of a binding. If there are any, a request must also match one of them."""
    excluded: tuple[Mapping[str, Any], ...] = ()

    @property
    def denies(self) -> bool:
        return "Deny" in self.actions

    def operations(self, group: str, resource: str) -> set[str]:
        """Returns the operations on a resource that it matches."""
        operations = operations_on(self.rules, group, resource)
        if self.narrowed:
            operations &= operations_on(self.narrowed, group, resource)
        return operations - operations_on(self.excluded, group, resource)

    @property
    def is_webhook(self) -> bool:
        return "clientConfig" in self.obj

    @property
    def judges_workloads(self) -> bool:
        """Whether it validates the creation of pods, or of a kind that creates pods."""
        return any(
            "CREATE" in self.operations(*resource) for resource in (*WORKLOADS, ("", "pods"))
        )

    def only_new(self) -> list[str]:
        """The workload resources that it validates on CREATE but not on UPDATE."""
        resources = [*WORKLOADS]
        # An update of a pod matters only to a policy that reads a field that can change.
        validations = str((self.obj.get("spec") or {}).get("validations"))
        if any(name in validations for name in CHANGEABLE):
            resources.append(("", "pods"))

        return [
            resource
            for group, resource in resources
            if self.operations(group, resource) & {"CREATE", "UPDATE"} == {"CREATE"}
        ]

    def lets_through(self, group: str, resource: str, operation: str) -> tuple[str, str] | None:
        """Returns why it may have admitted an object, and the remedy; None if it matches other resources."""
        operations = self.operations(group, resource)
        if not operations:
            return None
        if self.elsewhere:
            return self.elsewhere, "let the selector match every namespace of a tenant"
        if operation not in operations:
            return (
                f"it matches only {', '.join(sorted(operations))}",
                "match the operations CREATE and UPDATE",
            )

        if not self.denies:
            remedy = (
                "first correct the workloads that it reports, then set validationActions: [Deny]"
            )
            return f"its binding has validationActions {', '.join(self.actions)}", remedy

        if self.is_webhook:
            or_failed = (
                ", or failed under failurePolicy Ignore" if self.failure_policy == "Ignore" else ""
            )
            settings = "; ".join(
                f"{system.name}: {setting}" for system, setting in ENFORCEMENT_SETTINGS.items()
            )
            remedy = (
                f"if it is the policy engine, give it a rule for {resource} that covers this case and is enforced "
                f"({settings})"
            )
            return (
                f"it matches {operation} of {resource}, and did not deny the request{or_failed}",
                remedy,
            )

        if self.failure_policy == "Ignore":
            return (
                "failurePolicy Ignore admits the object if an expression fails, for example on a missing field",
                "first test optional fields with has(), or valid objects will be denied; then set failurePolicy: Fail",
            )
        return None


def operations_on(rules: Iterable[Mapping[str, Any]], group: str, resource: str) -> set[str]:
    """The operations that the rules match for all objects of a namespaced resource, whatever their names."""
    operations: set[str] = set()
    for rule in rules:
        if _covers(rule, group, resource):
            operations.update(rule.get("operations") or ())

    if "*" in operations:
        return {"CREATE", "UPDATE", "DELETE", "CONNECT"}
    return operations


def _covers(rule: Mapping[str, Any], group: str, resource: str) -> bool:
    if rule.get("scope") == "Cluster" or rule.get("resourceNames"):
        return False
    if {group, "*"}.isdisjoint(rule.get("apiGroups") or ()):
        return False
    return not {resource, f"{resource}/*", "*", "*/*"}.isdisjoint(rule.get("resources") or ())


def read(cluster: ConnectedCluster, namespace: str) -> list[AdmissionRule]:
    """Returns the webhooks and policies as they apply to a namespace. Raises `ApiError` and `TransportError`."""
    labels = labels_of(cluster.snapshot.namespace(namespace))
    rules = []
    for configuration in cluster.snapshot.current(API, "ValidatingWebhookConfiguration"):
        for webhook in configuration.get("webhooks") or []:
            name = f"webhook {webhook['name']}"
            parts = tuple(webhook.get("rules") or ())
            skip_reason = _elsewhere(name, webhook, namespace, labels)
            policy = webhook.get("failurePolicy", "Fail")
            rules.append(AdmissionRule(name, webhook, parts, policy, elsewhere=skip_reason))

    try:
        bindings = cluster.snapshot.current(API, "ValidatingAdmissionPolicyBinding")
        policies = cluster.snapshot.current(API, "ValidatingAdmissionPolicy")
    except NotEvaluated:  # the cluster does not serve these kinds
        return rules

    by_name = {name_of(obj): obj for obj in policies}
    for binding in bindings:
        bound = by_name.get(binding["spec"]["policyName"])
        if bound is not None:
            rules.append(_rule_of_policy(bound, binding, namespace, labels))
    return rules


def _rule_of_policy(
    policy: Mapping[str, Any], binding: Mapping[str, Any], namespace: str, labels: Mapping[str, str]
) -> AdmissionRule:
    """Combines a ValidatingAdmissionPolicy with one of its bindings.

    A request must match both the policy and its binding, and either can exclude it.
    """
    name = f"policy {name_of(policy)}"
    of_policy = policy["spec"].get("matchConstraints") or {}
    of_binding = binding["spec"].get("matchResources") or {}

    skip_reason = _elsewhere(name, of_policy, namespace, labels)
    if not skip_reason:
        skip_reason = _elsewhere(f"binding {name_of(binding)}", of_binding, namespace, labels)

    excluded = list(of_policy.get("excludeResourceRules") or ())
    excluded += of_binding.get("excludeResourceRules") or ()
    return AdmissionRule(
        name=name,
        obj=policy,
        rules=tuple(of_policy.get("resourceRules") or ()),
        failure_policy=policy["spec"].get("failurePolicy", "Fail"),
        actions=tuple(binding["spec"].get("validationActions") or ()),
        elsewhere=skip_reason,
        narrowed=tuple(of_binding.get("resourceRules") or ()),
        excluded=tuple(excluded),
    )


def _elsewhere(
    name: str, matching: Mapping[str, Any], namespace: str, labels: Mapping[str, str]
) -> str:
    """Returns why the namespaceSelector in ``matching`` misses the namespace; empty if it selects it."""
    selector = matching.get("namespaceSelector") or {}
    if selects(selector, labels):
        return ""
    return f"the namespaceSelector of {name} ({text(selector)}) misses {namespace}"
