"""Holds packets back, with the kernel's nfnetlink_queue."""

from __future__ import annotations

import asyncio
import ipaddress
import select
import socket
import struct
import threading
import time
from collections import deque
from contextlib import suppress
from pathlib import Path

from pytest_k8sha.experiments.calls.agent.calls import Call, Caller, hold

# From linux/netlink.h, linux/netfilter.h and linux/netfilter/nfnetlink_queue.h.
_NETFILTER = 12
_PACKET = 0x300
_VERDICT = 0x301
_CONFIG = 0x302
_COMMAND, _PARAMETERS, _MAX_LENGTH, _MASK, _FLAGS = range(1, 6)
_BIND = 1
_COPY_PACKET = 2
_GSO = 4
_ACCEPT = 1
_REPEAT = 4
_PACKET_HEADER = 1
_VERDICT_HEADER = 2
_PAYLOAD = 10
_SO_RCVBUFFORCE = 33

_CAPACITY = 65536
"""How many delayed packets a queue holds. Like a router, it drops the rest. The kernel's default is 1,024."""
_IDLE = 0.05
"""The longest sleep of a `DelayQueue`, in seconds, so that it notices the end of the delay."""


def bound_queues() -> set[int]:
    """Returns the numbers of the queues that any process has bound in the current network namespace."""
    with suppress(FileNotFoundError):  # the kernel loads the module on first use
        listing = Path("/proc/thread-self/net/netfilter/nfnetlink_queue").read_text()
        return {int(line.split()[0]) for line in listing.splitlines()}
    return set()


class _Queue:
    """Binds the queue ``number`` of the current network namespace."""

    def __init__(self, number: int) -> None:
        self._number = number
        self._socket = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, _NETFILTER
        )
        self._send(_CONFIG, {_COMMAND: struct.pack("!BxH", _BIND, 0)})
        # The first 128 bytes of a packet hold its headers.
        self._send(_CONFIG, {_PARAMETERS: struct.pack("!IBxxx", 128, _COPY_PACKET)})

    def _send(self, kind: int, attributes: dict[int, bytes]) -> None:
        """Sends a netlink message for this queue."""
        body = struct.pack("!BBH", 0, 0, self._number)
        for attribute, value in attributes.items():
            body += struct.pack("=HH", 4 + len(value), attribute) + value
        self._socket.send(struct.pack("=IHHII", 16 + len(body), kind, 1, 0, 0) + body)

    def _receive(self) -> tuple[bytes, bytes] | None:
        """Returns the id and the headers of the next packet, if there is one."""
        try:
            message = self._socket.recv(65536)
        except OSError:  # also when a full buffer has dropped packets, which TCP sends again
            return None

        if struct.unpack_from("=H", message, 4)[0] != _PACKET:
            return None

        attributes = {}
        offset = 20  # after the netlink and netfilter headers
        while offset < len(message):
            length, kind = struct.unpack_from("=HH", message, offset)
            attributes[kind] = message[offset + 4 : offset + length]
            offset += (length + 3) & ~3  # attributes are aligned to 4 bytes
        return attributes[_PACKET_HEADER][:4], attributes[_PAYLOAD]

    def _decide(self, packet_id: bytes, verdict: int) -> None:
        self._send(_VERDICT, {_VERDICT_HEADER: struct.pack("!I", verdict) + packet_id})


class DelayQueue(_Queue):
    """Holds each packet for ``seconds``, and keeps their order. Its own thread is not held up by the agent's work.

    A packet then passes the same rules again, so that other faults apply to it too. The rules must not queue it twice.
    """

    def __init__(self, number: int, seconds: float) -> None:
        super().__init__(number)
        self.seconds = seconds

        # Without the flag, the kernel splits a large packet into dozens, each of which needs a verdict.
        whole_packets = struct.pack("!I", _GSO)
        length = struct.pack("!I", _CAPACITY)
        self._send(_CONFIG, {_MAX_LENGTH: length, _MASK: whole_packets, _FLAGS: whole_packets})

        size = _CAPACITY * 512  # the kernel doubles it, and counts about 1 KiB for each message
        try:
            self._socket.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, size)
        except PermissionError:  # the node runs in a user namespace
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, size)
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self) -> None:
        held: deque[tuple[float, bytes]] = deque()
        while True:
            while held and held[0][0] + self.seconds <= time.monotonic():
                _, packet_id = held.popleft()
                self._decide(packet_id, _REPEAT)

            packet = self._receive()
            if packet:
                held.append((time.monotonic(), packet[0]))
                continue

            until_due = held[0][0] + self.seconds - time.monotonic() if held else _IDLE
            select.select([self._socket], [], [], max(0.0, min(until_due, _IDLE)))


class PacketQueue(_Queue):
    """Applies the faults of a caller to the connections that were open before the proxy."""

    def __init__(self, caller: Caller, number: int) -> None:
        super().__init__(number)
        self._caller = caller
        self._held: set[asyncio.Task[None]] = set()
        asyncio.get_running_loop().add_reader(self._socket, self._hold_next)

    def _hold_next(self) -> None:
        packet = self._receive()
        if packet:
            task = asyncio.create_task(self._release(*packet))
            self._held.add(task)
            task.add_done_callback(self._held.discard)

    async def _release(self, packet_id: bytes, packet: bytes) -> None:
        """Lets a packet pass, once the fault on its destination allows that. ``packet`` starts with its IP header."""
        if packet[0] >> 4 == 4:
            header_size = (packet[0] & 15) * 4
            segment_size = int.from_bytes(packet[2:4], "big") - header_size
            ip = packet[16:20]
        else:
            header_size = 40
            segment_size = int.from_bytes(packet[4:6], "big")
            ip = packet[24:40]

        tcp = packet[header_size:]
        destination = (str(ipaddress.ip_address(ip)), int.from_bytes(tcp[2:4], "big"))
        tcp_header_size = (tcp[12] >> 4) * 4

        # A segment without data, such as an acknowledgement, passes at once.
        if segment_size > tcp_header_size and self._caller.fault_on(destination):
            call = self._caller.add(Call(destination))
            await hold(lambda: self._caller.fault_on(destination), [call], time.time())
            call.finish("answered")

        self._decide(packet_id, _ACCEPT)
