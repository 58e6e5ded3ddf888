"""Rules for VirtualServices and Gateways."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.extension import FieldPath, Rule, lint_rule, name_of, value_at
from pytest_k8sha.rules.lint.mistakes import IGNORED
from pytest_k8sha.rules.lint.relations.evaluation import amount_mistakes
from pytest_k8sha.systems.istio.mesh_objects import (
    NETWORKING,
    NEVER_MATCHES,
    NO_DESTINATION,
    REFUSED,
    SECURITY,
    exported_to,
    full_host,
    mesh_hosts,
    mesh_of,
    namespace_of,
    overlap,
    spec_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope
    from pytest_k8sha.rules.lint.engine.finding import Severity
    from pytest_k8sha.systems.istio.mesh_objects import MeshObjects

TEST_TRAFFIC = Rule(
    "LNT-034",
    "warning",
    "Faults, mirroring or retries for all requests",
    "It affects real requests.",
    "remove it",
)

_SELECTS_CALLERS = {"headers", "queryParams", "sourceLabels", "sourceNamespace"}
_ADDED_LABELS = ("istio.io/", "kubernetes.io/", "-hash")
"""Parts of the labels that an endpoint gets from Istio, its node or its controller."""


@lint_rule(
    IGNORED,
    REFUSED,
    NO_DESTINATION,
    NEVER_MATCHES,
    TEST_TRAFFIC,
    kinds=[(NETWORKING, "VirtualService")],
)
def virtual_service(obj: Object, scope: Scope) -> Iterator[Finding]:
    mesh = mesh_of(scope)
    at = FieldPath(obj, ("spec",))
    yield from _bindings(obj, mesh)
    for protocol in ("http", "tls", "tcp"):
        routes = spec_of(obj).get(protocol) or []
        for index, route in enumerate(routes):
            yield from _shadowed(route, routes[:index], at / protocol / index)
            yield from _destinations(route, mesh, at / protocol / index)
            yield from _http_options(route, at / protocol / index) if protocol == "http" else ()

    yield from amount_mistakes(obj, Path(__file__).with_name("relations.yaml"), IGNORED)


def _bindings(obj: Object, mesh: MeshObjects) -> Iterator[Finding]:
    namespace = namespace_of(obj)
    at = FieldPath(obj, ("spec",))
    hosts = [full_host(host, namespace) for host in spec_of(obj).get("hosts") or []]
    references = spec_of(obj).get("gateways") or []
    for index, reference in enumerate(references):
        home, _, name = reference.rpartition("/")
        # The deprecated form NAME.NAMESPACE.svc is not resolved.
        if reference == "mesh" or "." in name:
            continue

        home = namespace if home in {"", "."} else home
        gateway = mesh.scope.by_name(NETWORKING, "Gateway", home).get(name)
        if gateway:
            yield from _served(hosts, gateway, at / "gateways" / index, is_cluster=mesh.is_cluster)
            yield from () if mesh.is_cluster else _claims_without_token(obj, gateway, mesh)
        elif mesh.is_cluster:
            message = f"Gateway {home}/{name} does not exist"
            remedy = "create it, or refer to it as NAMESPACE/NAME"
            yield NEVER_MATCHES.failed(
                f"no-gateway:{name}", at / "gateways" / index, message, remedy
            )

    for host in hosts if not references else ():
        if not (
            ".svc" in host
            or "*" in host
            or "$" in host
            or any(overlap(host, h) for h in mesh.entry_hosts)
        ):
            message = f"it names no gateway, so it does not apply to requests for {host} from outside the mesh"
            remedy = "list the Gateway under gateways; for callers inside the mesh, declare the host in a ServiceEntry"
            yield NEVER_MATCHES.failed(
                f"mesh-only:{host}", at / "hosts", message, remedy, "warning"
            )


def _served(
    hosts: list[str], gateway: Object, at: FieldPath, *, is_cluster: bool
) -> Iterator[Finding]:
    """A host of a server, in the form NAMESPACE/HOST, accepts only the VirtualServices of that namespace."""
    home = namespace_of(gateway)
    name = name_of(gateway)
    namespace = namespace_of(at.obj)
    served = [
        host.rpartition("/")
        for server in spec_of(gateway).get("servers") or []
        for host in server["hosts"]
    ]
    if not hosts or "$" in f"{namespace}{hosts}{served}":
        return

    matching = [
        (owner, other)
        for owner, _, other in served
        if any(overlap(h, full_host(other, home)) for h in hosts)
    ]
    owners = {home if owner == "." else owner or "*" for owner, _ in matching}
    if not owners:
        names = ", ".join(sorted({host for _, _, host in served}))
        message = f"Gateway {home}/{name} serves none of its hosts{names and f', only {names}'}"
        yield NEVER_MATCHES.failed(
            f"host-not-served:{name}", at, message, "add the host to a server of the Gateway"
        )
    elif not owners & {"*", namespace}:
        message = f"Gateway {home}/{name} accepts routes for its hosts only from {', '.join(sorted(owners))}"
        host = next(host for host in hosts if overlap(host, full_host(matching[0][1], home)))
        remedy = f"add {namespace}/{host} to the hosts of the Gateway's server"
        # A manifest without a namespace may be applied to any.
        severity: Severity = "warning" if namespace == "default" and not is_cluster else "error"
        yield NEVER_MATCHES.failed(f"namespace-not-served:{name}", at, message, remedy, severity)
    elif not exported_to(at.obj) & {"*", home}:
        message = f"it is not exported to {home}, so the pods of Gateway {name} ignore it if they run there"
        remedy = "add the namespace of the gateway's pods to exportTo"
        yield NEVER_MATCHES.failed(f"not-exported:{name}", at, message, remedy, "warning")


def _claims_without_token(obj: Object, gateway: Object, mesh: MeshObjects) -> Iterator[Finding]:
    if "@request.auth.claims" in str(obj["spec"]) and not mesh.scope.anywhere(
        SECURITY, "RequestAuthentication"
    ):
        message = (
            "it routes by the claims of a token, which never match without a RequestAuthentication"
        )
        remedy = f"unless one exists, create it for the pods of Gateway {name_of(gateway)}"
        yield NEVER_MATCHES.failed(
            "claims-not-read", FieldPath(obj, ("spec", "http")), message, remedy, "warning"
        )


def _shadowed(route: Object, earlier: list[Object], at: FieldPath) -> Iterator[Finding]:
    """A request that no route of a delegate matches goes on to the next route."""
    matches = [
        match
        for other in earlier
        if "delegate" not in other
        for match in other.get("match") or [{}]
    ]
    covered = [
        any(_covers(wider, match) for wider in matches) for match in route.get("match") or [{}]
    ]
    if any(covered) and not all(covered):
        message = "this match is never used, because an earlier route takes its requests"
        index = covered.index(True)
        code = f"match-shadowed:{at.path[-1]}"
        remedy = "put the more specific route first, or remove this match"
        yield NEVER_MATCHES.failed(code, at / "match" / index, message, remedy, "warning")
    elif all(covered):
        message = "this route is never used, because earlier routes match all of its requests"
        code = f"route-shadowed:{at.path[-1]}"
        remedy = "put the more specific route first, or remove this one"
        yield NEVER_MATCHES.failed(
            code, at, message, remedy, None if route.get("match") else "warning"
        )


def _covers(wider: Object, match: Object) -> bool:
    if match.get("ignoreUriCase") and "uri" in wider and not wider.get("ignoreUriCase"):
        return False

    for key, condition in wider.items():
        other = match.get(key)
        if key in {"name", "statPrefix", "ignoreUriCase"} or condition == other:
            continue
        if key == "uri":
            path = value_at(match, "uri.prefix") or value_at(match, "uri.exact") or "/"
            matches_all = condition.get("regex") == ".*"
            is_covered = matches_all or (
                "prefix" in condition and path.startswith(condition["prefix"])
            )
        else:
            is_covered = isinstance(condition, dict) and all(
                (other or {}).get(k) == v for k, v in condition.items()
            )

        if not is_covered:
            return False
    return True


def _destinations(route: Object, mesh: MeshObjects, at: FieldPath) -> Iterator[Finding]:
    targets = route.get("route") or []
    total = sum(target.get("weight", 0) for target in targets)
    if targets[1:] and not total:
        yield REFUSED.failed(
            "no-weight", at / "route", "none of its destinations has a weight", "give each a weight"
        )
    elif targets[1:] and total != 100:
        message = f"its weights add up to {total}, so they are not percentages: each gets its weight out of {total}"
        yield IGNORED.failed(
            "weights-not-100", at / "route", message, "let the weights add up to 100", "warning"
        )

    for index, target in enumerate(targets):
        if target.get("weight") or not targets[1:]:
            share = f"{100 * target['weight'] / total:.3g} % of the" if targets[1:] else "the"
            effect = f"{share} requests of this route fail"
            yield from _destination(
                target["destination"], mesh, at / "route" / index / "destination", effect
            )

    mirrors = [
        (m["destination"], at / "mirrors" / index)
        for index, m in enumerate(route.get("mirrors") or [])
    ]
    for mirror, location in [(route["mirror"], at / "mirror")] if route.get("mirror") else mirrors:
        yield from _destination(mirror, mesh, location, "no request is mirrored")
        if not _is_read_only(route):
            message = "it mirrors requests of every method, so a write is executed twice if both sides share data"
            remedy = (
                "give the mirror its own data, or mirror only a route that matches the method GET"
            )
            yield TEST_TRAFFIC.failed("writes-mirrored", location, message, remedy, "note")


def _destination(
    destination: Object, mesh: MeshObjects, at: FieldPath, effect: str
) -> Iterator[Finding]:
    written = destination["host"]
    subset = destination.get("subset")
    host = full_host(written, namespace_of(at.obj))
    service = mesh.services.get(host)
    is_entry = any(overlap(host, other) for other in mesh.entry_hosts)
    if not (service or is_entry):
        completed = f"{written.removesuffix('.svc')}.svc.cluster.local"
        if completed in mesh.services:
            message = (
                f"Istio does not complete a host with a dot, so {written} is unknown and {effect}"
            )
            yield NO_DESTINATION.failed(
                f"no-host:{written}", at / "host", message, f"write {completed}"
            )
        elif mesh.has_all_pods and ".svc." in host and ".clusterset." not in written:
            message = f"no Service or ServiceEntry has the host {written}, so {effect}"
            yield NO_DESTINATION.failed(
                f"no-host:{written}", at / "host", message, "correct the host"
            )

    ports = [port["port"] for port in spec_of(service or {}).get("ports") or []]
    number = value_at(destination, "port.number")
    entries = mesh.by_host["ServiceEntry", host]
    if ports and number and number not in ports and not entries:
        message = f"Service {written} has no port {number}, so {effect}"
        remedy = f"use a port of the Service, not of its pods: {', '.join(map(str, ports))}"
        yield NO_DESTINATION.failed(f"no-port:{written}:{number}", at / "port", message, remedy)

    if len({*ports}) > 1 and not number and host not in mesh_hosts(at.obj):
        message = f"Service {written} has several ports; unless one is the port that a request arrives on, {effect}"
        yield NO_DESTINATION.failed(
            f"port-not-chosen:{written}", at, message, "set port.number", "warning"
        )

    yield from _hidden([*filter(None, [service]), *entries], written, at / "host")
    if not subset:
        return

    rules = mesh.destination_rules(host)
    subsets = [
        entry
        for rule in rules
        for entry in spec_of(rule).get("subsets") or []
        if entry["name"] == subset
    ]
    if not subsets:
        is_proved = mesh.is_cluster or any("*" not in spec_of(rule)["host"] for rule in rules)
        if not is_proved and _is_defined_elsewhere(written, subset, mesh):
            return

        where = "" if is_proved else " in the manifests"
        message = f"no DestinationRule{where} defines the subset {subset} of {written}"
        message += f", so {effect}" if is_proved else f"; without one, {effect}"
        remedy = "define the subset in the host's DestinationRule before you route to it"
        severity: Severity = "error" if is_proved else "warning"
        yield NO_DESTINATION.failed(
            f"no-subset:{written}:{subset}", at / "subset", message, remedy, severity
        )
    elif service and len(subsets) == 1:
        yield from _empty_subset(subsets[0], service, mesh, at / "subset", effect)


def _hidden(owners: list[Object], host: str, at: FieldPath) -> Iterator[Finding]:
    """Finds a destination that is not exported to the namespaces that use the route."""
    visible = {namespace for owner in owners for namespace in exported_to(owner)}
    callers = exported_to(at.obj) - {"*"} or {namespace_of(at.obj)}
    if owners and "*" not in visible and not callers & visible:
        message = f"{host} is exported only to {', '.join(sorted(visible))}, so requests from {min(callers)} fail"
        remedy = f"add the namespace of the callers to exportTo of the {owners[0]['kind']}"
        yield NO_DESTINATION.failed(f"not-exported:{host}", at, message, remedy, "warning")


def _is_defined_elsewhere(host: str, subset: str, mesh: MeshObjects) -> bool:
    """Files with several versions of a VirtualService are linted separately, and so without their DestinationRule."""
    return any(
        spec.get("host", "").partition(".")[0] == host.partition(".")[0] and entry["name"] == subset
        for spec in map(spec_of, mesh.scope.anywhere(NETWORKING, "DestinationRule"))
        for entry in spec.get("subsets") or []
    )


def _empty_subset(
    subset: Object, service: Object, mesh: MeshObjects, at: FieldPath, effect: str
) -> Iterator[Finding]:
    """Another value of a label may be in other manifests or clusters. A label that no pod has is a mistake."""
    labels = {
        k: v
        for k, v in (subset.get("labels") or {}).items()
        if not any(part in k for part in _ADDED_LABELS)
    }
    pods = [pod.labels for pod in mesh.pods[namespace_of(service)] if pod.is_selected_by(service)]
    if (
        not pods
        or mesh.scope.objects(NETWORKING, "WorkloadEntry")
        or any(labels.items() <= p.items() for p in pods)
    ):
        return

    is_proved = mesh.has_all_pods or not (
        mesh.is_cluster or all(any(key in pod for pod in pods) for key in labels)
    )
    selector = ",".join(f"{key}={value}" for key, value in labels.items())
    message = f"the subset {subset['name']} selects {selector}, which no pod of Service {name_of(service)} has"
    message += f", so {effect}" if is_proved else f" here; unless such pods run elsewhere, {effect}"
    remedy = "add the labels to the pod template; to select a cluster, use the label topology.istio.io/cluster"
    code = f"empty-subset:{name_of(service)}:{subset['name']}"
    yield NO_DESTINATION.failed(code, at, message, remedy, None if is_proved else "warning")


def _http_options(route: Object, at: FieldPath) -> Iterator[Finding]:
    actions = [key for key in ("route", "redirect", "directResponse", "delegate") if route.get(key)]
    if len(actions) != 1:
        message = f"the route has {' and '.join(actions) or 'no action'}"
        yield REFUSED.failed(
            "route-action", at, message, "set one of route, redirect, directResponse and delegate"
        )

    fault = route.get("fault") or {}
    if fault and not all(_SELECTS_CALLERS & match.keys() for match in route.get("match") or [{}]):
        for kind, verb in (("abort", "aborts"), ("delay", "delays")):
            percent = value_at(fault, f"{kind}.percentage.value") or value_at(
                fault, f"{kind}.percent"
            )
            if percent:
                message = f"fault injection {verb} {percent} % of the requests of every caller"
                remedy = "remove the fault, or move it to a route that matches a test header"
                yield TEST_TRAFFIC.failed(
                    f"fault-injection:{kind}", at / "fault" / kind, message, remedy
                )

    if fault and (route.get("retries") or route.get("timeout")):
        message = "retries and the timeout do not apply to a fault that the same route injects, so it cannot test them"
        yield IGNORED.failed(
            "fault-with-retries", at / "fault", message, "inject the fault at the server", "warning"
        )

    retries_5xx = value_at(route, "retries.attempts") and "5xx" in str(
        value_at(route, "retries.retryOn")
    )
    if retries_5xx and not _is_read_only(route):
        message = "it retries requests of every method after a 5xx or a timeout, so a write may be executed twice"
        remedy = "unless all writes are idempotent, retry on 5xx only in a route that matches the method GET"
        yield TEST_TRAFFIC.failed("writes-retried", at / "retries", message, remedy, "note")


@lint_rule(REFUSED, NEVER_MATCHES, kinds=[(NETWORKING, "Gateway")])
def gateway(obj: Object, scope: Scope) -> Iterator[Finding]:
    selector = spec_of(obj).get("selector") or {}
    known = getattr(scope, "pods", ())  # a caller from an earlier release may pass None
    pods = [pod for pod in known if selector and selector.items() <= pod.labels.items()]
    services = [
        s
        for p in pods
        for s in scope.by_name("", "Service", p.namespace).values()
        if p.is_selected_by(s)
    ]
    ports = {
        p.get(key)
        for s in services
        for p in spec_of(s).get("ports") or []
        for key in ("port", "targetPort")
    }
    for index, server in enumerate(spec_of(obj).get("servers") or []):
        at = FieldPath(obj, ("spec", "servers", index))
        tls = server.get("tls") or {}
        protocol = server["port"]["protocol"].upper()
        mode = tls.get("mode")
        has_certificate = tls.keys() & {
            "credentialName",
            "credentialNames",
            "serverCertificate",
            "tlsCertificates",
        }
        if ports and (number := server["port"]["number"]) not in ports:
            message = f"Service {name_of(services[0])} of its pods has no port {number}, so no request arrives there"
            yield NEVER_MATCHES.failed(
                f"port-not-exposed:{number}", at / "port", message, "add the port", "warning"
            )

        if protocol in {"HTTPS", "TLS"} and server.get("tls") is None:
            yield REFUSED.failed(
                "no-tls", at, f"the {protocol} server has no tls settings", "set tls.mode"
            )
        elif mode in {"SIMPLE", "MUTUAL"} and protocol in {"HTTP", "HTTP2", "GRPC"}:
            yield REFUSED.failed(
                "tls-on-http", at / "tls", f"the {protocol} server has TLS", "set protocol: HTTPS"
            )
        elif mode in {"SIMPLE", "MUTUAL"} and not has_certificate:
            message = f"the mode {mode} needs a certificate"
            yield REFUSED.failed("no-certificate", at / "tls", message, "set credentialName")


def _is_read_only(route: Object) -> bool:
    return all(
        value_at(match, "method.exact") in {"GET", "HEAD"} for match in route.get("match") or [{}]
    )
