"""Rules for objects of Istio that compete for a host, a port or a pod."""

from collections.abc import Iterator

from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import FieldPath, Finding, Object, Scope, lint_rule, value_at
from pytest_k8sha.lint.relations.evaluation import CLAIMED_TWICE
from pytest_k8sha.models.workloads.objects import subject
from pytest_k8sha.systems.istio.mesh_objects import (
    NETWORKING,
    NEVER_MATCHES,
    exported_to,
    mesh_of,
    spec_of,
)

_PLAIN_HTTP = {"HTTP", "HTTP2", "GRPC", "GRPC-WEB"}


@lint_rule(CLAIMED_TWICE, kinds=[(NETWORKING, "VirtualService"), (NETWORKING, "ServiceEntry")])
def shared_hosts(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds two VirtualServices for one host, or two ServiceEntries that disagree on a port's protocol.

    Istio merges the VirtualServices of a host only on a gateway.
    """
    for host, other in mesh_of(scope).rivals(obj):
        ours = exported_to(obj)
        theirs = exported_to(other)
        if "*" not in ours | theirs and not ours & theirs:
            continue

        at = FieldPath(obj, ("spec", "hosts"))
        if obj["kind"] == "VirtualService":
            message = f"{subject(other)} also routes {host} inside the mesh, where Istio uses only one of them"
            yield CLAIMED_TWICE.failed(
                f"shared-host:{host}", at, message, "put the routes into one VirtualService"
            )
            return

        protocols = {
            port["number"]: port.get("protocol", "").upper()
            for port in spec_of(other).get("ports") or []
        }
        for port in spec_of(obj).get("ports") or []:
            protocol = protocols.get(port["number"])
            if protocol and protocol != port.get("protocol", protocol).upper():
                message = f"{subject(other)} declares {host}:{port['number']} as {protocol}; only one protocol applies"
                yield CLAIMED_TWICE.failed(
                    f"shared-port:{host}", at, message, "use the same protocol in both"
                )
                return


@lint_rule(CLAIMED_TWICE, kinds=[(NETWORKING, "Gateway")])
def shared_listeners(gateway: Object, scope: Scope) -> Iterator[Finding]:
    """Finds two Gateways that select the same pods, and have servers that conflict on one port."""
    selector = (spec_of(gateway).get("selector") or {}).items()
    for other in scope.objects(NETWORKING, "Gateway"):
        theirs = (spec_of(other).get("selector") or {}).items()
        shares_pods = selector and theirs and (selector <= theirs or theirs <= selector)
        if other is gateway or not shares_pods:
            continue

        for index, server in enumerate(spec_of(gateway).get("servers") or []):
            for rival in spec_of(other).get("servers") or []:
                conflict = _conflict(server, rival, selects_all=selector <= theirs)
                if conflict:
                    code, problem = conflict
                    at = FieldPath(gateway, ("spec", "servers", index))
                    port = server["port"]["number"]
                    message = f"on port {port} of the same pods, {subject(other)} {problem}"
                    remedy = (
                        "use another port" if code == "shared-port" else "keep one server for both"
                    )
                    yield CLAIMED_TWICE.failed(f"{code}:{port}", at, message, remedy)
                    return


def _conflict(server: Object, rival: Object, *, selects_all: bool) -> tuple[str, str] | None:
    """Returns the code and the description of a conflict between two servers, or None.

    Plain HTTP servers are merged, and TLS servers are distinguished by their hosts.
    """
    differs = any(value_at(server, key) != value_at(rival, key) for key in ("port.number", "bind"))
    if differs or "port" not in server:
        return None

    protocols = {each["port"]["protocol"].upper() for each in (server, rival)}
    if protocols <= _PLAIN_HTTP:
        return None
    if not protocols <= {"HTTPS", "TLS"}:
        return (
            "shared-port",
            f"has a {rival['port']['protocol']} server, so Istio drops one of the two",
        )

    ours = {host.rpartition("/")[2] for host in server["hosts"]}
    theirs = {host.rpartition("/")[2] for host in rival["hosts"]}
    shared = ours & theirs
    if shared:
        return (
            "shared-host",
            f"also serves {min(shared)} with TLS, so Istio drops one of the two servers",
        )

    certificate = value_at(server, "tls.credentialName") if protocols == {"HTTPS"} else None
    if selects_all and certificate and certificate == value_at(rival, "tls.credentialName"):
        return (
            "shared-certificate",
            "has the same certificate, so a browser that reuses its connection gets a 404",
        )
    return None


@lint_rule(CLAIMED_TWICE, NEVER_MATCHES, kinds=[(NETWORKING, "Sidecar")])
def sidecar(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a Sidecar that selects no pod, or the same pods as another."""
    namespace = namespace_of(obj)
    at = FieldPath(obj, ("spec", "workloadSelector"))
    selector = value_at(obj, "spec.workloadSelector.labels") or {}
    pods = mesh_of(scope).pods[namespace]
    selected = [pod for pod in pods if selector.items() <= pod.labels.items()]
    if selector and pods and not selected:
        message = f"it selects no pod of {namespace} in the manifests"
        yield NEVER_MATCHES.failed(
            "selects-no-pod", at, message, "use the labels of the pod template", "warning"
        )

    for other in scope.by_name(NETWORKING, "Sidecar", namespace).values():
        theirs = value_at(other, "spec.workloadSelector.labels") or {}
        overlaps = (
            selector and theirs and any(theirs.items() <= pod.labels.items() for pod in selected)
        )
        if other is not obj and (theirs == selector or overlaps):
            message = f"{subject(other)} applies to the same pods, and Istio uses only one of them"
            yield CLAIMED_TWICE.failed("shared-pods", at, message, "merge the two Sidecars")
            return
