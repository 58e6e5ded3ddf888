"""Placement beyond the constraints themselves: selectors, volumes and node autoscalers."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from importlib import import_module
from typing import Any

import pytest

from ci.generators import systems
from pytest_k8sha.checks.availability.workloads.pod_placement import replacements, spread
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.nodes import node_autoscalers, node_lifecycle
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.systems.cluster_autoscaler import node_autoscalers as cluster_autoscaler
from pytest_k8sha.systems.karpenter import launches
from pytest_k8sha.systems.karpenter import node_autoscalers as karpenter
from tests.unit.checks.availability.test_spread import MINE, anti, constraint
from tests.unit.workload_sample import bad, budget, inventory, nodes, pods, service, thing, workload

BOTH = {"topologySpreadConstraints": [constraint(HOSTNAME), constraint(ZONE)]}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def having(subject: Inventory, *objects: Object, forbidden: str = "") -> Inventory:
    def listed(_: str, kind: str) -> list[Object]:
        if kind == forbidden:
            raise ApiError(403, method="GET", path=kind)
        return [obj for obj in objects if obj["kind"] == kind]

    subject.objects = listed
    return subject


def requirement(key: str, *values: str, operator: str = "In") -> Object:
    return {"key": key, "operator": operator, "values": list(values)}


def node_terms(*requirements: Object) -> Object:
    return {"nodeSelectorTerms": [{"matchExpressions": [one]} for one in requirements]}


def codes(results: Any) -> list[str]:
    return [result.code for result in bad(results)]


def outcome(results: Any) -> str:
    """The verdict of a check with these results."""
    listed: list[Finding] = list(results)
    return (
        "failed"
        if bad(listed)
        else "inconclusive"
        if any(result.is_inconclusive for result in listed)
        else "passed"
    )


@pytest.mark.parametrize("cluster_nodes", [nodes(6), []], ids=["cluster", "linter"])
@pytest.mark.parametrize(
    ("pod", "expected"),
    [
        ({"nodeSelector": {ZONE: "zone-1"}}, ["node-selector:zone"]),
        (
            {"affinity": {"nodeAffinity": {REQUIRED: node_terms(requirement(ZONE, "zone-1"))}}},
            ["node-selector:zone"],
        ),
        (
            {
                "affinity": {
                    "nodeAffinity": {REQUIRED: node_terms(requirement(ZONE, "zone-1", "zone-2"))}
                }
            },
            [],
        ),
        (
            {
                "affinity": {
                    "nodeAffinity": {
                        REQUIRED: node_terms(
                            requirement(ZONE, "zone-1"), requirement(ZONE, "zone-2")
                        )
                    }
                }
            },
            [],
        ),
        ({"nodeSelector": {HOSTNAME: "node-1"}}, ["node-selector:node", "node-selector:zone"]),
        ({"nodeName": "node-1"}, ["node-name:node", "node-name:zone"]),
        (
            {
                "affinity": {
                    "podAffinity": {REQUIRED: [{"topologyKey": ZONE, "labelSelector": MINE}]}
                }
            },
            ["pod-affinity:zone"],
        ),
    ],
)
def test_a_selector_can_defeat_a_constraint(
    pod: Object, expected: list[str], cluster_nodes: list[Object]
) -> None:
    """A manifest that allows one zone or node fails AVL-SPR-001, with and without a cluster."""
    assert (
        codes(spread.spread_constraints(inventory(workload(pod=BOTH | pod), nodes=cluster_nodes)))
        == expected
    )


def test_a_node_pool_in_one_zone_defeats_a_constraint() -> None:
    """The selector names no zone, but its nodes share one. The remedies name it, and ask for no further constraint."""
    six = nodes(6)
    for node in six[::3]:
        node["metadata"]["labels"]["pool"] = "fast"
    web = workload(pod=BOTH | {"nodeSelector": {"pool": "fast"}})
    subject = inventory(
        web, nodes=six, pods=pods(web, "node-0", "node-3", "node-0"), services=[service()]
    )
    for rule in (spread.spread_constraints, spread.placement, spread.losses):
        [failure] = bad(rule(subject))
        assert failure.code.endswith(":zone")
        assert "nodeSelector pool=fast" in failure.remedy
        assert "topologyKey" not in failure.remedy
        assert "spec.replicas" not in failure.remedy


def test_a_zone_label_of_a_provider_spreads_over_zones() -> None:
    """Another label with the same zones is as good as the standard one."""
    three = nodes()
    for node in three:
        node["metadata"]["labels"]["topology.example.com/zone"] = node["metadata"]["labels"][
            ZONE
        ].upper()
    web = workload(
        pod={
            "topologySpreadConstraints": [
                constraint(HOSTNAME),
                constraint("topology.example.com/zone"),
            ]
        }
    )
    assert codes(spread.spread_constraints(inventory(web, nodes=three))) == []


@pytest.mark.parametrize(
    ("key", "cluster_nodes", "fails"),
    [
        ("rack", nodes(), True),
        ("rack", [], False),
        ("topology.kubernetes.io/hostname", [], True),
        (ZONE, [], False),
    ],
)
def test_a_topology_key_that_no_node_has(
    key: str, cluster_nodes: list[Object], fails: bool
) -> None:
    """Every pod stays Pending. Without a cluster only a misspelt standard label is certain."""
    subject = inventory(
        workload(pod={"topologySpreadConstraints": [constraint(key)]}), nodes=cluster_nodes
    )
    assert codes(replacements.replaceable(subject)) == [f"unknown-topology-key:{key}"] * fails


def test_a_selector_that_counts_another_workload() -> None:
    """It does not keep the own replicas apart, unless matchLabelKeys narrows it or both serve one Service."""

    def results(services: list[Object], **more: Any) -> list[str]:
        constraints = [
            constraint(key, labelSelector={"matchLabels": {"chart": "shop"}}, **more)
            for key in (HOSTNAME, ZONE)
        ]
        web = workload(
            labels={"app": "web", "chart": "shop"}, pod={"topologySpreadConstraints": constraints}
        )
        cache = workload("cache", replicas=1, labels={"app": "cache", "chart": "shop"})
        return codes(spread.spread_constraints(inventory(web, cache, services=services)))

    assert results([service()]) == [
        "spread-selector-too-broad:node",
        "spread-selector-too-broad:zone",
    ]
    assert (
        results([], matchLabelKeys=["pod-template-hash"])
        == results([], matchLabelKeys=["app"])
        == []
    )
    assert results([thing("Service", selector={"chart": "shop"})]) == []


@pytest.mark.parametrize(
    ("replicas", "zones", "more", "fails"),
    [
        (2, 2, {}, True),
        (3, 2, {"maxSkew": 2}, True),
        (2, 3, {}, False),
        (3, 2, {}, False),
        (2, 2, {"matchLabelKeys": ["pod-template-hash"]}, False),
    ],
)
def test_old_pods_can_hide_a_skew(replicas: int, zones: int, more: Object, fails: bool) -> None:
    """Only where the surge of a rolling update is enough to put all new pods into one zone."""
    web = workload(
        replicas=replicas,
        pod={"topologySpreadConstraints": [constraint(HOSTNAME), constraint(ZONE, **more)]},
    )
    results = spread.spread_constraints(inventory(web, nodes=nodes(6, zones)))
    assert codes(results) == ["spread-counts-old-pods:zone"] * fails


def test_ignored_node_affinity_counts_excluded_zones() -> None:
    """The excluded zone stays empty, so each other one accepts a single pod."""
    two_zones = {"nodeAffinity": {REQUIRED: node_terms(requirement(ZONE, "zone-0", "zone-1"))}}
    pod = {
        "affinity": two_zones,
        "topologySpreadConstraints": [constraint(ZONE, nodeAffinityPolicy="Ignore")],
    }
    assert codes(replacements.replaceable(inventory(workload(pod=pod)))) == [
        "node-affinity-ignored:zone"
    ]


def test_a_single_worker_is_left_to_the_replica_check() -> None:
    """With a Service, the same workload fails AVL-PLC-002."""
    web = workload(replicas=1)
    assert codes(spread.losses(inventory(web, pods=pods(web, "node-0")))) == []
    assert (
        len(codes(spread.losses(inventory(web, pods=pods(web, "node-0"), services=[service()]))))
        == 2
    )


def test_a_budget_of_two_workloads_is_met_by_both() -> None:
    """minAvailable 4 of six pods does not require four pods of each workload."""
    web, canary = workload(), workload("canary", labels={"app": "web"})
    running = [pod for one in (web, canary) for pod in pods(one, "node-0", "node-1", "node-2")]
    assert (
        codes(spread.losses(inventory(web, canary, pods=running, budgets=[budget(minAvailable=4)])))
        == []
    )
    assert (
        len(
            codes(
                spread.losses(
                    inventory(web, canary, pods=running, budgets=[budget(minAvailable=5)])
                )
            )
        )
        == 4
    )


def test_the_pods_of_an_operator_are_judged() -> None:
    """Three instances on one node fail. Their own claims are not shared, and the remedy names the operator's field."""
    claim = {"volumes": [{"persistentVolumeClaim": {"claimName": "db-1"}}]}
    resource = {
        "apiVersion": "postgresql.cnpg.io/v1",
        "kind": "Cluster",
        "metadata": workload("db").obj["metadata"],
    }
    db = Workload(resource, {"metadata": {"labels": {"app": "db"}}, "spec": claim}, count=3)
    subject = inventory(db, pods=pods(db, "node-0", "node-0", "node-0"))
    having(subject, thing("PersistentVolumeClaim", "db-1", accessModes=["ReadWriteOnce"]))
    assert codes(spread.placement(subject)) == [
        "replicas-colocated:node",
        "replicas-colocated:zone",
    ]
    remedy = bad(spread.placement(subject))[0].remedy
    assert "spec.topologySpreadConstraints" in remedy
    assert "db-1" not in remedy


