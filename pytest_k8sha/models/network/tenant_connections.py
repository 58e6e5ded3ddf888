"""Computes the connections that a cluster's policies allow between its tenants' pods.

`read` collects the policies, and groups the pods into workloads. `TenantConnections` then gives each pair of tenants
one of three answers for each workload: open, closed, or not evaluated, if something that is unknown could change it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from ipaddress import ip_network
from itertools import product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.kubernetes.owners import controller_name
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network import namespace_labels, unevaluated
from pytest_k8sha.models.network.addon_policies import AddonPolicies
from pytest_k8sha.models.network.cluster_view import ClusterView
from pytest_k8sha.models.network.endpoints import OUTSIDE, Namespace, Pod
from pytest_k8sha.models.network.evaluate import unused
from pytest_k8sha.models.network.kubernetes_steps import KubernetesPolicies
from pytest_k8sha.models.network.openings import Opening, TenantPods, Workload
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction, Policy
from pytest_k8sha.models.network.reachability import Reachability
from pytest_k8sha.models.network.rules import IP_BLOCK, Rules

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.policy import IPBlock, Selector
    from pytest_k8sha.models.network.unevaluated import Unevaluated
    from pytest_k8sha.models.tenants.tenant import Tenant

# The names of the two tables in a record.
CONNECTIONS = "connections that the written policies allow"
UNUSED = "policies that select no pod"

ROWS = 5000
"""The maximum number of rows of `CONNECTIONS`. Beyond it, the tenants that cannot reach a workload share a row."""

HOST_NETWORK = "uses the host network, where no NetworkPolicy applies"


@dataclass
class TenantConnections:
    """The tenants of a cluster, and what its policies allow between them."""

    tenants: Sequence[TenantPods]
    rules: Rules
    reachability: Reachability
    on_host_network: Sequence[str] = ()
    """The hostNetwork pods, to which no policy applies."""
    relabelling: Mapping[str, str] = field(default_factory=dict)
    """By namespace, a user of its tenant who may set the labels of namespaces."""
    addon_policies: Sequence[Unevaluated] = ()
    """The scopes of the policies of network plugins and meshes that ``reachability`` evaluates."""
    assumptions: Mapping[str, str] = field(default_factory=dict)

    @cached_property
    def _one_direction(self) -> dict[Direction, Reachability]:
        return {direction: self.reachability.only(direction) for direction in DIRECTIONS}

    def openings(self, target: TenantPods) -> dict[str, list[Opening]]:
        """Returns the openings into ``target``, by source tenant."""
        sources = [source for source in self.tenants if source is not target]
        return {
            source.name: self.reachability.between(source, target).openings for source in sources
        }

    def doubts(self, source: TenantPods, opening: Opening) -> list[str]:
        """Returns the reasons why an allowed connection may still be blocked."""
        policies = self._unevaluated(source.namespaces, "Egress")
        policies += self._unevaluated([opening.target.pod.namespace], "Ingress")

        return [_not_evaluated(policies)] if policies else []

    def possibly_open(self, source: TenantPods, target: TenantPods) -> dict[Workload, list[str]]:
        """Returns the workloads that may be reachable although the evaluated policies deny it, with the reasons."""
        reasons: dict[Workload, list[str]] = {}
        for workload, doubts in self.reachability.between(source, target).doubts.items():
            reasons[workload] = [f"not evaluated: {doubt}" for doubt in doubts]

        for workload, reason in self._opened_by_unevaluated_policies(source, target):
            reasons.setdefault(workload, []).append(reason)
        for workload, reason in self._opened_by_relabelling(source, target):
            reasons.setdefault(workload, []).append(reason)
        return reasons

    def _opened_by_unevaluated_policies(
        self, source: TenantPods, target: TenantPods
    ) -> Iterator[tuple[Workload, str]]:
        if not self.rules.unevaluated:
            return

        egress = self._may_allow(source.namespaces, "Egress")
        reached: dict[Direction, set[Workload]] = {}
        for workload in target.workloads:
            ingress = self._may_allow([workload.pod.namespace], "Ingress")
            if not egress and not ingress:
                continue

            if not egress or not ingress:
                # One end cannot be overruled. If it denies the connection, that is enough to close it.
                certain: Direction = "Ingress" if egress else "Egress"
                if certain not in reached:
                    result = self._one_direction[certain].between(source, target)
                    reached[certain] = result.possibly_reached
                if workload not in reached[certain]:
                    continue

            yield workload, _not_evaluated(ingress + egress)

    def _opened_by_relabelling(
        self, source: TenantPods, target: TenantPods
    ) -> Iterator[tuple[Workload, str]]:
        for namespace in source.namespaces:
            if namespace.name not in self.relabelling:
                continue

            reached = self.reachability.after_relabelling(source, namespace, target)
            reached -= self.reachability.between(source, target).possibly_reached

            reason = (
                f"{self.relabelling[namespace.name]} may set the labels of a namespace so that a "
                f"namespaceSelector admits it, unless an admission policy forbids that; select by {NAMESPACE_NAME}"
            )
            for workload in reached:
                yield workload, reason

    def has_addon_policies(self, tenant: TenantPods) -> bool:
        """Returns whether an evaluated policy of a network plugin or a mesh applies to ingress of the tenant."""
        ingress = [policy for policy in self.addon_policies if "Ingress" in policy.directions]
        pairs = product(ingress, tenant.namespaces)
        return any(policy.applies_to(namespace) for policy, namespace in pairs)

    def _unevaluated(
        self, namespaces: Iterable[Namespace], direction: Direction
    ) -> list[Unevaluated]:
        """Returns the unevaluated policies that can affect connections between pods."""
        policies = []
        for namespace in namespaces:
            applying = self.rules.unevaluated_in(namespace, direction)
            policies += [policy for policy in applying if not policy.external]
        return policies

    def _may_allow(
        self, namespaces: Iterable[Namespace], direction: Direction
    ) -> list[Unevaluated]:
        return [policy for policy in self._unevaluated(namespaces, direction) if policy.can_allow]

    def not_evaluated(self) -> dict[str, str]:
        """The unevaluated policies that apply to the tenants, by their scope, and the assumptions."""
        namespaces = (space for tenant in self.tenants for space in tenant.namespaces)
        return {**self.rules.notes(namespaces, external=False), **self.assumptions}

    def unused(self) -> Iterator[tuple[Policy, str]]:
        """The tenants' policies that select no pod, and why."""
        pods = []
        for tenant in self.tenants:
            pods += [workload.pod for workload in tenant.workloads if workload.count]
        return unused(self.rules.policies, grouped((pod.namespace.name, pod) for pod in pods))

    def notes(self) -> list[str]:
        """Returns what the table omits: policies that select no pod, unevaluated kinds, and hostNetwork pods."""
        notes = [f"NetworkPolicy {policy}: {reason}" for policy, reason in self.unused()]
        notes += [f"{scope}: {names}" for scope, names in self.not_evaluated().items()]
        return notes + [f"pod {name} {HOST_NETWORK}" for name in self.on_host_network]

    def table(self, source: str = "", target: str = "") -> list[dict[str, Any]]:
        """The `rows` of one source or one target, or of all."""
        openings = {}
        for tenant in self.tenants:
            if target in {"", tenant.name}:
                by_source = self.openings(tenant)
                openings[tenant.name] = {
                    name: by_source[name] for name in by_source if source in {"", name}
                }
        return self.rows(openings)

    def rows(self, openings: Mapping[str, Mapping[str, Sequence[Opening]]]) -> list[dict[str, Any]]:
        """Returns one row for each tenant and each workload of another tenant. ``openings`` is keyed by target and
        source. The columns are those of the connectivity matrix."""
        tenants = {tenant.name: tenant for tenant in self.tenants}
        rows: list[dict[str, Any]] = []
        closed_targets = set()
        for target, by_source in openings.items():
            for source, tenant_openings in by_source.items():
                undecided = self.possibly_open(tenants[source], tenants[target])
                if not (tenant_openings or undecided):
                    if len(rows) > ROWS and target in closed_targets:
                        # The table is shortened, and one closed row of each workload is enough.
                        continue
                    closed_targets.add(target)

                rows += self._rows_of_pair(
                    tenants[source], tenants[target], tenant_openings, undecided
                )

        if len(rows) <= ROWS:
            return rows
        return _shortened(rows)

    def _rows_of_pair(
        self,
        source: TenantPods,
        target: TenantPods,
        openings: Sequence[Opening],
        undecided: Mapping[Workload, Sequence[str]],
    ) -> Iterator[dict[str, Any]]:
        for workload in target.workloads:
            matching = [opening for opening in openings if opening.target is workload]
            for opening in matching:
                yield _open_row(source.name, opening, self.doubts(source, opening))

            # A workload that is open only to visitors still needs a row for its doubts.
            only_declared = all(opening.declared for opening in matching)
            if not matching or (only_declared and workload in undecided):
                yield _closed_row(source.name, str(workload), undecided.get(workload, ()))


