"""Groups ports that all rules treat alike into ranges, so that a few evaluations cover all 65535."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise
from typing import NamedTuple

from pytest_k8sha.rules.tenancy.network.endpoints import SCTP, TCP, UDP

PROTOCOLS = (TCP, UDP, SCTP)
LAST = 65535


class PortRange(NamedTuple):
    protocol: str
    start: int
    end: int


def ranges(rule_ports: Iterable[PortRange]) -> list[PortRange]:
    """All ports of each protocol, cut where one of the ``rule_ports`` begins or ends."""
    starts = {protocol: {1} for protocol in PROTOCOLS}
    for protocol, start, end in rule_ports:
        starts[protocol] |= {start, end + 1}
    return [
        PortRange(protocol, start, following - 1)
        for protocol in PROTOCOLS
        for cuts in [[*sorted(cut for cut in starts[protocol] if cut <= LAST), LAST + 1]]
        for start, following in pairwise(cuts)
    ]


def in_words(ports: Iterable[PortRange]) -> str:
    """``TCP 5432, 8000-8010``, ``UDP`` for all of a protocol, or ``every port``."""
    texts = []
    for protocol in PROTOCOLS:
        merged: list[list[int]] = []
        for _, start, end in sorted(port for port in ports if port.protocol == protocol):
            if merged and merged[-1][1] + 1 >= start:
                merged[-1][1] = max(end, merged[-1][1])
            else:
                merged.append([start, end])

        if merged == [[1, LAST]]:
            texts.append(protocol)
        elif merged:
            texts.append(
                f"{protocol} " + ", ".join(str(a) if a == b else f"{a}-{b}" for a, b in merged)
            )

    if texts == [*PROTOCOLS]:
        return "every port"
    return "; ".join(texts)
