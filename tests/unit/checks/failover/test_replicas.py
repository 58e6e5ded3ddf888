"""A database that replicates from another cluster is compared with its source, and with no other database."""

from __future__ import annotations

import base64

import pytest

from pytest_k8sha.checks.failover.replicas import survey
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.unit.addon_clusters import resource
from tests.unit.experiments.federation.listed_clusters import ListedCluster

STANDBY_SECRET = "standby.db.credentials"
ARCHIVE = {"s3_wal_path": "s3://wal/db"}


@pytest.fixture(autouse=True)
def inventories(monkeypatch):
    def read(cluster):
        objects = [*cluster.of_kind("StatefulSet"), *cluster.of_kind("Deployment")]
        return Inventory(workloads=list(map(Workload, objects)))

    monkeypatch.setattr(survey.inventory, "read", read)


def secret(name, password, **others):
    values = {"password": password, **others}
    data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
    return {**resource("Secret", f"ledger/{name}"), "data": data}


def workload(image, secrets, *, name="db", replicas=1, args=(), **values):
    """``secrets`` has the Secret of each variable. The Secret ``db`` is also mounted."""
    env = [{"name": key, "value": value} for key, value in values.items()]
    for key, source in secrets.items():
        env.append(
            {"name": key, "valueFrom": {"secretKeyRef": {"name": source, "key": "password"}}}
        )

    mounts = [{"name": "auth", "mountPath": "/auth/"}]
    container = {
        "name": "main",
        "image": image,
        "env": env,
        "args": list(args),
        "volumeMounts": mounts,
    }
    pod = {"containers": [container], "volumes": [{"name": "auth", "secret": {"secretName": "db"}}]}
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    return resource(
        "StatefulSet.apps", f"ledger/{name}", {"replicas": replicas, "template": template}
    )


def zalando(cluster, password, *others, **spec):
    database = resource("postgresql.acid.zalan.do", "ledger/db", {"numberOfInstances": 2, **spec})
    pods = workload("spilo-16", {"PGPASSWORD_STANDBY": STANDBY_SECRET})
    return ListedCluster(cluster, database, pods, secret(STANDBY_SECRET, password), *others)


def cloudnativepg(cluster, password, system_id="7", **spec):
    database = resource("Cluster.postgresql.cnpg.io", f"ledger/pg-{cluster}", spec)
    database["status"] = {"systemID": system_id}
    return ListedCluster(cluster, database, secret(f"pg-{cluster}-app", password))


def findings(*clusters, **primaries):
    by_name = {cluster.name: cluster for cluster in clusters}
    return list(survey.ReplicaSurvey(by_name, primaries).findings())


def results(*clusters, **primaries):
    found = findings(*clusters, **primaries)
    return ["suggestion" if each.suggestion else str(each.verdict) for each in found]


def test_another_password_is_reported_by_its_secret_alone():
    (finding,) = findings(
        zalando("east", "first-value"), zalando("west", "second-value", standby=ARCHIVE)
    )

    assert (finding.code, finding.suggestion) == ("different-login", False)
    assert [ref.name for ref in finding.related] == [STANDBY_SECRET]
    assert "-value" not in repr(finding)


def test_the_same_password_passes():
    assert results(zalando("east", "a"), zalando("west", "a", standby=ARCHIVE)) == ["passed"]


def test_one_instance_that_replays_an_archive_needs_no_login():
    west = zalando("west", "b", standby=ARCHIVE, numberOfInstances=1)

    assert results(zalando("east", "a"), west) == ["suggestion"]


def test_no_secret_of_independent_databases_is_read():
    clusters = [zalando("east", "a"), zalando("west", "b")]

    assert results(*clusters) == []
    assert [cluster.secrets_read for cluster in clusters] == [[], []]


def test_staging_is_not_taken_for_the_source():
    clusters = [zalando("staging", "b"), zalando("west", "a", standby=ARCHIVE)]

    assert results(*clusters) == ["not evaluated"]
    assert results(*clusters, zalando("east", "a")) == ["passed"]


def test_a_declaration_decides_between_two_possible_sources():
    clusters = [zalando("north", "b"), zalando("east", "a"), zalando("west", "a", standby=ARCHIVE)]

    assert results(*clusters) == ["not evaluated"]
    assert results(*clusters, west="east") == ["passed"]


def test_a_forbidden_secret_is_named():
    west = zalando("west", "a", standby=ARCHIVE)
    west.forbidden = "Secret"

    found = findings(zalando("east", "a"), west)

    assert {str(finding.verdict) for finding in found} == {"not evaluated"}
    assert STANDBY_SECRET in found[0].seen


