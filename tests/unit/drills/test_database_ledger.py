"""A drill's database ledger: which database it selects, which members it writes to, and what it knows about them."""

from __future__ import annotations

import threading
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.drills import database_ledger
from pytest_k8sha.drills.outage_causes.database_causes import DatabaseSearch, no_primary
from pytest_k8sha.drills.spec import Ledger
from pytest_k8sha.experiments.databases.write_store import temporary_store
from pytest_k8sha.experiments.writes.data_loss.writes import WriteOutcome
from tests.unit.experiments.databases.fakes import World, primary, replica


@pytest.fixture
def world(monkeypatch):
    return World(monkeypatch)


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def test_one_of_several_databases_must_be_named(world):
    world.pod("orders-0", primary())
    world.pod("cart-0", primary())
    with pytest.raises(
        Inconclusive, match=r"in shop, and there are 2.*cart, orders.*`ledger\.name`"
    ):
        database_ledger.find(world.discover(), Ledger(database=True, namespace="shop"))
    with pytest.raises(Inconclusive, match="one database named users in shop, and there are 0"):
        database_ledger.find(
            world.discover(), Ledger(database=True, namespace="shop", name="users")
        )
    [database] = database_ledger.find(world.discover(), Ledger(database=True, name="cart"))
    assert database.members() == ["cart-0"]


def test_a_cache_is_selected_only_by_name(world):
    world.pod("orders-0", primary())
    world.pod("cart-0", primary())
    cart, orders = world.discover()
    cart.exemption = lambda: "it is a cache"
    assert database_ledger.find([cart, orders], Ledger(database=True)) == [orders]
    assert database_ledger.find([cart, orders], Ledger(database=True, name="cart")) == [cart]


def test_the_shards_of_one_database_are_written_in_turn(world, stack):
    for number in range(2):
        world.pod(f"cart-{number}", primary(shard=str(number)))
        world.servers[f"cart-{number}"].replicates = False
    store = stack.enter_context(database_ledger.opened(world.discover(), Ledger(database=True)))
    assert [store.write(seq, b"") for seq in range(4)] == [WriteOutcome.OK] * 4
    assert [[record.seq for record in shard.read()] for shard in store.shards] == [[0, 2], [1, 3]]
    assert (str(store), len(store.read())) == ("the 2 shards of Toy shop/cart", 4)


def test_a_replica_that_would_accept_a_write_gets_none(world, stack):
    """That includes the old primary after a switchover."""
    writable = replica(writable_replica="read_only is off")
    world.pod("orders-0", writable)
    world.pod("orders-1", primary())
    old = world.servers["orders-1"]
    store = stack.enter_context(temporary_store(world.discover()[0]))
    for member in (writable, old):
        member.accepts_writes, member.replicates = True, False
    assert store.write(1, b"") is WriteOutcome.OK
    writable.status, old.status = old.status, writable.status
    assert store.write(2, b"") is WriteOutcome.OK
    assert [
        [r.seq for table in member.tables.values() for r in table] for member in (old, writable)
    ] == [[1], [2]]


def test_the_ledger_knows_when_there_is_no_primary(world, stack):
    world.pod("orders-0", primary())
    world.pod("orders-1", replica())
    store = stack.enter_context(temporary_store(world.discover()[0]))
    assert no_primary(store.database, store.statuses()) is None
    world.servers["orders-0"].status = None
    assert store.write(1, b"") is WriteOutcome.FAIL
    assert no_primary(store.database, store.statuses()).message == (
        "no member reports that it is the primary; orders-0 could not be asked (wrong password); orders-1 is a replica"
    )
    world.servers["orders-1"].status = primary().status
    assert store.write(2, b"") is WriteOutcome.OK
    assert no_primary(store.database, store.statuses()) is None


def test_a_slow_search_does_not_delay_the_diagnosis_and_the_next_one_gets_its_result(world):
    world.pod("orders-0", replica())
    release, searches = threading.Event(), []

    def databases(*_):
        searches.append(release.wait(30))
        return world.discover()

    search = DatabaseSearch(SimpleNamespace(databases=databases))
    first = search.poll("east", ["shop"], clock.Deadline(0))
    assert (first.causes, first.unread) == ([], ["databases: their members have not responded yet"])
    release.set()
    assert [cause.reason for cause in search.poll("east", ["shop"], clock.Deadline(30)).causes] == [
        "NoPrimary"
    ]
    assert searches == [True]
