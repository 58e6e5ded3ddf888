"""Probes connections from and to pods in the first moments after they start.

A client pod runs only agnhost's ``connect``, so its first packet leaves tens of milliseconds after its network is set
up. A server pod listens as early as it can, and is probed as soon as the API reports its address.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from itertools import product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.network_isolation.convergence import TICK, answered
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.kube.streaming.forward import LANES
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import RequestError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_status import (
    container_states,
    container_statuses,
    is_terminated,
)
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.experiments.connections.probing.agnhost import Agent, Lane
from pytest_k8sha.experiments.connections.probing.dial import Server, echo, new_nonce
from pytest_k8sha.experiments.connections.probing.probe_pods import (
    CONTROL,
    ProbePods,
    container_of,
    image_of,
    pod_with,
)
from pytest_k8sha.models.network.endpoints import Pod

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

DEADLINE = 240.0
"""Seconds for a short-lived pod to run and exit."""

CONNECT_TIMEOUT = 2
"""Seconds for one connection attempt: the first packet and one retransmission."""

PROBES = 40
"""The number of probes, one every `TICK`, sent after a new pod's server is up. Earlier probes cannot succeed."""

Pairs = Sequence[tuple[str, str]]
"""Pairs of client and server namespaces. The new pods are on one of the two sides."""

Tries = dict[str, tuple[Pod, str, str]]
"""By container of a new client pod: its target, its protocol, and the nonce that it sends."""


@dataclass(frozen=True)
class Attempt:
    """One connection attempt from or to a new pod. Its positive control must have the same ``connection``.
    ``through`` is None if the pod never tried to connect."""

    subject: str
    connection: tuple[str, ...]
    through: bool | None
    detail: str
    name: str = ""
    """Identifies the finding from run to run."""
    namespace: str = ""
    """The namespace of the target."""


def probe_egress_at_start(
    cluster: ConnectedCluster,
    probes: ProbePods,
    pairs: Pairs,
    labels: Mapping[str, str],
    delays: Mapping[str, int],
    *,
    repeats: int,
) -> list[Attempt]:
    """Starts the client pods, waits until they exit, and reads the result of each connection from their exit codes and
    the servers' logs."""
    image = image_of(cluster)
    manifests = []
    clients: list[tuple[str, str, Tries]] = []
    began = clock.now()
    for namespace, other in pairs:
        pod_labels = {**own_labels(probes, namespace), **labels}
        delay = delays.get(namespace, 0)
        for node, _ in product(probes.nodes, range(repeats)):
            name = nonce("first")
            body, tries = _client_pod(name, pod_labels, node.node, image, probes.pods[other], delay)
            body["metadata"]["namespace"] = namespace
            manifests.append(body)
            clients.append((f"{namespace}/{name}", node.node, tries))

    servers = []
    for namespace in {other for _, other in pairs}:
        servers += [Server(pod, f"p{CONTROL}") for pod in probes.pods[namespace]]

    with helper_pods.created(cluster, manifests) as pods:
        goal = "the new pods have tried to connect"
        ended = helper_pods.wait_for(
            cluster, pods, what=goal, timeout=DEADLINE, until=is_terminated, interval=0.3
        )
        arrived, unread = probes.prober().logs(servers, began)

    attempts = []
    for client, pod in zip(clients, ended, strict=True):
        attempts += _attempts(*client, pod, arrived, unread)
    return attempts


def _client_pod(
    name: str, labels: Mapping[str, str], node: str, image: str, targets: Sequence[Pod], delay: int
) -> tuple[dict[str, Any], Tries]:
    """Builds a pod with one container for each connection that it tries."""
    tries: Tries = {}
    containers = []
    for number, target in enumerate(targets[:2]):
        where = join_host_port(target.ip, CONTROL)
        for protocol in ("TCP", "UDP"):
            token = new_nonce()
            container = f"{protocol.lower()}-{number}"
            tries[container] = (target, protocol, token)
            options = [
                f"--protocol={protocol.lower()}",
                f"--timeout={CONNECT_TIMEOUT}s",
                f"--udp-data=echo {token}",
            ]
            containers.append(_container(container, image, ["connect", where, *options]))

    return _pod(name, labels, node, containers, image, delay), tries