@pytest.mark.parametrize(
    ("replica", "system_id", "expected"),
    [
        ({"enabled": True, "source": "origin"}, "7", ["failed"]),
        ({"primary": "pg-east", "source": "pg-east"}, "", ["failed"]),
        ({"enabled": True, "source": "origin"}, "", ["suggestion"]),
        ({"enabled": True, "source": "pg-east"}, "8", ["not evaluated"]),
        ({"enabled": False, "source": "pg-east"}, "7", []),
    ],
)
def test_a_replica_cluster_with_another_name(replica, system_id, expected):
    east = cloudnativepg("east", "a", replica={"primary": "pg-east", "source": "pg-west"})

    assert results(east, cloudnativepg("west", "b", system_id, replica=replica)) == expected


@pytest.mark.parametrize(
    ("image", "in_source", "in_replica", "settings"),
    [
        (
            "postgresql",
            "POSTGRES_PASSWORD",
            "POSTGRES_PASSWORD",
            {"POSTGRES_MASTER_HOST": "10.0.0.9"},
        ),
        (
            "postgres",
            "POSTGRES_PASSWORD",
            "POSTGRES_PASSWORD",
            {"args": ["pg_basebackup -R -h db.example"]},
        ),
        (
            "mysql",
            "MYSQL_ROOT_PASSWORD",
            "MYSQL_MASTER_ROOT_PASSWORD",
            {"MYSQL_MASTER_HOST": "db.example"},
        ),
        (
            "redis",
            "REDIS_PASSWORD",
            "REDIS_MASTER_PASSWORD",
            {"args": ["--replicaof", "db.example", "6379"]},
        ),
    ],
)
def test_a_server_that_follows_another_cluster(image, in_source, in_replica, settings):
    east = ListedCluster("east", workload(image, {in_source: "db"}), secret("db", "a"))
    west = ListedCluster("west", workload(image, {in_replica: "db"}, **settings), secret("db", "b"))

    assert results(east, west) == ["failed"]


def test_a_password_file_may_end_with_a_line_break():
    source = workload("postgres", {"POSTGRES_PASSWORD": "db"})
    replica = workload(
        "postgres", {}, POSTGRES_PASSWORD_FILE="/auth/password", PRIMARY_HOST="db.example"
    )
    east = ListedCluster("east", source, secret("db", "a"))

    assert results(east, ListedCluster("west", replica, secret("db", "a\n"))) == ["passed"]


@pytest.mark.parametrize("host", ["db", "db.ledger", "db-0.db.ledger.svc.cluster.local", "$(HOST)"])
def test_a_read_replica_within_its_cluster_is_not_compared(host):
    objects = [
        workload("postgres", {"POSTGRES_PASSWORD": "db"}),
        workload("postgres", {"POSTGRES_PASSWORD": "db"}, name="read", POSTGRES_MASTER_HOST=host),
        resource("Service", "ledger/db", "selector: {app: db}"),
    ]
    clusters = [ListedCluster(name, *objects, secret("db", name)) for name in ("east", "west")]

    assert results(*clusters) == []


@pytest.mark.parametrize(("name", "expected"), [("west", ["suggestion"]), ("staging", [])])
def test_a_stopped_database_may_get_the_primarys_data(name, expected):
    running = workload("postgres", {"POSTGRES_PASSWORD": "db"})
    stopped = workload("postgres", {"POSTGRES_PASSWORD": "db"}, replicas=0)
    east = ListedCluster("east", running, secret("db", "a"))

    assert results(east, ListedCluster(name, stopped, secret("db", "b"))) == expected


@pytest.mark.parametrize(
    ("in_east", "in_west", "expected"),
    [("a", "old", ["failed"]), ("a", "a", ["passed"]), ("other", "another", [])],
)
def test_a_client_with_its_own_copy_of_the_password(in_east, in_west, expected):
    client = workload("api", {"DATABASE_URL": "api", "API_TOKEN": "token"}, name="api")
    east = zalando("east", "a", client, secret("api", f"postgres://app:{in_east}@east/db"))
    west = zalando(
        "west", "a", client, secret("api", f"postgres://app:{in_west}@west/db"), standby=ARCHIVE
    )

    assert results(east, west) == ["passed", *expected]
    assert "token" not in west.secrets_read


def test_a_missing_secret_of_a_pod_is_left_to_the_checks_of_workloads():
    east = ListedCluster(
        "east", workload("postgres", {"POSTGRES_PASSWORD": "db"}), secret("db", "a")
    )
    replica = workload("postgres", {"POSTGRES_PASSWORD": "db"}, PRIMARY_HOST="db.example")

    assert results(east, ListedCluster("west", replica)) == ["not evaluated"]


def test_a_missing_secret_that_only_the_promotion_reads_is_reported():
    bootstrap = {"recovery": {"secret": {"name": "owner"}}}
    west = cloudnativepg("west", "a", replica={"enabled": True}, bootstrap=bootstrap)

    (finding,) = findings(cloudnativepg("east", "a"), west)

    assert finding.code == "missing-login"
