"""Rehearsals name the object that causes their failures, and judge what they can without unreadable kinds."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace

import pytest

from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.whatif.checks.rehearsed_losses import judge_nodes, judge_upgrade
from pytest_k8sha.whatif.checks.rehearsed_starts import judge_future_pods
from pytest_k8sha.whatif.sweep import Sweep
from tests.integration.whatif.test_sweep import journal  # noqa: F401

READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}


class Objects:
    """A snapshot in which each namespace has a pool of two nodes with 4 CPUs."""

    def __init__(self, *namespaces):
        self.snapshot = ClusterSnapshot(
            "source", "v1.34.3", "2026-01-01T00:00:00Z", {"priorityclasses.scheduling.k8s.io": []}
        )
        status = READY | {"allocatable": {"cpu": "4", "pods": "20"}}
        for namespace in namespaces:
            self.add("namespaces", "Namespace", namespace)
            self.add("serviceaccounts", "ServiceAccount", f"{namespace}/default")
            for name in (f"{namespace}-0", f"{namespace}-1"):
                metadata = {"labels": {"pool": namespace, HOSTNAME: name}}
                self.add("nodes", "Node", name, metadata, spec={}, status=status)

    def add(self, resource, kind, path, metadata=(), **fields):
        """Adds an object, and returns an owner reference to it."""
        namespace, _, name = path.rpartition("/")
        header = {"apiVersion": f"{resource.partition('.')[2]}/v1".lstrip("/"), "kind": kind}
        identity = {"name": name, "uid": f"{kind}-{namespace}-{name}"}
        metadata = {**identity, "namespace": namespace, **dict(metadata)}
        self.snapshot.objects.setdefault(resource, []).append(
            header | {"metadata": metadata} | fields
        )
        return header | identity | {"controller": True}

    def run(self, path, nodes, cpu="0", owner=None, **fields):
        namespace, name = path.split("/")
        labels = {"app": name}
        spec = pod_spec(namespace, cpu) | fields
        if not owner:
            template = {"metadata": {"labels": labels}, "spec": spec}
            declared = {
                "replicas": len(nodes),
                "selector": {"matchLabels": labels},
                "template": template,
            }
            owner = self.add("replicasets.apps", "ReplicaSet", path, spec=declared)

        metadata = {"labels": labels, "ownerReferences": [owner]}
        for index, node in enumerate(nodes):
            placed = spec | {"nodeName": f"{namespace}-{node}"}
            self.add("pods", "Pod", f"{path}-{index}", metadata, spec=placed, status=READY)


def pod_spec(pool, cpu):
    container = {"name": "app", "image": "app:1", "resources": {"requests": {"cpu": cpu}}}
    return {"nodeSelector": {"pool": pool}, "containers": [container]}


def judged(check, sweep, namespace):
    """Returns the findings about objects, by the name of the object."""
    judge = Judge()
    check(judge, sweep, [namespace])
    return {finding.object.name: finding for finding in judge.findings if finding.object}


@pytest.fixture(scope="module")
def sweep(journal):  # noqa: F811
    objects = Objects("full", "orders", "together", "olm")
    objects.run("full/first", [0], "2")
    objects.run("full/second", [0], "2")
    objects.run("full/no-requests", [0])
    objects.run("full/third", [1], "2")

    objects.run("orders/db", [0, 1], priorityClassName="deleted", priority=1000)
    budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": "db"}}}
    objects.add(
        "poddisruptionbudgets.policy",
        "PodDisruptionBudget",
        "orders/budget",
        {"generation": 1},
        spec=budget,
    )

    objects.run("together/web", [0, 0])
    objects.run("together/api", [0, 0])
    objects.run("together/cache", [0, 0], containers=[{"name": "app", "image": "redis:7"}])

    catalog = objects.add("catalogsources.operators.coreos.com", "CatalogSource", "olm/catalog")
    objects.run("olm/catalog", [0], owner=catalog | {"controller": False})

    with closing(Sweep(objects.snapshot, journal)) as started:
        yield started


def test_workloads_that_compete_for_room_have_the_missing_node_as_their_cause(sweep):
    findings = judged(judge_nodes, sweep, "full")

    (cause,) = {findings[name].caused_by for name in ("first", "second", "third", "node capacity")}
    assert cause.name == "too-few-nodes"
    assert "1 node like full-" in cause.remedy


def test_a_pod_without_requests_does_not_compete_for_cpu(sweep):
    assert judged(judge_nodes, sweep, "full")["no-requests"].is_passed


def test_a_deleted_priority_class_causes_the_loss_and_the_blocked_drain(sweep):
    loss = judged(judge_nodes, sweep, "orders")
    upgrade = judged(judge_upgrade, sweep, "orders")

    (cause,) = {loss["db"].caused_by, upgrade["db"].caused_by, upgrade["budget"].caused_by}
    assert str(cause.object) == "PriorityClass deleted"
    assert "--value=1000" in cause.remedy


def test_a_shared_node_is_the_cause_only_for_workloads_whose_pods_can_be_deleted(sweep):
    findings = judged(judge_nodes, sweep, "together")

    (cause,) = {findings["web"].caused_by, findings["api"].caused_by}
    assert str(cause.object) == "Node together-0"
    assert findings["cache"].is_failed
    assert findings["cache"].caused_by is None


@pytest.mark.parametrize("check", [judge_nodes, judge_upgrade])
def test_a_catalog_pod_is_named_but_not_judged(sweep, check):
    assert judged(check, sweep, "olm")["catalog"].verdict is Verdict.NOT_EVALUATED


def test_unreadable_kinds_cost_only_the_conclusions_that_need_them(journal):  # noqa: F811
    objects = Objects("shop")
    objects.run("shop/web", [0, 1])
    objects.run(
        "shop/db", [0], volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    )
    unread = [
        "poddisruptionbudgets.policy",
        "daemonsets.apps",
        "configmaps",
        "persistentvolumeclaims",
    ]
    snapshot = replace(objects.snapshot, unread=dict.fromkeys(unread, "403 Forbidden"))

    with closing(Sweep(snapshot, journal)) as partial:
        findings = judged(judge_nodes, partial, "shop")
        with pytest.raises(Inconclusive, match="poddisruptionbudgets"):
            judged(judge_upgrade, partial, "shop")

    unknown = {name for name, finding in findings.items() if finding.is_inconclusive}
    assert findings["web"].is_passed
    assert unknown == {"db", "persistentvolumeclaims"}


def test_a_high_default_priority_lets_a_parallel_job_preempt_a_workload(journal):  # noqa: F811
    objects = Objects("shop")
    objects.run("shop/metrics", [0], "3")
    objects.add(
        "priorityclasses.scheduling.k8s.io", "PriorityClass", "top", value=1000, globalDefault=True
    )
    template = {"metadata": {}, "spec": pod_spec("shop", "3") | {"restartPolicy": "Never"}}
    for name, parallelism in {"serial": 1, "parallel": 3}.items():
        job = {"spec": {"parallelism": parallelism, "template": template}}
        objects.add(
            "cronjobs.batch",
            "CronJob",
            f"shop/{name}",
            spec={"schedule": "0 3 * * *", "jobTemplate": job},
        )

    with closing(Sweep(objects.snapshot, journal)) as started:
        findings = judged(judge_future_pods, started, "shop")

    assert findings["serial"].is_passed
    assert findings["parallel"].code == "preempts-workloads"
    assert str(findings["parallel"].caused_by.object) == "PriorityClass top"
