"""Attributes that are computed once, on first access, even if several threads access them at the same time."""

from __future__ import annotations

import functools
import threading
from collections.abc import Callable
from typing import Any, Self, overload
from weakref import WeakValueDictionary


class cached_property[T](functools.cached_property[T]):  # noqa: N801 - named like the class that it replaces
    """`functools.cached_property` with one lock for each instance.

    Use it for a value that waits for a cluster, or that must exist only once, such as a client, a server or a folder.
    The standard class has no lock, so each thread would get its own value.
    """

    def __init__(self, func: Callable[[Any], T]) -> None:
        super().__init__(func)

        # The locks are kept outside the instances, which can then be copied and pickled.
        self._instance_locks: WeakValueDictionary[int, threading.RLock] = WeakValueDictionary()
        self._instance_locks_guard = threading.Lock()

    @overload
    def __get__(self, instance: None, owner: type[Any] | None = None) -> Self: ...

    @overload
    def __get__(self, instance: object, owner: type[Any] | None = None) -> T: ...

    def __get__(self, instance: object, owner: type[Any] | None = None) -> Self | T:
        if instance is None:
            return self

        # Instances that share their attributes need the same lock.
        with self._instance_locks_guard:
            lock = self._instance_locks.setdefault(id(vars(instance)), threading.RLock())

        with lock:
            return super().__get__(instance, owner)
