"""On a cluster with real kubelets, the twin equals its source, and the sweep predicts what faults do."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.nodes import accepts_pods
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.wait import eventually
from tests.integration.whatif.helpers import comparison, random_setups
from tests.integration.whatif.helpers.real_faults import LiveSetUp
from tests.integration.whatif.helpers.source_objects import TIMEOUT, create
from tests.kind import kind_clusters
from tests.kind.kind_clusters import Images

SEEDS = range(5)
WORKLOADS_PER_SEED = 3


@pytest.fixture(scope="module")
def source(images: Images, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three nodes, each in its own zone."""
    with kind_clusters.fleet(
        tmp_path_factory.mktemp("whatif"), images.order("east", nodes=3)
    ) as fleet:
        yield fleet["east"]


@pytest.fixture(scope="module")
def live(source: Cluster, images: Images) -> LiveSetUp:
    """The workloads of all seeds share the nodes, so that one fault hits them all."""
    setup, nodes = random_setups.SetUp(0, "roomy", []), source.resource("v1", "Node")
    eventually(lambda: all(map(accepts_pods, nodes.list())), timeout=TIMEOUT)
    for node, pool in zip(nodes.list(), ("shared", "shared", "blue"), strict=True):
        setup.nodes.append(
            nodes.patch(
                name_of(node), {"metadata": {"labels": {"setup": setup.namespace, "pool": pool}}}
            )
        )
    container = {
        "image": images.probe,
        "imagePullPolicy": "IfNotPresent",
        "args": ["pause"],
        "resources": {},
    }
    for rng in map(random.Random, SEEDS):
        for _ in range(WORKLOADS_PER_SEED):
            random_setups.add_workload(setup, rng, container)
    create(source.client, random_setups.PRIORITY_CLASSES)
    result = LiveSetUp(setup, source.client, source.faults)
    result.install()
    return result


def placement(cluster: Cluster) -> dict[str, object]:
    pods, nodes = (cluster.resource("v1", kind).list() for kind in ("Pod", "Node"))
    return {
        "pods": {
            (name_of(p), p["metadata"]["uid"], p["spec"].get("nodeName"), is_ready(p)) for p in pods
        },
        "nodes": {
            name_of(n): (n["status"]["allocatable"], n["spec"].get("taints"), is_ready(n))
            for n in nodes
        },
    }


def test_the_twin_has_the_pods_and_nodes_of_its_source(
    source: Cluster, live: LiveSetUp, tmp_path: Path
) -> None:
    assert live.prepare()
    eventually(lambda: all(map(is_ready, source.resource("v1", "Pod").list())), timeout=TIMEOUT)
    expected = placement(source)
    with kind_clusters.fleet(tmp_path, f"copy=twin,kubeconfig={source.state.kubeconfig}") as fleet:
        assert fleet["copy"].state.provider == "twin"
        assert placement(fleet["copy"]) == expected


@pytest.mark.parametrize(("fault", "worker"), [("drain", 0), ("zone", 1)])
def test_the_prediction_comes_true(
    source: Cluster, live: LiveSetUp, tmp_path: Path, fault: str, worker: int
) -> None:
    workers = [
        name_of(n)
        for n in live.setup.nodes
        if "node-role.kubernetes.io/control-plane" not in labels_of(n)
    ]
    journal = Journal(tmp_path / "journal", run="test", label="test")
    try:
        rows = comparison.compare(source.client, journal, fault, {live: (workers[worker],)})
    finally:
        journal.close(clean=False)
    print(comparison.summary(rows))  # noqa: T201 - the figures
    assert [str(row) for row in rows if row.must_agree and not row.agrees] == []
    assert any(any(row.actual) for row in rows if row.must_agree), "the fault had no lasting effect"
