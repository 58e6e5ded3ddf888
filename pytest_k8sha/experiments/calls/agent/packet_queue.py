"""Holds back the packets of connections that were open before the proxy, with the kernel's nfnetlink_queue."""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import struct
import time
from contextlib import suppress

from pytest_k8sha.experiments.calls.agent.calls import Call, Caller, hold

# From linux/netlink.h and linux/netfilter/nfnetlink_queue.h.
_NETFILTER = 12
_PACKET = 0x300
_VERDICT = 0x301
_CONFIG = 0x302
_BIND = 1
_COPY_PACKET = 2
_ACCEPT = 1
_PACKET_HEADER = 1
_PAYLOAD = 10


class PacketQueue:
    """Binds the queue ``number`` of the current network namespace."""

    def __init__(self, caller: Caller, number: int) -> None:
        self._caller = caller
        self._number = number
        self._socket = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, _NETFILTER
        )
        # Binds the queue, and asks for the first 128 bytes of each packet, which hold its headers.
        self._send(_CONFIG, 1, struct.pack("!BxH", _BIND, 0))
        self._send(_CONFIG, 2, struct.pack("!IBxxx", 128, _COPY_PACKET))
        self._held: set[asyncio.Task[None]] = set()
        asyncio.get_running_loop().add_reader(self._socket, self._receive)

    def _send(self, kind: int, attribute: int, value: bytes) -> None:
        """Sends a netlink message for this queue, with one attribute."""
        body = (
            struct.pack("!BBH", 0, 0, self._number)
            + struct.pack("=HH", 4 + len(value), attribute)
            + value
        )
        self._socket.send(struct.pack("=IHHII", 16 + len(body), kind, 1, 0, 0) + body)

    def _receive(self) -> None:
        with suppress(OSError):  # a full buffer drops packets, which TCP sends again
            message = self._socket.recv(65536)
            attributes = {}
            offset = 20  # after the netlink and netfilter headers
            while struct.unpack_from("=H", message, 4)[0] == _PACKET and offset < len(message):
                length, kind = struct.unpack_from("=HH", message, offset)
                attributes[kind] = message[offset + 4 : offset + length]
                offset += (length + 3) & ~3  # attributes are aligned to 4 bytes

            if attributes:
                task = asyncio.create_task(
                    self._release(attributes[_PACKET_HEADER][:4], attributes[_PAYLOAD])
                )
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

        self._send(_VERDICT, 2, struct.pack("!I", _ACCEPT) + packet_id)
