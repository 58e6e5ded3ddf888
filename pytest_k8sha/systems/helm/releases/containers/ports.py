"""Compares the ports of a container's probes with those on which its pod listens."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from websocket import WebSocketException

from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.clusters.kube.streaming.forward import ERRORS, Forward
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_diagnosis import NEVER
from pytest_k8sha.core.kubernetes.ports import port_number, tcp_ports
from pytest_k8sha.core.text import listed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.systems.helm.releases.containers.container import Container
    from pytest_k8sha.systems.helm.releases.pod_failures import PodFailure

_LISTEN = "0A"
"""The state of a listening socket in /proc/net/tcp."""
_REFUSAL_TIME = 2.0
"""Seconds within which the kubelet reports that a forwarded port is closed."""


def probed(container: Container) -> dict[str, int | str]:
    """Returns the port of each probe that connects to the pod."""
    ports = {}
    for name in ("startupProbe", "readinessProbe", "livenessProbe"):
        probe = container.spec.get(name) or {}
        handler = probe.get("httpGet") or probe.get("tcpSocket") or probe.get("grpc")
        if handler and not handler.get("host"):
            ports[name] = handler["port"]
    return ports


def listening(client: Client, container: Container) -> set[int]:
    """Returns the open TCP ports of a running container's pod; none if they cannot be observed."""
    pod = name_of(container.pod)
    namespace = container.workload.namespace
    command = ["cat", "/proc/net/tcp", "/proc/net/tcp6"]
    with suppress(K8shaError):
        table = execute(client, pod, namespace, command, container=container.name).stdout
        if table:
            rows = [line.split() for line in table.splitlines()]
            return {int(row[1].rpartition(":")[2], 16) for row in rows if row[3:4] == [_LISTEN]}

    # The image has no cat. A port-forward needs no program, but can only try the ports that the spec names.
    numbers = {port for port in probed(container).values() if isinstance(port, int)}
    with suppress(K8shaError, WebSocketException, OSError):
        candidates = numbers | set(tcp_ports([container.spec]))
        return {port for port in candidates if _accepts(client, pod, namespace, port)}
    return set()


def _accepts(client: Client, pod: str, namespace: str, port: int) -> bool:
    with Forward(client, pod, namespace, port, lanes=1) as forward:
        deadline = clock.Deadline(_REFUSAL_TIME)
        while forward.is_open and not deadline.passed:
            for _, kind, _ in forward.read(deadline.left):
                return kind != ERRORS
    return True


def wrong_port(container: Container, open_ports: set[int]) -> PodFailure | None:
    """Returns the failure of a container whose probes use a port that its program has never opened."""
    closed = {}
    for probe, port in probed(container).items():
        number = port_number(container.spec, port)
        if number is None and probe != "livenessProbe":  # the kubelet ignores such a liveness probe
            text = f"the {probe} of container {container.name} uses the port {port}, which it does not declare"
            remedy = f"In the {probe}, use the name or the number of one of the container's ports."
            return container.failure("probe-wrong-port", text, remedy, timeout=0)
        if number and number not in open_ports:
            closed[probe] = number

    # The containers of a pod share their ports. Those of a sidecar say nothing about this program.
    declared = set(tcp_ports([container.spec]))
    spec = container.pod["spec"]
    is_alone = len(spec["containers"]) == 1 and not spec.get("hostNetwork")
    own_ports = open_ports if is_alone else open_ports & declared
    if not closed or not own_ports:
        return None

    # A slow starter may open its ports one by one. That is ruled out once it has opened all that it declares, and
    # the kubelet has restarted it for another one.
    was_restarted = container.restarts > 0 and closed.keys() != {"readinessProbe"}
    is_certain = was_restarted and bool(declared) and declared <= open_ports

    probes = " and the ".join(closed)
    actual = listed(sorted(own_ports))
    expected = listed(sorted(set(closed.values())))
    text = f"container {container.name} listens on port {actual}, but the port of the {probes} is {expected}"
    remedy = f"Set the port of the {probes} to one on which the program listens: {actual}."
    if not is_certain:
        remedy += f" If it opens port {expected} later, raise the timeout."
    return container.failure("probe-wrong-port", text, remedy, 0 if is_certain else NEVER)
