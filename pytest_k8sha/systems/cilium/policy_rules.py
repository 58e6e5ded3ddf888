"""The rules for Cilium's policies: what the agents reject, and what matches nothing."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from ipaddress import ip_network
from typing import TYPE_CHECKING

from pytest_k8sha.extension import FieldPath, condition, lint_rule, redact_text, selects, value_at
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
from pytest_k8sha.systems.cilium.settings import config_maps, settings_in

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

KINDS = ("CiliumNetworkPolicy", "CiliumClusterwideNetworkPolicy")
RULE_LISTS = ("ingress", "ingressDeny", "egress", "egressDeny")
SPEC_FIELDS = {
    *RULE_LISTS,
    "endpointSelector",
    "nodeSelector",
    "enableDefaultDeny",
    "description",
    "labels",
    "log",
}
PEERS = ("Endpoints", "Entities", "CIDR", "CIDRSet", "Nodes", "Groups", "Services", "FQDNs")
SOURCES = [f"from{kind}" for kind in PEERS if kind not in {"Services", "FQDNs"}]
TARGETS = [f"to{kind}" for kind in PEERS]
ENTITIES = {
    "all",
    "cluster",
    "cluster-mesh",
    "health",
    "host",
    "ingress",
    "init",
    "kube-apiserver",
    "none",
    "remote-node",
    "unmanaged",
    "world",
    "world-ipv4",
    "world-ipv6",
}
DERIVED_LABELS = ("io.cilium.", "io.kubernetes.")
"""The prefixes of labels that an identity has and its pod does not."""


def _specs(policy: Object) -> Iterator[tuple[Object, FieldPath]]:
    """Yields each spec of a policy with its location. A policy may have both ``spec`` and ``specs``."""
    if policy.get("spec") is not None:
        yield policy["spec"], FieldPath(policy, ("spec",))
    for index, spec in enumerate(policy.get("specs") or ()):
        yield spec, FieldPath(policy, ("specs", index))


def _rules(policy: Object) -> Iterator[tuple[str, Object, FieldPath]]:
    """Yields each rule of a policy, with the name of its list and its location."""
    for spec, at in _specs(policy):
        for field in RULE_LISTS:
            for index, rule in enumerate(spec.get(field) or ()):
                yield field, rule, at / field / index


_invalid = INVALID_POLICY.failed


def rejections(policy: Object) -> Iterator[Finding]:
    """Yields what the API server or the agents reject, whatever their settings."""
    for spec, at in _specs(policy):
        yield from unknown_fields(spec, SPEC_FIELDS, at, INVALID_POLICY)
        if ("endpointSelector" in spec) == ("nodeSelector" in spec):
            message = "it needs either endpointSelector or nodeSelector"
            yield _invalid(
                "no-selector",
                at,
                message,
                "give one of them; endpointSelector: {} selects all pods",
            )
        elif "nodeSelector" in spec and policy["kind"] == KINDS[0]:
            message = f"a {KINDS[0]} cannot select nodes"
            yield _invalid("node-selector", at / "nodeSelector", message, f"use a {KINDS[1]}")

        if not any(spec.get(field) for field in RULE_LISTS):
            message = "it has no rule, so it denies nothing"
            yield _invalid(
                "no-rule", at, message, "add a rule; ingress: [{}] denies all incoming connections"
            )

    for field, rule, at in _rules(policy):
        yield from _rule_rejections(field, rule, at)


def _rule_rejections(field: str, rule: Object, at: FieldPath) -> Iterator[Finding]:
    is_ingress = field.startswith("ingress")
    peers = SOURCES if is_ingress else TARGETS
    prefix = "from" if is_ingress else "to"
    allowed = {*peers, f"{prefix}Requires", "toPorts", "icmps", "authentication"}
    yield from unknown_fields(rule, allowed, at, INVALID_POLICY)

    for exclusive in (peers, ("icmps", "toPorts")):
        used = [name for name in exclusive if rule.get(name)]
        if len(used) > 1:
            message = f"one rule cannot combine {' and '.join(used)}"
            remedy = "write a separate rule for each"
            yield _invalid("combined-fields", at / used[1], message, remedy)

    for entity in rule.get(f"{prefix}Entities") or ():
        if entity not in ENTITIES:
            message = f"there is no entity {entity}"
            remedy = f"use one of {', '.join(sorted(ENTITIES))}"
            yield _invalid("unknown-entity", at / f"{prefix}Entities", message, remedy)

    cidrs = list(rule.get(f"{prefix}CIDR") or ())
    cidrs += [entry["cidr"] for entry in rule.get(f"{prefix}CIDRSet") or () if "cidr" in entry]
    for cidr in cidrs:
        if "$" in cidr:  # a variable that is not substituted yet
            continue
        try:
            ip_network(cidr, strict=False)
        except ValueError:
            remedy = "write a CIDR such as 10.0.0.0/8"
            yield _invalid("invalid-cidr", at, f"{cidr} is not a CIDR", remedy)

    for index, entry in enumerate(rule.get("toPorts") or ()):
        yield from _port_rejections(field, entry, at / "toPorts" / index)


def _port_rejections(field: str, entry: Object, at: FieldPath) -> Iterator[Finding]:
    """Checks one entry of ``toPorts``. ``field`` names the list that its rule is in."""
    layer7 = entry.get("rules") or {}
    ports = entry.get("ports") or ()
    if any(not isinstance(port.get("port", ""), str) for port in ports):
        message = "a port must be a string"
        yield _invalid("port-not-quoted", at / "ports", message, 'quote it, as in port: "80"')

    if layer7.get("http") and any(port.get("protocol") != "TCP" for port in ports):
        message = "HTTP rules need the protocol TCP"
        yield _invalid("http-without-tcp", at / "ports", message, "set protocol: TCP")

    numbers = [port.get("port") or "0" for port in ports]
    is_range = any(port.get("endPort") for port in ports)
    has_rules_on_port_0 = any(layer7.values()) and "0" in numbers
    lacks_dns_port = layer7.get("dns") and (is_range or not ports)
    if has_rules_on_port_0 or lacks_dns_port:
        message = "layer 7 rules cannot have the port 0, and DNS rules need single ports"
        remedy = 'list each port, as in ports: [{port: "53"}]'
        yield _invalid("layer-7-without-port", at, message, remedy)

    if layer7.get("dns") and layer7.get("http"):
        message = "one entry of toPorts cannot combine DNS and HTTP rules"
        yield _invalid("combined-fields", at / "rules", message, "write a separate entry for each")

    if layer7.get("dns") and field == "ingress":
        message = "DNS rules apply only to egress"
        yield _invalid("dns-on-ingress", at / "rules", message, "move them to egress")


@lint_rule(INVALID_POLICY, UNUSED_POLICY, kinds=[("cilium.io", kind) for kind in KINDS])
def policy_mistakes(policy: Object, scope: Scope) -> Iterator[Finding]:
    """Finds what Cilium rejects in a policy, and the selectors and names that match nothing."""
    mistakes = [*rejections(policy), *_proxy_mistakes(policy, scope)]
    valid = condition(policy, "Valid")
    # The operator's report would only repeat an error that was found here.
    has_error = any(each.rule == INVALID_POLICY.id and not each.severity for each in mistakes)
    if valid.get("status") == "False" and not has_error:
        message = f"the operator reports that it is invalid: {redact_text(valid.get('message', 'see its status'))}"
        remedy = "correct what the message names"
        mistakes.append(_invalid("reported-invalid", FieldPath(policy), message, remedy))

    yield from mistakes
    yield from _unused_selectors(policy, scope)


def _unused_selectors(policy: Object, scope: Scope) -> Iterator[Finding]:
    """Finds an endpointSelector that selects no pod."""
    namespace = policy["metadata"].get("namespace", "") if policy["kind"] == KINDS[0] else None
    if namespace is None and not is_cluster(scope):
        return  # manifests do not show all the pods that a cluster-wide policy can select

    for spec, at in _specs(policy):
        selector = _on_pod_labels(spec.get("endpointSelector") or {})
        if selector is None:
            continue

        pods = [pod for pod in scope.pods if namespace in {None, pod.namespace}]
        if pods and not any(selects(selector, pod.labels) for pod in pods):
            where = f" in {namespace}" if namespace else ""
            origin = "" if is_cluster(scope) else " of these manifests"
            message = f"its endpointSelector selects no pod{where}{origin}"
            remedy = "use the labels of the pods that it is meant for"
            yield UNUSED_POLICY.failed("selects-no-pod", at / "endpointSelector", message, remedy)


@lint_rule(CUTS_OFF_SYSTEM, kinds=[("cilium.io", KINDS[1])])
def default_deny(policy: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a cluster-wide policy that also cuts off the pods of kube-system."""
    exempting = _specs_for_system_pods(scope)
    for spec, at in _specs(policy):
        for direction in ("ingress", "egress"):
            denied = _denied_entities(spec, direction)
            # Any rule turns on the default deny of its direction, and an empty rule allows nothing.
            has_rule = spec.get(direction) or spec.get(f"{direction}Deny")
            is_default = has_rule and value_at(spec, f"enableDefaultDeny.{direction}") is not False
            is_exempt = has_system_policy(scope) or _allows_some(exempting, direction)

            cuts_off = denied & {"all", "cluster"} or (is_default and not is_exempt)
            if _selects_all(spec) and cuts_off:
                yield denies_system(at / "endpointSelector", direction)


