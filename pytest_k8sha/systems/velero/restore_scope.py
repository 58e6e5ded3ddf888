"""Tells Velero what a test restore may create, and has it change the restored pods."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping
from types import MappingProxyType
from typing import TYPE_CHECKING, override

from pytest_k8sha.core.kubernetes.pod_templates import TEMPLATE_PATHS
from pytest_k8sha.experiments.backups.isolation import startup_delay
from pytest_k8sha.experiments.backups.restore.method import RestoreMethod
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.extension import owner_of, value_at
from pytest_k8sha.systems.velero.expected import comparable, without_velero_containers

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.experiments.backups.manifests.completeness import Completeness
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.safeguards import Safeguards
    from pytest_k8sha.extension import ConnectedCluster, Object

VOLUMES, CLAIMS = "persistentvolumes", "persistentvolumeclaims"
"""Velero's resource names for volumes and claims."""
REVISIONS = "controllerrevisions.apps"

_DEPENDENCIES = ("namespaces", REVISIONS, VOLUMES, "priorityclasses.scheduling.k8s.io")
"""What restored objects need. Velero gives a claim a new volume only if it may look at the old one."""


class VeleroMethod(RestoreMethod):
    """What all restores by Velero have in common."""

    resources: dict[Key, str]
    """The resource of each object, such as ``deployments.apps``."""
    excluded: Mapping[str, str] = MappingProxyType({})
    """The resources that Velero must skip in any case, each with the reason."""

    @override
    def leave_out(self, unsafe: Mapping[Key, str]) -> Mapping[Key, str]:
        """Velero filters only by kind."""
        reasons = dict(self.excluded)
        for key, reason in sorted(unsafe.items()):
            omission = f"Velero omits every {key.kind} with {key}: {reason}"
            reasons.setdefault(self.resources[key], omission)

        others = {key: reasons[name] for key, name in self.resources.items() if name in reasons}
        return {**others, **unsafe}

    @override
    def compare(
        self, saved: Mapping[Key, Object], live: Mapping[Key, Object], unlisted: Mapping[str, str]
    ) -> Completeness:
        before = {key: comparable(obj) for key, obj in saved.items()}
        after = {key: comparable(live[key]) for key in saved.keys() & live.keys()}
        return super().compare(before, after, unlisted)

    def spec(self, destination: Destination, safeguards: Safeguards) -> Object:
        """Returns the fields of a Restore that say what it takes, and where to."""
        excluded = {*self.excluded, *(self.resources[key] for key in safeguards.left_out)}
        # Without snapshots, because nothing would delete the volumes that are created from them.
        fields: Object = {"restorePVs": False, "excludedResources": sorted(excluded)}

        namespaces = destination.namespaces
        if namespaces:
            renamed = {old: new for old, new in namespaces.items() if old != new}
            fields |= {"includedNamespaces": list(namespaces), "namespaceMapping": renamed}
        if safeguards.is_restricted:
            # The backup may have more than the objects that were examined.
            included = {*self.resources.values(), *_DEPENDENCIES}
            fields["includedResources"] = sorted(included - excluded)
        return fields


def rules(
    cluster: ConnectedCluster, safeguards: Safeguards, objects: Mapping[Key, Object]
) -> list[Object]:
    """Returns the resource modifier rules that apply the safeguards. ``objects`` includes the ControllerRevisions."""
    if not safeguards.is_restricted:
        return []

    idle = _idle_rules(cluster, objects, safeguards.left_out)
    if safeguards.isolation and safeguards.isolation.runs_pods:
        return [*idle, *_delay_rules(objects, safeguards.isolation.delay_container)]
    return idle


def _idle_rules(
    cluster: ConnectedCluster, objects: Mapping[Key, Object], left_out: Collection[Key]
) -> list[Object]:
    """Returns resource modifier rules that keep a pod from repeating the work of an owner that is not restored, such
    as a Job. Its containers are replaced by one that only waits.

    Velero cannot omit such a pod, because it may be the one through which the files of a claim are restored.
    """
    restored = {(key.kind, key.namespace, key.name) for key in objects if key not in left_out}
    rules = []
    for key, pod in sorted(objects.items()):
        # A pod that always restarts is a server, and has no work to finish.
        if key.qualified != "Pod" or value_at(pod, "spec.restartPolicy") in {None, "Always"}:
            continue

        owner = owner_of(pod)
        if owner and (owner["kind"], key.namespace, owner["name"]) not in restored:
            patches = _idle_patches(pod, probe_pods.image_of(cluster))
            rules.append({"conditions": _only(key, "pods"), "patches": patches})
    return rules


def _idle_patches(pod: Object, image: str) -> list[Object]:
    spec = without_velero_containers(pod)["spec"]
    first = spec["containers"][0]
    # A quota may require resources, and annotations may refer to the name.
    own_fields = {"name": first["name"], "resources": first.get("resources") or {}}
    idle = startup_delay.container(image) | own_fields
    replace = {"operation": "replace", "path": "/spec/containers", "value": json.dumps([idle])}

    # Velero has put its own init containers first.
    remove_last = {"operation": "remove", "path": "/spec/initContainers/-1"}
    return [replace, *(remove_last for _ in spec.get("initContainers") or ())]


def _only(key: Key, resource: str) -> Object:
    """Returns the conditions of a rule for one object."""
    return {
        "groupResource": resource,
        "namespaces": [key.namespace],
        "resourceNameRegex": f"^{re.escape(key.name)}$",
    }


def _delay_rules(objects: Mapping[Key, Object], container: Object) -> list[Object]:
    """Returns resource modifier rules that put an init ``container`` first in all pods and pod templates.

    The templates in ReplicaSets and ControllerRevisions get it too. Otherwise their controllers would see a new
    revision, and replace the pods into which Velero restores the files.
    """
    rules = []
    for (group, kind), path in TEMPLATE_PATHS.items():
        resource = f"{kind.lower()}s.{group}".removesuffix(".")
        pointer = "/".join(["", *path, "spec"])
        rules += _prepend({"groupResource": resource}, pointer, container)

    # The revisions of other controllers have no template, and a patch of a missing path is an error.
    for key, obj in sorted(objects.items()):
        has_template = value_at(obj, "data.spec.template.spec.containers")
        if key.qualified == "ControllerRevision.apps" and has_template:
            rules += _prepend(_only(key, REVISIONS), "/data/spec/template/spec", container)
    return rules


def _prepend(conditions: Object, pod_spec: str, container: Object) -> list[Object]:
    """Returns the rules for the pod spec at a JSON pointer. Velero skips a rule whose test fails."""
    init_containers = f"{pod_spec}/initContainers"
    create_list = [
        {"operation": "test", "path": init_containers, "value": "null"},
        {"operation": "add", "path": init_containers, "value": "[]"},
    ]
    insert = [
        {"operation": "add", "path": f"{init_containers}/0", "value": json.dumps(container)},
        {
            "operation": "copy",
            "from": f"{pod_spec}/containers/0/resources",
            "path": f"{init_containers}/0/resources",
        },
    ]
    return [{"conditions": conditions, "patches": patches} for patches in (create_list, insert)]
