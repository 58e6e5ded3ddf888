"""What a cluster shares with the result of `in_namespace`. tests/plugin/test_bound_cluster.py has its methods."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from pytest_k8sha import Cluster, K8shaError
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import Run


class SlowCluster(Cluster):
    @cached_property
    def connection(self):
        threading.Event().wait(0.05)
        return object()


@pytest.fixture
def cluster(tmp_path):
    state = ClusterState("dev", "kind", str(tmp_path), "kubeconfig", context="dev", made=True)
    return SlowCluster(state, None, run=Run("run", "tester", 0), private=tmp_path)


def test_only_the_result_has_the_namespace(cluster):
    cluster.test_namespace = lambda: "of-the-test"
    shop = cluster.in_namespace("shop")
    blog = shop.in_namespace("blog")

    assert (cluster.namespace, shop.namespace, blog.namespace) == ("of-the-test", "shop", "blog")


def test_without_a_name_it_keeps_the_present_default(cluster):
    cluster.test_namespace = lambda: "of-the-fixture"
    shop = cluster.in_namespace()
    cluster.test_namespace = lambda: "of-the-test"

    assert shop.namespace == "of-the-fixture"


def test_without_a_name_it_needs_a_test(cluster):
    with pytest.raises(K8shaError):
        cluster.in_namespace()


def test_later_changes_are_shared_in_both_directions(cluster):
    shop = cluster.in_namespace("shop")

    cluster.fixture_namespaces = ("shop",)
    assert shop.fixture_namespaces == ("shop",)

    faults = shop.injected_faults
    assert cluster.injected_faults is faults


def test_threads_with_different_namespaces_get_one_connection(cluster):
    clusters = [cluster, cluster.in_namespace("shop"), cluster.in_namespace("blog")]

    with ThreadPoolExecutor(len(clusters)) as pool:
        connections = set(pool.map(lambda each: each.connection, clusters))

    assert len(connections) == 1


def test_a_cache_of_the_user_keeps_two_namespaces_apart(cluster):
    assert len({cluster.in_namespace("shop"), cluster.in_namespace("blog")}) == 2
