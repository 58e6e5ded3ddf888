"""Sends commands to the supervisor of a cluster."""

from __future__ import annotations

import contextlib
import json
import socket
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.local import layout
from pytest_k8sha.core import files
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError, UsageError

if TYPE_CHECKING:
    from pytest_k8sha.core.runtime import processes

_ORDER_TIMEOUT = 30.0
_DOWN_TIMEOUT = 30.0


class SupervisorGone(EnvironmentFailure):
    """The cluster's supervisor does not respond. Retryable, since it may still be starting."""

    retryable = True


class Control:
    """A client of the supervisor of the cluster in the folder ``place``."""

    def __init__(self, place: Path) -> None:
        self.place = place

    def order(self, op: str, *, timeout: float = _ORDER_TIMEOUT, **fields: Any) -> dict[str, Any]:
        """Sends one command and returns the cluster's status afterwards (see `supervisor`).

        Raises `SupervisorGone` if there is no supervisor, and `UsageError` if it rejects the command.
        """
        text = json.dumps({"op": op, **fields}).encode() + b"\n"
        try:
            with (
                files.socket_address(layout.socket_file(self.place)) as address,
                socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as link,
            ):
                link.settimeout(timeout)
                link.connect(address)
                link.sendall(text)
                with link.makefile("rb") as answers:
                    line = answers.readline()
        except OSError as error:
            raise SupervisorGone(
                f"the supervisor of {self.place.name} does not answer ({error})"
            ) from error

        if not line:
            raise SupervisorGone(f"the supervisor of {self.place.name} exited without a response")

        answer: dict[str, Any] = json.loads(line)
        if "error" in answer:
            raise UsageError(answer["error"])
        return answer


def end_supervisor(folder: Path, supervisor: processes.ProcessId) -> None:
    """Asks the supervisor to take the cluster down, and makes sure of it. Idempotent."""
    if supervisor.alive:
        with contextlib.suppress(K8shaError):
            Control(folder).order("down", timeout=_DOWN_TIMEOUT)
        if not supervisor.wait(2.0):
            supervisor.end(_DOWN_TIMEOUT)

    supervisor.collect()
