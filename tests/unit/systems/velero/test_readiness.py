"""A Velero that cannot back up or restore a namespace fails the test, and is not replaced."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.backups.manifests.apply import RestoreFailed
from pytest_k8sha.experiments.backups.namespaces.backup import choose_method
from pytest_k8sha.experiments.backups.namespaces.method import BackupFailed
from pytest_k8sha.systems.velero import readiness

LOCATION = "BackupStorageLocation"


def make(name, spec, **status):
    return {"metadata": {"name": name, "namespace": "velero"}, "spec": spec, "status": status}


def location(prefix="prod", **spec):
    storage = {"bucket": "backups", "prefix": prefix}
    return make("main", {"objectStorage": storage, **spec}, phase="Available")


def cluster_with(by_kind):
    return SimpleNamespace(
        cluster=SimpleNamespace(name="west"),
        serves=lambda _, kind: kind in by_kind,
        list=lambda _, kind: [by_kind[kind]] if kind in by_kind else [],
    )


@pytest.mark.parametrize(
    ("group", "asked", "chosen"),
    [("velero.io", "", "velero"), ("apps", "", "copy"), ("velero.io", "copy", "copy")],
)
def test_the_definitions_alone_select_velero(group, asked, chosen):
    cluster = SimpleNamespace(kinds=[SimpleNamespace(group=group)])

    assert choose_method(cluster, asked).method == chosen


def test_an_unknown_method_is_refused():
    with pytest.raises(UsageError) as error:
        choose_method(None, "tar")

    assert error.value.allowed == ["copy", "velero"]


@pytest.mark.parametrize("broken", ["Deployment", "DaemonSet", LOCATION])
def test_each_part_of_velero_must_be_ready(broken):
    template = {"spec": {"containers": [{"name": "velero"}]}}
    parts = {
        "Deployment": make("velero", {"template": template}, readyReplicas=1),
        "DaemonSet": make("node-agent", {}, numberReady=1),
        LOCATION: location(),
    }
    assert readiness.working_velero(cluster_with(parts), parts[LOCATION], copies_files=True)

    parts[broken]["status"] = {}
    with pytest.raises(readiness.VeleroUnusable):
        readiness.working_velero(cluster_with(parts), parts[LOCATION], copies_files=True)


def test_a_target_without_velero_is_refused():
    with pytest.raises(readiness.VeleroUnusable):
        readiness.target_location(cluster_with({}), location())


def test_a_target_with_another_store_is_refused():
    with pytest.raises(RestoreFailed):
        readiness.target_location(cluster_with({LOCATION: location("staging")}), location())


def test_a_read_only_location_serves_only_restores():
    read_only = location("prod/", accessMode="ReadOnly")
    objects = cluster_with({LOCATION: read_only})

    assert readiness.target_location(objects, location()) is read_only
    with pytest.raises(BackupFailed):
        readiness.source_location(objects)
