"""Whether the controller of Chaos Mesh that holds the lease is dead, by what the cluster says of its pods."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.experiments.faults.chaos_mesh.controller_lease import has_ended

LEASE = {"spec": {"holderIdentity": "manager-1_0a-1b", "renewTime": "2026-05-01T10:00:10.500000Z"}}


def pod(name: str, state: dict[str, Any] | None, **spec: Any) -> dict[str, Any]:
    return {
        "metadata": {"name": name},
        "spec": spec,
        "status": {"containerStatuses": [{"state": state}]},
    }


def running(second: int) -> dict[str, Any]:
    return {"running": {"startedAt": f"2026-05-01T10:00:{second:02}Z"}}


@pytest.mark.parametrize(
    ("pods", "ended"),
    [
        ([], True),
        ([pod("manager-2", running(1))], True),
        ([pod("manager-1", running(1))], False),
        ([pod("manager-1", running(12))], True),
        ([pod("manager-1", {"waiting": {"reason": "CrashLoopBackOff"}})], True),
        ([pod("manager-2", running(1), hostNetwork=True)], False),
        ([pod("manager-2", running(12), hostNetwork=True)], True),
        ([pod("other", running(1), hostname="manager-1")], False),
    ],
    ids=[
        "gone",
        "another-pod",
        "alive",
        "started-anew",
        "down",
        "name-of-its-node",
        "its-node-anew",
        "own-name",
    ],
)
def test_a_holder_is_dead_when_nothing_of_its_name_ran_then(
    pods: list[dict[str, Any]], ended: bool
) -> None:
    """A holder that may still live keeps its lease."""
    assert has_ended(LEASE, pods) is ended


def test_a_name_that_says_no_host_proves_nothing() -> None:
    """Nor does a lease that was never renewed."""
    assert has_ended({"spec": {**LEASE["spec"], "holderIdentity": "somebody"}}, []) is False
    assert has_ended({"spec": {"holderIdentity": "manager-1_0a"}}, []) is False
