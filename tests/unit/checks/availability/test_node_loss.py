"""The loss of a node: which pod tolerates it for how long, which node tells most, and when something happened."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks.availability.disruptions.lost_nodes import affected_by
from pytest_k8sha.checks.availability.disruptions.pod_rescheduling import incomplete_workloads
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.taints import UNREACHABLE
from pytest_k8sha.experiments.probes.cluster_health.failure_domains import choose, choose_zone
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import ClusterState, PodState
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from tests.unit.workload_sample import inventory, nodes, pods, workload

HERE = {"key": UNREACHABLE, "operator": "Exists", "effect": "NoExecute"}


def state_of(objects):
    states = {}
    for pod in objects.pods:
        name = pod["metadata"]["uid"] = pod["metadata"]["name"]
        states[name] = PodState.of(pod, {})
    return ClusterState(0.0, 0.0, states, {})


def watched(objects, lost):
    return affected_by(lost, objects.scalable, state_of(objects))


def test_the_node_with_most_workloads_is_chosen() -> None:
    """Its loss judges most workloads at once; many pods of one workload count once."""
    web, api = workload(), workload("api")
    found = inventory(
        web, api, pods=[*pods(web, "node-0", "node-0", "node-2"), *pods(api, "node-2")]
    )
    assert choose(found).name == "node-2"
    assert [str(one.workload) for one in watched(found, {"node-2"})] == [
        "Deployment shop/web",
        "Deployment shop/api",
    ]


def test_the_only_node_is_never_taken() -> None:
    """Nothing could be replaced then, and everything would be lost."""
    with pytest.raises(Inconclusive, match="needs another ready"):
        choose(inventory(nodes=nodes(1)))


def test_a_zone_goes_with_all_of_its_nodes() -> None:
    """The zone that carries most workloads is chosen, and the only one never."""
    web, api = workload(), workload("api")
    found = inventory(
        web, api, nodes=nodes(6), pods=[*pods(web, "node-0", "node-1"), *pods(api, "node-4")]
    )
    place = choose_zone(found)
    assert [str(one.workload) for one in watched(found, place.nodes)] == [
        "Deployment shop/web",
        "Deployment shop/api",
    ]
    assert place.nodes == {"node-1", "node-4"}
    with pytest.raises(Inconclusive, match="needs another ready"):
        choose_zone(inventory(nodes=nodes(1)))


def test_a_pod_that_tolerates_the_loss_too_long_is_not_replaced_in_time() -> None:
    """A pod that tolerates the loss for longer than the goal allows, or for ever, cannot be replaced in time."""
    web = workload()
    for tolerations, stays in [([{**HERE, "tolerationSeconds": 300}], False), ([HERE], True)]:
        [pod] = pods(web, "node-0")
        pod["spec"]["tolerations"] = tolerations
        [one] = watched(inventory(web, pods=[pod]), {"node-0"})
        assert one.tolerates_loss(420.0) is stays
        assert one.tolerates_loss(60.0)


def test_a_moment_lies_between_two_looks() -> None:
    """The error bar runs from the last look that said no to the first that said yes, and stays."""
    moment = ObservedTransition()
    moment.look(so=False, asked=1.0, answered=1.1)
    assert "not within 1.0 s" in str(moment)
    moment.look(so=True, asked=1.5, answered=1.6)
    moment.look(so=False, asked=9.0, answered=9.1)
    assert (moment.lo, moment.hi) == (1.0, 1.6)
    assert str(moment) == "after 1.0 to 1.6 s"


def test_what_was_not_whole_before_is_not_judged() -> None:
    """A workload that lacks a pod before the loss is told with what it had; one that is whole, or elsewhere, is not."""
    web, api, far = workload(), workload("api"), workload("far")
    here = [
        *pods(web, "node-0", "node-1", "node-2"),
        *pods(api, "node-0", "node-1"),
        *pods(far, "node-1"),
    ]
    found = inventory(web, api, far, pods=here)
    assert incomplete_workloads(found.scalable, {"node-0"}, state_of(found)) == {
        "Deployment shop/api": "2 of 3 pods were ready"
    }
