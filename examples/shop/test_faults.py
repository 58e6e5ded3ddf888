"""pytest test_faults.py --k8sha-cluster dev=kind,build=shop:dev=."""

import pytest

pytestmark = pytest.mark.k8sha_impact("disrupt")


def test_a_crash_is_over_soon(cluster):
    cluster.apply("k8s/")
    with cluster.traffic("service/shop", objective="recovery <= 30s"):
        cluster.kill("deployment/shop")


def test_a_noisy_neighbour_and_a_drain_lose_no_request(cluster):
    cluster.apply("k8s/")
    cluster.check("AVL-PDB-001", "AVL-PDB-002")
    with cluster.traffic("service/shop", expect="Tea") as users:
        with cluster.cpu_flooded("deployment/shop", limit="400m"):
            pass
        with cluster.node_drained("deployment/shop"):
            pass
    assert users.failed == 0


def test_the_shop_recovers_without_a_node(cluster):
    cluster.apply("k8s/")
    # Kubernetes notices a lost node after about 50 s.
    traffic = cluster.traffic("service/shop", objective="recovery <= 90s")
    with traffic, cluster.node_lost("deployment/shop"):
        pass


def test_the_shop_recovers_without_a_zone(cluster):
    cluster.apply("k8s/")
    traffic = cluster.traffic("service/shop", objective="recovery <= 90s")
    with traffic, cluster.zone_lost("deployment/shop"):
        pass