# --- volumes ---------------------------------------------------------------------------------------------------------


def database(
    places: list[int], key: str = ZONE, pod: Object = BOTH, *, labeled: bool = False, **more: Any
) -> Inventory:
    """A StatefulSet on these of six nodes, each pod with a volume for its node's value of ``key``."""
    six, db = nodes(6), workload(kind="StatefulSet", replicas=len(places), pod=pod)
    running, objects = pods(db, *(f"node-{place}" for place in places)), []
    for index, (place, one) in enumerate(zip(places, running, strict=True)):
        one["spec"]["volumes"] = [{"persistentVolumeClaim": {"claimName": f"data-{index}"}}]
        value = six[place]["metadata"]["labels"][key]
        volume: Object = {
            "kind": "PersistentVolume",
            "metadata": {"name": f"disk-{index}"},
            "spec": {},
        }
        if labeled:
            volume["metadata"]["labels"] = {key: value}
        else:
            volume["spec"]["nodeAffinity"] = {"required": node_terms(requirement(key, value))}
        objects += [
            volume,
            thing("PersistentVolumeClaim", f"data-{index}", volumeName=f"disk-{index}"),
        ]
    return having(inventory(db, nodes=six, pods=running), *objects, **more)


@pytest.mark.parametrize(("key", "labeled"), [(ZONE, False), (ZONE, True), (HOSTNAME, False)])
def test_replicated_volumes_are_named_and_do_not_fail(key: str, labeled: bool) -> None:
    """Zonal volumes allow another node and local volumes do not; neither allows another zone."""
    results = list(replacements.replaceable(database([0, 1, 2], key, labeled=labeled)))
    assert [result.verdict for result in results] == [
        Verdict.PASSED if key == ZONE else Verdict.NOT_EVALUATED,
        Verdict.NOT_EVALUATED,
    ]
    assert all(f"disk-{index}" in results[1].seen for index in range(3))


