"""Adapts classes with the protocols of `pytest_k8sha.disaster_recovery.databases.base` to those that the checks use.

Each adapter also has all attributes of the object that it wraps, because a project's own tests may use them.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Sequence
from contextlib import ExitStack
from operator import attrgetter
from typing import Any

from pytest_k8sha.disaster_recovery.databases.database import database_ref


def as_operator(operator: Any, error: type[Exception]) -> Any:
    """Returns a `DatabaseOperator` whose databases have the current protocol, for an operator or a `Plug`.

    Its databases raise ``error`` for a pod that is no longer a member.
    """
    if hasattr(operator, "discover") and hasattr(operator, "engine"):
        built_in = type(operator).__module__.startswith("pytest_k8sha.")
        if built_in:
            return operator
        return _OperatorAdapter(operator, error)
    return _PlugAdapter(operator)


def as_database(database: Any) -> Any:
    """Returns a `Database` for an object with that protocol, or with the earlier `System` protocol."""
    if hasattr(database, "temporary_tables"):
        return database
    return _SystemAdapter(database)


class _Adapter:
    def __init__(self, wrapped: Any) -> None:
        self._wrapped = wrapped

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "_wrapped"), name)

    def __str__(self) -> str:
        return str(self._wrapped)


class _DatabaseAdapter(_Adapter):
    ref = property(database_ref)


class _OperatorAdapter(_Adapter):
    def __init__(self, operator: Any, error: type[Exception]) -> None:
        super().__init__(operator)
        self._error = error

    def discover(self, cluster: Any, namespaces: Collection[str]) -> list[Any]:
        return [
            database
            if hasattr(database, "container")
            else _MemberMapAdapter(database, self.engine, self._error)
            for database in self._wrapped.discover(cluster, namespaces)
        ]


class _MemberMapAdapter(_DatabaseAdapter):
    """The first `Database` protocol: ``members()`` maps each pod to its container, and there is no name for reports."""

    def __init__(self, database: Any, engine: str, error: type[Exception]) -> None:
        super().__init__(database)
        self._engine = engine
        self._error = error

    def __str__(self) -> str:
        return f"{self._engine} {self._wrapped.namespace}/{self._wrapped.name}"

    def members(self) -> list[str]:
        return sorted(self._wrapped.members())

    def container(self, member: str) -> Any:
        containers = self._wrapped.members()
        if member not in containers:
            raise self._error(f"{self}: {member} is no longer a member")
        return containers[member]


class _PlugAdapter(_Adapter):
    """Makes a `Plug` a `DatabaseOperator`."""

    engine = property(attrgetter("_wrapped.sort"))
    selector = property(attrgetter("_wrapped.marks"))

    def discover(self, cluster: Any, namespaces: Collection[str]) -> list[Any]:
        # Always an adapter: a subclass of a built-in database may override the earlier methods.
        return [_SystemAdapter(system) for system in self._wrapped.find(cluster, namespaces)]


class _SystemAdapter(_DatabaseAdapter):
    """Makes a `System` a `Database`."""

    def primaries(self) -> list[str]:
        return [self._wrapped.leader()]

    def is_synchronous(self) -> Any:
        return self._wrapped.guarded()

    def lagging(self, timeout: float) -> dict[str, str]:
        replicas = self._wrapped.verify(timeout)
        if not replicas:  # then other members must not count as replicas that are up to date
            return dict.fromkeys(
                sorted({*self._wrapped.members()} - {*self.primaries()}), "it is not a replica"
            )
        return {member: problem for member, problem in replicas.items() if problem}

    def temporary_tables(self, names: Sequence[str]) -> ExitStack:
        try:
            self._wrapped.prepare(names)
        except BaseException:
            try:
                self._wrapped.clear()
            except Exception as cleanup_error:  # noqa: BLE001 - the user's code; it must not replace the first error
                logging.getLogger(__name__).warning(
                    "the tables %s were not dropped: clear() raised %s",
                    ", ".join(names),
                    type(cleanup_error).__name__,
                )
            raise

        tables = ExitStack()
        tables.callback(self._wrapped.clear)
        return tables

    def connect(self, member: str, table: str) -> _SeatAdapter:
        return _SeatAdapter(self._wrapped.seat(member, table), self._wrapped, table)


class _SeatAdapter(_Adapter):
    """Makes a `Seat` a `Connection`."""

    def __init__(self, seat: Any, system: Any, table: str) -> None:
        super().__init__(seat)
        self._system = system
        self._table = table

    def write(self, seq: int, payload: bytes) -> Any:
        return self._wrapped.store.write(seq, payload)

    def read(self) -> Any:
        return self._system.read(self._table)
