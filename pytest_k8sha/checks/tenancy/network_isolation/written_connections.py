"""Evaluates what the policies allow between tenants. Creates nothing and sends no traffic, so it is safe in
production."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes.network import Isolation, isolate, no_fix_reason
from pytest_k8sha.checks.tenancy.network_isolation import enforcing_agents
from pytest_k8sha.checks.tenancy.network_isolation.harmless_openings import HarmlessOpenings
from pytest_k8sha.checks.tenancy.network_isolation.network_policies import SHOWN
from pytest_k8sha.checks.tenancy.remedies import ISOLATE_INGRESS
from pytest_k8sha.checks.tenancy.requirements import require_neighbour
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ALL_NAMESPACES, EXCEPT_TENANT, OTHER_TENANTS, ObjectRef
from pytest_k8sha.core.text import listed, noun_for
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.lint.manifest_rules import tenancy_rules
from pytest_k8sha.models.network import tenant_connections
from pytest_k8sha.models.network.kubernetes_steps import is_for_everybody
from pytest_k8sha.models.network.policy import policy_ref
from pytest_k8sha.models.network.rules import IP_BLOCK

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.network.openings import Admission, Opening, TenantPods
    from pytest_k8sha.models.network.reachability import Reachability
    from pytest_k8sha.models.network.tenant_connections import TenantConnections
    from pytest_k8sha.models.tenants.tenant import Tenant

    Harmless = Callable[[Opening, Mapping[str, Sequence[Opening]]], str]
    """`HarmlessOpenings.reason`."""

REMEDIES: dict[Admission, str] = {
    "not isolated": (
        "for the pods that no policy isolates yet, first allow the sources that connect today, because all others "
        "are dropped at once; then give {space} a NetworkPolicy that selects every pod (podSelector: {{}}) with "
        "policyTypes [Ingress] and no rules"
    ),
    "everybody": "admit only the namespaces that connect today to {space}",
    "named": "limit {rules} to the namespaces, pods and ports that need the access",
}
KEEP_IF_INTENDED = (
    "if this access is intended, keep the rule, and accept the finding with `k8sha accept`"
)
CODES: dict[Admission, str] = {
    "not isolated": "ingress-not-isolated",
    "everybody": "ingress-from-all-namespaces",
    "named": "ingress-from-tenant",
}


@check(
    "TEN-NET-015",
    "The network policies let no pod of a tenant reach a pod of another tenant",
    severity="critical",
    impact="observe",
    promises=["network"],
    why="A policy whose selector matches no pod isolates none, and nothing reports it: the neighbour's database is "
    "open.",
    remedy=ISOLATE_INGRESS,
    controls=controls.NETWORK_SEGMENTATION,
    on_manifests=tenancy_rules.unused_policies,
    causes=[
        Cause(
            "network-policy-too-wide",
            "exposed",
            "{object} {has|have} a network policy that lets other tenants in",
            object="namespace",
            remedy="Limit each rule that the findings name to the namespaces and pods that need to connect.",
        ),
        Cause("no-default-deny", code="ingress-not-isolated"),
        Cause(
            "network-policies-not-enforced",
            "exposed",
            "The network plugin of {object} does not enforce NetworkPolicies",
            code=enforcing_agents.NOT_ENFORCED,
            object="cluster",
        ),
        Cause("selects-nothing", code="selects-no-pods"),
        Cause(
            "invalid-network-policy",
            "broken",
            "{object} {is|are} rejected by the API server",
            code="invalid-field",
        ),
    ],
    reads=[
        *permissions.ROUTES,
        *permissions.of_group(
            "adminnetworkpolicies baselineadminnetworkpolicies clusternetworkpolicies",
            "policy.networking.k8s.io",
        ),
    ],
    on_copy="configuration",
    tags=["reads-add-ons", "network-policies"],
)
def judge_written(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Evaluates which connections between tenants the policies allow. The check sends no packets.
    A connection is open if the policies at both ends allow it.

    Something must enforce the tenants' NetworkPolicies: Antrea, Azure NPM, Calico, Cilium, k3s,
    kindnet, kube-network-policies, kube-router, OpenShift SDN, OVN, Weave Net, or the policy agent
    of the Amazon VPC CNI. The check fails if Flannel, kube-router or the Amazon VPC CNI runs
    without one of these. Any other network plugin is listed as skipped, and only real connections
    then show that the tenants are isolated.

    A finding is identified by the target tenant and the ports. Only the finding for a rule that
    admits certain tenants is also identified by those. A further workload on the same ports, or a
    tenant that is created later, does not make it new. An existing tenant that gains the access
    does, unless the exception was written with `--team` or `--namespace`.

    The fix is a NetworkPolicy that admits the current namespaces of the tenant and of the platform,
    and one for each Service that other tenants are known to call. There is no fix if the namespace
    has a route, load balancer, node port, host port, webhook, or an Ingress whose controller is not
    found. Neither is there one if admin policies exist, if only some pods are isolated, or for
    egress; or if a pod of another tenant may list the namespace's endpoints, as a metrics scraper
    does.

    An open connection is a suggestion, and not a problem, in these cases:

    - The rule names the client's namespace, or a label that only its tenant has, and at most 16
      ports. The fix writes such rules.
    - A policy selects the pod, and an Ingress, a route, a load balancer or a node port publishes
      each open port anyway. One that may ask for a login or limit its clients does not count.
    - No pod runs in the namespace, and the run did not create it.

    On a copy, the check is not evaluated if values of the policies are redacted.

    The check reports one finding for each tenant and group of sources with the same access, and a
    table of all results. Rules that admit too much have a finding for each namespace.

    - The creator of a pod chooses its labels. A rule with `namespaceSelector: {}` and a pod label,
      in a NetworkPolicy or an admin policy, therefore admits every tenant, even if no running pod
      has that label. The exception is a label that every pod of a tenant is required to have
      (`labels` under `expects`).
    - If RBAC lets a tenant update or create namespaces, a rule that selects namespaces by label is
      inconclusive for that tenant. The namespace name label and the labels of Capsule, Rancher and
      HNC are treated as protected.
    - Whether an `ipBlock` matches pod IPs depends on the network plugin: it does in Calico, but not
      in Cilium. A connection that only an `ipBlock` allows fails with that note. If the cluster
      serves Cilium's kinds, Cilium's settings decide. Without them and without a policy of Cilium,
      it is inconclusive.
    - An expected client (a *visitor*) that connects to its declared port is not a violation.
    - Tenants that can reach the same pods for the same reason share one finding. Pods that no
      policy isolates (`no-default-deny`) and rules that admit too much (`network-policy-too-wide`)
      are separate problems, because a default deny does not close what a rule allows.
    - The remedy names each such rule and its mistake, such as
      `spec.ingress[0] of NetworkPolicy payments/postgresql has no "from"`. Rules are counted from
      0. This includes admin policies, and those of Cilium, Calico, Istio and Linkerd.
    - Pods on the host network are skipped, because NetworkPolicies do not apply to them.

    Policies of add-ons are evaluated too. A part that is not evaluated makes a connection
    inconclusive only if the answer depends on it.

    - For Cilium, the check evaluates namespaced and cluster-wide policies, deny rules, entities,
      namespace and service account labels, and `enableDefaultDeny`. It reads the enforcement mode,
      audit mode and label filter from `cilium-config`. It does not evaluate `authentication`,
      `toServices`, `fromRequires`, empty lists of peers, named egress ports, invalid policies.
    - For Calico, it evaluates NetworkPolicy and GlobalNetworkPolicy of both API groups, tiers,
      order, `Pass`, selectors, service accounts, Services and network sets. Kubernetes policies
      count at order 1000 of the default tier. It does not evaluate invalid policies, source ports,
      a missing tier, a Service without a namespace, a tier that also has admin policies, a
      direction without `types` and rules, policies of equal order that releases sort differently.
    - For Istio, it evaluates `DENY` and `ALLOW`, the root namespace and trust domain of the mesh
      configuration, identities, PeerAuthentication, HTTP and TCP ports, excluded ports, sidecar and
      ambient mode with its tunnel port. It does not evaluate `CUSTOM`, tokens, `remoteIpBlocks`,
      SNI, path templates, waypoints, gateways, `excludeInterfaces`, a pod or policy outside
      `discoverySelectors`, a policy whose `istio.io/rev` label is not the revision of the pod.
    - For Linkerd, it evaluates Server and `accessPolicy`, AuthorizationPolicy for a Server,
      namespace or route, ServerAuthorization, MeshTLSAuthentication, NetworkAuthentication, the
      default policy, skipped ports and subnets. It does not evaluate invalid objects.

    These cases need care:

    - A mesh does not filter pods without a proxy, health checks, the proxy's own ports, UDP or
      SCTP. A UDP or SCTP port counts as open if a container, a Service or an ingress rule names it.
      The other UDP and SCTP ports, health checks and the proxy's ports are listed as skipped.
    - Without strict mutual TLS, a client without a proxy has no identity, so an Istio `DENY` rule
      for its namespace does not stop it. The result then shows
      `any new pod of web without the proxy of Istio`.
    - By default, Linkerd does not filter IPv6 (`disableIPv6`), so its policies do not close a
      dual-stack pod. This setting is read from the pod's `linkerd-init` container. The settings of
      Linkerd's CNI plugin are not read.
    - A Linkerd Server does not close a port that the pod does not declare: the proxy applies the
      pod's default policy until it has looked the port up.
    - A port in `config.linkerd.io/opaque-ports` counts as open for a client that its Server
      authorizes only for HTTP. That client's proxy forwards TCP and is refused, but the client
      controls its proxy.
    - A new pod may get an address like that of any tenant's pod. A CIDR that contains only some of
      those is inconclusive.
    - In a namespace without pods, mesh policies are inconclusive unless the namespace enables
      injection.
    - Calico's CRDs accept ports that Typha cannot decode, such as `"80,443"`. Typha then passes on
      no further policy of that kind, in any namespace. None of Calico's policies are evaluated
      until the port is corrected. TEN-CAL-001 names the policy.
    - In a Cilium cluster mesh, pods of other clusters are not considered as clients, and the result
      says so.
    - If both Cilium and Calico are configured, a connection is decided only if they agree.
    - Settings are read from ConfigMaps outside the tenants' namespaces. If there is none, the
      result names the defaults that it assumes. If the settings or one of the add-on's kinds cannot
      be listed, its policies are not evaluated.

    AdminNetworkPolicy, BaselineAdminNetworkPolicy and ClusterNetworkPolicy are evaluated. Host
    policies, per-node settings, EnvoyFilters and connections that another workload forwards are
    not. A finding for a namespace with an add-on's policies has no patch, because a new
    NetworkPolicy could cut off their clients.
    """
    require_neighbour(tenants)
    by_name = {tenant.name: tenant for tenant in tenants}
    connections = tenant_connections.read(cluster, tenants)
    created = {name for tenant in tenants if tenant.owned for name in tenant.namespaces}
    harmless = HarmlessOpenings(cluster, connections, created)
    judge_connections(
        judge,
        connections,
        lambda name: isolate(cluster, tenants, by_name[name]),
        harmless.reason,
        lambda name, namespace: no_fix_reason(cluster, tenants, by_name[name], namespace),
    )
    _judge_enforcement(judge, cluster, connections)


