"""A stored dump against a source that has changed since: no false alarm, and no pass for a provable loss."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from hashlib import sha256
from typing import Any

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from pytest_k8sha.checks.restore.databases.comparison import compare
from pytest_k8sha.checks.restore.databases.dump_restore import Table, sample_width
from pytest_k8sha.checks.restore.databases.stored_dumps import report_tables
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.plan import ApplicationPlan

CUTOFF, OLD, NEW = 100.0, 50.0, 150.0
WRITES = st.lists(st.tuples(st.integers(0, 7), st.sampled_from(["a", "b", None])), max_size=12)


def table(*rows: str, **facts: Any) -> Table:
    hashes = [sha256(row.encode()).hexdigest()[:16] for row in rows]
    return Table(
        len(rows), str(sum(int(h, 16) for h in hashes)), "", tuple(f"{h}:" for h in hashes), **facts
    )


def dated(rows: Mapping[str, float]) -> Table:
    plain = table(*rows)
    times = tuple(
        (sample.rstrip(":"), time) for sample, time in zip(plain.sample, rows.values(), strict=True)
    )
    return replace(plain, created=OLD, row_times=times, written=max(rows.values(), default=OLD))


def changed(writes: list[tuple[int, str | None]]) -> dict[str, float]:
    """Returns the rows 0a to 4a with their times, after inserts, updates and deletes that follow the dump."""
    rows = {f"{key}a": OLD for key in range(5)}
    for key, value in writes:
        rows = {row: time for row, time in rows.items() if row[0] != str(key)} | (
            {f"{key}{value}": NEW} if value else {}
        )
    return rows


def verdict(source: Table, restored: Table | None, *, knows_past: bool = True) -> Verdict:
    other = {"other": table("x", created=OLD if knows_past else NEW)}
    return compare(
        {"t": source, **other}, {**other, **({"t": restored} if restored else {})}, CUTOFF
    )["t"].verdict


@given(WRITES)
def test_later_writes_raise_no_alarm(writes: list[tuple[int, str | None]]) -> None:
    assert verdict(dated(changed(writes)), table(*changed([]))) in {
        Verdict.PASSED,
        Verdict.NOT_EVALUATED,
    }


@given(WRITES, st.integers(0, 4), st.sampled_from([[], ["altered"]]))
def test_an_old_row_that_the_dump_lacks_fails(
    writes: list[Any], key: int, instead: list[str]
) -> None:
    assume(changed(writes).get(f"{key}a") == OLD)
    dump = table(*(changed([]).keys() - {f"{key}a"}), *instead)
    assert verdict(dated(changed(writes)), dump) is Verdict.FAILED


@pytest.mark.parametrize(
    ("source", "restored", "expected"),
    [
        (table("a"), table("a"), Verdict.PASSED),
        (table("a", created=OLD), None, Verdict.FAILED),
        (table(created=OLD), None, Verdict.FAILED),
        (table("a", created=NEW), None, Verdict.NOT_EVALUATED),
        (table("a"), None, Verdict.INCONCLUSIVE),
        (table("a"), table(), Verdict.INCONCLUSIVE),
        (table("a", created=OLD, modified=NEW), table(), Verdict.INCONCLUSIVE),
        (table("a", modified=OLD), table(), Verdict.FAILED),
        (table("a", modified=OLD), table("a", "b"), Verdict.FAILED),
        (table("a", written=OLD), table("a", "b"), Verdict.NOT_EVALUATED),
        (table("a", "b", written=OLD), table("a", "c"), Verdict.FAILED),
        (table("a", "b"), table("a"), Verdict.NOT_EVALUATED),
        (dated({"a": NEW}), table(), Verdict.NOT_EVALUATED),
        (
            replace(dated({"a,1": OLD}), columns="x, y"),
            table("a", columns="x"),
            Verdict.NOT_EVALUATED,
        ),
        (
            replace(dated({"a,1": OLD, "b,1": OLD}), columns="x, y"),
            table("a", columns="x"),
            Verdict.FAILED,
        ),
    ],
)
def test_a_difference_fails_only_with_proof(
    source: Table, restored: Table | None, expected: Verdict
) -> None:
    assert verdict(source, restored) is expected


@pytest.mark.parametrize("restored", [None, table()])
def test_a_cloned_source_does_not_excuse_a_missing_or_empty_table(restored: Table | None) -> None:
    """All of its tables look newer than the dump."""
    assert verdict(table("a", created=NEW), restored, knows_past=False) is Verdict.INCONCLUSIVE


def test_renamed_dropped_and_excluded_tables_are_named() -> None:
    source = {
        "db.new": table("a", "b", "c", created=OLD),
        "db.public.cache": table("z", created=OLD),
    }
    results = compare(
        source, {"db.old": table("a", "b"), "db.gone": table("y")}, CUTOFF, ["public.cache"]
    )
    assert {name: (result.verdict, result.description) for name, result in results.items()} == {
        "db.new": (Verdict.NOT_EVALUATED, "the dump has its rows under the name db.old"),
        "db.public.cache": (Verdict.NOT_EVALUATED, "the restore plan excludes it"),
        "db.gone": (Verdict.NOT_EVALUATED, "1 rows were restored; the source no longer has it"),
    }


@pytest.mark.parametrize(
    ("source", "restored"),
    [
        ({}, {}),
        ({"t": table()}, {"t": table()}),
        ({}, {"t": table("a")}),
        ({"t": table("a")}, {"t": table("b")}),
    ],
)
def test_a_dump_that_shares_no_row_does_not_pass(
    source: dict[str, Table], restored: dict[str, Table]
) -> None:
    judge = Judge()
    judge.passed("restore time")
    report_tables(
        judge, ApplicationPlan(namespace="shop", cronjob="backup"), source, restored, CUTOFF
    )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_large_tables_are_sampled() -> None:
    assert [sample_width(rows) for rows in (0, 4096, 4097, 10**6)] == [0, 0, 1, 2]
