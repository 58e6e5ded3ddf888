"""Runs MinIO's client ``mc`` in the container of a server, so that the credentials never leave it."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.extension import Inconclusive

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster

SCRIPT = Path(__file__).with_name("client.sh").read_text()
"""Finds the root credentials where the server does, and runs ``mc`` with a temporary configuration in memory. It does
not verify certificates, which rarely name a pod's local address; a signed request does not contain the password.
BusyBox's ``timeout`` would leave a zombie process in the server's container for each request."""

ALIAS = "k8sha"
_NO_CLIENT = 127
_TIMED_OUT = 137
_EXEC_MARGIN = 10.0


@dataclass(frozen=True)
class Client:
    """``mc`` in one container, connected to ``url``."""

    cluster: ConnectedCluster
    namespace: str
    pod: str
    container: str
    url: str

    def run(self, *arguments: str, content: str = "", timeout: float = 20.0) -> ExecResult:
        """Runs ``mc`` in a folder whose file ``content`` has that line. Raises `Inconclusive` and `RequestError`."""
        command = [
            "sh",
            "-c",
            SCRIPT,
            "sh",
            self.url,
            f"{max(1, round(timeout))}",
            content,
            *arguments,
        ]
        limit = timeout + _EXEC_MARGIN
        done = execute(
            self.cluster.client,
            self.pod,
            self.namespace,
            command,
            container=self.container,
            timeout=limit,
        )
        if done.code == _NO_CLIENT:
            problem = f"container {self.container} of pod {self.namespace}/{self.pod} has no `mc`"
            raise Inconclusive(problem, remedy="use a MinIO image that includes the client")
        if done.code == _TIMED_OUT:
            return ExecResult(done.code, done.stdout, f"no response within {timeout:g} s")

        return ExecResult(
            done.code, done.stdout, done.stderr.strip().removeprefix("mc: <ERROR> ")[-300:]
        )

    def require(self, *arguments: str) -> None:
        """Like `run`, but raises `Inconclusive` if ``mc`` fails."""
        done = self.run(*arguments)
        if done.code:
            raise Inconclusive(
                f"`mc {arguments[0]}` failed in pod {self.namespace}/{self.pod}: {done.stderr}"
            )
