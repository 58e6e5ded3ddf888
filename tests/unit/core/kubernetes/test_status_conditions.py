"""Conditions, generations, and the state of Jobs, nodes and containers."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.kubernetes.conditions import (
    finished_condition,
    is_condition_false,
    is_condition_outdated,
    is_condition_true,
    is_observed,
    is_outdated,
)
from pytest_k8sha.core.kubernetes.node_status import is_schedulable
from pytest_k8sha.core.kubernetes.pod_status import all_container_statuses


def with_conditions(**statuses):
    conditions = [{"type": name, "status": status} for name, status in statuses.items()]
    return {"status": {"conditions": conditions}}


@pytest.mark.parametrize(
    "obj", [{}, {"status": None}, {"status": "up"}, with_conditions(Ready="Unknown")]
)
def test_a_missing_or_unknown_condition_is_neither_true_nor_false(obj):
    assert not is_condition_true(obj, "Ready")
    assert not is_condition_false(obj, "Ready")


@pytest.mark.parametrize("name", ["Complete", "Failed"])
def test_a_job_ends_with_a_terminal_condition(name):
    job = with_conditions(Suspended="False", **{name: "True"})

    assert finished_condition(job)["type"] == name


def test_a_job_that_is_about_to_fail_has_not_ended():
    assert finished_condition(with_conditions(FailureTarget="True", Failed="False")) is None


@pytest.mark.parametrize(
    ("generation", "observed", "outdated"),
    [(2, True, False), (1, False, True), ("1", False, True), (None, False, False)],
)
def test_a_status_is_observed_outdated_or_neither(generation, observed, outdated):
    obj = {"metadata": {"generation": 2}, "status": {"observedGeneration": generation}}

    assert is_observed(obj) is observed
    assert is_outdated(obj) is outdated


@pytest.mark.parametrize(
    ("generation", "expected"), [(2, False), (1, True), (0, False), (None, False)]
)
def test_a_condition_is_outdated_only_if_it_names_an_earlier_generation(generation, expected):
    obj = {"metadata": {"generation": 2}}

    assert is_condition_outdated(obj, {"observedGeneration": generation}) is expected


@pytest.mark.parametrize(
    ("ready", "cordoned", "expected"),
    [("True", False, True), ("True", True, False), ("Unknown", False, False)],
)
def test_a_schedulable_node_is_ready_and_not_cordoned(ready, cordoned, expected):
    node = {**with_conditions(Ready=ready), "spec": {"unschedulable": cordoned}}

    assert is_schedulable(node) is expected


def test_the_statuses_of_init_containers_come_first():
    status = {"containerStatuses": [{"name": "app"}], "initContainerStatuses": [{"name": "setup"}]}

    assert all_container_statuses({"status": status}) == [{"name": "setup"}, {"name": "app"}]
