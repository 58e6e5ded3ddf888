"""Spread: what a manifest asks for, and what became of it."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE, HOSTNAME, ZONE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.workloads.pod_placement import spread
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


@pytest.mark.parametrize(
    ("pod", "over_nodes", "over_zones", "code"),
    [
        ({}, Verdict.FAILED, Verdict.FAILED, "missing-spread-constraint"),
        (
            {"topologySpreadConstraints": [constraint(HOSTNAME), constraint(ZONE)]},
            Verdict.PASSED,
            Verdict.PASSED,
            "",
        ),
        (
            {"topologySpreadConstraints": [constraint(HOSTNAME)]},
            Verdict.PASSED,
            Verdict.FAILED,
            "missing-spread-constraint",
        ),
        (
            {
                "topologySpreadConstraints": [
                    constraint(HOSTNAME, whenUnsatisfiable="ScheduleAnyway")
                ]
            },
            Verdict.FAILED,
            Verdict.FAILED,
            "spread-not-enforced",
        ),
        (
            {
                "topologySpreadConstraints": [
                    constraint(HOSTNAME, maxSkew=3),
                    constraint(ZONE, maxSkew=3),
                ]
            },
            Verdict.FAILED,
            Verdict.FAILED,
            "spread-not-enforced",
        ),
        (
            {
                "topologySpreadConstraints": [
                    constraint(HOSTNAME, maxSkew=3),
                    constraint(ZONE, maxSkew=2),
                ]
            },
            Verdict.PASSED,
            Verdict.PASSED,
            "",
        ),
        ({"affinity": anti(ZONE)}, Verdict.PASSED, Verdict.PASSED, ""),
        (
            {"topologySpreadConstraints": [constraint(HOSTNAME, labelSelector=OTHERS)]},
            Verdict.FAILED,
            Verdict.FAILED,
            "spread-selector-mismatch",
        ),
        (
            {"topologySpreadConstraints": [constraint(HOSTNAME, labelSelector=None)]},
            Verdict.FAILED,
            Verdict.FAILED,
            "spread-selector-mismatch",
        ),
        ({"affinity": anti(HOSTNAME)}, Verdict.PASSED, Verdict.FAILED, "missing-spread-constraint"),
        (
            {"affinity": anti(HOSTNAME, "preferred")},
            Verdict.FAILED,
            Verdict.FAILED,
            "spread-not-enforced",
        ),
        (
            {"affinity": anti(ZONE, selector=OTHERS)},
            Verdict.FAILED,
            Verdict.FAILED,
            "spread-selector-mismatch",
        ),
    ],
)
def test_only_a_binding_wish_about_its_own_pods_counts(
    pod: dict[str, Any], over_nodes: Verdict, over_zones: Verdict, code: str
) -> None:
    """ScheduleAnyway, preferred, a skew of all three and a selector that misses are no promise; each is told apart."""
    seen = list(spread.spread_constraints(inventory(workload(pod=pod), nodes=nodes(9))))
    assert [one.verdict for one in seen] == [over_nodes, over_zones]
    assert not code or code in [one.code.partition(":")[0] for one in bad(seen)]


@pytest.mark.parametrize(
    ("places", "verdict"), [((0, 1, 2), Verdict.NOT_EVALUATED), ((0, 3, 6), Verdict.FAILED)]
)
def test_required_over_nodes_and_preferred_over_zones(
    places: tuple[int, ...], verdict: Verdict
) -> None:
    """That is a note while the replicas run in several zones, and a failure over zones alone once they do not."""
    affinity = anti(HOSTNAME)["podAntiAffinity"] | anti(ZONE, "preferred")["podAntiAffinity"]
    web = workload(pod={"affinity": {"podAntiAffinity": affinity}})
    found = inventory(web, nodes=nodes(9), pods=pods(web, *(f"node-{place}" for place in places)))
    assert [one.verdict for one in spread.spread_constraints(found)] == [Verdict.PASSED, verdict]


@pytest.mark.parametrize(
    ("key", "values", "expected"),
    [
        (ZONE, ["zone-0", "zone-1"], [Verdict.PASSED, Verdict.PASSED]),
        (HOSTNAME, ["node-0", "node-3"], [Verdict.PASSED, Verdict.FAILED]),
        (ZONE, ["zone-0", "zone-0"], [Verdict.FAILED, Verdict.FAILED]),
    ],
)
def test_volumes_keep_replicas_apart(key: str, values: list[str], expected: list[Verdict]) -> None:
    """Replicas whose volumes are in two zones, or on two nodes, cannot share one."""
    db = workload(kind="StatefulSet", replicas=2)
    running, objects = pods(db, "node-0", "node-3"), []
    for index, (pod, value) in enumerate(zip(running, values, strict=True)):
        pod["spec"]["volumes"] = [{"persistentVolumeClaim": {"claimName": f"data-{index}"}}]
        terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]
        volume = thing("PersistentVolume", nodeAffinity={"required": {"nodeSelectorTerms": terms}})
        claim = thing("PersistentVolumeClaim", f"data-{index}", volumeName=f"disk-{index}")
        objects += [claim, volume | {"metadata": {"name": f"disk-{index}"}}]
    found = inventory(db, nodes=nodes(6), pods=running)
    found.objects = lambda _, kind: [obj for obj in objects if obj["kind"] == kind]
    assert [one.verdict for one in spread.spread_constraints(found)] == expected


def test_one_zone_is_no_matter_of_zones() -> None:
    """On a cluster with one zone the rule about zones does not apply; one replica has nothing to spread."""
    found = inventory(workload(), workload("one", replicas=1), nodes=nodes(3, zones=1))
    assert list(verdicts(spread.spread_constraints(found)).values()) == [
        Verdict.FAILED,
        Verdict.NOT_EVALUATED,
        Verdict.NOT_EVALUATED,
    ]


def test_a_lost_zone_must_not_count_as_empty() -> None:
    """The default nodeTaintsPolicy keeps replacements Pending; a constraint that does not bind does no harm."""
    keep = constraint(ZONE)
    del keep["nodeTaintsPolicy"]
    soft = {**keep, "whenUnsatisfiable": "ScheduleAnyway"}
    for constraints, verdict in (
        ([keep], Verdict.FAILED),
        ([soft], Verdict.PASSED),
        ([constraint(ZONE)], Verdict.PASSED),
    ):
        seen = list(
            spread.replaceable(inventory(workload(pod={"topologySpreadConstraints": constraints})))
        )
        assert [one.verdict for one in seen] == [verdict]


def test_required_anti_affinity_needs_one_place_more() -> None:
    """Three replicas on three nodes cannot be replaced; on four they can."""
    found = workload(pod={"affinity": anti(HOSTNAME)})
    assert [one.verdict for one in spread.replaceable(inventory(found))] == [Verdict.FAILED]
    assert [
        one.verdict for one in spread.replaceable(inventory(found, nodes=nodes(4, zones=4)))
    ] == [Verdict.PASSED]


def test_a_node_that_refuses_its_pods_is_no_place_for_a_replacement() -> None:
    """A tainted control plane beside three nodes leaves no room for a fourth pod, unless the pods tolerate the taint:
    by their template, or by what admission gave them."""
    made, four = workload(pod={"affinity": anti(HOSTNAME)}), nodes(4, zones=4)
    four[3]["spec"] = {"taints": [{"key": CONTROL_PLANE, "effect": "NoSchedule"}]}
    tolerations = [{"key": CONTROL_PLANE, "operator": "Exists"}]
    assert [one.verdict for one in spread.replaceable(inventory(made, nodes=four))] == [
        Verdict.FAILED
    ]
    tolerant = workload(pod={"affinity": anti(HOSTNAME), "tolerations": tolerations})
    assert [one.verdict for one in spread.replaceable(inventory(tolerant, nodes=four))] == [
        Verdict.PASSED
    ]
    admitted = pods(made, "node-0")
    admitted[0]["spec"]["tolerations"] = tolerations
    assert [
        one.verdict for one in spread.replaceable(inventory(made, nodes=four, pods=admitted))
    ] == [Verdict.PASSED]


def test_placement_counts_ready_pods_where_they_are() -> None:
    """Three on one node are a breach for nodes and zones; pods that are not ready do not count."""
    web, api = workload(), workload("api")
    together = [*pods(web, "node-0", "node-0", "node-0"), *pods(web, "node-1", ready=False)]
    found = inventory(web, api, pods=[*together, *pods(api, "node-1", "node-2")])
    seen = verdicts(spread.placement(found))
    assert seen == {
        "Deployment shop/web over nodes": Verdict.FAILED,
        "Deployment shop/web over zones": Verdict.FAILED,
        "Deployment shop/api over nodes": Verdict.PASSED,
        "Deployment shop/api over zones": Verdict.PASSED,
    }


def test_no_pod_anywhere_is_a_breach() -> None:
    """A workload whose pods are all Pending does not pass as spread."""
    seen = bad(spread.placement(inventory(workload())))
    assert len(seen) == 2
    assert "ready: none" in seen[0].seen
    assert len(bad(spread.losses(inventory(workload())))) == 2


def test_the_worst_loss_is_named() -> None:
    """Two of three on one node: its loss leaves one, too few for minAvailable 2, enough for a maxUnavailable."""
    web = workload()
    placed = pods(web, "node-0", "node-0", "node-1")
    strict = inventory(web, pods=placed, budgets=[budget(minAvailable=2)])
    first = bad(spread.losses(strict))[0]
    assert first.subject == "Deployment shop/web without node node-0"
    assert (first.code, "1 of 3" in first.seen) == ("below-min-available:node", True)
    assert not bad(spread.losses(inventory(web, pods=placed, budgets=[budget(maxUnavailable=1)])))


def test_pods_that_are_being_deleted_do_not_count() -> None:
    """A terminating pod carries no service any more."""
    web = workload()
    placed = pods(web, "node-0", "node-1")
    placed[0]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert spread.placed(inventory(web, pods=placed), web, HOSTNAME) == {"node-1": 1}


def test_a_cordoned_node_is_still_in_its_zone() -> None:
    """Two replicas in one zone stay that when one of their nodes takes no pods any more."""
    web, four = workload(replicas=2), nodes(4, zones=2)
    found = inventory(web, nodes=four[1:], resting=four[:1], pods=pods(web, "node-0", "node-2"))
    assert verdicts(spread.placement(found))["Deployment shop/web over zones"] is Verdict.FAILED
    assert [one.subject for one in bad(spread.losses(found))] == [
        "Deployment shop/web without zone zone-0"
    ]


def test_a_zone_that_is_down_is_still_a_zone() -> None:
    """While one of two zones takes no pods, all replicas are in the other one: that is a breach, not one zone less."""
    web, four = workload(replicas=2), nodes(4, zones=2)
    found = inventory(web, nodes=four[::2], resting=four[1::2], pods=pods(web, "node-0", "node-2"))
    assert verdicts(spread.placement(found))["Deployment shop/web over zones"] is Verdict.FAILED
    assert [one.subject for one in bad(spread.losses(found))] == [
        "Deployment shop/web without zone zone-0"
    ]


@pytest.mark.parametrize(
    ("places", "over", "without"),
    [
        # node-3 may be in zone-0
        (("node-0", "node-3"), Verdict.INCONCLUSIVE, Verdict.INCONCLUSIVE),
        (("node-0", "node-1", "node-3"), Verdict.PASSED, Verdict.PASSED),
        (("node-3", "node-3"), Verdict.INCONCLUSIVE, Verdict.INCONCLUSIVE),
    ],
)
def test_a_node_without_a_zone_is_no_zone_of_its_own(
    places: tuple[str, ...], over: Verdict, without: Verdict
) -> None:
    """Where the verdict hangs on a pod whose zone is unknown, the subject is open, which is no pass of the check."""
    web, four = workload(replicas=len(places)), nodes(4)
    del four[3]["metadata"]["labels"][ZONE]
    found = inventory(web, nodes=four, pods=pods(web, *places))
    for seen, verdict in (
        (list(spread.placement(found))[1], over),
        (list(spread.losses(found))[1], without),
    ):
        assert seen.verdict is verdict
        judge = Judge()
        judge.add([seen])
        assert judge.conclude()[0] is verdict


def test_a_later_toleration_does_not_keep_a_replica_on_a_lost_node() -> None:
    forever = {"operator": "Exists", "effect": "NoExecute"}
    subject = workload(pod={"tolerations": [forever | {"tolerationSeconds": 30}, forever]})

    results = spread.replaceable(inventory(subject))

    assert [result.verdict for result in results] == [Verdict.PASSED]
