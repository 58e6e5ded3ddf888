"""Keeps the command-line client of a database's image running in its container, so that credentials never leave it."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, ClassVar, Self

from pytest_k8sha.clusters.kube.streaming.exec_session import CommandEnded, ExecSession
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, Inconclusive, RequestError, TransportError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

CONNECT_TIMEOUT = 30.0
"""Seconds to open a session, regardless of the statement timeout: a busy node is slow to start a process in a
container. The client itself should give up sooner on a server that does not respond."""

ENDPOINT_TIMEOUT = 10.0
"""The same for a session with a Service or a pool. It is part of the outage that the session measures."""

RECONNECT_DELAY = 1.0
"""Seconds between attempts to open a session. Each attempt costs the API server a connection."""

INACTIVITY_TIMEOUT = 300.0
"""Seconds without a response after which a session is replaced. This is longer than a check freezes a primary, because
the primary's responses after it resumes must be received."""

COMMAND_NOT_FOUND = 127
"""The exit code of a shell for a command that is not found."""

LOGIN_REMEDY = (
    "set `user` and `password_env` or `password_file` under `databases` in the restore plan"
)


class ClientSession(ABC):
    """Runs statements in one client process. It starts with the first statement, and again after an error. One thread
    uses it at a time."""

    program: ClassVar[str]
    """The client's name, for the message about an image without it."""
    ping: ClassVar[str]
    """A statement that succeeds once the client is logged in."""
    is_remote = False
    """Whether the client connects to a Service or a pool. It then reconnects after a timeout, as applications do."""

    def __init__(
        self,
        client: Client,
        pod: str,
        namespace: str,
        command: Sequence[str],
        *,
        container: str,
        timeout: float,
    ) -> None:
        self._client = client
        self._pod = pod
        self._namespace = namespace
        self._command = command
        self._container = container
        self._timeout = timeout
        self._session: ExecSession | None = None
        self._reconnect_at = clock.Deadline(0.0)
        self._inactivity = clock.Deadline(INACTIVITY_TIMEOUT)
        self._mark = nonce("said")
        self._number = 0
        self.trouble = ""
        """Why the last session could not be opened. Empty if it was opened."""

    def __str__(self) -> str:
        return f"pod {self._namespace}/{self._pod}"

    def __call__(self, statement: str) -> list[tuple[Any, ...]]:
        """Runs one statement, and returns its rows.

        Raises `SqlRefused` if the statement certainly changed nothing, and `Inconclusive` if its result is unknown.
        """
        session = self._open_session()
        try:
            rows = self._execute(session, statement, self._timeout)
        except (RequestError, Inconclusive) as error:
            # Stay connected to a member after a timeout, as connection pools do: it may resume and respond.
            is_timeout = isinstance(error, TransportError) and error.kind == "timeout"
            if self.is_remote or not is_timeout or self._inactivity.passed:
                self.close()
            raise Inconclusive(f"{self} returned no definite result: {error}") from error

        self._inactivity = clock.Deadline(INACTIVITY_TIMEOUT)
        return rows

    @abstractmethod
    def _execute(
        self, session: ExecSession, statement: str, timeout: float
    ) -> list[tuple[Any, ...]]:
        """Sends a statement with `_ask`, and parses the response. Raises `SqlRefused` or `Inconclusive`."""

    def _ask(
        self, session: ExecSession, statement: str, echo: str, timeout: float
    ) -> tuple[list[str], str]:
        """Sends the statement, then ``echo``: a command that prints a line that starts with ``{mark}``.

        Returns the lines that the statement printed, and the rest of the marked line.
        """
        self._number += 1
        mark = f"{self._mark}-{self._number}-"
        text = f"{statement}\n{echo.replace('{mark}', mark)}\n"
        printed, rest = session.ask(text.encode(), mark.encode(), timeout)
        lines = printed.decode("utf-8", "replace").splitlines()
        # Up to the last earlier mark, the lines are late responses to statements that timed out.
        late = max(
            (number for number, line in enumerate(lines, 1) if line.startswith(self._mark)),
            default=0,
        )
        return lines[late:], rest.decode("utf-8", "replace").strip()

    def _open_session(self) -> ExecSession:
        """Returns the session, and opens it if necessary. Raises `SqlRefused` if that fails, since no statement was
        sent."""
        if self._session is not None:
            return self._session
        if not self._reconnect_at.passed:
            raise SqlRefused(f"{self}: {self.trouble}")

        self._reconnect_at = clock.Deadline(RECONNECT_DELAY)
        self.trouble = "the connection was interrupted"
        session = None
        try:
            target = self._client, self._pod, self._namespace, self._command
            session = ExecSession(*target, container=self._container, timeout=self._timeout)
            self._execute(
                session,
                self.ping,
                ENDPOINT_TIMEOUT if self.is_remote else max(CONNECT_TIMEOUT, self._timeout),
            )
        except (RequestError, Inconclusive, SqlRefused) as error:
            if session is not None:
                session.close()
            self.trouble = self._describe_failure(error)
            raise SqlRefused(f"{self}: {self.trouble}") from error

        self._session = session
        self.trouble = ""
        self._inactivity = clock.Deadline(INACTIVITY_TIMEOUT)
        return session

    def _describe_failure(self, error: Exception) -> str:
        if isinstance(error, CommandEnded) and error.code == COMMAND_NOT_FOUND:
            return f"its image has no {self.program}"
        if isinstance(error, ApiError) and "executable file not found" in error.message:
            return "its image has no shell"
        if isinstance(error, CommandEnded):
            return error.said or str(error)

        return str(error).removeprefix(f"{self}: ")

    def close(self) -> None:
        """Closes the session. Idempotent. The next statement opens a new one."""
        if self._session is not None:
            self._session.close()
            self._session = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
