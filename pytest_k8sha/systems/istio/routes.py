"""Rules for VirtualServices and Gateways.

Istio tries the routes of a VirtualService in order, and uses the first that matches. A missing
object is an error on a cluster. In manifests it is at most a warning unless they prove the mistake,
because the object may be applied from elsewhere.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import FieldPath, Rule, lint_rule, name_of, value_at
from pytest_k8sha.lint.for_systems.mistakes import IGNORED
from pytest_k8sha.lint.relations.evaluation import amount_mistakes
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
    overlap,
    spec_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope
    from pytest_k8sha.lint.engine.finding import Severity
    from pytest_k8sha.systems.istio.mesh_objects import MeshObjects

TEST_TRAFFIC = Rule(
    "LNT-034",
    "warning",
    "Faults, mirroring or retries for all requests",
    "It affects real requests.",
    "remove it",
)

_SELECTS_CALLERS = {"headers", "queryParams", "sourceLabels", "sourceNamespace"}
_CERTIFICATE_FIELDS = {"credentialName", "credentialNames", "serverCertificate", "tlsCertificates"}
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
    """Checks the Gateways that a VirtualService names, and each of its routes."""
    mesh = mesh_of(scope)
    at = FieldPath(obj, ("spec",))
    yield from _binding_mistakes(obj, mesh)
    for protocol in ("http", "tls", "tcp"):
        routes = spec_of(obj).get(protocol) or []
        for index, route in enumerate(routes):
            location = at / protocol / index
            yield from _shadowed_matches(route, routes[:index], location)
            yield from _target_mistakes(route, mesh, location)
            yield from _mirror_mistakes(route, mesh, location)
            if protocol == "http":
                yield from _http_option_mistakes(route, location)

    yield from amount_mistakes(obj, Path(__file__).with_name("relations.yaml"), IGNORED)


def _binding_mistakes(obj: Object, mesh: MeshObjects) -> Iterator[Finding]:
    """Finds a VirtualService that is not bound to a Gateway that serves its hosts."""
    namespace = namespace_of(obj)
    at = FieldPath(obj, ("spec",))
    hosts = [full_host(host, namespace) for host in spec_of(obj).get("hosts") or []]
    references = spec_of(obj).get("gateways") or []
    if not references:
        yield from _hosts_without_gateway(hosts, mesh, at / "hosts")

    for index, reference in enumerate(references):
        home, _, name = reference.rpartition("/")
        # The deprecated form NAME.NAMESPACE.svc is not resolved.
        if reference == "mesh" or "." in name:
            continue
        if home in {"", "."}:
            home = namespace

        location = at / "gateways" / index
        gateway = mesh.scope.by_name(NETWORKING, "Gateway", home).get(name)
        if gateway:
            yield from _unserved_hosts(hosts, gateway, location, is_cluster=mesh.is_cluster)
            if not mesh.is_cluster:
                yield from _claims_without_token(obj, gateway, mesh)
        elif mesh.is_cluster:
            message = f"Gateway {home}/{name} does not exist"
            remedy = "create it, or refer to it as NAMESPACE/NAME"
            yield NEVER_MATCHES.failed(f"no-gateway:{name}", location, message, remedy)


def _hosts_without_gateway(hosts: list[str], mesh: MeshObjects, at: FieldPath) -> Iterator[Finding]:
    """Finds the external hosts of a VirtualService that applies only inside the mesh."""
    for host in hosts:
        may_be_internal = ".svc" in host or "*" in host or "$" in host
        if may_be_internal or any(overlap(host, other) for other in mesh.entry_hosts):
            continue

        message = f"it names no gateway, so it does not apply to requests for {host} from outside the mesh"
        remedy = "list the Gateway under gateways; for callers inside the mesh, declare the host in a ServiceEntry"
        yield NEVER_MATCHES.failed(f"mesh-only:{host}", at, message, remedy, "warning")


def _unserved_hosts(
    hosts: list[str], gateway: Object, at: FieldPath, *, is_cluster: bool
) -> Iterator[Finding]:
    """Finds the reason why a Gateway does not use a VirtualService with these hosts.

    A host of a server, in the form NAMESPACE/HOST, accepts only the VirtualServices of that namespace.
    """
    home = namespace_of(gateway)
    name = name_of(gateway)
    namespace = namespace_of(at.obj)
    served = []
    for server in spec_of(gateway).get("servers") or []:
        served += [host.rpartition("/") for host in server["hosts"]]

    has_variable = "$" in f"{namespace}{hosts}{served}"
    if not hosts or has_variable:
        return

    owners = set()  # the namespaces from which the Gateway accepts routes for the hosts
    shared_hosts = []
    for owner, _, served_host in served:
        overlapping = [host for host in hosts if overlap(host, full_host(served_host, home))]
        if not overlapping:
            continue

        shared_hosts += overlapping
        if owner == ".":
            owners.add(home)
        else:
            owners.add(owner or "*")

    if not owners:
        names = ", ".join(sorted({host for _, _, host in served}))
        only = f", only {names}" if names else ""
        message = f"Gateway {home}/{name} serves none of its hosts{only}"
        remedy = "add the host to a server of the Gateway"
        yield NEVER_MATCHES.failed(f"host-not-served:{name}", at, message, remedy)
    elif not owners & {"*", namespace}:
        message = f"Gateway {home}/{name} accepts routes for its hosts only from {', '.join(sorted(owners))}"
        remedy = f"add {namespace}/{shared_hosts[0]} to the hosts of the Gateway's server"
        # A manifest without a namespace may be applied to any.
        severity: Severity = "warning" if namespace == "default" and not is_cluster else "error"
        yield NEVER_MATCHES.failed(f"namespace-not-served:{name}", at, message, remedy, severity)
    elif not exported_to(at.obj) & {"*", home}:
        message = f"it is not exported to {home}, so the pods of Gateway {name} ignore it if they run there"
        remedy = "add the namespace of the gateway's pods to exportTo"
        yield NEVER_MATCHES.failed(f"not-exported:{name}", at, message, remedy, "warning")


def _claims_without_token(obj: Object, gateway: Object, mesh: MeshObjects) -> Iterator[Finding]:
    """Finds a route that matches the claims of a token, although nothing validates tokens."""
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


def _matches_of(route: Object) -> list[Object]:
    """Returns the matches of a route. A route without any has one that takes every request."""
    return route.get("match") or [{}]


def _shadowed_matches(route: Object, earlier: list[Object], at: FieldPath) -> Iterator[Finding]:
    """Finds a route, or a match of it, whose requests the earlier routes take."""
    earlier_matches: list[Object] = []
    for other in earlier:
        # A request that no route of a delegate matches goes on to the next route.
        if "delegate" not in other:
            earlier_matches += _matches_of(other)

    covered = []
    for match in _matches_of(route):
        covered.append(any(_covers(wider, match) for wider in earlier_matches))

    if all(covered):
        message = "this route is never used, because earlier routes match all of its requests"
        remedy = "put the more specific route first, or remove this one"
        severity: Severity | None = None if route.get("match") else "warning"
        yield NEVER_MATCHES.failed(f"route-shadowed:{at.path[-1]}", at, message, remedy, severity)
    elif any(covered):
        location = at / "match" / covered.index(True)
        message = "this match is never used, because an earlier route takes its requests"
        remedy = "put the more specific route first, or remove this match"
        code = f"match-shadowed:{at.path[-1]}"
        yield NEVER_MATCHES.failed(code, location, message, remedy, "warning")


def _covers(wider: Object, match: Object) -> bool:
    """Returns whether ``wider`` takes every request that ``match`` takes."""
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


def _target_mistakes(route: Object, mesh: MeshObjects, at: FieldPath) -> Iterator[Finding]:
    """Checks the weights of a route's destinations, and each destination that gets requests."""
    targets = route.get("route") or []
    is_split = len(targets) > 1
    total = sum(target.get("weight", 0) for target in targets)
    if is_split and not total:
        message = "none of its destinations has a weight"
        yield REFUSED.failed("no-weight", at / "route", message, "give each a weight")
    elif is_split and total != 100:
        message = f"its weights add up to {total}, so they are not percentages: each gets its weight out of {total}"
        remedy = "let the weights add up to 100"
        yield IGNORED.failed("weights-not-100", at / "route", message, remedy, "warning")

    for index, target in enumerate(targets):
        if not is_split:
            effect = "the requests of this route fail"
        elif target.get("weight"):
            percent = 100 * target["weight"] / total
            effect = f"{percent:.3g} % of the requests of this route fail"
        else:
            continue

        location = at / "route" / index / "destination"
        yield from _destination_mistakes(target["destination"], mesh, location, effect)


