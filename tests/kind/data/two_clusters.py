"""Run by tests/kind/examples/test_examples.py beside the example shop, on two clusters."""

import pytest

from pytest_k8sha.core.errors import UsageError


def test_pods_of_connected_clusters_reach_each_other(fleet):
    """In both directions; equal ranges of addresses are refused."""
    east, west = fleet.values()
    with pytest.raises(UsageError, match="subnet=1"):
        east.connect(east)
    east.connect(west)
    for cluster in (east, west):
        cluster.apply("k8s/")
    for source, target in ((east, west), (west, east)):
        target.wait("deployment/shop")
        for pod in target.resource("v1", "Pod").list(target.namespace):
            assert (
                "Tea"
                in source.execute(
                    "deployment/shop", f"wget -qO- {pod['status']['podIP']}:8080"
                ).stdout
            )
