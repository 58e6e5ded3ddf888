"""Finds the volumes that keep data without a claim: those that a pod template defines itself, such as ``nfs``."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Workload

_JUDGED_OR_TEMPORARY = frozenset(
    {
        "configMap", "downwardAPI", "emptyDir", "ephemeral", "gitRepo", "hostPath", "image", "name",
        "persistentVolumeClaim", "projected", "secret",
    }
)  # fmt: skip
"""Any other field of a volume names a storage system."""
_DRIVERS_WITHOUT_DATA = re.compile(r"secret|cert-manager|spiffe|datadoghq|image")
"""Matches the CSI drivers whose inline volumes have only credentials, sockets or images."""
_NOT_FILES = {"Socket", "CharDevice", "BlockDevice"}
_NODE_PATH = re.compile(
    r"/?$|/(boot|dev|etc|lib|lib64|proc|run|sys|tmp|usr|opt/cni)(/|$)"
    r"|/var/(log|run|tmp|cache|lib/(kubelet|docker|containerd|containers|cni))(/|$)"
)
"""Matches the paths that hold the node's own files, and not the data of an application."""


def with_data(workload: Workload) -> list[str]:
    """Describes each such volume that a container can write to, such as ``nfs volume uploads``."""
    writable: set[str] = set()
    for container in workload.containers:
        mounts = container.get("volumeMounts") or ()
        writable.update(mount["name"] for mount in mounts if not mount.get("readOnly"))

    descriptions = []
    for volume in workload.pod.get("volumes") or ():
        volume_type = _data_volume_type(workload, volume)
        if volume_type and volume["name"] in writable:
            descriptions.append(f"{volume_type} volume {volume['name']}")
    return descriptions


def _data_volume_type(workload: Workload, volume: Object) -> str:
    """Returns the type of a volume whose data outlives the pod; empty for any other volume."""
    for volume_type in volume.keys() - _JUDGED_OR_TEMPORARY:
        source = volume[volume_type] or {}
        has_no_data = source.get("readOnly") or _DRIVERS_WITHOUT_DATA.search(
            source.get("driver", "")
        )
        if source and not has_no_data:
            return str(volume_type)

    # What a DaemonSet keeps on a node is about that node.
    host_path = volume.get("hostPath")
    if not host_path or not workload.scalable:
        return ""
    if host_path.get("type") in _NOT_FILES or _NODE_PATH.match(host_path.get("path", "")):
        return ""
    return "hostPath"
