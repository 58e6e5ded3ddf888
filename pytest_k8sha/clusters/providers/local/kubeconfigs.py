"""Kubeconfig files for a cluster's own programs and its administrator. They are JSON, which is YAML as well."""

from __future__ import annotations

import base64
import json
from pathlib import Path

from pytest_k8sha.clusters.kube.kubeconfig import single_context
from pytest_k8sha.core import files

CLIENTS: dict[str, tuple[str, tuple[str, ...]]] = {
    "admin": ("kubernetes-admin", ("system:masters",)),
    "controller-manager": ("system:kube-controller-manager", ()),
    "scheduler": ("system:kube-scheduler", ()),
    "kwok": ("k8sha:kwok", ("system:masters",)),
    "monitor": ("k8sha:monitor", ("system:monitoring",)),
}
"""The identities of the cluster's components at the API server: file name → CN, O."""


def write(path: Path, *, name: str, server: str, pki: Path, client: str) -> None:
    """Writes a kubeconfig with one context, called ``name``, that shows the certificate ``PKI/CLIENT.crt``.

    The certificates are embedded, so the file can be copied; it is readable by this user only.
    """
    cluster = {
        "server": server,
        "certificate-authority-data": _data(pki / "ca.crt"),
        "disable-compression": True,  # on loopback, it only costs CPU
    }
    user = {
        "client-certificate-data": _data(pki / f"{client}.crt"),
        "client-key-data": _data(pki / f"{client}.key"),
    }
    files.write(path, json.dumps(single_context(name, cluster, user, f"{name}-{client}"), indent=1))


def _data(path: Path) -> str:
    return base64.b64encode(path.read_bytes()).decode()
