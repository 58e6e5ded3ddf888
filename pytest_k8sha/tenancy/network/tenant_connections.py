"""What the written policies of a cluster allow between the pods of its tenants."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import partial
from ipaddress import ip_network
from typing import TYPE_CHECKING, Any

from pytest_k8sha.errors import UsageError
from pytest_k8sha.tenancy.network import cluster_policy
from pytest_k8sha.tenancy.network.admin import KINDS as ADMIN_KINDS
from pytest_k8sha.tenancy.network.endpoints import Namespace, Pod
from pytest_k8sha.tenancy.network.policy_gaps import OUTSIDE
from pytest_k8sha.tenancy.network.reachability import Reachability, TenantPods, Workload, unused
from pytest_k8sha.tenancy.network.survey import Rules
from pytest_k8sha.workloads.model import controller, is_terminated

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from pytest_k8sha.fleet.cluster import Cluster
    from pytest_k8sha.tenancy.network.policy import Direction, Policy
    from pytest_k8sha.tenancy.network.reachability import Opening
    from pytest_k8sha.tenancy.tenant import Tenant

CONNECTIONS, UNUSED = "connections that the written policies allow", "policies that select no pod"
"""The names of the two tables in a record."""

ROWS = 5000
"""So many rows has the first table at most; beyond, the tenants that do not reach a workload share a row."""

DIRECTIONS: tuple[Direction, ...] = ("Ingress", "Egress")
HOST_NETWORK = "has its node's network, where no NetworkPolicy applies"
HASH = "pod-template-hash"
NO_NETWORK_POLICY = ("Staged", "MultiNetworkPolicy", "EgressNetworkPolicy")
"""Kinds that are named like policies between pods and are none: of Calico, what is not enforced; of Multus, for further
networks; of OpenShift, for addresses outside the cluster."""


@dataclass
class TenantConnections:
    """The tenants of a cluster, and what its policies allow between them."""

    tenants: Sequence[TenantPods]
    rules: Rules
    reachability: Reachability
    on_host_network: Sequence[str] = ()
    """Pods that have their node's network, where no policy applies."""
    not_understood: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """Policies of other kinds, such as CiliumNetworkPolicy, by namespace; those of the cluster under an empty name."""

    def openings(self, target: TenantPods) -> dict[str, list[Opening]]:
        """By tenant, what its pods reach of the ``target``."""
        return {
            source.name: list(self.reachability.openings(source, target))
            for source in self.tenants
            if source is not target
        }

    def undecided(self, *tenants: TenantPods) -> list[str]:
        """The policies that may open or close a way between tenants, and that are not evaluated."""
        spaces = ["", *(space.name for tenant in tenants for space in tenant.namespaces)]
        return [name for space in spaces for name in self.not_understood.get(space, ())]

    def unused(self) -> Iterator[tuple[Policy, str]]:
        """The tenants' policies that select no pod, and why."""
        pods: dict[str, list[Pod]] = {}
        for workload in (workload for tenant in self.tenants for workload in tenant.workloads if workload.count):
            pods.setdefault(workload.pod.namespace.name, []).append(workload.pod)
        return unused(self.rules.policies, pods)

    def notes(self) -> list[str]:
        """What the table does not say: policies that select no pod, those of other kinds, and pods without policies."""
        notes = [f"NetworkPolicy {policy}: {reason}" for policy, reason in self.unused()]
        tenants = {space.name for tenant in self.tenants for space in tenant.namespaces}
        for namespace in sorted({"", *tenants} & set(self.not_understood)):
            names = ", ".join(self.not_understood[namespace])
            notes.append(f"not evaluated{f' in {namespace}' if namespace else ''}: {names}")
        return notes + [f"pod {name} {HOST_NETWORK}" for name in self.on_host_network]

    def table(self, source: str = "", target: str = "") -> list[dict[str, Any]]:
        """The `rows` of one source or one target, or of all."""
        openings = {}
        for tenant in self.tenants:
            if target in {"", tenant.name}:
                by_source = self.openings(tenant)
                openings[tenant.name] = {name: by_source[name] for name in by_source if source in {"", name}}
        return self.rows(openings)

    def rows(self, openings: Mapping[str, Mapping[str, Sequence[Opening]]]) -> list[dict[str, Any]]:
        """One for each tenant and each workload of another one; ``openings`` are by target and source. The columns are
        those of a truth table."""
        tenants = {tenant.name: tenant for tenant in self.tenants}
        rows: list[dict[str, Any]] = []
        closed_targets = set()
        for target, by_source in openings.items():
            for source, tenant_openings in by_source.items():
                undecided = self.undecided(tenants[source], tenants[target])
                if not (tenant_openings or undecided):
                    if len(rows) > ROWS and target in closed_targets:
                        continue  # the table is shortened, and one closed row of each workload is enough
                    closed_targets.add(target)
                for workload in tenants[target].workloads:
                    matching = [opening for opening in tenant_openings if opening.target is workload]
                    rows += [_row(source, workload, opening, undecided) for opening in matching] or [
                        _row(source, workload, None, undecided)
                    ]
        if len(rows) <= ROWS:
            return rows
        targets_of_closed = dict.fromkeys(row["target"] for row in rows if row["observed"] == "closed")
        closed = {**_row("", next(iter(tenants.values())).workloads[0], None, ()), "source": "(all other tenants)"}
        notable = [row for row in rows if row["observed"] != "closed"]
        return [*notable, *({**closed, "target": target} for target in targets_of_closed)][:ROWS]


