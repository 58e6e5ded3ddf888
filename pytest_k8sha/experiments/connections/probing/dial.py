"""Probes each connection with real packets, and classifies the responses.

Each probe carries a random *nonce*, which the target sends back and logs. The log shows a packet that arrived
although its response was lost, so that this is not taken for a block.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.connections.probing.agnhost import (
    REFUSED,
    SILENT,
    Agent,
    Lane,
    dial,
    dialled,
)
from pytest_k8sha.models.network.connectivity_matrix import (
    Ask,
    Cell,
    ConnectionOutcome,
    ProbeResult,
    Route,
)
from pytest_k8sha.models.network.endpoints import TCP, Pod

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

PROBE_TIMEOUT = 1.0
"""Seconds to wait for a response. A lost packet is first retransmitted after one second. A loss that looks like a block
is probed again, because two rounds must agree."""

_ECHOED = re.compile(
    r"(?:GET /echo\?msg=|Echoing )(n[0-9a-f]{12})(?: to \w+ client \[?([0-9a-fA-F.:]+)\]?:\d+)?"
)
"""The ``netexec`` log line for a received nonce, with the client's address if logged. Nonces that it sent also appear
in its log, but in other lines."""

# Errors of the agent's HTTP client that occur only after a TCP connection was established.
_ANSWERED = ("malformed HTTP", "EOF", "connection reset by peer", "server gave HTTP")

ANY_ANSWER = {Ask.HTTP, Ask.SLOW}
"""The probe types for which any response proves the connection."""

_LOGS_AT_ONCE = 8


@dataclass(frozen=True)
class Server:
    """One container of a probe pod. Its log shows which nonces arrived."""

    pod: Pod
    container: str


class ConnectivityProber:
    """Probes many connections concurrently, over one control connection per source pod and sixty cells.

    ``control`` is the port that each source's agent listens on; ``servers`` are all containers that log nonces.
    """

    def __init__(self, client: Client, servers: Sequence[Server], *, control: int) -> None:
        self.client = client
        self.servers = list(servers)
        self.control = control

    def look(
        self, cells: Sequence[Cell], *, timeout: float = PROBE_TIMEOUT
    ) -> dict[Cell, ProbeResult]:
        """Probes every connection once, concurrently, from new sockets. A failed probe raises nothing: its result is
        "not observed", with the reason."""
        began = clock.now()
        nonces = {cell: new_nonce() for cell in cells}
        by_source = grouped((cell.source, cell) for cell in cells)

        def probe(source: Pod) -> Iterable[tuple[Cell, Lane]]:
            paths = [question(cell, nonces[cell]) for cell in by_source[source]]
            agent = Agent(self.client, source, self.control)
            return zip(by_source[source], agent.batch(paths, timeout), strict=True)

        lanes = dict(
            chain.from_iterable(parallel_map(probe, by_source, workers=max(1, len(by_source))))
        )
        observations = {cell: classify(cell, lanes[cell], nonces[cell]) for cell in cells}
        _mark_unresolved_names(observations)
        self._check_logs(observations, nonces, began)
        return observations

    def _check_logs(
        self, observations: dict[Cell, ProbeResult], nonces: Mapping[Cell, str], began: float
    ) -> None:
        """Checks unanswered probes against the server logs: a logged nonce means that the packet arrived."""
        unanswered = []
        targets = set()
        for cell, result in observations.items():
            if cell.ask is Ask.ECHO and result.outcome in {
                ConnectionOutcome.BLOCKED,
                ConnectionOutcome.REACHED,
            }:
                unanswered.append(cell)
                targets |= {str(end) for end, _ in cell.ends}

        servers = [server for server in self.servers if str(server.pod) in targets]
        arrived, unread = self.logs(servers, began)
        for cell in unanswered:
            errors = [unread[str(end)] for end, _ in cell.ends if str(end) in unread]
            if nonces[cell] in arrived:
                pod, client_ip = arrived[nonces[cell]]
                detail = f"no answer with the nonce came back, but {pod} logged it"
                observations[cell] = ProbeResult(ConnectionOutcome.REACHED, detail, None, client_ip)
            elif errors:
                detail = f"no answer, and the server's log cannot be read: {errors[0]}"
                observations[cell] = ProbeResult(ConnectionOutcome.UNSEEN, detail)

    def logs(
        self, servers: Sequence[Server], since: float
    ) -> tuple[dict[str, tuple[str, str]], dict[str, str]]:
        """Returns the nonces received after the monotonic time ``since``, each with pod and client address, and the
        pods whose log could not be read, with the error."""
        arrived: dict[str, tuple[str, str]] = {}
        unread: dict[str, str] = {}

        def one(server: Server) -> tuple[Server, str, str]:
            path = f"/api/v1/namespaces/{server.pod.namespace.name}/pods/{server.pod.name}/log"
            # Computed per request: with many logs, the last is read several seconds after the first.
            query = {"container": server.container, "sinceSeconds": int(clock.now() - since) + 2}
            try:
                return server, str(self.client.request("GET", path, query=query, timeout=10.0)), ""
            except RequestError as error:
                return server, "", str(error)

        for server, text, problem in parallel_map(one, servers, workers=_LOGS_AT_ONCE):
            if problem:
                unread[str(server.pod)] = problem
            arrived |= {nonce: (str(server.pod), client) for nonce, client in _ECHOED.findall(text)}
        return arrived, unread


def _mark_unresolved_names(observations: dict[Cell, ProbeResult]) -> None:
    """Changes BLOCKED to NO_NAME for the probes by name from a source without DNS. They prove no block, because the
    resolver's timeout is longer than the batch's."""
    without_dns = set()
    for cell, result in observations.items():
        if cell.ask is Ask.DNS and not result.outcome.through:
            without_dns.add(cell.source)

    for cell, result in observations.items():
        needs_dns = cell.route is Route.SERVICE_NAME
        if needs_dns and cell.source in without_dns and result.outcome is ConnectionOutcome.BLOCKED:
            observations[cell] = ProbeResult(
                ConnectionOutcome.NO_NAME, "timed out, and so did the DNS probe"
            )


def new_nonce() -> str:
    """Returns a nonce that `ConnectivityProber.logs` can find."""
    return f"n{secrets.token_hex(6)}"


def question(cell: Cell, nonce: str) -> str:
    """Returns the request path that makes the agent probe a cell."""
    if cell.ask is Ask.DNS:
        return dial(cell.host, cell.port, "udp", dns_question(nonce))
    return echo(cell.host, cell.port, cell.protocol, nonce)


def echo(host: str, port: int, protocol: str, nonce: str) -> str:
    """Returns the request path that makes the agent send a nonce to a server, which logs it and sends it back."""
    if protocol == TCP:
        return dial(host, port, "http", f"echo?msg={nonce}".encode())
    return dial(host, port, protocol.lower(), f"echo {nonce}".encode())


def dns_question(nonce: str) -> bytes:
    """Builds a DNS query for a nonexistent name (RFC 1035, section 4.1). Every response repeats the query."""
    name = b"".join(
        bytes([len(part)]) + part.encode() for part in (nonce, "svc", "cluster", "local")
    )
    header = b"k8\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00"  # the id "k8", recursion desired, one question
    return header + name + b"\x00\x00\x01\x00\x01"  # the end of the name, type A, class IN


def classify(cell: Cell, lane: Lane, nonce: str) -> ProbeResult:
    """Classifies the agent's response. A timeout counts as blocked unless a server's log shows otherwise."""
    if lane.problem:
        return ProbeResult(ConnectionOutcome.UNSEEN, lane.problem[:300])
    if lane.answered is None:
        return ProbeResult(ConnectionOutcome.BLOCKED, "no answer in time")
    if lane.status != 200:
        text = lane.body.strip()[:300]
        outcome = (
            ConnectionOutcome.NO_NAME
            if "lookup " in text or "no such host" in text
            else ConnectionOutcome.UNSEEN
        )
        return ProbeResult(outcome, f"the agent answered {lane.status}: {text}")

    try:
        responses, errors = dialled(lane.body)
    except ValueError:
        return ProbeResult(
            ConnectionOutcome.UNSEEN, f"the agent's answer cannot be read: {lane.body[:200]!r}"
        )

    if responses:
        if nonce in responses[0] or cell.ask in ANY_ANSWER:
            return ProbeResult(ConnectionOutcome.OPEN, "", lane.latency)
        return ProbeResult(
            ConnectionOutcome.REACHED,
            f"an answer came, without the nonce: {responses[0][:100]!r}",
            lane.latency,
        )

    text = errors[0] if errors else "an empty answer"
    if any(phrase in text for phrase in SILENT):
        return ProbeResult(ConnectionOutcome.BLOCKED, text[-200:])
    if any(phrase in text for phrase in REFUSED):
        return ProbeResult(ConnectionOutcome.REFUSED, text[-200:])
    if any(phrase in text for phrase in _ANSWERED) and cell.protocol == TCP:
        return ProbeResult(
            ConnectionOutcome.OPEN if cell.ask in ANY_ANSWER else ConnectionOutcome.REACHED,
            text[-200:],
            lane.latency,
        )

    return ProbeResult(ConnectionOutcome.UNSEEN, text[-300:])
