"""The address at which the pods of another cluster reach a Service."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from pytest_k8sha.clusters.kube.normalize import built_in
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.probes.node_ports import address_of, entrance
from pytest_k8sha.experiments.traffic.service_route import ServiceRoute

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_ROUTING = 2.0
"""Seconds for kube-proxy to route to a pod that has just become ready."""


class ServiceAddress(ServiceRoute):
    """A route to one port of a Service, from the network of its nodes."""

    text = ""
    """``HOST:PORT``, while the Service is exposed."""
    _endpoint = ("", 0)
    _is_awaited = False

    def _validate(self) -> None:
        if built_in(self.service) != "Service":
            raise UsageError(
                "only a Service has an address",
                value=str(ObjectRef.of(self.service)),
                remedy="name the Service in front of it: service/NAME",
            )

    @contextmanager
    def exposed(self) -> Iterator[None]:
        """Exposes the Service at its load balancer, or else at a node port."""
        with ExitStack() as stack:
            host, port = self._load_balancer() or self._node_port(stack)
            is_ipv6 = ":" in host
            self._endpoint = (host, port)
            self.text = f"[{host}]:{port}" if is_ipv6 else f"{host}:{port}"
            yield

        # A test that deletes the namespace ends the address on purpose.
        if self.problem and self._service_exists():
            raise Inconclusive(self.problem)

    def _service_exists(self) -> bool:
        current = self.cluster.resource("v1", "Service").find(self.name, self.namespace)
        return bool(current and current["metadata"]["uid"] == self.service["metadata"]["uid"])

    def await_routing(self) -> None:
        """Waits, only once, until the node routes the address to the ready pods."""
        if self._is_awaited or not self.cluster.state.made:
            return

        self._is_awaited = True
        # They include the copy that has the node port.
        services = self.cluster.resource("v1", "Service").list(self.namespace)
        self.cluster._await_routing(services, READY_TIMEOUT)  # noqa: SLF001 - not for tests

        # Not every cluster shows the rules of its nodes.
        wait_at_most(lambda: not self._is_refused(), timeout=_ROUTING)

    def _is_refused(self) -> bool:
        try:
            socket.create_connection(self._endpoint, timeout=_ROUTING).close()
        except OSError as error:  # with Docker Desktop, this machine has no route to the nodes
            return isinstance(error, ConnectionRefusedError)
        return False

    def _load_balancer(self) -> tuple[str, int] | None:
        service = self.service

        # A cloud needs time to create a load balancer. By default, kind never creates one.
        if service["spec"].get("type") == "LoadBalancer" and not self.cluster.state.made:
            service = self.cluster.wait(service, ".status.loadBalancer.ingress")
        return address_of(self.cluster, service, [], (), self.entry)

    def _node_port(self, stack: ExitStack) -> tuple[str, int]:
        """Returns the Service's own node port, or that of a copy which lasts as long as ``stack``."""
        spec = self.service["spec"]
        host = str(entrance([self._entry_node()]))

        # With the policy Local, a node drops the connections for pods on other nodes.
        if self.entry.get("nodePort") and spec.get("externalTrafficPolicy") != "Local":
            return host, self.entry["nodePort"]

        # The nodes of an existing cluster may be public, so only its owner decides what they expose.
        if not (self.cluster.state.made and spec.get("selector")):
            raise UsageError(
                f"service {self.name} has no address outside cluster {self.cluster.name}",
                remedy="give it the type LoadBalancer, or NodePort with externalTrafficPolicy: Cluster",
            )
        return host, stack.enter_context(self._copy())
