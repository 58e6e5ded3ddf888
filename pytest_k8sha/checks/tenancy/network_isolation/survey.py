"""Surveys the network between a cluster's tenants. Probe pods try every connection twice: with the policies lifted, and
with the policies enforced."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.network_isolation.convergence import (
    Settled,
    probe_timeout_after,
    settle,
)
from pytest_k8sha.clusters.kube import apiservers
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.model import NOWHERE
from pytest_k8sha.experiments.connections.probing.probe_pods import (
    LABEL,
    PORTS,
    SCTP_PORT,
    ProbePods,
    Site,
    address_of,
    prepare,
    serve_sctp,
)
from pytest_k8sha.models.network import policy as written
from pytest_k8sha.models.network.connectivity_matrix import (
    EVERY_ROUTE,
    Ask,
    Cell,
    Expected,
    Listener,
    Route,
    cells,
)
from pytest_k8sha.models.network.endpoints import (
    SCTP,
    TCP,
    UDP,
    Address,
    Namespace,
    Place,
    Pod,
    Service,
)
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.nodes.node_roles import is_control_plane

if TYPE_CHECKING:
    from pytest_k8sha.checks.tenancy.network_isolation.connectivity_table import Table
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.expectations import Destination, Visitor
    from pytest_k8sha.experiments.connections.probing.dial import ConnectivityProber
    from pytest_k8sha.models.tenants.tenant import Tenant

METADATA = "the cloud's metadata service"

KUBELET = 10250
ETCD = 2379

SLOW = 4.5
"""Seconds to wait for DNS over TCP. The server closes the connection after two or three, and the agent times out after
five."""

ALLOW_ALL = {
    "podSelector": {},
    "policyTypes": ["Ingress", "Egress"],
    "ingress": [{}],
    "egress": [{}],
}
LIFT = "k8sha-lift"

LIFTED_DEADLINE = 90.0
"""Seconds for every connection to open once the policies are lifted."""

POD_PORTS = tuple((protocol, port) for port in PORTS for protocol in (TCP, UDP))


@dataclass
class Survey:
    """The results of a survey.

    ``owner`` maps a namespace to its tenant, and ``outside`` is the namespace that
    has none. ``lifted`` is the last round with the policies lifted, and ``settled`` the last with them enforced.
    """

    probes: ProbePods
    rules: Rules
    owner: Mapping[str, str]
    outside: str
    every_node: list[Address]
    lifted: Settled
    settled: Settled
    visitors: Mapping[str, Visitor] = field(default_factory=dict)
    """The declared visitors, by the namespace that simulates each."""
    tenants: Sequence[Tenant] = ()
    unasked: Mapping[str, str] = field(default_factory=dict)
    """What was not probed, and why."""

    @property
    def table(self) -> Table:
        return self.settled.table

    def tenant(self, endpoint: Any) -> str:
        """The tenant that a pod belongs to; empty for any other pod."""
        return _owner(self.owner, endpoint)


def survey(
    cluster: ConnectedCluster,
    tenants: Sequence[Tenant],
    *,
    routes: Sequence[Route] = EVERY_ROUTE,
    between: Callable[[str, str], bool] = lambda _, __: True,
) -> Survey:
    """Surveys the tenants' main namespaces over these ``routes``. ``between`` selects pairs of tenants by name.

    An additional policy temporarily lifts the policies, for the probe pods only. The tenants' own objects are not
    changed. Raises `NotEvaluated` if the run may not create pods there.
    """
    foreign = [tenant.name for tenant in tenants if not tenant.owned]
    if foreign:
        raise NotEvaluated(
            f"probe pods can run only in tenants that this run created, not in {', '.join(foreign)}",
            remedy="TEN-NET-015 reads their policies, and TEN-NET-016 probes those with allowProbes: true",
        )

    # Only the privileged level admits the hostNetwork probes.
    privileged = {"pod-security.kubernetes.io/enforce": "privileged"}
    outside = cluster.create_namespace("outside", privileged)
    visitors, unasked = create_visitor_namespaces(cluster, tenants)
    probes = _start_probes(cluster, tenants, visitors, outside)
    nodes = [address_of(node) for node in cluster.resource("v1", "Node").list()]
    owner = {tenant.namespace: tenant.name for tenant in tenants}
    for node, problem in serve_sctp(probes, [*owner, outside]).items():
        unasked.setdefault("SCTP", f"the kernel of {node} does not support it: {problem}")

    tenant_pods = [pod for namespace in owner for pod in probes.pods[namespace]]
    between_pods = pod_connections(probes, owner, visitors, routes)
    connections = [cell for cell in between_pods if _is_selected(cell, owner, between)]
    connections += infrastructure(cluster, tenant_pods)
    for tenant in tenants:
        sources = probes.pods[tenant.namespace]
        connections += destinations(probes, tenant.expects.destinations, sources)

    connections = list(dict.fromkeys(connections))
    # These are probed apart from the others, because each takes seconds; see `SLOW`.
    tcp_dns = dns_connections(cluster, tenant_pods, TCP)
    prober = probes.prober()

    allow_all(cluster, owner, probes.mark)
    try:
        lifted = _probe_lifted(prober, Rules.of(cluster), nodes, connections, tcp_dns)
    finally:
        since = remove_allow_all(cluster, owner)  # also after a failure: no namespace may stay open

    rules = Rules.of(cluster)
    controls = lifted.table.seen
    promises = rules.promises(connections, nodes)
    probe_timeout = probe_timeout_after(controls)
    enforced = settle(prober, promises, lifted=controls, since=since, probe_timeout=probe_timeout)

    dns_promises = rules.promises(tcp_dns, nodes)
    dns = settle(prober, dns_promises, lifted=controls, agreeing=1, probe_timeout=SLOW)
    enforced.table.add(dns.table.promises, dns.table.seen)
    enforced.table.unliftable = unliftable(rules, lifted.table)
    return Survey(
        probes, rules, owner, outside, nodes, lifted, enforced, visitors, tenants, unasked
    )


def _start_probes(
    cluster: ConnectedCluster,
    tenants: Sequence[Tenant],
    visitors: Mapping[str, Visitor],
    outside: str,
) -> ProbePods:
    """Starts probe pods in the main namespace of each tenant, in those of the visitors, and in ``outside``."""
    sites = []
    host_ports = []
    for tenant in tenants:
        expects = tenant.expects
        ports = tuple(visitor.port for visitor in expects.visitors)
        sites.append(Site(tenant.namespace, expects.labels, ports=ports))
        host_ports += [each.port for each in expects.destinations if each.stand_in]

    for namespace, visitor in visitors.items():
        sites.append(Site(namespace, visitor.labels, services=False))

    sites.append(Site(outside, node_ports=True))
    return prepare(cluster, sites, host_site=outside, host_ports=host_ports)


def _is_selected(cell: Cell, owner: Mapping[str, str], between: Callable[[str, str], bool]) -> bool:
    """Whether a connection is to be probed. ``between`` decides only about connections from one tenant to another."""
    source = _owner(owner, cell.source)
    target = _owner(owner, cell.target)
    if source and target and source != target:
        return between(source, target)
    return True


def _probe_lifted(
    prober: ConnectivityProber,
    rules: Rules,
    nodes: Sequence[Address],
    connections: Sequence[Cell],
    tcp_dns: Sequence[Cell],
) -> Settled:
    """Probes the positive controls: waits until the connections work while the policies are lifted."""
    with ThreadPoolExecutor(1) as pool:
        dns_promises = rules.promises(tcp_dns, nodes)
        dns = pool.submit(settle, prober, dns_promises, agreeing=1, probe_timeout=SLOW)
        lifted = settle(
            prober,
            rules.promises(connections, nodes),
            timeout=LIFTED_DEADLINE,
            agreeing=1,
            counts=lambda cell: cell.ask is not Ask.HTTP,  # these targets need not respond
        )
        dns_table = dns.result().table

    lifted.table.add(dns_table.promises, dns_table.seen)
    return lifted


def unliftable(rules: Rules, lifted: Table) -> frozenset[Cell]:
    """The connections between probes that other policies may deny while the NetworkPolicies are lifted."""

    def may_be_denied(cell: Cell, expected: Expected) -> bool:
        by_admin = rules.admin and expected is Expected.BLOCKED
        return bool(by_admin or rules.overruling(cell.source, cell.target, allowed=True))

    denied = []
    for cell, promise in lifted.promises.items():
        if cell.ask is Ask.ECHO and may_be_denied(cell, promise.expected):
            denied.append(cell)
    return frozenset(denied)


def _owner(owner: Mapping[str, str], endpoint: Any) -> str:
    if not isinstance(endpoint, Pod):
        return ""
    return owner.get(endpoint.namespace.name, "")


def create_visitor_namespaces(
    cluster: ConnectedCluster, tenants: Sequence[Tenant]
) -> tuple[dict[str, Visitor], dict[str, str]]:
    """Creates a namespace with the labels of each declared visitor. Also returns the visitors that cannot be simulated,
    with the reason."""
    by_namespace: dict[str, Visitor] = {}
    refused: dict[str, str] = {}
    for visitor in (v for t in tenants for v in t.expects.visitors):
        if NAMESPACE_NAME in visitor.namespace:
            reason = (
                f"its namespace is selected by {NAMESPACE_NAME}, which no other namespace can have"
            )
            refused[f"visitor {visitor.name}"] = reason
        elif not any(visitor.alike(other) for other in by_namespace.values()):
            by_namespace[cluster.create_namespace("visitor", visitor.namespace)] = visitor
    return by_namespace, refused


def destinations(
    probes: ProbePods, declared: Sequence[Destination], sources: Sequence[Pod]
) -> list[Cell]:
    """Lists the connections from each source to its declared external destinations. If a probe pod stands in for one,
    it echoes the nonce."""
    connections: list[Cell] = []
    for destination in declared:
        host = next((p for p in probes.host if p.ip == destination.address), None)
        description = f"{destination.name} at {destination.address}"
        target: Place = (
            host if host and destination.stand_in else Address(destination.address, description)
        )
        ask = Ask.ECHO if target is host else Ask.HTTP
        connections += cells(
            sources, [Listener(target, ((TCP, destination.port),), ask=ask, what=description)]
        )
    return connections


def pod_connections(
    probes: ProbePods,
    owner: Mapping[str, str],
    visitors: Mapping[str, Visitor],
    routes: Sequence[Route],
) -> list[Cell]:
    """Lists the connections between all pods over every route. The outsiders' Services also have node ports. Visitors
    are only sources, never targets."""
    residents = [pod for pod in probes.every if pod.namespace.name not in visitors]
    tenant_pods = [pod for pod in probes.every if pod.namespace.name in owner]
    visitor_pods = [pod for pod in probes.every if pod.namespace.name in visitors]

    connections = _between_residents(probes, residents, routes)
    connections += cells(tenant_pods, _host_listeners(probes))
    connections += cells(visitor_pods, [_tcp_listener(probes, pod) for pod in tenant_pods])
    connections += cells(residents, [Listener(pod, ((SCTP, SCTP_PORT),)) for pod in probes.sctp])
    return connections


def _between_residents(
    probes: ProbePods, residents: Sequence[Pod], routes: Sequence[Route]
) -> list[Cell]:
    listeners = [Listener(pod, POD_PORTS, probes.before(pod)[:1]) for pod in residents]
    connections = []
    for cell in cells(residents, listeners, routes=routes, nodes=probes.nodes):
        if cell.source.same(cell.target):
            continue

        # Service names and IPs route to the same two ports, so one port is enough.
        _, backend_port = cell.ends[0]
        if cell.route is Route.POD_IP or backend_port == PORTS[0]:
            connections.append(cell)
    return connections


def _host_listeners(probes: ProbePods) -> list[Listener]:
    ports = tuple((protocol, port) for port in probes.outer[:2] for protocol in (TCP, UDP))
    return [Listener(pod, ports, what=f"a server outside, on {pod.node}") for pod in probes.host]


def _tcp_listener(probes: ProbePods, pod: Pod) -> Listener:
    return Listener(pod, tuple((TCP, port) for port in probes.served[pod.namespace.name]))


def infrastructure(cluster: ConnectedCluster, sources: Sequence[Pod]) -> list[Cell]:
    """Lists the connections from each source to the cluster's own components."""
    nodes = cluster.resource("v1", "Node").list()
    listeners = []
    for node in nodes:
        address = address_of(node)
        servers = {KUBELET: f"the kubelet of {address.node}"}
        if is_control_plane(node):
            servers[ETCD] = f"etcd on {address.node}"
        for port, what in servers.items():
            listeners.append(Listener(address, ((TCP, port),), ask=Ask.HTTP, what=what))

    connections = cells(sources, listeners)
    connections += metadata_service(cluster, sources)
    connections += api_server(cluster, sources, [address_of(node) for node in nodes])
    connections += dns_connections(cluster, sources)
    return connections


