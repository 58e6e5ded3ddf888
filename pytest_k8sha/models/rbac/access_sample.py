"""Confirms a computed access matrix with a sample of access reviews.

The sample is small, but covers every identity, namespace and resource once in a run; `Authorizers.confirmed` remembers
them from check to check. If the server contradicts the rules, `Authorizers.doubts` records that, and `access` decides
again with more reviews.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from itertools import cycle
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.rbac.access_scan import send_reviews
from pytest_k8sha.models.rbac.authorizers import ALLOWS_MORE, DENIES_MORE, Authorizers

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from pytest_k8sha.models.rbac.access_scan import Questions, Review, Scan
    from pytest_k8sha.models.rbac.access_types import Pair, Rule

SAMPLES = 16
"""The minimum number of scans of a check that get a review, even if earlier checks have confirmed the same rules."""


def plan(
    pairs: Sequence[Pair], rules: Sequence[Rule], turn: int = 0
) -> tuple[list[Pair], list[Pair]]:
    """Returns the pairs that match a rule, and one of the others for each resource and subresource. A rule with
    resourceNames adds a pair for each name. ``turn`` rotates the verb that represents the others."""
    matched: list[Pair] = []
    unmatched: dict[tuple[str, str, str], list[Pair]] = {}
    for pair in pairs:
        hits = [rule for rule in rules if rule.matches(pair)]
        if any(not rule.names for rule in hits):
            matched.append(pair)
            continue
        names = sorted({name for rule in hits for name in rule.names})
        matched += [replace(pair, name=name) for name in names]
        unmatched.setdefault((pair.group, pair.resource, pair.subresource), []).append(pair)

    sample = [
        group[(number + turn) % len(group)] for number, group in enumerate(unmatched.values())
    ]
    return matched, [pair for pair in sample if not pair.name or pair not in matched]


def confirm(pool: Executor, authorizers: Authorizers, denied: Questions) -> None:
    """Reviews a sample of the computed decisions, and records where the server contradicts them.

    ``denied`` has each computed scan, with pairs that its rules deny.
    """
    confirmed = set(authorizers.confirmed)
    expected_allowed: list[Review] = []
    for scan in denied:
        pairs = _allowed_sample(scan, confirmed, authorizers.doubts)
        expected_allowed += [(scan, scan.namespace, pair) for pair in pairs]

    answers = send_reviews(pool, [*expected_allowed, *_denied_sample(denied, confirmed)])
    if any(answers[len(expected_allowed) :]):
        authorizers.doubts.add(ALLOWS_MORE)

    by_scan: dict[Scan, dict[Pair, str | None]] = {}
    for (scan, _, pair), answer in zip(expected_allowed, answers, strict=False):
        by_scan.setdefault(scan, {})[pair] = answer
        if answer == "" and pair in scan.bindings:
            authorizers.doubts.add(DENIES_MORE)

    for scan, scan_answers in by_scan.items():
        _apply_answers(scan, scan_answers)

    # An error confirms nothing, so the next check takes the sample again.
    if None not in answers:
        authorizers.confirmed.update(confirmed - authorizers.confirmed.keys())


def _apply_answers(scan: Scan, answers: dict[Pair, str | None]) -> None:
    """Drops the pairs that a review did not allow, and gives the server's reason to those without a binding."""
    allowed = []
    for pair, binding in scan.allowed:
        reason = answers.get(pair, binding)
        if reason:
            allowed.append((pair, binding or reason))
    scan.allowed = allowed


def _allowed_sample(scan: Scan, confirmed: set[Hashable], doubts: set[Hashable]) -> Iterator[Pair]:
    """Yields the allowed pairs that the server should confirm."""
    bindings: set[Hashable] = set()
    for pair, _ in scan.allowed:
        is_new = _add(confirmed, ("allowed", pair.what), ("allowed", pair.verb))
        reasons = scan.bindings.get(pair, [])

        # Of the pairs that make a finding, one for each binding is reviewed; in a small scan, all are.
        proves_finding = False
        if not pair.tolerable:
            proves_finding = _add(bindings, *reasons) or scan.decided <= SAMPLES

        is_unexplained = not reasons
        if is_new or proves_finding or is_unexplained or DENIES_MORE in doubts:
            yield pair


def _denied_sample(denied: Questions, confirmed: set[Hashable]) -> Iterator[Review]:
    """Yields a review for each new identity, namespace and resource, and for at least `SAMPLES` scans."""
    scans = [scan for scan, pairs in denied.items() if pairs]
    stride = max(1, len(scans) // SAMPLES)
    for turn, scan in enumerate(scans):
        if _add(confirmed, scan.persona.identity) or turn % stride == 0:
            namespace = scan.spaces[turn % len(scan.spaces)]
            pair = denied[scan][turn % len(denied[scan])]
            confirmed |= {("namespace", namespace), ("denied", pair.what)}
            yield scan, namespace, pair

    # Scans with the same rules share their list of denied pairs, so any of them can stand for the others.
    for alike in grouped((id(denied[scan]), scan) for scan in scans).values():
        pairs = denied[alike[0]]
        by_namespace = {namespace: scan for scan in alike for namespace in scan.spaces}
        for (namespace, scan), pair in zip(by_namespace.items(), cycle(pairs)):
            if _add(confirmed, ("namespace", namespace)):
                yield scan, namespace, pair

        for scan, pair in zip(cycle(alike), pairs):
            if _add(confirmed, ("denied", pair.what)):
                yield scan, scan.namespace, pair


def _add(existing: set[Hashable], *keys: Hashable) -> bool:
    """Adds the keys, and returns whether one of them is new."""
    is_new = not existing.issuperset(keys)
    existing.update(keys)
    return is_new
