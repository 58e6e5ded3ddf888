"""The rules for Calico's policies: what Calico rejects, and what matches nothing."""

from collections.abc import Iterator
from ipaddress import ip_network

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    Object,
    Scope,
    lint_rule,
    redact_text,
    value_at,
)
from pytest_k8sha.lint.for_systems.network_addons import (
    INVALID_POLICY,
    UNUSED_POLICY,
    is_cluster,
    unknown_fields,
)
from pytest_k8sha.lint.manifest_rules.cluster_wide_policies import (
    CUTS_OFF_SYSTEM,
    denies_system,
    has_system_policy,
)
from pytest_k8sha.systems.calico.network_addons import GROUPS
from pytest_k8sha.systems.calico.objects import matches, selector_mistakes
from pytest_k8sha.systems.calico.policy_evaluation import (
    ENTITY_FIELDS,
    GLOBAL_FIELDS,
    ICMP,
    PROTOCOL_NAMES,
    RULE_FIELDS,
    SPEC_FIELDS,
    invalid_values,
    lacks_protocol,
)

KINDS = ("NetworkPolicy", "GlobalNetworkPolicy")
ACTIONS = ("Allow", "Deny", "Log", "Pass")
_PORT_REMEDY = "write a port from 1 to 65535, a range such as '80:90', or a name"
_PROTOCOL_REMEDY = f"use one of {', '.join(PROTOCOL_NAMES)}, or the number of a protocol"


@lint_rule(
    INVALID_POLICY, UNUSED_POLICY, kinds=[(group, kind) for group in GROUPS for kind in KINDS]
)
def policy_mistakes(policy: Object, scope: Scope) -> Iterator[Finding]:
    """Finds what Calico rejects or ignores in a policy, and a selector that selects no pod."""
    spec = policy.get("spec") or {}
    at = FieldPath(policy, ("spec",))
    is_global = policy["kind"] == KINDS[1]
    yield from unknown_fields(spec, GLOBAL_FIELDS if is_global else SPEC_FIELDS, at, INVALID_POLICY)
    yield from selector_mistakes(spec, at, INVALID_POLICY)
    for field in ("preDNAT", "doNotTrack"):
        if spec.get(field) and not spec.get("applyOnForward"):
            message = f"{field} needs applyOnForward"
            yield INVALID_POLICY.failed(
                "not-on-forward", at / field, message, "set applyOnForward: true"
            )

    for direction in ("Ingress", "Egress"):
        field = direction.lower()
        if spec.get(field) and spec.get("types") and direction not in spec["types"]:
            message = f"its {field} rules are ignored, because types does not have {direction}"
            remedy = f"remove the rules, or add {direction} to types, which denies what they do not allow"
            yield UNUSED_POLICY.failed(f"rules-ignored:{field}", at / field, message, remedy)
        for index, rule in enumerate(spec.get(field) or ()):
            yield from _rule_mistakes(rule, at / field / index)

    selector = spec.get("selector")
    namespace = policy["metadata"].get("namespace", "")
    if isinstance(selector, str) and not is_global:  # a global policy may select hosts
        labels = [pod.labels for pod in scope.pods if pod.namespace == namespace]
        if labels and matches(selector, labels) == 0:
            message = f"{selector} selects no pod in {namespace}{'' if is_cluster(scope) else ' of these manifests'}"
            remedy = "use the labels of the pods that it is meant for"
            yield UNUSED_POLICY.failed("selects-no-pod", at / "selector", message, remedy)


