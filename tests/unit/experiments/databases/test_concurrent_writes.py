"""Leaders in time: who took writes, how long nobody did, and when two did; and members that are slow to answer."""

from __future__ import annotations

from contextlib import nullcontext
from itertools import product
from math import inf
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from pytest_k8sha.core.errors import Inconclusive, TransportError
from pytest_k8sha.experiments.databases import client_session
from pytest_k8sha.experiments.databases.concurrent_writes import ConcurrentWrites, MemberWrites
from pytest_k8sha.experiments.databases.database import primary_of
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, WriteOutcome
from pytest_k8sha.systems.cloudnativepg.postgres_families import POSTGRES_FAMILIES
from pytest_k8sha.systems.postgres import psql
from pytest_k8sha.systems.postgres.database import Postgres, PostgresOperator

OK, FAIL, INFO = WriteOutcome.OK, WriteOutcome.FAIL, WriteOutcome.INFO


def member(name: str, *attempts: tuple[WriteOutcome, float, float]) -> MemberWrites:
    """A member with its attempts: outcome, begun, ended."""
    made = {
        n: Attempt(n, "", "", start, how, end) for n, (how, start, end) in enumerate(attempts, 1)
    }
    terms = {"a": "00000001", "b": "00000002"}
    seat = SimpleNamespace(term=lambda _: terms[name])
    return MemberWrites(
        name, name, cast(Any, seat), SimpleNamespace(ledger=SimpleNamespace(attempts=made))
    )


def writing(*members: MemberWrites) -> ConcurrentWrites:
    return ConcurrentWrites(cast(Any, None), Path(), leader="a", members=list(members))


def test_the_halt_has_an_error_bar() -> None:
    """From the last write that was taken to the next one; surely from the first that failed to the last refused."""
    a = member("a", (OK, 1.0, 1.1), (OK, 2.0, 2.1), (INFO, 3.0, 8.0), (INFO, 8.0, 13.0))
    b = member("b", (FAIL, 2.0, 2.1), (FAIL, 11.0, 11.1), (OK, 12.0, 12.2), (OK, 13.0, 13.1))
    assert writing(a, b).halt(2.5) == Interval(3.0, 10.2)
    assert writing(a).halt(2.5) is None


def test_a_halt_that_did_not_end_is_one() -> None:
    """A new leader that takes a write and then none any more has not ended the halt, however soon it took that one."""
    a = member("a", (OK, 1.0, 1.1), (INFO, 2.0, 2.1), (FAIL, 3.0, 3.1))
    b = member(
        "b",
        (FAIL, 2.0, 2.1),
        (OK, 4.0, 4.1),
        (INFO, 5.0, 10.0),
        (INFO, 10.0, 15.0),
        (INFO, 15.0, 20.0),
    )
    assert writing(a, b).halt(1.5) == Interval(5.0, inf)


@pytest.mark.parametrize("elsewhere", [True, False])
def test_what_a_dying_leader_takes_is_no_recovery(elsewhere: bool) -> None:
    """It counts again only once it had failed, and not at all where another member must lead."""
    dying = member("a", (OK, 1.0, 1.1), (OK, 2.6, 2.7))
    assert writing(dying).resumed(2.5, elsewhere=elsewhere) is None
    again = member("a", (OK, 2.6, 2.7), (FAIL, 3.0, 3.1), (OK, 4.0, 4.1))
    found = writing(again).resumed(2.5, elsewhere=elsewhere)
    assert (found is None) == elsewhere


def test_a_primary_that_restarts_before_the_injection_returns_has_resumed() -> None:
    restarted = member("a", (OK, 1.0, 1.1), (INFO, 2.0, 2.1), (OK, 6.0, 6.1))
    assert writing(restarted).resumed(5.0, elsewhere=False, began=1.5).invoked == 6.0


def test_what_was_sent_to_a_silent_leader() -> None:
    """It need not have been answered; what was sent before does not count."""
    silent = member("a", (OK, 1.0, 1.1), (INFO, 3.0, 8.0))
    assert writing(silent).is_asked(2.0)
    assert not writing(silent).is_asked(3.5)


