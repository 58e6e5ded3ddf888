"""The checks of placement and of required objects name the object that causes their findings."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks.availability.restarts import required_objects
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from tests.unit.models.restarts.test_restarts import Setup, running
from tests.unit.workload_sample import bad, inventory, pods, workload


def causes(findings):
    """Returns the object that causes each failure about nodes, by the name of the workload."""
    failed = [finding for finding in bad(findings) if finding.code.endswith(":node")]
    return {f.object.name: f.caused_by and str(f.caused_by.object) for f in failed}


@pytest.mark.parametrize("rule", [spread.placement, spread.losses])
def test_a_node_is_the_cause_for_the_workloads_that_share_it_and_could_leave_it(rule):
    pinned = workload("pinned", pod={"nodeSelector": {HOSTNAME: "node-0"}})
    together = [workload("web"), workload("api"), pinned]
    alone = workload("alone")
    placed = pods(alone, *["node-1"] * 3)
    for member in together:
        placed += pods(member, *["node-0"] * 3)

    found = causes(rule(inventory(*together, alone, pods=placed)))

    assert found == {"web": "Node node-0", "api": "Node node-0", "pinned": None, "alone": None}


def test_a_dead_node_is_the_cause_for_a_workload_that_has_no_pod_elsewhere():
    web = workload()
    dead = {"metadata": {"name": "dead"}, "spec": {}, "status": {}}

    findings = spread.losses(inventory(web, pods=pods(web, "dead", ready=False), resting=[dead]))

    assert causes(findings) == {"web": "Node dead"}


def test_the_remedy_of_a_workload_that_is_down_is_only_about_its_pod():
    web = workload()
    (pod,) = pods(web, "node-0", ready=False)

    (remedy,) = {finding.remedy for finding in bad(spread.losses(inventory(web, pods=[pod])))}

    assert f"kubectl describe pod {pod['metadata']['name']}" in remedy
    assert "topology" not in remedy


def test_a_deleted_priority_class_is_restored_as_its_pods_have_it():
    admitted = {"spec": {"priority": -5, "preemptionPolicy": "Never"}}
    setup = Setup(*running(admitted, priorityClassName="low"))

    (finding,) = required_objects.objects(setup.lookup, setup.pod)

    assert str(finding.caused_by.object) == "PriorityClass low"
    assert "priorityclass low --value=-5 --preemption-policy=Never" in finding.caused_by.remedy
