"""Whether a surge pod can start alongside a workload's replicas, as a rolling update with maxUnavailable 0 requires."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import quantity
from pytest_k8sha.clusters.kube.selectors import selects
from pytest_k8sha.rules.workloads import custom_kinds
from pytest_k8sha.rules.workloads.model import HOST, ZONE, Inventory, Object, Workload
from pytest_k8sha.rules.workloads.objects import value_at
from pytest_k8sha.rules.workloads.spread_terms import REQUIRED

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.node_autoscalers import NodeAutoscalers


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


def obstacle(
    inventory: Inventory, autoscalers: NodeAutoscalers, workload: Workload, added: int = 0
) -> Obstacle | None:
    """The first certain obstacle, or else the first possible one, once the workload has ``added`` more replicas."""
    obstacles = [*_claims(inventory, workload), *_domains(inventory, autoscalers, workload, added)]
    obstacles += quotas(inventory, workload, added)
    return max(obstacles, key=lambda candidate: candidate.certain, default=None)


def _own_terms(workload: Workload, kind: str) -> Iterator[str]:
    """The topology keys of the required terms that select the workload's own pods of any revision."""
    for term in value_at(workload.pod, f"affinity.{kind}.{REQUIRED}") or []:
        namespaces = term.get("namespaces") or [workload.namespace]
        one_revision = any(
            key in custom_kinds.revision_labels().values()
            for key in term.get("matchLabelKeys") or ()
        )
        own_namespace = (
            workload.namespace in namespaces or term.get("namespaceSelector") is not None
        )
        if (
            own_namespace
            and not one_revision
            and selects(term.get("labelSelector"), workload.labels)
        ):
            yield term.get("topologyKey", "")


def _domains(
    inventory: Inventory, autoscalers: NodeAutoscalers, workload: Workload, added: int
) -> Iterator[Obstacle]:
    limits = [
        ("anti-affinity", "required anti-affinity", key)
        for key in _own_terms(workload, "podAntiAffinity")
    ]
    if workload.host_ports:
        limits.append(("host-port", f"host port {workload.host_ports[0]}", HOST))

    replicas = max(inventory.wanted(workload), workload.replicas + added)
    for code, cause, key in limits:
        domain = {HOST: "node", ZONE: "zone"}.get(key, f"{key} domain")
        reason = f"with {cause} an additional pod needs {replicas + 1} {domain}s"
        remedy = f"add a {domain}"
        if not inventory.nodes:
            yield Obstacle(code, f"{reason}, which the cluster may not have", remedy, certain=False)
        elif (
            inventory.domains_by_node(key)
            and len(room := inventory.room(workload, key)) <= replicas
        ):
            growth = autoscalers.growth(workload.pod, key, room, replicas + 1 - len(room))
            if len(room) + growth.domains <= replicas:
                details = f"; {growth.reason}" if growth.reason else ""
                yield Obstacle(
                    code,
                    f"{reason}; {len(room)} can run it{details}",
                    remedy,
                    certain=not growth.possibly,
                )


def _claims(inventory: Inventory, workload: Workload) -> Iterator[Obstacle]:
    remedy = "replicate its data, with a claim for each pod"
    for volume in workload.pod.get("volumes") or []:
        name = value_at(volume, "persistentVolumeClaim.claimName")
        if not name:
            continue

        claim = (
            inventory.indexes.objects_by_name("", "PersistentVolumeClaim", workload.namespace) or {}
        ).get(name)
        modes = set(value_at(claim, "spec.accessModes") or ())
        if claim is None:
            reason = f"claim {name} could not be read, so a second pod may be unable to mount it"
            yield Obstacle("volume", reason, remedy, certain=False)
        elif "ReadWriteOncePod" in modes:
            yield Obstacle(
                "volume", f"no second pod can mount claim {name} (ReadWriteOncePod)", remedy
            )
        elif modes == {"ReadWriteOnce"} and not _shares_node(inventory, workload, claim):
            yield Obstacle(
                "volume", f"a pod on another node cannot mount claim {name} (ReadWriteOnce)", remedy
            )


def _shares_node(inventory: Inventory, workload: Workload, claim: Object) -> bool:
    """Whether the new pod runs on the node of the old one, or the volume is not attached to a node."""
    pinned = workload.pod.get("nodeName") or HOST in (workload.pod.get("nodeSelector") or {})
    if (
        pinned
        or HOST in _own_terms(workload, "podAffinity")
        or len(inventory.room(workload, HOST)) == 1
    ):
        return True

    volumes = inventory.indexes.objects_by_name("", "PersistentVolume", "") or {}
    volume = volumes.get(value_at(claim, "spec.volumeName"))
    terms = value_at(volume, "spec.nodeAffinity.required.nodeSelectorTerms") or []
    keys = {rule.get("key", "") for term in terms for rule in term.get("matchExpressions") or []}
    unattached = not {"local", "hostPath", "nfs"}.isdisjoint(value_at(volume, "spec") or {})
    return unattached or any(key.endswith(("hostname", "/node", "/nodename")) for key in keys)


def quotas(inventory: Inventory, workload: Workload, added: int) -> Iterator[Obstacle]:
    """Quotas without scopes whose remainder is less than one pod, while no update is in progress."""
    if len(inventory.pods_of(workload)) != workload.replicas:
        return

    containers = inventory.running_containers(workload)
    for name, quota in (
        inventory.indexes.objects_by_name("", "ResourceQuota", workload.namespace) or {}
    ).items():
        if value_at(quota, "spec.scopes") or value_at(quota, "spec.scopeSelector"):
            continue

        used = value_at(quota, "status.used") or {}
        for resource, hard in (value_at(quota, "status.hard") or {}).items():
            path = f"requests.{resource}" if resource in {"cpu", "memory"} else resource
            amounts = (quantity.parse(value_at(c, f"resources.{path}") or 0) for c in containers)
            needed = 1 if resource in {"pods", "count/pods"} else sum(amounts)
            if needed and quantity.parse(used.get(resource, 0)) + needed * (
                1 + added
            ) > quantity.parse(hard):
                reason = (
                    f"ResourceQuota {name} has no room for an additional pod ({resource}: {hard})"
                )
                yield Obstacle("quota", reason, f"raise {resource} in ResourceQuota {name}")
