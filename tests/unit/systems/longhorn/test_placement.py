"""The nodes and zones of the replicas of a Longhorn volume."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.systems.longhorn.placement import placement_problems

NODES = {
    name: {
        "spec": {"allowScheduling": True, "tags": ["ssd"] * (name[0] == "a")},
        "status": {"zone": name[0]},
    }
    for name in ("a1", "a2", "a3", "b1")
}


@pytest.mark.parametrize(
    ("hosts", "spec", "may_share", "codes"),
    [
        ("a1 a2 b1", {}, False, []),
        ("a1 a1 b1", {}, False, ["replicas-share-node"]),
        ("a1 a2 a3", {}, False, ["replicas-share-zone"]),
        ("a1 a2 a3", {"nodeSelector": ["ssd"]}, False, []),
        ("a1 a2 b1", {"replicaSoftAntiAffinity": "ignored"}, True, ["replicas-may-share-node"]),
        ("a1 a2 b1", {"replicaSoftAntiAffinity": "disabled"}, True, []),
        ("a1 a2 b1", {"replicaSoftAntiAffinity": "enabled"}, False, ["replicas-may-share-node"]),
    ],
)
def test_replicas_are_spread(
    hosts: str, spec: dict[str, Any], codes: list[str], *, may_share: bool
) -> None:
    problems = placement_problems({"spec": spec}, hosts.split(), NODES, may_share=may_share)
    assert [problem.code for problem in problems] == codes
