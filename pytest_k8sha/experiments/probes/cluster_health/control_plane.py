"""Probes the control plane from outside: each API server individually, and the Leases of its components.

Read-only. The API servers are those in the EndpointSlices of ``default/kubernetes``. Each is contacted directly with
the administrator's credentials, because the stable address reaches only one at a time.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import apiservers
from pytest_k8sha.clusters.providers.local.layout import CLOSED_PORT
from pytest_k8sha.core import clock as _clock
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import ApiError, NotEvaluated, RequestError, TransportError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.health_checks import Health, parse_health
from pytest_k8sha.core.kubernetes.leases import age
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.probes.interval import Interval

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

SERVER_NAME = "kubernetes.default.svc"
"""A name in every API server's certificate, because pods use it. The server's own address may be missing there."""

UNREACHABLE = (
    "run where the addresses of default/kubernetes are routed, such as in a pod (`k8sha install`)"
)

SHARED_HOSTNAME = "members:shared-hostname"
"""The capability of a local cluster whose API servers have the same host name, and therefore the same Lease."""

IDENTITY = "apiserver.kubernetes.io/identity"
PEER = "kubernetes.io/peer-advertise-address"
"""An annotation on an API server's Lease since 1.36: the address at which other API servers reach it."""

RENEW_INTERVAL = 10.0
"""Seconds between two renewals of an API server's Lease (``IdentityLeaseRenewIntervalPeriod``)."""

MAX_LEASE_AGE = 3 * RENEW_INTERVAL
"""Seconds without a renewal after which an API server counts as down: three missed renewals. The Lease itself is valid
for an hour, which says nothing about the server."""

LISTING_TIMEOUT = 25.0
"""Seconds for an API server to add itself to the endpoints. It tries once it is ready, then every 10 s
(``reconcilers``, ``EndpointInterval``). An attempt may conflict with another server's write."""

ESSENTIAL: Mapping[str, frozenset[str]] = {
    "/readyz": frozenset({"ping", "etcd", "informer-sync", "shutdown"}),
    "/livez": frozenset({"ping", "etcd"}),
}
"""The health checks that each path must include for its result to be meaningful."""

_TIMEOUT = 10.0
_READY_TIMEOUT = 2.0
_API_SERVERS = ObjectRef.for_name("kube-apiserver")


@dataclass(frozen=True)
class Endpoint:
    """An API server as the cluster advertises it, and the URL at which this machine reaches it."""

    address: str
    port: int
    url: str

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef.for_name(str(self))

    def __str__(self) -> str:
        return f"API server {self.address}:{self.port}"


def endpoints(cluster: ConnectedCluster) -> list[Endpoint]:
    """Returns the API servers that ``default/kubernetes`` lists, ready or not, without duplicates.

    Waits up to `LISTING_TIMEOUT` seconds for a server that runs but is not listed: it may just have started.
    """

    def are_listed() -> bool:
        if SHARED_HOSTNAME in cluster.capabilities.known:
            # One Lease does not tell how many servers run, so each unlisted one is asked.
            return not any(
                _is_ready(cluster, server) for server in _unlisted(cluster, _listed(cluster))
            )

        now = server_time(cluster)
        running = sum(is_fresh(lease, now) for lease in identity_leases(cluster))
        return running <= len(_listed(cluster))

    wait_at_most(are_listed, goal="API servers are listed", timeout=LISTING_TIMEOUT, interval=0.5)
    return _listed(cluster)


def _listed(cluster: ConnectedCluster) -> list[Endpoint]:
    endpoints = []
    for address, port in apiservers.endpoints(cluster.client).items():
        host, mapped_port = cluster.provider.dial(cluster.state, address, port)
        endpoints.append(Endpoint(address, port, f"https://{join_host_port(host, mapped_port)}"))
    return endpoints


def known(cluster: ConnectedCluster) -> list[Endpoint]:
    """Returns `endpoints`, plus the API servers that only the provider knows. An API server that loses its etcd is
    unlisted after 15 s, so the list alone would look healthy."""
    servers = endpoints(cluster)
    return servers + _unlisted(cluster, servers)


def provided(cluster: ConnectedCluster) -> list[Endpoint]:
    """Returns the API servers that the provider knows, whether or not they run."""
    listeners = cluster.provider.listeners(cluster.state)
    servers = [listener for listener in listeners if listener.component == "kube-apiserver"]
    return [
        Endpoint(server.host, server.port, f"https://{server.host}:{server.port}")
        for server in servers
    ]


