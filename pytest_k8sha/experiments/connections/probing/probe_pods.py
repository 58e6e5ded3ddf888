"""The targets of a network survey: probe pods on every node, a Service for each, and other reachable endpoints."""

from __future__ import annotations

import secrets
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.errors import NotEvaluated, RequestError, WaitTimeout
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import taints
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.node_status import is_schedulable
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.connections.probing.agnhost import Agent, dial, dialled
from pytest_k8sha.experiments.connections.probing.dial import ConnectivityProber, Server
from pytest_k8sha.models.network.endpoints import SCTP, TCP, UDP, Address, Namespace, Pod, Service

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

DEFAULT_IMAGE = "registry.k8s.io/e2e-test-images/agnhost:2.63.0"
"""The agnhost of Kubernetes 1.36."""

LABEL = "k8sha.dev/probe"
CONTROL = 8080
"""The port on which the agent of a probe pod takes requests."""
PORTS = (8080, 8081)
SCTP_PORT = 8082
MIN_PROBES = 2
"""The minimum number of probes in a namespace. A single one would have no peer in its own namespace."""
HOST_PORTS = range(18000, 19998, 2)
"""The range for the two ports of hostNetwork probes. They are chosen at random, because surveys share nodes."""
START_DEADLINE = 240.0
"""Seconds for all probe pods to be ready."""
ANSWERS = 60.0
"""Seconds for a server to answer its first request. Its pod is ready as soon as the process starts."""


@dataclass(frozen=True)
class Site:
    """A namespace for probe pods. By default each node gets one (a single node gets two), with ``labels``. With
    ``each``, one pod per entry gets those extra labels, spread over the nodes. They serve `PORTS` and ``ports``."""

    namespace: str
    labels: Mapping[str, str] = field(default_factory=dict)
    each: Sequence[Mapping[str, str]] = ()
    services: bool = True
    node_ports: bool = False
    ports: tuple[int, ...] = ()

    @property
    def served(self) -> tuple[int, ...]:
        return tuple(dict.fromkeys((*PORTS, *self.ports)))


def image_of(cluster: ConnectedCluster) -> str:
    """The probe image: ``K8SHA_PROBE_IMAGE``, else the provider's option ``probe-image``, else the published one."""
    options = cluster.state.options
    image = options.get("probe_image") or options.get("probe-image")
    return Settings.from_environment().probe_image or str(image or DEFAULT_IMAGE)


def ensure_image(cluster: ConnectedCluster) -> str:
    """Returns the probe image once every node has it. Raises `NotEvaluated`, naming the image, if it is unavailable."""
    image = image_of(cluster)
    ensure = getattr(cluster.provider, "ensure_image", None)
    if ensure:
        ensure(cluster.state, image)
    return image


def usable_nodes(cluster: ConnectedCluster) -> list[Address]:
    """The nodes that ordinary pods can run on: ready, schedulable, without a hard taint."""
    nodes = []
    for node in cluster.resource("v1", "Node").list():
        if is_schedulable(node) and taints.admits(node, tolerations=()):
            nodes.append(address_of(node))

    return sorted(nodes, key=lambda a: a.node)


def usable_node_names(cluster: ConnectedCluster) -> list[str]:
    """Returns the names of the `usable_nodes`. Raises `NotEvaluated` if there is none."""
    return [address.node for address in _require_nodes(cluster, usable_nodes(cluster))]


def _require_nodes(cluster: ConnectedCluster, nodes: Sequence[Address]) -> list[Address]:
    if not nodes:
        raise NotEvaluated(f"cluster {cluster.name} has no node that an ordinary pod can run on")
    return list(nodes)


def address_of(node: Mapping[str, Any]) -> Address:
    """Returns the first InternalIP of a node."""
    name = name_of(node)
    addresses = node.get("status", {}).get("addresses") or []
    ip = next((a["address"] for a in addresses if a["type"] == "InternalIP"), "")
    return Address(ip, f"node {name}", name)


