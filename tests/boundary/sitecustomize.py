"""No test dials an address outside: a Python process of the tests refuses to, before a packet is sent.

Python loads a module of this name at its start (https://docs.python.org/3/library/site.html), so that the folder on
``PYTHONPATH`` puts every child under the same rule. What is refused is written down too, and fails the test: the code
that dialled may take the refusal for an answer. Nothing but the standard library is used, and little of that.
"""

from __future__ import annotations

import os
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

REFUSED = "K8SHA_TEST_REFUSED"
"""Environment variable: the file to which each refusal adds a line."""

DIALS = {"socket.connect", "socket.sendto", "socket.sendmsg"}
ASKS = {"socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"}
"""Events of https://docs.python.org/3/library/audit_events.html; each comes before the system is called."""


class OutsideRefused(PermissionError):
    """A test, or a program that it started, was about to dial an address outside."""


def is_inside(host: str) -> bool:
    """Whether it is an address of this machine or of a container engine's network on it, or a name that this machine
    knows by itself: any other would be sent to a name server."""
    from ipaddress import ip_address

    try:
        address = ip_address(host.partition("%")[0])
    except ValueError:
        return host in {"", "localhost", os.uname().nodename}
    address = getattr(address, "ipv4_mapped", None) or address
    return (
        address.is_loopback
        or address.is_unspecified
        or _is_own(str(address))
        or _is_bridged(address)
    )


def _is_own(address: str) -> bool:
    """Only an address of this machine can be bound to."""
    import socket

    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
    return True


def _is_bridged(address: Any) -> bool:
    """Whether the kernel hands packets for it straight to a bridge, which is how engines connect containers."""
    from ipaddress import ip_address, ip_network

    if not os.path.exists("/proc/net/route"):  # noqa: PTH110 - pathlib is not loaded for it
        return False
    with open("/proc/net/route") as file:  # noqa: PTH123
        routes = [line.split() for line in file][1:]
    for interface, network, gateway, *_, mask, _mtu, _window, _rtt in routes:
        there, length = (
            ip_address(int.from_bytes(bytes.fromhex(word), "little")) for word in (network, mask)
        )
        bridge = os.path.exists(f"/sys/class/net/{interface}/bridge")  # noqa: PTH110
        if bridge and int(gateway, 16) == 0 and address in ip_network(f"{there}/{length}"):
            return True
    return False


def refuse(what: str) -> None:
    """Writes it down and raises `OutsideRefused`."""
    told = f"{what}, which is outside (by {' '.join(sys.orig_argv)[:200]!r})"
    if os.environ.get(REFUSED):
        with open(os.environ[REFUSED], "a") as file:  # noqa: PTH123
            file.write(told.replace("\n", " ") + "\n")
    raise OutsideRefused(told)


@contextmanager
def nothing_refused(file: Path) -> Iterator[None]:
    """Fails when something was refused meanwhile, whatever the code that dialled has made of it."""
    before = file.read_text()
    yield
    told = file.read_text().removeprefix(before)
    assert not told, f"no test dials an address outside:\n{told}"


def watch(event: str, args: tuple[Any, ...]) -> None:
    """An audit hook (PEP 578)."""
    if event in DIALS:
        address = args[1]
        if isinstance(address, tuple) and not is_inside(str(address[0])):
            refuse(f"a socket was to dial {address[0]} port {address[1]}")
    elif event in ASKS:
        host = args[0].decode() if isinstance(args[0], bytes) else args[0]
        # Is not asked for, only read.
        numeric = host is None or host.replace(".", "").isdigit() or ":" in host
        if not numeric and not is_inside(host):
            refuse(f"a name server was to be asked for {host}")


if __name__ == "sitecustomize":
    sys.addaudithook(watch)
