"""The mistakes in TrafficSplits, Linkerd's HTTPRoutes and ServiceProfiles."""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    Object,
    Scope,
    lint_rule,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.systems.linkerd.mistakes import INEFFECTIVE_ROUTE, REJECTED
from pytest_k8sha.systems.linkerd.policy_rules import GATEWAY_API, GROUP

SPLIT = ("split.smi-spec.io", "TrafficSplit")
PROFILE = ("linkerd.io", "ServiceProfile")
ROUTE = (GROUP, "HTTPRoute")
# Captures the name, namespace and port in "web.shop.svc.cluster.local:8080".
_SERVICE_HOST = re.compile(r"([^.]+)\.([^.]+)\.svc\.[^:]+(?::(\d+))?")
# A weight may be a number or a quantity: "0", "0.0" or "0m".
_ZERO = re.compile(r"0+(\.0*)?[a-zA-Z]*")


class Backend(NamedTuple):
    """One destination of a route, split or profile. ``name`` is empty if it is not a Service, and ``has_weight`` is
    false if its weight is 0."""

    at: FieldPath
    namespace: str
    name: str
    port: int | None
    has_weight: bool


def backends(obj: Object) -> Iterator[list[Backend]]:
    """Yields each list of backends among which the object divides requests."""
    spec = obj.get("spec") or {}
    own_namespace = obj["metadata"]["namespace"]
    at = FieldPath(obj, ("spec",))
    if obj["kind"] == "TrafficSplit":
        entries = enumerate(spec.get("backends") or ())
        yield [
            Backend(at / "backends" / i, own_namespace, each["service"], None, _has_weight(each, 0))
            for i, each in entries
        ]
    elif obj["kind"] == "ServiceProfile":
        yield [
            _override(at / "dstOverrides" / i, each)
            for i, each in enumerate(spec.get("dstOverrides") or ())
        ]
    else:
        for number, rule in enumerate(spec.get("rules") or ()):
            entries = enumerate(rule.get("backendRefs") or ())
            yield [
                _reference(at / "rules" / number / "backendRefs" / i, each, own_namespace)
                for i, each in entries
            ]


def _has_weight(entry: Object, default: int) -> bool:
    return not _ZERO.fullmatch(str(entry.get("weight", default)))


def _override(at: FieldPath, entry: Object) -> Backend:
    """Parses an entry of a ServiceProfile's dstOverrides."""
    match = _SERVICE_HOST.fullmatch(entry.get("authority", ""))
    name, namespace, port = match.groups() if match else ("", "", None)
    return Backend(at, namespace, name, int(port) if port else None, _has_weight(entry, 0))


def _reference(at: FieldPath, entry: Object, own_namespace: str) -> Backend:
    """Parses an entry of an HTTPRoute's backendRefs."""
    name = entry["name"] if _is_service(entry, "Service") else ""
    return Backend(
        at, entry.get("namespace") or own_namespace, name, entry.get("port"), _has_weight(entry, 1)
    )


def _is_service(reference: Object, default_kind: str) -> bool:
    kind = reference.get("kind", default_kind)
    return kind == "Service" and reference.get("group", "") in {"", "core"}


@lint_rule(REJECTED, INEFFECTIVE_ROUTE, kinds=[PROFILE, ROUTE])
def traffic_mistakes(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes in the weights and ports of the backends, and those that are specific to a
    ServiceProfile."""
    for group in backends(obj):
        yield from _backend_mistakes(obj, group, scope)
    if obj["kind"] == "ServiceProfile":
        yield from _profile_mistakes(obj, scope)


def _backend_mistakes(obj: Object, group: Sequence[Backend], scope: Scope) -> Iterator[Finding]:
    if group and not any(backend.has_weight for backend in group):
        message = "every backend has the weight 0, so none gets a request"
        remedy = "give a backend a positive weight"
        yield INEFFECTIVE_ROUTE.failed("zero-weights", group[0].at, message, remedy)

    for at, namespace, name, port, has_weight in group:
        if not name:
            continue
        service = scope.by_name("", "Service", namespace).get(name)
        ports = [entry["port"] for entry in value_at(service, "spec.ports") or ()]
        if port is None and obj["kind"] == "HTTPRoute":
            message = f"the backend {name} has no port, so its requests fail"
            yield INEFFECTIVE_ROUTE.failed(
                "no-port", at, message, "set it to a port of the Service"
            )
        elif has_weight and port and ports and port not in ports:
            remedy = f"use one of its ports: {', '.join(map(str, ports))}"
            yield INEFFECTIVE_ROUTE.failed(
                "unknown-port", at, f"Service {name} has no port {port}", remedy
            )


def _profile_mistakes(profile: Object, scope: Scope) -> Iterator[Finding]:
    """Reports invalid durations, a name that no proxy looks up, and an HTTPRoute that the profile overrides."""
    spec = profile.get("spec") or {}
    name = name_of(profile)
    at = FieldPath(profile, ("spec",))
    durations = [
        (at / "routes" / i / "timeout", r.get("timeout"))
        for i, r in enumerate(spec.get("routes") or ())
    ]
    for location, text in (
        *durations,
        (at / "retryBudget" / "ttl", value_at(spec, "retryBudget.ttl")),
    ):
        if text and go_durations.parse(str(text)) is None:
            message = f"{redact_text(text, 'value')} is not a duration"
            yield REJECTED.failed("invalid-duration", location, message, "add a unit, as in 300ms")

    at = FieldPath(profile, ("metadata", "name"))
    if "." not in name or name.endswith(".svc"):
        message = "its name is not the full DNS name of a Service, so no proxy uses it"
        remedy = "name it SERVICE.NAMESPACE.svc.cluster.local, with the domain of your cluster"
        yield INEFFECTIVE_ROUTE.failed("not-a-full-name", at, message, remedy)

    if not (spec.get("routes") or spec.get("dstOverrides")):
        return
    match = _SERVICE_HOST.fullmatch(name)
    if not match:
        return

    service, namespace, _ = match.groups()
    route = _route_of(namespace, service, scope)
    if route:
        message = f"it takes precedence over HTTPRoute {route} for the same Service, so that route is ignored"
        remedy = "move its settings to the HTTPRoute, and then delete the ServiceProfile"
        yield INEFFECTIVE_ROUTE.failed("hides-route", at, message, remedy)


def _route_of(namespace: str, service: str, scope: Scope) -> str:
    """Returns the name of an HTTPRoute whose parent is a Service; empty if there is none."""
    target = namespace, service
    routes = (
        r
        for group in (GROUP, GATEWAY_API)
        for r in scope.by_name(group, "HTTPRoute", namespace).values()
    )
    for route in routes:
        for parent in value_at(route, "spec.parentRefs") or ():
            if (
                _is_service(parent, "Gateway")
                and (parent.get("namespace", namespace), parent["name"]) == target
            ):
                return name_of(route)
    return ""
