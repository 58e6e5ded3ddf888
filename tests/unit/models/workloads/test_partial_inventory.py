"""A kind that the user may not list costs only the conclusions that need it."""

from __future__ import annotations

import inspect
from functools import cache
from pkgutil import resolve_name
from types import SimpleNamespace

import pytest

from pytest_k8sha.core.catalogue.check_index import function_of, installed_checks
from pytest_k8sha.core.errors import ApiError, K8shaError
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.workloads import inventory, partial_inventory
from pytest_k8sha.results.tracking.compare import compare
from tests.unit.core.safety.test_canaries import stand_in
from tests.unit.results.test_findings import failed, model_of
from tests.unit.workload_sample import budget, nodes, pods, service, thing, workload

API_VERSIONS = {
    **dict.fromkeys(["Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"], "apps/v1"),
    **dict.fromkeys(["Pod", "Service", "LimitRange", "Node"], "v1"),
    "PodDisruptionBudget": "policy/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
    "Ingress": "networking.k8s.io/v1",
}


def owned_by(kind, name, api_version="apps/v1"):
    reference = {"apiVersion": api_version, "kind": kind, "name": name, "uid": name}
    return {"ownerReferences": [reference | {"controller": True}]}


def running(kind, name, replicas, **more):
    """Returns a workload, its ReplicaSet if it is a Deployment, and its pods."""
    subject = workload(name, kind=kind, replicas=replicas, **more)
    objects = [subject.obj]
    owner = owned_by(kind, name)
    if kind == "Deployment":
        replica_set = thing("ReplicaSet", f"{name}-5d7f")
        replica_set["metadata"] |= owner
        objects.append(replica_set)
        owner = owned_by("ReplicaSet", f"{name}-5d7f")

    for pod in pods(subject, *["node-0"] * replicas):
        pod["metadata"] |= owner | {"labels": {**subject.labels, "pod-template-hash": "5d7f"}}
        pod["spec"] |= subject.pod
        objects.append(pod | {"kind": "Pod"})
    return objects


def autoscaler(kind, name, minimum):
    target = {"apiVersion": "apps/v1", "kind": kind, "name": name}
    metrics = [{"type": "External"}]
    spec = {"scaleTargetRef": target, "minReplicas": minimum, "maxReplicas": 9, "metrics": metrics}
    return thing("HorizontalPodAutoscaler", name, **spec)


def operator_replicas():
    """Two Deployments of one operator. Only their budget shows that they are replicas of each other."""
    objects = [budget("mon", "mon", maxUnavailable=1)]
    for name in ("mon-a", "mon-b"):
        deployment, *others = running("Deployment", name, 1, labels={"app": "mon", "id": name})
        deployment["metadata"] |= owned_by("Store", "store", "example.com/v1")
        objects += [deployment, *others, thing("Service", name, selector={"id": name})]
    return objects


def shop():
    objects = [node | {"kind": "Node"} for node in nodes()]
    objects += operator_replicas()
    for kind in ("Deployment", "StatefulSet", "DaemonSet"):
        for prefix, replicas in (("stopped", 0), ("single", 1), ("large", 3)):
            name = f"{prefix}-{kind.lower()}"
            objects += running(kind, name, replicas)
            objects += [service(name, name), budget(name, name, minAvailable=1)]

    objects.append(autoscaler("Deployment", "large-deployment", 2))
    objects.append(autoscaler("StatefulSet", "large-statefulset", 3))
    return objects


def refusing(objects, refused):
    cluster = stand_in([{"apiVersion": API_VERSIONS.get(obj["kind"])} | obj for obj in objects])
    cluster.capabilities.known = set()
    resource = cluster.client.resource

    def guarded(version, kind):
        if kind == refused:
            raise ApiError(403, method="GET", path=kind)
        return resource(version, kind)

    cluster.client.resource = guarded
    return cluster


@cache
def checks():
    """The bundled checks that only observe an inventory, with the names of their fixtures."""
    found = {}
    for check, spec in installed_checks().items():
        if spec.impact is Impact.OBSERVE and spec.suite == "availability":
            names = set(inspect.signature(resolve_name(function_of(check))).parameters)
            if {"inventory"} <= names <= {"inventory", "judge", "cluster", "namespaces"}:
                found[check] = names
    return found


def run(check, cluster):
    judge = Judge()
    fixtures = {"cluster": cluster, "namespaces": [], "judge": judge}
    fixtures["inventory"] = partial_inventory.read(cluster, (), judge)

    error = None
    try:
        resolve_name(function_of(check))(**{name: fixtures[name] for name in checks()[check]})
    except K8shaError as caught:
        error = caught

    verdict, _ = judge.conclude(error)
    return SimpleNamespace(
        verdict=verdict,
        unfinished=judge.unfinished(error),
        failed={finding.subject for finding in judge.findings if finding.is_failed},
        passed={finding.subject for finding in judge.findings if finding.is_passed},
    )


@cache
def results(refused=""):
    cluster = refusing(shop(), refused)
    return {check: run(check, cluster) for check in checks()}


@pytest.mark.parametrize("kind", API_VERSIONS)
def test_no_subject_fails_or_passes_because_a_kind_is_unread(kind):
    assert len(results()) > 20
    for check, complete in results().items():
        assert results(kind)[check].failed <= complete.failed, check
        assert results(kind)[check].passed.isdisjoint(complete.failed - complete.passed), check


@pytest.mark.parametrize("kind", API_VERSIONS)
def test_a_check_that_misses_a_failure_is_unfinished_and_names_the_kind(kind):
    for check, complete in results().items():
        partial = results(kind)[check]
        if partial.failed != complete.failed:
            assert partial.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}, check
            assert kind in partial.unfinished, check


@pytest.mark.parametrize("kind", sorted(API_VERSIONS.keys() - {"Pod", "Service", "Node"}))
def test_the_single_replica_of_a_readable_workload_is_still_found(kind):
    readable = {"Deployment", "StatefulSet"} - {kind}
    expected = {f"{each} shop/single-{each.lower()}" for each in readable}

    assert expected <= results(kind)["AVL-WRK-001"].failed


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        ("DaemonSet", Verdict.PASSED),
        ("PodDisruptionBudget", Verdict.PASSED),
        ("StatefulSet", Verdict.INCONCLUSIVE),
        ("HorizontalPodAutoscaler", Verdict.INCONCLUSIVE),
    ],
)
def test_a_check_passes_only_if_it_does_not_need_the_unread_kind(kind, expected):
    cluster = refusing([*running("Deployment", "web", 3), service()], kind)

    assert run("AVL-WRK-001", cluster).verdict is expected


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_the_findings_of_deleted_workloads_are_resolved_but_not_those_of_unread_ones(kind):
    check = "AVL-PRB-001"

    def report(result):
        return model_of(failed(*result.failed, check=check, unfinished=result.unfinished))

    earlier = report(results()[check])
    unread = report(results(kind)[check])
    deleted = report(run(check, refusing([obj for obj in shop() if obj["kind"] != kind], "")))

    assert compare(deleted, earlier).findings_gone
    assert not compare(unread, earlier).findings_gone


def test_an_experiment_gets_no_partial_inventory():
    with pytest.raises(ApiError):
        inventory.read(refusing(shop(), "DaemonSet"))
