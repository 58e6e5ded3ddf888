"""A subject does not pass if a kind that could fail it is forbidden. Other subjects still pass."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.restarts.anti_affinity import AntiAffinity
from pytest_k8sha.checks.availability.workloads.disruptions import updates
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.lint.containers import cluster_check
from pytest_k8sha.models.workloads.inventory import _Forbidden
from tests.unit.checks.availability.test_fixes import cluster, quota, web
from tests.unit.checks.availability.test_placement import (
    BOTH,
    REQUIRED,
    codes,
    database,
    having,
    outcome,
)
from tests.unit.workload_sample import inventory, thing, workload


def test_an_update_that_needs_an_extra_pod_depends_on_quotas():
    full = quota({"pods": "3"}, {"pods": "3"})
    assert codes(updates.rollout(cluster(web(), full))) == ["surge-pod-blocked:quota"]

    [finding] = updates.rollout(having(cluster(web()), full, forbidden="ResourceQuota"))
    assert finding.is_inconclusive
    assert "ResourceQuota" in finding.seen


def test_an_update_that_stops_a_pod_first_passes_without_quotas():
    [finding] = updates.rollout(having(cluster(web(replicas=4)), forbidden="ResourceQuota"))
    assert finding.is_passed


@pytest.mark.parametrize(
    ("forbidden", "expected"), [("", Verdict.INCONCLUSIVE), ("Job", Verdict.NOT_EVALUATED)]
)
def test_an_update_on_full_nodes_does_not_pass(forbidden, expected):
    subject = cluster(web(replicas=2), size=1)
    subject.nodes[0]["status"]["allocatable"] = {"pods": "2", "cpu": "8", "memory": "8Gi"}
    subject.nodes[0]["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    running = [{"kind": "Pod", **pod} for pod in subject.pods]

    [finding] = updates.rollout(having(subject, *running, forbidden=forbidden))
    assert finding.verdict is expected


def test_an_unread_volume_is_not_known_to_block_an_update():
    mounting = web({"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "web"}}]})
    claim = thing("PersistentVolumeClaim", accessModes=["ReadWriteOnce"], volumeName="nfs")

    [finding] = updates.rollout(having(cluster(mounting), claim, forbidden="PersistentVolume"))
    assert finding.is_inconclusive


@pytest.mark.parametrize("kind", ["PersistentVolume", "PersistentVolumeClaim"])
def test_the_spread_of_pods_with_claims_depends_on_their_volumes(kind):
    assert codes(spread.spread_constraints(database([0, 3]))) == ["volume-affinity:zone"]
    assert outcome(spread.spread_constraints(database([0, 3], forbidden=kind))) == "inconclusive"

    stateless = having(inventory(workload(pod=BOTH)), forbidden=kind)
    assert outcome(spread.spread_constraints(stateless)) == "passed"


def repelling_nodes(namespace_selector, forbidden):
    """Returns the nodes that running pods close to a new pod with their labels."""
    term = {
        "topologyKey": HOSTNAME,
        "labelSelector": {"matchLabels": {"app": "web"}},
        "namespaceSelector": namespace_selector,
    }
    subject = cluster(web(replicas=1))
    [pod] = subject.pods
    pod["kind"] = "Pod"
    pod["spec"]["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}
    namespace = {"kind": "Namespace", "metadata": {"name": "shop", "labels": {"team": "sales"}}}

    rule = AntiAffinity(having(subject, namespace, pod, forbidden=forbidden))
    return list(rule.obstacles(SimpleNamespace(pod=pod, namespace="shop"), {"node-0", "node-1"}))


def test_anti_affinity_needs_namespaces_only_for_their_labels():
    by_team = {"matchLabels": {"team": "sales"}}
    assert repelling_nodes(by_team, forbidden="") == ["node-0"]
    assert repelling_nodes({}, forbidden="Namespace") == ["node-0"]

    with pytest.raises(Inconclusive, match="Namespace"):
        repelling_nodes(by_team, forbidden="Namespace")


def test_only_a_heap_without_a_limit_depends_on_limit_ranges():
    java = {"name": "app", "image": "app:1", "env": [{"name": "JAVA_OPTS", "value": "-Xmx2g"}]}
    limited = java | {"resources": {"limits": {"memory": "4Gi"}}}
    subject = inventory(
        workload("first", pod={"containers": [java]}),
        workload("second", pod={"containers": [java]}),
        workload("limited", pod={"containers": [limited]}),
        workload("plain"),
    )
    subject.limits = _Forbidden(ApiError(403, method="GET", path="limitranges"))

    verdicts = [finding.verdict for finding in cluster_check.templates(subject, ())]
    assert verdicts == [Verdict.NOT_EVALUATED] * 2 + [Verdict.PASSED] * 2
