"""Turns the arguments of `Cluster.traffic` into what the probe requests: a URL, a function or a Service."""

from __future__ import annotations

import inspect
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.verbs.pods import pods_of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.probes.availability import SETTLE, as_target
from pytest_k8sha.experiments.probes.function_target import FunctionTarget
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.traffic import grpc_detection
from pytest_k8sha.experiments.traffic.service_route import ServiceRoute
from pytest_k8sha.models.routes.service_frontends import PATH

if TYPE_CHECKING:
    from contextlib import ExitStack

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

PROTOCOLS = ("http", "grpc")
SUCCESS = tuple(range(200, 300))
"""Excludes redirects: a proxy or a login page sends one whether or not the service is up."""


@dataclass(frozen=True)
class TrafficSpec:
    """The arguments of `Cluster.traffic`."""

    target: Any
    rate: float
    timeout: float
    objective: str | None = None
    path: str = ""
    namespace: str = ""
    port: int | str = 0
    host: str = ""
    ca: str | Path | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    expect: str = ""
    standby: Any = None
    tunnel: bool = False
    protocol: str = ""
    request: bytes = b""


@dataclass(frozen=True)
class _RoutedTarget(Target):
    """A target whose host name is not resolved; ``route`` provides the addresses."""

    route: Mapping[str, Any] = field(default_factory=dict)

    def describe(self) -> dict[str, Any]:
        return {**super().describe(), **self.route}


class Destination:
    """Where the requests of one block go. ``stack`` keeps its ``routes`` open; a URL has none."""

    def __init__(self, cluster: ConnectedCluster, spec: TrafficSpec, stack: ExitStack) -> None:
        self.cluster = cluster
        self.spec = spec
        self.routes: list[ServiceRoute] = []
        self._stack = stack

        if inspect.isawaitable(spec.target) or spec.target is None:
            raise UsageError(
                "the target is the result of a call", remedy="pass the function without calling it"
            )

        is_url = isinstance(spec.target, str) and "://" in spec.target
        is_complete = isinstance(spec.target, Target) or callable(spec.target)
        self._target = self._url() if is_url or is_complete else self._service()

    def target(self) -> Target:
        """Returns what the probe requests. It asks the pods of a Service for their protocol, so they must be ready."""
        return self._with_protocol(self._target) if self.routes else self._target

    def name_of(self, target: Target) -> str:
        """Returns the subject of the messages about the traffic."""
        if not self.routes:
            return target.name
        suffix = " (gRPC)" if _is_grpc(target) else ""
        return f"service/{self.routes[0].name}{suffix}"

    def remedy(self, target: Target) -> str:
        """Returns what to do about a target that does not answer steadily."""
        if isinstance(target, FunctionTarget):
            return (
                "make it return within the timeout, also when calls overlap; "
                "an async function must create its client itself, and must not block"
            )

        remedy = grpc_detection.remedy(
            target, is_service=bool(self.routes), timeout=self.spec.timeout
        )
        if remedy:
            return remedy

        if self.routes:
            return self.routes[0].explain_silence(is_grpc=_is_grpc(target))
        if _is_grpc(target):
            return "check that the port serves gRPC: grpcs:// uses TLS, and grpc:// does not"
        return "make it answer with a status of 2xx"

    def _url(self) -> Target:
        spec = self.spec
        service_only = ["path", "port", "host", "namespace", "standby", "tunnel", "protocol"]
        if not isinstance(spec.target, str):
            service_only += ["headers", "expect", "ca", "request"]

        ignored = [name for name in service_only if getattr(spec, name)]
        if ignored:
            raise UsageError("these arguments apply to a Service only", value=", ".join(ignored))

        if not isinstance(spec.target, str):
            return as_target(spec.target)
        return Target(spec.target, request=spec.request, **self._http_options())

    def _service(self) -> Target:
        spec = self.spec
        if spec.standby and spec.standby.name == self.cluster.name:
            raise UsageError("the standby must be another cluster", value=self.cluster.name)
        if spec.protocol not in {"", *PROTOCOLS}:
            raise UsageError("unknown protocol", value=spec.protocol, allowed=PROTOCOLS)
        if spec.request and spec.protocol == "http":
            raise UsageError(
                "`request` applies to gRPC only", remedy='leave it out, or pass protocol="grpc"'
            )

        route = self._route(self.cluster)
        if spec.standby:
            route["standby"] = self._route(spec.standby)

        primary = self.routes[0]
        path = spec.path or (primary.service["metadata"].get("annotations") or {}).get(PATH, "")
        host = spec.host or f"{primary.name}.{primary.namespace}.svc"
        scheme = "https" if spec.ca or primary.entry["port"] == 443 else "http"
        return _RoutedTarget(
            f"{scheme}://{host}/{path.lstrip('/')}", route=route, **self._http_options()
        )

    def _http_options(self) -> dict[str, Any]:
        spec = self.spec
        ca = Path(spec.ca) if spec.ca else None
        return {"headers": spec.headers, "status": SUCCESS, "expect": spec.expect, "ca": ca}

    def _with_protocol(self, http: Target) -> Target:
        """Returns the HTTP target of a Service, or its gRPC equivalent if the test or the Service asks for that."""
        spec = self.spec
        if spec.protocol == "http":
            return http

        route = self.routes[0]
        pods = pods_of(self.cluster.client, route.service)
        grpc_probe = grpc_detection.find_probe(route.entry, pods)
        if spec.protocol == "grpc" or spec.request:
            return self._as_grpc(http, grpc_probe)
        if not grpc_probe and not grpc_detection.is_declared(route.entry):
            return http

        try:
            grpc = self._as_grpc(http, grpc_probe)
        except UsageError:  # the arguments fit only HTTP, such as the path /healthz
            return http
        return grpc_detection.choose(http, grpc, timeout=spec.timeout, settle=SETTLE)

    def _as_grpc(self, http: Target, grpc_probe: Object | None) -> Target:
        method = self.spec.path.lstrip("/")
        request = self.spec.request
        if not method and not request:
            request = grpc_detection.health_request(grpc_probe)
        return replace(http, url=f"{grpc_detection.base_url(http)}/{method}", request=request)

    def _route(self, cluster: ConnectedCluster) -> dict[str, Any]:
        spec = self.spec
        cluster.require_real_pods("traffic")
        route = ServiceRoute(cluster, cluster.get(spec.target, spec.namespace), spec.port)
        route.await_workloads()
        host, port = self._stack.enter_context(route.opened(tunnel=spec.tunnel))
        self.routes.append(route)
        return {"addresses": [host], "port": port, "cluster": cluster.name, "rotate_ports": True}


def _is_grpc(target: Target) -> bool:
    return target.url.startswith(("grpc://", "grpcs://"))