def _not_evaluated(policies: Sequence[Unevaluated]) -> str:
    return f"not evaluated: {unevaluated.names(policies)}"


def _closed_row(source: str, target: str, doubts: Sequence[str] = ()) -> dict[str, Any]:
    return {
        "source": source,
        "target": target,
        "port": "",
        "expected": "closed",
        "observed": "not evaluated" if doubts else "closed",
        "agrees": "not evaluated" if doubts else "yes",
        "pods": "",
        "why": "; ".join(dict.fromkeys(doubts)),
    }


def _open_row(source: str, opening: Opening, doubts: Sequence[str]) -> dict[str, Any]:
    why = list(opening.why)
    if opening.ip_block:
        why.append(IP_BLOCK)

    agrees = "yes" if opening.declared else "no"
    return {
        "source": source,
        "target": str(opening.target),
        "port": opening.port,
        "expected": "open" if opening.declared else "closed",
        "observed": "not evaluated" if doubts else "open",
        "agrees": "not evaluated" if doubts else agrees,
        "pods": ", ".join(opening.pods),
        "why": "; ".join(dict.fromkeys([*why, *doubts])),
    }


def _shortened(rows: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
    """Merges the closed rows of each workload into one, and puts these last."""
    notable = [row for row in rows if row["observed"] != "closed"]
    targets = dict.fromkeys(row["target"] for row in rows if row["observed"] == "closed")
    closed = [_closed_row("(all other tenants)", target) for target in targets]
    return (notable + closed)[:ROWS]


def read(cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> TenantConnections:
    """Reads the policies of the cluster, and the pods of the tenants' namespaces.

    Raises `UsageError` for a namespace that does not exist, `ApiError` and `TransportError`.
    """
    rules = Rules.of(cluster)
    namespaces = _read_namespaces(cluster, tenants)
    pods, on_host_network = _read_pods(cluster, namespaces)
    all_pods = [pod for in_namespace in pods.values() for pod in in_namespace]
    address = _address_of_new_pod(cluster, all_pods)

    addons = AddonPolicies(ClusterView(cluster, namespaces, all_pods), address, rules.cilium)
    addons.read()
    evaluated = [policy for policy in rules.unevaluated if policy.group in addons.groups]
    remaining = [policy for policy in rules.unevaluated if policy.group not in addons.groups]
    rules = replace(rules, unevaluated=remaining)

    distinctions = _Distinctions(rules, addons)
    described = []
    for tenant in tenants:
        own = tuple(Namespace.of(namespaces[name]) for name in tenant.namespaces)
        described.append(_describe_tenant(tenant, own, pods, distinctions, address))

    # RBAC is read only if the labels of a namespace can open anything.
    relabelling: dict[str, str] = {}
    if _selects_by_free_labels(rules, addons):
        relabelling = namespace_labels.writers(cluster, tenants)

    addons.note_unfiltered(workload for tenant in described for workload in tenant.workloads)
    kubernetes = KubernetesPolicies(rules.evaluator().policies_of, rules.admin)
    return TenantConnections(
        tenants=described,
        rules=rules,
        reachability=Reachability(addons, kubernetes),
        on_host_network=on_host_network,
        relabelling=relabelling,
        addon_policies=evaluated,
        assumptions=addons.notes,
    )


def _read_namespaces(cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> dict[str, Object]:
    """Returns the tenants' namespaces by name."""
    names = [name for tenant in tenants for name in tenant.namespaces]
    existing = {name_of(obj): obj for obj in cluster.snapshot.current("v1", "Namespace")}
    absent = [name for name in names if name not in existing]
    if absent:
        raise UsageError(
            f"some tenant namespaces do not exist in cluster {cluster.name}",
            value=", ".join(absent),
            remedy="correct the description of the tenants",
        )
    return {name: existing[name] for name in names}


def _read_pods(
    cluster: ConnectedCluster, namespaces: Iterable[str]
) -> tuple[dict[str, list[Object]], list[str]]:
    """Returns the pods on the pod network by namespace, and the names of the hostNetwork pods."""
    on_pod_network: dict[str, list[Object]] = {}
    on_host_network = []
    for namespace in namespaces:
        on_pod_network[namespace] = []
        for pod in cluster.snapshot.current("v1", "Pod", namespace):
            if is_terminated(pod):
                continue
            if pod["spec"].get("hostNetwork"):
                on_host_network.append(f"{namespace}/{name_of(pod)}")
            else:
                on_pod_network[namespace].append(pod)
    return on_pod_network, on_host_network


def _describe_tenant(
    tenant: Tenant,
    namespaces: tuple[Namespace, ...],
    pods: Mapping[str, Sequence[Object]],
    distinctions: _Distinctions,
    address: str,
) -> TenantPods:
    expects = tenant.expects
    workloads = []
    for namespace in namespaces:
        running = distinctions.workloads(pods[namespace.name], namespace, address)
        if running:
            workloads += running
        else:
            # The policies of an empty namespace are judged by the first pod that it will get.
            pod = Pod("any new pod", namespace, address, expects.labels)
            workloads.append(Workload("any new pod", pod, count=0))

    visitors = tuple(expects.visitors)
    return TenantPods(tenant.name, namespaces, tuple(workloads), expects.labels, visitors)


def _selects_by_free_labels(rules: Rules, addons: AddonPolicies) -> bool:
    """Whether a policy selects namespaces by a label that is not protected."""
    if namespace_labels.selectors(rules.policies, rules.admin):
        return True
    return not all(namespace_labels.is_protected(key) for key in addons.keys("namespace label"))


def _address_of_new_pod(cluster: ConnectedCluster, pods: Iterable[Object]) -> str:
    """Returns an IP that a new pod could get: that of a running pod, or else one from a node's pod CIDR."""
    for pod in pods:
        ip = (pod.get("status") or {}).get("podIP")
        if ip:
            return str(ip)

    for node in cluster.snapshot.current("v1", "Node"):
        cidr = node["spec"].get("podCIDR")
        if cidr:
            return str(next(ip_network(cidr).hosts()))
    return OUTSIDE


class _Distinctions:
    """The pod properties that policies can distinguish: the label keys in selectors, and ipBlocks."""

    def __init__(self, rules: Rules, addons: AddonPolicies) -> None:
        self.addons = addons
        self.keys = addons.keys("label")
        for selector in _pod_selectors(rules):
            self.keys |= selector.keys

        blocks: dict[str, IPBlock] = {}
        for policy in rules.policies:
            blocks |= {str(peer.ip_block): peer.ip_block for peer in policy.peers if peer.ip_block}
        self.blocks = list(blocks.values())

    def workloads(
        self, objects: Iterable[Object], namespace: Namespace, address: str
    ) -> list[Workload]:
        """Groups the pods that have the same controller and that all policies treat alike. A pod without an IP is given
        ``address``."""
        groups: dict[tuple[Any, ...], Workload] = {}
        for obj in objects:
            status = obj.get("status") or {}
            pod = Pod.of({**obj, "status": {"podIP": address, **status}}, namespace)
            labels = frozenset(
                (key, value) for key, value in pod.labels.items() if key in self.keys
            )
            blocks = tuple(block.holds(pod.ip) for block in self.blocks)
            traits = self.addons.traits(obj, pod) if self.addons.groups else None
            name = controller_name(obj)
            key = name, labels, pod.ports, blocks, traits
            if key in groups:
                groups[key] = replace(groups[key], count=groups[key].count + 1)
            else:
                groups[key] = Workload(name, pod, 1, obj)
        return list(groups.values())


def _pod_selectors(rules: Rules) -> Iterator[Selector]:
    """Yields every selector of pods in the policies of Kubernetes."""
    for policy in rules.policies:
        yield policy.spec.pod_selector
        yield from (peer.pod_selector for peer in policy.peers if peer.pod_selector)

    for admin_policy in rules.admin:
        subjects = [admin_policy.spec.subject]
        for rule in admin_policy.spec.every_rule:
            subjects += rule.peers
        yield from (subject.pods.pod_selector for subject in subjects if subject.pods)
