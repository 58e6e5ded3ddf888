"""Versions of Kubernetes, as API servers, kubelets and image tags give them. The minor version 36 stands for 1.36.

They are semantic versions (``gitVersion`` of ``/version``), to which distributions add a suffix.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.objects import Object, value_at

# An image tag cannot contain "+", and has "_" in its place.
_VERSION = re.compile(r"v?1\.(?P<minor>[0-9]{1,3})(\.[0-9]+)?([-+_][\w.+-]*)?")


def minor_of(version: str) -> int | None:
    """Returns 33 for ``1.33`` or ``v1.33.4-eks-1``, and None for a text that is no Kubernetes version."""
    match = _VERSION.fullmatch(version)
    return int(match["minor"]) if match else None


def kubelet_minor(node: Object) -> int | None:
    """Returns the minor version of a node's kubelet; None if it reports none."""
    return minor_of(value_at(node, "status.nodeInfo.kubeletVersion") or "")


def pod_security_minor(label: str) -> int | None:
    """Returns the version to which a Pod Security label such as ``v1.33`` is pinned; None for any other value."""
    return minor_of(label) if re.fullmatch(r"v1\.[0-9]+", label) else None


def server_minor(git_version: str) -> int:
    """Returns the minor version of an API server. Raises `Inconclusive` if it is unknown."""
    minor = minor_of(git_version)
    if minor is None:
        raise Inconclusive(
            f"the API server reports {git_version!r}, which is not a Kubernetes version"
        )
    return minor


def oldest_kubelet_minor(nodes: Iterable[Object]) -> int:
    """Returns the minor version of the oldest kubelet, which no API server is older than; 0 if it is unknown."""
    return min((kubelet_minor(node) or 0 for node in nodes), default=0)
