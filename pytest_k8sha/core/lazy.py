"""Attributes that are computed on first access, without a lock between threads."""

from __future__ import annotations

import functools
from collections.abc import Callable
from contextlib import nullcontext
from typing import Any, TypeVar

T = TypeVar("T")


class cached_property(functools.cached_property[T]):  # noqa: N801 - as the one that it stands for
    """`functools.cached_property` as it is from Python 3.12 on.

    Up to 3.11 all instances of a class share one lock, so an unresponsive cluster would block all others. Two threads
    that access one instance at the same time may both compute the value.
    """

    def __init__(self, func: Callable[[Any], T]) -> None:
        super().__init__(func)
        self.lock = nullcontext()
