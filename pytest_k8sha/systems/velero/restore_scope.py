"""Tells Velero what a test restore may create, and has it change the restored pods."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.pod_templates import TEMPLATE_PATHS
from pytest_k8sha.experiments.backups.isolation import startup_delay
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.extension import owner_of, value_at
from pytest_k8sha.systems.velero.expected import without_velero_containers

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.extension import ConnectedCluster, Object

VOLUMES, CLAIMS = "persistentvolumes", "persistentvolumeclaims"
"""Velero's resource names for volumes and claims."""
REVISIONS = "controllerrevisions.apps"

_DEPENDENCIES = ("namespaces", VOLUMES, "priorityclasses.scheduling.k8s.io")
"""Velero takes these only for a restored object. It gives a claim a new volume only if it may look at the old one."""


def excluded_resources(left_out: Mapping[Key, str], resources: Mapping[Key, str]) -> dict[str, str]:
    """Returns the resources of the objects that are ``left_out``, each with a reason. Velero filters only by kind."""
    excluded: dict[str, str] = {}
    for key, reason in sorted(left_out.items()):
        excluded.setdefault(resources[key], f"Velero omits every {key.kind} with {key}: {reason}")
    return excluded


def filters(resources: Collection[str], excluded: Collection[str]) -> Object:
    """Returns the filters of a Restore. It lists what to take, because the backup may have more than ``resources``."""
    included = {*resources, *_DEPENDENCIES}.difference(excluded)
    return {"includedResources": sorted(included), "excludedResources": sorted(excluded)}


def idle_rules(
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


def delay_rules(objects: Mapping[Key, Object], container: Object) -> list[Object]:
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
