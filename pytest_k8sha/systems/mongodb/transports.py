"""Runs command documents on one server: through the shell of its image, or else through PyMongo."""

from __future__ import annotations

import json
from contextlib import ExitStack
from importlib.resources import files
from itertools import batched
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.clusters.kube.streaming.forward import Forward
from pytest_k8sha.clusters.verbs.port_forward import HOST, PortForward
from pytest_k8sha.experiments.databases.client_session import CONNECT_TIMEOUT, ClientSession
from pytest_k8sha.extension import ApiError, Inconclusive, RequestError, SqlRefused

if TYPE_CHECKING:
    from pymongo import MongoClient

    from pytest_k8sha.clusters.kube.streaming.exec_session import ExecSession
    from pytest_k8sha.extension import Server

Document = dict[str, Any]

PORT = 27017
AUTHENTICATION_FAILED = 18
_PART_LENGTH = 1000

_LOGIN, _MONGOSH, _LEGACY_SHELL = (
    (files(__package__) / name).read_text()
    for name in ("login.sh", "mongosh.js", "legacy_shell.js")
)

# Without a home directory, neither shell can write a history, a log or a configuration.
_START_SHELL = """
export HOME=/dev/null MONGOSH_TELEMETRY_ENDPOINT=
if command -v mongosh > /dev/null; then exec mongosh --nodb --norc --quiet --eval "$1" 3<&0 < /dev/null; fi
exec mongo --nodb --norc --quiet --shell --eval "$2" 3<< END \
  ${K8SHA_TLS:+--ssl --sslAllowInvalidCertificates --sslAllowInvalidHostnames --sslPEMKeyFile "$K8SHA_CERTIFICATE"}
$(print_login)
END
"""

# The password is printed only if there is no shell to keep it in the container.
_PRINT_LOGIN = f"""
if command -v mongosh > /dev/null || command -v mongo > /dev/null; then exit; fi
{_LOGIN}
print_login
"""


class Transport(Protocol):
    """A connection to one server. If the server rejects the password, it continues without one: an arbiter has no
    users, and a server may not enforce access control."""

    def run(self, database: str, command: Document) -> Document:
        """Returns the reply, also if it is an error. Then ``rejected`` is the user whose password was rejected, if any.

        Raises `SqlRefused` if the command was not sent, and `Inconclusive` if there is no reply.
        """

    def close(self) -> None: ...


def open_transport(server: Server, timeout: float) -> Transport:
    """Returns the transport that the container allows. Raises `SqlRefused` if the container cannot be examined."""
    client = server.cluster.client
    command = server.login.shell(_PRINT_LOGIN)
    container = server.container
    try:
        done = execute(
            client,
            server.pod,
            server.namespace,
            command,
            container=container,
            timeout=CONNECT_TIMEOUT,
        )
    except RequestError as error:
        if isinstance(error, ApiError) and "executable file not found" in error.message:
            return Driver(server, timeout, server.login.port or PORT)
        raise SqlRefused(f"{server}: {error}") from error

    if done.code:
        raise SqlRefused(
            f"{server}: the search for its credentials ended with exit code {done.code}"
        )
    if not done.stdout:
        return Shell(server, timeout)

    port, tls, source, user, password = done.stdout.removesuffix("\n.\n").split("\n", 4)
    if not port.isdecimal():
        raise SqlRefused(
            f"{server}: its port is unknown",
            remedy="set `port` under `databases` in the restore plan",
        )
    if password:
        server.cluster.run.secrets.add(password)

    login = {"username": user, "password": password, "authSource": source} if password else {}
    return Driver(server, timeout, int(port), login, tls=bool(tls))


def _request(database: str, command: Document) -> str:
    """Returns the request in parts, because mongo reads at most 4,096 characters of a line."""
    text = json.dumps({"database": database, "command": command})
    parts = ["".join(part) for part in batched(text, _PART_LENGTH, strict=False)]
    return "\n".join(f"k8sha({json.dumps({'text': part})})" for part in parts)


