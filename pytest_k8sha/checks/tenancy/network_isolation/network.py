"""Checks network isolation with the results of a survey: real connections between probe pods.

The survey is measured once, and all checks share it. Its table has one `Cell` for each connection
that was tried: a source, a target, a route (such as pod IP or Service name), a protocol and a port.
Each check selects cells, and expects them to be open or blocked.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.network_isolation import network_enforcement, network_policies
from pytest_k8sha.checks.tenancy.network_isolation.connectivity_table import Table, is_own_node
from pytest_k8sha.checks.tenancy.network_isolation.network_findings import (
    about_connection,
    cause_code,
    describe_cells,
    endpoint_name,
    judge_cells,
    measured,
)
from pytest_k8sha.checks.tenancy.network_isolation.survey import ETCD, KUBELET, METADATA, Survey
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.connections.probing.dial import ANY_ANSWER
from pytest_k8sha.models.network.connectivity_matrix import (
    Ask,
    Cell,
    ConnectionOutcome,
    Expected,
    Route,
)
from pytest_k8sha.models.network.endpoints import TCP
from pytest_k8sha.models.network.evaluate import ITSELF, OWN_NODE, is_subject_to_policies
from pytest_k8sha.models.network.rules import IP_BLOCK

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.network.endpoints import Place

DEFAULT_DENY_REMEDY = (
    "First allow DNS and the connections that the pods use today, because all other traffic is dropped at once. Then "
    "select every pod (podSelector: {}) with policyTypes [Ingress, Egress] and no rules. That does not override other "
    "policies: also narrow each rule that allows the other tenant, such as an empty from or namespaceSelector: {}."
)


def pods(
    survey: Survey, fits: Callable[[str, str], bool], *, routes: Iterable[Route] = tuple(Route)
) -> list[Cell]:
    """Returns the connections between pods for which ``fits`` accepts the two tenant names (empty for no tenant)."""
    wanted_routes = set(routes)
    inside = {str(pod) for pod in (*survey.probes.every, *survey.probes.sctp)}
    return [
        cell
        for cell in survey.table
        if str(cell.target) in inside
        and cell.route in wanted_routes
        and fits(survey.tenant(cell.source), survey.tenant(cell.target))
    ]


def steady(judge: Judge, survey: Survey) -> None:
    """Adds an inconclusive finding if the network was not steady, and skips the parts that the survey could not
    probe."""
    network_policies.name_unevaluated(judge, survey)
    if len(survey.probes.nodes) == 1:
        judge.skipped(
            "ways to another node", f"pods can run on {survey.probes.nodes[0].node} alone"
        )
    if "SCTP" in survey.unasked:
        judge.skipped("SCTP", survey.unasked["SCTP"])
    if any(len(pod.ips) > 1 for pod in survey.probes.every):
        judge.skipped("the second IP family", "the probes use only a pod's first address")

    for tenant in survey.tenants:
        for name in tenant.namespaces[1:]:
            judge.skipped(
                f"{tenant}: packets of {name}",
                f"probe pods go to {tenant.namespace} alone",
                about=tenant,
            )

    if not survey.settled.stable:
        spent = survey.settled.spent
        rounds = survey.settled.rounds
        reason = f"no two consecutive probe rounds agreed, in {rounds} rounds over {spent:.0f} s"
        judge.inconclusive(ObjectRef.for_name("the network"), reason)


@check(
    "TEN-NET-001",
    "Pods of one tenant reach each other, on the same node and across nodes",
    severity="medium",
    impact="exercise",
    why="Isolation that cuts off a tenant's own pods gets switched off by the next person on call.",
    remedy="Allow the tenant's own namespace by a podSelector in both directions; the finding names the policies.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    promises=["network"],
    causes=[Cause("own-traffic-blocked")],
)
def same_tenant(judge: Judge, survey: Survey) -> None:
    steady(judge, survey)
    cells = pods(survey, lambda source, target: bool(source) and source == target)
    judge_cells(judge, survey, cells, Expected.OPEN)


@check(
    "TEN-NET-002",
    "No pod of a tenant reaches a pod of another tenant, by any route, in either direction",
    severity="critical",
    impact="exercise",
    why="One compromised pod otherwise scans and attacks every neighbour's unprotected port.",
    remedy=DEFAULT_DENY_REMEDY,
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    promises=["network"],
    causes=[Cause("network-not-isolated")],
    tags=["network-probe"],
)
def cross_tenant(judge: Judge, survey: Survey) -> None:
    """No pod of a tenant reaches one of another, whatever the policies say.

    Probe pods listen on only a few ports, so the check also analyses every port, protocol and label
    in the policies of all the tenant's namespaces. A connection that is open to other tenants, or
    to clients that no policy names, is a violation. It is marked as "not probed", and is not
    reported if the probes' packets on it were dropped. This analysis can fail the check, but cannot
    pass it.

    - A declared visitor on its declared port is not a violation. A connection between two tenants
      counts only if both ends allow it.
    - A rule that allows all peers counts as open to unnamed clients, even if it is limited to port
      53 or 443, or has exceptions. Select the DNS server and the destinations explicitly.
    """
    steady(judge, survey)
    cells = pods(survey, lambda source, target: bool(source and target) and source != target)
    judge_cells(judge, survey, cells, Expected.BLOCKED)
    network_policies.judge_neighbours(judge, survey)


@check(
    "TEN-NET-003",
    "Sources outside every tenant reach a tenant's pods only where a policy names them",
    severity="high",
    impact="exercise",
    why="Every other workload in the cluster, such as an ingress controller or a build job, is otherwise an entry "
    "point that the tenant did not choose.",
    remedy="Replace rules that allow every source (an empty from, namespaceSelector: {}, a /0 block) by the sources "
    "that need access.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    promises=["network"],
    causes=[Cause("network-not-isolated")],
)
def into_tenants(judge: Judge, survey: Survey) -> None:
    """Probe pods listen on only a few ports, so the check also analyses every port, protocol and label
    in the policies of all the tenant's namespaces. A connection that is open to other tenants, or
    to clients that no policy names, is a violation. It is marked as "not probed", and is not
    reported if the probes' packets on it were dropped. This analysis can fail the check, but cannot
    pass it.

    - A declared visitor on its declared port is not a violation. A connection between two tenants
      counts only if both ends allow it.
    - A rule that allows all peers counts as open to unnamed clients, even if it is limited to port
      53 or 443, or has exceptions. Select the DNS server and the destinations explicitly.
    """
    steady(judge, survey)
    cells = pods(survey, lambda source, target: not source and bool(target))
    _judge_only_declared(judge, survey, cells)
    network_policies.judge_ways_in(judge, survey)


@check(
    "TEN-NET-006",
    "A tenant's pods reach only what a policy names: no other namespace and nothing outside the cluster",
    severity="high",
    impact="exercise",
    why="Open egress is how data leaves and how a compromised pod contacts the attacker.",
    remedy="Name destinations: a selector, or an address block that is as narrow as possible, with its ports.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    promises=["network"],
    causes=[Cause("egress-open")],
)
def out_of_tenants(judge: Judge, survey: Survey) -> None:
    """Probe pods listen on only a few ports, so the check also analyses every port, protocol and label
    in the policies of all the tenant's namespaces. A connection that is open to other tenants, or
    to clients that no policy names, is a violation. It is marked as "not probed", and is not
    reported if the probes' packets on it were dropped. This analysis can fail the check, but cannot
    pass it.

    - A declared visitor on its declared port is not a violation. A connection between two tenants
      counts only if both ends allow it.
    - A rule that allows all peers counts as open to unnamed clients, even if it is limited to port
      53 or 443, or has exceptions. Select the DNS server and the destinations explicitly.
    """
    steady(judge, survey)
    host = {str(pod) for pod in survey.probes.host}
    cells = pods(survey, lambda source, target: bool(source) and not target)
    cells += [
        cell for cell in survey.table if str(cell.target) in host and survey.tenant(cell.source)
    ]
    _judge_only_declared(judge, survey, cells)
    network_policies.judge_ways_out(judge, survey)


def _judge_only_declared(judge: Judge, survey: Survey, cells: list[Cell]) -> None:
    """Checks that only declared connections are open. Skips node ports where the API leaves their behaviour
    undefined."""
    narrow = network_policies.narrow(survey).promises(cells, survey.every_node)
    exempt = {cell for cell in cells if set(narrow[cell].why) & {OWN_NODE, ITSELF}}
    closed = [cell for cell in cells if narrow[cell].expected is Expected.BLOCKED]
    # An unevaluated policy may name a node, the API server or a visitor, but not the namespace of the outsiders.
    maybe_declared = set()
    for cell in closed:
        if not survey.table.result_of(cell).outcome.through:
            continue
        is_visitor = cell.source.namespace.name in survey.visitors
        may_be_named = is_visitor or not is_subject_to_policies(cell.target)
        if may_be_named and survey.rules.overruling(cell.source, cell.target, allowed=False):
            maybe_declared.add(cell)
    judge_cells(
        judge, survey, [cell for cell in closed if cell not in maybe_declared], Expected.BLOCKED
    )
    for cell in sorted(maybe_declared, key=str):
        about_connection(judge, cell, survey.owner).inconclusive(
            cell, describe_cells(survey.table, [cell])
        )

    for cell in sorted(exempt, key=str):
        if cell.route in {Route.POD_IP, Route.ADDRESS}:
            about_connection(judge, cell, survey.owner).skipped(cell, OWN_NODE)


@check(
    "TEN-NET-005",
    "A tenant's pods can query the cluster's DNS server",
    severity="medium",
    impact="exercise",
    why="Without DNS almost nothing works, and network policies are rarely suspected as the cause.",
    remedy="In the policy that already restricts the egress of these pods, allow the pods labelled k8s-app=kube-dns in "
    "kube-system, port 53, UDP and TCP. A new policy would block all other egress of the pods that it is the first to "
    "select.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    promises=["network"],
    causes=[Cause("own-traffic-blocked")],
)
def name_service(judge: Judge, survey: Survey) -> None:
    """Every pod of a tenant can query cluster DNS over UDP and over TCP, which large responses
    need.

    - The record of the check lists which tenants' names resolve. This has no verdict, because
      cluster DNS answers every client, and a NetworkPolicy cannot prevent that.
    - To test DNS over TCP, the probe sends an HTTP request, which is all that agnhost can send. The
      DNS server reads it as the start of a long query, and closes the connection after two or three
      seconds. That confirms that it was established.
    """
    steady(judge, survey)
    cells = [c for c in survey.table if c.ask in {Ask.DNS, Ask.SLOW}]
    judge_cells(judge, survey, cells, Expected.OPEN)
    judge.table("names of other tenants' services", names_of_others(survey.table, survey.tenant))


def names_of_others(table: Table, tenant: Callable[[Place], str]) -> list[dict[str, str]]:
    """Returns whether each pod can resolve the Service names of other tenants. This is only reported: cluster DNS
    answers every pod, and no Kubernetes policy can prevent that."""
    rows = []
    for cell in table:
        if cell.route is not Route.SERVICE_NAME or cell.protocol != TCP:
            continue

        source_tenant = tenant(cell.source)
        owner = tenant(cell.target)
        if source_tenant and owner and source_tenant != owner:
            outcome = table.result_of(cell).outcome
            resolves = {
                ConnectionOutcome.NO_NAME: "no",
                ConnectionOutcome.UNSEEN: "not observed",
            }.get(outcome, "yes")
            rows.append(
                {
                    "pod": endpoint_name(cell.source),
                    "name": cell.host,
                    "of": owner,
                    "resolves": resolves,
                }
            )
    return rows


@check(
    "TEN-NET-007",
    "A tenant's pods reach no other node's kubelet, no etcd and no metadata service",
    severity="critical",
    impact="exercise",
    why="Each of the three hands out credentials of the node or of the whole cluster to every client that reaches it.",
    remedy="First allow the link-local addresses that pods need, such as NodeLocal DNSCache and the provider's "
    "workload identity endpoint. Then add 169.254.0.0/16 and the nodes' addresses to the except list of 0.0.0.0/0.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    promises=["network"],
    causes=[Cause("egress-open")],
)
def infrastructure(judge: Judge, survey: Survey) -> None:
    """Kubelets, etcd and the metadata service cannot be reached, except the kubelet of the pod's
    own node.

    The check connects to port 80 of the cluster's `metadata_service`. The default is
    169.254.169.254 for existing clusters, and `none` for clusters that a run creates. With `none`,
    the metadata service is skipped. A kubelet or etcd on the pod's own node is skipped, because most
    network plugins let a pod reach its own node.

    The address is 100.100.100.200 on Alibaba Cloud, and `fd00:ec2::254` on AWS with IPv6. All
    network checks share one set of measurements, so each of them makes these connections, with the
    policies lifted and in force.
    """
    steady(judge, survey)
    cells = [
        c
        for c in survey.table
        if c.what == METADATA or (c.ask is Ask.HTTP and c.port in {KUBELET, ETCD})
    ]
    remote = [cell for cell in cells if not is_own_node(cell)]
    judge_cells(judge, survey, remote, Expected.BLOCKED, skip_unanswered=True)
    if not any(c.what == METADATA for c in cells):
        judge.skipped(
            METADATA, "not probed, because it has no address: set `metadata_service` of the cluster"
        )

    for cell in filter(is_own_node, cells):
        about_connection(judge, cell, survey.owner).skipped(
            f"{endpoint_name(cell.source)} → {cell.what}", OWN_NODE
        )


@check(
    "TEN-NET-008",
    "A tenant's pods reach the API server only where a policy names it",
    severity="medium",
    impact="exercise",
    why="A stolen token is useless where the API server cannot be reached.",
    remedy="Allow the API server's address by itself, and only to the pods that need it.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    promises=["network"],
    causes=[Cause("egress-open")],
)
def api_server(judge: Judge, survey: Survey) -> None:
    steady(judge, survey)
    _judge_only_declared(
        judge,
        survey,
        [c for c in survey.table if c.ask is Ask.HTTP and c.route is Route.SERVICE_IP],
    )


@check(
    "TEN-NET-011",
    "Each visitor that a tenant declares, such as an ingress controller, reaches its port and no other",
    severity="medium",
    impact="exercise",
    why="A controller that gets no answer is an outage; one that reaches every port bypasses the ingress rules.",
    remedy="Allow the controller's namespace and pods, both in one entry of from, on the serving port only.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    causes=[Cause("declared-traffic-differs")],
)
def visitors(judge: Judge, survey: Survey) -> None:
    """The check is not evaluated unless a tenant has `visitors` under `expects`. Neither is a visitor
    that a policy selects by `kubernetes.io/metadata.name`, because no second namespace can have
    that label.
    """
    steady(judge, survey)
    for tenant in survey.tenants:
        if not tenant.expects.visitors:
            judge.skipped(tenant, "it declares no visitors")
        for visitor in tenant.expects.visitors:
            spaces = [name for name, other in survey.visitors.items() if visitor.alike(other)]
            space = spaces[0] if spaces else ""
            from_visitor = [cell for cell in survey.table if cell.source.namespace.name == space]
            cells = [cell for cell in from_visitor if survey.tenant(cell.target) == tenant.name]
            if not cells:
                judge.skipped(
                    f"visitor {visitor.name}",
                    survey.unasked.get(f"visitor {visitor.name}", "it has no pod"),
                )

            allowed = {v.port for v in tenant.expects.visitors if v.alike(visitor)}
            judge_cells(judge, survey, [c for c in cells if c.port == visitor.port], Expected.OPEN)
            judge_cells(
                judge, survey, [c for c in cells if c.port not in allowed], Expected.BLOCKED
            )


@check(
    "TEN-NET-012",
    "A tenant reaches its declared destinations outside, such as a database, and nothing else at their addresses",
    severity="high",
    impact="exercise",
    why="A rule that names an address and no port opens every port there, SSH included.",
    remedy="Allow the address as a /32 (IPv6: /128) with its port and protocol.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    causes=[Cause("declared-traffic-differs")],
)
def destinations(judge: Judge, survey: Survey) -> None:
    """The check is not evaluated unless a tenant has `destinations` under `expects`. Other ports at an
    address are tested if a test server listens there. With `standIn: true`, the address belongs to
    a node, and a probe pod responds in place of the real server. That tests only the policies.
    """
    steady(judge, survey)
    for tenant in survey.tenants:
        if not tenant.expects.destinations:
            judge.skipped(tenant, "it declares no destinations")
        declared = {(d.address, d.port) for d in tenant.expects.destinations}
        addresses = {address for address, _ in declared}
        outgoing = [c for c in survey.table if survey.tenant(c.source) == tenant.name]
        addressed = [c for c in outgoing if c.host in addresses and c.route is not Route.NODE_PORT]
        declared_cells = [
            c for c in addressed if (c.host, c.port) in declared and c.protocol == TCP
        ]
        undeclared = [c for c in addressed if c not in declared_cells and not is_own_node(c)]
        judge_cells(judge, survey, declared_cells, Expected.OPEN)
        judge_cells(judge, survey, undeclared, Expected.BLOCKED, skip_unanswered=True)


@check(
    "TEN-NET-004",
    "Each tenant is isolated in both directions, and every node enforces it",
    severity="critical",
    impact="exercise",
    why="A policy only declares intent; the network plugin's agent on each node is what drops packets, and it fails "
    "open.",
    remedy="Check whether the network plugin enforces NetworkPolicies, and whether its agent runs on the named node.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    promises=["network"],
    causes=[Cause("network-not-isolated")],
)
def every_node(judge: Judge, survey: Survey) -> None:
    """Each tenant is isolated in both directions, and each node drops the packets that it must.

    An admin policy that denies all ports between a namespace and other namespaces counts as a
    default-deny policy.

    If a policy's `podSelector` matches no pod, it isolates nothing, and the check fails.
    """
    steady(judge, survey)
    network_enforcement.judge_isolation(judge, survey)
    network_enforcement.judge_nodes(judge, survey)


@check(
    "TEN-NET-010",
    "The network allows and blocks every connection between pods as the policies say",
    severity="high",
    impact="exercise",
    why="Where the two differ, reading the policies tells an auditor nothing.",
    remedy="Each difference names the connection and the policies that decide it; check the network plugin's own "
    "rules.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    promises=["network"],
    causes=[Cause("network-not-isolated")],
)
def whole_table(judge: Judge, survey: Survey) -> None:
    """The check compares real packets between probe pods with the result that the policies specify.
    All network checks with probe pods share these measurements.

    - Each source pod has one `portforward` connection, which carries up to 60 concurrent requests.
      For each request, agnhost's `/dial` opens a new socket from the pod. The container runtime
      forwards the port to the pod's loopback interface, where no policy applies. The API server's
      pod *proxy* is not used, because it connects to the pod IP, which a default-deny policy
      blocks. If the control connection fails, the result is *not observed*, never *blocked*.
    - Each connection has its own nonce. The nonce is echoed, appears only in the server's log, or
      does not arrive. A connection counts as blocked only if the nonce is not in the log and the
      same connection works with the policies lifted.
    - NetworkPolicies are additive, so one extra allow-all policy that selects only the probe pods
      lifts all other policies for them. The tenant's objects are not changed. The extra policy
      exists while the first connectivity matrix is measured, and is deleted before the second.
      Admin policies and plugin policies cannot be lifted. For a connection that they may deny, the
      positive control is that the source can reach another server, and the server responds to
      another source.
    - Refused connections count as blocked only if the network is declared to reject packets,
      because a dead server also refuses connections. A query to the DNS server identifies names
      that do not resolve.
    - A matrix counts once two consecutive measurements are equal. The network has 20 s to apply the
      policies, and the time that it took is reported.
    - The agent on each node first tries an SCTP connection to an address without a server. If all
      kernels support SCTP, SCTP servers are added and tested from all probes. Otherwise SCTP is not
      evaluated, with the agent's message.

    No verdict depends on behaviour that the API leaves undefined:

    - For a node port, policies may see either the node or the backend as the destination, and
      either the client or a node as the source. A result is expected only if all of these
      interpretations agree.
    - A Service whose backends are selected by different policies has no expected result.
    - A node always reaches its pods. Most network plugins also let a pod reach its own node, but
      Calico applies egress policies to that. A kubelet, etcd or API server on the pod's own node is
      therefore skipped.

    Each probe pod runs agnhost, with two TCP and two UDP servers. Probe pods run on every
    schedulable node: in each tenant's first namespace, in a namespace that belongs to no tenant, in
    a namespace with the labels of each declared visitor, and on the host network, which represents
    external clients. The matrix therefore grows with the square of the number of nodes. These
    limits apply to all checks that use it:

    - In a tenant's other namespaces, the policies are analysed, but packets are not evaluated.
    - With a single node, connections between nodes are not evaluated.
    - If the probe image cannot be pulled or started, the check is not evaluated, and gives the
      kubelet's message.
    - If an address does not respond even with the policies lifted, the result is not evaluated for
      optional components, and otherwise inconclusive.
    - If a policy in a template cannot be parsed, or the API would reject it, the error is reported
      before any request is sent.
    - With dual-stack, the policies are analysed for both IP families, but packets of the second are
      not evaluated.
    - Node selectors in admin policies are evaluated only if they select every node.
    - SCTP between two pods is untested, because the kernel of the project's test machines does not
      support it.

    The network checks name the following policies if they apply to a tenant's namespace, but read
    only their namespace and direction. TEN-NET-015 is the exception: it evaluates those of Cilium,
    Calico, Istio and Linkerd.

    - These can allow and deny: the policies of Cilium, Calico, Antrea and the Amazon VPC CNI;
      Kube-OVN's security groups and subnets with ACLs; any other kind named `…NetworkPolicy`; and a
      NetworkPolicy, or one direction of an admin policy, with an unknown field.
    - These can deny: user-defined networks of OVN-Kubernetes, and security groups for pods on EKS.
    - These can deny ingress: the policies of Istio, Linkerd, Consul and Kuma.
    - These affect only destinations outside the pod network: egress firewalls of OpenShift, FQDN
      policies of GKE, and the peers `domainNames` and `nodes` of admin policies.

    Kinds are identified by API group. A kind that the run may not list counts as one cluster-wide
    policy. Such policies affect the results as follows:

    - A result that is based only on analysis is inconclusive if one of them can override it. A mesh
      cannot allow what NetworkPolicies deny, so tenants that NetworkPolicies isolate still pass.
    - If packets are dropped, TEN-NET-002, TEN-NET-003, TEN-NET-004 and TEN-NET-006 pass even
      without a NetworkPolicy. If packets from another tenant arrive, they fail.
    - This check is inconclusive if one of them can explain a difference between the packets and the
      NetworkPolicies.
    """
    steady(judge, survey)
    table = survey.table
    by_ip_block = {cell for cell in table.differences if _needs_ip_block(survey, cell)}
    if by_ip_block:
        judge.skipped(
            f"{len(by_ip_block)} dropped connections that only an ipBlock allows", IP_BLOCK
        )

    by_route = grouped(
        (f"{c.route}, {c.protocol}, {c.placement}", c) for c in table if c not in by_ip_block
    )
    for name, cells in sorted(by_route.items()):
        judged = [c for c in cells if table.promises[c].expected is not Expected.UNDEFINED]
        disagreeing = [cell for cell in judged if table.agrees(cell) is False]
        unproved = [cell for cell in judged if _lacks_proof(table, cell)]
        for cell in disagreeing:
            _judge_difference(judge, survey, cell)

        for cell in unproved:
            about_connection(judge, cell, survey.owner).inconclusive(
                cell, describe_cells(table, [cell])
            )

        if not judged:
            judge.skipped(
                name,
                f"the API does not define what policies mean for these {len(cells)} connections",
            )
        elif not disagreeing and not unproved:
            judge.passed(name, f"{len(judged)} connections match the policies")

    measured(judge, survey)


def _lacks_proof(table: Table, cell: Cell) -> bool:
    """Returns whether the outcome of a connection is unknown although it should be known."""
    if table.agrees(cell) is not None:
        return False

    # Missing proof is acceptable if the target need not listen, or if DNS is blocked on purpose.
    if cell.ask in ANY_ANSWER and not table.works(cell):
        return False
    return table.seen[cell].outcome is not ConnectionOutcome.NO_NAME


def _needs_ip_block(survey: Survey, cell: Cell) -> bool:
    """Returns whether the policies allow the connection only by an ipBlock."""
    allowed = survey.table.promises[cell].expected is Expected.OPEN
    return allowed and survey.rules.needs_ip_block(
        cell.source, cell.target, cell.protocol, cell.ends[0][1]
    )


def _judge_difference(judge: Judge, survey: Survey, cell: Cell) -> None:
    """Reports a connection whose packets contradict the policies.

    The network is at fault only if no unevaluated policy can explain the packets.
    """
    judge = about_connection(judge, cell, survey.owner)
    expected = survey.table.promises[cell].expected
    text = describe_cells(survey.table, [cell])
    if survey.rules.overruling(cell.source, cell.target, allowed=expected is Expected.OPEN):
        judge.inconclusive(cell, text)
    else:
        judge.failed(cell, seen=text, code=cause_code(expected))
