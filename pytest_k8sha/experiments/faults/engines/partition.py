"""Network partitions: pods lose their connections to other pods, to the API server, or to both.

All other traffic continues, so clients still reach the pods. That is how a split brain happens.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, cast

from pytest_k8sha.clusters.providers.base import Address, SupportsPartitions
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.endpoints import endpoints_in
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.ports import tcp_ports
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.kubernetes.well_known_labels import SERVICE_NAME
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.engine import (
    Candidates,
    Observation,
    PartitionBackend,
    Partitioner,
    Plan,
    Target,
)
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.network.other_side import OtherSide
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

CAPABILITY = "faults:partitions"


PARTITION_BACKENDS: ExtensionPoint[PartitionBackend] = ExtensionPoint(
    "ManifestEngine.partition_backend", PartitionBackend
)


class _ProviderPartitioner:
    """A `Partitioner` that uses the cluster's provider, which identifies a pod by its node and its UID."""

    def __init__(self, faults: SupportsPartitions) -> None:
        self._faults = faults

    def partition(self, pod: Object, addresses: Sequence[Address]) -> None:
        self._faults.partition(pod["spec"]["nodeName"], pod["metadata"]["uid"], addresses)

    def reaches(self, pod: Object, addresses: Sequence[Address]) -> list[Address]:
        return self._faults.reaches(pod["spec"]["nodeName"], pod["metadata"]["uid"], addresses)

    def rejoin(self, pod: Object) -> None:
        self._faults.rejoin(pod["spec"]["nodeName"], pod["metadata"]["uid"])


def provider_partitions(cluster: ConnectedCluster) -> SupportsPartitions:
    """Returns the provider's journalled partitions. Raises `NotEvaluated` if it has none."""
    if cluster.capabilities.missing([CAPABILITY]):
        raise NotEvaluated(
            f"the provider of cluster {cluster.name} cannot partition the network", allowed=["kind"]
        )
    return cast("SupportsPartitions", cluster.faults)


def partitioner_of(cluster: ConnectedCluster) -> Partitioner:
    """Returns the provider's partitioner, or that of an installed system. Raises `NotEvaluated` without one."""
    if not cluster.capabilities.missing([CAPABILITY]):
        return _ProviderPartitioner(provider_partitions(cluster))

    for backend in PARTITION_BACKENDS:
        partitioner = backend.create(cluster)
        if partitioner:
            return partitioner

    systems = " or ".join(backend.name for backend in PARTITION_BACKENDS) or "a chaos engine"
    problem = f"nothing on cluster {cluster.name} can partition the network"
    raise NotEvaluated(problem, remedy=f"install {systems}, or use kind")


def api_endpoints(cluster: ConnectedCluster) -> list[Address]:
    """Returns the addresses behind the Service ``kubernetes``."""
    slices = cluster.resource("discovery.k8s.io/v1", "EndpointSlice")
    addresses = []
    for item in slices.list("default", labels=f"{SERVICE_NAME}=kubernetes"):
        ips = [ip for endpoint in endpoints_in([item]) for ip in endpoint["addresses"]]
        for port in item.get("ports") or []:
            addresses += [Address(ip, port["port"], only_port=True) for ip in ips]
    return addresses


