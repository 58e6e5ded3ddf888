"""A ReplicationSource counts for the claim that it names, if it has recently copied that out of the cluster."""

from functools import partial

import pytest

from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.models.backups.tools import State, Survives
from pytest_k8sha.systems.volsync.backup_tools import BACKUP_TOOLS
from tests.unit.models.diagnosis.test_health import DAY, HOUR, NOW, ago, make
from tests.unit.systems.recovery_points.sample import (
    MINIO_URL,
    YEAR,
    best_answer,
    claim,
    egress_policy,
    secret,
)

answer = partial(best_answer, BACKUP_TOOLS)
DAILY = {"schedule": "0 2 * * *"}
FAILED = {"latestMoverStatus": {"result": "Failed"}}


def repository(address="s3:https://s3.amazonaws.com/backups/data", name="repo"):
    return secret(name, {"RESTIC_REPOSITORY": address})


def source(success=HOUR, *, mover=None, status=(), age=YEAR, namespace="shop", **changes):
    spec = {
        "sourcePVC": "data",
        "trigger": DAILY,
        **(mover or {"restic": {"repository": "repo"}}),
        **changes,
    }
    status = dict(status)
    if success:
        status["lastSyncTime"] = ago(success)
    kind = "volsync.backube/v1alpha1/ReplicationSource"
    return make(kind, spec["sourcePVC"], spec=spec, status=status, age=age, namespace=namespace)


@pytest.mark.parametrize(
    ("obj", "state"),
    [
        pytest.param(source(), State.COVERED, id="recent"),
        pytest.param(source(trigger={}), State.COVERED, id="continuous"),
        pytest.param(source(namespace="blog"), State.NOT_SELECTED, id="other-namespace"),
        pytest.param(source(sourcePVC="data-old"), State.NOT_SELECTED, id="other-claim"),
        pytest.param(source(paused=True), State.INACTIVE, id="paused"),
        pytest.param(source(3 * DAY), State.INACTIVE, id="overdue"),
        pytest.param(source(None, age=HOUR), State.UNKNOWN, id="new"),
        pytest.param(source(None, age=HOUR, status=FAILED), State.INACTIVE, id="only-failures"),
        pytest.param(source(status=FAILED), State.UNKNOWN, id="one-failure"),
        pytest.param(source(3 * DAY, trigger={"manual": "a"}), State.UNKNOWN, id="manual"),
        pytest.param(source(30 * DAY, trigger={"manual": "a"}), State.INACTIVE, id="manual-once"),
        pytest.param(
            source(trigger={**DAILY, "manual": "a"}), State.BLOCKED, id="schedule-turned-off"
        ),
        pytest.param(
            source(mover={"restic": {"repository": "gone"}}), State.BLOCKED, id="no-secret"
        ),
        pytest.param(source(None, mover={"syncthing": {}}), State.BLOCKED, id="no-peers"),
        pytest.param(source(mover={"paused": False}), State.BLOCKED, id="no-mover"),
        pytest.param(source(mover={"restic": {}}), State.BLOCKED, id="no-repository"),
        pytest.param(
            source(None, mover={"external": {"provider": "a"}}), State.UNKNOWN, id="external"
        ),
        pytest.param(
            source(mover={"rsyncTLS": {"address": "dr.example.com"}}), State.COVERED, id="rsync"
        ),
        pytest.param(
            source(mover={"rsync": {"address": "minio.shop.svc"}}),
            State.IN_CLUSTER,
            id="rsync-inside",
        ),
    ],
)
@pytest.mark.parametrize("view", [dict, redact])
def test_the_state_of_a_source_on_a_cluster_and_on_its_copy(obj, state, view):
    assert answer([view(obj), view(repository())]).state is state


@pytest.mark.parametrize(
    ("address", "survives"),
    [
        (f"s3:{MINIO_URL}/data", Survives.VOLUME),
        ("rest:https://me:hunter2@backup.example.com/data", Survives.CLUSTER),
        ("b2:backups:data", Survives.CLUSTER),
        ("/mnt/nas/data", Survives.CLUSTER),
        ("/repository/data", Survives.UNKNOWN),
        ("rclone:hunter2:data", Survives.UNKNOWN),
    ],
)
def test_the_place_comes_from_the_secret_without_its_credentials(address, survives):
    share = {
        "mountPath": "nas",
        "volumeSource": {"nfs": {"server": "nas.example.com", "path": "/"}},
    }
    result = answer(
        [
            source(mover={"restic": {"repository": "repo", "moverVolumes": [share]}}),
            repository(address),
        ]
    )

    assert result.survives is survives
    assert "hunter2" not in repr(result)


