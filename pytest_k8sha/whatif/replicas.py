"""The pods of a snapshot, their workloads, and the nodes that they can use."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property, partial
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import node_affinity, taints
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.node_status import is_schedulable
from pytest_k8sha.core.kubernetes.objects import (
    group_of,
    is_being_deleted,
    labels_of,
    name_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.owners import is_mirror_pod, owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.nodes import node_bound_pods
from pytest_k8sha.models.scheduler import volumes
from pytest_k8sha.models.scheduler.spread_terms import required_affinity
from pytest_k8sha.models.workloads import operators, owners, unmanaged_pods
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.models.workloads.workload import KINDS
from pytest_k8sha.whatif.control_plane import ControlPlane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object

_FARGATE = "fargate-scheduler"


@dataclass(eq=False)
class Replica:
    """A pod of the source and its replacements. ``workload`` is empty for a pod whose loss is not reported: one of a
    DaemonSet or Job, a static pod, or a placeholder with a negative priority."""

    pod: Object
    workload: str
    template: Object
    """The pod spec that its workload declares, before admission."""
    declared_by: Workload | None = None

    @cached_property
    def node(self) -> str:
        """Its node in the source."""
        return str(self.pod["spec"].get("nodeName", ""))

    @cached_property
    def namespace(self) -> str:
        return str(self.pod["metadata"]["namespace"])

    @cached_property
    def ready(self) -> bool:
        """Whether it is ready in the source. The replacement of an unready pod does not become ready either."""
        return is_ready(self.pod)

    @cached_property
    def controller(self) -> str:
        """The kind of its owner, such as ``ReplicaSet``; empty if it has none."""
        return str(owner_of(self.pod).get("kind", ""))

    @cached_property
    def claims(self) -> tuple[str, ...]:
        return tuple(claim_names(self.pod["spec"]))

    @cached_property
    def owner(self) -> str:
        """Its workload or controller, or else the pod itself, as a `Subject`."""
        if self.workload or self.controller in {"", "Node"}:
            return self.workload or Subject(self.pod)
        owner = owner_of(self.pod)
        return Subject(
            ObjectRef(self.controller, owner["name"], self.namespace, owner["apiVersion"])
        )

    @property
    def priority(self) -> int:
        return int(self.pod["spec"].get("priority") or 0)

    @property
    def has_operator(self) -> bool:
        """Whether its owner is a custom resource. The API groups of the built-in workloads have no dot."""
        return "." in group_of(owner_of(self.pod))

    @property
    def operator(self) -> str:
        """The kind and name of the custom resource from which an operator generates it or its workload; or empty."""
        resource = self.declared_by.operator if self.declared_by else {}
        if not resource and self.has_operator:
            resource = owner_of(self.pod)
        return f"{resource['kind']} {resource['name']}" if resource else ""

    @property
    def is_auxiliary(self) -> bool:
        """Whether only its operator needs it. It moves and takes up room, but its loss is not reported."""
        return self.has_operator and operators.has_auxiliary_pods(owner_of(self.pod))

    @cached_property
    def belongs_to_node(self) -> bool:
        """Whether it never moves to another existing node, and a rehearsed drain leaves it in place."""
        if self.returns_to_node:
            return False
        return is_mirror_pod(self.pod) or "DaemonSet" in self.controller or bool(self.skip_reason)

    @cached_property
    def node_bound(self) -> node_bound_pods.NodeBoundPods | None:
        """The description of its type, if it is one of the known pods that belong to one node."""
        return node_bound_pods.kind_of(self.pod)

    @property
    def returns_to_node(self) -> bool:
        """Whether a drain evicts it, and it is created again on the same node after the uncordon."""
        return bool(self.node_bound and self.node_bound.is_evicted)

    @property
    def skip_reason(self) -> str:
        """Why its loss is not reported, although it is neither a static pod nor that of a DaemonSet."""
        if self.node_bound:
            return self.node_bound.description
        if self.has_operator and operators.is_node_agent(owner_of(self.pod)):
            return f"their operator decides when the pods of {self.controller} objects may leave a node"
        if self.pod["spec"].get("schedulerName") != _FARGATE:
            return ""

        return "Fargate creates a node for each pod"

    @property
    def revision(self) -> str:
        """Equal for pods that were created from the same template and are interchangeable."""
        is_fungible = self.controller == "ReplicaSet" and not self.has_operator
        if is_fungible:
            return str(owner_of(self.pod)["uid"])
        return f"{self.namespace}/{name_of(self.pod)}"

    def required_terms(self, rule: str, other: Replica) -> list[Object]:
        """Returns the required terms of its ``podAffinity`` or ``podAntiAffinity`` that may select a pod."""
        terms = []
        for term in required_affinity(self.pod["spec"], rule):
            namespaces = term.get("namespaces") or [self.namespace]
            is_in_scope = other.namespace in namespaces or "namespaceSelector" in term
            if is_in_scope and selects(term.get("labelSelector"), labels_of(other.pod)):
                terms.append(term)
        return terms


class Source:
    """Lookup tables for the snapshot of the source cluster."""

    def __init__(self, snapshot: ClusterSnapshot) -> None:
        self.snapshot = snapshot
        self.nodes = {name_of(node): node for node in snapshot["nodes"]}
        self.inventory = _inventory(snapshot)
        self.replicas = _replicas(self.inventory)
        self.ready = Counter(
            replica.workload for replica in self.replicas if replica.ready and replica.workload
        )
        self.desired = {str(workload): workload.replicas for workload in self.inventory.scalable}
        self.by_revision = {replica.revision: replica for replica in self.replicas}
        self.by_node = defaultdict(
            list, grouped((replica.node, replica) for replica in self.replicas)
        )
        self.by_workload = defaultdict(
            list, grouped((replica.workload, replica) for replica in self.replicas)
        )
        self._by_name: dict[str, dict[tuple[str, str], Object]] = {}

    @cached_property
    def control_plane(self) -> ControlPlane:
        return ControlPlane(self.nodes, self.inventory.pods)

    @cached_property
    def node_by_address(self) -> dict[str, str]:
        nodes = {}
        for name, node in self.nodes.items():
            for entry in value_at(node, "status.addresses") or ():
                nodes[entry["address"]] = name
        return nodes

    def find(self, resource: str, name: str, namespace: str = "") -> Object:
        """The object; empty if there is none."""
        if resource not in self._by_name:
            objects = self.snapshot[resource]
            self._by_name[resource] = {
                (obj["metadata"].get("namespace", ""), name_of(obj)): obj for obj in objects
            }
        return self._by_name[resource].get((namespace, name), {})

    def namespace_of(self, replica: Replica) -> Object:
        """Returns the namespace of a pod; only its name if namespaces were not read."""
        namespace = self.find("namespaces", replica.namespace)
        return namespace or {"metadata": {"name": replica.namespace}}

    def constraints(self, replica: Replica) -> list[Object]:
        """Returns the node constraints of the pod, then those of each of its volumes, each as a pod spec."""
        spec = replica.pod["spec"]
        own = {
            "nodeSelector": spec.get("nodeSelector"),
            "affinity": {"nodeAffinity": value_at(spec, "affinity.nodeAffinity")},
            "tolerations": spec.get("tolerations") or [],
        }

        constraints = [own]
        for volume in self.volumes_of(replica):
            affinity = volumes.affinity_of(volume, self.nodes.values())
            if affinity:  # taints do not concern a volume
                constraints.append(affinity | {"tolerations": [{"operator": "Exists"}]})
        return constraints

    def volumes_of(self, replica: Replica) -> list[Object]:
        """Returns the PersistentVolumes that the claims of a pod are bound to."""
        claims = [self.find("persistentvolumeclaims", n, replica.namespace) for n in replica.claims]
        bound = [self.find("persistentvolumes", value_at(c, "spec.volumeName")) for c in claims]
        return [volume for volume in bound if volume]

    def matching(self, *constraints: Object) -> frozenset[str]:
        """Returns the ready and schedulable nodes of the source that meet all constraints."""
        filters = self.inventory.node_filters
        passing = [filters.feasible(spec, only_schedulable=False) for spec in constraints]
        return filters.intersection(filters.schedulable, *passing)

    def nodes_for(self, replica: Replica) -> frozenset[str]:
        """Returns the ready and schedulable nodes that accept a pod and can mount its volumes."""
        return self.matching(*self.constraints(replica))

    def webhooks(self, phase: Literal["mutating", "validating"]) -> Iterator[Object]:
        """Yields the admission webhooks of one phase."""
        resource = f"{phase}webhookconfigurations.admissionregistration.k8s.io"
        for configuration in self.snapshot[resource]:
            yield from configuration.get("webhooks") or ()

    def has_attached_volume(self, replica: Replica) -> bool:
        """Whether one of its volumes must be detached from its node before another node can use it."""
        claims = (self.find("persistentvolumeclaims", n, replica.namespace) for n in replica.claims)
        return not all(map(volumes.is_shareable, claims))

    @cached_property
    def only_zone(self) -> str:
        """The zone of all nodes; empty if there are several, or if that of a node is unknown."""
        zones = set(map(self.zone_of, self.nodes))
        return zones.pop() if len(zones) == 1 else ""

    def zone_of(self, node: str) -> str:
        return labels_of(self.nodes.get(node, {})).get(ZONE, "")


def accepts(node: Object, *constraints: Object) -> bool:
    """Like `Source.matching`, for one node that need not exist in the source."""
    return all(
        node_affinity.matches(spec, node) and taints.admits(node, spec["tolerations"])
        for spec in constraints
    )


def _inventory(snapshot: ClusterSnapshot) -> Inventory:
    """Returns the workloads of all namespaces."""
    workloads = []
    for kind in KINDS:
        workloads += [Workload(obj) for obj in snapshot.of_kind("apps", kind)]

    pods = [pod for pod in snapshot["pods"] if not (is_terminated(pod) or is_being_deleted(pod))]
    inventory = Inventory(
        workloads=workloads,
        services=snapshot["services"],
        budgets=snapshot["poddisruptionbudgets.policy"],
        replica_sets=snapshot["replicasets.apps"],
        pods=pods,
        nodes=list(filter(is_schedulable, snapshot["nodes"])),
        resting=[node for node in snapshot["nodes"] if not is_schedulable(node)],
        objects=snapshot.of_kind,
    )
    return owners.complete(inventory, partial(_replica_count, _replica_paths(snapshot)))


def _replica_paths(snapshot: ClusterSnapshot) -> dict[tuple[str, str], str]:
    """Returns the field with the replica count, by API group and kind, for custom kinds with a scale subresource."""
    paths = {}
    for crd in snapshot["customresourcedefinitions.apiextensions.k8s.io"]:
        spec = crd["spec"]
        for version in spec["versions"]:
            path = value_at(version, "subresources.scale.specReplicasPath")
            if path:
                paths[spec["group"], spec["names"]["kind"]] = path.lstrip(".")
    return paths


def _replica_count(paths: dict[tuple[str, str], str], obj: Object) -> tuple[int, str] | None:
    """Returns the replica count of a custom resource and its field; None if it has none."""
    path = paths.get((group_of(obj), obj["kind"]))
    if not path:
        return None

    count = value_at(obj, path)
    return (count, path) if isinstance(count, int) else None


def _replicas(inventory: Inventory) -> list[Replica]:
    """Returns a replica for each pod, with the workload under which its loss is reported."""
    replicas = {id(pod): Replica(pod, "", {}) for pod in inventory.pods}
    for owner, pods in unmanaged_pods.by_owner(inventory).items():
        for pod in pods:
            replicas[id(pod)].workload = (
                "" if unmanaged_pods.runs_to_completion(pod) else Subject(owner)
            )

    for workload in inventory.workloads:
        name = Subject(inventory.indexes.replica_group(workload) or workload)
        template = workload.pod
        for pod in inventory.pods_of(workload):
            replicas[id(pod)] = Replica(pod, name, template, workload)

    for replica in replicas.values():
        if replica.returns_to_node:
            replica.template = {"nodeName": replica.node}

        is_dispensable = replica.priority < 0 or replica.is_auxiliary
        if replica.belongs_to_node or replica.returns_to_node or is_dispensable:
            replica.workload = ""
    return list(replicas.values())
