"""Computes the connections that a cluster's policies allow between its tenants' pods."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from ipaddress import ip_network
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import controller, is_terminated, labels_of, name_of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.rules.tenancy.network import namespace_labels, unevaluated
from pytest_k8sha.rules.tenancy.network.addon_policies import AddonPolicies
from pytest_k8sha.rules.tenancy.network.addon_reachability import AddonReachability
from pytest_k8sha.rules.tenancy.network.cluster_view import ClusterView
from pytest_k8sha.rules.tenancy.network.endpoints import Namespace, Pod
from pytest_k8sha.rules.tenancy.network.kubernetes_steps import KubernetesPolicies
from pytest_k8sha.rules.tenancy.network.policy import DIRECTIONS, NAME_LABEL, Direction, Policy
from pytest_k8sha.rules.tenancy.network.policy_gaps import OUTSIDE
from pytest_k8sha.rules.tenancy.network.reachability import (
    Opening,
    Reachability,
    TenantPods,
    Workload,
    unused,
)
from pytest_k8sha.rules.tenancy.network.rules import IP_BLOCK, Rules

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.tenancy.network.unevaluated import Unevaluated
    from pytest_k8sha.rules.tenancy.tenant import Tenant

CONNECTIONS, UNUSED = "connections that the written policies allow", "policies that select no pod"
"""The names of the two tables in a record."""

ROWS = 5000
"""The maximum number of rows in the first table. Beyond it, the tenants that cannot reach a workload share a row."""

HOST_NETWORK = "uses the host network, where no NetworkPolicy applies"
HASH = "pod-template-hash"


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
    addons: AddonReachability | None = None
    """Replaces ``reachability`` if policies of a network plugin or a mesh are evaluated."""
    addon_policies: Sequence[Unevaluated] = ()
    """The scopes of the policies that ``addons`` evaluates."""
    assumptions: Mapping[str, str] = field(default_factory=dict)

    def openings(self, target: TenantPods) -> dict[str, list[Opening]]:
        """Returns the openings into ``target``, by source tenant."""
        sources = [source for source in self.tenants if source is not target]
        if self.addons:
            return {source.name: self.addons.between(source, target).openings for source in sources}
        return {source.name: list(self.reachability.openings(source, target)) for source in sources}

    def doubts(self, source: TenantPods, opening: Opening) -> list[str]:
        """Returns the reasons why an allowed connection may still be blocked."""
        policies = self._unevaluated(source.namespaces, "Egress")
        policies += self._unevaluated([opening.target.pod.namespace], "Ingress")
        return [
            *_not_evaluated(policies),
            *([IP_BLOCK] if opening.ip_block and self.rules.cilium else []),
        ]

    def possibly_open(self, source: TenantPods, target: TenantPods) -> dict[Workload, list[str]]:
        """The workloads that may be reachable although the evaluated policies deny it, with the reasons. One end that
        denies the connection and cannot be overruled is enough to close it."""
        doubts = self.addons.between(source, target).doubts if self.addons else {}
        reasons = {
            workload: [f"not evaluated: {text}" for text in texts]
            for workload, texts in doubts.items()
        }
        egress = [
            policy for policy in self._unevaluated(source.namespaces, "Egress") if policy.can_allow
        ]
        reached: dict[Direction, set[Workload]] = {}
        for workload in target.workloads if self.rules.unevaluated else ():
            ingress = [
                policy
                for policy in self._unevaluated([workload.pod.namespace], "Ingress")
                if policy.can_allow
            ]
            if bool(egress) != bool(ingress):
                other: Direction = "Ingress" if egress else "Egress"
                if other not in reached:
                    reached[other] = self._reached_in(other, source, target)
                if workload not in reached[other]:
                    continue
            if egress or ingress:
                reasons.setdefault(workload, []).extend(_not_evaluated([*ingress, *egress]))

        for namespace in (space for space in source.namespaces if space.name in self.relabelling):
            for workload in self._reached_after_relabelling(source, namespace, target):
                reasons.setdefault(workload, []).append(
                    f"{self.relabelling[namespace.name]} may set the labels of a namespace so that a "
                    f"namespaceSelector admits it, unless an admission policy forbids that; select by {NAME_LABEL}"
                )
        return reasons

    def _reached_in(
        self, direction: Direction, source: TenantPods, target: TenantPods
    ) -> set[Workload]:
        evaluator = self._one_direction[direction]
        if isinstance(evaluator, AddonReachability):
            return evaluator.between(source, target).possibly_reached
        return _reached(evaluator, source, target)

    def _reached_after_relabelling(
        self, source: TenantPods, namespace: Namespace, target: TenantPods
    ) -> set[Workload]:
        if self.addons:
            reached = self.addons.after_relabelling(source, namespace, target)
            return reached - self.addons.between(source, target).possibly_reached

        policies = [
            policy
            for space in target.namespaces
            for policy in self.reachability.policies_of(space.name)
        ]
        used = namespace_labels.selectors(policies, self.rules.admin)
        variants = namespace_labels.relabelled(source, namespace, used)
        if not used:
            return set()

        return _reached(self.reachability, variants, target)

    def has_addon_policies(self, tenant: TenantPods) -> bool:
        """Returns whether an evaluated policy of a network plugin or a mesh applies to ingress of the tenant."""
        ingress = [policy for policy in self.addon_policies if "Ingress" in policy.directions]
        return any(
            policy.applies_to(namespace) for policy in ingress for namespace in tenant.namespaces
        )

    def _unevaluated(
        self, namespaces: Iterable[Namespace], direction: Direction
    ) -> list[Unevaluated]:
        return [
            p
            for space in namespaces
            for p in self.rules.unevaluated_in(space, direction)
            if not p.external
        ]

    @cached_property
    def _one_direction(self) -> dict[Direction, Reachability | AddonReachability]:
        return {
            direction: (self.addons or self.reachability).only(direction)
            for direction in DIRECTIONS
        }

    def not_evaluated(self) -> dict[str, str]:
        """The unevaluated policies that apply to the tenants, by their scope, and the assumptions."""
        namespaces = (space for tenant in self.tenants for space in tenant.namespaces)
        return {**self.rules.notes(namespaces, external=False), **self.assumptions}

    @property
    def not_understood(self) -> dict[str, list[str]]:
        """The names of the unevaluated policies by namespace. Cluster-wide policies have the empty namespace."""
        return grouped(
            (policy.namespace, policy.name)
            for policy in self.rules.unevaluated
            if not policy.external
        )

    def undecided(self, *tenants: TenantPods) -> list[str]:
        """Returns the names of the unevaluated policies that are cluster-wide or in a namespace of these tenants."""
        names = self.not_understood
        namespaces = [
            "",
            *(namespace.name for tenant in tenants for namespace in tenant.namespaces),
        ]
        return [name for namespace in namespaces for name in names.get(namespace, ())]

    def unused(self) -> Iterator[tuple[Policy, str]]:
        """The tenants' policies that select no pod, and why."""
        pods = (
            workload.pod
            for tenant in self.tenants
            for workload in tenant.workloads
            if workload.count
        )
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

                for workload in tenants[target].workloads:
                    matching = [
                        opening for opening in tenant_openings if opening.target is workload
                    ]
                    rows += [
                        _row(source, workload, o, self.doubts(tenants[source], o)) for o in matching
                    ]
                    if not matching or (
                        workload in undecided and all(opening.declared for opening in matching)
                    ):
                        rows.append(_row(source, workload, None, undecided.get(workload, ())))

        if len(rows) <= ROWS:
            return rows

        targets_of_closed = dict.fromkeys(
            row["target"] for row in rows if row["observed"] == "closed"
        )
        closed = {
            **_row("", next(iter(tenants.values())).workloads[0], None, ()),
            "source": "(all other tenants)",
        }
        notable = [row for row in rows if row["observed"] != "closed"]
        return [*notable, *({**closed, "target": target} for target in targets_of_closed)][:ROWS]


