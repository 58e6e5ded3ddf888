"""A session with MySQL 5.7 to 9, MariaDB or Percona Server. Each test table has a schema of its own."""

from __future__ import annotations

import re
from dataclasses import replace

from pytest_k8sha.extension import Inconclusive, Record, Replication, Server, SqlRefused, Status
from pytest_k8sha.systems.mysql.client import CONNECT, MysqlClient
from pytest_k8sha.systems.mysql.state import State, current_name

_VARIABLES = (
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'hostname', 'server_uuid', 'read_only', 'binlog_format', "
    "'sync_binlog', 'innodb_flush_log_at_trx_commit', 'skip_slave_start', 'skip_replica_start', 'wsrep_on', "
    "'wsrep_provider', 'group_replication_group_name', 'group_replication_single_primary_mode', "
    "'group_replication_member_expel_timeout', 'group_replication_consistency') OR Variable_name LIKE 'rpl_semi_sync%'"
)

_UNLESS_READ_ONLY = "IF(CONCAT(@@global.read_only) IN ('0', 'OFF'), {}, NULL)"
"""An administrator may write despite read_only. NULL makes that INSERT fail, even if it waited during a switchover."""


class MysqlSession:
    """Implements `pytest_k8sha.experiments.databases.engine.Session`."""

    def __init__(self, sql: MysqlClient) -> None:
        self._sql = sql

    def _values(self, statement: str) -> dict[str, str]:
        return {row["variable_name"].lower(): row["value"] for row in self._sql.rows(statement)}

    def _rows(self, statement: str) -> list[dict[str, str]]:
        return [
            {current_name(name): value for name, value in row.items()}
            for row in self._sql.rows(statement)
        ]

    def _state(self) -> State:
        """Reads the state with only the statements that a Galera member answers outside the primary component."""
        state = State(self._values(_VARIABLES))
        if state.is_galera:
            galera_status = self._values("SHOW GLOBAL STATUS LIKE 'wsrep%'")
            state = State({**state.variables, **galera_status})
        elif state.is_group:
            members = self._rows(
                "SELECT member_id, member_state FROM performance_schema.replication_group_members"
            )
            state = replace(state, members=members)

        has_new_names = _is_at_least(state, 8, 0, 22)
        if state.is_mariadb:
            show_channels = "SHOW ALL SLAVES STATUS"
        elif has_new_names:
            show_channels = "SHOW REPLICA STATUS"
        else:
            show_channels = "SHOW SLAVE STATUS"

        channels = []
        for row in self._rows(show_channels):
            if not row.get("channel_name", "").startswith("group_replication_"):
                channels.append(row)

        replicas = []
        if channels and not state.is_read_only:
            show_replicas = "SHOW REPLICAS" if has_new_names else "SHOW SLAVE HOSTS"
            replicas = [row["server_id"] for row in self._rows(show_replicas)]

        return replace(state, channels=channels, replicas=replicas)

    def status(self) -> Status:
        return self._state().status()

    def replication(self) -> Replication:
        state = self._state()
        variables = {
            **state.variables,
            **self._values("SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync%status'"),
        }
        if state.is_galera:  # SHOW truncates long values
            variables |= self._sql.rows(
                "SELECT @@global.wsrep_provider_options AS wsrep_provider_options"
            )[0]
        return replace(state, variables=variables).replication()

    def replication_problem(self) -> str:
        return self._state().problem()

    def _primary_state(self) -> State:
        state = self._state()
        if not state.status().primary:
            raise SqlRefused(f"{self._sql} is not a primary")
        return state

    def create(self, table: str) -> None:
        state = self._primary_state()
        show_log = (
            "SHOW BINARY LOG STATUS" if _is_at_least(state, 8, 2, 0) else "SHOW MASTER STATUS"
        )
        for log in self._rows(show_log):
            if log["binlog_do_db"]:
                raise Inconclusive(
                    f"{self._sql} would not replicate test writes: binlog_do_db={log['binlog_do_db']}"
                )

        self._sql(f"CREATE DATABASE `{table}`")
        # Group Replication and Galera need a primary key. It is not seq, so that a duplicate is stored and detected.
        columns = "id BIGINT AUTO_INCREMENT PRIMARY KEY, seq BIGINT NOT NULL, payload BLOB NOT NULL"
        self._sql(f"CREATE TABLE `{table}`.records ({columns}) ENGINE=InnoDB")

    def drop(self, table: str) -> None:
        self._primary_state()
        self._sql(f"DROP DATABASE IF EXISTS `{table}`")

    def write(self, table: str, seq: int, payload: bytes) -> str:
        """Inserts one row. Raises `SqlRefused` on a server that is not a primary, even if the user could write
        there."""
        state = self._state()
        value = f"X'{payload.hex()}'"
        # A replica would evaluate the condition again if the statement itself were logged.
        guarded = state["binlog_format"] != "STATEMENT"
        if not state.status().primary and not (state.is_read_only and guarded):
            raise SqlRefused(f"{self._sql} is not a primary")

        value = _UNLESS_READ_ONLY.format(value) if guarded else value
        self._sql(f"INSERT INTO `{table}`.records (seq, payload) VALUES ({seq}, {value})")  # noqa: S608
        return ""

    def read(self, table: str) -> list[Record]:
        state = self._state()
        # One of several primaries may not have applied the writes that another has acknowledged.
        if state.is_galera:
            self._sql("SET SESSION wsrep_sync_wait = 1")
        elif state.status().component and state["group_replication_consistency"]:
            self._sql("SET SESSION group_replication_consistency = 'BEFORE'")

        rows = self._sql.rows(
            f"SELECT seq, HEX(payload) AS payload FROM `{table}`.records ORDER BY id"  # noqa: S608
        )
        return [Record(int(row["seq"]), bytes.fromhex(row["payload"])) for row in rows]

    def numbers(self, table: str) -> list[int]:
        return [int(row["seq"]) for row in self._sql.rows(f"SELECT seq FROM `{table}`.records")]  # noqa: S608

    def close(self) -> None:
        self._sql.close()


def _is_at_least(state: State, *version: int) -> bool:
    """Whether the server is MySQL or Percona Server of that version or later."""
    return (
        not state.is_mariadb
        and tuple(map(int, re.findall(r"\d+", state["version"])[:3])) >= version
    )


def connect(server: Server, timeout: float) -> MysqlSession:
    return MysqlSession(MysqlClient.of(server, CONNECT, timeout))
