"""Scenarios that back up a namespace with its volume, and restore it.

To test your own application, copy a test, apply your manifests, and remove ``agnhost``.
"""

from pathlib import Path

import pytest

FIXTURES = Path(__file__).parents[2] / "fixtures" / "scenarios"

WRITE_FILE = "agnhost mounttest --new_file_0644=/data/note"
READ_FILE = "agnhost mounttest --file_content=/data/note"
CONTENT = "mount-tester new file"

pytestmark = [pytest.mark.k8sha_requires("nodes:real"), pytest.mark.k8sha_impact("disrupt")]


def test_a_deleted_volume_is_restored_with_its_data(cluster, agnhost):
    cluster.apply(FIXTURES / "files.yaml", image=agnhost(cluster))
    cluster.wait("deployment/files")
    assert cluster.execute("deployment/files", WRITE_FILE).code == 0
    backup = cluster.backup()

    cluster.delete("deployment/files")
    cluster.delete("pvc/files")
    cluster.restore(backup)

    assert CONTENT in cluster.execute("deployment/files", READ_FILE).stdout


@pytest.mark.k8sha_clusters(2)
def test_a_volume_is_restored_into_another_cluster(fleet, agnhost):
    source, target, *_ = fleet.values()
    agnhost(target)  # the restored pod needs the image too
    source.apply(FIXTURES / "files.yaml", image=agnhost(source))
    source.wait("deployment/files")
    assert source.execute("deployment/files", WRITE_FILE).code == 0

    target.restore(source.backup())

    assert CONTENT in target.execute("deployment/files", READ_FILE).stdout