def _not_evaluated(policies: Sequence[Unevaluated]) -> list[str]:
    if not policies:
        return []
    return [f"not evaluated: {unevaluated.names(policies)}"]


def _reached(reachability: Reachability, source: TenantPods, target: TenantPods) -> set[Workload]:
    return {
        opening.target for opening in reachability.openings(source, target) if not opening.declared
    }


def _row(
    source: str, target: Workload, opening: Opening | None, undecided: Sequence[str]
) -> dict[str, Any]:
    agrees = "no" if opening and not opening.declared else "yes"
    observed = "open" if opening else "closed"
    why = [*opening.why, *([IP_BLOCK] if opening.ip_block else [])] if opening else []
    return {
        "source": source,
        "target": str(target),
        "port": opening.port if opening else "",
        "expected": "open" if opening and opening.declared else "closed",
        "observed": "not evaluated" if undecided else observed,
        "agrees": "not evaluated" if undecided else agrees,
        "pods": ", ".join(opening.pods) if opening else "",
        "why": "; ".join(dict.fromkeys([*why, *undecided])),
    }


def read(cluster: Cluster, tenants: Sequence[Tenant]) -> TenantConnections:
    """Reads the policies of the cluster, and the pods of the tenants' namespaces.

    Raises `UsageError` for a namespace that does not exist, `ApiError` and `TransportError`.
    """
    rules = Rules.of(cluster)
    names = [name for tenant in tenants for name in tenant.namespaces]
    namespace_objects = {name_of(obj): obj for obj in cluster.snapshot.current("v1", "Namespace")}
    spaces = {name: Namespace.of(obj) for name, obj in namespace_objects.items()}
    absent = [name for name in names if name not in spaces]
    if absent:
        raise UsageError(
            f"some tenant namespaces do not exist in cluster {cluster.name}",
            value=", ".join(absent),
            remedy="correct the description of the tenants",
        )

    pods = partial(cluster.snapshot.current, "v1", "Pod")
    objects = {name: [pod for pod in pods(name) if not is_terminated(pod)] for name in names}
    address = _address(cluster, [pod for listed in objects.values() for pod in listed])
    on_network = [
        pod for listed in objects.values() for pod in listed if not pod["spec"].get("hostNetwork")
    ]
    view = ClusterView(cluster, {name: namespace_objects[name] for name in names}, on_network)
    addons = AddonPolicies(view, address, rules.cilium)
    addons.read()
    evaluated = [policy for policy in rules.unevaluated if policy.group in addons.groups]
    rules = replace(
        rules,
        unevaluated=[policy for policy in rules.unevaluated if policy.group not in addons.groups],
    )
    distinctions = _Distinctions(rules, addons)
    described = []
    for tenant in tenants:
        workloads: list[Workload] = []
        for name in tenant.namespaces:
            running = [o for o in objects[name] if not o["spec"].get("hostNetwork")]
            any_pod = Workload(
                "any new pod", Pod("any new pod", spaces[name], address, tenant.expects.labels), 0
            )
            workloads += distinctions.workloads(running, spaces[name], address) or [any_pod]

        namespaces = tuple(spaces[name] for name in tenant.namespaces)
        expects = tenant.expects
        described.append(
            TenantPods(
                tenant.name, namespaces, tuple(workloads), expects.labels, tuple(expects.visitors)
            )
        )

    on_host = [
        f"{n}/{name_of(o)}" for n in names for o in objects[n] if o["spec"].get("hostNetwork")
    ]
    reachability = Reachability(rules.policies, rules.admin, address=address)
    by_labels = namespace_labels.selectors(rules.policies, rules.admin)
    is_open_to_labels = by_labels or not all(
        map(namespace_labels.is_protected, addons.keys("namespace label"))
    )
    relabelling = namespace_labels.writers(cluster, tenants) if is_open_to_labels else {}
    addons.note_unfiltered(workload for tenant in described for workload in tenant.workloads)
    kubernetes = KubernetesPolicies(reachability.policies_of, rules.admin)
    combined = AddonReachability(addons, kubernetes) if addons.groups else None
    return TenantConnections(
        described, rules, reachability, on_host, relabelling, combined, evaluated, addons.notes
    )


