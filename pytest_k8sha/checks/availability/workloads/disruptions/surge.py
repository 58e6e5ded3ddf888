"""Whether a surge pod can start alongside a workload's replicas, as a rolling update with maxUnavailable 0 requires."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_quotas import usage_of
from pytest_k8sha.core.kubernetes.quota_scopes import counts_pod
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.models.scheduler import volumes
from pytest_k8sha.models.scheduler.spread_terms import HOST_PORT, self_selecting_keys
from pytest_k8sha.models.scheduler.topology import PLACES, Topology

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory, Workload


@dataclass(frozen=True)
class Obstacle:
    """Why the additional pod cannot start. It is not ``certain`` if the nodes or a claim are unknown."""

    code: str
    reason: str
    remedy: str
    certain: bool = True

    @property
    def claim(self) -> bool:
        return self.code == "volume"


def obstacle(topology: Topology, workload: Workload, added: int = 0) -> Obstacle | None:
    """Returns the first certain obstacle, or else the first possible one, with ``added`` more replicas."""
    obstacles = [
        *_claim_obstacles(topology.inventory, workload),
        *_domain_obstacles(topology, workload, added),
        *quotas(topology.inventory, workload, added),
    ]
    return max(obstacles, key=lambda candidate: candidate.certain, default=None)


def _exclusions(workload: Workload) -> Iterator[tuple[str, str, str]]:
    """Yields the code, description and topology key of each setting that keeps a new pod apart from the old ones."""
    for key in self_selecting_keys(workload, "podAntiAffinity", during_update=True):
        yield "anti-affinity", "required anti-affinity", key
    if workload.host_ports:
        yield "host-port", f"host port {workload.host_ports[0]}", HOST_PORT.key


def _domain_obstacles(topology: Topology, workload: Workload, added: int) -> Iterator[Obstacle]:
    """Pods that exclude each other need one more node or zone than there are replicas."""
    inventory = topology.inventory
    needed = max(inventory.wanted(workload), workload.replicas + added) + 1
    for code, cause, key in _exclusions(workload):
        domain = PLACES.get(key, f"{key} domain")
        reason = f"with {cause} an additional pod needs {needed} {domain}s"
        remedy = f"add a {domain}"
        if not inventory.nodes:  # as in the linter
            yield Obstacle(code, f"{reason}, which the cluster may not have", remedy, certain=False)
            continue
        if not inventory.domains_by_node(key):
            continue  # anti-affinity has no effect on nodes without the label

        room = inventory.room(workload, key)
        missing = needed - len(room)
        if missing <= 0:
            continue

        growth = topology.autoscalers.growth(workload.pod, key, room, missing)
        if growth.domains < missing:
            details = f"; {growth.reason}" if growth.reason else ""
            reason = f"{reason}; {len(room)} can run it{details}"
            yield Obstacle(code, reason, remedy, certain=not growth.possibly)


def _claim_obstacles(inventory: Inventory, workload: Workload) -> Iterator[Obstacle]:
    """The new pod mounts the claims of the template while the old one still has them."""
    remedy = "replicate its data, with a claim for each pod"
    for name in claim_names(workload.pod):
        claim = volumes.find_claim(inventory, workload.namespace, name)
        modes = set(volumes.access_modes(claim))
        if claim is None:
            reason = f"claim {name} could not be read, so a second pod may be unable to mount it"
            yield Obstacle("volume", reason, remedy, certain=False)
        elif "ReadWriteOncePod" in modes:
            reason = f"no second pod can mount claim {name} (ReadWriteOncePod)"
            yield Obstacle("volume", reason, remedy)
        elif (
            modes == {"ReadWriteOnce"}
            and not _stays_on_one_node(inventory, workload)
            and volumes.may_attach_to_other_node(inventory, claim)
        ):
            reason = f"a pod on another node cannot mount claim {name} (ReadWriteOnce)"
            is_known = inventory.indexes.objects_by_name("", "PersistentVolume", "") is not None
            if not is_known:
                reason += (
                    ", unless its volume is local or NFS; listing PersistentVolumes is forbidden"
                )
            yield Obstacle("volume", reason, remedy, certain=is_known)


def _stays_on_one_node(inventory: Inventory, workload: Workload) -> bool:
    """Whether the new pod must run on the node of the old one."""
    if workload.pod.get("nodeName") or HOSTNAME in (workload.pod.get("nodeSelector") or {}):
        return True
    if HOSTNAME in self_selecting_keys(workload, "podAffinity", during_update=True):
        return True
    return len(inventory.room(workload, HOSTNAME)) == 1


def can_list_quotas(inventory: Inventory) -> bool:
    """Whether `quotas` sees the ResourceQuotas."""
    return inventory.indexes.objects_by_name("", "ResourceQuota", "") is not None


def quotas(inventory: Inventory, workload: Workload, added: int) -> Iterator[Obstacle]:
    """Yields the quotas that count the pods, and have no room for a surge pod and ``added`` more replicas."""
    if len(inventory.pods_of(workload)) != workload.replicas:
        return  # an update may be in progress, and the usage may already include its surge pod

    spec = inventory.running_spec(workload)
    by_name = inventory.indexes.objects_by_name("", "ResourceQuota", workload.namespace) or {}
    for name, quota in by_name.items():
        limits = value_at(quota, "status.hard")
        if not limits or not counts_pod(quota, spec):
            continue

        needed = usage_of({"spec": spec})
        used = value_at(quota, "status.used") or {}
        for resource, hard in limits.items():
            per_pod = needed.get(resource)
            if not per_pod:
                continue

            total = quantity.parse(used.get(resource, 0)) + per_pod * (1 + added)
            if total > quantity.parse(hard):
                limit = f"{resource}: {hard}"
                reason = f"ResourceQuota {name} has no room for an additional pod ({limit})"
                yield Obstacle("quota", reason, f"raise {resource} in ResourceQuota {name}")
