"""Runs commands with the client of a Redis or Valkey image."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.experiments.databases.client_session import ClientSession
from pytest_k8sha.extension import Inconclusive, K8shaError, SqlRefused

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.streaming.exec_session import ExecSession
    from pytest_k8sha.extension import Object, Server

LOGIN = Path(__file__).with_name("login.sh").read_text()
"""Logs in, and leaves the client's command in ``$@``. The client would continue after a failed login, so it is tried
first. Its arguments come from `password_sources`."""

_USUAL_FOLDERS = ("/etc/valkey", "/etc/redis", "/usr/local/etc/valkey", "/usr/local/etc/redis")

_SCRIPT = LOGIN + """printf '%s\\nk8sha-ready\\n' "$info"; exec "$@" --csv"""

# One value of a CSV reply: a string in quotes, or a bare one such as a number.
_VALUE = re.compile(r'"((?:[^"\\]|\\.)*)"|([^,]+)')
_TEXT_REPLIES = ("INFO", "CLUSTER NODES")
"""The client prints these replies as they are."""


class Client(ClientSession):
    """Each reply is one row of values, in which arrays are flattened. A text reply has a row for each line."""

    program = "redis-cli or valkey-cli"
    ping = "PING"

    def __init__(self, server: Server, timeout: float, monitored: str = "") -> None:
        """With ``monitored``, it asks the Sentinels in the login's host for the primary of that name."""
        client = server.cluster.client
        command = server.login.shell(_SCRIPT, *password_sources({}), monitored)
        super().__init__(
            client,
            server.pod,
            server.namespace,
            command,
            container=server.container,
            timeout=timeout,
        )
        self._mark = f'"{self._mark}'  # the client quotes strings
        self._echo = "ECHO"
        self._server = server
        self._monitored = monitored
        self.is_remote = bool(server.login.host)

    def _open_session(self) -> ExecSession:
        """Reads the pod before each connection, since its container shows where the password is."""
        if self._session is None and self._reconnect_at.passed:
            server = self._server
            with suppress(K8shaError):  # opening the session reports the same problem
                pod = server.cluster.resource("v1", "Pod").get(server.pod, server.namespace)
                container: Object = next(
                    (c for c in pod["spec"]["containers"] if c["name"] == server.container), {}
                )
                self._command = server.login.shell(
                    _SCRIPT, *password_sources(container), self._monitored
                )
        return super()._open_session()

    def values(self, command: str) -> list[str]:
        """Returns the values of the reply. Each character is a byte."""
        return [value for row in self(command) for value in row]

    def info(self) -> dict[str, str]:
        return fields(self.values("INFO"))

    def _execute(
        self, session: ExecSession, statement: str, timeout: float
    ) -> list[tuple[Any, ...]]:
        if statement == self.ping:
            # Sentinel has no ECHO, and other servers refuse PING while they load data.
            self._echo = (
                "PING"
                if b"_mode:sentinel" in session.ask(b"", b"k8sha-ready", timeout)[0]
                else "ECHO"
            )
            return []

        # When the server closes the connection, the client skips one command and reconnects. That should be the first
        # mark, except before WAIT, which on a new connection would wait for no write.
        begin = "" if statement.startswith("WAIT") else f'{self._echo} {self._mark}"\n'
        lines, _ = self._ask(session, begin + statement, self._echo + ' {mark}"', timeout)
        return parse_reply(statement, lines)

    def _describe_failure(self, error: Exception) -> str:
        text = super()._describe_failure(error)
        if re.search("NOAUTH|WRONGPASS|AUTH failed", text):
            text += " (set `password_env` or `password_file` for this database under `databases` in the restore plan)"
        return text


def password_sources(container: Object) -> tuple[str, str]:
    """Returns the variable that a container's command passes as ``--requirepass``, and the configuration files that may
    hold the password. The files that the command names come first. A script may start the server with any other."""
    command = " ".join(command_line(container))
    variables = re.findall(r"""--requirepass ["']?\$[({]?([A-Za-z_]\w*)""", command)

    files = re.findall(r"""(?:redis|valkey)-(?:server|sentinel) +["']?([\w./][\w./-]*)""", command)
    for token in re.findall(r"[\w./-]+", command):
        if re.fullmatch(r"[\w./].*\.conf", token):
            files.append(token)

    mounts = [mount["mountPath"] for mount in container.get("volumeMounts") or []]
    for path in (*_USUAL_FOLDERS, *mounts):
        pattern = path if path.endswith(".conf") else f"{path}/*.conf"
        files.append(pattern)

    return " ".join(variables), " ".join(files)


def parse_reply(command: str, lines: list[str]) -> list[tuple[Any, ...]]:
    """Parses what the client printed with ``--csv``. A command that the server answers with an error has no effect."""
    if lines and command.startswith(_TEXT_REPLIES):
        # An error starts with its code, such as "NOAUTH" or "ERR".
        if re.match("[A-Z]{3,}[ ,]", lines[0]):
            raise SqlRefused(lines[0])
        return [(line,) for line in lines if line]

    if len(lines) != 1:
        raise Inconclusive(
            f"the connection was closed before the reply to {command.split(maxsplit=1)[0]}"
        )

    row = [
        bare or text.encode().decode("unicode_escape") for text, bare in _VALUE.findall(lines[0])
    ]
    if lines[0].startswith("ERROR,"):
        raise SqlRefused(row[1])
    return [tuple(row)]


def fields(lines: list[str]) -> dict[str, str]:
    """Returns the fields of a reply to INFO."""
    return dict(line.split(":", 1) for line in lines if ":" in line and not line.startswith("#"))
