"""RST-CLU-003 follows the inventories of a cluster, and gives the same result for their redacted copies."""

from unittest.mock import Mock

import pytest

from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.core.errors import ApiError, NotEvaluated
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.systems.gitops.first_sync import cluster
from pytest_k8sha.systems.gitops.first_sync.findings import findings_of
from tests.unit.systems.gitops.sync_objects import (
    EXTERNAL_SECRET,
    HEALTH_CHECK,
    QUEUE,
    QUEUE_CRD,
    SECRET,
    SKIP_DRY_RUN,
    annotated,
    application,
    helm_release,
    kustomization,
    make,
    workload,
)


@pytest.fixture(params=[dict, redact], ids=["cluster", "copy"])
def judge(request):
    """Returns the verdict and cause code of each finding that did not pass on a cluster with some objects."""

    def run(*objects, unreadable=""):
        def of_kind(group, kind):
            if kind == unreadable:
                raise NotEvaluated("it was not copied")
            return [
                request.param(obj)
                for obj in objects
                if (group_of(obj), obj["kind"]) == (group, kind)
            ]

        source = Mock(list=of_kind, compressed=of_kind)
        source.cluster.client.resource.return_value.list.return_value = of_kind("", "ConfigMap")
        findings = [finding for finding in findings_of(source) if not finding.is_passed]
        return [
            ("suggestion" if each.suggestion else str(each.verdict), each.code) for each in findings
        ]

    return run


def entry(obj, **fields):
    return {"group": group_of(obj), "kind": obj["kind"], **obj["metadata"], **fields}


def with_inventory(sync, *objects):
    entries = [{"id": "{namespace}_{name}_{group}_{kind}".format(**entry(obj))} for obj in objects]
    return sync | {"status": {"inventory": {"entries": entries}}}


def with_resources(sync, *entries):
    return sync | {"status": {"resources": list(entries)}}


@pytest.mark.parametrize(("month", "verdict"), [("06", "failed"), ("01", "suggestion")])
def test_a_resource_beside_its_release_fails_unless_the_crd_is_older(judge, month, verdict):
    release = merge(
        helm_release("broker"), {"metadata": {"creationTimestamp": "2026-06-01T00:00:00Z"}}
    )
    labels = {
        "helm.toolkit.fluxcd.io/name": "broker",
        "helm.toolkit.fluxcd.io/namespace": "default",
    }
    crd = merge(
        QUEUE_CRD,
        {"metadata": {"labels": labels, "creationTimestamp": f"2026-{month}-01T00:00:00Z"}},
    )

    found = judge(with_inventory(kustomization("apps"), release, QUEUE), release, crd)
    assert found == [(verdict, "crd-too-late:broker")]


@pytest.mark.parametrize(
    ("unreadable", "expected"),
    [
        ("", ("failed", "object-too-late:base")),
        ("Deployment", ("inconclusive", "")),
        ("ExternalSecret", ("not evaluated", "")),
    ],
)
def test_a_workload_that_waits_for_a_later_secret_never_passes(judge, unreadable, expected):
    apps = with_inventory(kustomization("apps", wait=True), workload())
    base = with_inventory(kustomization("base", "apps"), EXTERNAL_SECRET)
    assert judge(apps, base, workload(), EXTERNAL_SECRET, unreadable=unreadable) == [expected]


def test_a_release_waits_for_its_values(judge):
    release = helm_release("web", valuesFrom=[{"kind": "Secret", "name": "login"}])
    apps = with_inventory(kustomization("apps", wait=True), release)
    base = with_inventory(kustomization("base", "apps"), SECRET)
    assert judge(apps, base, release) == [("failed", "object-too-late:base")]


def test_a_secret_waits_for_its_store(judge):
    store = make("external-secrets.io/v1", "ClusterSecretStore", "vault", "")
    secret = merge(
        EXTERNAL_SECRET, {"spec": {"secretStoreRef": {"kind": store["kind"], "name": "vault"}}}
    )
    apps = with_inventory(kustomization("apps", wait=True), secret)
    base = with_inventory(kustomization("base", "apps"), store)
    assert judge(apps, base, secret, store) == [("failed", "object-too-late:base")]