@dataclass
class ProbePods:
    """Ready probe pods. ``pods`` is keyed by namespace. ``host`` lists the hostNetwork pods, which represent
    destinations outside the cluster."""

    cluster: ConnectedCluster
    mark: str
    nodes: list[Address]
    namespaces: dict[str, Namespace]
    pods: dict[str, list[Pod]]
    services: dict[str, list[Service]]
    host: list[Pod] = field(default_factory=list)
    served: dict[str, tuple[int, ...]] = field(default_factory=dict)
    """The ports that the probes of a namespace serve."""
    outer: tuple[int, ...] = ()
    """The ports that the hostNetwork probes serve."""
    sctp: list[Pod] = field(default_factory=list)
    """SCTP servers, one per namespace and node, if the kernels support SCTP."""

    @property
    def every(self) -> list[Pod]:
        """The probe pods of all namespaces, without the hostNetwork pods and the SCTP servers."""
        return [pod for pods in self.pods.values() for pod in pods]

    def servers(self) -> list[Server]:
        """Returns the containers that log the nonces which they receive."""
        servers = []
        for pod in self.every:
            servers += [Server(pod, f"p{port}") for port in self.served[pod.namespace.name]]
        for pod in self.host:
            servers += [Server(pod, f"p{port}") for port in self.outer]
        return servers + [Server(pod, "sctp") for pod in self.sctp]

    def prober(self) -> ConnectivityProber:
        """Returns a prober that sends from these pods, and reads their logs."""
        return ConnectivityProber(self.cluster.client, self.servers(), control=CONTROL)

    def before(self, pod: Pod) -> tuple[Service, ...]:
        """The services in front of a pod."""
        services = self.services.get(pod.namespace.name, [])
        return tuple(s for s in services if covers(s.selector, pod.labels))

    def clear(self) -> None:
        """Deletes the pods and Services immediately, ignoring those that no longer exist."""
        pods = [*self.every, *self.host, *self.sctp]
        helper_pods.delete(
            self.cluster, (helper_pods.reference(pod.name, pod.namespace.name) for pod in pods)
        )
        for service in (service for services in self.services.values() for service in services):
            self.cluster.resource("v1", "Service").delete(
                service.name, service.namespace, missing_ok=True
            )


def prepare(
    cluster: ConnectedCluster,
    sites: Sequence[Site],
    *,
    host_site: str = "",
    host_ports: Sequence[int] = (),
    nodes: Sequence[Address] | None = None,
) -> ProbePods:
    """Creates probe pods in each site and waits until all are ready. ``host_site`` is a namespace that allows
    hostNetwork pods; each node gets one, which serves two random ports and ``host_ports``. ``nodes`` defaults to all
    usable nodes.

    Raises `NotEvaluated`, naming the image, if it cannot start, and `ApiError` if a pod is denied.
    """
    image = ensure_image(cluster)
    if nodes is None:
        nodes = usable_nodes(cluster)
    nodes = _require_nodes(cluster, nodes)

    mark = nonce("probe")
    pod_api = cluster.resource("v1", "Pod")
    service_api = cluster.resource("v1", "Service")
    counts: Counter[str] = Counter()  # of the pods in each namespace
    services: dict[str, list[Service]] = {}
    for site in sites:
        own_labels = site.each or [{}] * max(MIN_PROBES, len(nodes))
        for number, pod_labels in enumerate(own_labels):
            name = f"{mark}-{number}"
            selector = {LABEL: mark, f"{LABEL}-pod": str(number)}
            labels = {**site.labels, **pod_labels, **selector}
            node = nodes[number % len(nodes)]
            pod_api.create(pod_of(name, labels, node.node, image, site.served), site.namespace)
            counts[site.namespace] += 1

            if site.services:
                manifest = _service_of(name, selector, node_port=site.node_ports)
                service = Service.of(service_api.create(manifest, site.namespace))
                services.setdefault(site.namespace, []).append(service)

    first_host_port = secrets.choice(HOST_PORTS)
    outer = tuple(dict.fromkeys((first_host_port, first_host_port + 1, *host_ports)))
    if host_site:
        for number, node in enumerate(nodes):
            manifest = host_pod_of(f"{mark}-host-{number}", {LABEL: mark}, node.node, image, outer)
            pod_api.create(manifest, host_site)
            counts[host_site] += 1

    listed = cluster.resource("v1", "Namespace").list()
    namespaces = {name_of(obj): Namespace.of(obj) for obj in listed}
    ready = _await(cluster, mark, set(counts), counts.total(), image)
    probes = [Pod.of(obj, namespaces[obj["metadata"]["namespace"]]) for obj in ready]
    if probes:
        _await_first_answer(cluster, probes[0], image)  # all have the same image

    by_namespace = grouped((pod.namespace.name, pod) for pod in probes if not pod.host_network)
    return ProbePods(
        cluster=cluster,
        mark=mark,
        nodes=nodes,
        namespaces=namespaces,
        pods={site.namespace: by_namespace.get(site.namespace, []) for site in sites},
        services=services,
        host=[pod for pod in probes if pod.host_network],
        served={site.namespace: site.served for site in sites},
        outer=outer,
    )


