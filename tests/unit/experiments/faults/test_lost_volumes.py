"""A fault destroys only the volumes that this run provisioned, and only if their pods can return."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.faults.volumes import LostVolumes, data_risks

EARLIER, NOW = "2026-01-01T00:00:00Z", "2026-06-01T00:00:00Z"
PROVISIONED = {"pv.kubernetes.io/provisioned-by": "example.com/disks"}


def pod(name="db-0", namespace="own", claim="data-db-0", owner="StatefulSet"):
    owners = [{"kind": owner, "name": "db", "controller": True}] if owner else []
    metadata = {"name": name, "namespace": namespace, "uid": name, "ownerReferences": owners}
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}] if claim else []
    return {"metadata": metadata, "spec": {"volumes": volumes}}


def cluster_with(volume_created=NOW, annotations=PROVISIONED):
    def get(name, namespace=""):
        if not namespace:
            return {"metadata": {"creationTimestamp": volume_created, "annotations": annotations}}
        metadata = {"name": name, "namespace": namespace, "uid": name, "creationTimestamp": NOW}
        return {"metadata": metadata, "spec": {"volumeName": "pv-1"}}

    guard = SimpleNamespace(owns=lambda namespace: namespace == "own", journal=object())
    return SimpleNamespace(
        resource=lambda *_: SimpleNamespace(get=get), guard=guard, journal=object()
    )


def test_a_volume_that_was_provisioned_for_the_run_is_no_risk():
    assert data_risks(cluster_with(), [pod()]) == []


@pytest.mark.parametrize(
    ("cluster", "namespace"),
    [
        pytest.param(cluster_with(), "production", id="another namespace"),
        pytest.param(cluster_with(annotations={}), "own", id="a static volume"),
        pytest.param(cluster_with(volume_created=EARLIER), "own", id="a retained volume"),
    ],
)
def test_any_other_volume_is_a_risk(cluster, namespace):
    assert len(data_risks(cluster, [pod(namespace=namespace)])) == 1


@pytest.mark.parametrize(
    ("target", "others"),
    [
        pytest.param(pod(owner=""), [], id="no controller replaces the pod"),
        pytest.param(pod(claim=""), [], id="it has no volume"),
        pytest.param(pod(), [pod("backup")], id="another pod uses the claim"),
        pytest.param(pod(namespace="production", claim="data"), [], id="nothing creates the claim"),
        pytest.param(pod(namespace="production", claim="dumps-of-db-0"), [], id="a similar name"),
    ],
)
def test_a_pod_that_cannot_return_with_an_empty_volume_is_refused(target, others):
    with pytest.raises(UsageError):
        LostVolumes(cluster_with(), [target], [target, *others])