def _unlisted(cluster: ConnectedCluster, listed: Sequence[Endpoint]) -> list[Endpoint]:
    urls = {server.url for server in listed}
    return [server for server in provided(cluster) if server.url not in urls]


def _is_ready(cluster: ConnectedCluster, server: Endpoint) -> bool:
    client = cluster.client.at(server.url, server_name=SERVER_NAME)
    try:
        client.request("GET", "/readyz", timeout=_READY_TIMEOUT)
    except RequestError:
        return False
    return True


def are_placeholders(servers: Sequence[Endpoint]) -> bool:
    """Returns whether every address is the placeholder of a local cluster that is used as a context."""
    closed = "https://{}:{}".format(*CLOSED_PORT)
    return bool(servers) and all(server.url == closed for server in servers)


def require_real_addresses(servers: Sequence[Endpoint]) -> None:
    """Raises `NotEvaluated` if every address is the placeholder of a local cluster that is used as a context."""
    if are_placeholders(servers):
        raise NotEvaluated(
            f"this is a local cluster of k8sha: default/kubernetes lists the placeholder {addresses(servers)}, "
            "which is not an address of this machine",
            remedy="use it as you created it, with --cluster NAME=local",
        )


def addresses(servers: Sequence[Endpoint]) -> str:
    """Returns the addresses of API servers as a text for a message."""
    return (
        ", ".join(f"{server.address}:{server.port}" for server in servers) or "no address is listed"
    )


def health(cluster: ConnectedCluster, endpoint: Endpoint, path: str) -> Health:
    """Requests ``path`` (``/readyz`` or ``/livez``) from one API server. Raises `TransportError`, or `ApiError` for a
    response that is not a list of checks, such as a 401."""
    client = cluster.client.at(endpoint.url, server_name=SERVER_NAME)
    try:
        return parse_health(
            str(client.request("GET", path, query={"verbose": "true"}, timeout=_TIMEOUT)), ok=True
        )
    except ApiError as error:
        # If a health check fails, the server responds with 500 and the same list of checks.
        if error.status < 500 or "[-]" not in error.message:
            raise
        return parse_health(error.message, ok=False)


def answers(
    cluster: ConnectedCluster, servers: list[Endpoint]
) -> dict[tuple[str, str], Health | RequestError]:
    """Returns each API server's response or error, by address and path.

    A 401 is retried with renewed credentials. Raises `ApiError` if the login has expired: the stable address then
    rejects it too, which says nothing about any one server.
    """
    requests = {(endpoint.address, path): endpoint for endpoint in servers for path in ESSENTIAL}
    responses = {
        (address, path): _answer(cluster, endpoint, path)
        for (address, path), endpoint in requests.items()
    }
    refused = [
        key
        for key, answer in responses.items()
        if isinstance(answer, ApiError) and answer.status == 401
    ]
    if refused:
        cluster.client.get("/version")  # renews the credentials, or raises
        for address, path in refused:
            responses[address, path] = _answer(cluster, requests[address, path], path)
    return responses


def _answer(cluster: ConnectedCluster, endpoint: Endpoint, path: str) -> Health | RequestError:
    try:
        return health(cluster, endpoint, path)
    except RequestError as error:
        return error


def judge_health(
    servers: list[Endpoint], responses: Mapping[tuple[str, str], Health | RequestError]
) -> Iterator[Finding]:
    """Checks that every health check of every API server passes, that none is excluded, and that all run the same.

    A server that is unreachable while another is reachable fails, because in-cluster clients are routed to it too.
    """
    for path, essential in ESSENTIAL.items():
        replies = [responses[endpoint.address, path] for endpoint in servers]
        # Each server must run the essential checks, and every check that another server runs.
        expected = set(essential)
        for reply in replies:
            if isinstance(reply, Health):
                expected.update(reply.said)

        for endpoint, reply in zip(servers, replies, strict=True):
            yield _judge_reply(endpoint, path, reply, expected)


