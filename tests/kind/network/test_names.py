"""The checks of the name server on real pods: a good set-up passes them, and each mutant fails those that it names."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.networking import cluster_dns
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes import traffic_thresholds
from tests import detection
from tests.kind.name_servers import set_up
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

MUTANTS = {
    name: one
    for name, one in mutants.load([bundled("fixtures", "mutants", "serving")]).items()
    if one.base == "name-server"
}
TRIALS: dict[str, Callable[[Cluster, Judge], None]] = {  # a node is lost in test_serving.py
    "AVL-DNS-001": cluster_dns.judge_places,
    "AVL-DNS-002": lambda cluster, judge: cluster_dns.check_pod_loss(
        cluster, traffic_thresholds.DEFAULTS, judge
    ),
}


@pytest.fixture(scope="module")
def worker(kind_cluster: Cluster) -> Iterator[str]:
    """A node for a mutant; the name server is spread again at the end."""
    yield max(n["metadata"]["name"] for n in kind_cluster.resource("v1", "Node").list())
    set_up(kind_cluster, {})


def judged(cluster: Cluster, check: str) -> Judge:
    judge = Judge(rule=check)
    TRIALS[check](cluster, judge)
    return judge


def test_a_spread_name_server_passes(kind_cluster: Cluster, worker: str, matrix: Matrix) -> None:
    """Two pods on two nodes: the loss of one is not felt."""
    set_up(kind_cluster, {})
    for check in TRIALS:
        judge = judged(kind_cluster, check)
        matrix.put(check, "serving/good", verdict(judge.findings))
        assert verdict(judge.findings) == "passed", format_findings(judge.findings)


@pytest.mark.parametrize("name", sorted(MUTANTS))
def test_a_weak_name_server_fails(
    name: str, kind_cluster: Cluster, worker: str, matrix: Matrix
) -> None:
    """Each check of these that the mutant names fails on it, with the expected findings."""
    mutant = MUTANTS[name]
    (change,) = mutant.patch
    set_up(kind_cluster, manifests.fill(change.patch, {"node": worker}))
    judges = {}
    for check in TRIALS.keys() & {*mutant.checks}:
        judges[check] = judged(kind_cluster, check)
        matrix.put(check, f"serving/{name}", verdict(judges[check].findings))
    assert judges
    detection.assert_detected(detection.only(mutant, *judges), judges)
