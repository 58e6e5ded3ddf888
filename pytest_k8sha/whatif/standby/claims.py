"""Finds out whether the claims of new pods get volumes.

No provisioner or volume binder runs on the copy. So a claim that is not bound is decided here, and the scheduler
gets a pod that has the node affinity of the future volume in its place.
"""

from __future__ import annotations

from collections import defaultdict
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import node_affinity, pod_resources, storage
from pytest_k8sha.core.kubernetes.default_classes import is_default_class
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.models.scheduler import volumes
from pytest_k8sha.models.workloads.objects import newest
from pytest_k8sha.whatif.standby.primary_volumes import drivers_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.replicas import Source
    from pytest_k8sha.whatif.standby.model import ClusterView, ScaleUp

_CLAIMS = "persistentvolumeclaims"
_CLASSES = "storageclasses.storage.k8s.io"
_REQUIRED = "affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution"


class NewClaims:
    """The claims of all new pods of a standby, which share its free volumes and its quotas."""

    def __init__(self, source: Source, primary: ClusterView) -> None:
        self._source = source
        self._primary = primary
        self._missing_drivers = drivers_of(primary.inventory) - drivers_of(source.inventory)
        self._free = list(source.snapshot["persistentvolumes"])
        self._assigned: dict[tuple[str, str], Object] = {}
        self._created: defaultdict[str, pod_resources.Amounts] = defaultdict(dict)
        self._users: defaultdict[tuple[str, str], list[ScaleUp]] = defaultdict(list)
        """The workloads whose new claims count for each namespace and resource of a quota."""

    def spec_for(self, scale_up: ScaleUp, pod_name: str) -> Object:
        """Returns the spec of a new pod. Adds a failure to ``scale_up`` for each claim that cannot be used."""
        spec = scale_up.pod.spec
        by_name = {volume["name"]: volume for volume in spec.get("volumes") or ()}
        for name, claim in self._claims(scale_up, pod_name).items():
            if value_at(claim, "status.phase") == "Bound":
                reference = {"claimName": name_of(claim)}
                by_name[name] = {"name": name, "persistentVolumeClaim": reference}
                volume = self._source.find("persistentvolumes", claim["spec"]["volumeName"])
                self._check_driver(scale_up, value_at(volume, "spec.csi.driver"))
                continue

            by_name[name] = {"name": name, "emptyDir": {}}
            if claim:  # a missing one is reported with the other references
                spec = _restricted(spec, self._future_affinity(scale_up, claim))
        return spec | {"volumes": list(by_name.values())}

    def _claims(self, scale_up: ScaleUp, pod_name: str) -> dict[str, Object]:
        """Returns the existing or new claim of each volume; empty for one that is missing."""
        pod = scale_up.pod
        templates = {name_of(t): t for t in pod.workload.spec.get("volumeClaimTemplates") or ()}

        claims = {}
        for volume in pod.spec.get("volumes") or ():
            name = volume["name"]
            claim = self._source.find(_CLAIMS, storage.claim_of(volume), pod.namespace)
            if "ephemeral" in volume:
                templates[name] = volume["ephemeral"]["volumeClaimTemplate"]
            elif claim and pod.workload.derived:  # an operator gives each pod its own
                templates[name] = {"spec": claim["spec"] | {"volumeName": ""}}
            elif storage.claim_of(volume) and name not in templates:
                claims[name] = claim
                self._check_sharing(scale_up, claim)

        for name, template in templates.items():
            claim_name = storage.stateful_set_claim(name, pod_name)
            existing = self._source.find(_CLAIMS, claim_name, pod.namespace)
            claims[name] = existing or self._create(scale_up, claim_name, template)
        return claims

    def _create(self, scale_up: ScaleUp, name: str, template: Object) -> Object:
        namespace = scale_up.pod.namespace
        metadata = {**(template.get("metadata") or {}), "name": name, "namespace": namespace}
        claim = {"metadata": metadata, "spec": template["spec"]}

        defaults = [
            c for c in self._source.snapshot[_CLASSES] if is_default_class("StorageClass", c)
        ]
        if defaults and template["spec"].get("storageClassName") is None:
            claim["spec"] = template["spec"] | {"storageClassName": name_of(newest(defaults))}

        usage = storage.quota_usage(claim)
        pod_resources.add(self._created[namespace], usage)
        for resource in usage:
            self._users[namespace, resource].append(scale_up)
        for quota in self._source.snapshot["resourcequotas"]:
            if quota["metadata"]["namespace"] == namespace:
                self._check_quota(quota, namespace)
        return claim

    def _check_quota(self, quota: Object, namespace: str) -> None:
        hard = pod_resources.amounts(value_at(quota, "status.hard"))
        used = pod_resources.amounts(value_at(quota, "status.used"))
        for resource, added in self._created[namespace].items():
            if resource not in hard or used.get(resource, 0) + added <= hard[resource]:
                continue

            limit = f"{resource} to {quota['status']['hard'][resource]}"
            text = f"ResourceQuota {name_of(quota)} limits {limit}, which the new claims exceed"
            for user in self._users[namespace, resource]:
                user.fail("quota:claims", text, f"raise ResourceQuota {namespace}/{name_of(quota)}")

    def _future_affinity(self, scale_up: ScaleUp, claim: Object) -> Object:
        """Returns a pod spec that selects the nodes on which an unbound claim gets a volume."""
        volume = self._free_volume(scale_up, claim)
        if volume:
            self._check_driver(scale_up, value_at(volume, "spec.csi.driver"))
            return volumes.affinity_of(volume, self._source.nodes.values())

        class_name = storage.storage_class_of(claim)
        storage_class = self._source.find(_CLASSES, class_name)
        obstacle = _obstacle(claim, storage_class)
        if obstacle:
            reason, remedy = obstacle
            text = f"claim {name_of(claim)} gets no volume: {reason}"
            scale_up.fail(f"no-volume:{class_name}", text, remedy)
            return {}

        self._check_driver(scale_up, storage_class["provisioner"])
        if "status" in claim and storage_class.get("volumeBindingMode") != "WaitForFirstConsumer":
            scale_up.mark_unknown(
                f"claim {name_of(claim)} should have a volume by now, and has none"
            )

        scale_up.notes.add(f"{storage_class['provisioner']} must create new volumes")
        terms = []
        for topology in storage_class.get("allowedTopologies") or ():
            rules = [rule | {"operator": "In"} for rule in topology["matchLabelExpressions"]]
            terms.append({"matchExpressions": rules})
        if not terms:
            return {}

        affinity = node_affinity.requiring({"nodeSelectorTerms": terms})
        if not self._has_node(scale_up, affinity) and self._has_node(scale_up, {}):
            text = f"the allowedTopologies of StorageClass {class_name} match none of its nodes"
            remedy = f"create StorageClass {class_name} again, with the zones of this cluster"
            scale_up.fail(f"no-volume:{class_name}", text, remedy)
            return {}
        return affinity

    def _free_volume(self, scale_up: ScaleUp, claim: Object) -> Object | None:
        """Takes the smallest volume that matches, and prefers one that a node of the pod can mount."""

        def rank(volume: Object) -> tuple[bool, bool, float]:
            affinity = volumes.affinity_of(volume, zone_labels=False)
            size = pod_resources.amounts(volume["spec"]["capacity"])["storage"]
            is_reserved = bool(volume["spec"].get("claimRef"))
            return not is_reserved, not self._has_node(scale_up, affinity), float(size)

        key = scale_up.pod.namespace, name_of(claim)
        if key not in self._assigned:
            matching = [volume for volume in self._free if storage.can_bind(claim, volume)]
            if matching:
                self._assigned[key] = min(matching, key=rank)
                self._free.remove(self._assigned[key])
        return self._assigned.get(key)

    def _has_node(self, scale_up: ScaleUp, affinity: Object) -> bool:
        return bool(self._source.matching(_restricted(scale_up.pod.spec, affinity)))

    def _check_driver(self, scale_up: ScaleUp, driver: str) -> None:
        # Not every provisioner registers itself, so only the primary shows that this one would.
        if driver in self._missing_drivers:
            text = f"its volumes need the CSI driver {driver}, which is not installed"
            scale_up.fail(f"no-volume:{driver}", text, f"install the CSI driver {driver}")

    def _check_sharing(self, scale_up: ScaleUp, claim: Object) -> None:
        if not claim or scale_up.size == 1 or volumes.is_shareable(claim):
            return

        name = name_of(claim)
        if volumes.is_shareable(
            volumes.find_claim(self._primary.inventory, scale_up.pod.namespace, name)
        ):
            text = f"its pods share claim {name}, which only one node can mount"
            remedy = (
                f"give it a claim with the access modes that {name} has in {self._primary.name}"
            )
            scale_up.fail(f"no-volume:{name}", text, remedy)


