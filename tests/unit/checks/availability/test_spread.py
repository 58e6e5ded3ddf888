"""The spread of replicas over nodes and zones: as the manifest requires it, and as the pods run."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.checks.availability.workloads.pod_placement import (
    replacements,
    spread,
    spread_remedies,
)
from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE, HOSTNAME, ZONE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from tests.unit.workload_sample import (
    bad,
    budget,
    inventory,
    nodes,
    pods,
    thing,
    verdicts,
    workload,
)

MINE = {"matchLabels": {"app": "web"}}
OTHERS = {"matchLabels": {"app": "x"}}


def constraint(key: str, **more: Any) -> dict[str, Any]:
    base = {
        "topologyKey": key,
        "maxSkew": 1,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": MINE,
    }
    return {**base, "nodeTaintsPolicy": "Honor", **more}


def anti(key: str, how: str = "required", selector: Any = MINE) -> dict[str, Any]:
    term = {"topologyKey": key, "labelSelector": selector}
    name = f"{how}DuringSchedulingIgnoredDuringExecution"
    return {
        "podAntiAffinity": {
            name: [term if how == "required" else {"weight": 1, "podAffinityTerm": term}]
        }
    }


def constrained(*constraints):
    return {"topologySpreadConstraints": list(constraints)}


def verdict_list(findings):
    return [finding.verdict for finding in findings]


def constraint_findings(pod):
    """Returns the finding for nodes and that for zones, for three replicas on nine nodes."""
    return list(spread.spread_constraints(inventory(workload(pod=pod), nodes=nodes(9))))


def failure_codes(findings):
    return [finding.code.partition(":")[0] for finding in bad(findings)]


@pytest.mark.parametrize(
    "pod",
    [
        constrained(constraint(HOSTNAME), constraint(ZONE)),
        constrained(constraint(HOSTNAME, maxSkew=3), constraint(ZONE, maxSkew=2)),
        {"affinity": anti(ZONE)},
    ],
    ids=["both-constraints", "only-zone-skew-below-replicas", "zone-anti-affinity"],
)
def test_required_spread_over_zones_passes_for_nodes_too(pod):
    assert verdict_list(constraint_findings(pod)) == [Verdict.PASSED, Verdict.PASSED]


@pytest.mark.parametrize(
    "pod",
    [constrained(constraint(HOSTNAME)), {"affinity": anti(HOSTNAME)}],
    ids=["constraint", "anti-affinity"],
)
def test_required_spread_over_nodes_alone_fails_for_zones(pod):
    findings = constraint_findings(pod)

    assert verdict_list(findings) == [Verdict.PASSED, Verdict.FAILED]
    assert "missing-spread-constraint" in failure_codes(findings)


def test_a_workload_without_constraints_fails():
    findings = constraint_findings({})

    assert verdict_list(findings) == [Verdict.FAILED, Verdict.FAILED]
    assert "missing-spread-constraint" in failure_codes(findings)


@pytest.mark.parametrize(
    "pod",
    [
        constrained(constraint(HOSTNAME, whenUnsatisfiable="ScheduleAnyway")),
        constrained(constraint(HOSTNAME, maxSkew=3), constraint(ZONE, maxSkew=3)),
        {"affinity": anti(HOSTNAME, "preferred")},
    ],
    ids=["schedule-anyway", "skew-equals-replicas", "preferred"],
)
def test_spread_that_the_scheduler_does_not_enforce_fails(pod):
    findings = constraint_findings(pod)

    assert verdict_list(findings) == [Verdict.FAILED, Verdict.FAILED]
    assert "spread-not-enforced" in failure_codes(findings)


@pytest.mark.parametrize(
    "pod",
    [
        constrained(constraint(HOSTNAME, labelSelector=OTHERS)),
        constrained(constraint(HOSTNAME, labelSelector=None)),
        {"affinity": anti(ZONE, selector=OTHERS)},
    ],
    ids=["constraint", "no-selector", "anti-affinity"],
)
def test_a_selector_that_misses_the_workloads_own_pods_fails(pod):
    findings = constraint_findings(pod)

    assert verdict_list(findings) == [Verdict.FAILED, Verdict.FAILED]
    assert "spread-selector-mismatch" in failure_codes(findings)


@pytest.mark.parametrize(
    ("node_names", "verdict"),
    [
        pytest.param(["node-0", "node-1", "node-2"], Verdict.NOT_EVALUATED, id="three-zones"),
        pytest.param(["node-0", "node-3", "node-6"], Verdict.FAILED, id="one-zone"),
    ],
)
def test_preferred_zone_spread_fails_only_if_the_replicas_share_a_zone(node_names, verdict):
    affinity = anti(HOSTNAME)["podAntiAffinity"] | anti(ZONE, "preferred")["podAntiAffinity"]
    web = workload(pod={"affinity": {"podAntiAffinity": affinity}})
    cluster = inventory(web, nodes=nodes(9), pods=pods(web, *node_names))

    over_nodes, over_zones = spread.spread_constraints(cluster)

    assert over_nodes.verdict is Verdict.PASSED
    assert over_zones.verdict is verdict


def bound_claim(name, key, value):
    """Returns a claim and its volume, which only nodes with this label can mount."""
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]
    volume = thing("PersistentVolume", nodeAffinity={"required": {"nodeSelectorTerms": terms}})
    volume["metadata"] = {"name": f"disk-{name}"}
    return [thing("PersistentVolumeClaim", name, volumeName=f"disk-{name}"), volume]


@pytest.mark.parametrize(
    ("key", "values", "expected"),
    [
        (ZONE, ["zone-0", "zone-1"], [Verdict.PASSED, Verdict.PASSED]),
        (HOSTNAME, ["node-0", "node-3"], [Verdict.PASSED, Verdict.FAILED]),
        (ZONE, ["zone-0", "zone-0"], [Verdict.FAILED, Verdict.FAILED]),
    ],
    ids=["two-zones", "two-nodes-in-one-zone", "one-zone"],
)
def test_the_node_affinity_of_volumes_counts_as_required_spread(key, values, expected):
    database = workload(kind="StatefulSet", replicas=2)
    first, second = pods(database, "node-0", "node-3")
    first["spec"]["volumes"] = [{"persistentVolumeClaim": {"claimName": "data-0"}}]
    second["spec"]["volumes"] = [{"persistentVolumeClaim": {"claimName": "data-1"}}]

    storage = bound_claim("data-0", key, values[0]) + bound_claim("data-1", key, values[1])
    cluster = inventory(database, nodes=nodes(6), pods=[first, second])
    cluster.objects = lambda _, kind: [obj for obj in storage if obj["kind"] == kind]

    assert verdict_list(spread.spread_constraints(cluster)) == expected


def test_zone_spread_is_not_evaluated_in_a_cluster_with_one_zone():
    cluster = inventory(workload(), nodes=nodes(3, zones=1))

    over_nodes, over_zones = spread.spread_constraints(cluster)

    assert over_nodes.verdict is Verdict.FAILED
    assert over_zones.verdict is Verdict.NOT_EVALUATED


def test_the_spread_of_a_single_replica_is_not_evaluated():
    cluster = inventory(workload(replicas=1), nodes=nodes(3, zones=1))

    assert verdict_list(spread.spread_constraints(cluster)) == [Verdict.NOT_EVALUATED]


def replacement_verdict(subject, **cluster):
    [finding] = replacements.replaceable(inventory(subject, **cluster))
    return finding.verdict


@pytest.mark.parametrize(
    ("action", "verdict"), [("DoNotSchedule", Verdict.FAILED), ("ScheduleAnyway", Verdict.PASSED)]
)
def test_the_default_taints_policy_blocks_replacements_if_spread_is_required(action, verdict):
    """The scheduler counts the lost zone as empty, so replacements stay Pending."""
    over_zones = constraint(ZONE, whenUnsatisfiable=action)
    del over_zones["nodeTaintsPolicy"]

    assert replacement_verdict(workload(pod=constrained(over_zones))) is verdict


def test_a_constraint_that_honors_taints_allows_replacements():
    web = workload(pod=constrained(constraint(ZONE, nodeTaintsPolicy="Honor")))

    assert replacement_verdict(web) is Verdict.PASSED


@pytest.mark.parametrize(("count", "verdict"), [(3, Verdict.FAILED), (4, Verdict.PASSED)])
def test_required_anti_affinity_needs_a_spare_node(count, verdict):
    web = workload(replicas=3, pod={"affinity": anti(HOSTNAME)})

    assert replacement_verdict(web, nodes=nodes(count, zones=count)) is verdict


TOLERATE_CONTROL_PLANE = [{"key": CONTROL_PLANE, "operator": "Exists"}]


def three_workers_and_control_plane():
    *workers, control_plane = nodes(4, zones=4)
    control_plane["spec"] = {"taints": [{"key": CONTROL_PLANE, "effect": "NoSchedule"}]}
    return [*workers, control_plane]


def test_a_tainted_node_is_not_a_spare_node():
    web = workload(pod={"affinity": anti(HOSTNAME)})

    assert replacement_verdict(web, nodes=three_workers_and_control_plane()) is Verdict.FAILED


def test_a_node_whose_taint_the_template_tolerates_is_a_spare_node():
    web = workload(pod={"affinity": anti(HOSTNAME), "tolerations": TOLERATE_CONTROL_PLANE})

    assert replacement_verdict(web, nodes=three_workers_and_control_plane()) is Verdict.PASSED


def test_a_toleration_that_admission_added_counts_too():
    web = workload(pod={"affinity": anti(HOSTNAME)})
    [pod] = pods(web, "node-0")
    pod["spec"]["tolerations"] = TOLERATE_CONTROL_PLANE

    verdict = replacement_verdict(web, nodes=three_workers_and_control_plane(), pods=[pod])

    assert verdict is Verdict.PASSED


def test_placement_fails_if_all_ready_pods_share_a_node():
    web = workload()
    api = workload("api")
    together = [*pods(web, "node-0", "node-0", "node-0"), *pods(web, "node-1", ready=False)]
    cluster = inventory(web, api, pods=[*together, *pods(api, "node-1", "node-2")])

    assert verdicts(spread.placement(cluster)) == {
        "Deployment shop/web over nodes": Verdict.FAILED,
        "Deployment shop/web over zones": Verdict.FAILED,
        "Deployment shop/api over nodes": Verdict.PASSED,
        "Deployment shop/api over zones": Verdict.PASSED,
    }


def test_placement_fails_without_a_ready_pod():
    failures = bad(spread.placement(inventory(workload())))

    assert len(failures) == 2
    assert "ready: none" in failures[0].seen


def test_node_and_zone_loss_fail_without_a_ready_pod():
    assert len(bad(spread.losses(inventory(workload())))) == 2


def two_of_three_on_one_node(disruption_budget):
    web = workload()
    return inventory(web, pods=pods(web, "node-0", "node-0", "node-1"), budgets=[disruption_budget])


def test_the_node_whose_loss_violates_min_available_is_named():
    cluster = two_of_three_on_one_node(budget(minAvailable=2))

    failure = bad(spread.losses(cluster))[0]

    assert failure.subject == "Deployment shop/web without node node-0"
    assert failure.code == "below-min-available:node"
    assert "1 of 3" in failure.seen


def test_with_max_unavailable_one_surviving_replica_is_enough():
    cluster = two_of_three_on_one_node(budget(maxUnavailable=1))

    assert not bad(spread.losses(cluster))


def test_terminating_pods_do_not_count():
    web = workload()
    placed = pods(web, "node-0", "node-1")
    placed[0]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"

    assert spread.placed(inventory(web, pods=placed), web, HOSTNAME) == {"node-1": 1}


@pytest.fixture(
    params=[["node-0"], ["node-1", "node-3"]], ids=["own-node-cordoned", "other-zone-down"]
)
def replicas_in_one_zone(request):
    """Two replicas in the first of two zones, while some nodes are unschedulable."""
    web = workload(replicas=2)
    by_name = {node["metadata"]["name"]: node for node in nodes(4, zones=2)}
    unschedulable = [by_name.pop(name) for name in request.param]
    return inventory(
        web, nodes=list(by_name.values()), resting=unschedulable, pods=pods(web, "node-0", "node-2")
    )


def test_placement_counts_the_zones_of_unschedulable_nodes(replicas_in_one_zone):
    by_subject = verdicts(spread.placement(replicas_in_one_zone))

    assert by_subject["Deployment shop/web over zones"] is Verdict.FAILED


def test_zone_loss_counts_the_zones_of_unschedulable_nodes(replicas_in_one_zone):
    [failure] = bad(spread.losses(replicas_in_one_zone))

    assert failure.subject == "Deployment shop/web without zone zone-0"


@pytest.mark.parametrize("rule", [spread.placement, spread.losses])
@pytest.mark.parametrize(
    ("node_names", "verdict"),
    [
        pytest.param(["node-3", "node-3"], Verdict.INCONCLUSIVE, id="no-known-zone"),
        pytest.param(["node-0", "node-3"], Verdict.INCONCLUSIVE, id="one-known-zone"),
        pytest.param(["node-0", "node-1", "node-3"], Verdict.PASSED, id="two-known-zones"),
    ],
)
def test_a_node_without_a_zone_label_does_not_count_as_another_zone(rule, node_names, verdict):
    web = workload(replicas=len(node_names))
    all_nodes = nodes(4)
    del all_nodes[3]["metadata"]["labels"][ZONE]
    judge = Judge()

    _, over_zones = rule(inventory(web, nodes=all_nodes, pods=pods(web, *node_names)))
    judge.add([over_zones])

    assert over_zones.verdict is verdict
    assert judge.conclude()[0] is verdict


def test_a_later_toleration_does_not_keep_a_replica_on_a_lost_node():
    forever = {"operator": "Exists", "effect": "NoExecute"}
    subject = workload(pod={"tolerations": [forever | {"tolerationSeconds": 30}, forever]})

    results = replacements.replaceable(inventory(subject))

    assert [result.verdict for result in results] == [Verdict.PASSED]


@pytest.mark.parametrize(("max_skew", "is_changed"), [(1, False), (5, True)])
def test_a_preference_that_cannot_be_required_is_changed_only_if_it_is_weak(
    monkeypatch, max_skew, is_changed
):
    monkeypatch.setattr(spread_remedies.spreading, "blocks", lambda *_: True)
    preference = constraint(HOSTNAME, whenUnsatisfiable="ScheduleAnyway", maxSkew=max_skew)

    over_nodes, _ = constraint_findings(constrained(preference))

    assert over_nodes.is_failed
    assert ("whenUnsatisfiable" in over_nodes.remedy) is is_changed
