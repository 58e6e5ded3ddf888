"""`cluster.writes` finds the database that a test names, and follows its primary."""

from __future__ import annotations

import gc
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.databases.selection import database_of
from pytest_k8sha.experiments.databases.write_store import DatabaseStore
from pytest_k8sha.experiments.writes.data_loss.writes import WriteOutcome
from tests.unit.experiments.databases.fakes import World, primary


class FakeDatabase:
    def __init__(self, *members: str) -> None:
        self.rows: dict[str, list[int]] = {member: [] for member in members}
        self.primary = members[0]

    def members(self) -> list[str]:
        return list(self.rows)

    def connect(self, member: str, _table: str) -> SimpleNamespace:
        def write(seq: int, _payload: bytes) -> WriteOutcome:
            if member != self.primary:
                return WriteOutcome.FAIL
            self.rows[member].append(seq)
            return WriteOutcome.OK

        return SimpleNamespace(write=write, close=lambda: None)


def make(api_version: str, kind: str, name: str, owner: Any = None) -> dict[str, Any]:
    metadata: dict[str, Any] = {"name": name, "namespace": "shop"}
    if owner:
        reference = {key: owner[key] for key in ("apiVersion", "kind")}
        metadata["ownerReferences"] = [reference | {"name": owner["metadata"]["name"]}]
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata}


ORDERS = make("example.com/v1", "Database", "orders")
SERVERS = make("apps/v1", "StatefulSet", "db", ORDERS)
PODS = [
    make("v1", "Pod", "db-0", SERVERS),
    make("v1", "Pod", "db-1", SERVERS),
    make("v1", "Pod", "cache"),
]
RESOURCES = {
    "Pod": SimpleNamespace(list=lambda _: PODS),
    "StatefulSet": SimpleNamespace(find=lambda *_: SERVERS),
}
CLUSTER = SimpleNamespace(name="east", resource=lambda _, kind: RESOURCES[kind])


def test_writes_follow_a_failover() -> None:
    database = FakeDatabase("db-0", "db-1")
    store = DatabaseStore(database, "table")
    store.write(1, b"")

    database.primary = "db-1"
    assert store.write(2, b"") is WriteOutcome.OK

    assert database.rows == {"db-0": [1], "db-1": [2]}


def test_writes_reach_a_pod_with_a_new_name() -> None:
    database = FakeDatabase("db-old")
    store = DatabaseStore(database, "table")
    store.write(1, b"")

    database.rows = {"db-new": []}
    database.primary = "db-new"
    store.write(2, b"")
    store.write(3, b"")

    assert database.rows == {"db-new": [3]}


def test_a_custom_resource_selects_the_database_in_its_pods() -> None:
    orders = FakeDatabase("db-0", "db-1")

    assert database_of(CLUSTER, ORDERS, [FakeDatabase("cache"), orders]) is orders


def test_another_database_of_the_namespace_is_not_selected() -> None:
    with pytest.raises(UsageError):
        database_of(CLUSTER, ORDERS, [FakeDatabase("cache")])


def test_of_several_shards_the_test_must_name_one() -> None:
    with pytest.raises(UsageError) as refusal:
        database_of(CLUSTER, ORDERS, [FakeDatabase("db-0"), FakeDatabase("db-1")])

    assert refusal.value.allowed == ["pod/db-0", "pod/db-1"]


def test_the_garbage_collector_leaves_tables_to_the_journal(monkeypatch) -> None:
    world = World(monkeypatch)
    world.pod("orders-0", primary())
    [database] = world.discover()

    database.temporary_tables(["abandoned"])
    gc.collect()

    assert "abandoned" in world.servers["orders-0"].tables