def _specs_for_system_pods(scope: Scope) -> list[Object]:
    """Returns the specs of all policies that may select the pods of kube-system."""
    specs = []
    for kind in KINDS:
        for policy in scope.anywhere("cilium.io", kind):
            for spec, _ in _specs(policy):
                selects_every_pod = policy["kind"] == KINDS[1] and _selects_all(spec)
                if selects_every_pod or "kube-system" in str(policy):
                    specs.append(spec)
    return specs


def _allows_some(specs: list[Object], direction: str) -> bool:
    """Returns whether any of the specs has an allow rule that is not empty."""
    return any(any(spec.get(direction) or ()) for spec in specs)


def _denied_entities(spec: Object, direction: str) -> set[str]:
    """Returns the entities that a spec denies on all ports."""
    field = "fromEntities" if direction == "ingress" else "toEntities"
    entities: set[str] = set()
    for rule in spec.get(f"{direction}Deny") or ():
        if {"toPorts", "icmps"}.isdisjoint(rule):
            entities.update(rule.get(field) or ())
    return entities


def _selects_all(spec: Object) -> bool:
    return "endpointSelector" in spec and not any((spec["endpointSelector"] or {}).values())


def _on_pod_labels(selector: Object) -> Object | None:
    """Returns the part of a selector that a pod's own labels decide; None if there is no such part."""
    labels = {}
    for key, value in (selector.get("matchLabels") or {}).items():
        labels[_without_source(key)] = value

    expressions = []
    for entry in selector.get("matchExpressions") or ():
        expressions.append({**entry, "key": _without_source(entry["key"])})

    keys = [*labels, *(entry["key"] for entry in expressions)]
    if any(":" in key for key in keys):  # a label from another source, such as reserved:health
        return None

    labels = {key: value for key, value in labels.items() if not key.startswith(DERIVED_LABELS)}
    expressions = [entry for entry in expressions if not entry["key"].startswith(DERIVED_LABELS)]
    if labels or expressions:
        return {"matchLabels": labels, "matchExpressions": expressions}
    return None


