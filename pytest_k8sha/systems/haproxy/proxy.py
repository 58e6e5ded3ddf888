"""HAProxy: its configuration, its process, and its runtime API, which moves traffic without a reload."""

from __future__ import annotations

import shutil
import socket
from collections.abc import Mapping
from pathlib import Path

from pytest_k8sha.core import files
from pytest_k8sha.core.errors import ProgramUnavailable, StartFailed
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.extension import EnvironmentFailure, eventually

WRITERS = "writers"
READERS = "readers"
_TIMEOUT = 5.0
_START_TIMEOUT = 60.0
"""Seconds for HAProxy to respond on a busy machine. An exit is detected immediately."""

CONFIGURATION = Path(__file__).with_name("proxy_template.cfg").read_text()


class HaproxySilent(EnvironmentFailure):
    """The runtime API does not respond. A retry may succeed while HAProxy starts."""

    retryable = True


def program() -> str:
    """Returns the path of HAProxy. Raises `ProgramUnavailable`."""
    path = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin:/usr/local/sbin")
    if not path:
        raise ProgramUnavailable(
            "there is no haproxy on PATH", remedy="apt-get install haproxy, or name a `socket`"
        )
    return path


def configuration(listen: str, path: str, addresses: Mapping[str, str], timeout: float) -> str:
    """Returns HAProxy's configuration. Every member is disabled until it is activated."""
    milliseconds = max(1, round(1000 * timeout))
    text = CONFIGURATION.format(
        listen=listen, socket=path, timeout=milliseconds, writers=WRITERS, readers=READERS
    )
    for backend in (WRITERS, READERS):
        text += f"backend {backend}\n"
        text += "".join(
            f"    server {name} {address} weight 100 disabled\n"
            for name, address in addresses.items()
        )
    return text


def start(
    listen: str, folder: Path, addresses: Mapping[str, str], timeout: float
) -> tuple[processes.Program, Runtime]:
    """Starts an HAProxy that exits with this thread. Raises `ProgramUnavailable`, and `StartFailed` with its log."""
    path = folder / "haproxy.sock"
    file = folder / "haproxy.cfg"
    log = folder / "haproxy.log"
    path.unlink(missing_ok=True)
    # Relative to its folder, because the full path may be too long for a socket.
    file.write_text(configuration(listen, path.name, addresses, timeout))
    argv = [program(), "-db", "-f", file.name]
    running = processes.start(argv, log=log, cwd=folder, die_with_parent=True, detached=True)
    runtime = Runtime(path)

    def ready() -> bool:
        if running.code is not None:
            raise StartFailed("HAProxy exited at startup", logs={log: log.read_text()[-2000:]})
        return bool(runtime.say("show info"))

    eventually(ready, what="HAProxy answers", timeout=_START_TIMEOUT, interval=0.02)
    return running, runtime


class Runtime:
    """A client for HAProxy's runtime API, over a Unix socket."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def say(self, *commands: str) -> str:
        """Sends commands and returns the output; a successful change has none. Raises `HaproxySilent`."""
        try:
            with files.socket_address(self._path) as address, socket.socket(socket.AF_UNIX) as link:
                link.settimeout(_TIMEOUT)
                link.connect(address)
                link.sendall(";".join(commands).encode() + b"\n")
                pieces = list(iter(lambda: link.recv(65536), b""))
        except OSError as error:
            raise HaproxySilent(f"HAProxy does not answer at {self._path}: {error}") from error

        return b"".join(pieces).decode("utf-8", "replace").strip()

    def lead(self, writer: str, shares: Mapping[str, int]) -> None:
        """Routes writes only to ``writer`` (nowhere if it is empty) and reads by ``shares``, and closes the sessions of
        the other members.

        Raises `EnvironmentFailure` if HAProxy rejects a command.
        """
        commands = []
        for name, share in shares.items():
            commands += _state(f"{WRITERS}/{name}", on=name == writer) + _state(
                f"{READERS}/{name}", on=share > 0
            )
            if share:
                commands.append(f"set server {READERS}/{name} weight {share}")

        output = self.say(*commands)
        if output:
            remedy = f"it needs the backends {WRITERS} and {READERS}, with a server for each member"
            raise EnvironmentFailure(f"HAProxy rejected a command: {output[:500]}", remedy=remedy)


def _state(server: str, *, on: bool) -> list[str]:
    if on:
        return [f"set server {server} state ready"]
    return [f"set server {server} state maint", f"shutdown sessions server {server}"]
