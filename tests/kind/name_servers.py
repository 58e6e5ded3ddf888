"""Set-ups of a cluster's own name server: spread over the nodes, and what a mutant makes of that."""

from __future__ import annotations

from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.networking import cluster_dns
from pytest_k8sha.core.wait import eventually

SPREAD = {
    "topologyKey": "kubernetes.io/hostname",
    "maxSkew": 1,
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"k8s-app": "kube-dns"}},
    "matchLabelKeys": ["pod-template-hash"],
}
GOOD = {
    "spec": {
        "replicas": 2,
        "template": {"spec": {"topologySpreadConstraints": [SPREAD], "nodeName": None}},
    }
}


def set_up(cluster: Cluster, change: dict[str, Any]) -> None:
    """Changes the name server, and waits until all of its pods are those of the change."""
    deployments = cluster.resource("apps/v1", "Deployment")
    deployments.patch(
        "coredns", {"spec": mutants.merge(GOOD, change)["spec"]}, cluster_dns.NAMESPACE
    )

    def over() -> bool:
        obj = deployments.get("coredns", cluster_dns.NAMESPACE)
        status, wanted = obj.get("status") or {}, int(obj["spec"]["replicas"])
        pods = cluster.resource("v1", "Pod").list(cluster_dns.NAMESPACE, labels=cluster_dns.LABEL)
        return (
            status.get("observedGeneration") == obj["metadata"]["generation"]
            and status.get("updatedReplicas")
            == status.get("readyReplicas")
            == status.get("replicas")
            == wanted
            and len(pods) == wanted
        )

    eventually(over, what="the name server is set up", timeout=180, interval=0.5)
