"""Conditions on a connection, in three-valued logic.

A policy is compiled once into conditions. `assign` then fills in what is known, such as the target, and leaves a
smaller condition on the rest. Only atoms are negated, so an `Unknown` can always be replaced by its best or its worst
case.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from ipaddress import ip_network
from typing import TYPE_CHECKING, Literal, NamedTuple

from pytest_k8sha.models.network.port_ranges import LAST, PROTOCOLS, PortRange, ranges

if TYPE_CHECKING:
    from pytest_k8sha.models.network.policy import Direction, Selector

End = Literal["source", "target"]
Attribute = Literal[
    "namespace",
    "namespace label",
    "label",
    "account",
    "account label",
    "address",
    "mesh",
    "request",
]
Operator = Literal["exists", "in", "starts with", "ends with", "contains"]


class Variable(NamedTuple):
    """A property of one end. ``key`` names the label, the mesh, or the part of a request that the client chooses."""

    end: End
    attribute: Attribute
    key: str = ""


class Comparison(NamedTuple):
    """Holds if the variable has a value that matches one of ``values``. For an address, they are CIDRs."""

    variable: Variable
    operator: Operator
    values: tuple[str, ...] = ()
    negated: bool = False

    def holds(self, value: str | None) -> bool:
        """Compares a value, without the negation. None is an absent value."""
        if value is None or self.operator == "exists":
            return value is not None
        if self.operator == "in":
            return value in self.values
        if self.operator == "contains":
            return any(part in value for part in self.values)
        if self.operator == "starts with":
            return value.startswith(self.values)
        return value.endswith(self.values)


class Ports(NamedTuple):
    """A range of destination ports or, with a ``name``, a named port of the target."""

    protocol: str
    start: int = 1
    end: int = LAST
    name: str = ""
    negated: bool = False


class BySourceNamespace(NamedTuple):
    """A condition that is built from the name of the source's namespace, as that on a mesh identity is."""

    build: Callable[[str], Condition]
    negated: bool = False


class Unknown(NamedTuple):
    """A part of a policy that is not evaluated."""

    reason: str


class Junction(NamedTuple):
    """Several conditions, joined by *and* or by *or*."""

    every: bool
    """Whether all parts must hold, or one."""
    parts: tuple[Condition, ...]


type Atom = Comparison | Ports | BySourceNamespace | Unknown
type Condition = bool | Atom | Junction


def _join(parts: Iterable[Condition], *, every: bool) -> Condition:
    """Returns the simplest conjunction or disjunction of the parts. Stops at the first part that decides it."""
    kept: list[Condition] = []
    for part in parts:
        if part is every:
            continue  # true changes no conjunction, and false no disjunction
        if isinstance(part, bool):
            return part

        if isinstance(part, Junction) and part.every is every:
            kept += part.parts
        else:
            kept.append(part)

    unique = tuple(dict.fromkeys(kept) if len(kept) > 1 else kept)
    if len(unique) > 1:
        return Junction(every, unique)
    return unique[0] if unique else every


def all_of(parts: Iterable[Condition]) -> Condition:
    return _join(parts, every=True)


def any_of(parts: Iterable[Condition]) -> Condition:
    return _join(parts, every=False)


def negate(condition: Condition) -> Condition:
    if isinstance(condition, bool):
        return not condition
    if isinstance(condition, Junction):
        return Junction(not condition.every, tuple(map(negate, condition.parts)))
    if isinstance(condition, Unknown):
        return condition  # the opposite of an unknown value is unknown

    return condition._replace(negated=not condition.negated)


def assign(condition: Condition, resolve: Callable[[Atom], Condition | None]) -> Condition:
    """Replaces each atom for which ``resolve`` returns a condition. ``resolve`` ignores the atom's negation."""
    if isinstance(condition, bool):
        return condition
    if isinstance(condition, Junction):
        return _join((assign(part, resolve) for part in condition.parts), every=condition.every)

    value = resolve(condition)
    if value is None:
        return condition
    if not isinstance(condition, Unknown) and condition.negated:
        return negate(value)
    return value


def is_certain(condition: Condition, resolve: Callable[[Atom], bool | None]) -> bool:
    """Whether `assign` would return True. This is several times as fast, because it builds no condition."""
    if isinstance(condition, bool):
        return condition
    if isinstance(condition, Junction):
        for part in condition.parts:
            if is_certain(part, resolve) is not condition.every:
                return not condition.every
        return condition.every

    value = resolve(condition)
    if value is None:
        return False
    return value if isinstance(condition, Unknown) else value is not condition.negated


def assuming(condition: Condition, *, unknown: bool) -> Condition:
    """With ``unknown`` false, returns when the condition is certain to hold; with true, when it may hold."""
    return assign(condition, lambda atom: unknown if isinstance(atom, Unknown) else None)


def atoms(condition: Condition) -> Iterator[Atom]:
    """Yields the leaves of a condition."""
    if isinstance(condition, Junction):
        for part in condition.parts:
            yield from atoms(part)
    elif not isinstance(condition, bool):
        yield condition


def ends(direction: Direction) -> tuple[End, End]:
    """Returns the end that a policy of this direction selects, and its peer."""
    if direction == "Ingress":
        return ("target", "source")
    return ("source", "target")


def equals(end: End, attribute: Attribute, *values: str) -> Condition:
    return Comparison(Variable(end, attribute), "in", values)


def within(end: End, networks: Iterable[str], exceptions: Iterable[str] = ()) -> Condition:
    """Whether the address of an end is in a network and in no exception. Raises ValueError for an invalid CIDR."""
    inside = _in_networks(end, networks)
    excepted = _in_networks(end, exceptions)
    return all_of([inside, negate(excepted)])


def _in_networks(end: End, networks: Iterable[str]) -> Condition:
    cidrs = tuple(str(ip_network(text, strict=False)) for text in networks)
    if not cidrs:
        return False
    return Comparison(Variable(end, "address"), "in", cidrs)


def selected(selector: Selector | None, end: End, attribute: Attribute = "label") -> Condition:
    """Converts a label selector. An absent one matches everything."""
    if selector is None:
        return True

    parts: list[Condition] = [
        Comparison(Variable(end, attribute, key), "in", (value,))
        for key, value in (selector.match_labels or {}).items()
    ]
    for expression in selector.match_expressions or ():
        variable = Variable(end, attribute, expression.key)
        values = tuple(expression.values or ())
        operator: Operator = "in" if values else "exists"
        parts.append(Comparison(variable, operator, values, expression.negated))
    return all_of(parts)


def port_range(protocol: str | None, start: int = 1, end: int = LAST, name: str = "") -> Condition:
    """Ports of one protocol, or of all if it is None. A protocol without ports, such as ICMP, matches nothing."""
    return any_of(Ports(each, start, end, name) for each in PROTOCOLS if protocol in {None, each})


def port_segments(conditions: Iterable[Condition]) -> list[PortRange]:
    """Cuts all ports into ranges that each condition treats alike. Named ports must have been resolved before."""
    named = []
    for condition in conditions:
        for atom in atoms(condition):
            if isinstance(atom, Ports):
                named.append(PortRange(atom.protocol, atom.start, atom.end))
    return ranges(named)