def _without_source(key: str) -> str:
    return key.removeprefix("k8s:").removeprefix("any:")


def has_rules_for(protocol: str, policy: Object) -> bool:
    """Whether the policy has layer 7 rules for ``dns`` or ``http``."""
    return any(
        value_at(e, f"rules.{protocol}")
        for _, rule, _ in _rules(policy)
        for e in rule.get("toPorts") or ()
    )


def policies_in(scope: Scope) -> list[Object]:
    return [policy for kind in KINDS for policy in scope.objects("cilium.io", kind)]


def _proxy_mistakes(policy: Object, scope: Scope) -> Iterator[Finding]:
    """Finds layer 7 rules while the proxy is off, and ``toFQDNs`` without a DNS rule."""
    for _, rule, at in _rules(policy):
        if any(entry.get("rules") for entry in rule.get("toPorts") or ()) and _is_proxy_off(scope):
            message = "it has layer 7 rules, but enable-l7-proxy is false in cilium-config"
            yield _invalid(
                "proxy-off", at / "toPorts", message, "remove these rules, or enable the proxy"
            )

    with_names = [at for _, rule, at in _rules(policy) if rule.get("toFQDNs")]
    if with_names and (pods := _without_dns_rule(policy, scope)):
        message = f"toFQDNs matches only names that Cilium's DNS proxy has seen, and there is no DNS rule for {pods}"
        message += "" if is_cluster(scope) else " in these manifests"
        remedy = (
            'allow egress to the DNS server on port 53 with rules: {dns: [{matchPattern: "*"}]}'
        )
        yield from (
            UNUSED_POLICY.failed("no-dns-rule", at / "toFQDNs", message, remedy)
            for at in with_names
        )


def _is_proxy_off(scope: Scope) -> bool:
    settings = [settings_in(config_map, scope) for config_map in config_maps(scope)]
    return bool(settings) and not any(
        each.is_on("enable-l7-proxy", default=True) for each in settings
    )


def _without_dns_rule(policy: Object, scope: Scope) -> str:
    """Describes the policy's pods that no DNS rule may select. Unless each of its pods is known, one rule suffices."""
    with_dns_rule = [other for other in policies_in(scope) if has_rules_for("dns", other)]
    pods = [pod for pod in scope.pods if _may_select(policy, pod.namespace, pod.labels)]
    uncovered = 0
    for pod in pods:
        if not any(_may_select(other, pod.namespace, pod.labels) for other in with_dns_rule):
            uncovered += 1

    if not with_dns_rule or (pods and uncovered == len(pods)):
        return "its pods"

    selectors = [spec.get("endpointSelector") or {} for spec, _ in _specs(policy)]
    is_exact = all(map(_is_about_pod_labels, selectors))
    return "some of its pods" if uncovered and is_exact else ""


def _is_about_pod_labels(selector: Object) -> bool:
    """Returns whether a pod's own labels decide every requirement of a selector."""
    keys = [
        *(selector.get("matchLabels") or ()),
        *(entry["key"] for entry in selector.get("matchExpressions") or ()),
    ]
    return len(keys) == sum(map(len, (_on_pod_labels(selector) or {}).values()))


def _may_select(policy: Object, namespace: str, labels: Mapping[str, str]) -> bool:
    selectors = [_on_pod_labels(spec.get("endpointSelector") or {}) for spec, _ in _specs(policy)]
    is_in_scope = policy["kind"] == KINDS[1] or policy["metadata"].get("namespace", "") == namespace
    return is_in_scope and any(
        selector is None or selects(selector, labels) for selector in selectors
    )