class PartitionEngine:
    """Runs the action ``partition`` on pods (see `pytest_k8sha.experiments.faults.engine`). The targets also lose their
    connections to the pods ``remote``, which get no fault themselves."""

    name = "partition"

    def __init__(
        self,
        cluster: ConnectedCluster,
        partitioner: Partitioner | None = None,
        remote: Sequence[Object] = (),
    ) -> None:
        self._remote = [address for pod in remote for address in _pod_addresses(pod)]
        self._cluster = cluster
        self._pods_engine = PodsEngine(cluster)
        self._partitioner = partitioner or partitioner_of(cluster)
        self._cuts: list[tuple[Object, list[Address]]] = []
        """Each partitioned target, with the addresses that it reached before."""

    def resolve(self, order: ExperimentSpec) -> Candidates:
        candidates = self._pods_engine.resolve(order)
        other = _other_side(order)
        peers = tuple(preflight.pod_target(pod) for pod in self._peers(other))
        if other.pods and not set(peers) - set(candidates.targets):
            return replace(
                candidates, targets=(), instead="`from.pods` matches no other running pod"
            )

        return replace(candidates, beside=peers)

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        return self._pods_engine.risks(order, chosen)

    def steady(self, order: ExperimentSpec) -> Observation:
        return self._pods_engine.steady(order)

    def inject(self, plan: Plan) -> None:
        """Records what each target reaches on the other side, and then blocks that side."""
        other = _other_side(plan.order)
        pods = self._cluster.resource("v1", "Pod")
        targets = [pods.get(target.name, target.namespace) for target in plan.targets]
        uids = {target.uid for target in plan.targets}
        peers = [pod for pod in self._peers(other) if pod["metadata"]["uid"] not in uids]
        _reject_host_network([*targets, *peers])

        addresses = [address for pod in peers for address in _pod_addresses(pod)]
        api = self._api_addresses() if other.api_server else []
        cuts = self._measure_baseline(targets, [*addresses, *api])

        other_side = [*addresses, *self._remote, *self._service_addresses(peers), *api]
        blocked = list(dict.fromkeys(other_side))
        for pod, reached in cuts:
            # It is recorded first, so that `recover` also undoes a partition that failed halfway.
            self._cuts.append((pod, reached))
            self._partitioner.partition(pod, blocked)

    def _measure_baseline(
        self, targets: Sequence[Object], addresses: Sequence[Address]
    ) -> list[tuple[Object, list[Address]]]:
        """Returns each target with the addresses that it reaches. Raises `Inconclusive` if one reaches none."""
        baseline = [(pod, self._partitioner.reaches(pod, addresses)) for pod in targets]
        for pod, reached in baseline:
            if not reached:
                raise Inconclusive(
                    f"{preflight.pod_target(pod)} cannot reach the other side even without a partition, so the "
                    "effect of one cannot be measured",
                    value=", ".join(map(str, addresses)),
                )
        return baseline

    def observe(self, plan: Plan) -> Observation:  # noqa: ARG002 - part of the Protocol
        def observe(pod: Object, before: list[Address]) -> Observation:
            target = preflight.pod_target(pod)
            current = self._cluster.resource("v1", "Pod").find(target.name, target.namespace)
            if current is None or current["metadata"]["uid"] != target.uid:
                return Observation(holds=False, seen=f"{target} was deleted")

            reached = self._partitioner.reaches(pod, before)
            if reached:
                return Observation(
                    holds=False, seen=f"{target} still reaches {', '.join(map(str, reached))}"
                )

            return Observation(
                holds=True, seen=f"{target} no longer reaches {', '.join(map(str, before))}"
            )

        return Observation.all_of(parallel_map(lambda cut: observe(*cut), self._cuts, workers=8))

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return True

    def recover(self, plan: Plan) -> None:
        pods = {pod["metadata"]["uid"]: pod for pod, _ in self._cuts}
        partitioned = replace(
            plan, targets=tuple(target for target in plan.targets if target.uid in pods)
        )
        partitioned.undo_each(lambda target: self._partitioner.rejoin(pods[target.uid]))
        self._cuts = []

    def _peers(self, other: OtherSide) -> list[Object]:
        """Returns the running pods that ``from.pods`` matches. They may include targets."""
        if other.pods is None:
            return []
        pods = [
            pod
            for name in other.pods.namespaces
            for pod in self._cluster.resource("v1", "Pod").list(name)
        ]
        return preflight.fitting_pods(pods, other.pods)

    def _api_addresses(self) -> list[Address]:
        """Returns the addresses at which a pod reaches the API server: those of its Service, and the endpoints."""
        service = self._cluster.resource("v1", "Service").get("kubernetes", "default")["spec"]
        ports = [port["port"] for port in service["ports"]]
        virtual = [
            Address(ip, port, only_port=True) for ip in service["clusterIPs"] for port in ports
        ]
        return [*virtual, *api_endpoints(self._cluster)]

    def _service_addresses(self, peers: Sequence[Object]) -> list[Address]:
        """Returns the cluster IPs that lead to the peers. Inside the pod, their packets carry these addresses."""
        by_namespace = grouped((pod["metadata"]["namespace"], pod) for pod in peers)
        addresses = []
        for namespace in sorted(by_namespace):
            for service in self._cluster.resource("v1", "Service").list(namespace):
                selector = service["spec"].get("selector")
                if any(covers(selector, labels_of(pod)) for pod in by_namespace[namespace]):
                    addresses += [Address(ip, 0) for ip in _cluster_ips(service)]
        return addresses


def _cluster_ips(service: Object) -> list[str]:
    """Returns the cluster IPs of a Service. A headless one has none."""
    return [ip for ip in service["spec"].get("clusterIPs") or [] if ip != "None"]


def _reject_host_network(pods: Sequence[Object]) -> None:
    for pod in pods:
        if pod["spec"].get("hostNetwork"):
            raise Inconclusive(
                f"{preflight.pod_target(pod)} uses its node's network, so it cannot be partitioned"
            )


def _pod_addresses(pod: Object) -> list[Address]:
    """Returns the IPs of a pod, each with the port at which the effect is measured."""
    port = _first_tcp_port(pod)
    return [Address(entry["ip"], port) for entry in pod["status"].get("podIPs") or []]


def _first_tcp_port(pod: Object) -> int:
    """Returns the first TCP port that a pod declares, or else 9. A refusal from a closed port shows connectivity
    too."""
    return next(iter(tcp_ports(pod["spec"]["containers"])), 9)


def _other_side(order: ExperimentSpec) -> OtherSide:
    if order.spec.other_side is None:
        raise UsageError(f"{order.name}: a partition of pods needs the block `from`")
    return order.spec.other_side
