"""Traffic to the Services of workloads during a trial: one open-loop probe each, judged by the threshold of the trial.

This machine sends the requests to the load balancer of a Service, or else to its node port, on a node that the trial
does not touch. A Service with neither gets a temporary copy with a node port; so does one whose node port leads only to
pods of its node, since the trial might not touch these. The cluster's own rules choose the pod, as for any client.
"""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha import _clock
from pytest_k8sha.errors import ApiError, ImpactRefused, Inconclusive, K8shaError, UsageError
from pytest_k8sha.model import nonce
from pytest_k8sha.probes.availability import availability
from pytest_k8sha.probes.objective import Objective
from pytest_k8sha.probes.outage import Fault
from pytest_k8sha.probes.target import Target
from pytest_k8sha.workloads.model import is_ready
from pytest_k8sha.workloads.service_frontends import PATH, RATE, TIMEOUT

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

    from pytest_k8sha.checks.judge import Judge
    from pytest_k8sha.fleet.cluster import Cluster
    from pytest_k8sha.probes.availability import Probe
    from pytest_k8sha.suites.availability.traffic_thresholds import TrialThreshold
    from pytest_k8sha.workloads.model import Workload
    from pytest_k8sha.workloads.service_frontends import ServiceFrontend

AT_ONCE = 8
"""Fronts that are asked for the first time at the same time: one that takes long to answer holds up no other."""

RECOVERY = 60.0
"""Seconds that the fronts have, after the trial, to be steady again, so that their last outages have an end."""

BESIDE = 10.0
"""Seconds that each has at least: one that stays down leaves no time to the others, which may just have lost some."""

ROUNDS = 4
"""How often all fronts are looked at, at the most, until they are steady at the same time."""


NO_ENTRANCE = "node.kubernetes.io/exclude-from-external-load-balancers"
"""The label of nodes that load balancers lead around. ``kubeadm`` gives it to control planes, where what leads to
Services has the least of a busy machine. https://kubernetes.io/docs/reference/labels-annotations-taints/"""

NEARBY = "service.kubernetes.io/topology-mode"
"""The annotation by which a Service may lead to pods of the same zone alone."""

NO_FRONT = "no Service with an address and a TCP port selects its pods, so it got no requests"


