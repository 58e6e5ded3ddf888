"""Runs SQL in a PostgreSQL pod with the ``psql`` of its image, by default over the server's Unix socket."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.experiments.databases.client_session import LOGIN_REMEDY, ClientSession
from pytest_k8sha.experiments.databases.engine import Login
from pytest_k8sha.extension import Inconclusive, SqlRefused

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.streaming.exec_session import ExecSession

TIMEOUT = 5.0
"""Seconds for one statement. The client enforces it, because the server reports success for a commit that is cancelled
while it waits for a replica (https://www.postgresql.org/docs/current/warm-standby.html#SYNCHRONOUS-REPLICATION-HA)."""

CONNECT = Path(__file__).with_name("connect.sh").read_text()
"""A script for `Login.shell`. It starts psql with the credentials of the common images, and prefers the superuser where
an image also has an application's user. Without such a user, Bitnami's image ignores the superuser's own variable.
Variables that lead to another server are ignored: a replica may have them to copy its primary. The output formats are
fixed, so that two servers print the same row identically."""

_UNKNOWN_RESULT = re.compile("08|57P|40003|58|XX")
"""SQLSTATE classes after which a statement may still have been committed: lost connection, server shutdown, unknown
completion, system error and internal error."""

_REJECTED_LOGIN = re.compile('authentication failed|no password supplied|role ".*" does not exist')

_SQLSTATE = re.compile("[0-9A-Z]{5}")
"""psql leaves the SQLSTATE empty after an error of its own, such as a lack of memory. The result is then unknown."""


class Psql(ClientSession):
    """Implements `experiments.writes.data_loss.stores.Sql` for one pod. ``host`` is the folder of the server's
    socket, if it is not the default. Values are returned as strings: NULL is empty, and they must not contain line
    breaks."""

    program = "psql"
    ping = "SELECT 1"

    def __init__(
        self,
        client: Client,
        pod: str,
        namespace: str,
        *,
        container: str = "",
        database: str = "postgres",
        host: str = "",
        timeout: float = TIMEOUT,
        login: Login | None = None,
        password: str = "",
    ) -> None:
        command = (login or Login()).shell(CONNECT, database, host, "stdin" if password else "")
        super().__init__(client, pod, namespace, command, container=container, timeout=timeout)
        self.is_remote = bool(login and login.host)
        self._password = password

    def _execute(
        self, session: ExecSession, statement: str, timeout: float
    ) -> list[tuple[Any, ...]]:
        if self._password and self._session is None:  # the script waits for it
            statement = f"{self._password}\n{statement}"

        # After each statement psql prints its SQLSTATE, on the same channel as its rows.
        rows, end = self._ask(
            session, f"{statement};", r"\echo {mark} :SQLSTATE :LAST_ERROR_MESSAGE", timeout
        )
        state, _, message = end.partition(" ")
        if state == "00000":
            return [tuple(row.split("\0")) for row in rows]
        if _UNKNOWN_RESULT.match(state) or not _SQLSTATE.fullmatch(state):
            raise Inconclusive(f"{state} {message}")

        raise SqlRefused(f"{self}: {message} ({state})")

    def _describe_failure(self, error: Exception) -> str:
        reason = super()._describe_failure(error).rpartition("FATAL:")[2].strip()
        if not _REJECTED_LOGIN.search(reason):
            return reason
        return f"{reason}; {LOGIN_REMEDY}"