def _judge_enforcement(judge: Judge, cluster: Cluster, connections: TenantConnections) -> None:
    """Reports if the NetworkPolicies that the result relies on may have no effect."""
    policies = connections.reachability.kubernetes
    namespaces = [space.name for tenant in connections.tenants for space in tenant.namespaces]
    if not (policies.admin or any(map(policies.policies_of, namespaces))):
        return

    for finding in enforcing_agents.doubts(cluster):
        if finding.is_failed and connections.addon_policies:
            unknown = "it is not known whether the other policies alone keep the tenants apart"
            judge.add([finding.as_inconclusive(f"{finding.seen}; {unknown}")])
        else:
            judge.add([finding])


def judge_connections(
    judge: Judge,
    connections: TenantConnections,
    isolation: Callable[[str], Isolation | None] = lambda _: None,
    harmless: Harmless = lambda _opening, _by_source: "",
    why_no_fix: Callable[[str, str], str] = lambda _tenant, _namespace: "",
) -> None:
    """Reports the connections to each tenant, what was not evaluated, and the tables.

    ``isolation`` returns the fix for a tenant, by its name. ``harmless`` returns why an opening is only a suggestion.
    ``why_no_fix`` returns why the fix for a tenant leaves out one of its namespaces.
    """
    unused = {str(policy): reason for policy, reason in connections.unused()}
    openings = {target.name: connections.openings(target) for target in connections.tenants}
    for target in connections.tenants:
        sources = _sort_sources(connections, target, openings[target.name], harmless)
        _judge_target(judge, connections, target, sources, unused, isolation, why_no_fix)

    judge.add(
        connections.rules.skipped(
            (space for t in connections.tenants for space in t.namespaces), external=False
        )
    )
    for scope, assumption in connections.assumptions.items():
        judge.skipped(scope, assumption)

    for pod in connections.on_host_network:
        namespace, _, name = pod.partition("/")
        judge.skipped(
            f"pod {pod}",
            f"it {tenant_connections.HOST_NETWORK}",
            about=ObjectRef("Pod", name, namespace),
        )

    for policy, reason in unused.items():
        judge.skipped(policy_ref(policy), reason)

    rows = connections.rows(openings)
    if rows:
        judge.table(tenant_connections.CONNECTIONS, rows)
    if unused:
        reasons = [{"policy": policy, "reason": reason} for policy, reason in unused.items()]
        judge.table(tenant_connections.UNUSED, reasons)


