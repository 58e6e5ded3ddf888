"""A CloudNativePG Cluster needs a recent base backup in the archive to which it writes its WAL."""

from functools import partial

import pytest

from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.models.backups.tools import State, Survives
from pytest_k8sha.systems.cloudnativepg.backup_tools import BACKUP_TOOLS
from tests.unit.models.diagnosis.test_health import HOUR, ago, make
from tests.unit.systems.recovery_points.sample import (
    MINIO_URL,
    YEAR,
    best_answer,
    claim,
    condition,
)

answer = partial(
    best_answer,
    BACKUP_TOOLS,
    data=claim(labels={"cnpg.io/cluster": "db"}, driver="rbd.csi.ceph.com"),
)
API = "postgresql.cnpg.io/v1"
PLUGIN = "barman-cloud.cloudnative-pg.io"
BUCKET = {"destinationPath": "s3://backups/"}
WINDOW = {"lastSuccessfulBackupTime": ago(5 * HOUR)}


def plugin(**parameters):
    return {
        "name": PLUGIN,
        "isWALArchiver": True,
        "parameters": {"barmanObjectName": "store", **parameters},
    }


def database(archiving="True", name="db", **spec):
    status = {
        "readyInstances": 1,
        "conditions": [condition("ContinuousArchiving", archiving, "Reported")],
    }
    return make(
        f"{API}/Cluster",
        name,
        spec={"instances": 1, **(spec or {"plugins": [plugin()]})},
        status=status,
    )


def object_store(window=WINDOW, **configuration):
    spec = {"configuration": BUCKET | configuration}
    return make(
        "barmancloud.cnpg.io/v1/ObjectStore",
        "store",
        spec=spec,
        status={"serverRecoveryWindow": {"db": window}},
    )


def schedule(method="plugin", age=YEAR):
    spec = {"cluster": {"name": "db"}, "schedule": "0 0 2 * * *", "method": method}
    if method == "plugin":
        spec["pluginConfiguration"] = {"name": PLUGIN}
    return make(f"{API}/ScheduledBackup", spec=spec, age=age)


def backup(method="plugin", phase="completed", age=5 * HOUR, **status):
    spec = {"cluster": {"name": "db"}, "method": method}
    return make(f"{API}/Backup", spec=spec, status={"phase": phase, **status}, age=age)


def in_tree(**configuration):
    method = "barmanObjectStore"
    return [
        database(backup={method: BUCKET | configuration}),
        schedule(method),
        backup(method, serverName="db"),
    ]


GOOD = [database(), object_store(), schedule()]


@pytest.mark.parametrize(
    ("objects", "state"),
    [
        pytest.param(GOOD, State.COVERED, id="recovery-window"),
        pytest.param(in_tree(), State.COVERED, id="in-tree"),
        pytest.param(in_tree(endpointURL=MINIO_URL), State.IN_CLUSTER, id="in-tree-inside"),
        pytest.param(in_tree(serverName="db-2"), State.INACTIVE, id="in-tree-renamed"),
        pytest.param(
            [database(), object_store(endpointURL=MINIO_URL), schedule()],
            State.IN_CLUSTER,
            id="inside",
        ),
        pytest.param(
            [database("False"), object_store(), schedule()], State.BLOCKED, id="archiving-fails"
        ),
        pytest.param([database(), schedule(), backup()], State.BLOCKED, id="no-object-store"),
        pytest.param(
            [database(), object_store(), schedule("barmanObjectStore")],
            State.BLOCKED,
            id="old-method",
        ),
        pytest.param([database(), object_store({})], State.NOT_SELECTED, id="only-wal"),
        pytest.param([database(), object_store({}), schedule(age=HOUR)], State.UNKNOWN, id="new"),
        pytest.param([*GOOD, backup(phase="failed", age=HOUR)], State.UNKNOWN, id="one-failure"),
        pytest.param(
            [database(replica={"enabled": False, "source": "a"})], State.NOT_SELECTED, id="promoted"
        ),
        pytest.param(
            [database(), object_store({}), schedule(age=HOUR), backup(phase="failed")],
            State.INACTIVE,
            id="first-backup-failed",
        ),
        pytest.param(
            [database(plugins=[plugin(serverName="db-2")]), object_store(), schedule(), backup()],
            State.INACTIVE,
            id="renamed",
        ),
        pytest.param(
            [
                database(backup={"volumeSnapshot": {}}),
                schedule("volumeSnapshot"),
                backup("volumeSnapshot"),
            ],
            State.IN_CLUSTER,
            id="snapshots-in-the-same-pool",
        ),
        pytest.param(
            [database(), object_store({}), schedule(), backup("volumeSnapshot")],
            State.INACTIVE,
            id="other-method",
        ),
    ],
)
@pytest.mark.parametrize("view", [dict, redact])
def test_the_state_of_a_database_on_a_cluster_and_on_its_copy(objects, state, view):
    assert answer(map(view, objects)).state is state


