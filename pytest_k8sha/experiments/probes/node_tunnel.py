"""Reaches a node port through the API server, where this machine has no route to the nodes, as with Docker Desktop.

The tunnel is a port-forward to the node's kube-proxy pod. That pod shares the node's loopback interface, where
kube-proxy in iptables mode serves node ports. So the node's own rules choose the pod, as they do for a direct request.
https://kubernetes.io/docs/concepts/services-networking/service/#type-nodeport

The tunnel needs the API server, and the node's kubelet and kube-proxy pod. Users' requests need none of these, so a
request that fails together with the tunnel says nothing about the Service.
"""

from __future__ import annotations

import math
import socket
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, fields
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar

from pytest_k8sha.clusters.kube.streaming.forward import Forward
from pytest_k8sha.clusters.verbs.port_forward import HOST, PortForward
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, ImpactRefused, Inconclusive, TransportError
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.experiments.probes.node_ports import entrance
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.models.routes.service_frontends import PATH

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

_CONNECT_TIMEOUT = 2.0
_TOLERATED_DELAY = 0.25
"""The fraction of a request's timeout that the tunnel may use, for the timeout to be blamed on the Service."""


def is_reachable(address: tuple[str, int]) -> bool:
    """Whether this machine has a route to a TCP address. A refusal shows one too: a node port may not be open yet."""
    try:
        socket.create_connection(address, timeout=_CONNECT_TIMEOUT).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    return True


def unreachable_node(nodes: Iterable[Object], address: tuple[str, int]) -> str:
    """Returns the name of the node that has this address, if this machine has no route to it; otherwise ""."""
    host, _ = address
    node = next((node for node in nodes if entrance([node]) == host), None)
    if node is None or is_reachable(address):
        return ""

    # A NetworkPolicy or a dead pod also drops connections, and another route must not hide that.
    kubelet_port = value_at(node, "status.daemonEndpoints.kubeletEndpoint.Port")
    if kubelet_port and is_reachable((host, int(kubelet_port))):
        return ""
    return name_of(node)


def tunnel_connector(cluster: ConnectedCluster, node: str, port: int) -> Callable[[], Forward]:
    """Returns a function that opens one connection to a node port. Raises `Inconclusive` if there is no tunnel."""
    no_route = f"this machine cannot reach port {port} of node {node}"
    remedy = "run the test on a machine that can reach the nodes, or send the requests to a load balancer"

    try:
        pods = cluster.resource("v1", "Pod").list("kube-system", fields=f"spec.nodeName={node}")
        proxy = next(filter(_is_kube_proxy, pods), None)
        if proxy is None:
            raise Inconclusive(f"{no_route}, and no kube-proxy runs there", remedy=remedy)

        connect = partial(Forward, cluster.client, name_of(proxy), "kube-system", port, lanes=1)
        connect().close()  # so that a refusal by the API server does not count as a failure of the Service
    except (ApiError, ImpactRefused, TransportError) as error:
        problem = f"{no_route}, and a port-forward to its kube-proxy pod failed: {error.problem}"
        raise Inconclusive(problem, remedy=remedy) from error
    return connect


def _is_kube_proxy(pod: Object) -> bool:
    is_on_host = bool(pod["spec"].get("hostNetwork"))
    return is_on_host and name_of(pod).startswith("kube-proxy") and is_serving(pod)


def with_route(cluster: ConnectedCluster, nodes: Iterable[Object], target: Target) -> Target:
    """Returns the target, or the same one behind a tunnel if it is on a node that this machine cannot reach.

    A load balancer is never bypassed, because it may be unreachable for users too. Raises `Inconclusive` if the target
    needs a tunnel and cannot have one.
    """
    config = target.describe()
    node = unreachable_node(nodes, (config["host"], config["port"]))
    if not node:
        return target

    if config["kind"] == "tcp":
        raise Inconclusive(
            f"this machine cannot reach node {node}, and a tunnel accepts every TCP connection, even if no pod does: "
            f"set an HTTP path in the annotation {PATH} of the Service, or use a machine that can reach the nodes"
        )

    monitor = TunnelMonitor(tunnel_connector(cluster, node, config["port"]))
    settings = {setting.name: getattr(target, setting.name) for setting in fields(Target)}
    return TunnelTarget(**settings, monitor=monitor)


class TunnelMonitor:
    """Opens the connections of a tunnel, and records how long that takes. The node's container runtime accepts each
    before it connects to the port, so the time does not depend on the Service. Thread-safe."""

    def __init__(self, connect: Callable[[], Forward]) -> None:
        self._connect = connect
        self._lock = threading.Lock()
        self._pending: list[float] = []
        self._delays: dict[int, float] = {}

    def connect(self) -> Forward:
        began = clock.now()
        with self._lock:
            self._pending.append(began)

        delay = math.inf
        try:
            forward = self._connect()
            delay = clock.now() - began
            return forward
        finally:
            with self._lock:
                self._pending.remove(began)
                _keep_longest(self._delays, began, delay)

    def delays(self) -> dict[int, float]:
        """Returns the longest delay for each second of the monotonic clock. It is infinite if a connection failed."""
        with self._lock:
            delays = dict(self._delays)
            for began in self._pending:
                _keep_longest(delays, began, clock.now() - began)
        return delays


def _keep_longest(delays: dict[int, float], began: float, delay: float) -> None:
    second = int(began)
    delays[second] = max(delay, delays.get(second, 0.0))


@dataclass(frozen=True)
class TunnelTarget(Target):
    """A node port whose requests pass a tunnel, which is open while the probe runs."""

    monitor: TunnelMonitor = field(kw_only=True)
    relayed: ClassVar[bool] = True

    @property
    def name(self) -> str:
        return f"{super().name} through the API server"

    @contextmanager
    def opened(self, rate: float) -> Iterator[dict[str, Any]]:  # noqa: ARG002 - part of the interface
        # Without a timeout, the tunnel does not retry a refused connection.
        with PortForward(self.monitor.connect, timeout=0.0) as tunnel:
            yield {**self.describe(), "addresses": [HOST], "port": tunnel.port}

    def lost_in_tunnel(self, samples: Sequence[Sample]) -> set[int]:
        delays = self.monitor.delays()
        lost = set()
        for sample in samples:
            if not sample.failed:
                continue

            # If the tunnel breaks during a request, only the next connection shows it, up to a second later.
            seconds = range(int(sample.sent), int(sample.done) + 2)
            delay = max(delays.get(second, 0.0) for second in seconds)
            was_slow = delay > _TOLERATED_DELAY * (sample.done - sample.sent)
            if math.isinf(delay) or (was_slow and sample.outcome is RequestOutcome.TIMEOUT):
                lost.add(sample.k)
        return lost