@dataclass
class _Sources:
    """The other tenants, sorted by their access to one target tenant."""

    open: dict[tuple[object, ...], dict[str, list[Opening]]] = field(default_factory=dict)
    """Groups of tenants with the same access for the same reason, with each tenant's openings."""
    undecided: dict[str, list[str]] = field(default_factory=dict)
    """Tenants by the reason why their access is not known."""
    closed: list[str] = field(default_factory=list)
    harmless: dict[Opening, str] = field(default_factory=dict)
    """Why an opening is only a suggestion; empty if it is a problem."""

    def add_open(self, source: str, openings: Sequence[Opening]) -> None:
        # Each way of being admitted has its own remedy, and so its own finding.
        for admission in REMEDIES:
            admitted = [opening for opening in openings if opening.admission == admission]
            for key, part in grouped((self._finding_key(o), o) for o in admitted).items():
                access = dict.fromkeys((str(o.target), o.port, o.why[-1], admission) for o in part)
                self.open.setdefault((*key, *access), {})[source] = part

    def _finding_key(self, opening: Opening) -> tuple[str, str]:
        """Returns what the openings of one finding have in common. A rule is the problem of its own namespace."""
        if opening.admission == "not isolated":
            # TEN-LIF-002 has a finding for each namespace without a default deny.
            return "", self.harmless[opening]
        return opening.target.pod.namespace.name, self.harmless[opening]