def test_anti_affinity_over_zones_is_fair_to_zonal_volumes() -> None:
    """A fourth zone would not help a pod that cannot leave its own."""
    assert codes(replacements.replaceable(database([0, 1, 2], pod={"affinity": anti(ZONE)}))) == []


def test_all_volumes_in_one_zone() -> None:
    """That fails, and each remedy moves a volume before it asks for a constraint, which would leave pods Pending."""
    subject = database([0, 3], pod={})
    assert codes(replacements.replaceable(subject)) == ["volumes-in-one-domain:zone"]
    for rule in (spread.spread_constraints, spread.placement, spread.losses):
        remedy = bad(rule(subject))[-1].remedy
        assert remedy.index("disk-0") < remedy.index("topologyKey")


@pytest.mark.parametrize(("places", "repeats"), [([0, 3], False), ([0, 3, 0], True)])
def test_enough_volumes_move_before_a_spread_is_required(places: list[int], repeats: bool) -> None:
    """With two volumes in one zone and none in the third, the constraint would leave a pod Pending."""
    remedy = bad(spread.placement(database(places, pod={})))[-1].remedy

    before_constraint, _ = remedy.split("whenUnsatisfiable: DoNotSchedule")
    assert ("evenly over all zones" in before_constraint) is repeats


def test_a_restart_is_not_advised_to_move_pods_away_from_their_volumes() -> None:
    subject = database([0, 3, 1], pod={})
    subject.budgets = [budget(app=subject.workloads[0].name, minAvailable=2)]

    [failure] = bad(spread.losses(subject))

    assert "restart" not in failure.remedy
    assert failure.remedy.index("backup") < failure.remedy.index("new volume")


