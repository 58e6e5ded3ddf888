"""The API through which tests and checks use one cluster."""

from __future__ import annotations

from pytest_k8sha.clusters.cluster import ConnectedCluster


class Cluster(ConnectedCluster):
    """One cluster of the fleet, used as its administrator. Tests get it from the fixture `cluster`::

        def test_shop_starts(cluster):
            cluster.apply("shop.yaml")
            deployment = cluster.wait("deployment/shop")
            assert deployment["status"]["availableReplicas"] >= 1

    A method that takes a ``reference`` accepts TYPE/NAME, such as ``deployment/shop``, or an object that `apply`
    returned. ``namespace`` defaults to the test's own namespace. `user` and `service_account` give other
    identities.

    Everything is read on first use. With ``ephemeral`` the cluster and its objects are deleted after the run, so the
    journal holds only changes outside it.
    """
