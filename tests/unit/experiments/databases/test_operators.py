"""The checks and drills work with a `DatabaseOperator`."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.checks.availability.stateful import database_replication
from pytest_k8sha.checks.restore.databases.dump_restore import DumpRestore
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.concurrent_writes import ConcurrentWrites
from pytest_k8sha.experiments.databases.database import SplitBrain
from pytest_k8sha.experiments.databases.write_store import temporary_store
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

NO_PODS: Any = SimpleNamespace(
    name="east", resource=lambda *_: SimpleNamespace(list=lambda *_, **__: [])
)


@dataclass
class Cart:
    """An in-memory database with two members."""

    name: str = "cart"
    namespace: str = "shop"
    writable: list[str] = field(default_factory=lambda: ["cart-1"])
    lag: dict[str, str] = field(default_factory=dict)
    tables: dict[str, list[Any]] = field(default_factory=dict)
    connections: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return f"Redis {self.namespace}/{self.name}"

    def members(self) -> list[str]:
        return ["cart-0", "cart-1"]

    def container(self, member: str) -> str:
        assert member in self.members()
        return "redis"

    def primaries(self) -> list[str]:
        return self.writable

    def is_synchronous(self) -> bool:
        return True

    def lagging(self, timeout: float) -> dict[str, str]:
        assert timeout > 0
        return self.lag

    @contextmanager
    def temporary_tables(self, names: Sequence[str]) -> Iterator[None]:
        self.tables = {name: [] for name in names}
        yield
        self.tables = {}

    def connect(self, member: str, table: str) -> Any:
        def write(seq: int, payload: bytes) -> WriteOutcome:
            if member not in self.writable:
                return WriteOutcome.FAIL
            self.tables[table].append(Record(seq, payload))
            return WriteOutcome.OK

        self.connections.append(member)
        return SimpleNamespace(
            write=write,
            read=lambda: self.tables[table],
            term=str,
            close=lambda: self.connections.remove(member),
        )


def discovered(cart: Cart) -> operators.Database:
    """Returns a database as the checks get it from a hook."""
    operator: Any = SimpleNamespace(
        engine="Redis", selector="app=redis", discover=lambda *_: [cart]
    )
    [database] = database_replication.found(NO_PODS, ["shop"], [operator])
    return database


def test_a_database_describes_itself() -> None:
    database = discovered(Cart())
    assert (str(database), database.primaries(), database.container("cart-0")) == (
        "Redis shop/cart",
        ["cart-1"],
        "redis",
    )
    assert database.is_synchronous()
    assert database.connect("cart-1", "table").term(7) == "7"
    assert not isinstance(database, DumpRestore)


def test_exactly_one_primary_is_required() -> None:
    with pytest.raises(SplitBrain, match="cart-0 and cart-1"):
        operators.primary_of(discovered(Cart(writable=["cart-0", "cart-1"])))
    with pytest.raises(Inconclusive, match="no member is the leader"):
        operators.primary_of(discovered(Cart(writable=[])))


def test_a_drill_writes_to_the_primary_and_cleans_up() -> None:
    cart = Cart()
    with temporary_store(discovered(cart)) as store:
        assert store.write(1, b"") is WriteOutcome.OK
        assert store.read() == [Record(1, b"")]
    assert (cart.tables, cart.connections) == ({}, [])


def test_the_tables_outlive_the_concurrent_writes(tmp_path: Path) -> None:
    """The writes are read back after the writers have stopped."""
    cart = Cart()
    with ConcurrentWrites(discovered(cart), tmp_path) as writes:
        eventually(writes.taken, what="a write is acknowledged", timeout=30)
    assert [member for member, loss in writes.lost(Interval(0.0, 0.0)).items() if loss.clean] == [
        "cart-1"
    ]
    writes.drop_tables()
    assert (cart.tables, cart.connections) == ({}, [])


@pytest.mark.parametrize(
    ("lag", "verdict"),
    [
        ({}, Verdict.PASSED),
        ({"cart-0": "paused"}, Verdict.FAILED),
        ({"cart-0": ""}, Verdict.FAILED),
    ],
)
def test_a_lagging_replica_fails_the_check(lag: dict[str, str], verdict: Verdict) -> None:
    judge = Judge(rule="", remedy="")
    database_replication.check_replication([discovered(Cart(lag=lag))], judge)
    assert [finding.verdict for finding in judge.findings] == [verdict]


def test_postgres_is_registered_with_every_family() -> None:
    labels = [
        {"cnpg.io/podRole": "instance", "cnpg.io/cluster": "a"},
        {"application": "spilo", "cluster-name": "b"},
        {"application": "patroni", "cluster-name": "c"},
    ]
    pods: list[Any] = [
        {
            "metadata": {"namespace": "shop", "name": str(number), "labels": one},
            "spec": {"containers": [{"name": "db"}]},
        }
        for number, one in enumerate(labels)
    ]

    def list_pods(_namespace: str = "", labels: str = "") -> list[Any]:
        required = dict(pair.split("=") for pair in labels.split(",") if pair)
        return [pod for pod in pods if required.items() <= pod["metadata"]["labels"].items()]

    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=list_pods))
    databases = operators.discover(cluster, ["shop"])
    assert [database.name for database in databases] == ["a", "b", "c"]
    assert all(isinstance(database, DumpRestore) for database in databases)
