"""Runs SQL in a MySQL or MariaDB container, with the command-line client of its image."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.experiments.databases.client_session import LOGIN_REMEDY, ClientSession
from pytest_k8sha.extension import Inconclusive, SqlRefused

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.streaming.exec_session import ExecSession
    from pytest_k8sha.extension import Server

FIND_CLIENT = r"""
client=$(command -v mariadb || command -v mysql) || exit 127
"""

BATCH = r"""
exec "$client" "$@" --batch --column-names --line-numbers --unbuffered --force --skip-reconnect \
  --skip-table --skip-vertical --skip-show-warnings --skip-safe-updates \
  --default-character-set=utf8mb4 --init-command='SET autocommit = 1' 3>&2 2>&1
"""
"""Runs the client with the script's arguments. It continues after an error, and prints errors among the rows.
Descriptor 3 keeps the original standard error open, because containerd closes the input when an output is closed."""

LOG_IN = Path(__file__).with_name("login.sh").read_text()
"""Finds credentials that work, and leaves the client's options in ``$@``. The host is always named, because
``MYSQL_HOST`` or an option file could lead to another server. See ``assumptions.yaml`` for the images and operators."""

CONNECT = FIND_CLIENT + LOG_IN + BATCH

_ERROR = re.compile(
    r"ERROR(?: (?P<code>\d+))?(?: \(\w+\))?(?: at line (?P<line>\d+))?: ?(?P<text>.*)"
)

_REJECTED = frozenset({1044, 1045, 1048, 1049, 1064, 1142, 1146, 1193, 1227, 1290, 1792, 1836})
"""Errors that precede a commit: access denied, NULL value, unknown name, syntax, and read-only mode.

After any other error a write may exist on other members. Galera reports a commit that a partition interrupted as a
deadlock (1213), or as "not ready" (1047) if it has retried it. Group Replication reports it as 3100."""


class MysqlClient(ClientSession):
    """Statements must be one line. The first row of a result has the column names, and all values are strings."""

    program = "mysql or mariadb client"
    ping = "DO 0"

    _counted: ExecSession | None = None
    _line = 0

    @classmethod
    def of(cls, server: Server, script: str, timeout: float) -> MysqlClient:
        """Returns a client that the shell script starts in the server's container."""
        client = server.cluster.client
        command = server.login.shell(script)
        session = cls(
            client,
            server.pod,
            server.namespace,
            command,
            container=server.container,
            timeout=timeout,
        )
        session.is_remote = bool(server.login.host)
        return session

    def rows(self, statement: str) -> list[dict[str, str]]:
        """Returns each row by column name, in lower case."""
        names, *rows = self(statement) or [()]
        if any(len(row) != len(names) for row in rows):
            raise Inconclusive(
                f"{self}: the client printed more than the rows; check its option files"
            )
        return [dict(zip((name.lower() for name in names), row, strict=True)) for row in rows]

    def _execute(
        self, session: ExecSession, statement: str, timeout: float
    ) -> list[tuple[Any, ...]]:
        # The client has no echo command, and a SELECT needs the server. DELIMITER without an argument makes the client
        # itself print an error with its line number, which marks the end of the response.
        self._line = (self._line if session is self._counted else 0) + 2
        self._counted = session
        text = f"{statement};\nDELIMITER\n".encode()
        deadline = clock.Deadline(timeout)
        failure = None
        while True:
            printed, rest = session.ask(text, b"ERROR", max(deadline.left, 0.1))
            text = b""
            error = _ERROR.match("ERROR" + rest.decode("utf-8", "replace"))
            line = int(error["line"] or 0) if error else 0
            if line == self._line:
                break
            if not 0 < line < self._line - 1:  # earlier lines belong to statements that timed out
                failure = failure or error
            if error and not line:
                break

        if failure is None:
            return [
                tuple(row.split("\t"))
                for row in printed.decode("utf-8", "replace").split("\n")[:-1]
            ]

        message = f"{failure['text']} (error {failure['code']})"
        if int(failure["code"] or 0) in _REJECTED:
            raise SqlRefused(f"{self}: {message}")

        raise Inconclusive(message)

    def _describe_failure(self, error: Exception) -> str:
        reason = super()._describe_failure(error)
        reason = next((line for line in reason.splitlines() if line.startswith("ERROR")), reason)
        if "Access denied" not in reason:
            return reason
        return f"{reason}; {LOGIN_REMEDY}"
