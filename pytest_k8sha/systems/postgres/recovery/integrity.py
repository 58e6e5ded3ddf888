"""Checks the data of a recovered server. Exit codes and SQLSTATEs tell corruption from what this machine lacks."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.text import listed
from pytest_k8sha.systems.postgres.recovery.archive import Defect, DefectiveBackup
from pytest_k8sha.systems.postgres.recovery.server import (
    OLDEST_VERSION,
    TemporaryServer,
    describe_errors,
)

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.core.runtime.processes import Completed
    from pytest_k8sha.systems.postgres.recovery.plan import PostgresBackupPlan

_DATA_CORRUPTED = "XX001"
_INDEX_CORRUPTED = "XX002"
_UNDEFINED_OBJECTS = {"3D000", "3F000", "42P01", "42703"}
"""The database, a schema, a table or a column does not exist."""
_AMCHECK_FOUND_PROBLEMS = 2

_INSTALL = "install the extensions and locales of the database on this machine, and set `preload` if one needs it"
_REMEDIES = {
    "28000": "set `superuser` to a superuser of the database that may log in",
    "42501": "set `superuser` to a superuser of the database that may log in",
    "08001": "use only local tables in `query`; the temporary server connects to no other server",
    "25006": "change `query` so that it only reads",
    "42601": "correct the syntax of `query`",
    "42883": "correct the functions and operators in `query`",
}

_PSQL = ("psql", "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1")
_DATABASES = "SELECT json_agg(datname) FROM pg_database WHERE datallowconn AND datconnlimit <> -2"
_LAST_COMMIT = "SELECT extract(epoch FROM pg_last_xact_replay_timestamp())"
_WITHOUT_FILE = """SELECT json_agg(oid::regclass) FROM pg_class
WHERE relpersistence = 'p' AND pg_relation_filepath(oid) IS NOT NULL
AND (pg_stat_file(pg_relation_filepath(oid), true)).size IS NULL"""
_OTHER_INDEX_COLLATION = """SELECT to_json(count(*) > 0) FROM pg_collation
WHERE oid IN (SELECT unnest(indcollation) FROM pg_index) AND collversion <> pg_collation_actual_version(oid)"""
_OTHER_DEFAULT_COLLATION = """SELECT to_json(count(*) > 0) FROM pg_database
WHERE datallowconn AND datcollversion IS DISTINCT FROM pg_database_collation_actual_version(oid)"""
_ANY_DEFAULT_COLLATION = (
    "SELECT to_json(count(*) > 0) FROM pg_database WHERE datcollate NOT IN ('C', 'POSIX')"
)


def last_commit(server: TemporaryServer) -> float | None:
    """Returns the time of the last transaction that was replayed. None if there was none."""
    time: float | None = _select(server, _LAST_COMMIT)
    return time


def check_relations(server: TemporaryServer) -> None:
    """Checks the tables and the B-tree indexes of all databases."""
    databases = _select(server, _DATABASES)
    for database in databases:
        # pg_amcheck would report a missing file with the same SQLSTATE as a missing library.
        relations = _select(server, _WITHOUT_FILE, database)
        if relations:
            problem = f"the base backup has no file for {listed(relations)} of database {database}"
            raise DefectiveBackup(Defect.BASE_BACKUP_DAMAGED, problem)

    result = server.run(
        "pg_amcheck", "--all", "--install-missing", "--heapallindexed", "--on-error-stop"
    )
    errors = server.take_errors()
    if not result.code:
        return

    # A corrupt row is a result of its query, and not an error.
    if result.code == _AMCHECK_FOUND_PROBLEMS and not errors and server.is_ready():
        raise DefectiveBackup(Defect.DATA_CORRUPT, "pg_amcheck found corrupt rows in a table")

    only_indexes = _INDEX_CORRUPTED in errors and _DATA_CORRUPTED not in errors
    if only_indexes and _may_sort_differently(server, databases):
        raise Inconclusive(
            "pg_amcheck rejects an index, but this machine may sort text differently than the database's",
            remedy="run the recovery on the operating system version of the database's image",
        )
    raise error_for("pg_amcheck failed", errors)


def check_query(server: TemporaryServer, plan: PostgresBackupPlan, output: Path) -> None:
    """Runs the user's query. Its result is production data, and stays in the file ``output``."""
    result = _run_query(server, plan.query, plan.database, output)

    subject = f"the query in database {plan.database}"
    errors = server.take_errors()
    if result.code and _UNDEFINED_OBJECTS & errors.keys():
        raise DefectiveBackup(Defect.QUERY_FAILED, f"{subject} failed{describe_errors(errors)}")
    if result.code:
        raise error_for(f"{subject} failed", errors)

    value = _first_value(output)
    if value in {b"f", b""}:
        raise DefectiveBackup(Defect.QUERY_FAILED, f"{subject} did not return true")
    if value != b"t":
        remedy = "write it as a condition, such as SELECT count(*) > 0 FROM orders"
        raise Inconclusive(f"{subject} did not return one boolean", remedy=remedy)


def is_true_without_data(server: TemporaryServer, query: str, output: Path) -> bool:
    """Whether a query is true in an empty database too. It then says nothing about the recovered data."""
    database = nonce("empty")
    create = commands.options(command=f'CREATE DATABASE "{database}" TEMPLATE template0')
    if server.run(*_PSQL, *create).code:
        raise error_for("an empty database could not be created", server.take_errors())

    result = _run_query(server, query, database, output)
    server.take_errors()  # a missing table is the expected outcome, and must not be blamed on a later step
    return not result.code and _first_value(output) == b"t"


def _run_query(server: TemporaryServer, query: str, database: str, output: Path) -> Completed:
    statements = ["SET default_transaction_read_only = on", query]
    options = commands.options(command=statements, output=output)
    return server.run(*_PSQL, *options, database=database)


def _first_value(output: Path) -> bytes:
    with output.open("rb") as file:
        return file.read(16).strip()


def check_pages(server: TemporaryServer) -> None:
    """Verifies the checksum of each page. The server must have shut down."""
    if server.run("pg_checksums", "--check", ".").code:
        raise DefectiveBackup(Defect.DATA_CORRUPT, "pg_checksums found corrupt pages")


def error_for(problem: str, errors: dict[str, str]) -> K8shaError:
    """Returns a defect if the server has logged corruption, and otherwise `Inconclusive`."""
    for state in (_DATA_CORRUPTED, _INDEX_CORRUPTED):
        if state in errors:
            return DefectiveBackup(
                Defect.DATA_CORRUPT, problem + describe_errors({state: errors[state]})
            )

    remedy = _REMEDIES.get(next(iter(errors), ""), _INSTALL)
    return Inconclusive(problem + describe_errors(errors), remedy=remedy)


def _may_sort_differently(server: TemporaryServer, databases: list[str]) -> bool:
    # PostgreSQL 14 does not record the version of a database's collation.
    has_versions = server.major_version > OLDEST_VERSION
    if _select(server, _OTHER_DEFAULT_COLLATION if has_versions else _ANY_DEFAULT_COLLATION):
        return True
    return any(_select(server, _OTHER_INDEX_COLLATION, database) for database in databases)


def _select(server: TemporaryServer, query: str, database: str = "postgres") -> Any:
    """Returns the value of a query that selects one JSON value."""
    options = commands.options(command=["SET search_path = pg_catalog", query])
    result = server.run(*_PSQL, *options, database=database)
    errors = server.take_errors()
    if result.code:
        raise error_for(f"the recovered database {database} cannot be read", errors)
    return json.loads(result.stdout.strip() or "null")
