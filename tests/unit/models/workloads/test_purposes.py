"""The cluster DNS, entry points and databases are recognized by their Services, ports and volumes."""

from __future__ import annotations

import pytest

from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.models.workloads.purposes import purposes

WEB = {"image": "shop", "ports": [{"containerPort": 8080}]}
REDIS = {"image": "redis", "ports": [{"containerPort": 6379}]}
MONGO = {"image": "mongo", "ports": [{"containerPort": 27017}]}
CLAIM = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]


@pytest.mark.parametrize(
    ("namespace", "container", "volumes", "service_type", "expected"),
    [
        ("kube-system", WEB, [], "ClusterIP", "dns"),
        ("shop", WEB, [], "ClusterIP", None),
        ("shop", WEB, [], "LoadBalancer", "entry-point"),
        (
            "shop",
            {"image": "edge", "ports": [{"containerPort": 8443, "hostPort": 443}]},
            [],
            "ClusterIP",
            "entry-point",
        ),
        ("shop", REDIS, CLAIM, "LoadBalancer", "database"),
        ("shop", REDIS, [], "ClusterIP", None),
        ("shop", WEB, CLAIM, "ClusterIP", None),
        ("shop", MONGO, [{"name": "data", "emptyDir": {}}], "ClusterIP", "database-without-volume"),
        ("shop", MONGO, [{"name": "data", "nfs": {}}], "ClusterIP", "database"),
        ("shop", {"image": "shop-db"}, CLAIM, "ClusterIP", "database"),
    ],
)
def test_the_purpose_of_a_workload(namespace, container, volumes, service_type, expected):
    labels = {"k8s-app": "kube-dns"}
    metadata = {"name": "a", "namespace": namespace, "labels": labels}
    template = {
        "metadata": {"labels": labels},
        "spec": {"containers": [container], "volumes": volumes},
    }
    workload = Workload(
        {"kind": "Deployment", "metadata": metadata, "spec": {"template": template}}
    )
    ports = [{"port": 80 if container.get("ports") else 5432}]
    service = {
        "metadata": metadata,
        "spec": {"type": service_type, "selector": labels, "ports": ports},
    }
    found = purposes(Inventory(workloads=[workload], services=[service]))
    assert found.get(f"Deployment {namespace}/a") == expected
