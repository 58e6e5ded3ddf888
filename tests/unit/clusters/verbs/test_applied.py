"""Which applied objects are waited for, and how often."""

from __future__ import annotations

from pytest_k8sha.clusters.verbs.applied import AppliedObjects

POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "a", "namespace": "shop", "uid": "1"},
}


def test_port_forwards_wait_once_after_each_apply() -> None:
    """A later check still gets the objects, because it also waits for the databases among them."""
    applied = AppliedObjects()
    for _ in range(2):
        applied.add(POD)
        assert applied.peek(["other"]) == []
        assert applied.peek(["shop"]) == [POD]
        assert applied.peek(["shop"]) == []

    assert applied.take(["shop"]) == [POD]
