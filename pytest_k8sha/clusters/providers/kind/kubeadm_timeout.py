"""The patches that give kubeadm more time for its requests.

kubeadm gives an API server one minute for its first write, which is not enough when a machine starts several clusters
at once. Only the configuration API v1beta4 has a setting for that. kubeadm reads it from Kubernetes 1.31, but kind
writes v1beta3 before 1.36, and ignores a patch for another API version.
"""

from __future__ import annotations

import json
import re
from typing import Any

_V1BETA4 = "kubeadm.k8s.io/v1beta4"
_FIRST_MINOR_WITH_V1BETA4 = 31
_TIMEOUTS = {"kubernetesAPICall": "4m0s"}

_KUBELET_FLAGS = ("node-ip", "provider-id", "node-labels")
"""The flags in kind's InitConfiguration."""


def node_patches(version_or_image: str) -> dict[str, list[Any]]:
    """Returns the fields for the first control plane node in kind's configuration."""
    merge_patch = {"apiVersion": _V1BETA4, "kind": "InitConfiguration", "timeouts": _TIMEOUTS}
    patches: dict[str, list[Any]] = {"kubeadmConfigPatches": [json.dumps(merge_patch)]}

    # Only the tags of kind's own images are known to be versions of Kubernetes.
    version = re.match(r"(?:(?:.*/)?kindest/node:)?v?1\.(\d+)(?:\.\d+)?(?:@|$)", version_or_image)
    if version and int(version[1]) >= _FIRST_MINOR_WITH_V1BETA4:
        target = {"group": "kubeadm.k8s.io", "version": "v1beta3", "kind": "InitConfiguration"}
        patches["kubeadmConfigPatchesJSON6902"] = [{**target, "patch": json.dumps(_conversion())}]
    return patches


def _conversion() -> list[dict[str, Any]]:
    """Returns the JSON patch that converts kind's InitConfiguration to v1beta4, and sets the timeout."""
    flags = "/nodeRegistration/kubeletExtraArgs"

    # The flags are a map in v1beta3, and a list of names and values in v1beta4.
    operations: list[dict[str, Any]] = [
        {"op": "move", "from": flags, "path": "/flags"},
        {"op": "add", "path": flags, "value": [{"name": name} for name in _KUBELET_FLAGS]},
    ]
    for index, name in enumerate(_KUBELET_FLAGS):
        operations.append(
            {"op": "move", "from": f"/flags/{name}", "path": f"{flags}/{index}/value"}
        )

    return [
        *operations,
        {"op": "remove", "path": "/flags"},
        {"op": "replace", "path": "/apiVersion", "value": _V1BETA4},
        {"op": "add", "path": "/timeouts", "value": _TIMEOUTS},
    ]