def _mirror_mistakes(route: Object, mesh: MeshObjects, at: FieldPath) -> Iterator[Finding]:
    """Checks the destinations to which a route mirrors requests, and whether it mirrors writes."""
    mirrors = []
    for index, entry in enumerate(route.get("mirrors") or []):
        mirrors.append((entry["destination"], at / "mirrors" / index))
    if route.get("mirror"):
        mirrors = [(route["mirror"], at / "mirror")]

    for mirror, location in mirrors:
        yield from _destination_mistakes(mirror, mesh, location, "no request is mirrored")
        if not _is_read_only(route):
            message = "it mirrors requests of every method, so a write is executed twice if both sides share data"
            remedy = (
                "give the mirror its own data, or mirror only a route that matches the method GET"
            )
            yield TEST_TRAFFIC.failed("writes-mirrored", location, message, remedy, "note")


def _destination_mistakes(
    destination: Object, mesh: MeshObjects, at: FieldPath, effect: str
) -> Iterator[Finding]:
    """Checks the host, port and subset of a destination. ``effect`` says what a mistake does to the requests."""
    written = destination["host"]
    host = full_host(written, namespace_of(at.obj))
    service = mesh.services.get(host)
    is_entry = any(overlap(host, other) for other in mesh.entry_hosts)
    if not (service or is_entry):
        yield from _unknown_host(written, host, mesh, at / "host", effect)

    ports = [port["port"] for port in spec_of(service or {}).get("ports") or []]
    number = value_at(destination, "port.number")
    entries = mesh.by_host["ServiceEntry", host]
    if ports and number and number not in ports and not entries:
        message = f"Service {written} has no port {number}, so {effect}"
        remedy = f"use a port of the Service, not of its pods: {', '.join(map(str, ports))}"
        yield NO_DESTINATION.failed(f"no-port:{written}:{number}", at / "port", message, remedy)

    if len(set(ports)) > 1 and not number and host not in mesh_hosts(at.obj):
        message = f"Service {written} has several ports; unless one is the port that a request arrives on, {effect}"
        code = f"port-not-chosen:{written}"
        yield NO_DESTINATION.failed(code, at, message, "set port.number", "warning")

    owners = [service, *entries] if service else list(entries)
    yield from _unexported_destination(owners, written, at / "host")

    subset = destination.get("subset")
    if subset:
        yield from _subset_mistakes(subset, written, mesh, at / "subset", effect)


