"""Runs programs and HTTP calls: for a user-defined mechanism, and for the faults that a plan defines."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from pytest_k8sha.clusters.kube.manifests import fill
from pytest_k8sha.core.errors import ProgramFailed, ProgramUnavailable
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.failover.mechanisms.base import (
    MechanismFailed,
    Status,
    SwitchRefused,
    status_of,
)
from pytest_k8sha.experiments.failover.plan import Orders, is_call
from pytest_k8sha.experiments.probes.target import Target


def perform(
    action: Sequence[str],
    *,
    timeout: float,
    folder: Path | None = None,
    method: str = "POST",
    headers: Mapping[str, str] | None = None,
) -> str:
    """Runs a program in ``folder``, or makes an HTTP call, and returns the output.

    Raises `SwitchRefused` for a non-zero exit code or a 4xx response. Raises `MechanismFailed` if the program is
    missing or exceeds ``timeout`` seconds, or the call gets no response or a 5xx. A program that times out is ended
    together with its children, so it has no later effect.
    """
    if is_call(list(action)):
        return _call(action[0], timeout, method, headers or {})

    try:
        done = processes.run(action, timeout=timeout, cwd=folder, check=False, whole=True)
    except (ProgramFailed, ProgramUnavailable) as error:
        raise MechanismFailed(error.problem) from error  # without the arguments

    if done.code:
        output = (done.stderr.strip() or done.stdout.strip())[-500:]
        raise SwitchRefused(f"{action[0]} exited with code {done.code}: {output}")
    return done.stdout


def _display_name(action: Sequence[str]) -> str:
    """Returns an action for display, without arguments, user and query, which may contain a password."""
    if not is_call(list(action)):
        return action[0]
    return Target(action[0]).name


def _call(url: str, timeout: float, method: str, headers: Mapping[str, str]) -> str:
    request = f"{method} {_display_name([url])}"
    try:
        reply = http_request.ask(method, url, timeout=timeout, headers=headers)
    except OSError as error:
        raise MechanismFailed(f"{request} got no answer: {type(error).__name__} {error}") from error

    if reply.status >= 300:
        failure = MechanismFailed if reply.status >= 500 else SwitchRefused
        raise failure(f"{request} returned {reply.status}: {reply.text[:500]}")
    return reply.text


class Ordered:
    """The mechanism of the kind ``orders``: runs the program or HTTP call that the plan defines for each command.

    ``headers`` are sent with every call.
    """

    def __init__(
        self,
        orders: Orders,
        names: Sequence[str],
        folder: Path,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        self._orders = orders
        self._names = names
        self._folder = folder
        self._headers = headers

    def status(self) -> Status:
        try:
            output = self._send(self._orders.status, "GET")
        except SwitchRefused as error:  # a status request cannot be refused
            raise MechanismFailed(str(error)) from error
        return status_of(output, self._names, _display_name(self._orders.status))

    def switch(self, to: str) -> None:
        self._send(self._orders.switch, to=to)

    def drain(self, member: str) -> None:
        self._send(self._orders.drain, member=member)

    def failback(self) -> None:
        self._send(self._orders.failback)

    def _send(self, action: Sequence[str], method: str = "POST", **values: str) -> str:
        command = fill(list(action), {"to": "", "member": "", **values})
        timeout = self._orders.timeout
        return perform(
            command, timeout=timeout, folder=self._folder, method=method, headers=self._headers
        )
