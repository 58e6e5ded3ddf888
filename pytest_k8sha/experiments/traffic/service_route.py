"""An address that this machine can reach, and that the cluster's own routing forwards to the pods of a Service."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.normalize import built_in
from pytest_k8sha.clusters.verbs.pods import pods_of
from pytest_k8sha.clusters.verbs.port_forward import HOST, PortForward
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.errors import ClusterLost, Inconclusive, K8shaError, UsageError, WaitFailed
from pytest_k8sha.core.kubernetes.objects import group_of, is_being_deleted
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.ports import protocol_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.node_ports import (
    address_of,
    entrance,
    leads_to_all,
    node_port_service,
    temporary_service,
)
from pytest_k8sha.experiments.probes.node_tunnel import is_reachable, tunnel_connector
from pytest_k8sha.models.nodes.node_roles import is_control_plane
from pytest_k8sha.models.workloads.inventory import KINDS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

NO_POD = {"k8sha.dev/service": "deleted"}
"""A selector that matches no pod."""


@dataclass(eq=False)
class ServiceRoute:
    """One port of a Service; ``port`` is its number or name, 0 for the first."""

    cluster: ConnectedCluster
    service: Object
    port: int | str
    keeps_affinity: bool = False
    """Whether session affinity may pin the sender to one pod. Otherwise it stands for many users, and reaches all."""
    node: str = ""
    """The node at which requests enter; empty behind a load balancer."""
    problem: str = ""
    """Why the route may have reached other pods than the Service did."""

    def __post_init__(self) -> None:
        self.name: str = self.service["metadata"]["name"]
        self.namespace: str = self.service["metadata"].get("namespace", "")
        self._validate()

        ports = _tcp_ports(self.service)
        matching = [entry for entry in ports if self.port in {0, entry["port"], entry.get("name")}]
        if not matching:
            allowed = [str(entry["port"]) for entry in ports]
            raise UsageError(
                f"service {self.name} has no such TCP port", value=self.port, allowed=allowed
            )

        self.entry = matching[0]

    def _validate(self) -> None:
        """Raises `UsageError` for an object that this route cannot lead to."""
        if built_in(self.service) != "Service":
            group = "" if built_in(self.service) else f".{group_of(self.service)}"
            problem = "the target of traffic must be a Service or a URL"
            remedy = "name the Service in front of it: service/NAME"
            raise UsageError(
                problem, value=f"{self.service['kind'].lower()}{group}/{self.name}", remedy=remedy
            )

        spec = self.service["spec"]
        if not spec.get("selector") or spec.get("clusterIP", "None") == "None":
            remedy = "send it from a pod: cluster.traffic(pytest_k8sha.inside(cluster, URL, expect=TEXT))"
            raise UsageError(
                "traffic needs a Service with a selector and a cluster IP",
                value=self.name,
                remedy=remedy,
            )

    def await_workloads(self) -> None:
        """Waits until each workload behind the Service is rolled out. Raises as `Cluster.wait`."""
        for kind in KINDS:
            for workload in self.cluster.resource("apps/v1", kind).list(self.namespace):
                if covers(
                    self.service["spec"]["selector"],
                    workload["spec"]["template"]["metadata"]["labels"],
                ):
                    self.cluster.wait(workload)

    def await_end_of_rollout(self) -> None:
        """Waits until the old pods are gone. A rollout is reported as complete while they are still terminating, which
        is when requests get lost."""
        with suppress(WaitFailed):  # a rollout that is permanently stuck no longer affects users
            self.await_workloads()
        await_termination(self.cluster, self.namespace)

    @contextmanager
    def opened(self, *, tunnel: bool) -> Iterator[tuple[str, int]]:
        """Yields the address of the Service's load balancer, or else of a node port. Tunnels through the API server if
        the node is unreachable."""
        balancer = address_of(self.cluster, self.service, [], (), self.entry)
        if balancer and not tunnel:
            yield balancer
            return

        node = self._entry_node()
        self.node = node["metadata"]["name"]
        with ExitStack() as stack:
            node_port = stack.enter_context(self.node_port())
            address = self.cluster.provider.dial(
                self.cluster.state, str(entrance([node])), node_port
            )
            if tunnel or not is_reachable(address):
                connect = tunnel_connector(self.cluster, self.node, node_port)
                address = HOST, stack.enter_context(PortForward(connect, timeout=0.0)).port
            yield address

    @property
    def drops_affinity(self) -> bool:
        """Whether the Service would pin the sender to one pod, which the route must prevent."""
        return self.service["spec"].get("sessionAffinity") == "ClientIP" and not self.keeps_affinity

    def node_port(self) -> AbstractContextManager[int]:
        """Yields the Service's own node port if it has one that leads to all its pods, and else that of a copy."""
        if self.entry.get("nodePort") and leads_to_all(self.service) and not self.drops_affinity:
            return nullcontext(self.entry["nodePort"])
        return self._copy()

    def _entry_node(self) -> Object:
        """Returns the node whose node ports are used."""
        nodes = [node for node in self.cluster.resource("v1", "Node").list() if entrance([node])]
        if not nodes:
            raise Inconclusive(f"cluster {self.cluster.name} has no ready node with an address")

        return max(nodes, key=is_control_plane)  # faults spare that node

    def explain_silence(self, *, is_grpc: bool = False) -> str:
        """Returns what to check when the Service does not respond."""
        if not any(map(is_serving, pods_of(self.cluster.client, self.service))):
            return f"no ready pod has the labels of the Service's selector, {self.service['spec']['selector']}"
        if self.cluster.resource("networking.k8s.io/v1", "NetworkPolicy").list(self.namespace):
            return (
                "check the path and the targetPort; if a NetworkPolicy admits only the ingress controller, send the "
                "traffic to that controller's Service with host=…"
            )
        if is_grpc:
            return (
                "the requests used gRPC: check the targetPort of the Service; "
                'pass ca=FILE if the port uses TLS, or protocol="http" if it serves HTTP'
            )
        return "give a path that the service answers, and check the targetPort of the Service"

    @contextmanager
    def _copy(self) -> Iterator[int]:
        """Yields the node port of a copy of the Service, which is kept in sync with the original."""
        name = nonce("k8sha-traffic")
        spec = self._spec(self.service)
        stop = threading.Event()
        with temporary_service(
            self.cluster, name, self.namespace, spec, must_delete=False
        ) as node_port:
            follower = threading.Thread(
                target=self._follow, args=(name, stop), name=name, daemon=True
            )
            follower.start()
            try:
                yield node_port
            finally:
                stop.set()  # the thread ends with its current watch, which nothing needs to wait for

    def _spec(self, service: Object | None) -> Object:
        """Returns the copy's spec. It selects no pods while the Service or its port is missing."""
        entries = (
            [entry for entry in _tcp_ports(service) if entry["port"] == self.entry["port"]]
            if service
            else []
        )
        spec = service["spec"] if service and entries else {}
        routing = {
            "selector": spec.get("selector") or NO_POD,
            "publishNotReadyAddresses": bool(spec.get("publishNotReadyAddresses")),
        }
        original = self.service["spec"] if self.keeps_affinity else {}
        return node_port_service(original | routing, (entries or [self.entry])[0])

    def _follow(self, copy: str, stop: threading.Event) -> None:
        """Copies each change of the Service's selector or target port to ``copy``, until ``stop`` is set."""
        services = self.cluster.resource("v1", "Service")
        current = self._spec(self.service)
        while not stop.is_set():
            spec = current
            try:
                for event in services.watch(
                    self.namespace, fields=f"metadata.name={self.name}", timeout=1.0
                ):
                    service = (
                        next(iter(event.object), None) if event.type == "RELISTED" else event.object
                    )
                    spec = self._spec(None if event.type == "DELETED" else service)
                    if spec != current:
                        fields = {
                            key: spec[key] for key in ("selector", "publishNotReadyAddresses")
                        }
                        fields["ports/0/targetPort"] = spec["ports"][0]["targetPort"]
                        patch = [
                            {"op": "add", "path": f"/spec/{key}", "value": value}
                            for key, value in fields.items()
                        ]
                        services.patch(
                            copy, patch, self.namespace, content_type="application/json-patch+json"
                        )
                        current = spec
            except K8shaError as error:
                # No Service changes while the cluster is down.
                is_down = error.retryable or isinstance(error, ClusterLost)
                if spec != current or not is_down:
                    self.problem = (
                        f"the node port could not follow changes of service {self.name}: {error}"
                    )
                    return
                stop.wait(0.5)


def await_termination(cluster: ConnectedCluster, namespace: str) -> None:
    """Waits until the namespace has no terminating pods. Raises `WaitTimeout` well after the longest grace period."""

    def terminating() -> dict[str, int]:
        pods = cluster.resource("v1", "Pod").list(namespace)
        deleted = [pod["metadata"] for pod in pods if is_being_deleted(pod)]
        if cluster.capabilities.missing(["nodes:real"]):
            # A simulated node leaves a pod with a finalizer as it is, and a copy has no operator to remove one.
            deleted = [meta for meta in deleted if not meta.get("finalizers")]

        periods = {meta["name"]: meta.get("deletionGracePeriodSeconds", 0) for meta in deleted}

        # The kubelet sets the period to 0 when the containers have stopped. A finalizer can keep such a pod forever.
        return {name: seconds for name, seconds in periods.items() if seconds}

    eventually(
        terminating,
        what="the old pods have terminated",
        timeout=READY_TIMEOUT + max(terminating().values(), default=0),
        accept=lambda pods: not pods,
        describe=", ".join,
    )


def _tcp_ports(service: Object) -> list[Object]:
    return [entry for entry in service["spec"].get("ports") or [] if protocol_of(entry) == "TCP"]
