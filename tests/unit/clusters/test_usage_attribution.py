"""The series of other clusters are noticed, and those of nodes that were just deleted are no alarm."""

from datetime import timedelta

import pytest

from pytest_k8sha.clusters.usage import attribution, model
from pytest_k8sha.clusters.usage.model import Peaks
from pytest_k8sha.core import clock


def node(name, address):
    created = clock.wall() - timedelta(hours=30)
    metadata = {
        "name": name,
        "labels": {"example.com/pool": "web"},
        "creationTimestamp": created.isoformat(),
    }
    return {
        "metadata": metadata,
        "status": {"addresses": [{"type": "InternalIP", "address": address}]},
    }


def is_refused(*targets):
    nodes = [node("a", "10.0.0.1"), node("b", "10.0.0.2")]
    return attribution.of_cluster(Peaks(unavailable="", targets=targets), nodes).has_failed


@pytest.mark.parametrize(
    "target",
    [
        {"node": "a"},
        {"instance": "a"},
        {"instance": "10.0.0.1:10250"},
        {"instance": "proxy:443", "host": "a"},
    ],
)
def test_any_label_can_name_the_node(target):
    assert not is_refused(target)


def test_the_same_address_under_another_name_is_another_node():
    assert is_refused({"node": "x", "instance": "10.0.0.1:10250"})


@pytest.mark.parametrize(("label", "expected"), [("example_com_pool", False), ("site", True)])
def test_one_unknown_node_counts_only_with_an_external_label_of_its_own(label, expected):
    own = [{"node": name, label: "web"} for name in "ab"]
    assert is_refused(*own, {"node": "x", label: "batch"}) is expected


def test_as_many_unknown_nodes_as_own_ones_count_without_a_label():
    assert is_refused(*({"node": name} for name in "abxy"))


@pytest.mark.parametrize(("name", "kept"), [("ip-10-0-0-1.ec2.internal", (1,)), ("db", (1, 2, 3))])
def test_a_name_that_comes_from_an_address_does_not_inherit_peaks(name, kept):
    peaks = Peaks({model.NODE_CPU: {name: (1, 2, 3)}}, 3, "")
    new = node(name, "10.0.0.1")

    assert attribution.of_cluster(peaks, [new]).of_node(model.NODE_CPU, new) == kept
