"""The arithmetic of PodDisruptionBudgets, and the evictions that they refuse."""

import pytest

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.disruption_budgets import (
    budget_selects,
    desired_healthy,
    is_by_budget,
    is_by_overlapping_budgets,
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


def refusal(status, **fields):
    return ApiError(status, method="POST", path="/eviction", **fields)


def test_a_budget_that_allows_no_disruption_is_recognized_by_its_cause():
    error = refusal(429, details={"causes": [{"reason": "DisruptionBudget"}]})

    assert is_by_budget(error)
    assert not is_by_overlapping_budgets(error)


def test_overlapping_budgets_are_a_refusal_by_a_budget():
    error = refusal(500, message="This pod has more than one PodDisruptionBudget")

    assert is_by_budget(error)
    assert is_by_overlapping_budgets(error)


@pytest.mark.parametrize("status", [403, 429, 500])
def test_an_error_that_names_no_budget_is_not_a_refusal_by_one(status):
    assert not is_by_budget(refusal(status))
