"""Reads the status of one cluster, with read-only requests that all have a timeout.

`look` identifies the cluster, and then calls each reader of `_PARTS`, which fills in some fields of a `ClusterStatus`.
A part that cannot be read is recorded in ``unread``, and the others are still read.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, field, replace
from email.utils import parsedate_to_datetime
from fractions import Fraction
from functools import cache
from statistics import median
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from pytest_k8sha.clusters.identity import ClusterSubject
from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.clusters.kube.auth import credentials
from pytest_k8sha.clusters.kube.transport import tls_handshake
from pytest_k8sha.clusters.providers.base import Listener
from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.errors import ApiError, K8shaError, RequestError
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.health_checks import parse_health
from pytest_k8sha.core.kubernetes.leases import age
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.owners import is_daemon_set_pod, owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.models.fleet import VERBS
from pytest_k8sha.models.nodes import node_lifecycle
from pytest_k8sha.models.rbac.access_types import Pair, Rule

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


LATENCY_SAMPLES = 5
"""The number of requests that measure the latency, after a first one that opens the connection."""

PAGE = 500
NAMESPACE = "default"
"""The namespace in which permissions on namespaced resources are checked."""
NAMESPACED = (
    ("", "pods"),
    ("", "services"),
    ("", "configmaps"),
    ("", "secrets"),
    ("apps", "deployments"),
    ("rbac.authorization.k8s.io", "rolebindings"),
)
CLUSTER_WIDE = (("", "namespaces"), ("", "nodes"))
"""The resources of the permission table, as (group, resource)."""

IDENTITY, HEALTH, NODES = "identity", "health", "nodes and resources"
"""Parts of a status, as named in `ClusterStatus.unread`."""

LEADERS = ("kube-controller-manager", "kube-scheduler")
"""Components that elect a leader, by a Lease of the same name in kube-system."""

LEADERLESS = 30.0
"""Seconds without a renewal after which there is no leader: a Lease expires after 15 s, and is then taken over."""

_MAX_HEARTBEAT_AGE = HOUR
"""Seconds without a heartbeat after which a node's Ready condition is stale. This leaves room for clock skew."""

KUBELET_SKEW = 3
"""Minor versions that a kubelet may be behind its API server (https://kubernetes.io/releases/version-skew-policy/)."""

_CACHED_KINDS = {"/api/v1/pods": "Pod", "/api/v1/nodes": "Node", "/api/v1/services": "Service"}

_JSON_KEYS = {
    "certificate_expiry": "serves",
    "credentials_expiry": "ends",
    "credentials_type": "sort",
    "pending_balancers": "addressless",
}
"""The fields that have another name in ``k8sha fleet status --json``, whose keys must not change."""


@dataclass
class ClusterStatus:
    """The status of one cluster. ``unread`` maps each part that could not be read to the reason. An unreachable cluster
    has only a ``failure``.

    Latencies are in seconds, ``credentials_expiry`` and ``certificate_expiry`` in seconds since 1970, resources in
    cores and bytes.
    """

    name: str
    context: str = ""
    server: str = ""
    failure: str = ""
    """Why the cluster is unreachable; empty if it answers."""
    took: float = 0.0
    """The seconds that it took to read the status."""
    uid: str = ""
    """The uid of the namespace kube-system, which identifies the cluster."""
    version: str = ""
    emulates: str = ""
    """The emulated minor version, if it differs from the binary's (``--emulated-version``)."""
    latency: tuple[float, ...] = ()
    failing: tuple[str, ...] = ()
    """Failed checks of ``/readyz``, components without a leader, and system workloads with missing replicas."""
    certificate_expiry: float | None = None
    """When the API server's certificate expires."""
    nodes: dict[str, bool] = field(default_factory=dict)
    """For each node, whether it is ready."""
    kubelets: dict[str, int] = field(default_factory=dict)
    """Kubelet version → number of nodes."""
    credentials_type: str = ""
    """The type of the client's credentials."""
    credentials_expiry: float | None = None
    """When the client's credentials expire, if that is known."""
    credentials: str = ""
    """A description of the client's credentials."""
    rights: dict[str, bool] = field(default_factory=dict)
    """Whether the client has each permission, by a text such as ``list pods``."""
    pending_balancers: tuple[str, ...] = ()
    """Services of type LoadBalancer without an address."""
    balancers: int = 0
    """The number of Services of type LoadBalancer."""
    share: dict[str, float] = field(default_factory=dict)
    """For each resource, the fraction of the nodes' allocatable capacity that pods request."""
    unread: dict[str, str] = field(default_factory=dict)
    transitional: dict[str, str] = field(default_factory=dict)
    """Nodes that are not ready because they are joining or being removed, with the reason. ``nodes`` omits them."""
    short_lived_user: str = ""
    stale_nodes: tuple[str, ...] = ()
    """Nodes whose status is Ready, but for which no recent heartbeat was found."""

    @property
    def subject(self) -> ClusterSubject:
        return ClusterSubject(self.name)

    @property
    def is_reachable(self) -> bool:
        """Whether the API server is reachable."""
        return not self.failure

    @property
    def delay(self) -> float | None:
        """The median API latency in seconds."""
        return median(self.latency) if self.latency else None

    @property
    def served_version(self) -> str:
        """The Kubernetes version whose API is served: the emulated one, or else that of the binary."""
        return self.emulates or self.version

    @property
    def served_minor(self) -> int:
        """The minor number of the version whose API is served, such as 36; 0 if it is unknown."""
        return minor_of(self.served_version) or 0

    @property
    def unsupported_kubelets(self) -> dict[str, int]:
        """The number of kubelets of each unsupported version: newer than the API server, or more than `KUBELET_SKEW`
        minor versions older."""
        server = minor_of(self.version) or 0
        versions = sorted(filter(minor_of, self.kubelets)) if server else []
        return {
            name: self.kubelets[name]
            for name in versions
            if not 0 <= server - (minor_of(name) or 0) <= KUBELET_SKEW
        }

    @property
    def not_ready(self) -> list[str]:
        return sorted(name for name, ready in self.nodes.items() if not ready)

    def as_dict(self) -> dict[str, Any]:
        fields = {_JSON_KEYS.get(name, name): value for name, value in vars(self).items()}
        return {**fields, "delay": self.delay}