@pytest.mark.parametrize(("zones", "key"), [(1, HOSTNAME), (3, ZONE)])
def test_one_constraint_moves_replicas_off_their_node_and_zone(zones: int, key: str) -> None:
    web = workload(replicas=2)
    subject = inventory(web, nodes=nodes(6, zones), pods=pods(web, "node-0", "node-0"))

    [remedy] = {failure.remedy for failure in bad(spread.placement(subject))}

    assert f"topologyKey: {key}," in remedy


@pytest.mark.parametrize("zones", [1, 3])
def test_pods_that_leave_a_shared_node_also_leave_its_zone(zones: int) -> None:
    both = [workload(name, replicas=2) for name in ("web", "api")]
    running = [pod for each in both for pod in pods(each, "node-0", "node-0")]
    subject = inventory(*both, nodes=nodes(6, zones), pods=running)

    [remedy] = {each.caused_by.remedy for each in spread.placement(subject) if each.caused_by}

    assert ("same zone" in remedy) is (zones > 1)


@pytest.mark.parametrize(
    ("nodes_in_zone", "needs_node", "mode"),
    [(1, True, "ScheduleAnyway"), (2, False, "ScheduleAnyway"), (3, False, "DoNotSchedule")],
)
def test_a_spread_over_nodes_is_required_only_if_the_zone_of_the_volume_has_a_spare_node(
    nodes_in_zone: int, needs_node: bool, mode: str
) -> None:
    """Two replicas share a zonal volume, so the nodes of the other zones cannot take one."""
    mounted = [{"name": "data", "persistentVolumeClaim": {"claimName": "files"}}]
    web = workload(replicas=2, pod={"volumes": mounted})
    running = pods(web, "node-0", "node-0")
    for pod in running:
        pod["spec"]["volumes"] = mounted

    affinity = {"required": node_terms(requirement(ZONE, "zone-0"))}
    volume = {"kind": "PersistentVolume", "metadata": {"name": "disk"}}
    volume["spec"] = {"nodeAffinity": affinity}
    claim = thing(
        "PersistentVolumeClaim", "files", volumeName="disk", accessModes=["ReadWriteMany"]
    )
    subject = having(inventory(web, nodes=nodes(3 * nodes_in_zone), pods=running), volume, claim)

    over_nodes, _ = bad(spread.spread_constraints(subject))

    assert f"whenUnsatisfiable: {mode}" in over_nodes.remedy
    assert ("PersistentVolume disk" in over_nodes.remedy) is needs_node


def test_volumes_that_violate_the_constraint() -> None:
    """Two volumes in one zone and none in the third: a recreated pod may not return to its volume."""
    assert codes(replacements.replaceable(database([0, 3, 1]))) == ["volumes-exceed-max-skew:zone"]


def test_a_volume_that_no_node_can_mount() -> None:
    """Its zone has lost its nodes."""
    subject = database([0, 1, 2])
    subject.nodes = [node for node in subject.nodes if node["metadata"]["labels"][ZONE] != "zone-2"]
    assert codes(replacements.replaceable(subject)) == ["volume-node-affinity-conflict:node"]


def test_forbidden_volumes_are_no_pass() -> None:
    """Without the volumes it is unknown where a replacement can run."""
    assert (
        outcome(replacements.replaceable(database([0, 1, 2], forbidden="PersistentVolume")))
        == "inconclusive"
    )


@pytest.mark.parametrize(("mode", "failures"), [("ReadWriteOnce", 2), ("ReadWriteMany", 0)])
def test_a_claim_that_all_replicas_share(mode: str, failures: int) -> None:
    """A ReadWriteOnce claim keeps them on one node."""
    web = workload(
        pod=BOTH | {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "files"}}]}
    )
    subject = having(inventory(web), thing("PersistentVolumeClaim", "files", accessModes=[mode]))
    assert (
        codes(spread.spread_constraints(subject))
        == ["shared-claim:node", "shared-claim:zone"][:failures]
    )


