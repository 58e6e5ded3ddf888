"""Decides whether a finding reports nothing beyond some earlier findings or exceptions, although its id differs.

The values of a cause code are a set, and a finding with fewer values continues the earlier one. For permissions and
connections, one value can include another: ``*`` includes each verb, and ``every port`` each port. Several earlier
findings can then cover one finding together, because closing access can merge or split findings.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

from pytest_k8sha.core.access.claims import (
    SEVERAL_NAMESPACES,
    Claim,
    Ingress,
    PortRange,
    port_ranges,
)
from pytest_k8sha.core.access.connections import ANY_WORKLOAD
from pytest_k8sha.core.access.permissions import Permission, beyond
from pytest_k8sha.core.finding import ROUTE
from pytest_k8sha.core.upgrade import shortened_codes

_COUNTED = re.compile(r"(too-few-[a-z-]+):(\d+)")
"""Matches a code ``too-few-…:2``, whose value is a count."""


def covering(claim: Claim, earlier: Sequence[Claim], current: Sequence[Claim]) -> list[Claim]:
    """Returns the ``earlier`` claims that together cover ``claim``; an empty list if it has anything that they lack.
    ``current`` are the findings of the same run as ``claim``. All have the same check, cluster and holder."""
    access = claim.access
    if not access.scopes:
        codes = {other.code for other in current}
        return [
            old
            for old in earlier
            if old.code not in codes
            and _has_values(old.code, claim.code)
            and not has_further_targets(claim.targets, old.targets)
        ]

    used: list[Claim] = []
    for scope in access.scopes:
        in_scope = [old for old in earlier if _applies_in(old, scope, current)]
        covered = (
            _by_connections(access.ingress, in_scope)
            if access.ingress
            else _by_permissions(claim, in_scope, current)
        )
        if not covered:
            return []
        used += covered
    return used


def has_further_targets(targets: Sequence[str], earlier: Sequence[str]) -> bool:
    """Whether a finding affects a route or a port that the ``earlier`` targets lack. False if those list neither."""
    routes_before = {target for target in earlier if target.startswith(ROUTE)}
    if routes_before:
        return not routes_before.issuperset(targets)
    return _has_further_ports(targets, earlier)


def _has_further_ports(targets: Sequence[str], earlier: Sequence[str]) -> bool:
    """Whether ports are open to any workload that the ``earlier`` targets lack. False if those list no such ports."""
    before = [ports for ports in port_ranges(earlier) if ports.workload == ANY_WORKLOAD]
    if not before:
        return False

    before.sort(key=lambda ports: ports.first)
    return not all(_is_within(ports, before) for ports in port_ranges(targets))


def _has_values(earlier: str, code: str) -> bool:
    """Whether ``earlier`` lists each value of ``code``. A code is ``cause:a,b``, or several codes joined by commas."""
    count_before = _COUNTED.fullmatch(earlier)
    count_now = _COUNTED.fullmatch(code)
    if count_before and count_now:  # more of what there was too little of is an improvement
        return count_before[1] == count_now[1] and int(count_before[2]) <= int(count_now[2])

    earlier_values = set[str]().union(*_readings(earlier))
    return all(readings & earlier_values for readings in _readings(code))


def _readings(code: str) -> list[set[str]]:
    """Returns what each comma-separated part of a code can mean. In ``cause:a,b``, ``b`` is ``cause:b`` or a code."""
    first, *rest = code.split(",")
    prefixes = [""]
    prefixes += [first[: colon.end()] for colon in re.finditer(":", first)]

    readings = [{first}]
    for part in rest:
        readings.append({prefix + part for prefix in prefixes})
    return readings


def _applies_in(old: Claim, scope: str, current: Sequence[Claim]) -> bool:
    """Whether an earlier claim includes a source tenant or a namespace, which may not have existed then."""
    ingress = old.access.ingress
    if ingress and ingress.is_open_to_all:
        return scope not in ingress.closed_to

    scopes = _scopes(old, current)
    if scope in scopes:
        return True

    # Several namespaces have the same bindings only through a ClusterRoleBinding. When the other tenants are deleted,
    # the finding names the namespace that remains.
    is_one_of_several = scope.startswith("in ") and SEVERAL_NAMESPACES in old.access.scopes
    if not is_one_of_several:
        return False

    return all(SEVERAL_NAMESPACES not in other.access.scopes for other in current)


def _scopes(old: Claim, current: Sequence[Claim]) -> Collection[str]:
    """Returns the scopes in which an earlier claim applies today.

    A ClusterRoleBinding is reported separately for a namespace in which the user also has a RoleBinding. Once that
    is deleted, the namespace joins the others.
    """
    scopes = old.access.scopes
    if not old.is_from_cluster_role_binding:
        return scopes
    has_joined = all(other.access.scopes != scopes for other in current)
    return [*scopes, SEVERAL_NAMESPACES] if has_joined else scopes


def _by_permissions(
    claim: Claim, earlier: Sequence[Claim], current: Sequence[Claim]
) -> list[Claim]:
    """Returns the earlier claims that share a permission with ``claim``, if together they have all of them."""
    granted = claim.access.permissions
    by_claim = {
        old: old.access.permissions | shortened_codes.omitted(old, claim, earlier, current)
        for old in earlier
    }
    if beyond(granted, frozenset[Permission]().union(*by_claim.values())):
        return []
    return [old for old, permissions in by_claim.items() if beyond(granted, permissions) != granted]


def _by_connections(ingress: Ingress, earlier: Sequence[Claim]) -> list[Claim]:
    """Returns the earlier claims about the same workloads, if they had every port open that ``ingress`` has."""
    before = [(old, old.access.ingress) for old in earlier if old.access.ingress]
    if not any(old_ingress.admits_as_much(ingress) for _, old_ingress in before):
        return []

    workloads = {ANY_WORKLOAD} | {ports.workload for ports in ingress.ports}
    broader = []
    open_before: list[PortRange] = []
    for old, old_ingress in before:
        if any(ports.workload in workloads for ports in old_ingress.ports):
            broader.append(old)
            open_before += old_ingress.ports

    open_before.sort(key=lambda ports: ports.first)
    if all(_is_within(ports, open_before) for ports in ingress.ports):
        return broader
    return []


def _is_within(ports: PortRange, ranges: Sequence[PortRange]) -> bool:
    """Whether ranges, which are sorted by their first port, together have each of the ports."""
    next_port = ports.first
    for other in ranges:
        is_same_workload = other.workload in {ANY_WORKLOAD, ports.workload}
        applies = is_same_workload and other.protocol == ports.protocol
        if applies and other.first <= next_port <= other.last:
            next_port = other.last + 1
    return next_port > ports.last
