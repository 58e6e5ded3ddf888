"""Completes the cause codes of earlier releases, which did not list every permission."""

from __future__ import annotations

from collections.abc import Sequence

from pytest_k8sha.core.access.claims import PUBLIC, Claim
from pytest_k8sha.core.access.permissions import Permission, beyond, parse
from pytest_k8sha.core.upgrade import finding_texts


def omitted(
    old: Claim, claim: Claim, earlier: Sequence[Claim], current: Sequence[Claim]
) -> frozenset[Permission]:
    """Returns the permissions that a shortened code stood for: those that the same role has now, provided that they
    agree with what the codes do list."""
    if old.code.startswith("public-binding:") and not PUBLIC.fullmatch(old.code):
        return _omitted_after_first_rule(old, claim)
    if old.code.startswith("access-allowed:") and finding_texts.without_count(old.code)[1]:
        return _omitted_and_counted(old, claim, earlier, current)
    return frozenset()


def _omitted_after_first_rule(old: Claim, claim: Claim) -> frozenset[Permission]:
    """The old code has only the first rule of the role, without API groups. That rule must not have grown."""
    public = PUBLIC.fullmatch(claim.code)
    if public:
        first_rule = parse(public[2].partition(";")[0])
        without_groups = frozenset(permission._replace(group="") for permission in first_rule)
        if beyond(without_groups, old.access.permissions):
            return frozenset()
    return claim.access.permissions


def _omitted_and_counted(
    old: Claim, claim: Claim, earlier: Sequence[Claim], current: Sequence[Claim]
) -> frozenset[Permission]:
    """The old code lists the first resources, and counts the others. Today's further resources must be no more than
    that count, and come after the listed ones."""
    # Overlapping bindings shared the permissions at random, so only all codes of the user together have them all.
    listed = frozenset[Permission]()
    counted = 0
    ends = []
    for other in earlier:
        listed |= other.access.permissions
        code, count = finding_texts.without_count(other.code)
        if count:
            counted += count
            last_resource = code.rpartition(";")[2].partition(" ")[2]
            ends.append(_position(last_resource))
    last_listed = min(ends)

    role = finding_texts.granted_by(old.cause)[1]
    permissions = frozenset[Permission]()
    for other in current:
        if other.name != claim.name or role not in {"", finding_texts.granted_by(other.cause)[1]}:
            continue

        rules = other.code.partition(":")[2].split(";")
        unlisted = [rule.partition(" ")[2] for rule in rules if beyond(parse(rule), listed)]
        if len(unlisted) <= counted and all(_position(name) > last_listed for name in unlisted):
            permissions |= other.access.permissions
    return permissions


def _position(resource: str) -> tuple[bool, str]:
    """The order of the resources in a shortened code."""
    return not resource.startswith(("secrets", "pods/exec", "*")), resource
