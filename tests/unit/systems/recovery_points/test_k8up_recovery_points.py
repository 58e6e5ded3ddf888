"""A K8up Schedule counts for a claim that it selects, if a recent Snapshot has its path."""

from functools import partial

import pytest

from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.models.backups.tools import THEN_BACK_UP, State
from pytest_k8sha.systems.k8up.backends import Backend
from pytest_k8sha.systems.k8up.backup_tools import BACKUP_TOOLS
from tests.unit.models.diagnosis.test_health import DAY, HOUR, ago, make
from tests.unit.systems.recovery_points.sample import (
    MINIO_URL,
    YEAR,
    best_answer,
    claim,
    condition,
    egress_policy,
    secret,
)

answer = partial(best_answer, BACKUP_TOOLS)
S3 = {"s3": {"endpoint": "https://s3.amazonaws.com", "bucket": "backups"}}
OPTED_OUT = {"k8up.io/backup": "false"}


def schedule(default_backend=S3, namespace="shop", **backup):
    spec = {"backend": default_backend, "backup": {"schedule": "@daily-random", **backup}}
    return make("k8up.io/v1/Schedule", "nightly", spec=spec, age=YEAR, namespace=namespace)


def backup(reason="Succeeded"):
    status = {"conditions": [condition("Completed", "True", reason, HOUR)]}
    return make("k8up.io/v1/Backup", status=status, owner=schedule(), age=HOUR)


def snapshot(path="/data/data", age=HOUR, repository="s3:https://s3.amazonaws.com/backups"):
    spec = {"id": "0123abcd99", "date": ago(age), "paths": [path], "repository": repository}
    return make("k8up.io/v1/Snapshot", spec=spec, age=age)


def operator(replicas=1, **variables):
    env = [{"name": name, "value": value} for name, value in variables.items()]
    pod = {"containers": [{"name": "k8up-operator", "image": "k8up:v2", "env": env}]}
    return make("apps/v1/Deployment", spec={"replicas": replicas, "template": {"spec": pod}})


GOOD = [schedule(), backup(), snapshot()]


@pytest.mark.parametrize(
    ("objects", "state"),
    [
        pytest.param(GOOD, State.COVERED, id="recent"),
        pytest.param([schedule(namespace="blog")], State.NOT_SELECTED, id="other-namespace"),
        pytest.param(
            [schedule(), backup(), snapshot(age=9 * DAY)], State.INACTIVE, id="no-longer-saved"
        ),
        pytest.param(
            [schedule(), backup(), snapshot("/data/data-2")], State.NO_DATA, id="other-claim"
        ),
        pytest.param([schedule(), backup("Failed")], State.INACTIVE, id="only-failures"),
        pytest.param([schedule(), backup("Failed"), snapshot()], State.UNKNOWN, id="one-failure"),
        pytest.param(
            [schedule(), backup(), operator()], State.COVERED, id="release-without-snapshots"
        ),
        pytest.param([schedule(), backup()], State.UNKNOWN, id="unknown-operator"),
        pytest.param([*GOOD, operator(0)], State.BLOCKED, id="stopped-operator"),
        pytest.param(
            [schedule(labelSelectors=[{"matchLabels": {"a": "b"}}])],
            State.NOT_SELECTED,
            id="selector",
        ),
        pytest.param(
            [
                schedule(backend={"s3": {"endpoint": MINIO_URL}}),
                snapshot(repository=f"s3:{MINIO_URL}/backups"),
            ],
            State.IN_CLUSTER,
            id="own-backend-inside",
        ),
        pytest.param(
            [schedule({"local": {"mountPath": "/repo"}}), snapshot(repository="/repo")],
            State.IN_CLUSTER,
            id="local",
        ),
        pytest.param(
            [
                schedule({**S3, "envFrom": [{"secretRef": {"name": "gone"}}]}),
                snapshot(),
                secret("other", {}),
            ],
            State.BLOCKED,
            id="no-secret",
        ),
    ],
)
@pytest.mark.parametrize("view", [dict, redact])
def test_the_state_of_a_schedule_on_a_cluster_and_on_its_copy(objects, state, view):
    assert answer(map(view, objects)).state is state


@pytest.mark.parametrize(
    ("data", "state"),
    [
        (claim(annotations=OPTED_OUT), State.EXCLUDED),
        (claim(annotations={"k8up.io/backup": "yes"}), State.EXCLUDED),
        (claim(mode="ReadWriteOncePod"), State.NOT_SELECTED),
        (claim(age=60), State.UNKNOWN),
    ],
)
def test_a_successful_backup_does_not_cover_a_claim_that_it_skips(data, state):
    assert answer(GOOD, data).state is state


def test_a_claim_that_was_skipped_fails_until_the_next_backup():
    objects = [schedule(), backup(), snapshot("/data/data-2")]

    assert answer(objects, claim(annotations=OPTED_OUT)).remedy.endswith(THEN_BACK_UP)
    assert answer(objects).state is State.NO_DATA
    assert answer([*objects, snapshot()]).state is State.COVERED


def test_the_operator_can_require_the_annotation():
    objects = [*GOOD, operator(BACKUP_SKIP_WITHOUT_ANNOTATION="true")]

    assert answer(objects).state is State.NOT_SELECTED
    assert answer(objects, claim(annotations={"k8up.io/backup": "true"})).state is State.COVERED


def test_a_snapshot_in_another_repository_does_not_count():
    assert answer([schedule(), snapshot(repository=f"s3:{MINIO_URL}/backups")]).is_overdue


def test_a_backup_command_covers_a_database_whose_files_are_skipped():
    annotations = {"k8up.io/backupcommand": "pg_dumpall", "k8up.io/file-extension": ".sql"}
    data = claim(annotations=OPTED_OUT, pod_annotations=annotations)
    assert answer([schedule(), snapshot("/shop-db.sql")], data).state is State.COVERED


def test_a_pre_backup_pod_may_dump_a_database():
    template = make("k8up.io/v1/PreBackupPod", spec={"backupCommand": "pg_dumpall", "pod": {}})
    assert answer([*GOOD, template], claim(annotations=OPTED_OUT)).state is State.UNKNOWN


@pytest.mark.parametrize(
    ("snapshot_id", "reason", "expected"),
    [("0123abcd", "Succeeded", ago(60)), ("0123abcd", "Failed", ""), ("ffff", "Succeeded", "")],
)
def test_only_a_successful_restore_of_this_data_is_shown(snapshot_id, reason, expected):
    spec = {"snapshot": snapshot_id, "restoreMethod": {"folder": {"claimName": "scratch"}}}
    status = {"conditions": [condition("Completed", "True", reason)]}
    assert (
        answer([*GOOD, make("k8up.io/v1/Restore", spec=spec, status=status, age=60)]).last_restore
        == expected
    )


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
    assert answer([*GOOD, egress_policy(ports, age)]).state is state


def test_a_schedule_without_a_spec_needs_no_secret():
    assert Backend({"metadata": {"name": "empty", "namespace": "shop"}}).secrets() == []
