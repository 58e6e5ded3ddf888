"""Resolves a host name or an IP address as the cluster's DNS does."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.addresses import Address
    from pytest_k8sha.clusters.kube.resources import Object

_CLUSTER_SUFFIX = re.compile(r"\.svc(\.(?!clusterset\.local$|.*\bglobal$).*)?$")
"""Any cluster domain, except those under which other clusters export their Services."""
_NOT_OUTSIDE = re.compile(
    rf"\.(cluster\.local|localhost|localdomain)$|\.\.|{_CLUSTER_SUFFIX.pattern}"
)


class Services:
    """The Services of a cluster."""

    def __init__(self, services: Iterable[Object]) -> None:
        self.specs = {
            (s["metadata"]["namespace"], s["metadata"]["name"]): s.get("spec") or {}
            for s in services
        }
        self._namespaces = {namespace for namespace, _ in self.specs}
        self._by_ip = {
            ip: key
            for key, spec in self.specs.items()
            for ip in spec.get("clusterIPs") or [spec.get("clusterIP")]
        }

    def resolve(self, address: Address, namespace: str, aliases: int = 3) -> tuple[str, int] | None:
        """Returns the target and the port for a caller in ``namespace``. An ExternalName Service is followed."""
        key = self._find(address.host, namespace)
        if key is None:
            if address.may_be_outside and self._is_outside(address.host):
                return (address.host, address.port)
            return None

        spec = self.specs[key]
        ports = [port.get("port") for port in spec.get("ports") or ()]
        if spec.get("clusterIP") == "None":  # its clients connect to the pods
            ports += [
                port["targetPort"]
                for port in spec.get("ports") or ()
                if type(port.get("targetPort")) is int
            ]
        if not (address.is_certain or address.port in ports or (not ports and address.port > 1023)):
            return None
        if spec.get("type") == "ExternalName":
            host = str(spec.get("externalName")).lower().rstrip(".")
            alias = address._replace(host=host, is_certain=True, may_be_outside=True)
            if not aliases:
                return None
            return self.resolve(alias, "", aliases - 1)

        # Any port of its pods can be called.
        is_open = address.port and spec.get("clusterIP") == "None"
        port = (
            address.port
            if is_open or address.port in ports
            else ports[0]
            if len(set(ports)) == 1
            else 0
        )
        return f"Service {key[0]}/{key[1]}", port

    def _find(self, host: str, namespace: str) -> tuple[str, str] | None:
        name, is_qualified = _CLUSTER_SUFFIX.subn("", host)
        labels = name.split(".")
        # Each is a key, and whether the name is that of one of its pods.
        candidates = (
            [((namespace, labels[-1]), len(labels) == 2)]
            if len(labels) <= 2 and not is_qualified
            else []
        )
        candidates += (
            [((labels[-1], labels[-2]), len(labels) == 3)] if len(labels) in {2, 3} else []
        )
        for key, is_pod in sorted(candidates, key=lambda candidate: candidate[1]):
            if key in self.specs and (not is_pod or self.specs[key].get("clusterIP") == "None"):
                return key
        return self._by_ip.get(host)

    def _is_outside(self, host: str) -> bool:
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