def _attempts(
    name: str,
    node: str,
    tries: Tries,
    pod: Mapping[str, Any],
    arrived: Mapping[str, tuple[str, str]],
    unread: Mapping[str, str],
) -> list[Attempt]:
    """Returns the result of each container of a client pod that has ended. ``arrived`` has the nonces that the
    servers logged, and ``unread`` the servers whose log could not be read."""
    # The positive control of one namespace proves nothing about the pods of another.
    namespace, _, _ = name.partition("/")
    source = f"{namespace} on {node}"

    attempts = []
    states = {status["name"]: status.get("state", {}) for status in container_statuses(pod)}
    for container, (target, protocol, token) in tries.items():
        ended = states.get(container, {}).get("terminated") or {}
        detail = str(ended.get("message") or "").strip()
        through: bool | None = None
        if token in arrived:
            through = True
            detail = f"{target} logged its nonce"
        elif ended.get("exitCode") == 0:
            through = True
            detail = "the connection was established"
        elif str(target) in unread:
            detail = f"the log of {target} cannot be read: {unread[str(target)]}"
        elif detail.startswith("TIMEOUT"):
            through = False

        subject = f"new pod {name} on {node} → {target}, {protocol}"
        connection = (source, str(target), protocol)
        identity = f"{source} → {target}, {protocol}"
        detail = detail or f"exited with code {ended.get('exitCode')}"
        attempts.append(
            Attempt(subject, connection, through, detail, identity, target.namespace.name)
        )
    return attempts


def probe_ingress_at_start(
    cluster: ConnectedCluster,
    probes: ProbePods,
    pairs: Pairs,
    labels: Mapping[str, str],
    delays: Mapping[str, int],
) -> list[Attempt]:
    """Starts a new server on each node for each target namespace. The client probes are ready beforehand."""
    sources: dict[str, list[Pod]] = {}
    for client, target in pairs:
        sources.setdefault(target, []).extend(probes.pods[client][:2])

    def probe(where: tuple[str, str]) -> list[Attempt]:
        target, _ = where
        pod_labels = {**own_labels(probes, target), **labels}
        return _probe_new_server(cluster, probes, where, sources[target], pod_labels, delays)

    nodes = [address.node for address in probes.nodes]
    servers = list(product(sources, nodes))
    attempts = []
    for of_server in parallel_map(probe, servers, workers=max(1, len(servers))):
        attempts += of_server
    return attempts


def _probe_new_server(
    cluster: ConnectedCluster,
    probes: ProbePods,
    where: tuple[str, str],
    sources: Sequence[Pod],
    labels: Mapping[str, str],
    delays: Mapping[str, int],
) -> list[Attempt]:
    """Starts a server in the namespace and on the node of ``where``, and probes it from each source."""
    namespace, node = where
    name = nonce("first")
    image = image_of(cluster)
    delay = delays.get(namespace, 0)
    args = ["netexec", f"--http-port={CONTROL}", f"--udp-port={CONTROL}"]
    manifest = _pod(name, labels, node, [_container("main", image, args)], image, delay)

    def has_address(pod: Mapping[str, Any]) -> bool:
        if delay and not container_states(pod, "running"):
            return False  # the init container is still waiting
        return bool(value_at(pod, "status.podIP"))

    with helper_pods.created(cluster, [manifest], namespace) as pods:
        try:
            (pod,) = helper_pods.wait_for(
                cluster,
                pods,
                what=f"the address of {name}",
                timeout=DEADLINE,
                until=has_address,
                interval=TICK,
                growth=1,
            )
            announced = clock.now()
            server = Pod(name, probes.namespaces[namespace], pod["status"]["podIP"], node=node)
            sent = _probe_from_each(cluster, sources, server)
            arrived, unread = probes.prober().logs([Server(server, "main")], announced)
        except (RequestError, WaitTimeout) as error:
            unknown = []
            for source in sources:
                subject = f"{source} → new pod {namespace}/{name} on {node}"
                connection = (str(source), namespace, node)
                unknown.append(Attempt(subject, connection, None, str(error), namespace=namespace))
            return unknown

    attempts = []
    for source, by_protocol in zip(sources, sent, strict=True):
        for protocol, requests in by_protocol.items():
            through, detail = _first_connection(requests, arrived, unread, announced)
            attempt = Attempt(
                subject=f"{source} → new pod {server} on {node}, {protocol}",
                connection=(str(source), namespace, node, protocol),
                through=through,
                detail=detail,
                name=f"{source} → {namespace} on {node}, {protocol}",
                namespace=namespace,
            )
            attempts.append(attempt)
    return attempts


