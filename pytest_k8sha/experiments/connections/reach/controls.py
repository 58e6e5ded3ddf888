"""The positive controls of `can_reach`. Each raises `Inconclusive` if the connections would prove nothing."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.connections.reach import sources
from pytest_k8sha.experiments.connections.reach.targets import EVALUATION
from pytest_k8sha.models.network.cluster_view import declared_ports
from pytest_k8sha.models.network.connectivity_matrix import ConnectionOutcome
from pytest_k8sha.models.network.endpoints import TCP, Address, Namespace, Pod
from pytest_k8sha.models.workloads import ports as pod_ports

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.connections.reach.attempts import ConnectionAttempt
    from pytest_k8sha.experiments.connections.reach.targets import Destination, ReadyPods
    from pytest_k8sha.models.network.rules import Rules

DISCARD = 9
"""A port on which nothing listens."""


def require_sending(
    cluster: ConnectedCluster, rules: Rules, sender: sources.Sender, retry_timeout: float
) -> None:
    """Waits until the sender connects to something that the policies allow."""
    peers = list(_allowed_peers(cluster, rules, sender.pod))
    working = {ConnectionOutcome.OPEN}
    if not peers:
        # The policies leave it nobody to call. Its own address still shows that the probe and its interface work.
        peers = [(sender.pod.ip, DISCARD)]
        working.add(ConnectionOutcome.REFUSED)

    failures = {}

    def connects() -> bool:
        for ip, port in peers:
            result = sender.connect(ip, port)
            if result.outcome in working:
                return True
            failures[ip] = f"{join_host_port(ip, port)} ({result.detail})"
        return False

    if not wait_at_most(connects, timeout=retry_timeout):
        raise Inconclusive(
            f"{sender.name} cannot connect even where the policies allow it, so a blocked connection "
            f"would prove nothing; tried {', '.join(failures.values())}",
            remedy=f"check the network plugin on node {sender.pod.node}",
        )


def _allowed_peers(
    cluster: ConnectedCluster, rules: Rules, source: Pod
) -> Iterator[tuple[str, int]]:
    """Yields a DNS server, a pod of the source's namespace and the API server, as far as the policies allow them."""
    evaluator = rules.evaluator()
    for namespace, selector in (("kube-system", "k8s-app=kube-dns"), (source.namespace.name, None)):
        for pod, port in _servers(cluster, namespace, selector):
            if not pod.same(source) and evaluator.evaluate(source, pod, TCP, port):
                yield pod.ip, port
                break

    api = cluster.resource("v1", "Service").get("kubernetes", "default")["spec"]
    api_port = api["ports"][0]
    if evaluator.evaluate(source, Address(api["clusterIP"]), TCP, api_port["targetPort"]):
        yield api["clusterIP"], api_port["port"]


def _servers(
    cluster: ConnectedCluster, name: str, selector: str | None
) -> Iterator[tuple[Pod, int]]:
    """Yields each declared TCP port of the ready pods of a namespace."""
    namespace = Namespace.of(cluster.snapshot.namespace(name))
    for obj in filter(is_serving, cluster.resource("v1", "Pod").list(name, labels=selector)):
        for protocol, port in sorted(declared_ports(obj)):
            if protocol == TCP:
                yield Pod.of(obj, namespace), port


def require_answering(
    cluster: ConnectedCluster, target: ReadyPods, destinations: Sequence[Destination]
) -> None:
    """Requires that the target's pods are still ready, and that each of its ports accepts somebody's connections."""
    for obj in target.objects:
        current = helper_pods.surviving(cluster, obj)
        if current is None or not is_serving(current):
            raise Inconclusive(
                f"pod {name_of(obj)} of {target} stopped being ready while the connections were tried",
                remedy="wait for the rollout with cluster.wait, or find out why the pod fails",
            )

    tcp = [each for each in destinations if each.protocol == TCP]
    primary = [each for each in tcp if each.is_primary] or tcp
    pods_by_port = {port: pod for each in primary for pod, port in each.backends}
    answered = {port for obj in target.objects for port in _readiness_ports(obj)}
    for port, pod in pods_by_port.items():
        if port not in answered:
            _require_listening(cluster, pod, port)


def _readiness_ports(pod: Object) -> set[int]:
    """Returns the ports at which a ready pod answers its kubelet, which no policy blocks."""
    keys = ("ports", "readinessProbe")
    containers = all_containers(pod.get("spec") or {})
    return pod_ports.probed({key: each.get(key) for key in keys} for each in containers)


def _require_listening(cluster: ConnectedCluster, pod: Pod, port: int) -> None:
    """Connects to the pod's address from inside it, which no policy blocks."""
    if not sources.may_enter(cluster, pod.namespace.name):
        raise Inconclusive(
            f"no connection was made, but nothing shows that pod {pod} listens on port {port}",
            remedy="select the port of its readinessProbe with port=…",
        )

    result = sources.inside(cluster, pod).connect(pod.ip, port)
    if not result.outcome.through:
        raise Inconclusive(
            f"pod {pod} does not answer on port {port}, even from inside the pod ({result.detail}), "
            "so a failed connection proves nothing",
            remedy="check the targetPort and the address that the server listens on, or select another port=…",
        )


def require_no_proxy(attempt: ConnectionAttempt) -> None:
    """Requires that an open connection was accepted by the target itself."""
    pod, port = attempt.destination.backends[0]
    if port != DISCARD and attempt.sender.connect(pod.ip, DISCARD).outcome.through:
        raise Inconclusive(
            f"a proxy, such as that of a service mesh, accepts the connections of {attempt.sender.name} "
            f"to every port of pod {pod}, so an open port proves nothing",
            remedy=f"evaluate the policies of the mesh with {EVALUATION}",
        )