def _address(cluster: Cluster, pods: Iterable[Mapping[str, Any]]) -> str:
    """Returns an IP that a new pod could get: that of a running pod, or else one from a node's pod CIDR."""
    for pod in pods:
        if not pod["spec"].get("hostNetwork") and (ip := (pod.get("status") or {}).get("podIP")):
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
        selectors = [policy.spec.pod_selector for policy in rules.policies]
        peers = [peer for policy in rules.policies for peer in policy.peers]
        selectors += [peer.pod_selector for peer in peers if peer.pod_selector]
        subjects = [policy.spec.subject for policy in rules.admin]
        subjects += [p for a in rules.admin for rule in a.spec.every_rule for p in rule.peers]
        selectors += [subject.pods.pod_selector for subject in subjects if subject.pods]
        self.keys = {key for selector in selectors for key in selector.keys} | addons.keys("label")
        self.blocks = list(
            {str(peer.ip_block): peer.ip_block for peer in peers if peer.ip_block}.values()
        )

    def workloads(
        self, objects: Iterable[Mapping[str, Any]], namespace: Namespace, address: str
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
            key = controller_name(obj), labels, pod.ports, blocks, traits
            workload = groups.get(key)
            groups[key] = (
                replace(workload, count=workload.count + 1)
                if workload
                else Workload(key[0], pod, 1, obj)
            )
        return list(groups.values())


def controller_name(pod: Mapping[str, Any]) -> str:
    """Returns the controller's name without the pod-template-hash suffix: for a ReplicaSet, the Deployment's name."""
    name = str(controller(pod).get("name") or name_of(pod))
    return name.removesuffix(f"-{labels_of(pod).get(HASH, '')}")
