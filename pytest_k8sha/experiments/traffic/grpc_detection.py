"""Finds out whether the target of traffic serves gRPC: from its objects, and from its responses."""

from __future__ import annotations

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from pytest_k8sha.clusters.kube.protobuf import varint
from pytest_k8sha.core.errors import WaitTimeout
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.ports import target_port_number
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes import one_shot
from pytest_k8sha.experiments.probes.clients.grpc_client import status_of
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import HEALTH_CHECK, Target

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.probes.clients.protocols import Result

_GRPC_SCHEMES = {"http": "grpc", "https": "grpcs"}
_SERVICE_TAG = b"\x0a"
"""Starts the only field of a ``HealthCheckRequest``: number 1, a string."""
_REQUEST_HINT = "if the method needs arguments, pass request=message.SerializeToString()"


def is_declared(service_port: Object) -> bool:
    """Whether a port's appProtocol or name says gRPC. gRPC-Web is a different protocol."""
    for key in ("appProtocol", "name"):
        words = service_port.get(key, "").lower().split("-")
        if "grpc" in words and "web" not in words:
            return True
    return False


def find_probe(service_port: Object, pods: Iterable[Object]) -> Object | None:
    """Returns the field ``grpc`` of a container's probe on the target port of a Service port."""
    for pod in pods:
        number = target_port_number(service_port, pod["spec"])
        for container in long_running(pod["spec"]):
            for kind in ("readinessProbe", "livenessProbe", "startupProbe"):
                probe: Object = container.get(kind, {}).get("grpc", {})
                if probe and probe.get("port") == number:
                    return probe
    return None


def health_request(probe: Object | None) -> bytes:
    """Returns the serialized ``HealthCheckRequest`` that the kubelet sends for a probe."""
    if not probe or not probe.get("service"):
        return b""

    service: bytes = probe["service"].encode()
    return _SERVICE_TAG + varint(len(service)) + service


def base_url(http: Target) -> str:
    """Returns the gRPC URL with the host, the port and the use of TLS of an HTTP target."""
    parts = urlsplit(http.name)
    return f"{_GRPC_SCHEMES[parts.scheme]}://{parts.netloc}"


def choose(http: Target, grpc: Target, *, timeout: float, settle: float) -> Target:
    """Returns the target for a port that is declared as gRPC.

    Some servers answer both protocols on one port. They get HTTP, unless the path is one of their gRPC methods.
    ``timeout`` limits each request, and ``settle`` the wait for a first response.
    """
    names_method = grpc.describe()["path"] != HEALTH_CHECK

    def answering() -> Target | None:
        # gRPC goes first: once it has an answer, the HTTP request cannot fail because the node port is too new.
        grpc_status = status_of(_ask(grpc, timeout))
        if names_method and grpc_status not in {"", "UNIMPLEMENTED"}:
            return grpc
        if _ask(http, timeout).outcome is RequestOutcome.OK:
            return http
        return grpc if grpc_status else None

    try:
        return eventually(answering, what=f"{grpc.name} answers", timeout=settle) or grpc
    except WaitTimeout:
        return grpc  # the traffic reports how its requests fail


def remedy(target: Target, *, is_service: bool, timeout: float) -> str:
    """Returns what to do about a target whose requests fail. Empty unless a gRPC server answers there."""
    config = target.describe()
    if config["kind"] in _GRPC_SCHEMES.values():
        result = _ask(target, timeout)
        return _remedy_for_call(result, is_health_check=config["path"] == HEALTH_CHECK)

    if config["kind"] not in _GRPC_SCHEMES:
        return ""

    url = base_url(target)
    health_check = replace(
        target, url=url, headers={}, expect="", instance="", parse=None, keep_alive=False
    )
    if not status_of(_ask(health_check, timeout)):
        return ""

    change = 'pass protocol="grpc"' if is_service else f"use the URL {url}"
    return (
        f"the requests used HTTP/1.1, and this port serves gRPC: {change}, "
        "with no path for the health service, or with the path /PACKAGE.SERVICE/METHOD"
    )


def _remedy_for_call(result: Result, *, is_health_check: bool) -> str:
    status = status_of(result)
    if not status or result.outcome is RequestOutcome.OK:
        return ""

    if result.outcome is RequestOutcome.WRONG:
        return "leave out `expect`, or give a text that the serialized response contains"
    if status in {"UNAUTHENTICATED", "PERMISSION_DENIED"}:
        return 'pass credentials as metadata, such as headers={"authorization": "Bearer …"}'
    if is_health_check and status == "NOT_FOUND":
        return (
            "the health service does not know the requested service name: pass "
            "request=HealthCheckRequest(service=NAME).SerializeToString() with a name that the server registers"
        )
    if is_health_check and status == "UNIMPLEMENTED":
        return (
            "the server has no health service (grpc.health.v1.Health): "
            f"give one of its read-only methods as the path, /PACKAGE.SERVICE/METHOD; {_REQUEST_HINT}"
        )
    if is_health_check:
        return "see the server's log for why it does not report SERVING"
    if status == "UNIMPLEMENTED":
        return "the server has no such method: write /PACKAGE.SERVICE/METHOD with the names of its .proto file"
    return f"see the server's log for why the call fails; {_REQUEST_HINT}"


def _ask(target: Target, timeout: float) -> Result:
    """Sends one request, without falling back to a standby."""
    config = {**target.describe(), "standby": None}

    # In an async test, this thread already runs an event loop.
    with ThreadPoolExecutor(1) as pool:
        (replies,) = pool.submit(one_shot.ask, [config], timeout=timeout).result()
    return replies.worst
