"""The network namespace of a pod: its sockets, its packet filter and its open connections."""

from __future__ import annotations

import ctypes
import ipaddress
import itertools
import os
import re
import socket
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from pytest_k8sha.experiments.calls.agent import iptables

MARK = 0x6B38
"""The mark of the proxy's own connections, which the rules skip."""

NODE = "node"
"""In place of a pod's UID: the network namespace of the node itself."""

_LIBC = ctypes.CDLL(None, use_errno=True)
_CLONE_NEWNET = 0x40000000
_PIDFD_OPEN = 434
_PIDFD_GETFD = 438
"""The numbers of two system calls. Some builds of Python lack `os.pidfd_open`."""
_ORIGINAL_DST = 80
"""The socket option SO_ORIGINAL_DST."""
_ESTABLISHED = "01"
_LISTEN = "0A"
_HOOKS = {"nat": "OUTPUT", "filter": "OUTPUT", "raw": "PREROUTING", "mangle": "POSTROUTING"}
"""The built-in chain of each table from which the agent's chain is called."""

Address = tuple[str, int]


class OpenConnection(NamedTuple):
    """A TCP connection of the pod: its local ``port``, its peer, and the inode of its socket."""

    port: int
    destination: Address
    inode: str


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def _processes() -> Iterator[tuple[Path, str, int]]:
    """Yields the folder, the cgroups and the network namespace of each process of the node."""
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            yield (
                folder,
                # The systemd cgroup driver writes a pod's UID with underscores.
                (folder / "cgroup").read_text().replace("_", "-"),
                (folder / "ns/net").stat().st_ino,
            )


def _sandbox(uid: str) -> Path:
    """Returns the /proc folder of a pod's first process, which lives as long as the pod's network namespace."""
    node = (iptables.INIT / "ns/net").stat().st_ino
    folders = [
        folder for folder, cgroups, inode in _processes() if uid in cgroups and inode != node
    ]
    if not folders:
        raise LookupError(uid)
    return min(folders, key=lambda folder: int(folder.name))


