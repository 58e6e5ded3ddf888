"""A rehearsed change binds a new claim only to a volume that the real binder would give it."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.whatif.change import binding

CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "data", "namespace": "shop", "uid": "1"},
    "spec": {
        "storageClassName": "manual",
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "10Gi"}},
    },
}
FITTING = {
    "storageClassName": "manual",
    "accessModes": ["ReadWriteOnce"],
    "capacity": {"storage": "10Gi"},
}


@pytest.mark.parametrize(
    ("difference", "is_bound"),
    [
        ({}, True),
        ({"claimRef": {"namespace": "shop", "name": "data"}}, True),
        ({"claimRef": {"namespace": "shop", "name": "other"}}, False),
        ({"capacity": {"storage": "1Gi"}}, False),
        ({"accessModes": ["ReadOnlyMany"]}, False),
        ({"volumeMode": "Block"}, False),
    ],
)
def test_a_claim_gets_only_a_volume_that_fits(difference, is_bound):
    volume = {"metadata": {"name": "disk"}, "spec": FITTING | difference}
    objects = {"PersistentVolume": [volume], "StorageClass": []}
    patches = []
    client = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda: objects[kind]),
        request=lambda *_, body: patches.append(body),
    )

    binding.bind(client, CLAIM)

    assert ({"status": {"phase": "Bound"}} in patches) is is_bound