@lint_rule(CUTS_OFF_SYSTEM, kinds=[(group, KINDS[1]) for group in GROUPS])
def default_deny(policy: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a global policy that also cuts off the pods of kube-system.

    Calico denies what no policy allows, once a policy of that direction selects a pod.
    """
    spec = policy.get("spec") or {}
    if not _selects_system(policy):
        return
    if spec.get("preDNAT") or spec.get("doNotTrack"):  # only for host endpoints
        return
    if has_system_policy(scope) or _tier_passes(spec.get("tier"), scope):
        return

    exempting = _policies_for_system_pods(scope)
    for direction in _directions(spec):
        rules: list[Object] = []
        for other in exempting:
            rules += value_at(other, f"spec.{direction}") or ()

        if not any(rule.get("action") in {"Allow", "Pass"} for rule in rules):
            yield denies_system(FieldPath(policy, ("spec", "selector")), direction)


def _tier_passes(name: str | None, scope: Scope) -> bool:
    """Returns whether a tier passes on the connections that none of its policies decides."""
    tiers = {}
    for group in GROUPS:
        for tier in scope.anywhere(group, "Tier"):
            tiers[tier["metadata"]["name"]] = tier
    return bool(value_at(tiers.get(name, {}), "spec.defaultAction") == "Pass")


def _policies_for_system_pods(scope: Scope) -> list[Object]:
    """Returns the policies that may select the pods of kube-system."""
    policies: list[Object] = []
    for group in GROUPS:
        for kind in KINDS:
            policies += scope.anywhere(group, kind)
    return [each for each in policies if _selects_system(each) or "kube-system" in str(each)]


def _directions(spec: Object) -> list[str]:
    """Returns the directions that a policy applies to. Without ``types``, they follow from its rules."""
    if spec.get("types"):
        return list(map(str.lower, spec["types"]))

    with_rules = [direction for direction in ("ingress", "egress") if spec.get(direction)]
    return with_rules or ["ingress"]


def _selects_system(policy: Object) -> bool:
    """Returns whether a policy is global and selects every pod, which includes those of kube-system."""
    selectors = (
        value_at(policy, f"spec.{key}")
        for key in ("selector", "namespaceSelector", "serviceAccountSelector")
    )
    everything = {"", "all()", "has(projectcalico.org/name)", "has(kubernetes.io/metadata.name)"}
    return policy["kind"] == KINDS[1] and all(
        (selector or "").strip() in everything for selector in selectors
    )


def _rule_mistakes(rule: Object, at: FieldPath) -> Iterator[Finding]:
    invalid = INVALID_POLICY.failed
    yield from unknown_fields(rule, RULE_FIELDS, at, INVALID_POLICY)
    protocol = str(rule.get("protocol", "")).upper()
    if rule.get("action") not in ACTIONS:
        message = "the rule has no valid action"
        yield invalid("invalid-action", at / "action", message, f"use one of {', '.join(ACTIONS)}")
    elif rule.get("http") and rule["action"] != "Allow":
        yield invalid(
            "http-not-allowed",
            at / "http",
            "only an Allow rule can have http",
            "allow the other requests",
        )

    if rule.get("icmp") and protocol not in ICMP:
        yield invalid(
            "icmp-without-protocol",
            at / "icmp",
            "icmp needs its protocol",
            "set protocol to ICMP or ICMPv6",
        )

    for field, value in invalid_values(rule):
        if "$" not in str(value):
            remedy = _PORT_REMEDY if field in {"ports", "notPorts"} else _PROTOCOL_REMEDY
            yield invalid(
                f"invalid-value:{field}",
                at,
                f"{field} cannot be {redact_text(value, 'value')}",
                remedy,
            )

    for name in ("source", "destination"):
        end = rule.get(name) or {}
        location = at / name
        yield from unknown_fields(end, ENTITY_FIELDS, location, INVALID_POLICY)
        yield from selector_mistakes(end, location, INVALID_POLICY)
        if lacks_protocol(end, protocol):
            message = "port numbers need a protocol with ports"
            yield invalid("ports-without-protocol", location, message, "set protocol: TCP or UDP")

        if (
            (end.get("ports") or end.get("notPorts"))
            and end.get("services")
            and name == "destination"
        ):
            yield invalid(
                "ports-with-service",
                location,
                "a rule with services cannot have ports",
                "remove the ports",
            )

        if end.get("services") and not end["services"].get("namespace"):
            message = "services has no namespace, so the rule matches nothing"
            yield UNUSED_POLICY.failed(
                "service-without-namespace", location, message, "add the Service's namespace"
            )

        for cidr in (*(end.get("nets") or ()), *(end.get("notNets") or ())):
            try:
                # A variable that is not substituted yet counts as valid.
                ip_network("::/0" if "$" in cidr else cidr, strict=False)
            except ValueError:
                yield invalid(
                    "invalid-cidr",
                    location,
                    f"{cidr} is not a CIDR",
                    "write a CIDR such as 10.0.0.0/8",
                )