def serve_sctp(probes: ProbePods, namespaces: Iterable[str]) -> dict[str, str]:
    """Adds SCTP servers if every node's kernel supports SCTP. Otherwise returns the first node that does not, with its
    agent's error. Support is tested first, by connecting to a closed port, because a server that cannot listen would
    crash-loop."""
    for pod in {pod.node: pod for pod in probes.every}.values():
        try:
            message = _sctp_error(Agent(probes.cluster.client, pod, CONTROL))
            supported = "refused" in message
        except (RequestError, ValueError, WaitTimeout) as error:
            message, supported = str(error), False

        if not supported:
            # One is enough, and an agent that never answers costs a minute.
            return {pod.node: message}

    image = image_of(probes.cluster)
    pods = probes.cluster.resource("v1", "Pod")
    mark = nonce("sctp")
    namespaces = list(namespaces)
    for namespace in namespaces:
        for number, node in enumerate(probes.nodes):
            labels = {
                **probes.pods[namespace][0].labels,
                LABEL: mark,
                f"{LABEL}-pod": f"sctp-{number}",
            }
            body = pod_with([_sctp_container(image)], f"{mark}-{number}", labels, node.node)
            pods.create(body, namespace)

    ready = _await(probes.cluster, mark, namespaces, len(namespaces) * len(probes.nodes), image)
    probes.sctp = [Pod.of(p, probes.namespaces[p["metadata"]["namespace"]]) for p in ready]
    return {}


def _sctp_error(agent: Agent) -> str:
    """Returns the error of an SCTP connection to a closed port in the agent's own pod.

    It first waits for the agent: one that is not listening yet also refuses, which says nothing about the kernel.
    """
    unanswered = dial("127.0.0.1", 9, "sctp", b"echo")
    goal = "the agent tries an SCTP connection"
    response = eventually(lambda: agent.get(unanswered, timeout=10.0), what=goal, timeout=ANSWERS)
    _, errors = dialled(response)
    return "; ".join(errors)


def _sctp_container(image: str) -> dict[str, Any]:
    args = ["netexec", f"--http-port={SCTP_PORT}", "--udp-port=-1", f"--sctp-port={SCTP_PORT}"]
    ports = [{"name": "sctp", "containerPort": SCTP_PORT, "protocol": SCTP}]
    return {**_container(SCTP_PORT, image), "name": "sctp", "args": args, "ports": ports}


def _await(
    cluster: ConnectedCluster, mark: str, namespaces: Collection[str], count: int, image: str
) -> list[dict[str, Any]]:
    """Waits until ``count`` pods with this mark are ready, and returns them sorted by name. Raises `NotEvaluated`."""

    def not_ready(error: WaitTimeout, latest: list[dict[str, Any]]) -> NotEvaluated:
        pending = [pod for pod in latest if not is_ready(pod)]
        waiting = [
            f"{p['metadata']['namespace']}/{name_of(p)} ({helper_pods.explain(p)})" for p in pending
        ]
        return NotEvaluated(
            f"{len(waiting)} of {count} pods of the probe image {image} were not ready "
            f"after {error.waited:.0f} s: {', '.join(waiting)}"
        )

    ready = helper_pods.wait_for_selected(
        cluster,
        namespaces,
        f"{LABEL}={mark}",
        count=count,
        what="all probe pods are ready",
        timeout=START_DEADLINE,
        interval=0.2,
        start_error=lambda _, reason: cannot_start(image, reason),
        timeout_error=not_ready,
    )
    return sorted(ready, key=name_of)


