"""The node filters that all placement rules share, and the arguments in which the rules differ."""

from __future__ import annotations

import random

import pytest

from pytest_k8sha.core.kubernetes import node_affinity, taints
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.nodes.node_lifecycle import is_temporary
from pytest_k8sha.models.scheduler import volumes
from pytest_k8sha.models.scheduler.node_filters import NodeFilters
from tests.unit.workload_sample import inventory, nodes, workload

REGION = "topology.kubernetes.io/region"
OLD_ZONE = "failure-domain.beta.kubernetes.io/zone"


def tainted(node, key):
    return node | {"spec": {"taints": [{"key": key, "effect": "NoSchedule"}]}}


@pytest.mark.parametrize(
    ("only_schedulable", "ignored_taints", "expected"),
    [
        (True, None, {"node-0"}),
        (True, is_temporary, {"node-0", "node-1"}),
        (False, is_temporary, {"node-0", "node-1", "node-3"}),
    ],
)
def test_the_arguments_decide_which_states_of_a_node_count(
    only_schedulable, ignored_taints, expected
):
    """A taint that reserves a node excludes it for every rule."""
    healthy, under_pressure, reserved, cordoned = nodes(4)
    filters = NodeFilters(
        [
            healthy,
            tainted(under_pressure, "node.kubernetes.io/disk-pressure"),
            tainted(reserved, "dedicated"),
        ],
        [tainted(cordoned, "node.kubernetes.io/unschedulable")],
    )
    feasible = filters.feasible(
        {}, only_schedulable=only_schedulable, ignored_taints=ignored_taints
    )
    assert feasible == expected


@pytest.mark.parametrize(("zone_labels", "count"), [(True, 2), (False, 3)])
def test_the_zone_labels_of_a_volume_count_only_on_request(zone_labels, count):
    volume = {"metadata": {"labels": {ZONE: "zone-0__zone-1"}}, "spec": {}}
    affinity = volumes.affinity_of(volume, zone_labels=zone_labels)
    assert len(NodeFilters(nodes(), []).feasible({}, [affinity], only_schedulable=True)) == count


@pytest.mark.parametrize("seed", range(20))
def test_the_index_of_labels_finds_the_same_nodes_as_trying_each(seed):
    rng = random.Random(seed)  # noqa: S311 - reproducible

    def term():
        operator = rng.choice(["In", "In", "NotIn"])
        zones = rng.sample(["zone-0", "zone-1", "zone-9"], 2)
        name = f"node-{rng.randrange(8)}"
        by_zone = {"matchExpressions": [{"key": ZONE, "operator": operator, "values": zones}]}
        by_name = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [name]}]}
        return rng.choice([by_zone, by_name, by_zone | by_name, {}])

    spec = node_affinity.requiring({"nodeSelectorTerms": [term(), term()]})
    spec["nodeSelector"] = rng.choice([{}, {ZONE: "zone-1"}])
    expected = {node["metadata"]["name"] for node in nodes(6) if node_affinity.matches(spec, node)}
    assert NodeFilters(nodes(6), []).selected(spec) == expected


def test_an_inventory_forgets_the_results_when_its_nodes_are_replaced():
    web = workload()
    cluster = inventory(web)
    assert len(cluster.room(web, HOSTNAME)) == 3

    cluster.nodes = nodes(5)
    assert len(cluster.room(web, HOSTNAME)) == 5


@pytest.mark.parametrize(
    ("of_volume", "of_node", "expected"),
    [
        ({ZONE: "a"}, {ZONE: "b"}, False),
        ({ZONE: "a"}, {}, True),
        ({ZONE: "a"}, {REGION: "eu"}, False),
        ({ZONE: "a"}, {OLD_ZONE: "a"}, False),
        ({OLD_ZONE: "a"}, {ZONE: "a"}, True),
        ({OLD_ZONE: "a"}, {OLD_ZONE: "a"}, True),
        ({REGION: "eu"}, {REGION: "us"}, False),
    ],
)
def test_the_labels_of_a_volume_select_nodes_as_in_the_scheduler(of_volume, of_node, expected):
    node = {"metadata": {"name": "n", "labels": of_node}}
    affinity = volumes.affinity_of({"metadata": {"labels": of_volume}}, [node])

    assert node_affinity.matches(affinity, node) is expected


@pytest.mark.parametrize(
    ("operator", "tolerated"), [("Gt", {"1000"}), ("Lt", {"95", "0"}), ("Equal", {"900"})]
)
def test_a_toleration_can_compare_integers(operator, tolerated):
    toleration = {"key": "sla", "operator": operator, "value": "900"}
    values = ["1000", "900", "95", "0", "0950", "9.5", "high", "", str(2**63)]

    assert {
        v for v in values if taints.tolerates(toleration, {"key": "sla", "value": v})
    } == tolerated