def _judge_reply(
    endpoint: Endpoint, path: str, reply: Health | RequestError, expected: set[str]
) -> Finding:
    subject = f"{endpoint} {path}"
    rule = (
        "each API server that the cluster advertises answers, and each of its health checks passes"
    )
    if isinstance(reply, RequestError):
        return Finding.failed(
            subject,
            str(reply),
            rule=rule,
            remedy="check the kube-apiserver of that member, or remove the endpoint from default/kubernetes",
            about=endpoint,
            code="api-server-unreachable",
        )

    absent = sorted(expected - set(reply.said))
    problems = [f"{check} {reply.said[check]}" for check in reply.failed]
    problems += [f"{check} is excluded" for check in reply.excluded]
    problems += [
        f"{check} is missing, but expected or present on other servers" for check in absent
    ]

    checks = ",".join(sorted({*reply.failed, *reply.excluded, *absent}))
    return Finding.that(
        reply.ok and not problems,
        subject,
        "; ".join(problems) or f"{len(reply.said)} checks pass",
        rule=rule,
        remedy="read the log of that kube-apiserver; an etcd check points to the member's etcd or its "
        "certificates, a poststarthook to an incomplete start",
        about=endpoint,
        code=f"health-check-failed:{checks}",
    )


MIN_MEMBERS = 3
"""The minimum number of members that tolerates the loss of one: two of three are an etcd quorum, one of two is not."""


def judge_number(servers: list[Endpoint]) -> Iterator[Finding]:
    """Checks that the cluster advertises at least `MIN_MEMBERS` API servers to its pods."""
    listed = ", ".join(f"{e.address}:{e.port}" for e in servers) or "none"
    yield Finding.that(
        len(servers) >= MIN_MEMBERS,
        "the control plane",
        f"API servers: {len(servers)} in default/kubernetes: {listed}",
        rule=f"{MIN_MEMBERS} API servers or more, so that one can fail",
        remedy=f"add control-plane members until there are {MIN_MEMBERS}, each with its API server and etcd",
        about=_API_SERVERS,
        name="kube-apiserver",
        code=f"too-few-api-servers:{len(servers)}",
    )


def reachable(responses: Mapping[tuple[str, str], Health | RequestError]) -> bool:
    """Returns whether any API server responded at its own address. If none did, this machine cannot reach them."""
    return any(not isinstance(answer, TransportError) for answer in responses.values())


def server_time(cluster: ConnectedCluster) -> float:
    """Returns the API server's time in whole epoch seconds: the creation time of a review that it does not store.
    Leases carry the time of the cluster's machines, and this machine's clock may differ.

    Falls back to this machine's clock if the server returns no time.
    """
    return reported_time(cluster) or _clock.epoch()


def reported_time(cluster: ConnectedCluster) -> float | None:
    """Like `server_time`, but None if the server returns no time, as before Kubernetes 1.28."""
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    try:
        review = cluster.client.request(
            "POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", body=body
        )
    except ApiError:
        return None

    timestamp = (review.get("metadata") or {}).get("creationTimestamp")
    return seconds_of(timestamp) if timestamp else None


def clock(cluster: ConnectedCluster) -> Interval:
    """Returns the API server's time as an interval, because it reports only whole seconds."""
    now = server_time(cluster)
    return Interval(now, now + 1)


def ahead(lease: Mapping[str, Any], now: float) -> str:
    """Returns a message if the holder's clock is ahead of the server's by more than one renewal interval, so that the
    Lease cannot show whether the holder is alive. Otherwise returns an empty string."""
    renewed = (lease.get("spec") or {}).get("renewTime")
    seconds = seconds_of(renewed) - now if renewed else 0.0
    problem = f"renewed {seconds:.0f} s ahead of the API server's time: a clock is wrong"
    return problem if seconds > RENEW_INTERVAL else ""


def is_fresh(lease: Mapping[str, Any], now: float) -> bool:
    """Returns whether the API server of a Lease renewed it within `MAX_LEASE_AGE` seconds."""
    seconds = age(lease, now)
    return seconds is not None and seconds <= MAX_LEASE_AGE


def identity_leases(cluster: ConnectedCluster) -> list[dict[str, Any]]:
    """Returns the identity Leases, which API servers renew as a heartbeat."""
    return cluster.resource("coordination.k8s.io/v1", "Lease").list(
        "kube-system", labels=f"{IDENTITY}=kube-apiserver"
    )