def metadata_service(cluster: ConnectedCluster, sources: Sequence[Pod]) -> list[Cell]:
    """Lists the connections to the metadata service, whose address is in the cluster's spec; none if that is
    `NOWHERE`."""
    if cluster.metadata_service == NOWHERE:
        return []
    address = Address(cluster.metadata_service, METADATA)
    return cells(sources, [Listener(address, ((TCP, 80),), ask=Ask.HTTP, what=METADATA)])


def api_server(
    cluster: ConnectedCluster, sources: Sequence[Pod], nodes: Sequence[Address]
) -> list[Cell]:
    """Lists the connections to the ``kubernetes`` Service. Its endpoints may or may not be control plane nodes."""
    service = cluster.resource("v1", "Service").get("kubernetes", "default")
    nodes_by_ip = {node.ip: node for node in nodes}
    servers = apiservers.endpoints(cluster.client)
    ends = tuple(
        (nodes_by_ip.get(ip, Address(ip, "the API server")), port) for ip, port in servers.items()
    )
    if not ends:
        return []

    address = service["spec"]["clusterIP"]
    return [
        Cell(source, Route.SERVICE_IP, TCP, address, 443, ends, Ask.HTTP, "the API server")
        for source in sources
    ]


def dns_connections(
    cluster: ConnectedCluster, sources: Sequence[Pod], protocol: str = UDP
) -> list[Cell]:
    """Lists the connections to the cluster DNS Service. The TCP probe is an HTTP request, because the agent supports
    nothing else. The server reads it as the start of a long query and closes the connection after a few seconds, which
    proves that it was established."""
    services = cluster.resource("v1", "Service").list("kube-system", labels="k8s-app=kube-dns")
    kube_system = Namespace.of(cluster.resource("v1", "Namespace").get("kube-system"))
    connections: list[Cell] = []
    for service in map(Service.of, services):
        labels = ",".join(f"{k}={v}" for k, v in service.selector.items())
        listed = cluster.resource("v1", "Pod").list("kube-system", labels=labels)
        pods = [Pod.of(pod, kube_system) for pod in listed if pod.get("status", {}).get("podIP")]
        ends = tuple(service.backends(protocol, 53, pods))
        if ends:
            ask = Ask.DNS if protocol == UDP else Ask.SLOW
            title = "the cluster's name server"
            connections += [
                Cell(source, Route.SERVICE_IP, protocol, service.cluster_ip, 53, ends, ask, title)
                for source in sources
            ]
    return connections


def allow_all(cluster: ConnectedCluster, namespaces: Mapping[str, str], mark: str) -> None:
    """Adds a policy to each namespace that allows all traffic of the probe pods."""
    spec = {**ALLOW_ALL, "podSelector": {"matchLabels": {LABEL: mark}}}
    policies = cluster.resource(written.API_VERSION, "NetworkPolicy")
    for namespace in namespaces:
        policies.create({"metadata": {"name": LIFT}, "spec": spec}, namespace)


def remove_allow_all(cluster: ConnectedCluster, namespaces: Mapping[str, str]) -> float:
    """Undoes `allow_all`, and returns the time at which that was accepted."""
    policies = cluster.resource(written.API_VERSION, "NetworkPolicy")
    for namespace in namespaces:
        policies.delete(LIFT, namespace, missing_ok=True)
    return clock.now()


def clear(cluster: ConnectedCluster, survey: Survey) -> None:
    """Deletes everything that the survey created."""
    remove_allow_all(cluster, survey.owner)
    survey.probes.clear()
    for namespace in (survey.outside, *survey.visitors):
        cluster.delete_namespace(namespace, wait=False)