def look(
    cluster: ConnectedCluster,
    seconds: float,
    on_progress: Callable[[ClusterStatus], None] | None = None,
) -> ClusterStatus:
    """Reads a cluster's status within about ``seconds``. Read errors are recorded in the status, not raised.

    A response that arrives slowly can outlast its timeout. For a caller that stops waiting, ``on_progress`` gets the
    status so far before each part, with the remaining parts as unread.
    """
    deadline = clock.Deadline(seconds)
    api = _Api(cluster, deadline)
    status = ClusterStatus(cluster.name, cluster.state.context)
    try:
        context = kubeconfig.load(cluster.state.kubeconfig or None, cluster.state.context or None)
        status.server, status.context = context.server, context.name
        identity = credentials.of(context)
        status.credentials_type = identity.sort
        status.credentials_expiry = identity.ends
        status.credentials = identity.said
        status.short_lived_user = identity.short_lived_user
        status.uid = str(api.get("/api/v1/namespaces/kube-system")["metadata"]["uid"])
    except K8shaError as error:
        if not isinstance(error, ApiError) or error.status != 403:
            status.failure, status.took = str(error), deadline.spent
            return status
        status.unread[IDENTITY] = str(error)  # it is reachable, and the other parts may be allowed

    remaining = dict.fromkeys(_PARTS, f"timed out after {seconds:g} s")
    for name, part in _PARTS.items():
        if on_progress:
            on_progress(replace(deepcopy(status), unread=status.unread | remaining))
        del remaining[name]

        try:
            part(api, status)
        except K8shaError as error:
            status.unread[name] = str(error)

    status.took = deadline.spent
    return status


@dataclass(frozen=True)
class _Api:
    """The API server of a cluster, for requests that all end by one deadline."""

    cluster: ConnectedCluster
    deadline: clock.Deadline

    def seconds_left(self, path: str) -> float:
        """Returns the seconds left for a request. Raises `RequestError` if the deadline has passed."""
        if self.deadline.passed:
            limit = f"{self.deadline.seconds:g} s"
            raise RequestError(f"timed out before requesting {path}", value=limit)
        return max(self.deadline.left, 0.05)

    def get(self, path: str, **query: Any) -> Any:
        timeout = self.seconds_left(path)
        return self.cluster.client.request("GET", path, query=query or None, timeout=timeout)

    def items(self, path: str, **query: Any) -> Iterator[Object]:
        """Yields the objects of a list, page by page.

        A read-only run reuses its cached list of pods, to which ``query`` does not apply. Its bundled checks also
        reuse those of nodes and Services. The rest must be current.
        """
        kind = _CACHED_KINDS.get(path)
        snapshot = self.cluster.snapshot
        if kind and self.cluster.is_read_only and (kind == "Pod" or snapshot.read_only):
            cached = snapshot.cached("v1", kind)
            if cached is not None:
                yield from cached
                return

        page: dict[str, str] = {}
        while True:
            answer = self.get(path, limit=PAGE, **query, **page)
            yield from answer.get("items") or []

            continue_token = answer.get("metadata", {}).get("continue")
            if not continue_token:
                return
            page = {"continue": continue_token}

    def review(self, kind: str, spec: Object) -> Object:
        """Asks about the client's own permissions, and returns the status of the review."""
        path = f"/apis/authorization.k8s.io/v1/{kind.lower()}s"
        body = {"apiVersion": "authorization.k8s.io/v1", "kind": kind, "spec": spec}
        answer = self.cluster.client.request(
            "POST", path, body=body, timeout=self.seconds_left(path)
        )
        return dict(answer.get("status") or {})


