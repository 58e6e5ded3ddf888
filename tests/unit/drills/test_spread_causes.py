"""The remedy for a pending pod names the term that excludes the remaining nodes."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.drills.outage_causes.workload_causes import Namespace, Nodes, find
from tests.unit.drills.test_causes import LABELS, READY, node, pod, unschedulable

TERM = {"topologyKey": "zone", "labelSelector": {"matchLabels": LABELS}}
ANTI_AFFINITY = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}


def spread(**fields: Any) -> dict[str, Any]:
    constraint = {**TERM, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", **fields}
    return {"topologySpreadConstraints": [constraint]}


def remedy(spec: dict[str, Any], *, has_all_pods: bool = True) -> str:
    """Returns the remedy for the third replica after the loss of the third zone."""
    nodes = Nodes([node("a"), node("b"), node("c", "Unknown", taints=[UNREACHABLE])])
    pods = [pod(READY, "a", **spec), pod(READY, "b", **spec), unschedulable(**spec)]
    (cause,) = find(Namespace("shop", pods, has_all_pods=has_all_pods), nodes)
    return cause.remedy


@pytest.mark.parametrize(
    ("spec", "change"),
    [
        (spread(), "nodeTaintsPolicy: Honor in topologySpreadConstraints[0]"),
        (spread(minDomains=3), "remove minDomains"),
        (spread() | {"tolerations": [{"operator": "Exists"}]}, "ScheduleAnyway"),
        ({"affinity": ANTI_AFFINITY}, "podAntiAffinity (zone)"),
        (spread() | {"affinity": ANTI_AFFINITY}, "podAntiAffinity (zone)"),
    ],
)
def test_honor_is_proposed_only_where_it_is_enough(spec: dict[str, Any], change: str) -> None:
    assert change in remedy(spec)
    assert ("Honor" in remedy(spec)) == ("Honor" in change)


@pytest.mark.parametrize(
    "spec",
    [
        spread(nodeTaintsPolicy="Honor"),
        spread(maxSkew=2),
        spread(whenUnsatisfiable="ScheduleAnyway"),
    ],
)
def test_a_constraint_that_leaves_a_node_is_not_blamed(spec: dict[str, Any]) -> None:
    assert remedy(spec) == remedy({})


def test_no_constraint_is_blamed_without_all_pods() -> None:
    assert remedy(spread(), has_all_pods=False) == remedy({})
