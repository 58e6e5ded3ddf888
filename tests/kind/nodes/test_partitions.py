"""A partition drops real packets in both directions, spares all other traffic, and is always undone."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import experiment_spec
from tests.kind import kind_clusters

API = "10.96.0.1:443"


@pytest.fixture(scope="module")
def pods(kind_cluster, images):
    namespace = kind_cluster.create_namespace("partition")
    serve = ["netexec", "--http-port=8080", "--udp-port=-1"]
    yield {
        role: kind_clusters.pod(kind_cluster, namespace, images.probe, serve, labels={"role": role})
        for role in ("primary", "replica", "client")
    }
    kind_cluster.delete_namespace(namespace, wait=False)


def connections(cluster, pods):
    """Returns the connections that succeed, as the pods themselves see them."""

    def connects(source, target):
        address = API if target == "api" else f"{pods[target]['status']['podIP']}:8080"
        meta, command = pods[source]["metadata"], ["agnhost", "connect", address, "--timeout=2s"]
        return (
            execute(cluster.client, meta["name"], meta["namespace"], command, timeout=60).code == 0
        )

    pairs = ["primary replica", "replica primary", "client primary", "primary api", "replica api"]
    return {pair for pair in pairs if connects(*pair.split())}


def partition(cluster, pods, *, peer="", api=False):
    def role(name):
        return {
            "namespaces": [pods["primary"]["metadata"]["namespace"]],
            "selector": {"matchLabels": {"role": name}},
        }

    other = {"pods": role(peer) if peer else None, "apiServer": api}
    spec = experiment_spec(
        "cut",
        "partition",
        pods=role("primary"),
        blastRadius="100%",
        accept=["outage"],
        **{"from": other},
    )
    return Experiment(cluster, spec, engine_for(cluster, spec))


@pytest.mark.parametrize(
    ("sides", "lost"),
    [
        ({"peer": "replica"}, {"primary replica", "replica primary"}),
        ({"api": True}, {"primary api"}),
    ],
    ids=["pods", "api-server"],
)
def test_only_the_named_side_is_cut_off(kind_cluster, pods, sides, lost):
    before = connections(kind_cluster, pods)
    with partition(kind_cluster, pods, **sides).running():
        assert before - connections(kind_cluster, pods) == lost
    assert connections(kind_cluster, pods) == before


def test_a_side_without_pods_is_refused(kind_cluster, pods):
    with pytest.raises(K8shaError, match="matches no other running pod"):
        partition(kind_cluster, pods, peer="misspelt").run()


def test_recovery_after_a_killed_run_ends_the_partition(kind_cluster, pods):
    experiment, before = (
        partition(kind_cluster, pods, peer="replica", api=True),
        connections(kind_cluster, pods),
    )
    plan = experiment.preflight()
    try:
        experiment.engine.inject(plan)
        assert connections(kind_cluster, pods) == {"client primary", "replica api"}
        kind_cluster.provider.faults(kind_cluster.state).heal()
        assert connections(kind_cluster, pods) == before
    finally:
        experiment.engine.recover(plan)  # ends the thread that follows the pods
