"""Finds the settings with which a restored pod would reach production although a NetworkPolicy isolates it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template, pod_spec_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object

_SECONDARY_NETWORKS = "k8s.v1.cni.cncf.io/networks"
_PRIVATE_SOURCES = frozenset(
    {
        "configMap",
        "downwardAPI",
        "emptyDir",
        "ephemeral",
        "image",
        "persistentVolumeClaim",
        "projected",
        "secret",
    }
)
"""The volume sources whose content the copy does not share with the original."""


def find(objects: Mapping[Key, Object]) -> Iterator[str]:
    """Describes each bypass of the pods of ``objects``."""
    for key, obj in sorted(objects.items()):
        has_ended = key.qualified == "Pod" and is_terminated(obj)
        if has_ended or value_at(obj, "spec.replicas") == 0:
            continue

        # The schema of a CRD may give examples of such settings.
        if key.namespace and _has_other_network(obj):
            yield f"{key} uses the node's network or a secondary network"
        elif built_in_template(obj):
            for name in _shared_volumes(pod_spec_of(obj)):
                yield f"{key} can change the volume {name}, which the original may use"


def _has_other_network(value: object) -> bool:
    """Searches all fields, because each operator has its own place for the settings of its pods."""
    if isinstance(value, list):
        return any(map(_has_other_network, value))
    if not isinstance(value, dict):
        return False

    # The key of a ConfigMap may have the same name, and its value is a string.
    has_host_port = isinstance(value.get("hostPort"), int) and value["hostPort"] > 0
    if value.get("hostNetwork") is True or has_host_port or value.get(_SECONDARY_NETWORKS):
        return True
    return any(map(_has_other_network, value.values()))


def _shared_volumes(spec: Object) -> Iterator[str]:
    """Yields the volumes that are neither private nor read-only, such as a directory of the node or an NFS export."""
    writable: set[str] = set()
    for container in all_containers(spec):
        mounts = [*(container.get("volumeMounts") or ()), *(container.get("volumeDevices") or ())]
        writable.update(mount["name"] for mount in mounts if not mount.get("readOnly"))

    for volume in spec.get("volumes") or ():
        sources = volume.keys() - {"name"}
        is_private = sources <= _PRIVATE_SOURCES
        is_read_only = any(value_at(volume[source], "readOnly") for source in sources)
        if volume["name"] in writable and not (is_private or is_read_only):
            yield volume["name"]
