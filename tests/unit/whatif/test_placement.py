"""Evictions that are sent at the same time."""

from unittest.mock import Mock

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.whatif.placement import Placement


def test_only_the_pods_whose_eviction_succeeded_leave_the_copy():
    first, refused, other = replicas = [Mock(namespace="shop") for _ in range(3)]
    client = Mock()
    placement = Placement(Mock(replicas=[]), client, Mock(), Mock())
    for replica in replicas:
        placement._register(replica, "node-1", {})

    refusal = ApiError(429, method="POST", path="/")

    def request(_method, _path, body):
        if body["metadata"]["name"] == placement.pods[refused].name:
            raise refusal

    client.request = request

    errors = placement.evict_all([[first, refused], [other]])

    assert errors == {first: None, refused: refusal, other: None}
    assert list(placement.pods) == [refused]
    assert list(placement.moved) == [first, other]
