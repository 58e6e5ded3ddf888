"""A finding gets no fix where one could interrupt the workload. tests/mutants proves the fixes that are offered."""

from __future__ import annotations

import json
from typing import Any

import pytest

from pytest_k8sha.checks.availability.workloads import references
from pytest_k8sha.checks.availability.workloads.disruptions import budgets, updates
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.checks.availability.workloads.pod_specs import (
    container_probes,
    container_shutdown,
)
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.unit.workload_sample import budget, nodes, pods, service, thing, workload

CONTAINER = {"name": "web", "image": "web:1", "ports": [{"name": "http", "containerPort": 8080}]}
CLAIM = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
APART = [{"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": "web"}}}]


def web(pod: Object | None = None, container: Object | None = None, **spec: Any) -> Workload:
    template = {"containers": [CONTAINER | (container or {})], **(pod or {})}
    result = workload(pod=template, selector={"matchLabels": {"app": "web"}}, **spec)
    result.obj["apiVersion"] = "apps/v1"
    return result


def quota(hard: Object, used: Object, **spec: Any) -> Object:
    return {**thing("ResourceQuota", hard=hard, **spec), "status": {"hard": hard, "used": used}}


def cluster(
    subject: Workload, *objects: Object, version: int = 34, size: int = 3, ready: bool = True
) -> Inventory:
    def listed(_: str, kind: str) -> list[Object]:
        return [{"apiVersion": "policy/v1", **obj} for obj in objects if obj["kind"] == kind]

    status = {"nodeInfo": {"kubeletVersion": f"v1.{version}.1-eks"}}
    return Inventory(
        workloads=[subject],
        services=[service()],
        budgets=listed("", "PodDisruptionBudget"),
        autoscalers=listed("", "HorizontalPodAutoscaler"),
        pods=pods(subject, *["node-0"] * subject.replicas, ready=ready),
        nodes=[{**node, "status": status} for node in nodes(size)],
        objects=listed,
    )


def fixes(check: Any, inventory: Inventory) -> list[Fix | None]:
    judge = Judge()
    check(inventory, judge)
    failed = [finding.fix for finding in judge.findings if finding.verdict == "failed"]
    assert failed
    return failed


def body(check: Any, inventory: Inventory) -> Any:
    fix = fixes(check, inventory)[0]
    assert fix
    return fix.changes[0].body


UNSAFE_ROLLOUTS = {
    "not ready": cluster(web(), ready=False),
    "paused": cluster(web(paused=True)),
    "Recreate": cluster(web(strategy={"type": "Recreate"})),
    "all at once": cluster(web(strategy={"rollingUpdate": {"maxUnavailable": "100%"}})),
    "full quota": cluster(web(), quota({"pods": "3"}, {"pods": "3"})),
    "scoped quota": cluster(web(), quota({"pods": "3"}, {"pods": "3"}, scopes=["BestEffort"])),
    "quota needs a limit": cluster(web(), quota({"limits.cpu": "9"}, {})),
    "host port": cluster(web(container={"ports": [{"containerPort": 80, "hostPort": 80}]})),
    "anti-affinity": cluster(
        web(
            {
                "affinity": {
                    "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": APART}
                }
            }
        )
    ),
    "ReadWriteOnce": cluster(
        web(CLAIM), thing("PersistentVolumeClaim", "data", accessModes=["ReadWriteOnce"])
    ),
    "minDomains": cluster(web({"topologySpreadConstraints": [{**APART[0], "minDomains": 3}]})),
    "one member": cluster(web(kind="StatefulSet", replicas=1)),
    "OnDelete": cluster(web(kind="StatefulSet", updateStrategy={"type": "OnDelete"})),
    "no sleep action": cluster(web(), version=29),
    "a hook that does more": cluster(
        web(container={"lifecycle": {"preStop": {"exec": {"command": ["flush; sleep 0"]}}}})
    ),
}


@pytest.mark.parametrize("inventory", UNSAFE_ROLLOUTS.values(), ids=UNSAFE_ROLLOUTS.keys())
def test_no_unsafe_change_of_the_template(inventory: Inventory) -> None:
    assert fixes(container_shutdown.check_shutdown, inventory) == [None]


def test_the_sleep_is_added_to_the_grace_period() -> None:
    """The patch has the changed fields only, and so no value of the environment."""
    subject = web(
        {"terminationGracePeriodSeconds": 60}, {"env": [{"name": "PASSWORD", "value": "hunter2"}]}
    )
    container = {"name": "web", "lifecycle": {"preStop": {"sleep": {"seconds": 10}}}}
    assert body(container_shutdown.check_shutdown, cluster(subject)) == {
        "spec": {
            "template": {"spec": {"terminationGracePeriodSeconds": 70, "containers": [container]}}
        }
    }