class Traffic:
    """Probes of Services, from `__enter__` to `__exit__`. ``avoid`` are the nodes that the trial touches."""

    def __init__(
        self, cluster: Cluster, fronts: Sequence[ServiceFrontend], demand: TrialThreshold, *, avoid: Sequence[str] = ()
    ) -> None:
        self._cluster, self._fronts, self._demand = cluster, fronts, demand
        self._avoid = frozenset(avoid)
        self._stack = ExitStack()
        self.probes: list[tuple[ServiceFrontend, Probe]] = []
        self.open: list[tuple[ServiceFrontend, str]] = []
        """Fronts that are not asked, and why."""
        self.touched: Collection[str] | None = None
        """The workloads that lost something, where not all did: the other fronts show nothing, and are not judged."""

    def __enter__(self) -> Self:
        nodes = self._cluster.resource("v1", "Node").list() if self._fronts else []
        with self._stack as stack:
            with ThreadPoolExecutor(AT_ONCE) as pool:
                begun = [
                    (front, pool.submit(self._begin, front, nodes, stack.enter_context(ExitStack())))
                    for front in self._fronts
                ]
            for front, probe in begun:
                outcome = probe.result()
                if isinstance(outcome, str):
                    self.open.append((front, outcome))
                else:
                    self.probes.append((front, outcome))
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        """Ends the traffic, so that later errors do not count. Idempotent."""
        for _, probe in self.probes:
            probe.halt()
        self._stack.close()

    @contextmanager
    def fault(self, name: str) -> Iterator[Callable[[float, float], None]]:
        """Marks the fault on every probe, and waits after the block until each Service answers steadily; a probe
        reports a last outage without an end by itself.

        The block gets a function that takes the times of the injection; otherwise the fault covers the whole block.
        """
        with ExitStack() as stack:
            marks = [stack.enter_context(probe.fault(name)) for _, probe in self.probes]

            def injected(began: float, ended: float) -> None:
                for mark in marks:
                    mark.injected(began, ended)

            yield injected
        self.settle()

    def mark(self, name: str, injected: tuple[float, float]) -> None:
        """Marks a fault by the times of its injection, without the block that follows it."""
        for _, probe in self.probes:
            probe.faults.append(Fault(name, *injected))

    def settle(self, timeout: float = RECOVERY) -> None:
        """Waits until every Service answers steadily, for at most ``timeout`` seconds; starts again where one loses a
        request meanwhile."""
        waited = [probe for _, probe in self.probes]
        for _ in range(ROUNDS):
            clock, steady = _clock.Deadline(timeout), []
            for probe in waited:
                try:
                    probe.await_recovery(max(clock.left, min(timeout, BESIDE)))
                except K8shaError:
                    continue  # it is down, which its samples tell
                steady.append(probe)
            if all(probe.outage().recovery_of(probe.faults[-1]).bounded for probe in steady if probe.faults):
                return
            waited = steady

    def judge(self, judge: Judge) -> None:
        """Judges each Service after the end of the traffic."""
        self.judge_open(judge)
        for front in self._fronts:
            if not self._hit(front):
                judge.skip(front, f"no pod of {front.workload} was lost, so the fault could not affect its users")
                continue
            for why in fitting(self._demand.felt, front.rate, front.timeout)[1]:
                judge.unsure(front, f"{why} (annotations {RATE} and {TIMEOUT})")
        for front, probe in self.probes:
            if self._hit(front) and probe.objective is not None:
                probe.judge(judge, front)

    def judge_unasked(self, judge: Judge, workloads: Iterable[Workload]) -> None:
        """Reports the affected ``workloads`` that got no requests. When none got any, the effect on users
        stays open."""
        if not self._demand.felt:
            return
        served = {str(front.workload) for front in self._fronts}
        lost = list(workloads)
        left = [workload for workload in lost if str(workload) not in served]
        tell = judge.skip if len(left) < len(lost) else judge.unsure
        for workload in left:
            tell(f"users of {workload}", NO_FRONT)

    def judge_open(self, judge: Judge) -> None:
        """Reports the reason for each Service that got no requests."""
        for front, why in self.open:
            if self._hit(front):
                judge.unsure(front, why)

    def _hit(self, front: ServiceFrontend) -> bool:
        return self.touched is None or str(front.workload) in self.touched

    def _begin(self, front: ServiceFrontend, nodes: list[dict[str, Any]], stack: ExitStack) -> Probe | str:
        """Starts the probe of a front and measures its baseline; or returns the reason why there is none.
        ``stack`` removes what was created for it."""
        cluster = self._cluster
        try:
            entry = front.entry if leads_to_all(front.service) else {**front.entry, "nodePort": None}
            address = address_of(cluster, front.service, nodes, self._avoid, entry)
            if address is None:
                number = stack.enter_context(node_port(cluster, front.service, front.entry))
                address = node_address(cluster, nodes, self._avoid, number)
            if address is None:
                return f"{front} cannot be reached from this machine: no node that stays has an address"
            probe = stack.enter_context(
                availability(
                    target(front.at(*address)),
                    rate=front.rate,
                    timeout=front.timeout,
                    objective=fitting(self._demand.felt, front.rate, front.timeout)[0],
                    journal=cluster.guard.journal,
                )
            )
        except (ApiError, ImpactRefused) as error:
            return f"{front} is not reached from outside, and got no node port for the trial: {error.problem}"
        except (Inconclusive, UsageError) as error:
            return error.problem
        if probe.objective is not None:
            probe.await_baseline()
        return probe


