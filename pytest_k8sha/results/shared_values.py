"""Computes what several outputs derive from one model, such as its problems, only once.

A model can change, for example when exceptions are applied. So values are kept only during `unchanged`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.core.runtime import garbage_collection

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel


_values: dict[int, dict[object, Any]] = {}
"""The results of the `shared` functions, by the ``id`` of the model."""


@contextmanager
def unchanged(model: ReportModel) -> Iterator[None]:
    """Declares that the block does not change the model, so that each `shared` function runs once."""
    if id(model) in _values:
        yield
        return

    _values[id(model)] = {}
    try:
        # A fleet's model has millions of objects, and each full collection would visit them all.
        with garbage_collection.paused():
            yield
    finally:
        _values.pop(id(model), None)


def shared[T](function: Callable[[ReportModel], T]) -> Callable[[ReportModel], T]:
    """Decorates a function of a model. Its callers must not modify its result."""

    @wraps(function)
    def once(model: ReportModel) -> T:
        values = _values.get(id(model), {})
        if function not in values:
            values[function] = function(model)
        return cast("T", values[function])

    return once