def test_a_cycle_must_keep_the_dependency_that_brings_a_crd(judge):
    def judged(apps_after, base_after):
        apps = with_inventory(kustomization("apps", apps_after), QUEUE)
        base = with_inventory(kustomization("base", base_after), QUEUE_CRD)
        return [code.partition(":")[0] for _, code in judge(apps, base, QUEUE_CRD)]

    assert "dependency-cycle" in judged("base", "apps")
    assert judged("", "apps") == ["crd-too-late"]
    assert judged("base", "") == []


def test_a_sync_without_an_inventory_does_not_pass(judge):
    assert judge(kustomization("apps")) == [("not evaluated", "")]


@pytest.mark.parametrize(("live", "expected"), [([], [("not evaluated", "")]), ([workload()], [])])
def test_an_application_passes_only_once_its_workload_exists(judge, live, expected):
    apps = with_resources(application("apps"), entry(workload(), status="OutOfSync"))
    assert judge(apps, *live) == expected


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        ([HEALTH_CHECK, QUEUE], ("failed", "crd-too-late:base")),
        ([HEALTH_CHECK], ("suggestion", "crd-too-late:base")),
        (
            [HEALTH_CHECK, annotated(QUEUE, "sync-options", SKIP_DRY_RUN)],
            ("suggestion", "crd-too-late:base"),
        ),
        ([QUEUE], ("suggestion", "retries-may-run-out:base")),
    ],
)
def test_a_child_needs_a_crd_of_a_later_wave(judge, others, expected):
    apps = with_resources(application("apps"), entry(QUEUE))
    base = with_resources(application("base"), entry(QUEUE_CRD))
    root = with_resources(application("root"), entry(apps), entry(base, syncWave=1))
    assert judge(root, apps, base, QUEUE_CRD, *others) == [expected]


def test_the_hooks_of_the_last_sync_are_followed(judge):
    job = workload("Job")
    apps = with_resources(application("apps"), entry(SECRET))
    apps["status"]["operationState"] = {
        "syncResult": {"resources": [entry(job, hookType="PreSync")]}
    }
    assert judge(apps, job) == [("failed", "object-too-late:apps")]


def test_no_sync_passes_while_a_kind_may_not_be_listed():
    def of_kind(_group, kind):
        if kind == "ExternalSecret":
            raise ApiError(403, method="GET", path=kind)
        return (
            [with_inventory(kustomization("apps"), EXTERNAL_SECRET)]
            if kind == "Kustomization"
            else []
        )

    assert [str(each.verdict) for each in findings_of(Mock(list=of_kind, compressed=of_kind))] == [
        "not evaluated"
    ]


@pytest.mark.parametrize(("limit", "is_found"), [(2, True), (1, False)])
def test_only_so_many_objects_of_other_clusters_are_followed(judge, monkeypatch, limit, is_found):
    monkeypatch.setattr(cluster, "MAX_REMOTE_OBJECTS", limit)
    apps = with_resources(application("apps"), entry(QUEUE))
    base = with_resources(application("base"), entry(QUEUE_CRD))
    root = with_resources(application("root"), entry(apps), entry(base, syncWave=1))
    apps["spec"]["destination"] = base["spec"]["destination"] = {"name": "edge"}

    found = judge(root, apps, base, HEALTH_CHECK)

    assert len(found) == 2
    assert (("suggestion", "crd-too-late:base") in found) is is_found


def test_no_order_is_judged_if_the_cluster_itself_has_too_many_objects(judge, monkeypatch):
    monkeypatch.setattr(cluster, "MAX_LOCAL_OBJECTS", 1)
    apps = with_resources(application("apps"), entry(QUEUE), entry(QUEUE_CRD))

    with pytest.raises(NotEvaluated):
        judge(apps)
