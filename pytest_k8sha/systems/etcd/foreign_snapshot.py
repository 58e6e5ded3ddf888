"""The nodes and pods of a local cluster that was restored from another cluster's snapshot.

A restored workload keeps the status from the snapshot until its controller reconciles it, so this module counts pods
instead.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import protobuf
from pytest_k8sha.core.kubernetes.pod_status import is_serving as is_ready
from pytest_k8sha.extension import condition, labels_of, selects
from pytest_k8sha.systems.etcd import workloads

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import KeyValue
    from pytest_k8sha.extension import ConnectedCluster, Object

_STATUS = 3
_READY = {"Deployment": 7, "StatefulSet": 3, "DaemonSet": 4}
"""Field numbers of ``k8s.io/api/apps/v1/generated.proto``: the status, and its readyReplicas or numberReady."""


def replace_nodes(cluster: ConnectedCluster, local_nodes: list[Object]) -> list[str]:
    """Registers the local nodes that the snapshot lacks, as their kubelets would, and deletes the other nodes with
    their pods, which the garbage collector would do 40 s later. Returns the names of the deleted nodes."""
    nodes = cluster.resource("v1", "Node")
    pods = cluster.resource("v1", "Pod")
    restored = {node["metadata"]["name"] for node in nodes.list()}
    for node in local_nodes:
        if node["metadata"]["name"] not in restored:
            metadata = {key: node["metadata"].get(key) for key in ("name", "labels", "annotations")}
            nodes.create({**node, "metadata": metadata})

    foreign_nodes = restored - {node["metadata"]["name"] for node in local_nodes}
    for name in foreign_nodes:
        nodes.delete(name, missing_ok=True)

    for pod in pods.list():
        if pod["spec"].get("nodeName") in foreign_nodes:
            metadata = pod["metadata"]
            pods.delete(metadata["name"], metadata["namespace"], grace=0, missing_ok=True)
    return sorted(foreign_nodes)


def running(cluster: ConnectedCluster, nodes: Collection[str]) -> dict[str, workloads.Pods]:
    """Like `workloads.ready`, but counts the ready pods on ``nodes``."""
    labels = defaultdict(list)
    for pod in cluster.resource("v1", "Pod").list():
        if is_ready(pod) and pod["spec"].get("nodeName") in nodes:
            labels[pod["metadata"]["namespace"]].append(labels_of(pod))

    def count(workload: Object) -> int:
        return sum(
            selects(workload["spec"]["selector"], pod)
            for pod in labels[workload["metadata"]["namespace"]]
        )

    return workloads.ready(cluster, count)


def as_in_snapshot(
    now: Mapping[str, workloads.Pods], content: Mapping[bytes, KeyValue]
) -> dict[str, workloads.Pods]:
    """Returns the workloads in the snapshot, each with its ready pods at that time. Assumes all replicas if the stored
    object is encrypted or is not protobuf."""
    stored = {workloads.path_of_key(key): key_value.value for key, key_value in content.items()}
    expected = {}
    for name, (_, replicas) in workloads.workloads_in_snapshot(now, content).items():
        kind = name.split()[0]
        try:
            ready = protobuf.integer(stored[workloads.path_of(name)], _STATUS, _READY[kind])
        except ValueError:
            ready = replicas
        expected[name] = workloads.Pods(ready, replicas)
    return expected


def obstacle(cluster: ConnectedCluster) -> str:
    """Returns why pods of the other cluster cannot run on this one, with the remedy. Empty if no reason is found."""
    for pod in cluster.resource("v1", "Pod").list(fields="status.phase=Pending"):
        scheduled = condition(pod, "PodScheduled")
        if scheduled.get("reason") == "Unschedulable":
            name = f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
            return f"pod {name} cannot be scheduled ({scheduled.get('message')}); see the options nodes, cpu and memory"
    return ""
