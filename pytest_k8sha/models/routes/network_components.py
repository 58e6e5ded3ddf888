"""The extension points for the replicated components of a network add-on, which its agents on the nodes depend on."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of, name_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving, is_terminated
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(frozen=True, kw_only=True)
class NetworkComponent:
    """A Deployment of a network add-on. ``labels`` are those of its pods, and ``container`` runs its program.

    For example::

        controller = NetworkComponent(
            name="Example controller",
            api_group="net.example.com",
            labels={"app": "example-controller"},
            container="controller",
            scale_remedy="run two replicas, each on its own node",
            loss_remedy="check that the agents reconnect to another replica",
        )
        NetworkAddon("net.example.com", {}, components=(controller,))
    """

    name: str
    api_group: str
    """A cluster that does not serve this group does not have the add-on."""
    labels: Mapping[str, str]
    container: str
    scale_remedy: str
    """How to run more replicas, on separate nodes."""
    loss_remedy: str
    """What to check if the loss of a replica has an effect."""
    min_replicas: int = 2
    leader: Callable[[ConnectedCluster, Sequence[Object]], Object | None] | None = None
    """Returns the one of the pods that does the work, or None at the moment. Not set if all replicas work."""

    @property
    def selector(self) -> str:
        return ",".join(f"{key}={value}" for key, value in self.labels.items())


@dataclass(frozen=True, kw_only=True)
class FlowRelay(NetworkComponent):
    """A component that collects the network flows of all nodes from their agents.

    For example::

        relay = FlowRelay(
            name="Example relay",
            api_group="net.example.com",
            labels={"app": "example-relay"},
            container="relay",
            scale_remedy="run two replicas, each on its own node",
            loss_remedy="check that the new pod can reach the agents",
            peers=connected_nodes,  # returns, for example, {"node-1": True, "node-2": False}
        )
        NetworkAddon("net.example.com", {}, flow_relay=relay)
    """

    peers: Callable[[ConnectedCluster, Object], Mapping[str, bool]]
    """Returns for each node with a ready agent whether a pod of the relay is connected to it. Raises `K8shaError` if
    that cannot be read."""


NETWORK_COMPONENTS: ExtensionPoint[NetworkComponent] = ExtensionPoint(
    "NetworkAddon.components", NetworkComponent
)
FLOW_RELAYS: ExtensionPoint[FlowRelay] = ExtensionPoint("NetworkAddon.flow_relay", FlowRelay)


@dataclass(frozen=True)
class Replicas:
    """The pods of a component in one namespace, sorted by name."""

    component: NetworkComponent
    namespace: str
    pods: Sequence[Object]

    @property
    def ready(self) -> list[Object]:
        return [pod for pod in self.pods if is_serving(pod)]

    def __str__(self) -> str:
        return f"{self.component.name} in {self.namespace}"


def installed(cluster: ConnectedCluster, components: Iterable[NetworkComponent]) -> list[Replicas]:
    """Returns the replicas of each component that the cluster runs. Raises `NotEvaluated` if it runs none."""
    candidates = served(cluster, components)
    running = [each for component in candidates for each in replicas_of(cluster, component)]
    names = " or ".join(component.name for component in candidates)
    require(running, names or "known network add-on")
    return running


def served(
    cluster: ConnectedCluster, components: Iterable[NetworkComponent]
) -> list[NetworkComponent]:
    """Returns the components whose add-on is on the cluster. A system may list one for each of its API groups."""
    groups = {kind.group for kind in cluster.client.discovery.preferred}
    by_name = {
        component.name: component for component in components if component.api_group in groups
    }
    return list(by_name.values())


def replicas_of(cluster: ConnectedCluster, component: NetworkComponent) -> list[Replicas]:
    """Returns the installations of a component, including those whose Deployment has no pods."""
    pods: dict[str, list[Object]] = {}
    for deployment in cluster.resource("apps/v1", "Deployment").list():
        if _is_component(component, deployment["spec"]["template"]):
            pods[deployment["metadata"]["namespace"]] = []

    for pod in sorted(cluster.resource("v1", "Pod").list(labels=component.selector), key=name_of):
        if _is_component(component, pod) and not (is_terminated(pod) or is_being_deleted(pod)):
            pods.setdefault(pod["metadata"]["namespace"], []).append(pod)

    return [Replicas(component, namespace, pods[namespace]) for namespace in sorted(pods)]


def _is_component(component: NetworkComponent, pod: Object) -> bool:
    containers = {container["name"] for container in pod["spec"]["containers"]}
    return component.labels.items() <= labels_of(pod).items() and component.container in containers
