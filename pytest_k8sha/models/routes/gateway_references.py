"""Checks that the references of Gateway API routes and Gateways resolve, and that their controller accepts them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import chain
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.finding import ROUTE, Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.conditions import is_condition_outdated
from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.core.kubernetes.ports import protocol_of
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.routes.gateways import (
    GROUP,
    PARENTS,
    ROUTES,
    Reference,
    hostnames,
    intersection,
    mapping,
    mappings,
    rule_addresses,
)
from pytest_k8sha.models.workloads.model import subject

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.routes.gateways import GatewayObjects, Listener

RULE = "routes and Gateways refer to objects that exist and allow the reference, and their controller accepts them"

FAILING = {
    "Accepted": "False",
    "ResolvedRefs": "False",
    "PartiallyInvalid": "True",
    "Conflicted": "True",
    "Programmed": "False",
}
"""The status by which each condition reports a problem."""

_CHECKED_PARENTS = {("", "Service"), *((GROUP, kind) for kind in PARENTS)}


@dataclass(frozen=True)
class _Findings:
    """Creates the results for one object."""

    obj: Object
    addresses: tuple[str, ...] = ()
    """The hosts and paths that a failure affects, if that is only a part of a route."""

    def failed(self, code: str, observation: str, remedy: str, field: str) -> Finding:
        targets = tuple(ROUTE + address for address in self.addresses)
        return Finding.failed(
            self.obj, observation, rule=RULE, remedy=remedy, field=field, code=code, targets=targets
        )

    def skipped(self, part: object, reason: str) -> Finding:
        return Finding.skipped(f"{subject(self.obj)} ({part})", reason, about=self.obj)

    def unknown(self, reason: str) -> Finding:
        return Finding.inconclusive(self.obj, reason)

    def in_this_namespace(self, gateways: GatewayObjects, finding: Finding) -> Finding:
        """Returns a failure that depends on the namespace of the object. It is inconclusive if that is assumed."""
        if not gateways.namespace_is_assumed(self.obj):
            return finding
        reason = f"{finding.seen}, unless it is applied to another namespace (--namespace)"
        return finding.as_inconclusive(reason)

    def missing_grant(self, gateways: GatewayObjects, target: Reference, field: str) -> Finding:
        kind = self.obj["kind"]
        namespace = namespace_of(self.obj)
        finding = self.failed(
            f"missing-reference-grant:{target.namespace}/{target.name}",
            f"no ReferenceGrant in namespace {target.namespace} allows its reference to {target}",
            f"create a ReferenceGrant in namespace {target.namespace} with from: [{{group: {GROUP}, kind: {kind}, "
            f"namespace: {namespace}}}] and "
            f'to: [{{group: "{target.group}", kind: {target.kind}, name: {target.name}}}]',
            field,
        )
        return self.in_this_namespace(gateways, finding)

    def conclude(self, results: Iterable[Finding], passed: str) -> Iterator[Finding]:
        """The distinct results, and a passing one unless one of them has failed or is inconclusive."""
        by_problem = grouped(((each.subject, each.code or each.seen), each) for each in results)
        distinct = [_merged(same) for same in by_problem.values()]

        yield from distinct
        if not any(result.is_failed or result.is_inconclusive for result in distinct):
            yield Finding.passed(self.obj, passed, rule=RULE)


def _merged(same: list[Finding]) -> Finding:
    """Returns one finding for a problem that several rules of a route can have."""
    first = same[0]
    targets = sorted({target for finding in same for target in finding.targets})
    seen = first.seen
    if len(targets) > 1:
        addresses = [target.removeprefix(ROUTE) for target in targets]
        seen += f"; this affects {listed(addresses)}"
    return replace(first, seen=seen, targets=tuple(targets))


def references(gateways: GatewayObjects, *, live: bool = True) -> Iterator[Finding]:
    """Checks the selected routes and Gateways, and the listeners that the routes attach to.

    Without ``live`` the objects are manifests: their status and GatewayClass are not checked.
    """
    yield from gateways.unreadable(*ROUTES, *PARENTS)
    for route in gateways.selected(*ROUTES):
        yield from _check_route(gateways, route, live=live)

    by_parent = grouped((subject(each.parent), each) for each in gateways.routes_by_listener)
    for group in by_parent.values():
        parent = group[0].parent
        names = ", ".join(listener.name for listener in group)
        yield from _Findings(parent).conclude(
            _check_gateway(gateways, parent, group, live=live), f"listeners: {names}"
        )


def _check_route(gateways: GatewayObjects, route: Object, *, live: bool) -> Iterator[Finding]:
    """Checks the parents and backends of a route, and on a cluster (``live``) also its status."""
    parents = list(_check_parents(gateways, route))
    backends = list(_check_backends(gateways, route))
    results = [*parents, *backends]

    # A condition that only repeats one of these findings is not reported again.
    ignored = {"Programmed"}
    if any(finding.is_failed for finding in parents):
        ignored.add("Accepted")
    if any(finding.is_failed for finding in backends):
        ignored.add("ResolvedRefs")

    current = [_parent_key(ref, route) for ref in mappings(mapping(route, "spec"), "parentRefs")]
    statuses = mappings(mapping(route, "status"), "parents") if live else []
    for status in statuses:
        parent, section = _parent_key(mapping(status, "parentRef"), route)
        is_in_spec = any(parent == ref and section in (None, name) for ref, name in current)
        # The entry of a parent that was removed from the spec may stay. A delegated route has no parentRefs.
        if is_in_spec or not current:
            results += _check_conditions(route, status, str(parent), ignored)

    backend_names = {str(ref.get("name")) for _, _, ref in _backend_refs(route)}
    names = ", ".join(sorted(backend_names)) or "no backend"
    note = "; no controller has reported its status" if live and not statuses else ""
    return _Findings(route).conclude(results, f"routes to {names}{note}")


def _parent_key(ref: Object, route: Object) -> tuple[Reference, object]:
    return Reference.of(ref, route, GROUP, "Gateway"), ref.get("sectionName")


def _check_parents(gateways: GatewayObjects, route: Object) -> Iterator[Finding]:
    """Checks that each parent of a route exists and accepts it, and that a listener serves each host name."""
    findings = _Findings(route)
    refs = mappings(mapping(route, "spec"), "parentRefs")
    if not refs:
        yield findings.skipped(
            "parents", "it has no parentRefs; it may be delegated to, or use a default Gateway"
        )

    attached: list[list[Listener]] = []
    for index, ref in enumerate(refs):
        target = Reference.of(ref, route, GROUP, "Gateway")
        field = f"spec.parentRefs[{index}]"
        if (target.group, target.kind) not in _CHECKED_PARENTS:
            yield findings.skipped(f"parent {target}", "this kind of parent is not checked")
            continue

        try:
            parent = gateways.find(target)
            if parent is None:
                remedy = "correct the name and namespace in parentRefs; the namespace defaults to that of the route"
                code = f"missing-parent:{target.namespace}/{target.name}"
                yield findings.failed(code, f"its parent {target} does not exist", remedy, field)
            elif target.group:  # a Service, the parent in a mesh, has no listeners
                listeners = gateways.listeners(parent, ref)
                refusals = {listener: gateways.refusal(listener, route) for listener in listeners}
                accepting = [listener for listener, refusal in refusals.items() if not refusal]
                if accepting:
                    attached.append(accepting)
                else:
                    yield _not_attached(gateways, route, ref, refusals, field)
        except Inconclusive as error:
            yield findings.unknown(error.problem)

    if refs and len(attached) == len(refs):
        yield from _check_hostnames(route, chain.from_iterable(attached))


def _check_hostnames(route: Object, listeners: Iterable[Listener]) -> Iterator[Finding]:
    served = {listener.hostname for listener in listeners}
    for host in hostnames(route):
        if all(intersection(pattern, host) is None for pattern in served):
            observation = (
                f"its host name {host} matches no listener that accepts the route, so it is ignored"
            )
            remedy = "add a listener for the host name, or remove it from spec.hostnames"
            code = f"hostname-not-served:{host}"
            yield _Findings(route).failed(code, observation, remedy, "spec.hostnames")


def _not_attached(
    gateways: GatewayObjects, route: Object, ref: Object, refusals: dict[Listener, str], field: str
) -> Finding:
    """Returns the failure of a route that no listener accepts. ``refusals`` has the reason of each."""
    findings = _Findings(route)
    target, section = _parent_key(ref, route)
    criteria = " and ".join(f"{key} {ref[key]}" for key in ("sectionName", "port") if key in ref)
    location = "/".join(str(part) for part in (target.namespace, target.name, section) if part)
    if not refusals:
        matching = f" that matches {criteria}" if criteria else ""
        observation = f"its parent {target} has no listener{matching}"
        remedy = "set sectionName and port in parentRefs to the name and port of a listener"
        return findings.failed(f"missing-listener:{location}", observation, remedy, field)

    reasons = "; ".join(f"listener {each.name} {refusal}" for each, refusal in refusals.items())
    remedy = (
        "attach the route to a listener that allows its namespace, kind and host names, or extend allowedRoutes of the "
        "listener with a selector for this namespace (from: All lets every namespace claim the listener's hosts)"
    )
    observation = f"{target} does not accept it: {reasons}"
    finding = findings.failed(f"route-not-allowed:{location}", observation, remedy, field)

    # A listener that matches the route can have refused only its namespace.
    if any(not gateways.mismatch(listener, route) for listener in refusals):
        return findings.in_this_namespace(gateways, finding)
    return finding


def _backend_refs(route: Object) -> Iterator[tuple[Object, str, Object]]:
    """Yields the rule, the field and the reference of each backend that receives requests or mirrored requests."""
    for number, rule in enumerate(mappings(mapping(route, "spec"), "rules")):
        field = f"spec.rules[{number}]"
        numbered = enumerate(mappings(rule, "backendRefs"))
        refs = [(f"{field}.backendRefs[{i}]", ref) for i, ref in numbered if ref.get("weight") != 0]
        for path, ref in refs:
            yield rule, path, ref

        for path, owner in [(field, rule), *refs]:
            for index, rule_filter in enumerate(mappings(owner, "filters")):
                mirror = mapping(rule_filter, "requestMirror", "backendRef")
                if mirror:
                    yield rule, f"{path}.filters[{index}].requestMirror.backendRef", mirror


def _check_backends(gateways: GatewayObjects, route: Object) -> Iterator[Finding]:
    """Checks that each Service of a route exists, has the port, and may be referred to."""
    parents = mappings(mapping(route, "spec"), "parentRefs")
    # In a mesh, where the parent is a Service, a backend in another namespace needs no ReferenceGrant.
    mesh = bool(parents) and all(ref.get("kind", "Gateway") not in PARENTS for ref in parents)
    for rule, field, ref in _backend_refs(route):
        findings = _Findings(route, rule_addresses(route, rule))
        target = Reference.of(ref, route, "", "Service")
        if (target.group, target.kind) != ("", "Service"):
            yield findings.skipped(
                f"backend {target}", "only backends of the kind Service are looked up"
            )
            continue

        try:
            service = gateways.find(target)
            if service is None:
                remedy = "correct the name and namespace in the backendRef, or create the Service"
                code = f"missing-service:{target.namespace}/{target.name}"
                yield findings.failed(code, f"its backend {target} does not exist", remedy, field)
                continue

            yield from _check_port(findings, service, ref.get("port"), field)
            if not mesh and not gateways.is_granted(route, target):
                yield findings.missing_grant(gateways, target, field)
        except Inconclusive as error:
            yield findings.unknown(error.problem)


def _check_port(
    findings: _Findings, service: Object, port: object, field: str
) -> Iterator[Finding]:
    spec = mapping(service, "spec")
    protocol = "UDP" if findings.obj["kind"] == "UDPRoute" else "TCP"
    ports = [p.get("port") for p in mappings(spec, "ports") if protocol_of(p) == protocol]
    placeholder = isinstance(port, str) and "$" in port
    if port in ports or placeholder or (port and spec.get("type") == "ExternalName"):
        return

    problem = f"has no {protocol} port {port}" if port else "is given without a port"
    yield findings.failed(
        f"missing-port:{namespace_of(service)}/{service['metadata']['name']}:{port or ''}",
        f"its backend {subject(service)} {problem}; its {protocol} ports: {', '.join(map(str, ports)) or 'none'}",
        "set port in the backendRef to a port of the Service, not to its targetPort",
        f"{field}.port",
    )


def _check_gateway(
    gateways: GatewayObjects, parent: Object, listeners: list[Listener], *, live: bool
) -> Iterator[Finding]:
    """Checks a Gateway or ListenerSet: its parent or class, its status, and the grants for its certificates."""
    findings = _Findings(parent)
    try:
        if parent["kind"] == "ListenerSet":
            yield from _check_listener_set(gateways, parent)
        elif live:
            yield from _check_gateway_class(gateways, parent)
    except Inconclusive as error:
        yield findings.unknown(error.problem)

    if live:
        yield from _check_conditions(parent, mapping(parent, "status"), "", set())

    for listener in listeners:
        ignored = {"Programmed"}  # some controllers program a listener only when it has a route
        for target in listener.certificates:
            try:
                if not gateways.is_granted(parent, target):
                    ignored.add("ResolvedRefs")
                    field = f"spec.listeners[name={listener.name}].tls.certificateRefs"
                    yield findings.missing_grant(gateways, target, field)
            except Inconclusive as error:
                yield findings.unknown(error.problem)

        if live:
            yield from _check_conditions(
                parent, listener.status, f"listener {listener.name}", ignored
            )


def _check_listener_set(gateways: GatewayObjects, listener_set: Object) -> Iterator[Finding]:
    findings = _Findings(listener_set)
    gateway = gateways.gateway_of(listener_set)
    if gateway is None:
        remedy = "correct the name and namespace in spec.parentRef"
        yield findings.failed(
            "missing-parent", "its parent Gateway does not exist", remedy, "spec.parentRef"
        )
        return

    allowed = mapping(gateway, "spec", "allowedListeners")
    refusal = gateways.namespace_refusal(gateway, allowed, namespace_of(listener_set), "None")
    if refusal:
        observation = f"spec.allowedListeners of {subject(gateway)} {refusal}"
        remedy = "select the namespace of the ListenerSet in spec.allowedListeners of the Gateway"
        finding = findings.failed("listener-set-not-allowed", observation, remedy, "spec.parentRef")
        yield findings.in_this_namespace(gateways, finding)


def _check_gateway_class(gateways: GatewayObjects, gateway: Object) -> Iterator[Finding]:
    findings = _Findings(gateway)
    name = gateway["spec"].get("gatewayClassName")
    classes = gateways.index(GROUP, "GatewayClass").get("", {})
    conditions = mappings(mapping(gateway, "status"), "conditions")
    is_programmed = any(
        (c.get("type"), c.get("status")) == ("Programmed", "True") for c in conditions
    )
    if name in classes or is_programmed:
        return

    if not classes:
        yield findings.skipped(
            "controller", "the cluster has no GatewayClass, so no controller serves Gateways yet"
        )
        return

    remedy = f"install its controller, or set spec.gatewayClassName to one of: {', '.join(sorted(classes))}"
    observation = f"its GatewayClass {name} does not exist"
    yield findings.failed("missing-gateway-class", observation, remedy, "spec.gatewayClassName")


def _check_conditions(
    obj: Object, status: Object, part: str, ignored: set[str]
) -> Iterator[Finding]:
    """The conditions that report a problem. ``part`` is the parent or listener that ``status`` is about."""
    findings = _Findings(obj)
    for condition in mappings(status, "conditions"):
        name = condition["type"]
        reason = condition.get("reason", "")
        if name in ignored or FAILING.get(name) != condition["status"]:
            continue

        where = f" for {part}" if part else ""
        observation = (
            f"condition {name} is {condition['status']}{where} ({reason}): "
            f"{redact_text(condition.get('message', ''))}"
        )
        if reason == "Pending" or is_condition_outdated(obj, condition):
            yield findings.unknown(
                f"{observation}; the controller has not processed the current spec yet"
            )
        else:
            code = ":".join(filter(None, ("condition", name, reason, part.rpartition(" ")[2])))
            yield findings.failed(
                code, observation, "fix the problem in the condition's message", "status"
            )