def test_archived_wal_makes_the_recovery_point_continuous():
    result = answer(GOOD)
    assert (result.last_success, result.is_continuous, result.survives) == (
        ago(5 * HOUR),
        True,
        Survives.CLUSTER,
    )


def test_an_object_store_that_may_not_be_read_is_an_unknown_place():
    result = answer([*GOOD, backup()], forbidden=["ObjectStore"])
    assert (result.state, result.survives) == (State.COVERED, Survives.UNKNOWN)


@pytest.mark.parametrize(("server_name", "expected"), [("db", "Cluster shop/copy"), ("other", "")])
def test_a_cluster_that_was_recovered_from_the_archive_is_the_last_restore(server_name, expected):
    external = {"name": "origin", "plugin": plugin(serverName=server_name)}
    copy = database(
        name="copy", bootstrap={"recovery": {"source": "origin"}}, externalClusters=[external]
    )
    assert answer([*GOOD, copy]).restored_by == expected


def test_a_base_backup_does_not_count_if_archiving_is_turned_off():
    skipping = database()
    skipping["metadata"]["annotations"] = {"cnpg.io/skipWalArchiving": "enabled"}

    assert answer([skipping, object_store(), schedule()]).state is State.BLOCKED
    assert answer([redact(skipping), object_store(), schedule()]).state is not State.COVERED


@pytest.mark.parametrize(
    ("archiving", "state"), [("True", State.UNKNOWN), ("False", State.COVERED)]
)
def test_an_archive_with_a_second_writer_does_not_pass(archiving, state):
    other = database(archiving, "staging", plugins=[plugin(serverName="db")])
    assert answer([*GOOD, other]).state is state


def test_the_backup_of_an_earlier_cluster_with_the_same_name_does_not_pass():
    recreated = database()
    recreated["metadata"]["creationTimestamp"] = ago(HOUR)
    assert answer([recreated, object_store(), schedule()]).state is State.UNKNOWN


@pytest.mark.parametrize("endpoint", ["https://s3.wasabisys.com", ""])
@pytest.mark.parametrize("has_new_backup", [False, True])
def test_a_new_endpoint_counts_only_after_a_backup_to_it(endpoint, has_new_backup):
    cluster, scheduled, _ = in_tree(endpointURL=endpoint)
    backups = [backup("barmanObjectStore", endpointURL=MINIO_URL)]
    if has_new_backup:
        backups.append(backup("barmanObjectStore", age=HOUR, endpointURL=endpoint))

    result = answer([cluster, scheduled, *backups])

    assert result.state is (State.COVERED if has_new_backup else State.UNKNOWN)
    assert bool(result.last_success) is has_new_backup


def with_new_backup(objects, server_name):
    """Returns the objects after "create a Backup", once the plugin has read its catalog again."""
    store = object_store()
    store["status"]["serverRecoveryWindow"] = {server_name: {"lastSuccessfulBackupTime": ago(60)}}
    created = backup(age=60, serverName=server_name)
    return [*(obj for obj in objects if obj["kind"] != "ObjectStore"), store, created]


@pytest.mark.parametrize(
    ("objects", "server_name"),
    [
        pytest.param([database(), schedule(), backup()], "db", id="no-object-store"),
        pytest.param(
            [database(plugins=[plugin(serverName="db-2")]), object_store(), schedule(), backup()],
            "db-2",
            id="renamed",
        ),
        pytest.param(
            [database(), object_store({"lastSuccessfulBackupTime": ago(90 * HOUR)}), schedule()],
            "db",
            id="overdue",
        ),
        pytest.param(
            [database(), object_store({}), schedule(age=HOUR), backup(phase="failed")],
            "db",
            id="only-failed",
        ),
    ],
)
def test_the_backup_that_a_remedy_asks_for_ends_the_finding(objects, server_name):
    before = answer(objects)
    assert before.state in {State.BLOCKED, State.INACTIVE}
    assert "create a Backup" in before.remedy

    assert answer(with_new_backup(objects, server_name)).state is State.COVERED
