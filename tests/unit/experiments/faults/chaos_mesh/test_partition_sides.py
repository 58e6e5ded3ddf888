"""The two sides of a partition, in a run and in the linter."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.experiments.faults.chaos_mesh.selection import Selection
from tests.chaos_linting import lint_object

PODS = [{"metadata": {"namespace": "shop", "name": f"db-{number}"}} for number in range(4)]


@pytest.mark.parametrize(
    "mode",
    [{"mode": "one"}, {"mode": "fixed", "value": "2"}, {"mode": "fixed-percent", "value": "50"}],
)
def test_equal_selectors_give_different_pods(mode: dict[str, Any]) -> None:
    side = Selection.of(mode, "shop")

    for seed in range(100):
        selected = side.taken(PODS, seed)
        peers = side.taken_as_peers(PODS, selected, seed)

        assert len(peers) == len(selected)
        assert not any(pod in selected for pod in peers)


def test_a_single_pod_is_not_its_own_peer() -> None:
    side = Selection.of({"mode": "all"}, "shop")

    assert side.taken_as_peers(PODS[:1], PODS[:1], 0) == []


def test_all_pods_can_be_cut_off_from_each_other() -> None:
    side = Selection.of({"mode": "all"}, "shop")

    assert side.taken_as_peers(PODS, PODS, 0) == PODS


@pytest.mark.parametrize(
    ("direction", "also_broken"),
    [({}, "incoming"), ({"direction": "to"}, "incoming"), ({"direction": "from"}, "outgoing")],
)
def test_a_one_way_partition_warns_about_the_other_way(
    direction: dict[str, str], also_broken: str
) -> None:
    selector = {"namespaces": ["shop"], "labelSelectors": {"app": "db"}}
    manifest = {
        "apiVersion": "chaos-mesh.org/v1alpha1",
        "kind": "NetworkChaos",
        "metadata": {"name": "cut", "namespace": "shop"},
        "spec": {
            "action": "partition",
            "mode": "one",
            "selector": selector,
            "duration": "9s",
            **direction,
        },
    }

    messages = {finding.rule.id: finding.message for finding in lint_object(manifest)}

    assert f"{also_broken} TCP" in messages["CHL-406"]