def _obstacle(claim: Object, storage_class: Object) -> tuple[str, str] | None:
    """Returns why no volume is provisioned for a claim, and the remedy."""
    name = storage.storage_class_of(claim)
    spec = claim["spec"]
    is_static = storage_class.get("provisioner") == storage.NO_PROVISIONER
    wants_existing = spec.get("volumeName") or spec.get("selector")
    if is_static or wants_existing or (not name and spec.get("storageClassName") == ""):
        return "no free PersistentVolume matches it", "create a PersistentVolume for each replica"
    if not name:
        return "there is no default StorageClass", "mark a StorageClass as the default"
    if not storage_class:
        return f"StorageClass {name} does not exist", f"create StorageClass {name}"
    return None


def _restricted(spec: Object, affinity: Object) -> Object:
    """Returns a pod spec that requires the node affinity of both specs."""
    added = value_at(affinity, f"{_REQUIRED}.nodeSelectorTerms")
    if not added:
        return spec

    own = value_at(spec, f"{_REQUIRED}.nodeSelectorTerms") or [{}]
    terms = []
    for first, second in product(own, added):
        terms.append({key: first.get(key, []) + second.get(key, []) for key in first | second})

    required = node_affinity.requiring({"nodeSelectorTerms": terms})["affinity"]
    return spec | {"affinity": (spec.get("affinity") or {}) | required}