def test_a_probe_with_headers_is_not_copied() -> None:
    probe = {
        "httpGet": {"port": 80, "httpHeaders": [{"name": "Authorization", "value": "x"}]},
        "periodSeconds": 1,
    }
    inventory = cluster(web(container={"readinessProbe": probe, "livenessProbe": probe}))
    assert fixes(container_probes.check_probes, inventory) == [None]


NO_SCALE_UP = {
    "StatefulSet": cluster(web(kind="StatefulSet", replicas=1)),
    "claim": cluster(
        web(CLAIM, replicas=1),
        thing("PersistentVolumeClaim", "data", accessModes=["ReadWriteMany"]),
    ),
    "database": cluster(web(container={"ports": [{"containerPort": 6379}]}, replicas=1)),
    "Recreate": cluster(web(replicas=1, strategy={"type": "Recreate"})),
    "one node": cluster(web(replicas=1), size=1),
    "tied to a zone": cluster(web({"nodeSelector": {ZONE: "zone-0"}}, replicas=1), size=6),
    "no quota for the surge pod": cluster(web(replicas=1), quota({"pods": "3"}, {"pods": "1"})),
    "no nodeTaintsPolicy": cluster(web(replicas=1), version=25),
}


@pytest.mark.parametrize("inventory", NO_SCALE_UP.values(), ids=NO_SCALE_UP.keys())
def test_no_second_replica_that_needs_a_decision_or_has_no_room(inventory: Inventory) -> None:
    assert fixes(references.check_two_replicas, inventory) == [None]


def test_more_replicas_come_with_a_budget_and_constraints() -> None:
    [fix] = fixes(
        references.check_two_replicas, cluster(web(replicas=1), quota({"pods": "4"}, {"pods": "1"}))
    )
    assert fix
    scale, create = fix.changes
    assert (scale.body["spec"]["replicas"], create.body["spec"]["maxUnavailable"]) == (3, 1)
    assert HOSTNAME in json.dumps(scale.body)
    assert ZONE in json.dumps(scale.body)


@pytest.mark.parametrize(("replicas", "keys"), [(3, [HOSTNAME, ZONE]), (4, [ZONE]), (8, [ZONE])])
def test_two_constraints_only_if_they_cannot_block_each_other(
    replicas: int, keys: list[str]
) -> None:
    """With zones of 2, 1 and 1 nodes, at some point the emptiest node is not in an emptiest zone."""
    fix = fixes(spread.check_constraints, cluster(web(replicas=replicas), size=4))[-1]
    assert fix
    patch = fix.changes[0].body
    constraints = patch["spec"]["template"]["spec"]["topologySpreadConstraints"]
    assert [
        item["topologyKey"] for item in constraints if item["whenUnsatisfiable"] == "DoNotSchedule"
    ] == keys


def test_pods_that_are_tied_to_a_zone_are_not_spread_over_its_nodes_alone() -> None:
    inventory = cluster(web({"nodeSelector": {ZONE: "zone-0"}}), size=9)

    assert fixes(spread.check_constraints, inventory) == [None, None]


@pytest.mark.parametrize(("minimum", "has_fix"), [(2, True), (3, False)])
def test_no_spread_that_still_loses_too_many_replicas_with_a_zone(
    minimum: int, has_fix: bool
) -> None:
    inventory = cluster(web(replicas=4), budget(minAvailable=minimum), size=6)

    assert any(fixes(spread.check_constraints, inventory)) == has_fix


def test_a_new_budget_allows_what_an_update_does() -> None:
    """With maxUnavailable: 1, the default strategy of eight replicas would become a finding."""
    assert body(budgets.check_coverage, cluster(web(replicas=8)))["spec"]["maxUnavailable"] == 2


def test_the_budget_of_two_members_is_not_relaxed() -> None:
    inventory = cluster(web(kind="StatefulSet", replicas=2), budget(minAvailable=2))
    assert fixes(budgets.check_satisfiable, inventory) == [None]


def test_budgets_with_different_limits_are_not_deleted() -> None:
    inventory = cluster(web(), budget(minAvailable=1), budget("other", maxUnavailable=1))
    assert fixes(budgets.check_coverage, inventory) == [None]


