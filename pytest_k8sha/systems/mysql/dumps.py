"""Restores the output of mysqldump or mariadb-dump into a scratch server, and computes the digests of tables."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_restore import (
    DumpScripts,
    Table,
    read_script,
    sample_width,
)
from pytest_k8sha.checks.restore.databases.scratch_pod import KILLED
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.experiments.backups.helper_pod import HOME
from pytest_k8sha.experiments.databases.pod_database import STATEMENT_TIMEOUT
from pytest_k8sha.extension import RestorableDatabase, Server
from pytest_k8sha.systems.mysql.client import BATCH, CONNECT, FIND_CLIENT, MysqlClient

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan

LONG_TRANSACTION = HOUR
"""Seconds added to MariaDB's UPDATE_TIME, which can be the start of the last transaction instead of its commit."""

_SCRATCH = f"--no-defaults --protocol=socket --socket={HOME}/mysql.sock --user=root"

_FILES = read_script(__file__, "dump_files.sh")

INSPECT = _FILES + read_script(__file__, "dump_inspect.sh")
"""The three cases are a dump with comments, one with --skip-comments, and one with --compact."""

START = FIND_CLIENT + read_script(__file__, "dump_start.sh", SCRATCH=_SCRATCH)

LOAD = FIND_CLIENT + _FILES + read_script(__file__, "dump_load.sh", SCRATCH=_SCRATCH, KILLED=KILLED)
"""Skips the statements that would start replication, or lock the scratch server's root user out."""

_OF_USERS = (
    "table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') "
    "AND LEFT(table_schema, 6) <> 'k8sha_'"
)
_NAME = "HEX(table_schema) AS db, HEX(table_name) AS name"
_TABLES = (
    f"SELECT {_NAME}, UNIX_TIMESTAMP(create_time) AS created, "  # noqa: S608
    "IF(engine = 'InnoDB' AND create_options NOT LIKE '%partitioned%', UNIX_TIMESTAMP(update_time), NULL) AS updated "
    f"FROM information_schema.tables WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND {_OF_USERS}"
)
_COLUMNS = (
    f"SELECT {_NAME}, HEX(column_name) AS field, data_type AS type FROM information_schema.columns "  # noqa: S608
    f"WHERE {_OF_USERS} ORDER BY ordinal_position"
)
_DIGEST = (
    "SELECT COUNT(*) AS total, COALESCE(SUM(CAST(CONV(LEFT(hash, 15), 16, 10) AS UNSIGNED)), 0) AS digest, "
    "COALESCE(GROUP_CONCAT(IF(hash LIKE '%{zeros}', CONCAT(LEFT(hash, 16), ':'), NULL) SEPARATOR ' '), '') AS sample "
    "FROM (SELECT SHA2(CONCAT_WS(',', {values}), 256) AS hash FROM {table}) AS hashes"
)


class MysqlDatabase(RestorableDatabase):
    """A MySQL database whose dumps can be restored."""

    def dump_scripts(self, member: str) -> DumpScripts:
        server = Server(self.cluster, self.namespace, member, self.container(member), self.login)
        with MysqlClient.of(server, CONNECT, STATEMENT_TIMEOUT) as sql:
            [settings] = sql.rows("SELECT @@lower_case_table_names, @@innodb_page_size")

        case, page = settings.values()
        return DumpScripts(
            inspect=INSPECT,
            start=f"options='--lower-case-table-names={int(case)} --innodb-page-size={int(page)}'{START}",
            load=LOAD,
            error=r"^(ERROR)(?: (\d+))?(?: \(\w+\))?(?: (at line \d+))?",
            # An unknown definer, GTIDs, statistics tables.
            harmless=r"^ERROR (1449|1839|1840|3546|3554) ",
        )

    def table_digests(
        self,
        server: Server,
        plan: ApplicationPlan,
        like: Mapping[str, Table] | None,
        *,
        scratch: bool,
    ) -> dict[str, Table]:
        script = f"{FIND_CLIENT}set -- {_SCRATCH}{BATCH}" if scratch else CONNECT
        with MysqlClient.of(server, script, plan.takes) as sql:
            return read_digests(sql, plan.only_database, like or {})


def read_digests(sql: MysqlClient, database: str, like: Mapping[str, Table]) -> dict[str, Table]:
    """Returns the digest of each table of ``database``, or of all databases, by SCHEMA.TABLE."""
    sql("SET time_zone = '+00:00', sql_mode = '', group_concat_max_len = 4194304")
    if sql("SHOW VARIABLES LIKE 'information_schema_stats_expiry'"):
        sql("SET information_schema_stats_expiry = 0")  # otherwise UPDATE_TIME may be a day old

    columns = defaultdict(list)
    for row in sql.rows(_COLUMNS):
        columns[_key(row)].append((_text(row["field"]), row["type"]))

    keys = [key for key in map(_key, sql.rows(_TABLES)) if database in {"", key[0]}]
    tables = {key: _digest(sql, key, columns[key], like.get(".".join(key))) for key in keys}

    [server] = sql.rows("SELECT @@version AS version")
    is_mariadb = "mariadb" in server["version"].lower()

    # The times are read last, so that they cover every write that a digest has seen.
    for row in sql.rows(_TABLES):
        if _key(row) in tables and row["created"] != "NULL":
            # The server reports whole seconds, so round up.
            created = float(row["created"]) + 1
            modified = None
            if row["updated"] != "NULL":
                modified = max(created, float(row["updated"]) + 1 + LONG_TRANSACTION * is_mariadb)
            tables[_key(row)] = replace(tables[_key(row)], created=created, modified=modified)

    return {".".join(key): table for key, table in tables.items()}


def _digest(
    sql: MysqlClient, key: tuple[str, str], columns: list[tuple[str, str]], like: Table | None
) -> Table:
    """Returns the digest of one table. It samples the rows whose hash ends in ``width`` zeros, as ``like`` did."""

    def query(statement: str) -> dict[str, str]:
        """Sends a statement in hexadecimal, because the client would interpret line breaks and backslashes in it."""
        text = f"CONVERT(X'{statement.encode().hex()}' USING utf8mb4)"
        return sql.rows(f"SET @k8sha = {text}; PREPARE k8sha FROM @k8sha; EXECUTE k8sha")[0]

    table = ".".join(map(_quoted, key))
    if like:
        width = like.width
    else:
        count = query(f"SELECT COUNT(*) AS total FROM {table}")["total"]  # noqa: S608
        width = sample_width(int(count))

    values = ", ".join(
        f"IFNULL(SHA2(CAST({_quoted(name)} AS BINARY), 256), '')" for name, _ in columns
    )
    row = query(_DIGEST.format(zeros="0" * width, values=values, table=table))
    names = ", ".join(map(" ".join, columns))
    return Table(
        int(row["total"]), row["digest"], "", tuple(row["sample"].split()), width, columns=names
    )


def _key(row: Mapping[str, str]) -> tuple[str, str]:
    return _text(row["db"]), _text(row["name"])


def _text(digits: str) -> str:
    return bytes.fromhex(digits).decode()


def _quoted(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"