def _read_version(api: _Api, status: ClusterStatus) -> None:
    """Reads the version of the API server, and measures its latency."""
    version = api.get("/version")
    status.version = str(version.get("gitVersion", ""))
    if version.get("emulationMinor") and version["emulationMinor"] != version.get("minor"):
        status.emulates = f"v{version.get('emulationMajor', '1')}.{version['emulationMinor']}"

    latencies = []
    for _ in range(LATENCY_SAMPLES):
        timer = clock.Deadline(0)
        api.get("/version")
        latencies.append(timer.spent)

    status.latency = tuple(latencies)


def _read_health(api: _Api, status: ClusterStatus) -> None:
    """Reads what fails in the control plane and in kube-system.

    Records each failure immediately, because a later request may fail.
    """
    try:
        api.get("/readyz", verbose="true")
    except ApiError as error:
        # A server that is not ready answers with status 500, and a line such as "[-]etcd failed" for each check.
        if error.status < 500 or "[-]" not in error.message:
            raise
        failed_checks = parse_health(error.message, ok=False).failed
        status.failing = tuple(f"readyz: {name}" for name in failed_checks)

    for problem in _leaderless(api):
        status.failing += (problem,)
    for problem in _incomplete_system_workloads(api):
        status.failing += (problem,)


def _incomplete_system_workloads(api: _Api) -> Iterator[str]:
    """Yields a text for each Deployment and DaemonSet of kube-system that lacks ready pods."""
    # This takes more requests, so it is read only once a DaemonSet lacks a pod.
    exempt_pods = cache(lambda: _daemons_on_transitional_nodes(api))

    for kind, desired_field, ready_field in (
        ("deployment", "spec.replicas", "status.readyReplicas"),
        ("daemonset", "status.desiredNumberScheduled", "status.numberReady"),
    ):
        for workload in api.items(f"/apis/apps/v1/namespaces/kube-system/{kind}s"):
            desired = int(value_at(workload, desired_field) or 0)
            ready = int(value_at(workload, ready_field) or 0)
            if ready >= desired:
                continue

            name = workload["metadata"]["name"]
            if kind == "daemonset" and ready + exempt_pods()[name] >= desired:
                continue
            yield f"{kind} {name}: {ready} of {desired} ready"


def _daemons_on_transitional_nodes(api: _Api) -> Counter[str]:
    """The number of pods of each DaemonSet of kube-system that are not ready on a node that is joining or being
    removed. Empty if nodes or pods cannot be listed."""
    daemons = Counter[str]()
    with suppress(RequestError):
        for node in filter(node_lifecycle.transition, api.items("/api/v1/nodes")):
            selector = f"spec.nodeName={node['metadata']['name']}"
            for pod in api.items("/api/v1/namespaces/kube-system/pods", fieldSelector=selector):
                if is_daemon_set_pod(pod) and not is_ready(pod):
                    daemons[owner_of(pod)["name"]] += 1
    return daemons


def _leaderless(api: _Api) -> Iterator[str]:
    """Yields the `LEADERS` that have no leader, by the server's clock. Skips one without a Lease: not every
    distribution runs it as a separate process."""
    for name in LEADERS:
        path = f"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{name}"
        answer = api.cluster.client.answer(path, timeout=api.seconds_left(path))
        if answer.status == 404:
            continue
        if answer.status >= 400:
            raise RequestError(
                f"the Lease {name} could not be read",
                value=answer.body.get("message", answer.status),
            )

        date = answer.headers.get("date")
        now = parsedate_to_datetime(date).timestamp() if date else clock.epoch()
        lease_age = age(answer.body, now)
        if lease_age is None or not answer.body["spec"].get("holderIdentity"):
            yield f"{name}: no leader"
        elif lease_age > LEADERLESS:
            yield f"{name}: no leader for {lease_age:.0f} s"


def _read_certificate(api: _Api, status: ClusterStatus) -> None:
    """Reads the serving certificate directly: a context that skips verification would not notice its expiry."""
    url = urlsplit(status.server)
    if url.scheme != "https" or not url.hostname:
        return

    left = api.seconds_left("its certificate")
    answer = tls_handshake.ask(Listener("kube-apiserver", -1, url.hostname, url.port or 443), left)
    if answer.certificate is None:
        raise RequestError(
            f"the server presents no certificate: {answer.problem}", value=status.server
        )

    status.certificate_expiry = answer.certificate.ends.timestamp()


