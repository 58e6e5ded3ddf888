"""The remedy for a kind that discovery does not list."""

from unittest.mock import Mock

import pytest

from pytest_k8sha.clusters.kube.discovery import Discovery
from pytest_k8sha.core.errors import KindNotServed

UNAVAILABLE_GROUP = {
    "metadata": {"name": "metrics.k8s.io"},
    "versions": [{"version": "v1beta1", "freshness": "Stale"}],
}


@pytest.mark.parametrize(
    ("api_version", "kind", "remedy"),
    [
        ("metrics.k8s.io/v1beta1", "PodMetrics", "apiservice v1beta1.metrics.k8s.io"),
        ("velero.io/v1", "Backup", "CustomResourceDefinition"),
    ],
)
def test_an_unavailable_api_is_distinguished_from_a_missing_crd(api_version, kind, remedy):
    client = Mock()
    client.request.return_value = {"kind": "APIGroupDiscoveryList", "items": [UNAVAILABLE_GROUP]}

    with pytest.raises(KindNotServed) as raised:
        Discovery(client).find(api_version, kind)

    assert remedy in raised.value.remedy