def _sort_sources(
    connections: TenantConnections,
    target: TenantPods,
    openings: dict[str, list[Opening]],
    harmless: Harmless,
) -> _Sources:
    """Sorts the other tenants by whether they reach the target: certainly, perhaps, or not."""
    tenants = {tenant.name: tenant for tenant in connections.tenants}
    sources = _Sources()

    for name, source_openings in openings.items():
        source = tenants[name]
        certain = []
        doubts = []
        for opening in source_openings:
            if opening.declared:
                continue
            reasons = connections.doubts(source, opening)
            if reasons:
                doubts.append(reasons)
            else:
                certain.append(opening)
                sources.harmless[opening] = harmless(opening, openings)

        if certain:
            sources.add_open(name, certain)

        # Also beside a certain opening, since an exception for that one must not hide them.
        if doubts:
            reason = _describe_doubts("open", doubts)
            sources.undecided.setdefault(reason, []).append(name)
        elif possibly_open := connections.possibly_open(source, target):
            reason = _describe_doubts("closed", possibly_open.values())
            sources.undecided.setdefault(reason, []).append(name)
        elif not certain:
            sources.closed.append(name)

    return sources


def _judge_target(
    judge: Judge,
    connections: TenantConnections,
    target: TenantPods,
    sources: _Sources,
    unused: dict[str, str],
    isolation: Callable[[str], Isolation | None],
    why_no_fix: Callable[[str, str], str],
) -> None:
    """Reports which tenants reach the target."""
    judge = about(judge, ObjectRef.for_name(target.name, "Tenant"))
    tenants = {tenant.name: tenant for tenant in connections.tenants}

    for reason, names in sources.undecided.items():
        subject = _subject(names, target)
        judge.inconclusive(subject, reason, name=_finding_name(target), related=_tenant_refs(names))

    open_to_all = _targets_open_to_all(sources.open.values(), tenants.keys() - {target.name})
    for group in sources.open.values():
        names = list(group)
        # All tenants of a group have the same access, so the first stands for them.
        undeclared = group[names[0]]
        spaces = list(dict.fromkeys(opening.target.pod.namespace.name for opening in undeclared))
        code = _cause_code(undeclared)
        fix = _verified_fix(connections, isolation(target.name), tenants[names[0]], target)

        if undeclared[0].admission == "named":
            name = ""
            targets = _targets(undeclared)
            if _admits_all_namespaces(connections.reachability, spaces):
                targets.add(ALL_NAMESPACES)
        else:
            name = _finding_name(target)
            targets = open_to_all[code]

        seen = _describe_openings(undeclared)
        remedy = _remedy(group, spaces, unused)
        harmless = sources.harmless[undeclared[0]]
        if harmless:
            seen = f"{harmless}; {seen}"
        if harmless and undeclared[0].target.count:
            remedy = f"{KEEP_IF_INTENDED}. Otherwise: {remedy}"

        # The first namespace is part of the id of the problem.
        first = min(opening.target.pod.namespace.name for opening in undeclared[:SHOWN])
        namespace_refs = [ObjectRef.for_namespace(space) for space in (first, *spaces)]
        judge.failed(
            _subject(names, target),
            seen=seen,
            remedy=remedy,
            suggestion=bool(harmless),
            name=name,
            code=code,
            namespace=spaces[0],
            fix=fix,
            no_fix_reason="" if fix else why_no_fix(target.name, first),
            targets=tuple(sorted(targets)),
            related=namespace_refs + _tenant_refs(names),
        )

    if sources.closed:
        count = len(sources.closed)
        judge.passed(f"tenant {target.name}", f"no pod of {count} other tenants reaches its pods")


