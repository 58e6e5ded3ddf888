"""Sends requests to the Services of workloads during an experiment: one probe each, checked against an objective.

This machine sends requests to a Service's load balancer, or else to its node port on a node that the experiment does
not affect. A Service with neither gets a temporary NodePort copy. So does a Service whose node port routes only to
local pods, because the experiment might not affect those. The cluster's own rules choose the pod, as for any client.
If this machine cannot reach that node, the requests pass a tunnel to it (`node_tunnel`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.core.errors import ApiError, ImpactRefused, Inconclusive, UsageError
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.measurement import Measurement
from pytest_k8sha.experiments.probes.node_ports import (
    address_of,
    leads_to_all,
    node_address,
    node_port,
)
from pytest_k8sha.experiments.probes.node_tunnel import with_route
from pytest_k8sha.experiments.probes.objective import Objective
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.models.routes.service_frontends import PATH, RATE, TIMEOUT, ServiceFrontend

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults.experiment import Experiment
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
    from pytest_k8sha.models.workloads.model import Workload

MAX_PARALLEL_STARTS = 8
"""The number of probes that start concurrently, so that a slow frontend does not delay the others."""

RECOVERY_TIMEOUT = 60.0
"""Seconds for the frontends to recover after the experiment, so that their last outages have an end."""

NO_FRONT = "no Service with an address and a TCP port selects its pods, so it got no requests"


class Traffic:
    """Probes Services from `__enter__` to `__exit__`. ``avoid`` lists the nodes that the experiment affects."""

    def __init__(
        self,
        cluster: ConnectedCluster,
        fronts: Sequence[ServiceFrontend],
        threshold: TrialThreshold,
        *,
        avoid: Sequence[str] = (),
    ) -> None:
        self._cluster = cluster
        self._frontends = fronts
        self._threshold = threshold
        self._avoid = frozenset(avoid)
        self._stack = ExitStack()
        self.probes: list[tuple[ServiceFrontend, Probe]] = []
        self.open: list[tuple[ServiceFrontend, str]] = []
        """The frontends that are not probed, each with the reason."""
        self.touched: Collection[str] | None = None
        """The workloads that the fault affected, or None for all. Other frontends prove nothing and are skipped."""

    def __enter__(self) -> Self:
        nodes = self._cluster.resource("v1", "Node").list() if self._frontends else []
        with self._stack as stack:
            # The probes start in parallel, so each gets an ExitStack of its own.
            stacks = [(frontend, stack.enter_context(ExitStack())) for frontend in self._frontends]
            with ThreadPoolExecutor(MAX_PARALLEL_STARTS) as pool:
                futures = [
                    pool.submit(self._start_probe, frontend, nodes, inner)
                    for frontend, inner in stacks
                ]

            for frontend, future in zip(self._frontends, futures, strict=True):
                outcome = future.result()
                if isinstance(outcome, str):
                    self.open.append((frontend, outcome))
                else:
                    self.probes.append((frontend, outcome))
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    @property
    def measurement(self) -> Measurement:
        """The running probes, as one measurement."""
        return Measurement(probe for _, probe in self.probes)

    def stop(self) -> None:
        """Ends the traffic, so that later errors do not count. Idempotent."""
        self.measurement.halt()
        self._stack.close()

    @contextmanager
    def fault(self, name: str) -> Iterator[Callable[[float, float], None]]:
        """Marks the fault on every probe, and after the block waits until each Service responds steadily. A probe
        itself reports an outage that never ended.

        Yields a function that sets the injection times. If it is not called, the fault covers the entire block.
        """
        with self.measurement.fault(name) as mark:
            yield mark.injected
        self.settle()

    @contextmanager
    def during(self, name: str, experiment: AbstractContextManager[Experiment]) -> Iterator[None]:
        """Like `fault`, but runs an experiment and takes the injection times from it (see `Measurement.during`)."""
        with self.measurement.during(name, experiment):
            yield
        self.settle()

    def mark(self, name: str, injected: tuple[float, float]) -> None:
        """Marks a fault by its injection times, without a block."""
        self.measurement.mark(Fault(name, *injected))

    def settle(self, timeout: float = RECOVERY_TIMEOUT) -> None:
        """Waits up to ``timeout`` seconds until every Service responds steadily. Starts over if one loses a request
        meanwhile."""
        self.measurement.await_steady(timeout)

    def judge(self, judge: Judge) -> None:
        """Checks each Service after the traffic has stopped."""
        self.judge_open(judge)
        for frontend in self._frontends:
            if not self._is_affected(frontend):
                judge.skipped(
                    frontend,
                    f"no pod of {frontend.workload} was lost, so the fault could not affect its users",
                )
                continue

            objective_text = self._threshold.objective_text
            _, unmeasurable = fitting(objective_text, frontend.rate, frontend.timeout)
            for reason in unmeasurable:
                judge.inconclusive(frontend, f"{reason} (annotations {RATE} and {TIMEOUT})")

        for frontend, probe in self.probes:
            if self._is_affected(frontend) and probe.objective is not None:
                earlier = len(judge.timelines)
                probe.judge(judge, frontend)
                for timeline in judge.timelines[earlier:]:
                    # The findings name only the Service.
                    timeline["workload"] = str(frontend.workload)

    def judge_unasked(self, judge: Judge, workloads: Iterable[Workload]) -> None:
        """Reports the affected ``workloads`` that got no requests. If none got any, the result is inconclusive."""
        if not self._threshold.objective_text:
            return

        served = {str(frontend.workload) for frontend in self._frontends}
        affected = list(workloads)
        unserved = [workload for workload in affected if str(workload) not in served]
        report = judge.skipped if len(unserved) < len(affected) else judge.inconclusive
        for workload in unserved:
            report(f"users of {workload}", NO_FRONT, about=workload)

    def judge_open(self, judge: Judge) -> None:
        """Reports the reason for each Service that got no requests."""
        for frontend, reason in self.open:
            if self._is_affected(frontend):
                judge.inconclusive(frontend, reason)

    def _is_affected(self, frontend: ServiceFrontend) -> bool:
        return self.touched is None or str(frontend.workload) in self.touched

    def _start_probe(
        self, frontend: ServiceFrontend, nodes: list[dict[str, Any]], stack: ExitStack
    ) -> Probe | str:
        """Starts the probe of a frontend and measures its baseline, or returns why it cannot be probed. ``stack``
        deletes the objects created for it."""
        cluster = self._cluster
        try:
            entry = frontend.entry
            if not leads_to_all(frontend.service):
                # Its own node port may never reach the affected pods.
                entry = {**entry, "nodePort": None}
            address = address_of(cluster, frontend.service, nodes, self._avoid, entry)
            if address is None:
                port = stack.enter_context(node_port(cluster, frontend.service, frontend.entry))
                address = node_address(cluster, nodes, self._avoid, port)
            if address is None:
                return f"{frontend} cannot be reached from this machine: no unaffected node has an address"

            probed = with_route(cluster, nodes, target(frontend.at(*address)))
            rate = frontend.rate
            timeout = frontend.timeout
            objective, _ = fitting(self._threshold.objective_text, rate, timeout)
            probe = stack.enter_context(
                availability(
                    probed,
                    rate=rate,
                    timeout=timeout,
                    objective=objective,
                    journal=cluster.guard.journal,
                )
            )
        except (ApiError, ImpactRefused) as error:
            return f"{frontend} is not exposed, and no node port could be created for it: {error.problem}"
        except (Inconclusive, UsageError) as error:
            return error.problem

        if probe.objective is not None:
            probe.await_baseline()

        if probed.relayed and self._may_be_denied(frontend, probe):
            stack.close()
            return (
                "requests through the tunnel to a node timed out before the fault, possibly because a NetworkPolicy in "
                f"namespace {frontend.namespace} does not admit that node"
            )
        return probe

    def _may_be_denied(self, frontend: ServiceFrontend, probe: Probe) -> bool:
        """Whether a NetworkPolicy can explain the timeouts so far. The tunnel's requests come from its node, which
        reaches its own pods despite any policy. So a closed Service looks like one with some dead pods."""
        if not probe.has_timeouts():
            return False

        policies = self._cluster.resource("networking.k8s.io/v1", "NetworkPolicy")
        return bool(policies.list(frontend.namespace))


def target(front: ServiceFrontend) -> Target:
    """Returns the probe target of a frontend. Without a known HTTP path the probe only opens a connection."""
    if front.scheme != "tcp":
        return Target(front.url, verify=False, instance=front.instance)
    return Target(
        front.url,
        blind_spot="only connections were tried, which do not show interrupted requests: set an HTTP path in the "
        f"annotation {PATH} of the Service, or set a time objective, such as longest <= 5s",
    )


def fitting(objective_text: str, rate: float, timeout: float) -> tuple[str | None, list[str]]:
    """Returns the clauses of an objective that a probe with this rate and timeout can evaluate (or None), and for each
    other clause a message with the rate or timeout that it needs."""
    kept = []
    unmeasurable = []
    if objective_text:
        for clause in Objective.parse(objective_text).clauses:
            try:
                Objective((clause,)).fit(rate, timeout)
            except UsageError as error:
                unmeasurable.append(
                    f"{clause.text} was not evaluated: {error.problem}; remedy: {error.remedy}"
                )
            else:
                kept.append(clause.text)

    return ", ".join(kept) or None, unmeasurable
