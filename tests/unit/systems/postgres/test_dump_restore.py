"""Which errors of a PostgreSQL restore matter, and when a transaction had committed."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from pytest_k8sha.checks.restore.databases.dump_restore import INCOMPLETE, UNSUPPORTED
from pytest_k8sha.checks.restore.databases.scratch_pod import load_errors
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.systems.postgres import scratch
from pytest_k8sha.systems.postgres.transactions import LONGEST_TRANSACTION, WRAPAROUND, Transactions
from tests.platforms import linux_scripts

pytestmark = linux_scripts


@pytest.mark.parametrize(
    ("error", "statement", "reported"),
    [
        ('42704: role "clerk" does not exist', "ALTER TABLE public.a OWNER TO clerk;", ""),
        ('42P01: table "a" does not exist', "DROP TABLE public.a;", ""),
        (
            '42P01: relation "public.a" does not exist',
            "ALTER TABLE ONLY public.a DROP CONSTRAINT a_pkey;",
            "",
        ),
        ('42710: role "postgres" already exists', "CREATE ROLE postgres;", ""),
        (
            '22P02: invalid input syntax: "secret"',
            "COPY public.a (b) FROM stdin;",
            "ERROR 22P02 COPY public.a",
        ),
        ("23505: duplicate", "ALTER TABLE ONLY public.a", "ERROR 23505 ALTER TABLE ONLY public.a"),
        (
            '42704: type "geometry" does not exist',
            "CREATE TABLE public.a (",
            "ERROR 42704 CREATE TABLE public.a",
        ),
        ('42601: syntax error at or near "secret"', "secret\t1", "ERROR 42601"),
    ],
)
def test_only_errors_that_lose_data_are_reported(error: str, statement: str, reported: str) -> None:
    output = f"psql:<stdin>:9: ERROR:  {error} psql:<stdin>:9: STATEMENT:  {statement}\npsql exited with code 0\n"
    assert load_errors(ExecResult(0, output, ""), scratch.scripts(lambda _: [])) == (
        reported,
        int(not reported),
    )


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("--\n-- PostgreSQL database dump\n--\n-- PostgreSQL database dump complete\n", 0),
        (
            "--\n-- PostgreSQL database cluster dump\n--\n-- PostgreSQL database dump complete\n",
            INCOMPLETE,
        ),
        ("-- MySQL dump 10.13\n-- Dump completed\n", UNSUPPORTED),
        ("-- MariaDB dump 10.19\n-- Dump completed\n", UNSUPPORTED),
    ],
)
def test_only_its_own_dumps_need_the_end_marker(text: str, code: int, tmp_path: Path) -> None:
    (tmp_path / "dump").write_text(text)
    env = {"PATH": os.defpath, "DUMP": str(tmp_path / "dump")}
    assert (
        processes.run(
            ["sh", "-c", scratch.INSPECT], cwd=tmp_path, env=env, timeout=30, check=False
        ).code
        == code
    )


def test_a_restore_that_stops_early_is_an_error() -> None:
    done = ExecResult(0, "psql exited with code 2\n", "")
    assert load_errors(done, scratch.scripts(lambda _: []))[0] == "psql exited with code 2"


def test_a_transaction_is_dated_by_the_earliest_trace_after_it() -> None:
    """Also across a wraparound. Without such a trace it counts as new."""
    known = Transactions(
        WRAPAROUND + 50, 900.0, ended=[(WRAPAROUND - 10, 100.0), (WRAPAROUND + 20, 500.0)]
    )
    xids = (WRAPAROUND - 11, WRAPAROUND - 10, 19, 20, 60)
    assert [known.committed_by(xid) for xid in xids] == [100.0, 500.0, 500.0, 900.0, 900.0]


def test_a_file_dates_only_rows_that_a_checkpoint_has_written() -> None:
    """A newer row may be in memory while the file is old."""
    known = Transactions(100, 90000.0, flushed=50)
    for newest in (40, 50):
        known.add_file(lambda _: [("10",)], 1, newest)
    assert known.ended == [(41, 11 + LONGEST_TRANSACTION)]


def test_a_commit_timestamp_is_preferred() -> None:
    known = Transactions(100, 900.0, has_timestamps=True)
    assert known.commit_times(lambda _: [("7", "12.5"), ("8", "")], ["7", "8"]) == {
        "7": 12.5,
        "8": 900.0,
    }
