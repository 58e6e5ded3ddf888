"""Typha, which passes every change of the cluster on to Calico's agents."""

from pytest_k8sha.extension import NetworkComponent

TYPHA = tuple(
    NetworkComponent(
        name="Typha",
        api_group=group,
        labels={"k8s-app": "calico-typha"},
        container="calico-typha",
        scale_remedy="run three replicas of calico-typha, and fewer than the cluster has nodes; the Tigera operator "
        "does so once the cluster has enough nodes",
        loss_remedy="check that every node reaches port 5473 of every replica, and read the log of calico-node",
    )
    for group in ("crd.projectcalico.org", "projectcalico.org")
)
