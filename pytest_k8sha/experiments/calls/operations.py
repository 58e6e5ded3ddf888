"""Tells the calls of one dependency apart: by HTTP method and path, or by gRPC method."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.runs import HTTP, Run

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.fault import Call, Dependency

_READ = re.compile(r"(?:GET|HEAD|OPTIONS) |\S+/(?:Get|List)(?![a-z]|Or[A-Z]|And[A-Z])")
"""The safe methods of HTTP, and the standard methods by which a gRPC API reads. ``GetOrCreate`` is not one."""


@dataclass(frozen=True)
class Operation:
    """The calls of a dependency that have the same method and path.

    ``pattern`` is ``POST /orders/*`` or ``shop.Shipping/Ship``, and ``name`` is its shortest form in a fault.
    With plain TCP and TLS both are empty, and each connection counts as one call.
    """

    dependency: Dependency
    protocol: str
    pattern: str
    name: str = ""
    starts: tuple[float, ...] = ()
    """When each call began in a run without faults. Empty if only some of those runs make the call."""

    def __str__(self) -> str:
        return f"{self.dependency} {self.name}".rstrip()

    @property
    def count(self) -> int:
        return len(self.starts)

    @property
    def is_read(self) -> bool:
        return bool(_READ.match(self.pattern))

    def matches(self, call: Call) -> bool:
        if call.dependency != self.dependency:
            return False
        return _common_pattern(self.pattern, call.operation) == self.pattern

    def calls_in(self, run: Run) -> list[Call]:
        """Returns its calls in a run; for plain TCP and TLS, the first one on each connection."""
        calls = [call for call in run.calls if self.matches(call)]
        if self.protocol in HTTP:
            return calls

        by_connection: dict[tuple[str, int], Call] = {}
        for call in calls:
            by_connection.setdefault((call.pod, call.connection), call)
        return list(by_connection.values())

    def is_retried_in(self, run: Run) -> bool:
        return len(self.calls_in(run)) > self.count > 0

    def is_first_target_of(self, run: Run) -> bool:
        """Whether the run has one fault, which affected this operation before any other."""
        if len(run.faults) != 1 or not run.had_effect:
            return False
        return self.matches(run.hits(run.faults[0])[0])

    def is_only_target_of(self, run: Run) -> bool:
        """Whether the run has one fault, which affected this operation and no other."""
        if not self.is_first_target_of(run):
            return False
        return all(self.matches(call) for call in run.hits(run.faults[0]))


def operations_of(first: Run, second: Run) -> list[Operation]:
    """Returns the operations of two runs without faults."""
    in_first = _distinct(first)
    in_second = _distinct(second)
    only_first = [operation for operation in in_first if operation not in in_second]

    operations: list[Operation] = []
    for operation in in_second:
        is_stable = operation in in_first
        operations.append(operation if is_stable else _without_ids(operation, only_first))

    unmatched = [call for call in first.calls if not operation_of(call, operations)]
    operations = list(dict.fromkeys([*operations, *_distinct(Run((), unmatched))]))
    short_names = Counter((item.dependency, short_name(item.pattern)) for item in operations)

    completed = []
    for operation in operations:
        name = short_name(operation.pattern)
        if short_names[operation.dependency, name] > 1:
            name = operation.pattern

        # Only as many calls count as both runs have made.
        calls = operation.calls_in(second)[: len(operation.calls_in(first))]
        completed.append(replace(operation, name=name, starts=tuple(call.start for call in calls)))
    return completed


def operation_of(call: Call, operations: Iterable[Operation]) -> Operation | None:
    """Returns the operation of a call: ``GET /users/me`` rather than ``GET /users/*``."""
    matching = [operation for operation in operations if operation.matches(call)]
    return min(matching, key=lambda operation: operation.pattern.count("*"), default=None)


def short_name(pattern: str) -> str:
    """Returns a gRPC method without its service, and an HTTP operation as it is."""
    if " " in pattern:
        return pattern

    method = pattern.rpartition("/")[2]
    # In a fault, other names would be read as an HTTP method or an action.
    is_camel_case = method[:1].isupper() and not method.isupper()
    return method if is_camel_case else pattern


def _distinct(run: Run) -> list[Operation]:
    named = {call.dependency for call in run.calls if call.operation}

    operations = []
    for call in run.calls:
        # An HTTP client may open a connection and send no request on it.
        is_opaque = call.protocol in {"tcp", "tls"} and call.dependency not in named
        if call.operation or is_opaque:
            operations.append(Operation(call.dependency, call.protocol, call.operation))
    return list(dict.fromkeys(operations))


def _without_ids(operation: Operation, earlier: list[Operation]) -> Operation:
    """Replaces the path segments that differ between two runs. They are ids, even if they look like words."""
    patterns = []
    for other in earlier:
        pattern = _common_pattern(operation.pattern, other.pattern)
        if other.dependency == operation.dependency and pattern:
            patterns.append(pattern)

    closest = min(patterns, key=lambda pattern: pattern.count("*"), default=operation.pattern)
    return replace(operation, pattern=closest)


def _common_pattern(one: str, other: str) -> str | None:
    """Returns the narrowest pattern that matches two operations, if there is one."""
    if one == other:
        return one

    method, _, path = one.partition(" ")
    other_method, _, other_path = other.partition(" ")
    if method != other_method or path.count("/") != other_path.count("/"):
        return None
    if path.endswith("/") != other_path.endswith("/"):  # `*` does not match an empty segment
        return None

    pairs = zip(path.split("/"), other_path.split("/"), strict=True)
    segments = [left if left == right else "*" for left, right in pairs]
    return f"{method} {'/'.join(segments)}"