class Shell(ClientSession):
    """Keeps ``mongosh`` or ``mongo`` running in the container."""

    program = "mongosh or mongo"
    ping = _request("admin", {"ping": 1})

    def __init__(self, server: Server, timeout: float) -> None:
        client = server.cluster.client
        command = server.login.shell(_LOGIN + _START_SHELL, _MONGOSH, _LEGACY_SHELL)
        super().__init__(
            client,
            server.pod,
            server.namespace,
            command,
            container=server.container,
            timeout=timeout,
        )

    def run(self, database: str, command: Document) -> Document:
        [(reply,)] = self(_request(database, command))
        return dict(reply)

    def _execute(
        self, session: ExecSession, statement: str, timeout: float
    ) -> list[tuple[Any, ...]]:
        lines, _ = self._ask(session, statement, 'k8sha({"end": "{mark}"})', timeout)
        try:
            reply = json.loads(lines[-1])  # earlier lines are the shell's warnings
        except IndexError, ValueError:
            raise Inconclusive(f"the shell printed no reply: {' '.join(lines)[-300:]}") from None

        if "unsent" in reply:
            raise SqlRefused(f"{self}: {reply['unsent']}")
        return [(reply,)]


class Driver:
    """Connects PyMongo to the server through a port-forward. Raises `SqlRefused` if PyMongo is not installed."""

    def __init__(
        self,
        server: Server,
        timeout: float,
        port: int,
        login: dict[str, str] | None = None,
        *,
        tls: bool = False,
    ) -> None:
        try:
            import pymongo  # noqa: F401
        except ImportError:
            problem = (
                f"{server}: its image has neither mongosh nor mongo, and PyMongo is not installed"
            )
            raise SqlRefused(problem, remedy="pip install pymongo") from None

        self._server = server
        self._timeout = timeout
        self._login = login or {}
        self._tls = tls
        self._stack = ExitStack()
        self._rejected = ""
        forward = PortForward(
            lambda: Forward(server.cluster.client, server.pod, server.namespace, port, 1), timeout=0
        )
        self._port = self._stack.enter_context(forward).port
        self._client: MongoClient[Document] | None = None

    def run(self, database: str, command: Document) -> Document:
        from pymongo.errors import PyMongoError, ServerSelectionTimeoutError

        try:
            client = self._client = self._client or self._connect()
        except PyMongoError as error:
            raise SqlRefused(f"{self._server} accepts no connection: {_summary(error)}") from None

        try:
            return client[database].command(command, check=False) | {"rejected": self._rejected}
        except ServerSelectionTimeoutError as error:
            raise SqlRefused(f"{self._server} accepts no connection: {_summary(error)}") from None
        except PyMongoError as error:
            raise Inconclusive(
                f"{self._server} returned no definite result: {_summary(error)}"
            ) from None

    def _connect(self) -> MongoClient[Document]:
        """Connects to the server. If it rejects the password, connects again without one."""
        from pymongo import MongoClient
        from pymongo.errors import OperationFailure

        # The port-forward goes through the API server to this very pod, so its certificate is not verified.
        options: Document = {"tls": True, "tlsInsecure": True} if self._tls else {}
        options |= {
            "socketTimeoutMS": self._timeout * 1000,
            "serverSelectionTimeoutMS": self._timeout * 1000,
            "directConnection": True,
            "appname": "k8sha",
            "serverMonitoringMode": "poll",
            **self._login,
        }
        client: MongoClient[Document] = MongoClient(HOST, self._port, **options)
        try:
            client.admin.command("ping")
        except BaseException as error:
            client.close()
            is_rejected = (
                isinstance(error, OperationFailure) and error.code == AUTHENTICATION_FAILED
            )
            if not (self._login and is_rejected):
                raise

            self._rejected, self._login = self._login["username"], {}
            return self._connect()

        self._stack.callback(client.close)
        return client

    def close(self) -> None:
        self._stack.close()


def _summary(error: Exception) -> str:
    """Returns the text of an error, without PyMongo's description of its timeouts and its topology."""
    return str(error).partition(" (configured timeouts")[0].partition(", Timeout:")[0]