# --- node autoscalers ------------------------------------------------------------------------------------------------


def node_pool(status: Object | None = None, spec: Object | None = None, **template: Any) -> Object:
    body = {"template": {"spec": template}, **(spec or {})}
    return {
        "kind": "NodePool",
        "metadata": {"name": "default"},
        "spec": body,
        "status": status or {},
    }


def one_per_node(**pod: Any) -> Workload:
    return workload(pod={"affinity": anti(HOSTNAME), **pod})


DEDICATED = {"key": "dedicated", "effect": "NoSchedule"}
ARM = {"nodeSelector": {"kubernetes.io/arch": "arm64"}}


@pytest.mark.parametrize(
    ("pool", "pod", "expected"),
    [
        (node_pool(), {}, "passed"),
        (node_pool(), ARM, "passed"),
        (node_pool(requirements=[requirement("kubernetes.io/arch", "amd64")]), ARM, "failed"),
        (
            node_pool(requirements=[requirement("kubernetes.io/arch", "arm64", operator="NotIn")]),
            ARM,
            "failed",
        ),
        (node_pool(), {"nodeSelector": {"team": "a"}}, "failed"),
        (
            node_pool(requirements=[requirement("team", operator="Exists")]),
            {"nodeSelector": {"team": "a"}},
            "passed",
        ),
        (
            node_pool(requirements=[requirement("cores", "4", operator="Gte")]),
            {"nodeSelector": {"cores": "4"}},
            "passed",
        ),
        (node_pool(), {"nodeSelector": {karpenter.NODE_POOL: "other"}}, "failed"),
        (node_pool(taints=[DEDICATED]), {}, "failed"),
        (node_pool(taints=[DEDICATED]), {"tolerations": [DEDICATED]}, "passed"),
        (node_pool(startupTaints=[DEDICATED]), {}, "passed"),
        (node_pool({"resources": {"cpu": "12"}}, {"limits": {"cpu": 12}}), {}, "failed"),
        (
            node_pool({"resources": {"cpu": "12"}}, {"limits": {"cpu": 100, "example.com/gpu": 0}}),
            {},
            "passed",
        ),
        (node_pool({"conditions": [{"type": "Ready", "status": "False"}]}), {}, "failed"),
        (node_pool(spec={"replicas": 3}), {}, "failed"),
    ],
)
def test_karpenter_adds_the_missing_node(pool: Object, pod: Object, expected: str) -> None:
    """Three replicas on three nodes have room for a fourth pod only if a NodePool would create a node for it."""
    assert (
        outcome(replacements.replaceable(having(inventory(one_per_node(**pod)), pool))) == expected
    )


@pytest.mark.parametrize(
    ("zones", "expected"), [((), "failed"), (("zone-0",), "failed"), (("zone-9",), "passed")]
)
def test_karpenter_adds_only_the_zones_of_its_pool(zones: tuple[str, ...], expected: str) -> None:
    """More nodes are not more zones."""
    pool = node_pool(requirements=[requirement(ZONE, *zones)] if zones else [])
    assert (
        outcome(
            replacements.replaceable(
                having(inventory(workload(pod={"affinity": anti(ZONE)})), pool)
            )
        )
        == expected
    )


def test_an_autoscaler_needs_a_pending_pod() -> None:
    """With one matching node a constraint is always met, so no node is added; minDomains changes that."""
    three = nodes(zones=1)
    three[0]["metadata"]["labels"] |= ARM["nodeSelector"]
    for min_domains, expected in ((1, ["node-selector:node"]), (2, [])):
        web = workload(
            pod=ARM | {"topologySpreadConstraints": [constraint(HOSTNAME, minDomains=min_domains)]}
        )
        assert (
            codes(spread.spread_constraints(having(inventory(web, nodes=three), node_pool())))
            == expected
        )


@pytest.mark.parametrize("existing", [[], [constraint(HOSTNAME)]], ids=["new", "existing"])
def test_the_remedy_for_a_pool_of_one_node_is_one_constraint_with_min_domains(
    existing: list[Object],
) -> None:
    three = nodes(zones=1)
    three[0]["metadata"]["labels"] |= ARM["nodeSelector"]
    web = workload(pod=ARM | {"topologySpreadConstraints": existing})

    findings = spread.spread_constraints(having(inventory(web, nodes=three), node_pool()))

    (remedy,) = [finding.remedy for finding in findings if finding.is_failed]
    (step,) = remedy.split("; then ")
    assert "minDomains: 2" in step
    assert ("whenUnsatisfiable: DoNotSchedule" in step) == (not existing)


