"""Under an operator, a remedy names the fields of its object, since it reverts or regenerates everything else."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.experiments.databases.engine import Replication
from pytest_k8sha.experiments.databases.failover_trial import Case
from pytest_k8sha.experiments.databases.faults import FREEZE
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.systems.postgres.database import ENGINE, PostgresDatabase
from pytest_k8sha.systems.redis.database import DATABASE_ENGINES, RedisDatabase
from tests.unit.systems.postgres import test_postgres_session
from tests.unit.systems.redis.test_session import Scripted


def reports(
    monkeypatch: pytest.MonkeyPatch, replication: Replication, labels: dict[str, str]
) -> None:
    monkeypatch.setattr(PodDatabase, "replication", lambda _: replication)
    monkeypatch.setattr(PodDatabase, "pods", lambda _: [{"metadata": {"labels": labels}}])


def spilo(
    monkeypatch: pytest.MonkeyPatch, patroni: str, spec: dict[str, Any] | None
) -> Replication:
    """The plan names the database, with another name than that of its object. Without ``spec`` there is no operator."""

    def get(name: str, namespace: str) -> dict[str, Any]:
        if spec is None or (namespace, name) != ("shop", "acid-orders"):
            raise NotEvaluated("the kind is not served")
        return {"spec": spec}

    labels = {"application": "spilo", "cluster-name": "acid-orders"}
    reports(monkeypatch, test_postgres_session.replication("on", "", 0, patroni), labels)
    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(get=get))
    return PostgresDatabase(cluster, ENGINE, "shop", "orders", {}).replication()


def test_zalando_gets_the_fields_of_the_postgresql_object(monkeypatch: pytest.MonkeyPatch) -> None:
    replication = spilo(monkeypatch, "30,10,10,false,", {})
    assert "spec.patroni.synchronous_mode" in replication.loss_remedy
    assert "spec.patroni.ttl" in replication.outage_remedy


def test_zalando_is_not_told_to_set_what_is_set(monkeypatch: pytest.MonkeyPatch) -> None:
    assert (
        spilo(monkeypatch, "30,10,10,true,", {"patroni": {"synchronous_mode": True}}).loss_remedy
        == ""
    )


def test_a_paused_patroni_is_resumed_under_zalando_too(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "patronictl resume" in spilo(monkeypatch, "30,10,10,false,true", {}).outage_remedy


def test_spilo_without_the_operator_is_configured_with_patronictl(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert "spec." not in spilo(monkeypatch, "30,10,10,false,", None).loss_remedy


@pytest.mark.parametrize("has_operator", [True, False])
def test_opstree_gets_the_fields_of_the_redisreplication(
    has_operator: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    reports(
        monkeypatch,
        Scripted({}).replication(),
        {"redis_setup_type": "replication"} if has_operator else {},
    )
    cluster: Any = None
    remedy = (
        RedisDatabase(cluster, DATABASE_ENGINES[0], "shop", "carts", {}).replication().loss_remedy
    )
    assert [text in remedy for text in ("spec.storage", "spec.redisConfig.dynamicConfig")] == [
        has_operator
    ] * 2
    assert ("CONFIG SET" in remedy, "wait_for_replicas" in remedy) == (not has_operator, True)


def test_a_service_of_opstree_gets_a_remedy_for_its_probe(monkeypatch: pytest.MonkeyPatch) -> None:
    """The operator's own readiness probe never ends while the server hangs."""
    reports(monkeypatch, Scripted({}).replication(), {"redis_setup_type": "replication"})
    cluster: Any = None
    database = RedisDatabase(cluster, DATABASE_ENGINES[0], "shop", "carts", {})
    case = Case(database, cluster, FREEZE, guarded=False, replication=database.replication())
    assert "spec.readinessProbe" in case.service_remedy