def _unknown_host(
    written: str, host: str, mesh: MeshObjects, at: FieldPath, effect: str
) -> Iterator[Finding]:
    """Reports a host that no known Service or ServiceEntry has, unless it may be defined elsewhere."""
    code = f"no-host:{written}"
    completed = f"{written.removesuffix('.svc')}.svc.cluster.local"
    if completed in mesh.services:
        message = f"Istio does not complete a host with a dot, so {written} is unknown and {effect}"
        yield NO_DESTINATION.failed(code, at, message, f"write {completed}")
    elif mesh.has_all_pods and ".svc." in host and ".clusterset." not in written:
        message = f"no Service or ServiceEntry has the host {written}, so {effect}"
        yield NO_DESTINATION.failed(code, at, message, "correct the host")


def _subset_mistakes(
    subset: str, written: str, mesh: MeshObjects, at: FieldPath, effect: str
) -> Iterator[Finding]:
    """Finds a subset of the host ``written`` that is not defined, or that selects no pod."""
    host = full_host(written, namespace_of(at.obj))
    rules = mesh.destination_rules(host)
    definitions = []
    for rule in rules:
        subsets = spec_of(rule).get("subsets") or []
        definitions += [entry for entry in subsets if entry["name"] == subset]

    if definitions:
        service = mesh.services.get(host)
        if service and len(definitions) == 1:
            yield from _empty_subset(definitions[0], service, mesh, at, effect)
        return

    code = f"no-subset:{written}:{subset}"
    remedy = "define the subset in the host's DestinationRule before you route to it"
    is_proved = mesh.is_cluster or any("*" not in spec_of(rule)["host"] for rule in rules)
    if is_proved:
        message = f"no DestinationRule defines the subset {subset} of {written}, so {effect}"
        yield NO_DESTINATION.failed(code, at, message, remedy, "error")
    elif not _is_defined_elsewhere(written, subset, mesh):
        message = f"no DestinationRule in the manifests defines the subset {subset} of {written}; without one, {effect}"
        yield NO_DESTINATION.failed(code, at, message, remedy, "warning")


def _unexported_destination(owners: list[Object], host: str, at: FieldPath) -> Iterator[Finding]:
    """Finds a destination that is not exported to the namespaces that use the route."""
    visible = {namespace for owner in owners for namespace in exported_to(owner)}
    callers = exported_to(at.obj) - {"*"} or {namespace_of(at.obj)}
    if owners and "*" not in visible and not callers & visible:
        message = f"{host} is exported only to {', '.join(sorted(visible))}, so requests from {min(callers)} fail"
        remedy = f"add the namespace of the callers to exportTo of the {owners[0]['kind']}"
        yield NO_DESTINATION.failed(f"not-exported:{host}", at, message, remedy, "warning")