def target(front: ServiceFrontend) -> Target:
    """The target of a front's probe. Without a known path the probe only opens a connection."""
    if front.scheme != "tcp":
        return Target(front.url, verify=False, instance=front.instance)
    return Target(
        front.url,
        unseen="only connections were tried, and a request that is cut under way does not show in them: say by the "
        f"annotation {PATH} of the Service what can be asked by HTTP, or demand a time, such as longest <= 5s",
    )


@contextmanager
def node_port(cluster: Cluster, service: Mapping[str, Any], port: Mapping[str, Any]) -> Iterator[int]:
    """A node port to the pods of a Service, by a copy of it that exists during the block."""
    services, space = cluster.resource("v1", "Service"), service["metadata"]["namespace"]
    created = services.create(
        {"metadata": {"name": nonce("k8sha-twin")}, "spec": node_port_service(service["spec"], port)}, space
    )
    try:
        yield int(created["spec"]["ports"][0]["nodePort"])
    finally:
        services.delete(created["metadata"]["name"], space)


def node_port_service(spec: Mapping[str, Any], port: Mapping[str, Any]) -> dict[str, Any]:
    """The spec of a Service with a node port that leads to the same pods as another Service, by one of its ports."""
    kept = ("selector", "sessionAffinity", "sessionAffinityConfig", "publishNotReadyAddresses")
    copied = {key: spec[key] for key in kept if key in spec}
    led = {key: port[key] for key in ("name", "protocol", "port", "targetPort") if key in port}
    return {"type": "NodePort", **copied, "ports": [led]}


def leads_to_all(service: Mapping[str, Any]) -> bool:
    """Whether every node forwards to all pods of a Service, and not only to its own
    (https://kubernetes.io/docs/reference/networking/virtual-ips/#traffic-policies)."""
    spec, notes = service["spec"], service["metadata"].get("annotations") or {}
    return spec.get("externalTrafficPolicy") != "Local" and not spec.get("trafficDistribution") and NEARBY not in notes


def address_of(
    cluster: Cluster,
    service: Mapping[str, Any],
    nodes: Sequence[Mapping[str, Any]],
    avoid: Collection[str],
    port: Mapping[str, Any],
) -> tuple[str, int] | None:
    """The address of a Service port for this machine: of its load balancer, or else of its node port; None
    without either."""
    for ingress in ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or []:
        host = ingress.get("ip") or ingress.get("hostname")
        if host:
            return str(host), int(port["port"])
    return node_address(cluster, nodes, avoid, int(port["nodePort"])) if port.get("nodePort") else None


def node_address(
    cluster: Cluster, nodes: Sequence[Mapping[str, Any]], avoid: Collection[str], port: int
) -> tuple[str, int] | None:
    """The address of a node port for this machine; None where all usable nodes are in ``avoid``."""
    address = entrance(nodes, avoid)
    return cluster.provider.dial(cluster.state, address, port) if address else None


def entrance(nodes: Iterable[Mapping[str, Any]], avoid: Collection[str] = ()) -> str | None:
    """The address of the first ready node outside of ``avoid``. A node that load balancers exclude is the
    last choice."""
    for node in sorted(nodes, key=lambda node: NO_ENTRANCE in (node["metadata"].get("labels") or {})):
        if node["metadata"]["name"] in avoid or not is_ready(node):
            continue
        for address in node["status"].get("addresses") or []:
            if address["type"] == "InternalIP":
                return str(address["address"])
    return None


def fitting(felt: str, rate: float, timeout: float) -> tuple[str | None, list[str]]:
    """The clauses of an objective that a probe of this rate and time-out can judge, or None; and for each other clause
    the rate or time-out that it needs."""
    kept, coarse = [], []
    for clause in Objective.parse(felt).clauses if felt else ():
        try:
            Objective((clause,)).fit(rate, timeout)
        except UsageError as error:
            coarse.append(f"{clause.text} was not judged: {error.problem}; remedy: {error.remedy}")
        else:
            kept.append(clause.text)
    return ", ".join(kept) or None, coarse