def _await_first_answer(cluster: ConnectedCluster, pod: Pod, image: str) -> None:
    """Waits for the first response. Raises `NotEvaluated` if the process exited after being briefly ready. The survey
    reports any other failure to respond."""
    agent = Agent(cluster.client, pod, CONTROL)
    pods = cluster.resource("v1", "Pod")

    def reason() -> str | None:
        try:
            agent.get("/hostname", timeout=5.0)
        except RequestError:
            return helper_pods.start_failure(pods.get(pod.name, pod.namespace.name)) or None
        return ""

    with suppress(WaitTimeout):
        problem = eventually(
            reason, what="the probe responds", timeout=ANSWERS, accept=lambda r: r is not None
        )
        if problem:
            raise cannot_start(image, problem)


def cannot_start(image: str, reason: str) -> NotEvaluated:
    return NotEvaluated(
        f"the probe image {image} cannot start: {reason}", remedy="use a different image"
    )


def container_of(
    name: str,
    image: str,
    args: Sequence[str],
    requests: Mapping[str, str],
    limits: Mapping[str, str],
) -> dict[str, Any]:
    """Builds a container that runs a command of agnhost."""
    return {
        "name": name,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "args": list(args),
        "resources": {"requests": requests, "limits": limits},
        "securityContext": SECURITY,
    }


def pod_with(
    containers: Sequence[Mapping[str, Any]],
    name: str,
    labels: Mapping[str, str],
    node: str | None,
    **spec: Any,
) -> dict[str, Any]:
    """Builds a pod without a token. The scheduler places it, so taints and quotas apply as usual. If ``node`` is None,
    it may run on any node."""
    if node is not None:
        spec["nodeSelector"] = {HOSTNAME: node}
    spec |= {
        "terminationGracePeriodSeconds": 0,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "containers": containers,
    }
    return {"metadata": {"name": name, "labels": dict(labels)}, "spec": spec}


def _container(port: int, image: str, *, host: bool = False) -> dict[str, Any]:
    """Builds a server. The names of its ports differ on the host network, because these are also host ports."""
    prefix = "h" if host else "p"
    ports = [
        {"name": f"{prefix}-{protocol.lower()}-{port}", "containerPort": port, "protocol": protocol}
        for protocol in (TCP, UDP)
    ]
    args = ["netexec", f"--http-port={port}", f"--udp-port={port}"]
    requests = {"cpu": "30m", "memory": "32Mi"}
    limits = {"cpu": "300m", "memory": "128Mi"}
    return {**container_of(f"p{port}", image, args, requests, limits), "ports": ports}


SECURITY = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "runAsNonRoot": True,
    "runAsUser": 65532,
    "seccompProfile": {"type": "RuntimeDefault"},
}
"""The securityContext that the restricted Pod Security level requires, so that probes can run in tenant namespaces."""


def pod_of(
    name: str, labels: Mapping[str, str], node: str | None, image: str, ports: Sequence[int] = PORTS
) -> dict[str, Any]:
    """Builds a probe pod with one server per port.

    It has no readiness probe: the first round, with the policies lifted, shows whether it serves, and readiness probes
    would fill the logs that are searched for nonces.
    """
    return pod_with([_container(port, image) for port in ports], name, labels, node)


def host_pod_of(
    name: str, labels: Mapping[str, str], node: str, image: str, ports: Sequence[int]
) -> dict[str, Any]:
    """Builds a hostNetwork probe pod."""
    servers = [_container(port, image, host=True) for port in ports]
    return pod_with(servers, name, labels, node, hostNetwork=True)


def _service_of(name: str, selector: Mapping[str, str], *, node_port: bool) -> dict[str, Any]:
    """Builds the Service of one probe pod. Its ports 80 and 81 lead to `PORTS`."""
    ports = [
        {
            "name": f"{protocol.lower()}-{port}",
            "port": port - 8000,
            "targetPort": port,
            "protocol": protocol,
        }
        for port in PORTS
        for protocol in (TCP, UDP)
    ]
    kind = "NodePort" if node_port else "ClusterIP"
    spec = {
        "type": kind,
        "selector": dict(selector),
        "ports": ports,
        "publishNotReadyAddresses": True,
    }
    return {"metadata": {"name": name}, "spec": spec}
