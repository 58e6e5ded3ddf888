"""Delays or drops the packets of a network namespace, and measures round trips from it."""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import struct
import time
from typing import TYPE_CHECKING, Any

from pytest_k8sha.experiments.calls.agent.packet_queue import DelayQueue, bound_queues

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.network import Address, Network

_MARKS = {700 + number: 1 << 24 + number for number in range(7)}
"""The queues for delays, each with the bit that marks the packets that have been in it."""

_SPACING = 0.002
"""Seconds between the connections of a measurement."""


class PacketFault:
    """One fault in one network namespace."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self._queue: DelayQueue | None = None
        self._number = 0

    def configure(self, settings: dict[str, Any]) -> None:
        """Replaces the rules. ``ingress`` and ``egress`` have pairs of a CIDR and a TCP port, or 0 for all packets.
        These are held for ``delay`` seconds, or else the share ``loss`` of them is dropped."""
        if settings["delay"] and not self._queue:
            self._bind_queue(settings["delay"])

        addresses = [*settings["ingress"], *settings["egress"]]
        for version in {ipaddress.ip_network(cidr).version for cidr, _ in addresses}:
            # A sidecar gets its packets through the loopback device, under the address of their real peer.
            ingress = [f"! -i lo {match}" for match in _matches("s", settings["ingress"], version)]
            egress = [f"! -o lo {match}" for match in _matches("d", settings["egress"], version)]
            tables = {
                "raw": self._rules(ingress, settings["loss"]),
                "mangle": self._rules(egress, settings["loss"]),
            }
            # A delayed packet passes the earlier rules twice, and so would be dropped twice as often.
            self.network.set_chains(version, tables, last=not self._queue)

    def _bind_queue(self, seconds: float) -> None:
        with self.network.entered():
            free = _MARKS.keys() - bound_queues()
            if not free:
                raise OSError(f"at most {len(_MARKS)} delays can be nested")
            self._number = min(free)
            self._queue = DelayQueue(self._number, seconds)

    def _rules(self, matches: list[str], loss: float) -> list[str]:
        if not self._queue:
            drop = f"-m statistic --mode random --probability {loss:f} -j DROP"
            return [f"{match} {drop}" for match in matches]

        mark = _MARKS[self._number]
        is_marked = f"-m mark --mark {mark}/{mark}"
        return [
            f"{is_marked} -j RETURN",
            *(f"{match} -j MARK --or-mark {mark}" for match in matches),
            f"{is_marked} -j NFQUEUE --queue-num {self._number} --queue-bypass",
        ]

    def stop_intercepting(self) -> None:
        """Lets the held packets pass. They would be lost with the queue."""
        if self._queue:
            self._queue.seconds = 0.0


def _matches(side: str, addresses: list[Address], version: int) -> list[str]:
    """Returns the iptables options that match each address as the source (``s``) or the destination (``d``)."""
    matches = []
    for cidr, port in addresses:
        network = ipaddress.ip_network(cidr)
        if network.version == version:
            only_port = f" -p tcp --{side}port {port:d}" if port else ""
            matches.append(f"-{side} {network}{only_port}")
    return matches


async def round_trips(
    network: Network, addresses: list[Address], count: int, timeout: float
) -> list[list[float]]:
    """Starts ``count`` TCP handshakes with each address, and returns the seconds of those that were answered.

    Unlike a ping, a handshake passes the NetworkPolicies that the application's own packets pass.
    """
    attempts: list[list[asyncio.Task[float | None]]] = [[] for _ in addresses]
    for _ in range(count):
        for tasks, (ip, port) in zip(attempts, addresses, strict=True):
            tasks.append(asyncio.create_task(_round_trip(network, (ip, port), timeout)))
        await asyncio.sleep(_SPACING)

    results = [await asyncio.gather(*tasks) for tasks in attempts]
    return [[seconds for seconds in times if seconds is not None] for times in results]


async def _round_trip(network: Network, address: Address, timeout: float) -> float | None:
    with network.socket(ipaddress.ip_address(address[0]).version) as client:
        # A reset takes the place of the handshake's last packet, so the server's program sees no connection,
        # unless this process is too busy to close it within the 200 ms for which the kernel waits.
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 1)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

        began = time.monotonic()
        connecting = asyncio.get_running_loop().sock_connect(client, address)
        try:
            await asyncio.wait_for(connecting, timeout)
        except ConnectionRefusedError:
            pass  # a refusal is an answer
        except (OSError, asyncio.TimeoutError):
            return None
        return time.monotonic() - began
