"""Scenarios that back up a namespace with its volume, and restore it.

To test your own application, copy a test, apply your manifests, and remove ``agnhost``.
"""

from pathlib import Path

import pytest

FIXTURES = Path(__file__).parents[2] / "fixtures" / "scenarios"

pytestmark = [
    # Without Velero, only the volumes of a kind cluster can be backed up.
    pytest.mark.k8sha_requires("nodes:real", "faults:containers"),
    pytest.mark.k8sha_impact("disrupt"),
]


def test_a_deleted_namespace_is_restored_with_its_data(cluster, agnhost):
    cluster.apply(FIXTURES / "files.yaml", image=agnhost(cluster))
    cluster.wait("deployment/files")
    written = cluster.fill("deployment/files", "/data")
    backup = cluster.backup()

    cluster.delete_namespace(cluster.namespace)
    cluster.restore(backup)

    assert cluster.checksum("deployment/files", "/data") == written


@pytest.mark.k8sha_clusters(2)
def test_a_volume_is_restored_into_another_cluster(fleet, agnhost):
    source, target, *_ = fleet.values()
    source.apply(FIXTURES / "files.yaml", image=agnhost(source))
    source.wait("deployment/files")
    written = source.fill("deployment/files", "/data")

    target.restore(source.backup())

    assert target.checksum("deployment/files", "/data") == written