def _is_defined_elsewhere(host: str, subset: str, mesh: MeshObjects) -> bool:
    """Returns whether any linted file defines the subset.

    Files with several versions of a VirtualService are linted separately, and so without their DestinationRule.
    """
    short_name = host.partition(".")[0]
    for rule in mesh.scope.anywhere(NETWORKING, "DestinationRule"):
        spec = spec_of(rule)
        for entry in spec.get("subsets") or []:
            if spec.get("host", "").partition(".")[0] == short_name and entry["name"] == subset:
                return True
    return False


def _empty_subset(
    subset: Object, service: Object, mesh: MeshObjects, at: FieldPath, effect: str
) -> Iterator[Finding]:
    """Finds a subset whose labels no pod of the Service has."""
    labels = {}
    for key, value in (subset.get("labels") or {}).items():
        if not any(part in key for part in _ADDED_LABELS):
            labels[key] = value

    pods = [pod for pod in mesh.pods[namespace_of(service)] if pod.is_selected_by(service)]
    if not pods or mesh.scope.objects(NETWORKING, "WorkloadEntry"):
        return
    if any(labels.items() <= pod.labels.items() for pod in pods):
        return

    # Another value of a label may be in other manifests or clusters. A label that no pod has is a mistake.
    keys_in_use = {key for pod in pods for key in pod.labels}
    has_unused_key = not keys_in_use.issuperset(labels)
    is_proved = mesh.has_all_pods or (has_unused_key and not mesh.is_cluster)

    code = f"empty-subset:{name_of(service)}:{subset['name']}"
    selector = ",".join(f"{key}={value}" for key, value in labels.items())
    problem = f"the subset {subset['name']} selects {selector}, which no pod of Service {name_of(service)} has"
    remedy = "add the labels to the pod template; to select a cluster, use the label topology.istio.io/cluster"
    if is_proved:
        yield NO_DESTINATION.failed(code, at, f"{problem}, so {effect}", remedy)
    else:
        message = f"{problem} here; unless such pods run elsewhere, {effect}"
        yield NO_DESTINATION.failed(code, at, message, remedy, "warning")


def _http_option_mistakes(route: Object, at: FieldPath) -> Iterator[Finding]:
    """Checks the action, the injected faults and the retries of an HTTP route."""
    actions = [key for key in ("route", "redirect", "directResponse", "delegate") if route.get(key)]
    if len(actions) != 1:
        message = f"the route has {' and '.join(actions) or 'no action'}"
        yield REFUSED.failed(
            "route-action", at, message, "set one of route, redirect, directResponse and delegate"
        )

    fault = route.get("fault") or {}
    if fault and not all(_SELECTS_CALLERS & match.keys() for match in _matches_of(route)):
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
    """Checks that the port of each server is exposed, and that its TLS settings suit its protocol."""
    services = _services_of_gateway(obj, scope)
    exposed_ports = set()
    for service in services:
        for port in spec_of(service).get("ports") or []:
            exposed_ports |= {port.get("port"), port.get("targetPort")}

    for index, server in enumerate(spec_of(obj).get("servers") or []):
        at = FieldPath(obj, ("spec", "servers", index))
        tls = server.get("tls") or {}
        protocol = server["port"]["protocol"].upper()
        mode = tls.get("mode")
        if exposed_ports and server["port"]["number"] not in exposed_ports:
            number = server["port"]["number"]
            message = f"Service {name_of(services[0])} of its pods has no port {number}, so no request arrives there"
            code = f"port-not-exposed:{number}"
            yield NEVER_MATCHES.failed(code, at / "port", message, "add the port", "warning")

        if protocol in {"HTTPS", "TLS"} and server.get("tls") is None:
            message = f"the {protocol} server has no tls settings"
            yield REFUSED.failed("no-tls", at, message, "set tls.mode")
        elif mode in {"SIMPLE", "MUTUAL"} and protocol in {"HTTP", "HTTP2", "GRPC"}:
            message = f"the {protocol} server has TLS"
            yield REFUSED.failed("tls-on-http", at / "tls", message, "set protocol: HTTPS")
        elif mode in {"SIMPLE", "MUTUAL"} and not tls.keys() & _CERTIFICATE_FIELDS:
            message = f"the mode {mode} needs a certificate"
            yield REFUSED.failed("no-certificate", at / "tls", message, "set credentialName")


def _services_of_gateway(obj: Object, scope: Scope) -> list[Object]:
    """Returns the Services in front of the pods that a Gateway selects."""
    selector = spec_of(obj).get("selector") or {}
    services = []
    for pod in scope.pods:
        if selector and selector.items() <= pod.labels.items():
            candidates = scope.by_name("", "Service", pod.namespace).values()
            services += [service for service in candidates if pod.is_selected_by(service)]
    return services


def _is_read_only(route: Object) -> bool:
    return all(value_at(match, "method.exact") in {"GET", "HEAD"} for match in _matches_of(route))
