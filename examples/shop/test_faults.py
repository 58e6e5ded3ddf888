"""pytest test_faults.py --k8sha-cluster dev=kind,build=shop:dev=."""

import pytest

pytestmark = pytest.mark.k8sha_impact("disrupt")


def test_a_crash_is_over_soon(cluster, apply):
    apply("k8s/")
    with cluster.traffic("service/shop") as users:
        cluster.kill("deployment/shop")
    assert users.recovery < 30


def test_a_noisy_neighbour_and_a_drain_lose_no_request(cluster, apply):
    apply("k8s/")
    cluster.check("AVL-PDB-001", "AVL-PDB-002")
    with cluster.traffic("service/shop", expect="Tea") as users:
        cluster.flood("deployment/shop", limit="400m", seconds=2)
        cluster.drain("deployment/shop")
    assert users.failed == 0


def test_the_shop_recovers_without_a_node(cluster, apply):
    apply("k8s/")
    with cluster.traffic("service/shop") as users:
        cluster.lose_node("deployment/shop")
    assert users.recovery < 90


def test_the_shop_recovers_without_a_zone(cluster, apply):
    apply("k8s/")
    with cluster.traffic("service/shop") as users:
        cluster.lose_zone("deployment/shop")
    assert users.recovery < 90  # Kubernetes notices a lost node after about 50 s
