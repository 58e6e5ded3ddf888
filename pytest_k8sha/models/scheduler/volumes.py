"""The volume filters: which nodes can mount a PersistentVolume, and whether a second pod can."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.kubernetes.well_known_labels import BETA_REGION, BETA_ZONE, REGION, ZONE

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload

ZONE_KEYS = (ZONE, BETA_ZONE)

_REGION_KEYS = (REGION, BETA_REGION)
_UNATTACHED_TYPES = frozenset({"local", "hostPath", "nfs"})
_NODE_KEY_SUFFIXES = ("hostname", "/node", "/nodename")


@dataclass(frozen=True)
class Volume:
    """A PersistentVolume that only some nodes can mount. ``affinity`` is a pod spec that selects those nodes."""

    name: str
    claim: str
    pod: str
    affinity: Object


@dataclass(frozen=True)
class Tie:
    """A volume that ties its pod to one node or zone."""

    volume: Volume
    domain: str

    def __str__(self) -> str:
        volume = self.volume
        return f"PersistentVolume {volume.name} (claim {volume.claim}) ties {volume.pod} to {self.domain}"


def find_claim(inventory: Inventory, namespace: str, name: str) -> Object | None:
    """Returns a PersistentVolumeClaim; None if it does not exist, or if the user may not list claims."""
    claims = inventory.indexes.objects_by_name("", "PersistentVolumeClaim", namespace) or {}
    return claims.get(name)


def access_modes(claim: Object | None) -> list[str]:
    """Returns the access modes of a claim; empty if the claim is unknown."""
    return value_at(claim, "spec.accessModes") or []


def is_shareable(claim: Object | None) -> bool:
    """Whether several nodes can mount a claim at the same time."""
    return any(mode.endswith("Many") for mode in access_modes(claim))


def affinity_of(
    volume: Object | None, nodes: Iterable[Object] = (), *, zone_labels: bool = True
) -> Object:
    """Returns a pod spec that selects the nodes that can mount a PersistentVolume; empty if all can.

    With ``zone_labels``, a volume without ``spec.nodeAffinity`` is limited to the zones and regions in its labels, as
    by the VolumeZone plugin. Pass the cluster's ``nodes``: the plugin also accepts those with old labels or none.
    """
    required = value_at(volume, "spec.nodeAffinity.required")
    if required:
        return node_affinity.requiring(required)

    return _affinity_of_labels(volume, nodes) if volume and zone_labels else {}


def _affinity_of_labels(volume: Object, nodes: Iterable[Object]) -> Object:
    labels = labels_of(volume)
    with_current_keys: list[Object] = []
    with_own_keys: list[Object] = []
    for current, deprecated in (ZONE_KEYS, _REGION_KEYS):
        key = current if labels.get(current) else deprecated
        if labels.get(key):
            # The label of a regional disk joins its zones with two underscores.
            requirement = {"operator": "In", "values": labels[key].split("__")}
            with_current_keys.append({"key": current, **requirement})
            with_own_keys.append({"key": key, **requirement})
    if not with_current_keys:
        return {}

    # Messages show the terms, so an unusual one is only added if a node needs it.
    terms = [with_current_keys]
    without_zone = [node for node in nodes if ZONE not in labels_of(node)]
    unlabelled: list[Object] = [
        {"key": key, "operator": "DoesNotExist"} for key in (*ZONE_KEYS, *_REGION_KEYS)
    ]
    for term in (with_own_keys, unlabelled):
        affinity = _any_of([term])
        if term not in terms and any(
            node_affinity.matches(affinity, node) for node in without_zone
        ):
            terms.append(term)
    return _any_of(terms)


def _any_of(terms: list[list[Object]]) -> Object:
    return node_affinity.requiring(
        {"nodeSelectorTerms": [{"matchExpressions": term} for term in terms]}
    )


def restricted_volumes(inventory: Inventory, workload: Workload) -> list[Volume] | None:
    """Returns the volumes of a workload's pods, or else of its template, that only some nodes can mount.

    Returns None if the pods have claims, and the user may not list claims or volumes.
    """
    specs = {f"pod {pod['metadata']['name']}": pod["spec"] for pod in inventory.pods_of(workload)}
    if not specs:
        specs = {"its pods": workload.pod}

    indexes = inventory.indexes
    restricted = []
    for pod, spec in specs.items():
        for name in claim_names(spec):
            # Listed only here, because a workload without claims needs no permission for them.
            claims = indexes.objects_by_name("", "PersistentVolumeClaim", workload.namespace)
            volumes = indexes.objects_by_name("", "PersistentVolume", "")
            if claims is None or volumes is None:
                return None

            volume = volumes.get(value_at(claims.get(name), "spec.volumeName"))
            affinity = affinity_of(volume, inventory.node_filters.nodes.values())
            if volume and affinity:
                restricted.append(Volume(volume["metadata"]["name"], name, pod, affinity))
    return restricted


def may_attach_to_other_node(inventory: Inventory, claim: Object) -> bool:
    """Whether a second pod of a ReadWriteOnce claim may be scheduled to a node to which the volume cannot be attached.

    That does not happen if the volume belongs to one node, or is of a type that is mounted without being attached.
    """
    volumes = inventory.indexes.objects_by_name("", "PersistentVolume", "") or {}
    volume = volumes.get(value_at(claim, "spec.volumeName"))
    if not _UNATTACHED_TYPES.isdisjoint(value_at(volume, "spec") or {}):
        return False

    for term in value_at(volume, "spec.nodeAffinity.required.nodeSelectorTerms") or []:
        for requirement in term.get("matchExpressions") or []:
            if requirement.get("key", "").endswith(_NODE_KEY_SUFFIXES):
                return False
    return True
