"""Chooses which of the decisions that were computed from RBAC rules are confirmed with an access review."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from itertools import cycle
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.rules.tenancy.authorizers import DENIES_MORE

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.access import Pair, Questions, Scan

SAMPLES = 16
"""The minimum number of scans of a check that get a review, even if earlier checks have confirmed the same rules."""


def allowed(scan: Scan, confirmed: set[Hashable], doubts: set[Hashable]) -> Iterator[Pair]:
    """Yields the pairs that no binding explains, one pair for each binding or few pairs that make a finding, and one
    for each new resource and verb."""
    bindings: set[Hashable] = set()
    for pair, _ in scan.allowed:
        is_new = _add(confirmed, ("allowed", pair.what), ("allowed", pair.verb))
        reasons = scan.bindings.get(pair)
        is_finding = not pair.tolerable and (_add(bindings, *reasons or ()) or scan.decided <= SAMPLES)
        if is_new or is_finding or not reasons or DENIES_MORE in doubts:
            yield pair


def denied(questions: Questions, confirmed: set[Hashable]) -> Iterator[tuple[Scan, str, Pair]]:
    """Yields a review for each new identity, namespace and resource, and for at least `SAMPLES` scans."""
    scans = [scan for scan, pairs in questions.items() if pairs]
    for turn, scan in enumerate(scans):
        pairs, spaces = questions[scan], scan.spaces
        if _add(confirmed, scan.persona.identity) or turn % max(1, len(scans) // SAMPLES) == 0:
            space, pair = spaces[turn % len(spaces)], pairs[turn % len(pairs)]
            confirmed |= {("namespace", space), ("denied", pair.what)}
            yield scan, space, pair
    for alike in grouped((id(questions[scan]), scan) for scan in scans).values():
        pairs, spaces_of = questions[alike[0]], {space: scan for scan in alike for space in scan.spaces}
        for (space, scan), pair in zip(spaces_of.items(), cycle(pairs)):
            if _add(confirmed, ("namespace", space)):
                yield scan, space, pair
        for scan, pair in zip(cycle(alike), pairs):
            if _add(confirmed, ("denied", pair.what)):
                yield scan, scan.namespace, pair


def _add(existing: set[Hashable], *keys: Hashable) -> bool:
    """Adds the keys, and returns whether one of them is new."""
    is_new = not existing.issuperset(keys)
    existing.update(keys)
    return is_new