def _probe_from_each(
    cluster: ConnectedCluster, sources: Sequence[Pod], server: Pod
) -> list[dict[str, list[tuple[str, Lane]]]]:
    """Probes a new server from all sources at once. Returns the result of `_probe_until_ready` for each."""
    agents = [Agent(cluster.client, source, CONTROL) for source in sources]
    with ThreadPoolExecutor(len(sources) + 1) as pool:
        ready = pool.submit(_await_server, Agent(cluster.client, server, CONTROL))
        return list(pool.map(lambda agent: _probe_until_ready(agent, server.ip, ready), agents))


def _await_server(agent: Agent) -> float:
    """Waits until the new pod's server responds over a path that no policy blocks, and returns that time."""
    eventually(
        lambda: agent.get("/hostname", timeout=5.0), what="the new pod responds", timeout=DEADLINE
    )
    return clock.now()


def _probe_until_ready(
    agent: Agent, ip: str, serves: Future[float]
) -> dict[str, list[tuple[str, Lane]]]:
    """Probes every `TICK`, alternating UDP and TCP, until `PROBES` were sent after the server came up. Returns each
    probe with its nonce."""
    sent: dict[str, list[tuple[str, Lane]]] = {"UDP": [], "TCP": []}

    def enough() -> bool:
        lanes = [lane for probes in sent.values() for _, lane in probes]
        return serves.done() and sum(lane.sent > serves.result() for lane in lanes) >= PROBES

    while not enough():
        with agent.line(LANES) as line:
            began = clock.now()
            while line.room and not enough():
                due = began + (LANES - line.room) * TICK
                line.listen_until(due)
                token = new_nonce()
                protocol = "TCP" if line.room % 2 else "UDP"
                sent[protocol].append((token, line.send(echo(ip, CONTROL, protocol, token))))
            line.listen(CONNECT_TIMEOUT)
    return sent


def _first_connection(
    probes: Sequence[tuple[str, Lane]],
    arrived: Mapping[str, object],
    unread: Mapping[str, str],
    announced: float,
) -> tuple[bool | None, str]:
    """Returns whether any probe arrived, and the detail for the report."""
    through = [lane for token, lane in probes if token in arrived or answered(lane)]
    if through:
        delay = min(lane.sent for lane in through) - announced
        return (
            True,
            f"{len(through)} of {len(probes)} probes, the first {delay:.2f} s after its address was known",
        )

    lost = [lane.problem for _, lane in probes if lane.problem]
    if unread or lost or not probes:
        return None, next(iter([*unread.values(), *lost]), "nothing was sent")

    _, first_probe = probes[0]
    delay = first_probe.sent - announced
    return False, f"{len(probes)} probes, from {delay:.2f} s after its address was known"


def own_labels(probes: ProbePods, namespace: str) -> dict[str, str]:
    """The labels that the tenant's pods carry, without those of the probes."""
    labels = probes.pods[namespace][0].labels
    return {key: value for key, value in labels.items() if not key.startswith("k8sha.dev/")}


def _container(name: str, image: str, args: list[str]) -> dict[str, Any]:
    requests = {"cpu": "20m", "memory": "16Mi"}
    container = container_of(name, image, args, requests, {"cpu": "200m", "memory": "64Mi"})
    # The last output of a failed attempt, such as TIMEOUT, then appears in the pod's status.
    return {**container, "terminationMessagePolicy": "FallbackToLogsOnError"}


def _pod(
    name: str,
    labels: Mapping[str, str],
    node: str,
    containers: list[dict[str, Any]],
    image: str,
    delay: int,
) -> dict[str, Any]:
    """Builds a pod that never restarts. With ``delay``, an init container waits that many seconds."""
    # agnhost's logs-generator serves as a sleep.
    waiting = ["logs-generator", "--log-lines-total=2", f"--run-duration={delay}s"]
    first = [_container("wait", image, waiting)] if delay else []
    return pod_with(containers, name, labels, node, restartPolicy="Never", initContainers=first)
