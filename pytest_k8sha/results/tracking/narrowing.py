"""Decides whether a finding reports nothing beyond some earlier findings or exceptions, although its id differs.

The values of a cause code are a set, and a finding with fewer values continues the earlier one. For permissions and
connections, one value can include another: ``*`` includes each verb, and ``every port`` each port. Several earlier
findings can then cover one finding together, because closing access can merge or split findings.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import product
from typing import NamedTuple

from pytest_k8sha.core.model import ALL_NAMESPACES
from pytest_k8sha.core.upgrade import finding_texts
from pytest_k8sha.results import connections

_SEVERAL = "in several namespaces"
_SCOPED = re.compile(rf"(.+) ({_SEVERAL}|in \S+|cluster-wide)")
"""Matches a name that ends with a scope, such as ``… in shop`` or ``… cluster-wide``."""
_RESOURCE = re.compile(r"([^./ ]*)\.?([^/ ]*)(\S*) ?(.*)")
"""Splits ``deployments.apps/scale 'web'`` into resource, API group, subresource and object name."""
_PUBLIC = re.compile(r"(public-binding:\S+):([^\s:]+ .*)")
"""Splits ``public-binding:SUBJECT:get,list secrets`` into the part up to the subject, and the permissions."""
_COUNTED = re.compile(r"(too-few-[a-z-]+):(\d+)")
"""Matches a code ``too-few-…:2``, whose value is a count."""
_PORTS = re.compile(r"(TCP|UDP|SCTP)(?: (\d[\d, -]*))?")
"""Matches a protocol with optional ports, such as ``TCP 80, 8000-8080``."""
_INGRESS = (*connections.OPEN_TO_ALL, "ingress-from-tenant")
"""Each includes the later ones."""


class Claim(NamedTuple):
    """What a finding reports, or an exception accepts. The fields are those of `results.findings.Offender`, except that
    the ``name`` of a finding about connections lists its sources."""

    name: str
    code: str
    cause: str = ""
    targets: tuple[str, ...] = ()
    binding_kind: str = ""
    """The kind of the binding that grants a permission. An exception has it only in ``cause``."""


class _Permission(NamedTuple):
    """One verb on one resource, as an RBAC rule grants it."""

    verb: str
    resource: str
    group: str = ""
    name: str = "*"

    def includes(self, other: _Permission) -> bool:
        """Matches like RBAC. A non-resource URL is stored as the name, without a resource."""
        if self.verb not in {"*", other.verb} or self.group not in {"*", other.group}:
            return False
        if not (self.resource and other.resource):
            by_prefix = self.name.endswith("*") and other.name.startswith(self.name[:-1])
            return self.resource == other.resource and (by_prefix or self.name == other.name)

        resources = "*", other.resource, f"*/{other.resource.partition('/')[2]}"
        return self.resource in resources and self.name in {"*", other.name}


@dataclass(frozen=True)
class _Access:
    """``holder`` has ``permissions`` in each of ``scopes``, or is reached from each of them."""

    holder: str
    scopes: Collection[str] = ()
    permissions: frozenset[_Permission] = frozenset()


def claims(
    name: str, code: str, cause: str, targets: Iterable[str] = (), binding_kind: str = ""
) -> list[Claim]:
    """Returns the claim of a stored finding or exception. One without a code has one for each name it may have now."""
    if code:
        return [Claim(name, code, cause, tuple(targets), binding_kind)]
    return _claims_by_text(name, cause)


@lru_cache(maxsize=8192)  # each exception is compared with each finding that none accepts
def _claims_by_text(name: str, cause: str) -> list[Claim]:
    code = finding_texts.access_code(name, cause)
    if not code:
        return []
    return [Claim(current, code, cause) for current in finding_texts.names(name)]


def holder(claim: Claim) -> str:
    """Returns whose access a claim describes: a user's, or that to a workload.

    Only claims with the same holder can cover each other.
    """
    return _access(claim.name, claim.code).holder


@lru_cache(maxsize=8192)
def grants_any(name: str, code: str, listed: str) -> bool:
    """Whether a finding reports one of the permissions in ``listed``, such as ``get,list secrets``, for any object."""
    pairs = product(_access(name, code).permissions, _permissions(listed))
    return any(granted.includes(other._replace(name=granted.name)) for granted, other in pairs)


def covering(claim: Claim, earlier: Sequence[Claim], current: Sequence[Claim]) -> list[Claim]:
    """Returns the ``earlier`` claims that together cover ``claim``; an empty list if it has anything that they lack.
    ``current`` are the findings of the same run as ``claim``. All have the same check, cluster and `holder`."""
    access = _access(claim.name, claim.code)
    if not access.scopes:
        codes = {other.code for other in current}
        return [
            old for old in earlier if old.code not in codes and _has_values(old.code, claim.code)
        ]

    used: list[Claim] = []
    for scope in access.scopes:
        in_scope = [old for old in earlier if _applies_in(old, scope, current)]
        covered = (
            _by_permissions(claim, in_scope, current)
            if access.permissions
            else _by_connections(claim, in_scope)
        )
        if not covered:
            return []
        used += covered
    return used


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


@lru_cache(maxsize=8192)
def _access(name: str, code: str) -> _Access:
    """Reads the name and code that an access check gives a finding. Other findings have no scopes."""
    kind, _, values = code.partition(":")
    if kind in _INGRESS and (target := connections.target(name)):
        return _Access(f"→ {target}", connections.sources(name))
    if kind == "public-binding":
        public = _PUBLIC.fullmatch(code)
        subject, listed = public.groups() if public else _first_rule(code)
        return _Access(f"{name} {subject}", [name], _permissions(listed))

    if kind in {"list-allowed", "list-allowed-in-several-namespaces"}:
        resource, _, namespace = values.partition(":")
        return _Access(
            f"{name} lists",
            [f"in {namespace}" if namespace else _SEVERAL],
            _permissions(f"list {resource}"),
        )

    scoped = _SCOPED.fullmatch(name)
    if scoped:
        holder_name, scope = scoped.groups()
        user, _, resource = holder_name.rpartition("): ")
        listings = {
            "access-allowed": finding_texts.without_count(values)[0],
            "permission-granted": f"{values} {resource}",
            "namespace-existence-disclosed": "get namespaces",
        }
        if kind in listings:
            return _Access(f"{user or holder_name} {kind}", [scope], _permissions(listings[kind]))
    return _Access(name)


@lru_cache(maxsize=256)
def _permissions(listed: str) -> frozenset[_Permission]:
    return frozenset(_parse(listed))


def _parse(listed: str) -> Iterator[_Permission]:
    """Reads ``get,list secrets 'ca',deployments.apps/scale;get /metrics``."""
    for rule in listed.split(";"):
        verbs, _, resources = rule.partition(" ")
        for verb, resource in product(verbs.split(","), resources.split(",")):
            if resource.startswith("/") or not (parts := _RESOURCE.fullmatch(resource)):
                yield _Permission(verb, "", "", resource)
            else:
                plural, group, subresource, name = parts.groups()
                yield _Permission(verb, plural + subresource, group, name or "*")


def _applies_in(old: Claim, scope: str, current: Sequence[Claim]) -> bool:
    """Whether an earlier claim includes a source tenant or a namespace, which may not have existed then."""
    if old.code.startswith(connections.OPEN_TO_ALL):
        return scope not in connections.excepted(old.targets)

    scopes = _scopes(old, current)
    if scope in scopes:
        return True

    # Several namespaces have the same bindings only through a ClusterRoleBinding. When the other tenants are deleted,
    # the finding names the namespace that remains.
    is_one_of_several = scope.startswith("in ") and _SEVERAL in _access(old.name, old.code).scopes
    if not is_one_of_several:
        return False

    return all(_SEVERAL not in _access(other.name, other.code).scopes for other in current)


def _scopes(old: Claim, current: Sequence[Claim]) -> Collection[str]:
    """Returns the scopes in which an earlier claim applies today.

    A ClusterRoleBinding is reported separately for a namespace in which the user also has a RoleBinding. Once that
    is deleted, the namespace joins the others.
    """
    scopes = _access(old.name, old.code).scopes
    if (old.binding_kind or finding_texts.granted_by(old.cause)[0]) != "ClusterRoleBinding":
        return scopes
    has_joined = all(_access(other.name, other.code).scopes != scopes for other in current)
    return [*scopes, _SEVERAL] if has_joined else scopes


def _by_permissions(
    claim: Claim, earlier: Sequence[Claim], current: Sequence[Claim]
) -> list[Claim]:
    """Returns the earlier claims that share a permission with ``claim``, if together they have all of them."""
    granted = _access(claim.name, claim.code).permissions
    by_claim = {
        old: _access(old.name, old.code).permissions | _omitted(old, claim, earlier, current)
        for old in earlier
    }
    if _beyond(granted, frozenset[_Permission]().union(*by_claim.values())):
        return []
    return [
        old for old, permissions in by_claim.items() if _beyond(granted, permissions) != granted
    ]


def _beyond(granted: frozenset[_Permission], covered: frozenset[_Permission]) -> set[_Permission]:
    """Returns the permissions that none of the known ones includes."""
    return {
        permission
        for permission in granted - covered
        if not any(other.includes(permission) for other in covered)
    }


class _PortRange(NamedTuple):
    workload: str
    protocol: str
    first: int
    last: int


def _by_connections(claim: Claim, earlier: Sequence[Claim]) -> list[Claim]:
    """Returns the earlier claims about the same workloads, if they had every port open that ``claim`` has."""
    kind = claim.code.partition(":")[0]
    if not any(_admits_as_much(old, kind) for old in earlier):
        return []

    open_now = list(_port_ranges(claim))
    workloads = {"*"} | {ports.workload for ports in open_now}
    broader = []
    open_before = []
    for old in earlier:
        ranges = list(_port_ranges(old))
        if any(ports.workload in workloads for ports in ranges):
            broader.append(old)
            open_before += ranges

    open_before.sort(key=lambda ports: ports.first)
    if all(_is_within(ports, open_before) for ports in open_now):
        return broader
    return []


def _admits_as_much(old: Claim, kind: str) -> bool:
    """Whether an earlier claim has this kind of code, or one that includes it."""
    position = _INGRESS.index(kind)
    if old.code.startswith(_INGRESS[: position + 1]):
        return True
    return position > 0 and ALL_NAMESPACES in old.targets


def _port_ranges(claim: Claim) -> Iterator[_PortRange]:
    """Reads targets such as ``shop/db: TCP 80, 8000-8080``. Findings of earlier releases have none, and their code
    stands for every workload."""
    for target in claim.targets or [f"*: {claim.code.partition(':')[2]}"]:
        workload, _, ports = target.partition(": ")
        for protocol, numbers in _PORTS.findall(ports.replace("every port", "TCP; UDP; SCTP")):
            for first, last in re.findall(r"(\d+)(?:-(\d+))?", numbers or "1-65535"):
                yield _PortRange(workload, protocol, int(first), int(last or first))


def _is_within(ports: _PortRange, ranges: Sequence[_PortRange]) -> bool:
    """Whether ranges, which are sorted by their first port, together have each of the ports."""
    next_port = ports.first
    for other in ranges:
        applies = other.workload in {"*", ports.workload} and other.protocol == ports.protocol
        if applies and other.first <= next_port <= other.last:
            next_port = other.last + 1
    return next_port > ports.last


# --- codes of earlier releases, which did not list every permission ---------------------------------------------------


def _first_rule(code: str) -> tuple[str, str]:
    """Splits ``public-binding:SUBJECT:VERBS:RESOURCES``, which has only the first rule of the role."""
    rest, _, resources = code.rpartition(":")
    subject, _, verbs = rest.rpartition(":")
    return subject, f"{verbs} {resources}"


def _omitted(
    old: Claim, claim: Claim, earlier: Sequence[Claim], current: Sequence[Claim]
) -> frozenset[_Permission]:
    """Returns the permissions that a shortened code stood for: those that the same role has now, provided that they
    agree with what the codes do list."""
    if old.code.startswith("public-binding:") and not _PUBLIC.fullmatch(old.code):
        return _omitted_after_first_rule(old, claim)
    if old.code.startswith("access-allowed:") and finding_texts.without_count(old.code)[1]:
        return _omitted_and_counted(old, claim, earlier, current)
    return frozenset()


def _omitted_after_first_rule(old: Claim, claim: Claim) -> frozenset[_Permission]:
    """The old code has only the first rule of the role, without API groups. That rule must not have grown."""
    public = _PUBLIC.fullmatch(claim.code)
    if public:
        first_rule = _permissions(public[2].partition(";")[0])
        without_groups = frozenset(permission._replace(group="") for permission in first_rule)
        if _beyond(without_groups, _access(old.name, old.code).permissions):
            return frozenset()
    return _access(claim.name, claim.code).permissions


def _omitted_and_counted(
    old: Claim, claim: Claim, earlier: Sequence[Claim], current: Sequence[Claim]
) -> frozenset[_Permission]:
    """The old code lists the first resources, and counts the others. Today's further resources must be no more than
    that count, and come after the listed ones."""
    # Overlapping bindings shared the permissions at random, so only all codes of the user together have them all.
    listed = frozenset[_Permission]()
    counted = 0
    ends = []
    for other in earlier:
        listed |= _access(other.name, other.code).permissions
        code, count = finding_texts.without_count(other.code)
        if count:
            counted += count
            last_resource = code.rpartition(";")[2].partition(" ")[2]
            ends.append(_position(last_resource))
    last_listed = min(ends)

    role = finding_texts.granted_by(old.cause)[1]
    permissions = frozenset[_Permission]()
    for other in current:
        if other.name != claim.name or role not in {"", finding_texts.granted_by(other.cause)[1]}:
            continue

        rules = other.code.partition(":")[2].split(";")
        unlisted = [rule.partition(" ")[2] for rule in rules if _beyond(_permissions(rule), listed)]
        if len(unlisted) <= counted and all(_position(name) > last_listed for name in unlisted):
            permissions |= _access(other.name, other.code).permissions
    return permissions


def _position(resource: str) -> tuple[bool, str]:
    """The order of the resources in a shortened code."""
    return not resource.startswith(("secrets", "pods/exec", "*")), resource
