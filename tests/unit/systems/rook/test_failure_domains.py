"""The pools and monitors of Ceph, compared with the places of its daemons."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.systems.rook.failure_domains import monitor_problems, pool_problems

THREE = {"replicated": {"size": 3}}


def pods(nodes: str, **labels: str) -> list[dict[str, Any]]:
    """A node named ``a1`` is in zone ``a``."""
    return [
        {
            "metadata": {
                "labels": {
                    "topology-location-host": node,
                    "topology-location-zone": node[0],
                    **labels,
                }
            },
            "spec": {"nodeName": node},
        }
        for node in nodes.split()
    ]


@pytest.mark.parametrize(
    ("pool", "osds", "codes"),
    [
        (THREE, pods("a1 a2 a3"), []),
        (THREE, pods("a1 a1 a2 a2"), ["too-few-failure-domains"]),
        (THREE, pods("a1 b1 c1"), []),
        (THREE, pods("a1 a2 b1 c1"), ["pool-ignores-zones"]),
        (THREE, pods("a1 a2 b1 b2"), []),
        (THREE | {"failureDomain": "zone"}, pods("a1 a2 b1 b2"), ["too-few-failure-domains"]),
        (THREE | {"failureDomain": "zone"}, pods("a1 a2 b1 c1"), []),
        (
            {"failureDomain": "zone", "replicated": {"size": 4, "replicasPerFailureDomain": 2}},
            pods("a1 a2 b1 b2"),
            [],
        ),
        (
            THREE | {"deviceClass": "ssd"},
            pods("a1 a2") + pods("a3", **{"device-class": "hdd"}),
            ["too-few-failure-domains"],
        ),
        (
            THREE,
            pods("a1 a2") + pods("a2", **{"topology-location-host": "data-2"}),
            ["crush-hosts-share-node"],
        ),
        (
            {"erasureCoded": {"dataChunks": 2, "codingChunks": 2}},
            pods("a1 a2 a3"),
            ["too-few-failure-domains"],
        ),
    ],
)
def test_a_pool_needs_a_place_for_each_copy(
    pool: dict[str, Any], osds: list[dict[str, Any]], codes: list[str]
) -> None:
    assert [problem.code for problem in pool_problems(pool, "", osds)] == codes


@pytest.mark.parametrize(
    ("monitors", "count", "osds", "codes"),
    [
        ("a1 b1 c1", 3, "a1 b1 c1", []),
        ("a1 a2 b1", 3, "a1 b1 c1", ["monitors-share-zone"]),
        ("a1 a2 b1", 3, "a1 a2 b1", []),
        ("a1 a1 b1", 3, "a1 a2 b1", ["monitors-share-node"]),
        ("a1 b1", 3, "a1 b1 c1", ["monitors-share-node"]),
        ("a1 a2 b1 b2 c1", 5, "a1 b1 c1", []),
    ],
)
def test_no_place_holds_the_quorum(monitors: str, count: int, osds: str, codes: list[str]) -> None:
    nodes = [
        {"metadata": {"name": name, "labels": {ZONE: name[0]}}}
        for name in ("a1", "a2", "b1", "b2", "c1")
    ]
    problems = monitor_problems(
        {"spec": {"mon": {"count": count}}}, pods(monitors), pods(osds), nodes
    )
    assert [problem.code for problem in problems] == codes
