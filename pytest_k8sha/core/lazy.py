"""Attributes that are computed once, on first access, even if several threads access them at the same time."""

from __future__ import annotations

import functools
import threading
from collections.abc import Callable
from contextlib import nullcontext
from typing import Any, Self, TypeVar, overload
from weakref import WeakValueDictionary

T = TypeVar("T")


class cached_property(functools.cached_property[T]):  # noqa: N801 - named like the class that it replaces
    """`functools.cached_property` with one lock for each instance.

    Use it for a value that waits for a cluster, or that must exist only once, such as a client, a server or a folder.
    With the standard class, all instances share one lock in Python 3.11, so an unresponsive cluster would block all
    others. Later versions have no lock, so each thread would get its own value.
    """

    def __init__(self, func: Callable[[Any], T]) -> None:
        super().__init__(func)
        self.lock = nullcontext()  # replaces the shared lock of Python 3.11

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

        with self._instance_locks_guard:
            lock = self._instance_locks.setdefault(id(instance), threading.RLock())

        with lock:
            return super().__get__(instance, owner)
