"""How psql logs in, what a PostgreSQL server's settings mean for a failover, and which pods are examined."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any, cast

import pytest

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.databases import discovery
from pytest_k8sha.experiments.databases.engine import Login, Replication
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused
from pytest_k8sha.systems.cloudnativepg.failover_settings import SYNCHRONOUS, with_settings
from pytest_k8sha.systems.postgres.database import ENGINE
from pytest_k8sha.systems.postgres.psql import CONNECT, Psql
from pytest_k8sha.systems.postgres.session import PostgresSession

CHART = {
    "POSTGRES_USER": "app",
    "POSTGRES_PASSWORD": "own",
    "POSTGRES_POSTGRES_PASSWORD_FILE": "secret",
}


@pytest.mark.parametrize(
    ("variables", "login", "expected"),
    [
        ({}, Login(), "postgres|||"),
        (
            {"POSTGRES_USER": "app", "POSTGRES_PASSWORD_FILE": "secret"},
            Login(),
            "app|from a $file||",
        ),
        ({**CHART, "POSTGRESQL_PORT_NUMBER": "5433"}, Login(), "postgres|from a $file||5433"),
        ({**CHART, "POSTGRES_USER": "postgres"}, Login(), "postgres|own||"),
        (
            {"POSTGRESQL_PASSWORD": "own", "POSTGRESQL_POSTGRES_PASSWORD": "unused"},
            Login(),
            "postgres|own||",
        ),
        (CHART, Login(user="app", port=6432), "app|own||6432"),
        ({"POSTGRESQL_USERNAME": "app", "POSTGRESQL_PASSWORD": "own"}, Login(), "app|own||"),
        ({"PGUSER_SUPERUSER": "root", "PGPASSWORD_SUPERUSER": "spilo"}, Login(), "root|spilo||"),
        (
            {"PATRONI_SUPERUSER_PASSWORD": "patroni", "MINE": "named"},
            Login(password_env="MINE"),
            "postgres|named||",
        ),
        (
            {"PGHOST": "/controller/run", "PGPORT": "5432"},
            Login(),
            "postgres||/controller/run|5432",
        ),
        ({"PGHOST": "orders-0.orders"}, Login(), "postgres|||"),
    ],
)
def test_psql_logs_in_to_its_own_server(
    variables: dict[str, str], login: Login, expected: str, tmp_path: Path
) -> None:
    """A replica whose PGHOST names the primary must not be taken for a second primary."""
    (tmp_path / "secret").write_text("from a $file\n")
    (tmp_path / "psql").write_text('#!/bin/sh\nprintf %s "$PGUSER|$PGPASSWORD|$PGHOST|$PGPORT"')
    (tmp_path / "psql").chmod(0o755)
    env = {**variables, "PATH": f"{tmp_path}:{os.defpath}"}
    assert (
        processes.run(
            login.shell(CONNECT, "postgres", ""), env=env, cwd=tmp_path, timeout=60
        ).stdout
        == expected
    )


def test_a_rejected_login_says_how_to_name_another() -> None:
    error = SqlRefused('psql: error: FATAL:  password authentication failed for user "postgres"')
    reason = Psql(cast(Any, None), "orders-0", "shop")._describe_failure(error)
    assert reason.startswith(
        'password authentication failed for user "postgres"; set `user` and `password_env`'
    )


def replication(commit: str, names: str, standbys: int, patroni: str | None = "") -> Replication:
    """``patroni`` is its ttl, loop_wait, retry_timeout, synchronous_mode and pause; None if reading it is refused."""

    def sql(statement: str) -> list[tuple[str, ...]]:
        if "patroni" not in statement:
            return [(commit, names, str(standbys))]
        if patroni is None:
            raise SqlRefused("permission denied for function pg_read_file")
        return [tuple(patroni.split(","))] if patroni else []

    return PostgresSession(cast(Any, sql)).replication()


@pytest.mark.parametrize(
    ("commit", "names", "standbys", "synchronous"),
    [
        ("on", "*", 1, True),
        ("remote_write", "ANY 1 (a, b)", 2, True),
        ("on", "*", 0, False),
        ("on", "", 0, False),
        ("local", "*", 1, False),
        ("off", "*", 1, False),
    ],
)
def test_synchronous_needs_both_settings_and_a_standby(
    commit: str, names: str, standbys: int, synchronous: bool
) -> None:
    found = replication(commit, names, standbys, None)
    assert (found.synchronous, found.failover) == (synchronous, None)
    assert found.setting.startswith(
        f"synchronous_commit = {commit}, synchronous_standby_names = '{names}'"
    )


def test_the_remedy_for_patroni_names_only_what_is_wrong() -> None:
    hasty = replication("off", "b", 1, "30,10,10,true,")
    assert (hasty.failover, hasty.detection, hasty.loss_remedy) == (
        True,
        30,
        "set synchronous_commit to on",
    )
    slow = replication("on", "", 0, "30,10,60,false,false")
    assert slow.setting.endswith("Patroni: synchronous_mode = false, ttl = 30, retry_timeout = 60")
    assert slow.loss_remedy.startswith(
        "set synchronous_mode to true with `patronictl edit-config`; raise ttl to 130,"
    )


def test_a_paused_patroni_has_no_failover() -> None:
    found = replication("on", "b", 1, "30,10,10,quorum,true")
    assert found.failover is False
    assert "patronictl resume" in found.outage_remedy


@pytest.mark.parametrize(
    ("spec", "detection"),
    [
        ({}, 45),
        (
            {
                "probes": {
                    kind: {"periodSeconds": 1, "failureThreshold": 1}
                    for kind in ("readiness", "liveness")
                }
            },
            45,
        ),
        ({"failoverDelay": 300}, 345),
        ({"livenessProbeTimeout": 90, "primaryLease": {"leaseDurationSeconds": 60}}, 150),
        ({"probes": {"readiness": {"periodSeconds": 20, "failureThreshold": 6}}}, 135),
    ],
)
def test_a_partition_outlasts_the_detection_of_cloudnativepg(
    spec: dict[str, Any], detection: float
) -> None:
    assert with_settings(replication("on", "", 0), spec).detection == detection


def test_the_remedy_for_cloudnativepg_names_only_what_is_wrong() -> None:
    unfenced = {"probes": {"liveness": {"isolationCheck": {"enabled": False}}}}
    found = with_settings(replication("on", "", 0), unfenced)
    assert (
        found.loss_remedy
        == f"{SYNCHRONOUS}; set spec.probes.liveness.isolationCheck.enabled to true"
    )
    synchronous = {"postgresql": {"synchronous": {"method": "any", "number": 1}}}
    assert (
        with_settings(replication("off", "*", 1), synchronous).loss_remedy
        == "set synchronous_commit to on"
    )


@pytest.mark.parametrize(
    ("image", "is_server"),
    [
        ("postgres:15", True),
        ("docker.io/bitnami/postgresql-repmgr:16", True),
        ("ghcr.io/zalando/spilo-17:4.0-p2", True),
        ("prometheuscommunity/postgres-exporter", False),
    ],
)
def test_a_statefulset_without_operator_labels_is_examined(image: str, is_server: bool) -> None:
    """An exporter is examined too, but its image alone does not make it a server."""
    container = {"name": "main", "image": image}
    pod = {"spec": {"containers": [{"name": "proxy", "image": "nginx"}, container]}}
    assert discovery._candidates(ENGINE, pod, None) == [container]
    assert discovery.has_server_image(ENGINE, container) == is_server
