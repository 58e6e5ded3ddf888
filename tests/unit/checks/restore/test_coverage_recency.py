"""A backup tool covers a claim only if it has recently succeeded, and if its version can select the claim."""

from __future__ import annotations

import json
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.restore.coverage import cronjobs
from pytest_k8sha.checks.restore.coverage.survey import survey
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.clusters.kube.listing.summaries import summarize
from pytest_k8sha.clusters.providers.twin import origin
from pytest_k8sha.clusters.providers.twin.placeholders import placeholder
from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.backups.claims import Claim
from pytest_k8sha.models.backups.objects import ClusterObjects
from pytest_k8sha.models.backups.tools import State
from pytest_k8sha.systems.velero.last_success import check_last_success
from pytest_k8sha.systems.velero.schedules import omissions_of
from pytest_k8sha.systems.velero.scope import check_scope
from tests.detection import failures
from tests.unit.models.diagnosis.test_health import DAY, HOUR, NOW, ago, judged, make

YEAR = 365 * DAY


@pytest.fixture(autouse=True)
def _fixed_clock_and_no_addresses(monkeypatch):
    monkeypatch.setattr(clock, "epoch", lambda: NOW)
    monkeypatch.setattr(cronjobs, "declared_map", lambda _: DependencyMap())


def cluster_of(objects):
    objects = [make("v1/Namespace", "shop"), *objects]
    kinds = [
        SimpleNamespace(
            group=group_of(o), kind=o["kind"], api_version=o["apiVersion"], qualified=o["kind"]
        )
        for o in objects
    ]

    def list_kind(api_version, kind):
        return [obj for obj in objects if (obj["apiVersion"], obj["kind"]) == (api_version, kind)]

    client = SimpleNamespace(discovery=SimpleNamespace(preferred=kinds))
    snapshot = SimpleNamespace(list=list_kind, compressed=list_kind, once=lambda _, read: read())
    return SimpleNamespace(client=client, kinds=kinds, snapshot=snapshot)


def answer_for(objects):
    """Returns the answer that counts for the claim shop/data."""
    has_longhorn = any(group_of(obj) == "longhorn.io" for obj in objects)
    driver = "driver.longhorn.io" if has_longhorn else "ebs.csi.aws.com"
    claim = Claim(
        make(
            "v1/PersistentVolumeClaim",
            "data",
            spec={"volumeName": "a"},
            labels={"cnpg.io/cluster": "a"},
        ),
        make("v1/PersistentVolume", spec={"csi": {"driver": driver, "volumeHandle": "a"}}),
    )
    return survey(ClusterObjects(cluster_of(objects)), [claim]).get(claim)


def finding_of(check, objects):
    judge = Judge()
    check(cluster_of(objects), judge)
    (finding,) = judge.findings
    return finding


def backup(age, phase="Completed"):
    status = {"phase": phase, "startTimestamp": ago(age), "completionTimestamp": ago(age)}
    labels = {"velero.io/schedule-name": "nightly"}
    return make("velero.io/v1/Backup", f"nightly-{age:014.0f}", status=status, labels=labels)


def velero(success, age=YEAR, *, namespaces=("shop",), tag="v1.18.1", name="nightly"):
    """Like the next functions, takes the seconds since the last success and since the schedule's creation."""
    spec = {"schedule": "@daily", "template": {"includedNamespaces": list(namespaces)}}
    pod = {"containers": [{"name": "velero", "image": f"velero/velero:{tag}"}]}
    return [
        make("velero.io/v1/Schedule", name, spec=spec, status={"phase": "Enabled"}, age=age),
        make("velero.io/v1/BackupStorageLocation", "default"),
        make("velero.io/v1/VolumeSnapshotLocation", spec={"provider": "aws"}),
        make("apps/v1/Deployment", spec={"template": {"spec": pod}}),
        *([backup(success)] if success else []),
    ]


