"""What the database checks ask a PostgreSQL server."""

from __future__ import annotations

import hmac
from base64 import b64encode
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from hashlib import pbkdf2_hmac, sha256
from secrets import token_bytes

from pytest_k8sha.experiments.writes.data_loss.stores import decoded_record
from pytest_k8sha.extension import Record, Replication, Server, SqlRefused, Status
from pytest_k8sha.systems.postgres.psql import Psql

TIMELINE = "substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"
"""The current timeline, as eight hexadecimal digits. Each promotion starts a higher one, and a server writes to only
one."""

_STATUS = """
SELECT pg_is_in_recovery(), system_identifier, current_setting('recovery_min_apply_delay', true),
(SELECT setting FROM pg_settings WHERE name = 'shared_preload_libraries') FROM pg_control_system()
"""

_REPLICATION = """
SELECT current_setting('synchronous_commit'), current_setting('synchronous_standby_names'),
(SELECT count(*) FROM pg_stat_replication WHERE coalesce(sync_state, 'sync') IN ('sync', 'quorum'))
"""
"""``sync_state`` is NULL for a user who may not monitor the server."""

_PATRONI = """
SELECT coalesce(config ->> 'ttl', '30')::numeric, coalesce(config ->> 'loop_wait', '10')::numeric,
coalesce(config ->> 'retry_timeout', '10')::numeric, config ->> 'synchronous_mode', config ->> 'pause'
FROM (SELECT pg_read_file('patroni.dynamic.json', 0, 1000000, true)::json AS config) file WHERE config IS NOT NULL
"""
"""Patroni keeps a copy of the cluster's configuration in the data directory. Only these keys leave the server."""

_RECEIVER = """
SELECT pg_is_wal_replay_paused(), (SELECT status FROM pg_stat_wal_receiver),
(SELECT count(*) FROM pg_stat_wal_receiver), pg_last_wal_replay_lsn(), pg_last_wal_receive_lsn(),
current_setting('recovery_min_apply_delay', true)
"""

_WAITS_FOR_REPLICA = frozenset({"on", "remote_write", "remote_apply"})
_NO_DELAY = frozenset({"", "0"})
_FALSE = frozenset({"false", "off", "no", "0"})


