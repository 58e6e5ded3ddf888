"""A kind cluster with a network plugin other than kind's."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.providers.kind.options import KindOptions
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests.kind.kind_clusters import Images


def await_ready(cluster: Cluster, *selectors: str) -> None:
    """Waits until each selector has two pods in kube-system, and both are ready."""

    def readiness() -> list[list[bool]]:
        pods = cluster.resource("v1", "Pod")
        return [
            [is_serving(pod) for pod in pods.list("kube-system", labels=labels)]
            for labels in selectors
        ]

    ready = [[True, True]] * len(selectors)
    eventually(
        readiness, what="the network plugin is ready", timeout=600, interval=2, accept=ready.__eq__
    )


def kubectl(name: str, *arguments: str, stdin: bytes | None = None) -> str:
    """Runs kubectl as the administrator. No run owns the objects that it creates."""
    command = [
        "exec",
        "-i",
        f"{name}-control-plane",
        "kubectl",
        "--kubeconfig=/etc/kubernetes/admin.conf",
        *arguments,
    ]
    return processes.run([Engine.find().name, *command], timeout=600, stdin=stdin).stdout


def apply(name: str, items: list[dict[str, Any]]) -> None:
    kubectl(
        name,
        "apply",
        "-f",
        "-",
        stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}).encode(),
    )


def keep_names_inside(name: str) -> None:
    """Restarts CoreDNS without its upstream servers. It would need up to two minutes to read a new configuration."""
    config = kubectl(
        name, "-n", "kube-system", "get", "configmap", "coredns", "-o", "jsonpath={.data.Corefile}"
    )
    patch = {"data": {"Corefile": re.sub(r"forward \. /etc/resolv.conf( \{[^}]*\})?", "", config)}}
    kubectl(name, "-n", "kube-system", "patch", "configmap", "coredns", "-p", json.dumps(patch))
    kubectl(name, "-n", "kube-system", "delete", "pods", "-l", "k8s-app=kube-dns")
    kubectl(name, "-n", "kube-system", "rollout", "status", "deployment/coredns", "--timeout=300s")


def create(
    name: str, folder: Path, images: Images, image: str, objects: list[dict[str, Any]], **shape: int
) -> None:
    """The provider would wait for nodes that cannot be ready yet, so kind itself creates the cluster."""
    configuration = json.loads(KindOptions.model_validate(shape).configuration())
    configuration.setdefault("networking", {})["disableDefaultCNI"] = True
    options = [f"--name={name}", f"--kubeconfig={folder / 'kubeconfig'}", "--config=-"]
    options += [f"--image={images.node}"] if images.node else []
    processes.run(
        ["kind", "create", "cluster", *options],
        timeout=600,
        stdin=json.dumps(configuration).encode(),
    )
    processes.run(["kind", "load", "docker-image", f"--name={name}", image], timeout=600)
    apply(name, objects)
    kubectl(name, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=540s")


def order(name: str, images: Images, alias: str = "east") -> str:
    """Returns the value of ``--k8sha-cluster`` for the cluster."""
    uid = kubectl(name, "get", "namespace", "kube-system", "-o", "jsonpath={.metadata.uid}")
    return f"{alias}=kind:{name},uid={uid},ceiling=disrupt,metadata_service=none,probe-image={images.probe}"


@contextmanager
def running(
    plugin: str,
    folder: Path,
    images: Images,
    image: str,
    objects: list[dict[str, Any]],
    **shape: int,
) -> Iterator[str]:
    """Yields the name of the cluster, which has two nodes unless ``shape`` has other `KindOptions`. A variable such as
    ``K8SHA_TEST_CILIUM`` names a cluster that `create` has made, which the tests then use and keep."""
    if kept := os.environ.get(f"K8SHA_TEST_{plugin.upper()}"):
        yield kept
        return
    name = nonce(plugin)
    try:
        create(name, folder, images, image, objects, **shape)
        yield name
    finally:
        options = [f"--name={name}", f"--kubeconfig={folder / 'kubeconfig'}"]
        processes.run(["kind", "delete", "cluster", *options], timeout=300)
