"""States that the real Kamaji and Cluster API write, and what the checks make of them."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.systems.cluster_api import checks as cluster_api
from pytest_k8sha.systems.kamaji import checks as kamaji
from tests import detection
from tests.unit.systems.test_incomplete_evidence import GoodCluster


def codes(cluster: GoodCluster, check: Any) -> list[str]:
    check(cluster=cluster, judge=(judge := Judge()))
    return detection.codes(judge)


@pytest.mark.parametrize(
    ("status", "expected"), [({"readyReplicas": 2}, []), ({"replicas": 2}, ["not-ready"])]
)
def test_the_deployment_counts_and_not_kamajis_copy_of_its_status(
    status: dict[str, int], expected: list[str]
) -> None:
    cluster, metadata = GoodCluster("kamaji"), {"name": "alpha", "namespace": "guest-planes"}
    cluster.objects.append(
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "status": status}
    )
    assert codes(cluster, kamaji.check_availability) == expected


def test_a_control_plane_that_blocks_writes_is_not_reported_as_down() -> None:
    cluster = GoodCluster("kamaji", "{status: Ready}", "{status: WriteLimited}")
    assert codes(cluster, kamaji.check_availability) == ["writes-blocked"] * 2


@pytest.mark.parametrize(
    ("server", "expected"), [("postgres", ["shared-schema"] * 2), ("other", [])]
)
def test_one_schema_in_two_data_stores_is_shared_if_they_are_one_server(
    server: str, expected: list[str]
) -> None:
    cluster = GoodCluster("kamaji", "guest_planes_beta", "guest_planes_alpha")
    second = {
        "metadata": {"name": "second"},
        "spec": {"endpoints": [f"{server}.kamaji-system.svc:5432"]},
    }
    cluster.objects.append(merge(cluster.first("DataStore"), second))
    cluster.first("TenantControlPlane")["status"]["storage"]["dataStoreName"] = "second"
    assert codes(cluster, kamaji.check_isolation) == expected


@pytest.mark.parametrize(
    "kind", ["Cluster", "KubeadmControlPlane", "MachineDeployment", "MachineHealthCheck"]
)
def test_the_annotation_pauses_an_object(kind: str) -> None:
    cluster = GoodCluster("cluster_api")
    cluster.first(kind)["metadata"]["annotations"] = {"cluster.x-k8s.io/paused": ""}
    assert codes(cluster, cluster_api.check_availability) == ["paused"]


@pytest.mark.parametrize(
    ("host", "port", "count"), [("a.example.com", 6443, 2), ("a.example.com", 443, 0), ("", 0, 0)]
)
def test_clusters_with_one_endpoint_share_their_api_server(
    host: str, port: int, count: int
) -> None:
    cluster = GoodCluster("cluster_api")
    first = cluster.first("Cluster")
    first["spec"]["controlPlaneEndpoint"] = {"host": host, "port": port and 6443}
    second = {"metadata": {"namespace": "other"}, "spec": {"controlPlaneEndpoint": {"port": port}}}
    cluster.objects.append(merge(first, second))
    assert (
        codes(cluster, cluster_api.check_isolation) == ["shared:spec.controlPlaneEndpoint"] * count
    )


def test_the_remedy_for_a_generated_object_names_its_source() -> None:
    cluster = GoodCluster("cluster_api", "replicas: 3", "replicas: 1")
    assert "spec.topology" not in cluster.lint_remedies()["one-replica"]
    cluster.first("KubeadmControlPlane")["metadata"]["labels"] = {
        "topology.cluster.x-k8s.io/owned": ""
    }
    assert "spec.topology" in cluster.lint_remedies()["one-replica"]
