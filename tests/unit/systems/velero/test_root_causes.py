"""A Schedule that misses its target is the cause of the backups that are missing because of it."""

from __future__ import annotations

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.backups.tools import THEN_BACK_UP
from pytest_k8sha.systems.velero.scope import check_scope
from tests.unit.checks.restore.test_recovery_points import (
    DB,
    MINIO,
    cluster_of,
    job,
    result_of,
    server,
)
from tests.unit.models.diagnosis.test_health import NOW, make


@pytest.fixture(autouse=True)
def _fixed_clock(monkeypatch):
    monkeypatch.setattr(clock, "epoch", lambda: NOW)


def velero(namespace="shop", app="", **config):
    template = {"includedNamespaces": [namespace], "defaultVolumesToFsBackup": True}
    if app:
        template["labelSelector"] = {"matchLabels": {"app": app}}

    location = {"provider": "aws", "default": True, "config": config}
    schedule = {"schedule": "@daily", "template": template}
    stateless = server("web", "web:1", 80, claims=[])[0]
    return [
        make("velero.io/v1/BackupStorageLocation", "default", spec=location),
        make("velero.io/v1/Schedule", "nightly", spec=schedule, status={"phase": "Enabled"}),
        # The stand-in for a cluster serves only the kinds of which it has an object.
        {**stateless, "kind": "Deployment"},
        {**stateless, "kind": "DaemonSet"},
        job("true", name="report", image="report:1"),
    ]


def test_both_checks_name_the_schedule_with_a_stale_selector():
    objects = [*DB, *velero(app="old-name")]
    judge = Judge()

    check_scope(cluster_of(objects), judge)
    _, findings = result_of(*objects)

    (scope,) = judge.findings
    assert findings["db"].caused_by == scope.caused_by
    assert scope.caused_by.object == scope.object


def test_a_selector_that_matches_another_workload_is_no_root_cause():
    _, findings = result_of(*DB, *MINIO, *velero(app="minio"))

    assert findings["db"].is_failed
    assert findings["db"].caused_by is None


def test_a_renamed_namespace_is_one_cause_for_all_its_workloads():
    _, findings = result_of(*DB, *MINIO, *velero("shop-old"))

    assert findings["db"].caused_by == findings["minio"].caused_by
    assert findings["db"].caused_by.object.name == "nightly"


def test_a_corrected_schedule_needs_a_new_backup():
    """The earlier backups lack the data."""
    for schedule in (velero(app="old-name"), velero("shop-old")):
        _, findings = result_of(*DB, *schedule)

        assert findings["db"].caused_by.remedy.endswith(THEN_BACK_UP)


def test_the_title_names_the_tool_and_its_store_inside_the_cluster():
    _, findings = result_of(*MINIO, *velero(s3Url="http://minio.shop:9000"))

    assert "Velero" in findings["minio"].title
    assert "shop/minio" in findings["minio"].title
