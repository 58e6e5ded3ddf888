"""What a finding reports or an exception accepts, and the access that this stands for."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from pytest_k8sha.core.access import connections
from pytest_k8sha.core.access.permissions import Permission, parse
from pytest_k8sha.core.model import ALL_NAMESPACES
from pytest_k8sha.core.upgrade import finding_texts

SEVERAL_NAMESPACES = "in several namespaces"
PUBLIC = re.compile(r"(public-binding:\S+):([^\s:]+ .*)")
"""Splits ``public-binding:SUBJECT:get,list secrets`` into the part up to the subject, and the permissions."""

_SCOPED = re.compile(rf"(.+) ({SEVERAL_NAMESPACES}|in \S+|cluster-wide)")
"""Matches a name that ends with a scope, such as ``… in shop`` or ``… cluster-wide``."""
_PORTS = re.compile(r"(TCP|UDP|SCTP)(?: (\d[\d, -]*))?")
"""Matches a protocol with optional ports, such as ``TCP 80, 8000-8080``."""
_INGRESS = (*connections.OPEN_TO_ALL, "ingress-from-tenant")
"""Each includes the later ones."""


class PortRange(NamedTuple):
    """Open ports of a workload, or of every workload with ``*``."""

    workload: str
    protocol: str
    first: int
    last: int


@dataclass(frozen=True)
class Ingress:
    """The connections that reach a tenant."""

    breadth: int
    """0 if the pods are not isolated, 1 if a rule admits all namespaces, and 2 if it names the tenants."""
    ports: tuple[PortRange, ...]
    closed_to: frozenset[str]
    """The tenants that existed, and had no access."""
    has_rule_for_all: bool
    """Whether a further rule admits all namespaces."""

    @property
    def is_open_to_all(self) -> bool:
        return self.breadth < len(connections.OPEN_TO_ALL)

    def admits_as_much(self, other: Ingress) -> bool:
        """Whether its rules admit every source that those of ``other`` do."""
        return self.breadth <= other.breadth or (other.breadth > 0 and self.has_rule_for_all)


@dataclass(frozen=True)
class Access:
    """``holder`` has ``permissions`` in each of ``scopes``, or is reached from each of them through ``ingress``.

    The holder is a user or a tenant. A finding that is not about access has only its name as the holder.
    """

    holder: str
    scopes: tuple[str, ...] = ()
    permissions: frozenset[Permission] = frozenset()
    ingress: Ingress | None = None

    def grants_any(self, others: Iterable[Permission]) -> bool:
        """Whether it has one of these permissions, for any object."""
        return any(
            granted.includes(other._replace(name=granted.name))
            for other in others
            for granted in self.permissions
        )


class Claim(NamedTuple):
    """What a finding reports, or an exception accepts. The fields are those of `results.findings.Offender`, except that
    the ``name`` of a finding about connections lists its sources."""

    name: str
    code: str
    cause: str = ""
    targets: tuple[str, ...] = ()
    binding_kind: str = ""
    """The kind of the binding that grants a permission. An exception has it only in ``cause``."""

    @property
    def access(self) -> Access:
        return _access(self.name, self.code, self.targets)

    @property
    def holder(self) -> str:
        """Whose access it describes. Only claims with the same holder can cover each other."""
        return self.access.holder

    @property
    def is_from_cluster_role_binding(self) -> bool:
        kind = self.binding_kind or finding_texts.granted_by(self.cause)[0]
        return kind == "ClusterRoleBinding"


def stored_claims(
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


@lru_cache(maxsize=8192)
def _access(name: str, code: str, targets: tuple[str, ...]) -> Access:
    """Reads the name, the code and the targets that an access check gives a finding."""
    kind, _, values = code.partition(":")
    if kind in _INGRESS and (target := connections.target(name)):
        ingress = Ingress(
            breadth=_INGRESS.index(kind),
            # Without targets, the ports of the code stand for every workload.
            ports=tuple(port_ranges(targets or [f"{connections.ANY_WORKLOAD}: {values}"])),
            closed_to=frozenset(connections.excepted(targets)),
            has_rule_for_all=ALL_NAMESPACES in targets,
        )
        return Access(f"→ {target}", tuple(connections.sources(name)), ingress=ingress)

    if kind == "public-binding":
        public = PUBLIC.fullmatch(code)
        subject, listed = public.groups() if public else finding_texts.first_rule(code)
        return Access(f"{name} {subject}", (name,), parse(listed))

    if kind in {"list-allowed", "list-allowed-in-several-namespaces"}:
        resource, _, namespace = values.partition(":")
        scope = f"in {namespace}" if namespace else SEVERAL_NAMESPACES
        return Access(f"{name} lists", (scope,), parse(f"list {resource}"))

    scoped = _SCOPED.fullmatch(name)
    if scoped:
        holder, scope = scoped.groups()
        user, _, resource = holder.rpartition("): ")
        listings = {
            "access-allowed": finding_texts.without_count(values)[0],
            "permission-granted": f"{values} {resource}",
            "namespace-existence-disclosed": "get namespaces",
        }
        if kind in listings:
            return Access(f"{user or holder} {kind}", (scope,), parse(listings[kind]))
    return Access(name)


def port_ranges(targets: Iterable[str]) -> Iterator[PortRange]:
    """Reads targets such as ``shop/db: TCP 80, 8000-8080``."""
    for target in targets:
        workload, _, ports = target.partition(": ")
        for protocol, numbers in _PORTS.findall(ports.replace("every port", "TCP; UDP; SCTP")):
            for first, last in re.findall(r"(\d+)(?:-(\d+))?", numbers or "1-65535"):
                yield PortRange(workload, protocol, int(first), int(last or first))
