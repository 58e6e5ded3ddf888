"""Intercepts the connections of one pod. The proxy's sockets are in the pod's network namespace, so servers and
NetworkPolicies see the pod's own address."""

from __future__ import annotations

import asyncio
import ipaddress
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from pytest_k8sha.experiments.calls.agent.calls import Call, Caller, Fault
from pytest_k8sha.experiments.calls.agent.connection import relay_connection
from pytest_k8sha.experiments.calls.agent.network import (
    Address,
    Network,
    OpenConnection,
    original_destination,
)
from pytest_k8sha.experiments.calls.agent.packet_queue import PacketQueue

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.peer import Socket

_LOOPBACK = {4: "127.0.0.1", 6: "::1"}


class Pod:
    """The proxy of one pod.

    iptables rules redirect new connections to it, or refuse them. A connection that is already open cannot be
    redirected, so its packets are held in a `PacketQueue`, or it is closed so that its client connects again.
    """

    def __init__(self, network: Network) -> None:
        self.network = network
        self._caller = Caller()
        self._settings: dict[str, Any] = {}
        self._ports: dict[int, int] = {}
        """The proxy's port, by IP version."""
        self._proxied: set[int] = set()
        """The local ports of both halves of each proxied connection."""
        self._refusals: dict[int, list[tuple[Fault, Address, int]]] = {}
        """The rules that refuse connections, each with the number of packets that were already reported."""
        self._queue: PacketQueue | None = None
        self._closed: list[OpenConnection] = []

    async def configure(self, settings: dict[str, Any]) -> None:
        """Makes the pod's rules match the wanted state.

        ``settings`` has the IP ``versions``, the ``faults``, whether to proxy ``all`` connections, and whether to
        ``close`` those that are not proxied.
        """
        if settings == self._settings:
            return

        self._count_refusals()
        faults = [Fault(**fault) for fault in settings["faults"]]
        self._caller.set_faults(faults)
        for version in set(settings["versions"]) - self._ports.keys():
            listener = self.network.socket(version)
            listener.bind((_LOOPBACK[version], 0))
            await asyncio.start_server(self._serve, sock=listener, backlog=1024)
            self._ports[version] = listener.getsockname()[1]

        self._set_rules(faults, [], everything=settings["all"])
        was_closing = self._settings.get("close")
        self._settings = settings
        if was_closing:  # every connection is proxied, and reading the kernel's table is slow
            return

        await asyncio.sleep(0.005)  # accepts the connections that have just been redirected
        queued = []
        self._closed = []
        for connection in self._direct():
            fault = self._caller.fault_on(connection.destination)
            # Only the proxy can tell calls apart, so such a client has to connect again.
            if settings["close"] or self._caller.call_faults_on(connection.destination):
                self._closed.append(connection)
            elif fault and fault.action in {"hang", "delay"}:
                queued.append(connection)

        if queued:
            self._set_rules(faults, queued, everything=settings["all"])
        self.network.shut_down(self._closed)

    def stop_intercepting(self) -> None:
        self._set_rules([], [], everything=False)
        self._caller.set_faults([])

    def _direct(self) -> list[OpenConnection]:
        """Returns the open connections that do not go through the proxy."""
        return [c for c in self.network.open_connections() if c.port not in self._proxied]

    def _set_rules(
        self, faults: list[Fault], queued: list[OpenConnection], *, everything: bool
    ) -> None:
        """Replaces the pod's iptables rules for each IP version."""
        queue = min(self._ports.values())
        if queued and not self._queue:
            with self.network.entered():
                self._queue = PacketQueue(self._caller, queue)

        for version, port in self._ports.items():
            # Without --syn, a connection that the kernel has not tracked so far would be redirected, and reset.
            redirect = f"--syn -j REDIRECT --to-ports {port}"
            nat = []
            filters = []
            refusals = []
            for fault, address in _targets(faults, version):
                if fault.action == "refuse" and not fault.is_per_call:
                    nat.append(f"{_to(address)} -j RETURN")
                    filters.append(f"{_to(address)} -j REJECT --reject-with tcp-reset")
                    refusals.append((fault, address, 0))
                else:
                    nat.append(f"{_to(address)} {redirect}")

            if everything:
                nat.append(f"! -o lo {redirect}")
            # The kernel translates the addresses of proxied connections only while such a rule exists.
            nat.append(f"{_to((_LOOPBACK[version], port))} {redirect}")

            for connection in queued:
                if _version(connection.destination[0]) == version:
                    packets = f"{_to(connection.destination)} --sport {connection.port}"
                    filters.append(f"{packets} -j NFQUEUE --queue-num {queue} --queue-bypass")

            self.network.set_rules(version, nat, filters)
            self._refusals[version] = refusals

    def _count_refusals(self) -> None:
        """Records a refused call for each packet that a REJECT rule has matched since the last count."""
        for version, rules in self._refusals.items():
            counts = self.network.packet_counts(version) if rules else []
            for index, (fault, address, reported) in enumerate(rules):
                for _ in range(counts[index] - reported):
                    self._caller.add(Call(address, fault=fault.name), "refused")
                rules[index] = fault, address, counts[index]

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        destination = original_destination(writer.get_extra_info("socket"))
        if ipaddress.ip_address(destination[0]).is_loopback:  # not redirected
            writer.close()
            return

        ports = {writer.get_extra_info("peername")[1]}
        self._proxied |= ports

        async def connect() -> Socket:
            server = self.network.socket(_version(destination[0]))
            await asyncio.get_running_loop().sock_connect(server, destination)
            ports.add(server.getsockname()[1])
            self._proxied |= ports
            return await asyncio.open_connection(sock=server)

        try:
            await relay_connection(self._caller, destination, (reader, writer), connect)
        finally:
            self._proxied -= ports

    def report(self) -> dict[str, Any]:
        """Returns the connections that are or were open, the waiting calls, and those that ended since last time."""
        self._count_refusals()
        calls = self._caller.calls
        self._caller.calls = [call for call in self._caller.calls if not call.outcome]
        is_watching = self._settings["all"] and not self._settings["close"]
        connections = self.network.open_connections() if is_watching else self._closed
        self._closed = []
        return {
            "calls": list(map(asdict, calls)),
            "open": sorted({c.destination for c in connections}),
        }


def _version(ip: str) -> int:
    return ipaddress.ip_address(ip).version


def _to(address: Address) -> str:
    """Returns the iptables options that match a destination. The port 0 matches every port."""
    return f"-d {ipaddress.ip_address(address[0])}" + (
        f" --dport {address[1]:d}" if address[1] else ""
    )


def _targets(faults: list[Fault], version: int) -> list[tuple[Fault, tuple[str, int]]]:
    """Returns each fault with each of its addresses of an IP version."""
    targets = []
    for fault in faults:
        for ip, port in fault.addresses:
            if _version(ip) == version:
                targets.append((fault, (ip, port)))
    return targets
