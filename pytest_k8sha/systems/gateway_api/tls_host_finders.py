"""The hosts for which the listeners of Gateways terminate TLS."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.networking.ingress_certificates import TlsHost
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import Finding, Inconclusive
from pytest_k8sha.systems.gateway_api import objects
from pytest_k8sha.systems.gateway_api.route_apis import gateway_objects

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster


def of_listener(gateways: objects.GatewayObjects, listener: objects.Listener) -> Iterator[TlsHost]:
    """Returns the hosts that a listener terminates TLS for. Raises `Inconclusive` if a required object is
    unreadable."""
    secrets = [
        target for target in listener.certificates if (target.group, target.kind) == ("", "Secret")
    ]
    granted = [target for target in secrets if gateways.is_granted(listener.parent, target)]
    problem = "; ".join(
        f"no ReferenceGrant allows its reference to {s}" for s in secrets if s not in granted
    )
    names = tuple(f"{target.namespace}/{target.name}" for target in granted) or ("",)
    addresses = objects.mappings(
        objects.mapping(gateways.gateway_of(listener.parent), "status"), "addresses"
    )
    address = next(
        (a["value"] for a in addresses if a.get("type", "IPAddress") in {"IPAddress", "Hostname"}),
        "",
    )
    namespace = namespace_of(listener.parent)
    port = listener.spec["port"]
    for host in gateways.hosts_of(listener):
        yield TlsHost(
            Subject(listener, listener.parent),
            namespace,
            host,
            names,
            address,
            objects.GROUP,
            port,
            problem,
        )


def _tls_hosts(cluster: ConnectedCluster, namespaces: Sequence[str]) -> Iterator[TlsHost | Finding]:
    gateways = gateway_objects(cluster, namespaces)
    yield from gateways.unreadable(*objects.PARENTS, *objects.HOSTNAME_ROUTES)
    for listener in gateways.routes_by_listener:
        if listener.passthrough:
            reason = "it passes TLS through; the backend has the certificate"
            yield Finding.skipped(listener, reason, about=listener.parent)
        elif listener.spec["protocol"] in {"HTTPS", "TLS"}:
            try:
                yield from of_listener(gateways, listener)
            except Inconclusive as error:
                yield Finding.inconclusive(listener, error.problem, about=listener.parent)


TLS_HOST_FINDERS = [_tls_hosts]
