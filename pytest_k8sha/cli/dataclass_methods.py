"""Compiles the methods of this package's dataclasses on first use. Most are never called.

Up to Python 3.12, `dataclasses` compiles each generated method on its own, which is a quarter of the time that imports
take. Only the command ``k8sha`` changes that, because it owns its process. The plugin leaves a user's pytest alone.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from functools import partial
from typing import Any


class _Method:
    """Stands for a generated method, and replaces itself in its class when it is looked up."""

    def __init__(self, name: str, create: Callable[[], Any]) -> None:
        self.__name__ = name
        self._create = create
        # pprint recognizes a generated __repr__ by this.
        self.__qualname__ = f"__create_fn__.<locals>.{name}"

    def __get__(self, instance: object, owner: type) -> Any:
        function = self._create()
        for base in owner.__mro__:
            if vars(base).get(self.__name__) is self:
                function.__qualname__ = f"{base.__qualname__}.{self.__name__}"
                setattr(base, self.__name__, function)

        return function.__get__(instance, owner)

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """For a method that is wrapped, as ``__repr__`` is."""
        function = self._create()
        self._create = lambda: function
        return function(*args, **kwargs)


def defer() -> None:
    """Applies to the dataclasses that are defined from now on."""
    create = vars(dataclasses).get("_create_fn")
    if create is None:  # Python 3.13 or newer
        return

    def create_later(name: str, *args: Any, **kwargs: Any) -> Any:
        is_ours = (kwargs.get("globals") or {}).get("__name__", "").startswith("pytest_k8sha.")
        if is_ours:
            return _Method(name, partial(create, name, *args, **kwargs))
        return create(name, *args, **kwargs)

    vars(dataclasses)["_create_fn"] = create_later