def _read_nodes(api: _Api, status: ClusterStatus) -> None:
    """Reads the nodes, and the share of their CPU and memory that pods request."""
    capacity: dict[str, Fraction] = defaultdict(Fraction)
    with_old_status = set()
    for node in api.items("/api/v1/nodes"):
        node_status = node.get("status") or {}
        transition = node_lifecycle.transition(node)
        if transition:
            status.transitional[node["metadata"]["name"]] = transition
            continue

        status.nodes[node["metadata"]["name"]] = is_ready(node)
        if is_ready(node) and _is_old(condition(node, "Ready").get("lastHeartbeatTime")):
            with_old_status.add(name_of(node))

        kubelet = str((node_status.get("nodeInfo") or {}).get("kubeletVersion", ""))
        status.kubelets[kubelet] = status.kubelets.get(kubelet, 0) + 1
        for resource in ("cpu", "memory"):
            capacity[resource] += parse((node_status.get("allocatable") or {}).get(resource, "0"))

    # The node controller would mark such a node as not ready, unless it is down itself.
    if with_old_status:
        status.stale_nodes = tuple(sorted(with_old_status - _renewing_nodes(api)))

    requested = _requested(api)
    status.share = {
        name: float(requested[name] / total) for name, total in capacity.items() if total
    }


def _is_old(heartbeat: str | None) -> bool:
    if not heartbeat:
        return False
    return clock.epoch() - seconds_of(heartbeat) > _MAX_HEARTBEAT_AGE


def _renewing_nodes(api: _Api) -> set[str]:
    """Returns the nodes that renew their Lease, which is the other form of heartbeat. Empty if that cannot be read."""
    path = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
    names = set()
    with suppress(RequestError):
        for lease in api.items(path):
            renewed = value_at(lease, "spec.renewTime")
            if renewed and not _is_old(renewed):
                names.add(name_of(lease))
    return names


def _requested(api: _Api) -> dict[str, Fraction]:
    """Returns the sum of the requests of all pods, by resource."""
    unfinished = "status.phase!=Succeeded,status.phase!=Failed"

    requested: dict[str, Fraction] = defaultdict(Fraction)
    for pod in api.items("/api/v1/pods", fieldSelector=unfinished):
        # The field selector does not apply to a cached list.
        if not is_terminated(pod):
            pod_resources.add(requested, pod_resources.requests(pod["spec"]))
    return requested


def _read_load_balancers(api: _Api, status: ClusterStatus) -> None:
    """Counts the Services of type LoadBalancer, and finds those without an address."""
    services = api.items("/api/v1/services")
    balancers = [service for service in services if service["spec"].get("type") == "LoadBalancer"]
    status.balancers = len(balancers)
    pending = [
        service["metadata"]
        for service in balancers
        if not value_at(service, "status.loadBalancer.ingress")
    ]
    status.pending_balancers = tuple(f"{meta['namespace']}/{meta['name']}" for meta in pending)


def _read_permissions(api: _Api, status: ClusterStatus) -> None:
    """Reads the client's own permissions from the cluster's authorizers: from the rules for one namespace if the server
    reports them as complete, or else with one access review per verb and resource."""
    pairs = [Pair(verb, group, resource) for group, resource in NAMESPACED for verb in VERBS]
    review = api.review("SelfSubjectRulesReview", {"namespace": NAMESPACE})
    if review.get("incomplete") or review.get("evaluationError"):
        for pair in pairs:
            status.rights[f"{pair.verb} {pair.resource}"] = _is_allowed(api, pair, NAMESPACE)
    else:
        # A rule with resourceNames grants access only to single objects.
        rules = [rule for rule in map(Rule.of, review.get("resourceRules") or []) if not rule.names]
        for pair in pairs:
            status.rights[f"{pair.verb} {pair.resource}"] = any(
                rule.matches(pair) for rule in rules
            )

    # A RoleBinding may name cluster-scoped resources, but grants no access to them.
    for group, resource in CLUSTER_WIDE:
        for verb in VERBS:
            status.rights[f"{verb} {resource}"] = _is_allowed(api, Pair(verb, group, resource), "")


def _is_allowed(api: _Api, pair: Pair, namespace: str) -> bool:
    attributes = {
        "verb": pair.verb,
        "group": pair.group,
        "resource": pair.resource,
        "namespace": namespace,
    }
    review = api.review("SelfSubjectAccessReview", {"resourceAttributes": attributes})
    return bool(review.get("allowed"))


_PARTS: dict[str, Callable[[_Api, ClusterStatus], None]] = {
    "version and latency": _read_version,
    "certificate": _read_certificate,
    HEALTH: _read_health,
    NODES: _read_nodes,
    "load balancers": _read_load_balancers,
    "rights": _read_permissions,
}