def _cause_code(openings: Sequence[Opening]) -> str:
    ports = sorted({opening.port for opening in openings})
    return f"{CODES[openings[0].admission]}:{','.join(ports)}"


def _targets(openings: Iterable[Opening]) -> set[str]:
    return {f"{opening.target}: {opening.port}" for opening in openings}


def _targets_open_to_all(
    groups: Iterable[dict[str, list[Opening]]], tenants: set[str]
) -> dict[str, set[str]]:
    """Returns `Finding.targets` by cause code, for the findings whose name does not list the sources.

    Findings with the same code then have the same id, so they get the same targets. These also name the ``tenants``
    that lack the access: it is news if one of those gains it, but not if a tenant is created.
    """
    targets: dict[str, set[str]] = {}
    sources: dict[str, set[str]] = {}
    for by_source in groups:
        openings = next(iter(by_source.values()))
        if openings[0].admission != "named":
            code = _cause_code(openings)
            targets.setdefault(code, set()).update(_targets(openings))
            sources.setdefault(code, set()).update(by_source)

    for code, names in sources.items():
        targets[code].update(f"{EXCEPT_TENANT}{name}" for name in tenants - names)
    return targets


def _remedy(group: dict[str, list[Opening]], spaces: Sequence[str], unused: dict[str, str]) -> str:
    """Returns how to close the openings of a group of tenants to the namespaces ``spaces``."""
    openings = [opening for part in group.values() for opening in part]
    admission = openings[0].admission
    rules = dict.fromkeys(rule for opening in openings for rule in opening.rules)
    if rules and admission == "everybody":
        return "; also ".join(f"{rule.name} {rule.mistake}" for rule in rules)

    rule_names = ", ".join(rule.name for rule in rules) or "the rule"
    remedy = REMEDIES[admission].format(space=", ".join(spaces), rules=rule_names)
    if admission != "not isolated":
        return remedy

    # A policy that selects no pod may have been meant to isolate these, or may be for pods that start later.
    hints = []
    for policy, reason in unused.items():
        if policy.split("/")[0] in spaces:
            hints.append(f"{policy}: {reason}")
    if hints:
        policies = "; ".join(hints[:SHOWN])
        return f"{remedy}. If this policy was meant for these pods, correct its podSelector instead: {policies}"
    return remedy


