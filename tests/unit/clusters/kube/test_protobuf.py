"""The binary form of objects, by what kubectl 1.32 sends for ``create configmap a --from-literal=b=c -n x``."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.kube import protobuf

SENT = (
    b'k8s\x00\n\x0f\n\x02v1\x12\tConfigMap\x12\x1c\n\x12\n\x01a\x12\x00\x1a\x01x"\x00*\x002\x008\x00B\x00'
    b'\x12\x06\n\x01b\x12\x01c\x1a\x00"\x00'
)


def test_an_object_is_read() -> None:
    """Its type, its name and its namespace are there."""
    expected = {"name": "a", "namespace": "x", "labels": {}}
    assert protobuf.read(SENT) == {"apiVersion": "v1", "kind": "ConfigMap", "metadata": expected}


def test_labels_are_added() -> None:
    """Long ones too; all else stays as it was, byte by byte."""
    labels = {"k8sha.dev/run": "r" * 200, "k8sha.dev/owner": "ci"}
    labelled = protobuf.labelled(SENT, labels)
    assert protobuf.read(labelled)["metadata"] == {"name": "a", "namespace": "x", "labels": labels}
    assert SENT[23:50] in labelled


@pytest.mark.parametrize("body", [b"{}", SENT[:30], b"k8s\x00\x0f"])
def test_what_cannot_be_read_is_refused(body: bytes) -> None:
    """It could not be judged."""
    with pytest.raises(ValueError):
        protobuf.read(body)