def judge_identities(
    servers: list[Endpoint], leases: list[dict[str, Any]], now: float
) -> Iterator[Finding]:
    """Checks that each API server's Lease is fresh, and that there is one for each endpoint.

    Leases that name their server's address are matched by address; otherwise they are counted.
    """
    rule = f"each API server renews its own Lease every {RENEW_INTERVAL:.0f} s"
    fresh = []
    for lease in leases:
        seconds = age(lease, now)
        name = lease["metadata"]["name"]
        if seconds is not None and is_fresh(lease, now):
            fresh.append(lease)
            skew = ahead(lease, now)
            if skew:
                yield Finding.inconclusive(f"Lease {name}", f"{skew}{_by_host(lease)}", about=lease)
            else:
                renewal = f"renewed {seconds:.0f} s ago{_by_host(lease)}"
                yield Finding.passed(f"Lease {name}", renewal, about=lease)
            continue

        renewal = "never renewed" if seconds is None else f"last renewed {seconds:.0f} s ago"
        yield Finding.failed(
            f"Lease {name}",
            f"{renewal}{_by_host(lease)}: its API server is down or cannot write",
            rule=rule,
            remedy="start that kube-apiserver again; if it was taken out of service on purpose, delete the Lease in "
            f"kube-system: `{commands.command('kubectl -n kube-system delete lease {}', name)}`",
            about=lease,
            code="lease-expired",
        )

    # Leases can be matched with endpoints only if every fresh Lease names an address.
    peers = {peer_address(lease) for lease in fresh}
    lease_addresses = set() if "" in peers else peers
    for endpoint in servers:
        if lease_addresses and endpoint.address not in lease_addresses:
            observation = f"it has no fresh Lease; fresh Leases belong to {', '.join(sorted(lease_addresses))}"
            remedy = "check the kube-apiserver behind this endpoint, or remove it from default/kubernetes"
            yield Finding.failed(
                endpoint, observation, rule=rule, remedy=remedy, code="endpoint-without-lease"
            )

    listed = {endpoint.address for endpoint in servers}
    for lease in fresh:
        if lease_addresses and peer_address(lease) not in listed:
            server = ObjectRef.for_name(f"API server {peer_address(lease)}")
            observation = f"it renews Lease {lease['metadata']['name']} and default/kubernetes does not list it"
            rule = "every running API server is an endpoint of default/kubernetes"
            remedy = "check its log for the endpoint reconciler (--endpoint-reconciler-type, --advertise-address)"
            yield Finding.failed(
                server, observation, rule=rule, remedy=remedy, code="lease-without-endpoint"
            )

    if not lease_addresses and len(fresh) != len(servers):
        yield Finding.failed(
            "API servers",
            f"{len(servers)} endpoints in default/kubernetes, {len(fresh)} fresh Leases",
            rule="there are as many fresh Leases as API servers",
            remedy="find the API server without a Lease (feature gate APIServerIdentity off, or one host name for two)",
            about=_API_SERVERS,
            name="kube-apiserver",
            code="lease-count-mismatch",
        )


def _by_host(lease: Mapping[str, Any]) -> str:
    host = labels_of(lease).get(HOSTNAME)
    return f" by {host}" if host else ""


def peer_address(lease: Mapping[str, Any]) -> str:
    """Returns the address of the API server that renewed the Lease; empty if the Lease does not name it."""
    return annotations_of(lease).get(PEER, "").rpartition(":")[0].strip("[]")


LEADERS = ("kube-scheduler", "kube-controller-manager")
LEASE_SECONDS = 15
"""Upstream's lease duration. With a renew deadline of 10 s and a retry period of 2 s a lost leader is replaced within
about 17 s (https://kubernetes.io/docs/reference/command-line-tools-reference/kube-scheduler/)."""


OPENSHIFT = "openshift-kube-scheduler"
"""The namespace in which the scheduler of OpenShift has its Lease, of 137 s
(openshift/cluster-kube-scheduler-operator, ``bindata/assets/config/defaultconfig.yaml``)."""


def leader_leases(cluster: ConnectedCluster) -> dict[str, dict[str, Any] | None]:
    """Returns the Lease of each leader, None where there is none."""
    leases = cluster.resource("coordination.k8s.io/v1", "Lease")
    by_leader = {name: leases.find(name, "kube-system") for name in LEADERS}
    if by_leader["kube-scheduler"] is None:
        by_leader["kube-scheduler"] = leases.find("kube-scheduler", OPENSHIFT)
    return by_leader