def _admits_all_namespaces(reachability: Reachability, spaces: Iterable[str]) -> bool:
    for space in spaces:
        for policy in reachability.kubernetes.policies_of(space):
            for rule in policy.rules("Ingress"):
                if any(is_for_everybody(peer) for peer in rule.peers):
                    return True
    return False


def _verified_fix(
    connections: TenantConnections,
    isolation: Isolation | None,
    source: TenantPods,
    target: TenantPods,
) -> Fix | None:
    """Returns the fix if it leaves the source no undeclared connection. A new NetworkPolicy could cut off clients that
    the policies of a network plugin or a mesh allow, so there is no fix next to those."""
    if isolation is None or connections.has_addon_policies(target):
        return None

    fixed = connections.reachability.with_policies(isolation.policies)
    if fixed.between(source, target).possibly_reached:
        return None
    return isolation.fix


def _tenant_refs(names: Iterable[str]) -> list[ObjectRef]:
    return [ObjectRef.for_name(name, "Tenant") for name in names]


def _subject(sources: Sequence[str], target: TenantPods) -> str:
    return f"{noun_for(len(sources), 'tenant')} {', '.join(sources)} → tenant {target.name}"


def _finding_name(target: TenantPods) -> str:
    """Omits the sources, so that a finding keeps its identity when tenants are created or deleted."""
    return f"{OTHER_TENANTS} → tenant {target.name}"


def _describe_doubts(answer: str, reasons: Iterable[Sequence[str]]) -> str:
    unique = list(dict.fromkeys(reason for some in reasons for reason in some))
    return f"{answer} by the evaluated policies; {'; '.join(unique[:SHOWN])}"


def _describe_openings(openings: Sequence[Opening]) -> str:
    texts = []
    for opening in openings[:SHOWN]:
        sources = listed(opening.pods, SHOWN)
        texts.append(f"{sources} → {opening.target}, {opening.port} ({'; '.join(opening.why)})")

    parts = [f"the network policies allow {' | '.join(texts)}"]
    if len(openings) > SHOWN:
        parts.append(f"and {len(openings) - SHOWN} more")
    if any(opening.ip_block for opening in openings):
        parts.append(IP_BLOCK)
    return "; ".join(parts)