def test_a_secret_that_may_not_be_read_is_an_unknown_place():
    result = answer([source(), repository(f"s3:{MINIO_URL}/data")], forbidden=["Secret"])
    assert (result.state, result.survives) == (State.COVERED, Survives.UNKNOWN)


@pytest.mark.parametrize(
    ("text", "survives"),
    [
        (
            f"[a]\ntype = crypt\nremote = b:data\n[b]\ntype = s3\nendpoint = {MINIO_URL}",
            Survives.VOLUME,
        ),
        ("[a]\ntype = b2", Survives.CLUSTER),
        ("[a]\nremote = a:", Survives.UNKNOWN),
        ("encrypted", Survives.UNKNOWN),
    ],
)
def test_the_place_of_rclone_is_that_of_its_innermost_remote(text, survives):
    mover = {"rclone": {"rcloneConfig": "conf", "rcloneConfigSection": "a"}}
    assert answer([source(mover=mover), secret("conf", {"rclone.conf": text})]).survives is survives


def test_two_claims_cannot_share_a_repository():
    other = source(sourcePVC="logs", mover={"restic": {"repository": "second"}})
    objects = [
        source(),
        other,
        repository(),
        repository(name="second"),
        make("v1/PersistentVolumeClaim", "logs"),
    ]
    result = answer(objects)

    assert result.state is State.BLOCKED
    assert result.remedy.endswith(result.then_back_up)  # the new repository is empty


@pytest.mark.parametrize("mover", [{}, {"copyMethod": "Direct"}])
def test_a_new_restic_mover_needs_a_copy_method(mover):
    result = answer([source(mover={"restic": mover})])

    assert result.state is State.BLOCKED
    assert ("copyMethod" in result.remedy) is (not mover)


def test_the_remedy_for_a_store_names_the_trigger_that_must_not_stay():
    """A copy on demand needs a manual trigger, which turns off the schedule."""
    inside = answer([source(), repository(f"s3:{MINIO_URL}/backups")])
    triggered = answer([source(trigger={**DAILY, "manual": "a"}), repository()])

    assert (inside.state, "spec.trigger.manual" in inside.remedy) == (State.IN_CLUSTER, True)
    assert triggered.state is State.BLOCKED


def test_the_recovery_point_is_the_start_of_the_copy():
    result = answer([source(status={"lastSyncDuration": "2h0m0s"}), repository()])
    assert seconds_of(result.last_success) == NOW - 3 * HOUR


def test_a_recreated_claim_is_not_in_the_last_copy():
    result = answer([source(), repository()], claim(age=60))
    assert (result.state, result.last_success) == (State.UNKNOWN, "")


@pytest.mark.parametrize(
    ("ports", "age", "state"),
    [
        ([53], 60, State.BLOCKED),
        ([53], YEAR, State.UNKNOWN),
        ([443], 60, State.BLOCKED),
        ([443], YEAR, State.UNKNOWN),
        ([53, 443], 60, State.COVERED),
    ],
)
def test_a_policy_that_is_newer_than_the_last_success_can_block_the_upload(ports, age, state):
    assert answer([source(), repository(), egress_policy(ports, age)]).state is state


def test_a_mover_needs_no_dns_for_an_ip_address():
    store = repository("s3:https://198.51.100.7/backups/data")

    assert answer([source(), store, egress_policy([443], 60)]).state is State.COVERED


@pytest.mark.parametrize(("name", "state"), [("disks", State.COVERED), ("gone", State.BLOCKED)])
def test_the_snapshot_class_must_exist(name, state):
    mover = {
        "restic": {"repository": "repo", "copyMethod": "Snapshot", "volumeSnapshotClassName": name}
    }
    existing = make("snapshot.storage.k8s.io/v1/VolumeSnapshotClass", "disks")
    assert answer([source(mover=mover), repository(), existing]).state is state


def test_a_stopped_operator_makes_no_copies():
    operator = make(
        "apps/v1/Deployment", spec={"replicas": 0}, labels={"app.kubernetes.io/name": "volsync"}
    )
    assert answer([source(), repository(), operator]).state is State.BLOCKED


def test_a_mover_that_skipped_an_empty_volume_does_not_pass():
    mover = {"result": "Successful", "logs": "== Directory is empty skipping backup ==="}
    assert (
        answer([repository(), source(status={"latestMoverStatus": mover})]).state is State.UNKNOWN
    )
