"""Groups ports that all rules treat alike into ranges, so that a few evaluations cover all 65535."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise
from typing import NamedTuple

from pytest_k8sha.models.network.endpoints import SCTP, TCP, UDP

PROTOCOLS = (TCP, UDP, SCTP)
LAST = 65535


class PortRange(NamedTuple):
    protocol: str
    start: int
    end: int


def ranges(rule_ports: Iterable[PortRange]) -> list[PortRange]:
    """All ports of each protocol, cut where one of the ``rule_ports`` begins or ends."""
    cuts = {protocol: {1, LAST + 1} for protocol in PROTOCOLS}
    for protocol, start, end in rule_ports:
        cuts[protocol] |= {start, end + 1}

    segments = []
    for protocol in PROTOCOLS:
        starts = sorted(cut for cut in cuts[protocol] if cut <= LAST + 1)
        for start, following in pairwise(starts):
            segments.append(PortRange(protocol, start, following - 1))
    return segments


def in_words(ports: Iterable[PortRange]) -> str:
    """``TCP 5432, 8000-8010``, ``UDP`` for all of a protocol, or ``every port``."""
    texts = []
    for protocol in PROTOCOLS:
        merged = _merge(port for port in ports if port.protocol == protocol)
        if merged == [(1, LAST)]:
            texts.append(protocol)
        elif merged:
            numbers = ", ".join(_format_range(start, end) for start, end in merged)
            texts.append(f"{protocol} {numbers}")

    if texts == [*PROTOCOLS]:
        return "every port"
    return "; ".join(texts)


def _merge(ports: Iterable[PortRange]) -> list[tuple[int, int]]:
    """Joins the ranges of one protocol that overlap or touch."""
    merged: list[tuple[int, int]] = []
    for _, start, end in sorted(ports):
        if merged and start <= merged[-1][1] + 1:
            first, last = merged[-1]
            merged[-1] = first, max(last, end)
        else:
            merged.append((start, end))
    return merged


def _format_range(start: int, end: int) -> str:
    return str(start) if start == end else f"{start}-{end}"