class Network:
    """The network namespace of one pod, as seen from its node.

    Raises `LookupError` if the pod with this UID has no process outside the node's network.
    """

    def __init__(self, uid: str, chain: str) -> None:
        process = iptables.INIT if uid == NODE else _sandbox(uid)
        self._namespace = (process / "ns/net").open("rb")
        self.inode = os.fstat(self._namespace.fileno()).st_ino
        # On a node, marks have a meaning to kube-proxy and the network plugin.
        self._mark = 0 if uid == NODE else MARK
        self._chain = chain
        self._hooked: set[tuple[int, str]] = set()

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Moves the calling thread into the namespace. The sockets that it creates stay there."""
        with Path("/proc/thread-self/ns/net").open("rb") as original:
            _checked(_LIBC.setns(self._namespace.fileno(), _CLONE_NEWNET))
            try:
                yield
            finally:
                _checked(_LIBC.setns(original.fileno(), _CLONE_NEWNET))

    def socket(self, version: int) -> socket.socket:
        """Returns a non-blocking TCP socket in the pod's namespace, which the rules do not redirect."""
        family = socket.AF_INET if version == 4 else socket.AF_INET6
        with self.entered():
            # asyncio sets TCP_NODELAY only if the protocol is named.
            created = socket.socket(family, proto=socket.IPPROTO_TCP)
        created.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, self._mark)
        created.setblocking(False)  # noqa: FBT003 - takes no keyword
        return created

    def _iptables(self, version: int, suffix: str, *arguments: str, text: str = "") -> str:
        program = ("iptables" if version == 4 else "ip6tables") + suffix
        with self.entered():
            return iptables.run(program, *arguments, text=text)

    def set_rules(self, version: int, nat: list[str], filters: list[str]) -> None:
        """Replaces the rules for the TCP packets that the pod sends."""
        skip_own = f"-m mark --mark {MARK} -j RETURN"
        tables = {
            table: [f"-p tcp {rule}" for rule in (skip_own, *rules)]
            for table, rules in (("nat", nat), ("filter", filters))
        }
        self.set_chains(version, tables)

    def set_chains(self, version: int, tables: dict[str, list[str]], *, last: bool = False) -> None:
        """Replaces the agent's chain in each of the tables. It comes before all other rules, unless it is ``last``."""
        lines = []
        for table, rules in tables.items():
            lines += [f"*{table}", f":{self._chain} - [0:0]"]
            if (version, table) not in self._hooked:
                lines.append(f"{'-A' if last else '-I'} {_HOOKS[table]} -j {self._chain}")
            lines += [f"-A {self._chain} {rule}" for rule in rules]
            lines.append("COMMIT")

        self._iptables(version, "-restore", "--noflush", text="\n".join([*lines, ""]))
        self._hooked.update((version, table) for table in tables)

    def packet_counts(self, version: int) -> list[int]:
        """Returns how many packets each of the ``filters`` of `set_rules` has matched."""
        listing = self._iptables(version, "", "-v", "-S", self._chain)
        # The first rule skips the proxy's own connections.
        return iptables.packet_counts(listing)[1:]

    def remove_rules(self) -> None:
        for version, table in self._hooked or itertools.product((4, 6), _HOOKS):
            lines = [
                f"*{table}",
                f"-D {_HOOKS[table]} -j {self._chain}",
                f"-F {self._chain}",
                f"-X {self._chain}",
                "COMMIT",
            ]
            with suppress(OSError):  # there are none
                self._iptables(version, "-restore", "--noflush", text="\n".join([*lines, ""]))

    def open_connections(self) -> list[OpenConnection]:
        """Returns the connections that the pod has opened to other addresses."""
        with self.entered():
            tables = [path.read_text() for path in Path("/proc/thread-self/net").glob("tcp*")]

        listening = set()
        established = []
        for table in tables:
            for line in table.splitlines()[1:]:  # after the header
                columns = line.split()
                local, remote, state = columns[1:4]
                if state == _LISTEN:
                    _, port = _address(local)
                    listening.add(port)
                elif state == _ESTABLISHED:
                    inode = columns[9]
                    established.append((_address(local), _address(remote), inode))

        connections = []
        for (local_ip, local_port), (remote_ip, remote_port), inode in established:
            if local_port in listening:
                continue  # a client has opened it
            if remote_ip != local_ip and not ipaddress.ip_address(remote_ip).is_loopback:
                connections.append(OpenConnection(local_port, (remote_ip, remote_port), inode))
        return connections

    def shut_down(self, connections: list[OpenConnection]) -> None:
        """Ends connections of the pod. To its client, each looks like an idle one that the server has closed."""
        names = {f"socket:[{connection.inode}]" for connection in connections}
        if not names:
            return

        for folder in self._members():
            for link in folder.glob("fd/*"):
                with suppress(FileNotFoundError, ProcessLookupError):  # it has just ended
                    name = str(link.readlink())
                    if name in names:
                        _shut_down_socket(int(folder.name), int(link.name))
                        names.remove(name)

    def _members(self) -> list[Path]:
        """Returns the /proc folder of each other process in this network namespace."""
        return [
            folder
            for folder, _, inode in _processes()
            if inode == self.inode and int(folder.name) != os.getpid()
        ]


def _address(text: str) -> Address:
    """Parses an address of /proc/net/tcp, which prints 32-bit words in the machine's byte order."""
    digits, port = text.split(":")
    ip = ipaddress.ip_address(
        b"".join(struct.pack("=I", int(group, 16)) for group in re.findall(".{8}", digits))
    )
    return str(getattr(ip, "ipv4_mapped", None) or ip), int(port, 16)


def _shut_down_socket(pid: int, descriptor: int) -> None:
    """Shuts down a socket of another process, through a duplicate of its file descriptor."""
    pidfd = _checked(_LIBC.syscall(_PIDFD_OPEN, pid, 0))
    with os.fdopen(pidfd, "rb") as process:
        copy = _checked(_LIBC.syscall(_PIDFD_GETFD, process.fileno(), descriptor, 0))

    # The connection may already be closed.
    with socket.socket(fileno=copy) as connection, suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def original_destination(connection: socket.socket) -> Address:
    """Returns the address to which a redirected client wanted to connect."""
    is_v4 = connection.family == socket.AF_INET
    level = socket.IPPROTO_IP if is_v4 else socket.IPPROTO_IPV6

    # The option's value is a struct sockaddr_in or sockaddr_in6.
    raw = connection.getsockopt(level, _ORIGINAL_DST, 28)
    ip = ipaddress.ip_address(raw[4:8] if is_v4 else raw[8:24])
    port = int.from_bytes(raw[2:4], "big")
    return str(ip), port