def _row(source: str, target: Workload, opening: Opening | None, undecided: Sequence[str]) -> dict[str, Any]:
    agrees = "no" if opening and not opening.declared else "yes"
    return {
        "source": source,
        "target": str(target),
        "port": opening.port if opening else "",
        "expected": "open" if opening and opening.declared else "closed",
        "observed": "not evaluated" if undecided else "open" if opening else "closed",
        "agrees": "not evaluated" if undecided else agrees,
        "pods": ", ".join(opening.pods) if opening else "",
        "why": "; ".join([*(opening.why if opening else ()), *undecided]),
    }


def read(cluster: Cluster, tenants: Sequence[Tenant]) -> TenantConnections:
    """Reads the policies of the cluster, and the pods of the tenants' namespaces.

    Raises `UsageError` for a namespace that does not exist, `FileProblems` for a policy that is not understood,
    `ApiError` and `TransportError`.
    """
    rules = Rules.of(cluster)
    names = [name for tenant in tenants for name in tenant.namespaces]
    spaces = {o["metadata"]["name"]: Namespace.of(o) for o in cluster.snapshot.current("v1", "Namespace")}
    if absent := [name for name in names if name not in spaces]:
        raise UsageError(
            f"namespaces of tenants are not in cluster {cluster.name}",
            value=", ".join(absent),
            remedy="correct the description of the tenants",
        )
    pods = partial(cluster.snapshot.current, "v1", "Pod")
    objects = {name: [pod for pod in pods(name) if not is_terminated(pod)] for name in names}
    address = _address(cluster, [pod for listed in objects.values() for pod in listed])
    apart = _Distinctions(rules)
    described = []
    for tenant in tenants:
        workloads: list[Workload] = []
        for name in tenant.namespaces:
            running = [o for o in objects[name] if not o["spec"].get("hostNetwork")]
            any_pod = Workload("any new pod", Pod("any new pod", spaces[name], address, tenant.expects.labels), 0)
            workloads += apart.workloads(running, spaces[name], address) or [any_pod]
        namespaces = tuple(spaces[name] for name in tenant.namespaces)
        expected = tenant.expects
        described.append(
            TenantPods(tenant.name, namespaces, tuple(workloads), expected.labels, tuple(expected.visitors))
        )
    on_host = [f"{n}/{o['metadata']['name']}" for n in names for o in objects[n] if o["spec"].get("hostNetwork")]
    reachability = Reachability(rules.policies, rules.admin, address=address)
    return TenantConnections(described, rules, reachability, on_host, _other_policies(cluster))


