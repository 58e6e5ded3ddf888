"""Rules for DestinationRules and ServiceEntries.

Istio fails over to another locality only if outlier detection tells it that endpoints have failed.
So a ``localityLbSetting`` needs an ``outlierDetection`` in the same traffic policy, or in one that
is merged with it.
"""

import re
from collections.abc import Iterator

from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import FieldPath, Finding, Object, Rule, Scope, lint_rule, value_at
from pytest_k8sha.lint.for_systems.mistakes import IGNORED
from pytest_k8sha.systems.istio.mesh_objects import (
    NETWORKING,
    NO_DESTINATION,
    REFUSED,
    full_host,
    mesh_of,
    spec_of,
)

NO_FAILOVER = Rule(
    "LNT-033",
    "error",
    "A locality failover that cannot happen, or moves only some traffic",
    "Requests keep going to failed endpoints.",
    "add outlierDetection",
)

LOCALITY = "loadBalancer.localityLbSetting"
STUB_DOMAIN = re.compile(r".+\.svc\..+\.global")
"""The name of a Service in another cluster, which only a DNS server with a custom zone resolves."""


@lint_rule(IGNORED, REFUSED, NO_FAILOVER, kinds=[(NETWORKING, "DestinationRule")])
def destination_rule(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Checks each traffic policy of a DestinationRule.

    A subset inherits the settings that it lacks, but the settings of a port inherit nothing.
    """
    spec = spec_of(obj)
    at = FieldPath(obj, ("spec",))
    common = _traffic_policy(spec)
    # Istio merges the subsets of the rules for one host, and uses the top-level policy of only one rule.
    rules = mesh_of(scope).destination_rules(full_host(spec["host"], namespace_of(obj)))
    specs = [spec_of(rule) for rule in rules if rule["spec"]["host"] == spec["host"]]

    in_subsets = _subsets_detect(specs)
    yield from _policy_and_port_mistakes(
        common, at / "trafficPolicy", is_covered=in_subsets, are_ports_covered=in_subsets
    )

    parents = [common] if common else [_traffic_policy(each) for each in specs]
    in_parent = any(map(_detects_on_any_port, parents))
    for index, subset in enumerate(spec.get("subsets") or []):
        location = at / "subsets" / index / "trafficPolicy"
        yield from _policy_and_port_mistakes(
            _traffic_policy(subset), location, is_covered=in_parent
        )


def _traffic_policy(spec_or_subset: Object) -> Object:
    return spec_or_subset.get("trafficPolicy") or {}


def _subsets_detect(specs: list[Object]) -> bool:
    """Returns whether some subsets inherit the top-level loadBalancer, and all of those have outlier detection."""
    policies = []
    for spec in specs:
        policies += [_traffic_policy(subset) for subset in spec.get("subsets") or []]

    inheriting = [policy for policy in policies if "loadBalancer" not in policy]
    return bool(inheriting) and all(map(_has_outlier_detection, inheriting))


def _detects_on_any_port(policy: Object) -> bool:
    ports = policy.get("portLevelSettings") or []
    return any(map(_has_outlier_detection, [policy, *ports]))


def _has_outlier_detection(policy: Object) -> bool:
    return policy.get("outlierDetection") is not None


def _policy_and_port_mistakes(
    policy: Object, at: FieldPath, *, is_covered: bool, are_ports_covered: bool = False
) -> Iterator[Finding]:
    """Checks a traffic policy, and the settings of each of its ports.

    A policy is covered if it is merged with one that has outlier detection.
    """
    for index, port in enumerate(policy.get("portLevelSettings") or []):
        yield from _policy_mistakes(
            port,
            at / "portLevelSettings" / index,
            has_detection=are_ports_covered or _has_outlier_detection(port),
        )
    yield from _policy_mistakes(
        policy, at, has_detection=is_covered or _has_outlier_detection(policy)
    )


def _policy_mistakes(policy: Object, at: FieldPath, *, has_detection: bool) -> Iterator[Finding]:
    """Checks that the locality settings of one policy can move all traffic away from a failed locality."""
    locality = value_at(policy, LOCALITY) or {}
    detection = policy.get("outlierDetection") or {}
    location = at / "loadBalancer" / "localityLbSetting"
    yield from locality_setting(locality, location)
    yield from _detection_mistakes(detection, at / "outlierDetection")

    fails_over = locality.get("failover") or locality.get("failoverPriority")
    pinned = [entry for entry in locality.get("distribute") or [] if _has_one_locality(entry)]
    if locality.get("enabled") is False:
        if fails_over:
            message = "the failover is disabled"
            yield NO_FAILOVER.failed(
                "disabled", location / "enabled", message, "enable it", "warning"
            )
    elif locality and not has_detection:
        remedy = "add outlierDetection, for example with consecutive5xxErrors: 5 and maxEjectionPercent: 100"
        if locality.get("distribute"):
            message = "without outlierDetection, a locality whose endpoints return errors keeps its share of requests"
            yield NO_FAILOVER.failed(
                "distribute-without-detection", location, message, remedy, "warning"
            )
        else:
            message = "without outlierDetection, Istio neither prefers the caller's locality nor fails over from it"
            yield NO_FAILOVER.failed("no-outlier-detection", location, message, remedy)
    elif pinned:
        message = f"all requests from {pinned[0].get('from')} go to one locality, and none to another when it fails"
        remedy = "move a part of the weight of 100 to a second locality, or replace distribute with failover"
        yield NO_FAILOVER.failed(
            "one-locality", location / "distribute", message, remedy, "warning"
        )
    elif fails_over:
        yield from _partial_ejection(detection, at / "outlierDetection")


def _partial_ejection(detection: Object, at: FieldPath) -> Iterator[Finding]:
    """Finds the limits of an ``outlierDetection`` that leave traffic with failed endpoints."""
    percent = detection.get("maxEjectionPercent", 100)
    if percent < 100:
        message = f"at most {percent} % of all endpoints are ejected, so a larger failed locality keeps some traffic"
        field = at / "maxEjectionPercent"
        yield NO_FAILOVER.failed("ejection-limit", field, message, "set it to 100", "warning")

    percent = detection.get("minHealthPercent")
    if percent:
        message = f"when fewer than {percent} % of the endpoints are healthy, failed ones get requests again"
        field = at / "minHealthPercent"
        yield NO_FAILOVER.failed("panic-threshold", field, message, "set it to 0", "note")


def _has_one_locality(entry: Object) -> bool:
    """Returns whether an entry of ``distribute`` sends all requests to one locality.

    Istio removes the endpoints of each locality that has no weight.
    """
    localities = [name for name, weight in (entry.get("to") or {}).items() if weight]
    return len(localities) == 1 and localities != ["*"]


def locality_setting(locality: Object, at: FieldPath) -> Iterator[Finding]:
    """Finds what Istio refuses in a ``localityLbSetting``."""
    if locality.get("distribute") and locality.get("failover"):
        message = "distribute and failover exclude each other; Istio refuses the object, so no failover happens"
        yield REFUSED.failed(
            "distribute-and-failover", at / "failover", message, "keep only one of them"
        )

    for index, entry in enumerate(locality.get("distribute") or []):
        total = sum((entry.get("to") or {}).values())
        if total != 100:
            message = f"the weights from {entry.get('from')} add up to {total}"
            yield REFUSED.failed(
                "locality-weights", at / "distribute" / index, message, "let them add up to 100"
            )

    for index, entry in enumerate(locality.get("failover") or []):
        source = entry.get("from", "")
        target = entry.get("to", "")
        if source == target or {"/", "*"} & {*source, *target}:
            message = f"failover takes two different regions, without zones or wildcards, not {source} and {target}"
            remedy = "name only regions; Istio tries the other zones of the caller's region first by itself"
            yield REFUSED.failed("failover-not-regions", at / "failover" / index, message, remedy)


def _detection_mistakes(detection: Object, at: FieldPath) -> Iterator[Finding]:
    """Finds the fields of an ``outlierDetection`` that have no effect."""
    if "consecutiveErrors" in detection:
        message = "consecutiveErrors is deprecated and has no effect"
        remedy = "use consecutive5xxErrors"
        yield IGNORED.failed(
            "consecutive-errors", at / "consecutiveErrors", message, remedy, "warning"
        )

    if 0 < detection.get("consecutive5xxErrors", 0) <= detection.get("consecutiveGatewayErrors", 0):
        message = "consecutiveGatewayErrors has no effect, because gateway errors also count as 5xx errors"
        remedy = "set it lower than consecutive5xxErrors, or remove it"
        yield IGNORED.failed(
            "gateway-errors", at / "consecutiveGatewayErrors", message, remedy, "note"
        )


@lint_rule(IGNORED, REFUSED, NO_DESTINATION, kinds=[(NETWORKING, "ServiceEntry")])
def service_entry(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds hosts and endpoints of a ServiceEntry that Istio refuses, ignores or cannot resolve."""
    spec = spec_of(obj)
    at = FieldPath(obj, ("spec",))
    endpoints = spec.get("endpoints") or []
    resolution = spec.get("resolution", "NONE")
    for index, host in enumerate(spec.get("hosts") or []):
        service = mesh_of(scope).services.get(host)
        if service and namespace_of(service) == namespace_of(obj) and resolution.startswith("DNS"):
            message = f"a Service has the same host {host} and takes precedence, so Istio ignores these endpoints"
            remedy = "remove the ServiceEntry and join the clusters with remote secrets, or give it another host"
            yield IGNORED.failed(
                f"host-of-service:{host}", at / "hosts" / index, message, remedy, "warning"
            )

        looks_up_hosts = not (endpoints or "workloadSelector" in spec)
        if "*" in host and resolution in {"DNS", "DNS_ROUND_ROBIN"} and looks_up_hosts:
            message = f"the resolution {resolution} cannot look up the wildcard {host}"
            yield REFUSED.failed(
                "wildcard-dns", at / "hosts" / index, message, "set resolution: NONE"
            )

    if endpoints and resolution == "NONE":
        message = "it has endpoints, but its resolution is NONE"
        yield REFUSED.failed(
            "endpoints-unresolved", at / "endpoints", message, "set resolution to STATIC or DNS"
        )

    names = {port.get("name") for port in spec.get("ports") or []}
    for index, endpoint in enumerate(endpoints):
        unknown = sorted((endpoint.get("ports") or {}).keys() - names)
        if unknown:
            message = f"spec.ports has no port named {unknown[0]}"
            remedy = "use the names of spec.ports"
            yield REFUSED.failed(
                "endpoint-port", at / "endpoints" / index / "ports", message, remedy
            )

        address = endpoint.get("address", "")
        if STUB_DOMAIN.fullmatch(address):
            message = (
                f"neither Kubernetes nor Istio resolves {address}; it needs a DNS zone of your own"
            )
            remedy = "use the address of the other cluster's gateway, or join the clusters with remote secrets"
            field = at / "endpoints" / index / "address"
            yield NO_DESTINATION.failed("unresolvable-address", field, message, remedy, "warning")
