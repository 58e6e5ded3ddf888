"""A finding is true of the cluster that it describes, and its remedy works there."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.checks.availability.workloads import references
from pytest_k8sha.checks.availability.workloads.disruptions import budgets, updates
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.nodes.node_autoscalers import NodeAutoscalers
from tests.unit.checks.availability.test_fixes import cluster, quota, web
from tests.unit.checks.availability.test_placement import codes, having, node_pool
from tests.unit.checks.availability.test_scheduling import HOST_PORT, running
from tests.unit.checks.availability.test_spread import anti
from tests.unit.models.restarts.test_restarts import Setup, container, node, obj, owned_by
from tests.unit.workload_sample import bad, budget, strangers


@pytest.mark.parametrize(
    ("pod", "size", "limit", "step"),
    [
        (HOST_PORT, 1, "9", "first add a node"),
        (
            {"nodeSelector": {HOSTNAME: "node-0"}},
            3,
            "9",
            "first change spec.template.spec.nodeSelector",
        ),
        ({}, 3, "1", "first raise pods"),
        (HOST_PORT, 2, "2", ""),
    ],
)
def test_a_second_replica_is_advised_with_what_it_needs(
    pod: dict[str, Any], size: int, limit: str, step: str
) -> None:
    subject = cluster(web(pod, replicas=1), quota({"pods": limit}, {"pods": "1"}), size=size)
    [failure] = bad(references.replicas(subject, 2))
    assert "spec.replicas: 2 or more" in failure.remedy
    assert step in failure.remedy if step else "first" not in failure.remedy


def test_a_budget_names_the_job_that_it_selects() -> None:
    subject = cluster(web(), budget(maxUnavailable=1))
    subject.pods = [*subject.pods, *strangers("Job", "cleanup-1", "node-0", app="web")]
    [failure] = bad(budgets.satisfiable(subject))
    assert "Job cleanup-1" in failure.seen


@pytest.mark.parametrize(
    ("size", "grows", "fails"), [(3, 0, False), (6, 0, False), (7, 0, True), (3, 1, True)]
)
def test_replicas_on_separate_nodes_can_share_only_a_zone_with_enough_nodes(
    size: int, grows: int, fails: bool
) -> None:
    subject = having(running({"affinity": anti(HOSTNAME)}, 3, size), *[node_pool()] * grows)
    assert codes(spread.spread_constraints(subject)) == ["missing-spread-constraint:zone"] * fails


def test_a_node_pool_for_other_pods_is_not_named() -> None:
    pool = node_pool()
    pool["spec"]["template"]["spec"]["taints"] = [{"key": "gpu", "effect": "NoSchedule"}]
    growth = NodeAutoscalers(having(running({}, 3), pool)).growth({}, HOSTNAME, (), 1)
    assert (growth.domains, growth.reason) == (0, "")


@pytest.mark.parametrize(
    ("replicas", "first"), [(10, "maxUnavailable: 1"), (1, "maxUnavailable: 0")]
)
def test_the_advice_for_an_update_does_not_assume_room_for_an_extra_pod(
    replicas: int, first: str
) -> None:
    subject = web(replicas=replicas, strategy={"rollingUpdate": {"maxUnavailable": 2}})
    [failure] = bad(updates.rollout(cluster(subject, budget(minAvailable=max(1, replicas - 1)))))
    assert failure.remedy.startswith(f"set spec.strategy.rollingUpdate.{first}")
    assert "room for an extra pod" in failure.remedy


def job_with_volumes(zones: str, node_name: str = "") -> Setup:
    volumes = [{"name": zone, "persistentVolumeClaim": {"claimName": zone}} for zone in zones]
    spec = {"containers": [container()], "volumes": volumes}
    objects = [
        obj(
            "Job",
            "backup",
            apiVersion="batch/v1",
            spec={"template": {"spec": spec}},
            status={"active": 1},
        ),
        obj(
            "Pod",
            "backup-1",
            metadata=owned_by("Job", "backup"),
            spec=spec | {"nodeName": node_name},
        ),
    ]
    for zone in zones:
        terms = [{"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}]
        objects.append(obj("PersistentVolumeClaim", zone, spec={"volumeName": zone}))
        objects.append(
            obj(
                "PersistentVolume",
                zone,
                "",
                spec={"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}},
            )
        )
    return Setup(*objects, node("a"), node("b"))


@pytest.mark.parametrize(("zones", "node_helps"), [("ab", False), ("c", True)])
def test_a_new_node_is_not_advised_for_volumes_in_two_zones(zones: str, node_helps: bool) -> None:
    setup = job_with_volumes(zones)
    [failure] = setup.placement.matching(setup.pod)
    assert (failure.code, "add a node" in failure.remedy) == ("volume-affinity", node_helps)


@pytest.mark.parametrize(("node_name", "field"), [("", "status.active"), ("a", "")])
def test_a_job_is_marked_if_its_pod_has_no_node_now(node_name: str, field: str) -> None:
    setup = job_with_volumes("c", node_name)
    assert [failure.location.field for failure in setup.placement.matching(setup.pod)] == [field]