def _address(cluster: Cluster, pods: Iterable[Mapping[str, Any]]) -> str:
    """An address that a new pod may get: that of a running one, or else one of a node's range."""
    for pod in pods:
        if not pod["spec"].get("hostNetwork") and (ip := (pod.get("status") or {}).get("podIP")):
            return str(ip)
    for node in cluster.snapshot.current("v1", "Node"):
        if cidr := node["spec"].get("podCIDR"):
            return str(next(ip_network(cidr).hosts()))
    return OUTSIDE


def _other_policies(cluster: Cluster) -> dict[str, list[str]]:
    """Network policies of kinds that are not evaluated, by namespace."""
    policies: dict[str, dict[str, None]] = {}
    for kind in cluster.kinds:
        is_evaluated = kind.group == "networking.k8s.io" or kind.kind in {*ADMIN_KINDS, cluster_policy.KIND}
        if is_evaluated or not kind.kind.endswith("NetworkPolicy") or kind.kind.startswith(NO_NETWORK_POLICY):
            continue
        if "list" not in kind.verbs:
            continue
        for policy in cluster.resource(kind.api_version, kind.kind).list():
            meta = policy["metadata"]
            if not meta["name"].startswith("knp."):  # so Calico names a NetworkPolicy of Kubernetes among its own
                policies.setdefault(meta.get("namespace", ""), {})[f"{kind.kind} {meta['name']}"] = None
    return {namespace: [*names] for namespace, names in policies.items()}


class _Distinctions:
    """What the policies can tell pods apart by: labels that selectors name, and address blocks."""

    def __init__(self, rules: Rules) -> None:
        selectors = [policy.spec.pod_selector for policy in rules.policies]
        peers = [
            peer
            for policy in rules.policies
            for direction in DIRECTIONS
            for rule in policy.rules(direction)
            for peer in rule.peers
        ]
        selectors += [peer.pod_selector for peer in peers if peer.pod_selector]
        subjects = [policy.spec.subject for policy in rules.admin]
        subjects += [p for a in rules.admin for rule in a.spec.every_rule for p in rule.peers]
        selectors += [subject.pods.pod_selector for subject in subjects if subject.pods]
        self.keys = {key for selector in selectors for key in selector.match_labels or {}}
        self.keys |= {entry.key for selector in selectors for entry in selector.match_expressions or []}
        self.blocks = list({str(peer.ip_block): peer.ip_block for peer in peers if peer.ip_block}.values())

    def workloads(self, objects: Iterable[Mapping[str, Any]], namespace: Namespace, address: str) -> list[Workload]:
        """The pods, those together that have the same controller and that no policy tells apart. A pod that has no
        address yet may get ``address``."""
        groups: dict[tuple[Any, ...], Workload] = {}
        for obj in objects:
            status = obj.get("status") or {}
            pod = Pod.of({**obj, "status": {"podIP": address, **status}}, namespace)
            labels = frozenset((key, value) for key, value in pod.labels.items() if key in self.keys)
            blocks = tuple(block.holds(pod.ip) for block in self.blocks)
            key = controller_name(obj), labels, pod.ports, blocks
            workload = groups.get(key)
            groups[key] = replace(workload, count=workload.count + 1) if workload else Workload(key[0], pod)
        return list(groups.values())


def controller_name(pod: Mapping[str, Any]) -> str:
    """That of the Deployment, where a ReplicaSet has its name with the hash of the pod's template."""
    name = str(controller(pod).get("name") or pod["metadata"]["name"])
    return name.removesuffix(f"-{(pod['metadata'].get('labels') or {}).get(HASH, '')}")
