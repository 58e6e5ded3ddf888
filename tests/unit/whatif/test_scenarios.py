"""Node selectors choose the intended nodes, and a mistake never chooses none."""

import pytest

from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.whatif import scenarios

LABELS = {
    "n-10": {ZONE: "a", "karpenter.sh/nodepool": "blue"},
    "n-9": {ZONE: "b", "pool": "blue"},
    "n-1": {ZONE: "a", "disk": "ssd"},
}
NODES = [{"metadata": {"name": name, "labels": labels}} for name, labels in LABELS.items()]
SNAPSHOT = ClusterSnapshot("source", "v1.34.3", "", {"nodes": NODES})


@pytest.mark.parametrize(
    ("selector", "nodes"),
    [
        ("zone=a", ("n-1", "n-10")),
        ("pool=blue", ("n-9", "n-10")),
        ("pool=blue, zone=a", ("n-10",)),
        ("node=n-1+n-9", ("n-1", "n-9")),
        ("disk=ssd", ("n-1",)),
    ],
)
def test_a_selector_chooses_its_nodes(selector, nodes):
    assert scenarios.selected(SNAPSHOT, "lose", selector).nodes == nodes


@pytest.mark.parametrize(
    "selector", ["", "a", "zone=", "zone!=a", "zone=c", "zone=a+c", "rack=1", "disk=ssd,zone=b"]
)
def test_a_mistaken_selector_is_refused(selector):
    with pytest.raises(UsageError):
        scenarios.selected(SNAPSHOT, "lose", selector)
