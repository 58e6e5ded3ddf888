"""Spread constraints, anti-affinity, host ports, node selectors and volumes are judged together."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator

import pytest

from pytest_k8sha.checks.availability.workloads.disruptions import updates
from pytest_k8sha.checks.availability.workloads.pod_placement import replacements, spread
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.scheduler import search
from pytest_k8sha.models.scheduler.topology import Topology
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.unit.checks.availability.test_fixes import cluster, fixes, web
from tests.unit.checks.availability.test_placement import (
    BOTH,
    codes,
    database,
    having,
    node_pool,
    outcome,
)
from tests.unit.checks.availability.test_spread import MINE, OTHERS, anti, constraint
from tests.unit.workload_sample import bad, inventory, nodes, pods, workload

REVISION = "pod-template-hash"
HOST_PORT = {"containers": [{"name": "web", "ports": [{"containerPort": 80, "hostPort": 80}]}]}


def running(pod: Object, replicas: int, size: int = 6, *others: Workload) -> Inventory:
    """The replicas take the nodes in turn. Each other workload has one pod, on the last node."""
    subject = web(pod, replicas=replicas)
    result = cluster(subject, size=size)
    result.pods = pods(subject, *(f"node-{number % size}" for number in range(replicas)))
    for other in others:
        [one] = pods(other, f"node-{size - 1}")
        result.pods = [*result.pods, one | {"spec": other.pod | one["spec"]}]
    return result


@pytest.mark.parametrize(
    ("replicas", "expected"), [(3, "passed"), (5, "passed"), (6, "inconclusive"), (18, "failed")]
)
def test_constraints_over_nodes_and_zones_can_exclude_each_other(
    replicas: int, expected: str
) -> None:
    """The last node of a zone must take all its pods. With six replicas, only a second drain leaves one Pending."""
    assert outcome(replacements.replaceable(running(BOTH, replicas))) == expected


def test_the_remedy_for_a_conflict_keeps_the_constraint_over_zones() -> None:
    [failure] = bad(replacements.replaceable(running(BOTH, 18)))
    assert failure.code == "constraints-conflict:node"
    assert f"{failure.location.field}.whenUnsatisfiable: ScheduleAnyway" in failure.remedy
    relaxed = [constraint(HOSTNAME, whenUnsatisfiable="ScheduleAnyway"), constraint(ZONE)]
    assert failure.location.field.endswith("[0]")
    for rule in (replacements.replaceable, spread.spread_constraints):
        assert outcome(rule(running({"topologySpreadConstraints": relaxed}, 18))) == "passed"


@pytest.mark.parametrize(
    ("pod", "size", "expected"),
    [
        ({"topologySpreadConstraints": [constraint(ZONE, minDomains=2)]}, 1, "inconclusive"),
        ({"topologySpreadConstraints": [constraint(ZONE, minDomains=2)]}, 2, "passed"),
        (
            {
                "topologySpreadConstraints": [
                    constraint(ZONE, minDomains=2, matchLabelKeys=[REVISION])
                ]
            },
            1,
            "passed",
        ),
        (
            {
                "topologySpreadConstraints": [
                    constraint(HOSTNAME),
                    constraint(ZONE, matchLabelKeys=[REVISION]),
                ]
            },
            4,
            "inconclusive",
        ),
        ({"affinity": {"podAffinity": anti(HOSTNAME)["podAntiAffinity"]}}, 3, "inconclusive"),
    ],
)
def test_an_update_is_no_pass_if_the_scheduler_may_refuse_its_extra_pod(
    pod: Object, size: int, expected: str
) -> None:
    assert outcome(updates.rollout(running(pod, 1, size))) == expected


def test_an_update_is_no_pass_if_another_workload_has_its_host_port() -> None:
    assert outcome(updates.rollout(running(HOST_PORT, 1, 2))) == "passed"
    assert (
        outcome(updates.rollout(running(HOST_PORT, 1, 2, workload("other", pod=HOST_PORT))))
        == "inconclusive"
    )


@pytest.mark.parametrize(("limit", "expected"), [(4, Verdict.NOT_EVALUATED), (5, Verdict.PASSED)])
def test_an_update_that_stops_a_pod_first_is_no_pass_under_a_full_quota(
    limit: int, expected: Verdict
) -> None:
    metadata, status = (
        {"name": "pods", "namespace": "shop"},
        {"hard": {"pods": limit}, "used": {"pods": 4}},
    )
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "status": status}
    assert [finding.verdict for finding in updates.rollout(having(running({}, 4), quota))] == [
        expected
    ]


def test_an_autoscaler_can_resolve_a_conflict() -> None:
    assert outcome(replacements.replaceable(having(running(BOTH, 18), node_pool()))) == "passed"


@pytest.mark.parametrize(
    ("pod", "replicas", "size", "expected"),
    [
        ({"affinity": anti(HOSTNAME)}, 3, 6, []),
        ({"affinity": anti(HOSTNAME)}, 5, 6, ["no-spare-node:zone"]),
        (HOST_PORT, 3, 3, ["no-spare-node:node", "no-spare-node:zone"]),
        ({"topologySpreadConstraints": [constraint(ZONE)]}, 6, 7, []),
        ({"affinity": anti(HOSTNAME), "topologySpreadConstraints": [constraint(ZONE)]}, 6, 12, []),
    ],
)
def test_one_pod_for_each_node(pod: Object, replicas: int, size: int, expected: list[str]) -> None:
    """A zone takes several nodes with it, and a host port works like anti-affinity."""
    assert codes(replacements.replaceable(running(pod, replicas, size))) == expected


def test_anti_affinity_and_a_constraint_exclude_each_other() -> None:
    """Zones of four, four and one nodes: the small zone must get the next pod, and has no free node."""
    subject = running(
        {"affinity": anti(HOSTNAME), "topologySpreadConstraints": [constraint(ZONE)]}, 5, 12
    )
    subject.nodes = [
        node
        for node in subject.nodes
        if node["metadata"]["name"] not in {"node-5", "node-8", "node-11"}
    ]
    assert "constraints-conflict:zone" in codes(replacements.replaceable(subject))


def test_a_zonal_volume_and_a_constraint_over_nodes_exclude_each_other() -> None:
    """The other node of the zone has a replica, while nodes of other zones have none."""
    subject = database([0, 3, 1], pod={"topologySpreadConstraints": [constraint(HOSTNAME)]})
    assert codes(replacements.replaceable(subject)) == ["volumes-exceed-max-skew:node"]


@pytest.mark.parametrize(
    ("pod", "skipped"),
    [
        ({"nodeSelector": {ZONE: "zone-0"}}, "zones"),
        ({"nodeSelector": {HOSTNAME: "node-0"}}, "nodes"),
        ({"tolerations": [{"operator": "Exists"}]}, "nodes"),
    ],
)
def test_a_replica_that_cannot_leave_is_named(pod: Object, skipped: str) -> None:
    subject = web(pod, replicas=2)
    results = list(
        replacements.replaceable(
            inventory(subject, nodes=nodes(6), pods=pods(subject, "node-0", "node-0"))
        )
    )
    assert f"{subject} over {skipped}" in [
        r.subject for r in results if r.verdict is Verdict.NOT_EVALUATED
    ]
    assert any(result.is_passed for result in results) is (skipped == "zones")


@pytest.mark.parametrize(
    ("pod", "other"),
    [
        ({"affinity": anti(HOSTNAME, selector=OTHERS)}, {}),
        ({}, {"affinity": anti(HOSTNAME, selector=MINE)}),
        (HOST_PORT, HOST_PORT),
        ({"topologySpreadConstraints": [constraint(ZONE, labelSelector=OTHERS)]}, {}),
    ],
)
def test_a_rule_that_other_pods_decide_is_inconclusive(pod: Object, other: Object) -> None:
    assert outcome(replacements.replaceable(running(pod, 2, 9))) == "passed"
    assert (
        outcome(replacements.replaceable(running(pod, 2, 9, workload("x", pod=other))))
        == "inconclusive"
    )


def test_too_many_placements_are_no_pass(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(search, "MAX_WORK", 1)
    assert outcome(replacements.replaceable(running(BOTH, 3))) == "inconclusive"


@pytest.mark.parametrize(
    ("existing", "replicas", "required"),
    [
        ([], 3, {HOSTNAME, ZONE}),
        ([], 18, {ZONE}),
        ([constraint(HOSTNAME, nodeTaintsPolicy="Ignore")], 18, {HOSTNAME}),
    ],
)
def test_the_patch_spreads_the_pods_and_blocks_no_drain(
    existing: list[Object], replicas: int, required: set[str]
) -> None:
    """Both checks pass afterwards. The remedies ask for no other required constraint than the patch."""
    subject, judge = running({"topologySpreadConstraints": existing}, replicas), Judge()
    [fix] = {repr(fix): fix for fix in fixes(spread.check_constraints, subject)}.values()
    assert fix
    pod = fix.changes[0].body["spec"]["template"]["spec"]
    constraints = pod["topologySpreadConstraints"]
    assert {
        c["topologyKey"] for c in constraints if c["whenUnsatisfiable"] == "DoNotSchedule"
    } == required
    for failure in bad(spread.spread_constraints(subject)):
        key = ZONE if failure.code.endswith(":zone") else HOSTNAME
        assert ("whenUnsatisfiable: DoNotSchedule" in failure.remedy) is (key in required)
    for check in (spread.check_constraints, replacements.check_replaceable):
        check(running(pod, replicas), judge)
    assert judge.conclude()[0] is Verdict.PASSED


def results_of(
    zones: list[int], rules: list[tuple[str, int]], counts: list[int], up: list[int], pending: int
) -> Iterator[bool]:
    """Whether all pods get a node, for each sequence of choices. A maxSkew of 0 stands for anti-affinity."""

    def allows(node: int, key: str, skew: int) -> bool:
        domain = zones if key == ZONE else range(len(zones))
        totals: Counter[int] = Counter()
        for other in up:
            totals[domain[other]] += counts[other]
        return (
            totals[domain[node]] + 1 - min(totals.values()) <= skew
            if skew
            else not totals[domain[node]]
        )

    allowed = [node for node in up if pending and all(allows(node, *rule) for rule in rules)]
    if not allowed:
        yield not pending
    for node in allowed:
        yield from results_of(
            zones, rules, [n + (i == node) for i, n in enumerate(counts)], up, pending - 1
        )


@pytest.mark.parametrize("seed", range(150))
def test_the_search_agrees_with_trying_every_node(seed: int) -> None:
    """Leaving out interchangeable nodes changes no result."""
    rng = random.Random(seed)  # noqa: S311 - reproducible
    zones = [0, 1, *rng.choices(range(3), k=rng.randint(1, 6))]
    rules = rng.sample(
        [(HOSTNAME, rng.choice((0, 1, 1, 2))), (ZONE, rng.choice((1, 1, 2)))], rng.choice((1, 2, 2))
    )
    replicas = rng.randint(2, min(5, len(zones)))
    places = (
        rng.sample(range(len(zones)), replicas)
        if (HOSTNAME, 0) in rules
        else rng.choices(range(len(zones)), k=replicas)
    )
    constraints = [constraint(key, maxSkew=skew) for key, skew in rules if skew]
    subject = web(
        {
            "topologySpreadConstraints": constraints,
            "affinity": anti(HOSTNAME) if (HOSTNAME, 0) in rules else {},
        }
    )
    cluster_nodes, own = nodes(len(zones)), pods(subject, *(f"node-{place}" for place in places))
    for node, zone in zip(cluster_nodes, zones, strict=True):
        node["metadata"]["labels"][ZONE] = f"zone-{zone}"
    topology = Topology(inventory(subject, nodes=cluster_nodes, pods=own))
    obstacles = list(search.Scheduling(topology, subject, own, replicas).obstacles())
    for key, domains in ((HOSTNAME, list(range(len(zones)))), (ZONE, zones)):
        results = []
        for lost in set(domains):
            up = [node for node, domain in enumerate(domains) if domain != lost]
            counts = [places.count(node) for node in range(len(zones))]
            results.append(
                set(results_of(zones, rules, counts, up, sum(place not in up for place in places)))
            )
        found = [o for o in obstacles if o.key == key and o.event.startswith("while")]
        assert bool(found) is any(False in result for result in results)
        assert any(o.certain for o in found) is ({False} in results)
