"""A label that changes with each release is reported where it breaks the upgrade, and a deliberate one is not."""

from __future__ import annotations

import pytest
import yaml

from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files

APP = {"app": "web"}
VERSION = "app.kubernetes.io/version"


def workload(labels, kind="Deployment", name="web", *, is_selected=True, **spec):
    pod = {"containers": [{"name": "web", "image": "example.com:5000/web:v2.4.1"}]}
    defaults = {
        "selector": {"matchLabels": APP | labels if is_selected else dict(APP)},
        "template": {"metadata": {"labels": APP | labels}, "spec": pod},
    }
    metadata = {"name": name, "labels": {"helm.sh/chart": "web-0.3.0"}}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, "spec": defaults | spec}


def service(labels, name="web"):
    spec = {"selector": APP | labels, "ports": [{"port": 80}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


@pytest.fixture
def codes(tmp_path):
    def lint(*objects):
        (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(objects))
        findings = linter.lint(files.read([tmp_path])).findings

        assert "LNT-002" not in [finding.rule.id for finding in findings]
        return [finding.code for finding in findings if finding.rule.id == "LNT-122"]

    return lint


@pytest.mark.parametrize(
    ("key", "value", "is_reported"),
    [
        ("helm.sh/chart", "web-0.3.0", True),
        ("chart", "web-v1.0.0-rc.1_build", True),
        (VERSION, "1.8", True),
        (VERSION, "sha-1a2b3c4", True),
        ("version", "2.4.1", True),
        ("chartVersion", "0.3.0", True),
        ("chart", "web", False),
        ("version", "v1", False),
        (VERSION, "v2", False),
        (VERSION, "stable", False),
        ("protocol", "1.1", False),
    ],
)
def test_a_label_is_reported_if_it_follows_the_release(codes, key, value, is_reported):
    labels = {key: value}
    storage = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"metadata": {"name": "data", "labels": labels}, "spec": storage}
    database = workload(labels, "StatefulSet", serviceName="web", volumeClaimTemplates=[claim])

    places = ["claim-template", "selector", "service"] if is_reported else []
    assert sorted(codes(database, service(labels))) == [f"version-in-{at}:{key}" for at in places]


@pytest.mark.parametrize("kind", ["Deployment", "DaemonSet"])
def test_a_version_in_an_expression_is_reported(codes, kind):
    selector = {"matchExpressions": [{"key": VERSION, "operator": "In", "values": ["2.4.1"]}]}
    selecting = workload({VERSION: "2.4.1"}, kind, selector=selector)
    assert codes(selecting) == [f"version-in-selector:{VERSION}"]


def test_a_version_on_the_pods_alone_is_not_reported(codes):
    assert codes(workload({VERSION: "2.4.1"}, is_selected=False), service({})) == []


def test_a_workload_that_each_release_creates_anew_is_not_reported(codes):
    labels = {VERSION: "2.4.1"}
    hook = workload(labels)
    hook["metadata"]["annotations"] = {"helm.sh/hook": "pre-upgrade"}

    assert codes(hook) == []
    assert codes(workload(labels, name="web-2-4-1"), service(labels)) == []


def test_versions_that_run_side_by_side_are_not_reported(codes):
    blue = workload({VERSION: "2.4.1"}, name="blue")
    green = workload({VERSION: "2.5.0"}, name="green")
    assert codes(blue, green, service({VERSION: "2.4.1"})) == []


def test_a_service_is_reported_only_if_it_would_drop_running_pods(codes):
    labels = {VERSION: "2.4.1"}
    rolling = workload(labels, is_selected=False)
    recreated = workload(labels, is_selected=False, strategy={"type": "Recreate"})

    assert codes(rolling, service(labels)) == [f"version-in-service:{VERSION}"]
    assert codes(rolling, service(labels, name="web-2-4-1")) == []
    assert codes(recreated, service(labels)) == []
    assert codes(service(labels)) == []


@pytest.mark.parametrize(
    ("others", "step"),
    [(APP, "remove"), ({}, "replace"), ({"tier": "front"}, "replace")],
    ids=["its own label", "no other label", "a shared label"],
)
def test_a_version_is_only_removed_if_the_service_keeps_the_same_pods(tmp_path, others, step):
    web = workload({VERSION: "2.4.1", "tier": "front"}, is_selected=False)
    admin = workload({"app": "admin", "tier": "front"}, name="admin")
    selecting = service({})
    selecting["spec"]["selector"] = others | {VERSION: "2.4.1"}
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all([web, admin, selecting]))

    findings = linter.lint(files.read([tmp_path])).findings

    (finding,) = [finding for finding in findings if finding.rule.id == "LNT-122"]
    assert finding.remedy.startswith(step)
