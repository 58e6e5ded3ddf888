"""The lint rules that the systems for load balancers, addresses and DNS share."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.models.network import address_ranges

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.models.network.address_ranges import AddressRange


RANGES = Rule(
    "LNT-055",
    "error",
    "Address ranges that are invalid or overlap",
    "Packets for an address in both ranges reach only one of its owners.",
    "use separate ranges",
)
SYNTAX = Rule(
    "LNT-057",
    "error",
    "A load balancer configuration that its program rejects or ignores",
    "The program does not start, or starts without that part.",
    "correct the line",
)
PASSWORD = Rule(
    "LNT-060",
    "warning",
    "A load balancer password that protects less than it seems to",
    "Any user on the network can read the state of the servers, or change it.",
    "use a random password, and listen on a management address",
)
POOL = Rule(
    "LNT-062",
    "error",
    "A load balancer address that cannot be assigned or reached",
    "The Service stays pending, or no packet reaches its address.",
    "request an address of a pool that is advertised",
)


def range_mistakes(
    ranges: Iterable[tuple[AddressRange, FieldPath]], neighbours: Iterable[AddressRange]
) -> Iterator[Finding]:
    """Reports each range that is invalid, or overlaps a range with another purpose in the same cluster."""
    earlier = list(neighbours)
    for entry, location in ranges:
        if not entry.networks:
            code = "not-rendered" if "$" in entry.value else "invalid-range"
            remedy = "write an address and a prefix length, such as 10.1.0.0/16"
            yield RANGES.failed(code, location, f"{entry.value!r} is not an address range", remedy)

        for other in earlier:
            if address_ranges.overlaps_within([entry, other]):
                message = (
                    f"the {address_ranges.NOUNS[entry.purpose]} {entry.value} overlaps the {other}"
                )
                yield RANGES.failed("ranges-overlap", location, message, "use separate ranges")
        earlier.append(entry)
