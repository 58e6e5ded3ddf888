"""Resolves a host name or an IP address as the cluster's DNS does."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.addresses import Address
    from pytest_k8sha.core.kubernetes.objects import Object

_CLUSTER_SUFFIX = re.compile(r"\.svc(\.(?!clusterset\.local$|.*\bglobal$).*)?$")
"""Any cluster domain, except those under which other clusters export their Services."""
_NOT_OUTSIDE = re.compile(
    rf"\.(cluster\.local|localhost|localdomain)$|\.\.|{_CLUSTER_SUFFIX.pattern}"
)


def split_cluster_suffix(host: str) -> tuple[str, str]:
    """Splits ``db.shop.svc.cluster.local`` into ``db.shop`` and ``.svc.cluster.local``. The suffix may be empty."""
    name = _CLUSTER_SUFFIX.sub("", host)
    return name, host.removeprefix(name)


class Services:
    """The Services of a cluster."""

    def __init__(self, services: Iterable[Object]) -> None:
        self.specs: dict[tuple[str, str], Object] = {}
        for service in services:
            metadata = service["metadata"]
            self.specs[metadata["namespace"], metadata["name"]] = service.get("spec") or {}

        self._namespaces = {namespace for namespace, _ in self.specs}
        self._by_ip: dict[str | None, tuple[str, str]] = {}
        for key, spec in self.specs.items():
            for ip in spec.get("clusterIPs") or [spec.get("clusterIP")]:
                self._by_ip[ip] = key

    def resolve(self, address: Address, namespace: str, aliases: int = 3) -> tuple[str, int] | None:
        """Returns the target and the port for a caller in ``namespace``; None if the address names no target.

        Up to ``aliases`` ExternalName Services are followed. The port is 0 if it is unknown.
        """
        key = self._find(address.host, namespace)
        if key is None:
            if address.may_be_outside and self._is_outside(address.host):
                return (address.host, address.port)
            return None

        spec = self.specs[key]
        ports = _ports_of(spec)
        # A word may equal the name of a Service by chance, so its port must confirm it.
        has_plausible_port = address.port in ports if ports else address.port > 1023
        if not address.is_certain and not has_plausible_port:
            return None

        if spec.get("type") == "ExternalName":
            if not aliases:
                return None
            host = str(spec.get("externalName")).lower().rstrip(".")
            alias = address._replace(host=host, is_certain=True, may_be_outside=True)
            return self.resolve(alias, "", aliases - 1)

        service_namespace, service_name = key
        target = f"Service {service_namespace}/{service_name}"
        # Any port of the pods of a headless Service can be called.
        if address.port in ports or (address.port and _is_headless(spec)):
            return target, address.port
        if len(set(ports)) == 1:
            return target, ports[0]
        return target, 0

    def has_name(self, host: str, namespace: str) -> bool:
        """Whether a host stands for a Service, or for one of its pods, for a caller in ``namespace``."""
        if self._find(host, namespace):
            return True

        # POD.SERVICE.NAMESPACE may also resolve for a Service that is not headless.
        name, _ = split_cluster_suffix(host)
        labels = name.split(".")
        return len(labels) == 3 and (labels[2], labels[1]) in self.specs

    def lacks_port(self, host: str, port: int, namespace: str) -> bool:
        """Whether a host stands for the cluster IP of a Service that does not forward this port."""
        key = self._find(host, namespace)
        if key is None or not port:
            return False

        spec = self.specs[key]
        if _is_headless(spec) or spec.get("type") == "ExternalName":
            return False
        return bool(spec.get("ports")) and port not in _ports_of(spec)

    def _find(self, host: str, namespace: str) -> tuple[str, str] | None:
        """Returns the namespace and name of the Service that a host name or an IP address stands for."""
        name, is_qualified = _CLUSTER_SUFFIX.subn("", host)
        labels = name.split(".")

        service = None
        pod_service = None  # only a headless Service gives names to its pods
        if len(labels) == 1 and not is_qualified:  # SERVICE
            service = (namespace, labels[0])
        elif len(labels) == 2:  # SERVICE.NAMESPACE, or else POD.SERVICE
            service = (labels[1], labels[0])
            if not is_qualified:
                pod_service = (namespace, labels[1])
        elif len(labels) == 3:  # POD.SERVICE.NAMESPACE
            pod_service = (labels[2], labels[1])

        if service in self.specs:
            return service
        if pod_service in self.specs and _is_headless(self.specs[pod_service]):
            return pod_service
        return self._by_ip.get(host)

    def _is_outside(self, host: str) -> bool:
        """Whether a host that is no Service can be outside the cluster: a domain name, or a usable
        IP address.
        """
        first, _, domain = host.partition(".")
        if not host[-1].isdigit():
            return (
                bool(first and domain)
                and domain not in self._namespaces
                and not _NOT_OUTSIDE.search(host)
            )

        try:
            ip = ipaddress.ip_address(host)
        except ValueError:
            return False

        return not (ip.is_loopback or ip.is_unspecified or ip.is_multicast)


def _is_headless(spec: Object) -> bool:
    return spec.get("clusterIP") == "None"


def _ports_of(spec: Object) -> list[int]:
    """Returns the ports to which the clients of a Service connect."""
    entries = spec.get("ports") or ()
    ports = [entry.get("port") for entry in entries]
    if _is_headless(spec):  # its clients connect to the pods
        ports += [entry["targetPort"] for entry in entries if type(entry.get("targetPort")) is int]
    return ports