@pytest.mark.parametrize(
    "group",
    [
        "cloudProviderTarget={} (minSize=0, maxSize={}))\n",
        "    cloudProviderTarget: {}\n    minSize: 0\n    maxSize: {}\n",
    ],
    ids=["text", "YAML"],
)
@pytest.mark.parametrize(
    ("sizes", "expected"),
    [([(3, 5)], "passed"), ([(3, 3)], "failed"), ([(3, 3), (0, 5)], "inconclusive")],
)
def test_cluster_autoscaler_adds_the_missing_node(
    group: str, sizes: list[tuple[int, int]], expected: str
) -> None:
    """An empty node group may have taints that the status does not show."""
    status = thing("ConfigMap", cluster_autoscaler.STATUS) | {
        "data": {"status": "".join(group.format(*s) for s in sizes)}
    }
    assert outcome(replacements.replaceable(having(inventory(one_per_node()), status))) == expected


def test_forbidden_node_pools_are_neither_pass_nor_failure() -> None:
    """Only a workload that needs another node is affected."""
    assert (
        outcome(replacements.replaceable(having(inventory(one_per_node()), forbidden="NodePool")))
        == "inconclusive"
    )
    assert (
        outcome(
            replacements.replaceable(having(inventory(workload(pod=BOTH)), forbidden="NodePool"))
        )
        == "passed"
    )


@pytest.mark.parametrize(
    ("pool", "expected"),
    [
        (node_pool(), [Verdict.FAILED]),
        (node_pool(terminationGracePeriod="1h"), [Verdict.NOT_EVALUATED]),
        (
            node_pool(
                spec={"disruption": {"budgets": [{"nodes": "0"}]}}, terminationGracePeriod="1h"
            ),
            [Verdict.NOT_EVALUATED, Verdict.NOT_EVALUATED],
        ),
    ],
)
def test_do_not_disrupt_blocks_the_drain_of_karpenter(
    pool: Object, expected: list[Verdict]
) -> None:
    """It fails without a terminationGracePeriod, and is named with one. A disruption budget of 0 is named too."""
    web, three = workload(), nodes()
    three[0]["metadata"]["labels"][karpenter.NODE_POOL] = "default"
    running = pods(web, "node-0")
    running[0]["metadata"]["annotations"] = {karpenter.DO_NOT_DISRUPT: "true"}
    subject = having(inventory(web, nodes=three, pods=running), pool)
    assert [result.verdict for result in node_autoscalers.disruption_blockers(subject)] == expected


@pytest.mark.parametrize(
    ("created", "changed", "ready", "taint", "excused"),
    [
        (60, 60, "False", "", True),
        (3600, 3600, "False", "", False),
        (600, 60, "False", "", False),
        (60, 40, "Unknown", "", False),
        (9000, 60, "Unknown", karpenter.DISRUPTED, True),
        (9000, 60, "Unknown", cluster_autoscaler.TO_BE_DELETED, True),
        (9000, 3600, "Unknown", karpenter.DISRUPTED, False),
    ],
)
def test_a_node_in_transition(
    created: int, changed: int, ready: str, taint: str, excused: bool
) -> None:
    """A node may join or be removed for a limited time; one that was ready and failed is not excused."""

    def ago(seconds: int) -> str:
        return (datetime.now(UTC) - timedelta(seconds=seconds)).isoformat()

    node = {
        "metadata": {"creationTimestamp": ago(created)},
        "spec": {"taints": [{"key": taint}]},
        "status": {
            "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": ago(changed)}]
        },
    }
    assert bool(node_lifecycle.transition(node)) is excused


@pytest.mark.parametrize("module", [karpenter, cluster_autoscaler])
def test_the_documented_names_are_those_in_use(module: Any) -> None:
    """Each label, taint and annotation in assumptions.yaml is a constant of the module or its package."""
    system = systems.load(module.__name__.split(".")[-2].replace("_", "-"))
    constants = vars(import_module(module.__package__)) | vars(launches) | vars(module)
    for name in system.assumed.keys() - {"limits"}:
        assert constants[name.upper()] == system[name]
