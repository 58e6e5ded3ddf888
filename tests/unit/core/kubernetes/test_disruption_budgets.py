"""The arithmetic of PodDisruptionBudgets."""

import pytest

from pytest_k8sha.core.kubernetes.disruption_budgets import (
    budget_selects,
    desired_healthy,
    needs_scale,
)


@pytest.mark.parametrize(
    ("spec", "expected"), [({"minAvailable": "50%"}, 2), ({"maxUnavailable": "50%"}, 1)]
)
def test_both_percentages_round_up(spec, expected):
    assert desired_healthy({"spec": spec}, 3) == expected


@pytest.mark.parametrize(
    ("spec", "expected"),
    [({"minAvailable": 1}, False), ({"minAvailable": "1%"}, True), ({"maxUnavailable": 0}, True)],
)
def test_only_an_absolute_minimum_needs_no_scale(spec, expected):
    assert needs_scale({"spec": spec}) is expected


def test_an_empty_selector_selects_the_pods_of_its_namespace():
    budget = {"metadata": {"namespace": "shop"}, "spec": {"selector": {}}}

    assert budget_selects(budget, {"namespace": "shop"})
    assert not budget_selects(budget, {"namespace": "bank"})
