"""The metrics API of a local cluster: custom resources, whose objects the test writes."""

from __future__ import annotations

from collections.abc import Mapping

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import Object

API_VERSION = "metrics.k8s.io/v1beta1"


def definition(plural: str, kind: str, scope: str) -> Object:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": f"{plural}.metrics.k8s.io",
            "annotations": {"api-approved.kubernetes.io": "unapproved, for a test"},
        },
        "spec": {
            "group": "metrics.k8s.io",
            "scope": scope,
            "names": {"plural": plural, "kind": kind},
            "versions": [{"name": "v1beta1", "served": True, "storage": True, "schema": schema}],
        },
    }


def install(cluster: Cluster) -> None:
    """Serves PodMetrics and NodeMetrics."""
    definitions = cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
    pods = definitions.apply(definition("pods", "PodMetrics", "Namespaced"))
    nodes = definitions.apply(definition("nodes", "NodeMetrics", "Cluster"))
    cluster.await_kinds([pods, nodes])


def set_pod(cluster: Cluster, pod: Object, containers: Mapping[str, tuple[str, str]]) -> None:
    """Sets the CPU and memory of each container: ``{"web": ("200m", "100Mi")}``."""
    entries = [
        {"name": name, "usage": {"cpu": cpu, "memory": memory}}
        for name, (cpu, memory) in containers.items()
    ]
    metadata = {key: pod["metadata"].get(key) for key in ("name", "namespace", "labels")}
    _apply(cluster, "PodMetrics", metadata=metadata, containers=entries)


def set_pods(
    cluster: Cluster, namespace: str, labels: str | None = None, *, cpu: str, memory: str
) -> None:
    """Sets the usage of every container of the pods that exist now."""
    for pod in cluster.resource("v1", "Pod").list(namespace, labels=labels):
        names = [container["name"] for container in pod["spec"]["containers"]]
        set_pod(cluster, pod, dict.fromkeys(names, (cpu, memory)))


def set_nodes(cluster: Cluster, *names: str, cpu: str, memory: str) -> None:
    """Sets the usage of the named nodes, or of all."""
    every_node = [node["metadata"]["name"] for node in cluster.resource("v1", "Node").list()]
    for name in names or every_node:
        usage = {"cpu": cpu, "memory": memory}
        _apply(cluster, "NodeMetrics", metadata={"name": name}, usage=usage)


def _apply(cluster: Cluster, kind: str, **fields: object) -> None:
    sampled = {"timestamp": f"{clock.wall():%Y-%m-%dT%H:%M:%SZ}", "window": "15s"}
    body = {"apiVersion": API_VERSION, "kind": kind, **sampled, **fields}
    cluster.resource(API_VERSION, kind).apply(body)
    cluster.snapshot.forget()
