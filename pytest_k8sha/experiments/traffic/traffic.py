"""`Cluster.traffic`: requests at a constant rate, from before a change until it has taken effect."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.verbs.pods import pods_of
from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions.blocks import ObjectiveMissed
from pytest_k8sha.core.errors import Inconclusive, UsageError, WaitTimeout
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes import enforcement
from pytest_k8sha.experiments.probes.availability import SETTLE, Probe
from pytest_k8sha.experiments.probes.fault_events import observing
from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch
from pytest_k8sha.experiments.probes.measurement import Measurement
from pytest_k8sha.experiments.probes.objective import FASTEST, TIMES, Objective, pace
from pytest_k8sha.experiments.probes.outage import LEAST, Fault
from pytest_k8sha.experiments.probes.recovery_watch import PROPAGATION, RecoveryWatch
from pytest_k8sha.experiments.probes.sample import Sample, completed
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.traffic import grpc_detection
from pytest_k8sha.experiments.traffic.service_route import ServiceRoute, await_termination
from pytest_k8sha.experiments.traffic.traffic_result import TrafficResult
from pytest_k8sha.experiments.traffic.users import TrafficStats
from pytest_k8sha.models.routes.service_frontends import PATH
from pytest_k8sha.models.workloads.namespaces import is_add_on, is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

PROTOCOLS = ("http", "grpc")
SUCCESS = tuple(range(200, 300))
"""Excludes redirects: a proxy or a login page sends one whether or not the service is up."""
DEFAULT_RATE = 20.0
DEFAULT_TIMEOUT = 2.0
"""The defaults of `Cluster.traffic`."""
RECOVERY = 60.0
"""Seconds that traffic continues after the block while requests still fail, unless its objective allows more."""


@dataclass(frozen=True)
class TrafficSpec:
    """The arguments of `Cluster.traffic`."""

    target: Any
    path: str
    namespace: str
    port: int | str
    host: str
    ca: str | Path | None
    headers: Mapping[str, str]
    expect: str
    rate: float
    timeout: float
    standby: Any
    tunnel: bool
    protocol: str = ""
    request: bytes = b""
    objective: str | None = None


@dataclass(frozen=True)
class _RoutedTarget(Target):
    """A target whose host name is not resolved; ``route`` provides the addresses."""

    route: Mapping[str, Any] = field(default_factory=dict)

    def describe(self) -> dict[str, Any]:
        return {**super().describe(), **self.route}


class Traffic:
    """The traffic of one test. ``probe``, ``users`` and ``routes`` are set while it runs."""

    probe: Probe
    users: TrafficStats

    def __init__(self, cluster: ConnectedCluster, spec: TrafficSpec) -> None:
        self._cluster = cluster
        self._spec = spec
        self.routes: list[ServiceRoute] = []

    @contextmanager
    def running(
        self,
        start_probe: Callable[..., Probe],
        judge: Judge,
        namespaces: Callable[[], Sequence[str]],
    ) -> Iterator[TrafficStats]:
        """Runs the traffic during the block. ``judge`` gets the timeline for the report; ``namespaces`` returns the
        namespaces that the test has used."""
        spec = self._spec
        with Measurement() as measurement:
            target = self._target(measurement)
            not_ready = [
                cluster.await_applied() for cluster in (self._cluster, spec.standby) if cluster
            ]
            subject = target.name
            if self.routes:
                target = self._with_protocol(target)
                suffix = " (gRPC)" if _is_grpc(target) else ""
                subject = f"service/{self.routes[0].name}{suffix}"

            probe = self.probe = start_probe(target, settle=0, **self._probe_options())
            self.users = TrafficStats(subject, probe.rate)
            measurement.add_probe(probe)
            self._await_steady(target, subject, not_ready)

            standby = spec.standby.name if spec.standby else ""
            watch = RecoveryWatch(probe)
            result = TrafficResult(subject, watch, self.users, standby, judge)
            fault_watch = self._fault_watch()
            try:
                with fault_watch.running():
                    block = Fault("the test's own changes", clock.now())
                    try:
                        with observing(watch):
                            yield self.users
                    except ObjectiveMissed as error:
                        result.inner_failure = error

                self._await_effects(watch, fault_watch, block, namespaces())
                probe.halt()
                result.crashes = fault_watch.crashes()
                result.no_fault = enforcement.missing_fault(
                    subject, probe.outage(), fault_watch, is_url=not self.routes
                )
            except BaseException as error:
                measurement.close()
                result.report_interruption(error)
                raise

        result.mark_changes(block)
        result.conclude("; ".join(route.problem for route in self.routes if route.problem))

    def _probe_options(self) -> dict[str, Any]:
        """Returns the rate, the timeout and the objective. The defaults are adapted to what the objective needs."""
        spec = self._spec
        rate = spec.rate
        timeout = spec.timeout
        if spec.objective is None:
            return {"rate": rate, "timeout": timeout}

        for clause in Objective.parse(spec.objective).clauses:
            if clause.figure not in TIMES or clause.limit <= 0:
                continue
            if spec.rate == DEFAULT_RATE:
                rate = min(max(rate, pace(clause.limit)), FASTEST)
            if spec.timeout == DEFAULT_TIMEOUT:
                timeout = min(timeout, clause.limit)

        return {"rate": rate, "timeout": timeout, "objective": spec.objective}

    def _fault_watch(self) -> FaultWatch:
        if not self.routes:
            return FaultWatch()

        # The workloads behind an ingress controller or a gateway are unknown, like those behind a URL.
        route = self.routes[0]
        if self._spec.host or is_add_on(route.namespace) or is_system(route.namespace):
            return FaultWatch(self._cluster)
        return FaultWatch(self._cluster, [route.service])

    def _await_effects(
        self, watch: RecoveryWatch, fault_watch: FaultWatch, block: Fault, namespaces: Sequence[str]
    ) -> None:
        """Keeps the traffic running until the changes of the block have taken effect, or the objective is missed."""
        watch.mark_failbacks()
        if not watch.has_missed_a_limit():
            fault_watch.await_rollouts()
            for route in self.routes:
                route.await_end_of_rollout()

            for namespace in namespaces:
                await_termination(self._cluster, namespace)

        block.end = clock.now()
        clock.pause(PROPAGATION)

        watch.mark_failbacks()
        watch.await_steady(block.end, RECOVERY)

    def _target(self, stack: ExitStack) -> Target:
        """Returns what the probe requests: a URL as it is, or a Service through a route that ``stack`` keeps open."""
        spec = self._spec
        target = self._spec.target
        ca = Path(spec.ca) if spec.ca else None
        options: dict[str, Any] = {
            "headers": spec.headers,
            "status": SUCCESS,
            "expect": spec.expect,
            "ca": ca,
        }
        if isinstance(target, Target) or (isinstance(target, str) and "://" in target):
            service_only = ["path", "port", "host", "namespace", "standby", "tunnel", "protocol"]
            service_only += (
                ["headers", "expect", "ca", "request"] if isinstance(target, Target) else []
            )
            ignored = [name for name in service_only if getattr(spec, name)]
            if ignored:
                raise UsageError(
                    "these arguments apply to a Service only", value=", ".join(ignored)
                )
            if isinstance(target, Target):
                return target
            return Target(target, request=spec.request, **options)
        if spec.standby is self._cluster:
            raise UsageError("the standby must be another cluster", value=self._cluster.name)
        if spec.protocol not in {"", *PROTOCOLS}:
            raise UsageError("unknown protocol", value=spec.protocol, allowed=PROTOCOLS)
        if spec.request and spec.protocol == "http":
            raise UsageError(
                "`request` applies to gRPC only", remedy='leave it out, or pass protocol="grpc"'
            )

        route = self._route(stack, self._cluster)
        if spec.standby:
            route["standby"] = self._route(stack, spec.standby)

        primary = self.routes[0]
        path = spec.path or (primary.service["metadata"].get("annotations") or {}).get(PATH, "")
        host = spec.host or f"{primary.name}.{primary.namespace}.svc"
        scheme = "https" if ca or primary.entry["port"] == 443 else "http"
        return _RoutedTarget(f"{scheme}://{host}/{path.lstrip('/')}", route=route, **options)

    def _with_protocol(self, http: Target) -> Target:
        """Returns the HTTP target of a Service, or its gRPC equivalent if the test or the Service asks for that."""
        spec = self._spec
        if spec.protocol == "http":
            return http

        route = self.routes[0]
        pods = pods_of(self._cluster.client, route.service)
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
        method = self._spec.path.lstrip("/")
        request = self._spec.request
        if not method and not request:
            request = grpc_detection.health_request(grpc_probe)
        return replace(http, url=f"{grpc_detection.base_url(http)}/{method}", request=request)

    def _route(self, stack: ExitStack, cluster: ConnectedCluster) -> dict[str, Any]:
        spec = self._spec
        cluster.require_real_pods("traffic")
        route = ServiceRoute(cluster, cluster.get(spec.target, spec.namespace), spec.port)
        route.await_workloads()
        host, port = stack.enter_context(route.opened(tunnel=spec.tunnel))
        self.routes.append(route)
        return {"addresses": [host], "port": port, "cluster": cluster.name, "rotate_ports": True}

    def _await_steady(self, target: Target, subject: str, not_ready: Sequence[str]) -> None:
        """Waits for one error-free second, and measures from its start: nodes learn of new pods and ports with a
        delay."""
        probe = self.probe
        count = max(LEAST, round(probe.rate))

        def latest() -> list[Sample]:
            return completed(probe.samples(), first=0)[-count:]

        def problem(samples: list[Sample]) -> str:
            failures = [
                f"{sample.outcome} {sample.detail}".strip() for sample in samples if not sample.ok
            ]
            if failures:
                return (
                    f"{len(failures)} of the last {len(samples)} requests failed ({failures[-1]})"
                )

            if self._spec.standby and any(
                sample.instance != self._cluster.name for sample in samples
            ):
                return "the standby is already serving requests"
            if len(samples) == count:
                return ""

            return f"only {len(samples)} requests were sent"

        probe.began = 0.0
        try:
            steady = eventually(
                latest,
                timeout=SETTLE,
                accept=lambda samples: not problem(samples),
                describe=problem,
            )
        except WaitTimeout as error:
            raise Inconclusive(
                "\n".join(
                    [
                        f"{subject} does not answer steadily before any change: {error.last}",
                        *not_ready,
                    ]
                ).strip(),
                remedy=self._remedy(target),
            ) from None

        probe.count_from(steady[0].sent)

    def _remedy(self, target: Target) -> str:
        """Returns what to do about a target that does not answer steadily."""
        remedy = grpc_detection.remedy(
            target, is_service=bool(self.routes), timeout=self._spec.timeout
        )
        if remedy:
            return remedy

        if self.routes:
            return self.routes[0].explain_silence(is_grpc=_is_grpc(target))
        if _is_grpc(target):
            return "check that the port serves gRPC: grpcs:// uses TLS, and grpc:// does not"
        return "make it answer with a status of 2xx"


def _is_grpc(target: Target) -> bool:
    return target.url.startswith(("grpc://", "grpcs://"))
