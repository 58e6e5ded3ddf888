"""The three ways to filter the packets of a pod or a node: the provider, an installed chaos engine, and the agent."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError, NotEvaluated
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.faults.engine import PartitionBackend, Partitioner
from pytest_k8sha.experiments.faults.network.meter import Probe, as_round_trips

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.providers.base import Address
    from pytest_k8sha.experiments.faults.network.sides import Host

CAPABILITY = "faults:partitions"

PARTITION_BACKENDS: ExtensionPoint[PartitionBackend] = ExtensionPoint(
    "ManifestEngine.partition_backend", PartitionBackend
)


class Rules(NamedTuple):
    """The addresses whose packets get the fault when a host receives them, and when it sends to them."""

    ingress: tuple[Address, ...]
    egress: tuple[Address, ...]


class Filter(Probe, Protocol):
    """Sets the rules of one fault, and leaves those of other faults alone. Every method may raise `K8shaError`."""

    def keep_alive(self) -> None:
        """Tells the filter that the run still exists."""

    def apply(self, host: Host, rules: Rules) -> None:
        """Journals the fault, and replaces its rules on a host."""

    def remove(self, hosts: Collection[Host]) -> None:
        """Undoes `apply` on all hosts. Idempotent."""


def require_provider_partitions(cluster: ConnectedCluster) -> None:
    """Raises `NotEvaluated` if the provider cannot filter the packets of nodes."""
    if cluster.capabilities.missing([CAPABILITY]):
        raise NotEvaluated(
            f"the provider of cluster {cluster.name} cannot partition the network", allowed=["kind"]
        )


def partitioner_of(cluster: ConnectedCluster) -> Partitioner | None:
    """Returns the installed system that partitions pods, or None if the provider does. Raises `NotEvaluated` if
    nothing can."""
    if not cluster.capabilities.missing([CAPABILITY]):
        return None

    for backend in PARTITION_BACKENDS:
        partitioner = backend.create(cluster)
        if partitioner:
            return partitioner

    systems = " or ".join(backend.name for backend in PARTITION_BACKENDS) or "a chaos engine"
    problem = f"nothing on cluster {cluster.name} can partition the network"
    raise NotEvaluated(problem, remedy=f"install {systems}, or use kind")


def _undo_each(hosts: Collection[Host], undo: Callable[[Host], None]) -> None:
    """Raises `EnvironmentFailure` with all failures, after it has tried every host."""

    def failure(host: Host) -> str:
        try:
            undo(host)
        except K8shaError as error:
            return f"{host.name}: {error}"
        return ""

    failures = list(filter(None, parallel_map(failure, hosts, workers=8)))
    if failures:
        raise EnvironmentFailure("; ".join(failures))


class _JournalledFilter:
    """A filter that runs nothing in the cluster. After a SIGKILL, the journal has its rules."""

    def keep_alive(self) -> None:
        pass

    def stop(self) -> None:
        pass


class ProviderFilter(_JournalledFilter):
    """Partitions with the provider, which needs no image."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        self._cluster = cluster
        self._name = nonce("").upper()

    def apply(self, host: Host, rules: Rules) -> None:
        one_way = "ingress" if rules.ingress else "egress"
        direction = "both" if rules.ingress and rules.egress else one_way
        addresses = rules.ingress or rules.egress
        self._cluster.faults.partition(host.node, host.uid, addresses, self._name, direction)

    def remove(self, hosts: Collection[Host]) -> None:
        _undo_each(hosts, lambda host: self._cluster.faults.rejoin(host.node, host.uid, self._name))

    def round_trips(
        self, source: Host, addresses: Sequence[Address], *_: float
    ) -> list[list[float]]:
        reached = self._cluster.faults.reaches(source.node, source.uid, addresses)
        return as_round_trips(addresses, reached)


class BackendFilter(_JournalledFilter):
    """Partitions pods in both directions with an installed chaos engine."""

    def __init__(self, partitioner: Partitioner) -> None:
        self._partitioner = partitioner

    def apply(self, host: Host, rules: Rules) -> None:
        if host.measured:  # a chaos engine can be stuck on a pod that has not started
            self._partitioner.partition(host.pod, rules.ingress)

    def remove(self, hosts: Collection[Host]) -> None:
        _undo_each(hosts, lambda host: self._partitioner.rejoin(host.pod))

    def round_trips(
        self, source: Host, addresses: Sequence[Address], *_: float
    ) -> list[list[float]]:
        return as_round_trips(addresses, self._partitioner.reaches(source.pod, addresses))


class AgentFilter:
    """Delays packets by ``delay`` seconds, or drops the share ``loss``, with an agent on each node. An agent removes
    its rules when it is stopped, or hears nothing from the run."""

    def __init__(self, cluster: ConnectedCluster, delay: float = 0.0, loss: float = 0.0) -> None:
        # The agent's code is slow to import, and a partition does not need it.
        from pytest_k8sha.experiments.calls.agents import Agents

        self.agents = Agents(cluster)
        self._starting = threading.Lock()
        self._fault = {"delay": delay, "loss": loss}

    def keep_alive(self) -> None:
        for node in list(self.agents.sessions):
            self.agents.ask(node, {"pods": {}})

    def apply(self, host: Host, rules: Rules) -> None:
        matches = {
            direction: [(item.ip, item.port if item.only_port else 0) for item in addresses]
            for direction, addresses in rules._asdict().items()
        }
        self._ask(host, packets=self._fault | matches)

    def remove(self, hosts: Collection[Host]) -> None:  # noqa: ARG002 - the rules end with the agents
        self.stop()

    def stop(self) -> None:
        self.agents.stop()

    def round_trips(
        self, source: Host, addresses: Sequence[Address], count: int, timeout: float
    ) -> list[list[float]]:
        pairs = [(address.ip, address.port) for address in addresses]
        measure = {"addresses": pairs, "count": count, "timeout": timeout}
        return list(self._ask(source, measure=measure)["times"])

    def _ask(self, host: Host, **request: object) -> dict[str, Any]:
        with self._starting:
            self.agents.start([host.node])
        return self.agents.ask(host.node, {"uid": host.uid or "node", **request})