def test_a_conversation_may_take_long_to_begin(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy node takes 12 s to start a process in a container; no statement is waited for that long."""
    took = [12.0, 0.1, 12.0]

    class Slow:
        def __init__(self, *_: Any, **__: Any) -> None: ...

        def ask(self, _text: bytes, _until: bytes, timeout: float) -> tuple[bytes, bytes]:
            if took.pop(0) > timeout:
                raise TransportError("timeout", method="EXEC", path="/exec", cause="no answer")
            return b"1\n", b"00000 "

        def close(self) -> None: ...

    monkeypatch.setattr(client_session, "ExecSession", Slow)
    with psql.Psql(cast(Any, None), "orders-0", "shop") as sql:
        assert sql("SELECT 1") == [("1",)]
        with pytest.raises(Inconclusive, match="no answer"):
            sql("SELECT 1")


@pytest.mark.parametrize(
    ("end", "error"), [(b" out of memory", Inconclusive), (b"25006 read-only", SqlRefused)]
)
def test_only_an_error_of_the_server_is_a_refusal(
    end: bytes, error: type[Exception], monkeypatch: pytest.MonkeyPatch
) -> None:
    """After an error of psql itself, which has no SQLSTATE, the statement may have been committed."""
    answers = iter([(b"1\n", b"00000 "), (b"", end)])
    session = SimpleNamespace(ask=lambda *_: next(answers), close=lambda: None)
    monkeypatch.setattr(client_session, "ExecSession", lambda *_, **__: session)
    with psql.Psql(cast(Any, None), "orders-0", "shop") as sql, pytest.raises(error):
        sql("INSERT INTO t VALUES (1)")


class Member:
    """A server that refuses ``refusals`` statements while it starts. Then it reports its role, and has one record."""

    def __init__(self, refusals: int, *, primary: bool) -> None:
        self._refusals, self._primary = refusals, primary

    def close(self) -> None: ...

    def __call__(self, statement: str) -> list[tuple[str, ...]]:
        self._refusals -= 1
        if self._refusals >= 0:
            raise SqlRefused("the database system is starting up")
        if "pg_is_in_recovery" in statement:
            return [("f" if self._primary else "t", "7000", "0", "")]
        return [("0", "azhzaGE=")] if statement.startswith("SELECT") else [("00000001",)]


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize(
    ("refusals", "message"),
    [(8, ""), (10**6, "its pod is not ready: the database system is starting up")],
)
def test_a_replica_has_its_time_to_start(
    refusals: int, message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It follows when it has a write in time, whatever it said before; one that never answers does not."""
    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(find=lambda *_: None))
    system = Postgres(cluster, POSTGRES_FAMILIES[0], "shop", "orders", "postgres")
    members = {"orders-0": Member(0, primary=True), "orders-1": Member(refusals, primary=False)}
    monkeypatch.setattr(system, "_tables", lambda _: nullcontext("orders-0"))
    monkeypatch.setattr(system, "members", lambda: [*members])
    monkeypatch.setattr(system, "sql", lambda member, **_: members[member])
    assert system.lagging(10.0) == ({"orders-1": message} if message else {})


def test_each_group_of_a_citus_cluster_is_a_system(monkeypatch: pytest.MonkeyPatch) -> None:
    """Patroni gives all groups the cluster's name and each a label of its own (kubernetes/citus_k8s.yaml); two leaders
    are right where there are two groups."""
    pods = []
    for group, number in product("01", range(2)):
        labels = {"application": "patroni", "cluster-name": "demo", "citus-group": group}
        meta = {"name": f"demo-{group}-{number}", "namespace": "db", "labels": labels}
        pods.append({"metadata": meta, "spec": {"containers": [{"name": "postgres"}]}})

    def listed(_namespace: str = "", labels: str = "") -> list[dict[str, Any]]:
        selector = dict(part.split("=") for part in labels.split(","))
        return [pod for pod in pods if selector.items() <= pod["metadata"]["labels"].items()]

    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=listed))
    monkeypatch.setattr(
        Postgres, "sql", lambda _, member, **__: Member(0, primary=member.endswith("-0"))
    )
    systems = PostgresOperator().discover(cluster)
    assert [str(system) for system in systems] == [
        f"PostgreSQL db/demo, citus-group {group}" for group in "01"
    ]
    assert [primary_of(system) for system in systems] == ["demo-0-0", "demo-1-0"]
