"""Enforces ``--api-only``: this process connects to nothing but the API servers of its kubeconfigs.

Everything is refused unless it was allowed, so new code and libraries need not know about the option. Python reports
each connection and name lookup to an audit hook before it is made (PEP 578).
The hook cannot see into other programs, so `core.runtime.processes` starts only those that are known to stay on this
machine.
"""

from __future__ import annotations

import os
import re
import socket
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache
from ipaddress import ip_address
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from pytest_k8sha.core.errors import ConnectionDisabled

OPTION = "--api-only"
VARIABLE = "K8SHA_API_ONLY"
"""Passes the option on to the pytest processes that this one starts."""

_LOCAL_PROGRAMS = frozenset(
    {
        "etcd",
        "etcdctl",
        "etcdutl",
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
        "kwok",
    }
)
_PYTHON_MODULES = frozenset({"pytest", "pytest_k8sha.clusters.providers.local.supervisor"})
_DEFAULT_PORTS = {"http": 80, "socks5": 1080, "socks5h": 1080}
_PROXY_REQUEST = re.compile(rb"(?:CONNECT (\S+)|[A-Z]+ (https?://\S+)) HTTP/1")
"""Matches the first line of a request to a proxy, which names the real destination."""


@dataclass
class _State:
    """It belongs to the process, as an audit hook does."""

    is_enforced: bool = False
    allowed: set[tuple[str, int]] = field(default_factory=set)
    refusals: list[str] = field(default_factory=list)


_state = _State()
_is_exempt: ContextVar[bool] = ContextVar("is_exempt", default=False)
_is_reported: ContextVar[bool] = ContextVar("is_reported", default=False)


@contextmanager
def enforced() -> Iterator[None]:
    """Applies the option to all threads during the block."""
    if _state.is_enforced:
        yield
        return

    getaddrinfo = socket.getaddrinfo

    def resolve(host: Any, port: Any, *args: Any, **kwargs: Any) -> Any:
        """Allows the addresses of an allowed name. An audit hook does not see the result of a lookup."""
        entries = getaddrinfo(host, port, *args, **kwargs)
        if _endpoint(host, port) in _state.allowed:
            _state.allowed.update(_endpoint(entry[4][0], port) for entry in entries)
        return entries

    _install_hook()
    was_inherited = bool(os.environ.get(VARIABLE))
    os.environ[VARIABLE] = "1"
    socket.getaddrinfo = resolve
    _state.is_enforced = True
    try:
        yield
    finally:
        _state.is_enforced = False
        _state.allowed.clear()
        _state.refusals.clear()
        socket.getaddrinfo = getaddrinfo
        if not was_inherited:
            os.environ.pop(VARIABLE, None)


def is_enforced() -> bool:
    return _state.is_enforced and not _is_exempt.get()


@contextmanager
def exempt() -> Iterator[None]:
    """Lifts the option for this thread: for a login, or for a program that makes no connection."""
    token = _is_exempt.set(True)
    try:
        yield
    finally:
        _is_exempt.reset(token)


@contextmanager
def reported_by_caller() -> Iterator[None]:
    """Hides this thread's refusals from `take_refusal`. For shared data that records why it is incomplete."""
    token = _is_reported.set(True)
    try:
        yield
    finally:
        _is_reported.reset(token)


def allow(url: str) -> None:
    """Allows the host and port of an API server, of its proxy, or of a server that k8sha runs on this machine."""
    if _state.is_enforced and url:
        with suppress(ValueError):  # the client reports an invalid URL
            _state.allowed.add(_endpoint_of(url))


def refuse(action: str) -> None:
    """Raises `ConnectionDisabled` if the option applies. ``action`` is a text such as ``connections to S3``."""
    if not is_enforced():
        return

    if not _is_reported.get():
        _state.refusals.append(action)
    raise _error(action)


def take_refusal() -> ConnectionDisabled | None:
    """Returns the first refusal since the last call, even if the code that caused it has caught the error."""
    actions = _state.refusals
    _state.refusals = []
    return _error(actions[0]) if actions else None


def admit_url(url: str) -> None:
    """Raises `ConnectionDisabled` unless the URL's server is allowed. The hook cannot see it behind a SOCKS proxy."""
    _admit_connection(*_endpoint_of(url))


def admit_program(argv: Sequence[str | Path]) -> None:
    """Raises `ConnectionDisabled` for a program that may connect to something else."""
    program, *arguments = map(str, argv)
    name = Path(program).name

    if name in _LOCAL_PROGRAMS:
        return
    if name == "kubectl" and arguments[:1] != ["kustomize"]:  # that downloads remote bases
        return
    is_module = program == sys.executable and arguments[:1] == ["-m"]
    if is_module and arguments[1] in _PYTHON_MODULES:
        return
    refuse(f"the program {name}, which may connect to other servers")


def _error(action: str) -> ConnectionDisabled:
    return ConnectionDisabled(f"{OPTION} does not allow {action}", remedy=f"run without {OPTION}")


@cache  # a hook cannot be removed
def _install_hook() -> None:
    sys.addaudithook(_audit)


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if not event.startswith(("socket.", "http.")) or not is_enforced():
        return

    if event in {"socket.connect", "socket.sendto", "socket.sendmsg"}:
        address = arguments[1]
        if isinstance(address, tuple):  # that of a Unix socket is a path
            _admit_connection(*_endpoint(*address[:2]))
    elif event == "socket.getaddrinfo":
        _admit_lookup(*_endpoint(*arguments[:2]))
    elif event == "socket.gethostbyname":
        _admit_lookup(*_endpoint(arguments[0], 0))
    elif event in {"socket.gethostbyaddr", "socket.getnameinfo"}:
        # `http.server` looks up its own name, and does without it after this error.
        raise socket.herror(f"{OPTION} does not allow reverse DNS lookups")
    elif event == "http.client.send" and isinstance(arguments[1], bytes):
        # The proxy of an API server must not be a way to other servers.
        request = _PROXY_REQUEST.match(arguments[1])
        if request:
            admit_url((request[1] or request[2]).decode("latin-1"))


def _admit_connection(host: str, port: int) -> None:
    if (host, port) not in _state.allowed:
        refuse(f"a connection to {host} on port {port}")


def _admit_lookup(host: str, port: int) -> None:
    if port:
        _admit_connection(host, port)
        return

    try:
        ip_address(host or "::")  # neither an address nor an empty name is sent to a DNS server
    except ValueError:
        refuse(f"a DNS lookup of {host}")


def _endpoint_of(url: str) -> tuple[str, int]:
    parts = urlsplit(url if "://" in url else f"//{url}")
    return _endpoint(parts.hostname, parts.port or _DEFAULT_PORTS.get(parts.scheme, 443))


def _endpoint(host: object, port: object) -> tuple[str, int]:
    """Returns a host and a port in one spelling. The port is 0 if it is not a number."""
    name = host.decode("latin-1") if isinstance(host, bytes) else str(host or "")
    number = int(str(port)) if str(port).isdecimal() else 0
    return name.lower().rstrip("."), number