class PostgresSession:
    """Implements `experiments.databases.engine.Session`. The tables are in the database ``postgres``."""

    def __init__(self, sql: Psql) -> None:
        self._sql = sql

    @classmethod
    def connect(cls, server: Server, timeout: float, password: str = "") -> PostgresSession:
        target = server.cluster.client, server.pod, server.namespace
        return cls(
            Psql(
                *target,
                container=server.container,
                timeout=timeout,
                login=server.login,
                password=password,
            )
        )

    def status(self) -> Status:
        [(in_recovery, identifier, delay, libraries)] = self._sql(_STATUS)
        if "pgautofailover" in libraries:  # only the monitor of pg_auto_failover loads it
            return Status(primary=False, holds_data=False)
        primary = in_recovery == "f"
        return Status(
            primary, frozenset({identifier}), delayed=not primary and delay not in _NO_DELAY
        )

    def replication(self) -> Replication:
        [(commit, names, standbys)] = self._sql(_REPLICATION)
        waits = commit in _WAITS_FOR_REPLICA and bool(names)
        is_synchronous = waits and int(standbys) > 0
        mode = "synchronous replication" if waits else "asynchronous replication"
        setting = f"synchronous_commit = {commit}, synchronous_standby_names = '{names}'"
        if waits and not is_synchronous:
            setting = f"{setting}, and no synchronous standby is connected"

        loss_remedy = "set synchronous_commit to on" if names and not waits else ""
        # A commit that still waits for a replica becomes visible when the server restarts, and may then be lost.
        prevents = {"own-write-missing"} if is_synchronous else set()
        replication = Replication(
            mode,
            setting,
            synchronous=is_synchronous,
            loss_remedy=loss_remedy,
            prevents=frozenset(prevents),
        )

        with suppress(SqlRefused):  # only a superuser may read the file
            for config in self._sql(_PATRONI):
                return with_patroni(replication, config)
        return replication

    def create(self, table: str) -> None:
        self._commit_locally(
            f"CREATE TABLE IF NOT EXISTS {table} (seq BIGINT NOT NULL, payload TEXT NOT NULL)"
        )

    def drop(self, table: str) -> None:
        role = f"IF to_regrole('{table}') IS NOT NULL THEN DROP ROLE {table}; END IF"
        self._commit_locally(f"DROP TABLE IF EXISTS {table}; {role}")

    def create_role(self, table: str, password: str) -> None:
        """Creates a role with the name of a test table, which can log in for two hours and use that table. `drop` drops
        it. The server gets only the SCRAM verifier of the password (RFC 5802), since it may log the statement."""
        salt = token_bytes(16)
        salted = pbkdf2_hmac("sha256", password.encode(), salt, 4096)
        stored = sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
        parts = (
            b64encode(part).decode()
            for part in (salt, stored, hmac.digest(salted, b"Server Key", "sha256"))
        )
        verifier = "SCRAM-SHA-256$4096:{}${}:{}".format(*parts)
        create = f"'CREATE ROLE {table} LOGIN PASSWORD %L VALID UNTIL %L', '{verifier}', now() + interval '2 hours'"
        self._commit_locally(
            f"EXECUTE format({create}); GRANT SELECT, INSERT ON {table} TO {table}"
        )

    def _commit_locally(self, statement: str) -> None:
        """Runs a statement without waiting for a synchronous replica.

        The commit is flushed and sent to the replicas at once, whatever the server's setting, and awaits none.
        """
        self._sql(f"DO $$BEGIN SET LOCAL synchronous_commit TO local; {statement}; END$$")

    def write(self, table: str, seq: int, payload: bytes) -> str:
        """Inserts one row, and returns the timeline on which it was written."""
        values = f"({seq:d}, '{b64encode(payload).decode()}')"
        [(timeline,)] = self._sql(
            f"INSERT INTO {table} (seq, payload) VALUES {values} RETURNING {TIMELINE}"  # noqa: S608 - a generated name, a number and base64
        )
        return str(timeline)

    def read(self, table: str) -> list[Record]:
        rows = self._sql(f"SELECT seq, payload FROM {table}")  # noqa: S608 - a generated name
        return [decoded_record(str(seq), str(payload)) for seq, payload in rows]

    def numbers(self, table: str) -> list[int]:
        return [int(seq) for (seq,) in self._sql(f"SELECT seq FROM {table}")]  # noqa: S608 - a generated name

    def replication_problem(self) -> str:
        """Describes why a replica is behind. Empty if it is configured to lag."""
        if self.status().primary:
            return "it is a primary"

        [(paused, status, receivers, replayed, received, delay)] = self._sql(_RECEIVER)
        if paused == "t":
            return f"replay is paused at {replayed}; run SELECT pg_wal_replay_resume() on it"
        if not int(receivers) or status not in {"streaming", ""}:
            return (
                f"it is not streaming from the primary, and has replayed up to {replayed}; its log says why, such as a "
                "wrong primary_conninfo, or WAL that the primary has removed"
            )
        if delay not in _NO_DELAY:
            return ""

        return f"it has replayed up to {replayed}, and received up to {received}"

    def close(self) -> None:
        self._sql.close()


def with_patroni(replication: Replication, config: Sequence[str]) -> Replication:
    """Adds what a row of `_PATRONI` says. Patroni replaces a primary whose lock has expired after ``ttl`` seconds."""
    ttl, loop_wait, retry_timeout = map(float, config[:3])
    mode, pause = (value.lower() for value in config[3:])
    if mode in _FALSE:
        mode = ""

    settings = [f"{replication.setting}; Patroni: synchronous_mode = {mode or 'false'}"]
    settings.append(f"ttl = {ttl:g}")
    if pause and pause not in _FALSE:
        setting = ", ".join([*settings, "pause = true"])
        remedy = "end Patroni's maintenance mode with `patronictl resume`"
        return replace(replication, setting=setting, failover=False, outage_remedy=remedy)

    remedies = []
    if not mode:
        remedies.append("set synchronous_mode to true with `patronictl edit-config`")

    required = loop_wait + 2 * retry_timeout
    if required > ttl:
        settings.append(f"retry_timeout = {retry_timeout:g}")
        remedies.append(
            f"raise ttl to {required:g}, so that a primary steps down before its lock expires"
        )
    if replication.loss_remedy:
        remedies.append(replication.loss_remedy)

    return replace(
        replication,
        setting=", ".join(settings),
        failover=True,
        detection=ttl,
        outage_remedy="run three members, and lower ttl and wal_sender_timeout with `patronictl edit-config`; ttl must "
        "stay at least loop_wait + 2 * retry_timeout",
        loss_remedy="; ".join(remedies),
    )