def test_a_budget_for_the_whole_namespace_is_not_deleted() -> None:
    wide = thing("PodDisruptionBudget", "all", selector={}, maxUnavailable=1)
    inventory = cluster(web(), budget(maxUnavailable=1), wide)
    assert fixes(budgets.check_coverage, inventory) == [None]


RECREATE = {"type": "Recreate"}
NO_SURGE = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
ONE_NODE_CLAIM = thing("PersistentVolumeClaim", "data", accessModes=["ReadWriteOnce"])
DATABASE = {"ports": [{"containerPort": 5432}]}


def failure(check: Any, inventory: Inventory) -> Finding:
    judge = Judge()
    check(inventory, judge)
    [finding] = [finding for finding in judge.findings if finding.is_failed]
    return finding


@pytest.mark.parametrize("strategy", [RECREATE, NO_SURGE])
@pytest.mark.parametrize(
    "check",
    [references.check_two_replicas, references.check_three_replicas, updates.check_rolling_updates],
)
def test_one_replica_that_stops_first_gets_a_condition_and_no_patch(
    check: Any, strategy: Object
) -> None:
    finding = failure(check, cluster(web(replicas=1, strategy=strategy)))

    assert (finding.fix, finding.suggestion) == (None, strategy is RECREATE)
    assert finding.remedy.startswith("if two pods may run at once")


def test_recreate_does_not_excuse_the_single_replica_of_a_database() -> None:
    inventory = cluster(web(CLAIM, DATABASE, replicas=1, strategy=RECREATE), ONE_NODE_CLAIM)

    assert not failure(references.check_two_replicas, inventory).suggestion


@pytest.mark.parametrize("pod", [{}, CLAIM])
def test_recreate_with_several_replicas_gets_a_condition_and_no_patch(pod: Object) -> None:
    inventory = cluster(web(pod, strategy=RECREATE), ONE_NODE_CLAIM)
    finding = failure(updates.check_rolling_updates, inventory)

    assert (finding.fix, finding.suggestion) == (None, False)
    assert "may run at once" in finding.remedy


@pytest.mark.parametrize(("replicas", "is_assumed"), [(1, True), (2, False)])
def test_only_a_second_replica_assumes_that_the_program_can_run_twice(
    replicas: int, is_assumed: bool
) -> None:
    fix = failure(references.check_three_replicas, cluster(web(replicas=replicas))).fix

    assert fix
    assert bool(fix.assumption) == is_assumed


@pytest.mark.parametrize(
    ("container", "is_assumed"), [({}, False), ({"image": "web"}, True), (DATABASE, True)]
)
def test_a_rollout_assumes_that_it_loses_no_data_and_pulls_a_working_image(
    container: Object, is_assumed: bool
) -> None:
    fix = fixes(spread.check_constraints, cluster(web(container=container)))[0]

    assert fix
    assert bool(fix.assumption) == is_assumed


@pytest.mark.parametrize(
    ("hard", "used", "is_allowed"),
    [
        ("2", "1", True),
        ("2", "2", False),
        ("2", "3", False),
        ("1k", "1000", False),
        ("1k", "999", True),
        ("2", None, False),
    ],
)
def test_a_new_object_needs_room_in_the_quota(
    hard: str, used: str | None, is_allowed: bool
) -> None:
    name = "count/poddisruptionbudgets.policy"
    inventory = cluster(web(), quota({name: hard}, {name: used} if used else {}))

    assert bool(failure(budgets.check_coverage, inventory).fix) == is_allowed


def test_the_finding_stays_if_the_objects_for_its_fix_cannot_be_read() -> None:
    def fail(_: str, kind: str) -> list[Object]:
        raise ApiError(503, method="GET", path=kind)

    inventory = cluster(web())
    inventory.objects = fail
    assert fixes(container_shutdown.check_shutdown, inventory) == [None]


@pytest.mark.parametrize(
    ("scope", "verdict"), [("NotTerminating", "failed"), ("Terminating", "passed")]
)
def test_a_full_quota_blocks_the_update_of_the_pods_in_its_scope(scope: str, verdict: str) -> None:
    inventory = cluster(web(), quota({"pods": "3"}, {"pods": "3"}, scopes=[scope]))

    assert [finding.verdict for finding in updates.rollout(inventory)] == [verdict]


def test_a_pod_level_limit_satisfies_a_quota_on_limits() -> None:
    subject = web({"resources": {"limits": {"cpu": "1"}}})
    inventory = cluster(subject, quota({"limits.cpu": "9"}, {"limits.cpu": "3"}))

    assert all(fixes(container_shutdown.check_shutdown, inventory))