def cronjob(success, age=YEAR, *, schedule="0 2 * * *"):
    pod = {
        "containers": [{"name": "main", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    spec = {"schedule": schedule, "jobTemplate": {"spec": {"template": {"spec": pod}}}}
    status = success and {"lastSuccessfulTime": ago(success)}
    return [make("batch/v1/CronJob", "backup", spec=spec, status=status, age=age)]


def longhorn(success, age=YEAR, **status):
    job = {"task": "backup", "groups": ["default"], "cron": "0 2 * * *"}
    status.setdefault("lastBackupAt", ago(success) if success else "")
    return [
        make("longhorn.io/v1beta2/RecurringJob", spec=job, age=age),
        make("longhorn.io/v1beta2/Volume", status=status),
        make("longhorn.io/v1beta2/BackupTarget", "default", status={"available": True}),
    ]


def cloudnativepg(success, age=YEAR):
    schedule = {"cluster": {"name": "a"}, "schedule": "0 0 2 * * *"}
    status = success and {"lastSuccessfulBackup": ago(success)}
    return [
        make("postgresql.cnpg.io/v1/ScheduledBackup", spec=schedule, age=age),
        make(
            "postgresql.cnpg.io/v1/Cluster",
            spec={"backup": {"barmanObjectStore": {}}},
            status=status,
        ),
    ]


def snapshots(success):
    kind = "snapshot.storage.k8s.io/v1/VolumeSnapshot"
    spec = {"source": {"persistentVolumeClaimName": "data"}}
    return [
        make(kind, spec=spec, status={"readyToUse": True}, age=success + n * DAY) for n in range(3)
    ]


def copied(objects, age):
    facts = json.dumps({"taken": ago(age), "unread": {}})
    marker = make("v1/Namespace", origin.NAMESPACE, annotations={origin.ANNOTATION: facts})
    return [marker, *map(redact, objects)]


SCHEDULED = [velero, cronjob, longhorn, cloudnativepg]
TOOLS = [*SCHEDULED, snapshots]
FAILED_WEEK = [backup(night * DAY, "Failed") for night in range(1, 8)]


@pytest.mark.parametrize("tool", TOOLS)
def test_a_success_of_last_night_counts(tool):
    assert answer_for(tool(DAY)).state is State.COVERED


@pytest.mark.parametrize("tool", SCHEDULED)
@pytest.mark.parametrize("success", [None, 2 * DAY, YEAR])
def test_a_schedule_without_a_recent_success_is_overdue(tool, success):
    answer = answer_for(tool(success))
    assert (answer.state, answer.is_overdue) == (State.INACTIVE, True)


@pytest.mark.parametrize("tool", SCHEDULED)
def test_a_new_schedule_neither_passes_nor_fails(tool):
    assert answer_for(tool(None, HOUR)).state is State.UNKNOWN


def test_a_new_schedule_of_velero_without_a_cron_expression_is_inactive():
    schedule, *others = velero(None, HOUR)
    del schedule["spec"]["schedule"]

    assert answer_for([schedule, *others]).state is State.INACTIVE


@pytest.mark.parametrize("tool", TOOLS)
@pytest.mark.parametrize(("age", "state"), [(3 * DAY, State.COVERED), (YEAR, State.UNKNOWN)])
def test_a_copy_is_judged_as_of_its_snapshot_until_that_is_old(tool, age, state):
    assert answer_for(copied(tool(age + HOUR), age)).state is state


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param(snapshots(5 * DAY), id="daily-snapshots-stopped"),
        pytest.param(cronjob(YEAR, schedule="@yearly"), id="rare"),
        pytest.param(cronjob(DAY, schedule="0 0 31 2 *"), id="never-runs"),
        pytest.param(cronjob(-YEAR), id="future"),
        pytest.param(longhorn(YEAR, state="detached"), id="detached"),
        pytest.param(longhorn(None, lastBackupAt=placeholder("today")), id="redacted"),
        pytest.param(longhorn(None, lastBackupAt="today"), id="malformed"),
        pytest.param([*velero(DAY), backup(HOUR, "PartiallyFailed")], id="one-failure"),
    ],
)
def test_weak_evidence_neither_passes_nor_fails(objects):
    assert answer_for(objects).state is State.UNKNOWN


def test_one_working_tool_is_enough():
    assert answer_for([*velero(YEAR), *cronjob(DAY)]).state is State.COVERED


def test_a_failed_manual_backup_does_not_hide_a_stopped_schedule():
    manual = make("velero.io/v1/Backup", status={"phase": "Failed"})
    assert answer_for([*velero(YEAR), manual]).is_overdue


@pytest.mark.parametrize("objects", [velero(210 * DAY), [*velero(None, HOUR), *FAILED_WEEK]])
def test_a_stopped_or_failing_schedule_fails_without_any_claim(objects):
    finding = finding_of(check_last_success, objects)
    assert failures([finding]) == [("Schedule shop/nightly", "backup-overdue")]


def test_a_namespace_is_not_added_to_a_failing_schedule_if_another_works():
    failing = velero(None, namespaces=["other"], name="broken")
    working = velero(DAY, namespaces=["other"])
    assert "shop/nightly" in answer_for([failing[0], *working]).remedy


@pytest.mark.parametrize(
    ("success", "expected"), [(9 * DAY, [("Schedule shop/nightly", "run-failed")]), (HOUR, [])]
)
def test_failed_backups_are_reported_under_their_schedule_until_one_completes(success, expected):
    objects = [*velero(success), *FAILED_WEEK]
    summaries = [summarize(obj, obj["apiVersion"], obj["kind"]) for obj in objects]
    assert failures(judged(*summaries)) == expected


@pytest.mark.parametrize(
    ("namespaces", "tag", "verdict", "state"),
    [
        (["sh*"], "v1.17.0", "failed", State.NOT_SELECTED),
        (["sh*"], "1.9.7@sha256:0a", "failed", State.NOT_SELECTED),
        (["sh*"], "latest", "not evaluated", State.UNKNOWN),
        (["sh*"], "v1.18.0", "passed", State.COVERED),
        (["*"], "v1.17.0", "passed", State.COVERED),
        (["sh*", "shop"], "v1.17.0", "passed", State.COVERED),
    ],
)
def test_a_namespace_pattern_needs_velero_1_18(namespaces, tag, verdict, state):
    objects = velero(DAY, namespaces=namespaces, tag=tag)
    plan = SimpleNamespace(namespace="shop", namespaces=["shop"])
    omissions = omissions_of(Judge(), cluster_of(objects), objects[:1], plan)

    assert finding_of(check_scope, objects).verdict == verdict
    assert answer_for(objects).state is state
    assert bool(omissions) is (verdict == "failed")


@pytest.mark.parametrize(
    ("spec", "status", "verdict"),
    [
        ({}, {"expiration": ago(HOUR)}, "failed"),
        ({}, {"progress": {"itemsBackedUp": 0}}, "failed"),
        ({}, {"startTimestamp": ago(8 * DAY)}, "failed"),
        ({}, {"progress": {}}, "not evaluated"),
        ({"includedNamespaces": ["blog"]}, {}, "not evaluated"),
        ({"excludedNamespaces": ["sh*"]}, {}, "not evaluated"),
        ({}, {"expiration": ago(-DAY), "progress": {"itemsBackedUp": 7}}, "passed"),
        ({}, {"startTimestamp": None}, "passed"),
        ({"includedNamespaces": [placeholder("a")]}, {"expiration": placeholder("b")}, "passed"),
    ],
)
def test_a_completed_backup_counts_only_if_it_can_restore_recent_data(spec, status, verdict):
    completed = {**backup(2 * HOUR), "spec": spec}
    completed["status"].update(status)
    objects = [*velero(None, 3 * HOUR), completed]

    states = {"failed": State.INACTIVE, "not evaluated": State.UNKNOWN, "passed": State.COVERED}
    assert finding_of(check_last_success, objects).verdict == verdict
    assert answer_for(objects).state is states[verdict]
