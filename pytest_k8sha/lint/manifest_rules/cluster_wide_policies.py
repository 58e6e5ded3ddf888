"""The rule for a cluster-wide network policy that also isolates the cluster's own pods. Network add-ons share it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.containers.pods import Scope

CUTS_OFF_SYSTEM = Rule(
    "LNT-119",
    "warning",
    "A cluster-wide default deny that includes kube-system",
    "DNS and other add-ons can no longer reach the API server, or be reached.",
    "exclude kube-system and the namespaces of the add-ons from the pods that the policy selects",
)
_GROUP = "policy.networking.k8s.io"
_KINDS = [
    (_GROUP, kind)
    for kind in ("AdminNetworkPolicy", "BaselineAdminNetworkPolicy", "ClusterNetworkPolicy")
]


def denies_system(at: FieldPath, direction: str) -> Finding:
    """Returns the finding for a rule that denies all ``ingress`` or ``egress`` traffic of all pods."""
    message = f"it denies the {direction} of all pods, including DNS in kube-system, and no policy here exempts them"
    return CUTS_OFF_SYSTEM.failed(f"denies-system:{direction}", at, message)


def _is_everything(peer: Object) -> bool:
    """Whether a subject or a peer of an admin policy matches all pods, or all IPv4 addresses."""
    if "namespaces" in peer:
        selectors = [peer["namespaces"]]
    else:
        # `pods` has a namespaceSelector and a podSelector.
        selectors = list((peer.get("pods") or {}).values())

    has_condition = any(any((selector or {}).values()) for selector in selectors)
    is_all_pods = bool(selectors) and not has_condition
    return is_all_pods or "0.0.0.0/0" in (peer.get("networks") or ())


@lint_rule(CUTS_OFF_SYSTEM, kinds=_KINDS)
def admin_policy(policy: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a rule that denies all traffic of all pods, if no admin policy makes an exception."""
    if not _is_everything(value_at(policy, "spec.subject") or {}):
        return

    # A NetworkPolicy takes precedence over the baseline.
    is_baseline = (
        policy["kind"].startswith("Baseline") or value_at(policy, "spec.tier") == "Baseline"
    )
    if is_baseline and has_system_policy(scope):
        return

    for direction, peers in (("ingress", "from"), ("egress", "to")):
        if _has_exception(scope, direction):
            continue

        for index, rule in enumerate(value_at(policy, f"spec.{direction}") or ()):
            has_ports = rule.keys() & {"ports", "protocols"}
            if not has_ports and any(_is_everything(peer) for peer in rule[peers]):
                yield denies_system(FieldPath(policy, ("spec", direction, index)), direction)


def _has_exception(scope: Scope, direction: str) -> bool:
    """Whether any admin policy has a rule for a direction that does not deny."""
    for kind in _KINDS:
        for policy in scope.anywhere(*kind):
            rules = value_at(policy, f"spec.{direction}") or ()
            if any(rule["action"] != "Deny" for rule in rules):
                return True
    return False


def has_system_policy(scope: Scope) -> bool:
    """Whether kube-system has a NetworkPolicy, which may allow what a default denies."""
    policies = scope.anywhere("networking.k8s.io", "NetworkPolicy")
    return any(policy["metadata"].get("namespace") == "kube-system" for policy in policies)
