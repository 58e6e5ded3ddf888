"""A Schedule counts only if the volumes that it copies have the data."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks.restore.coverage import checks as coverage
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.backups.tools import Coverage, State, Store, Survives
from tests.unit.checks.restore.test_recovery_points import result_of, server
from tests.unit.models.diagnosis.test_health import NOW
from tests.unit.systems.velero.test_root_causes import velero

HOME = "/var/lib/postgresql"


@pytest.fixture(autouse=True)
def _fixed_clock(monkeypatch):
    monkeypatch.setattr(clock, "epoch", lambda: NOW)


@pytest.mark.parametrize(
    ("image", "path", "directory", "tool", "passes"),
    [
        ("postgres:17", HOME, "", "Velero", False),
        ("postgres:17", "/mnt/data", "", "Velero", False),
        ("supabase/postgres:14.1.0.89", HOME, "", "Velero", False),
        ("postgres:17", f"{HOME}/data", "", "Velero", True),
        ("postgres:17", HOME, f"{HOME}/pgdata", "Velero", True),
        ("postgres:18", HOME, "", "Velero", True),
        ("bitnami/redis:7.2", "/bitnami/redis/data", "", "Velero", True),
        pytest.param("postgres:17", HOME, "", "", True, id="dump"),
    ],
)
def test_the_backup_of_a_claim_passes_only_if_the_data_is_on_it(
    monkeypatch, image, path, directory, tool, passes
):
    def all_covered(_, claims, __):
        store = Store("a bucket", Survives.CLUSTER)
        return {
            c: Coverage(c, State.COVERED, "it is saved", store=store, tool=tool, is_dump=not tool)
            for c in claims
        }

    monkeypatch.setattr(coverage, "survey", all_covered)
    env = [{"name": "PGDATA", "value": directory}] if directory else []
    workload, *others = server("db", image, 5432, env=env)
    workload["spec"]["template"]["spec"]["containers"][0]["volumeMounts"][0]["mountPath"] = path

    rows, findings = result_of(workload, *others)

    assert findings["db"].verdict is (Verdict.PASSED if passes else Verdict.NOT_EVALUATED)
    assert rows["db"].status == ("backed-up" if passes else "unknown")


@pytest.mark.parametrize(
    ("template", "is_suggestion"),
    [
        ({}, False),
        ({"snapshotVolumes": False}, False),
        ({"includedNamespaces": ["*"]}, True),
        ({"snapshotVolumes": False, "defaultVolumesToFsBackup": False}, True),
    ],
    ids=["named", "named-for-files", "all-namespaces", "only-manifests"],
)
def test_a_schedule_for_the_volumes_of_a_cache_must_copy_them(template, is_suggestion):
    location, schedule, *others = velero()
    without_pods = {"includedResources": ["persistentvolumeclaims", "persistentvolumes"]}
    schedule["spec"]["template"] |= without_pods | template

    _, findings = result_of(*server("cache", "redis:7", 6379), location, schedule, *others)

    assert findings["cache"].code == "no-volume-data"
    assert findings["cache"].suggestion is is_suggestion
