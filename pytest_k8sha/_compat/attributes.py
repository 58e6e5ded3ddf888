"""Gives a module its earlier attributes, through the module's ``__getattr__``."""

from __future__ import annotations

import json
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha._compat.deprecation import PACKAGE, public_name, warn
from pytest_k8sha._compat.names import NAMES

if TYPE_CHECKING:
    from types import ModuleType

IMPORTED_NAMES = json.loads(Path(__file__).with_name("imported_names.json").read_bytes())
"""Like `NAMES`, for what a module of an earlier release only imported from another one, and no longer does."""


def add_earlier_names(module: ModuleType, name: str) -> None:
    """Makes a module resolve the names that it had in earlier releases. ``name`` omits the package prefix."""
    earlier_names = _earlier_names(name)
    if not earlier_names:
        return

    own_getattr = vars(module).get("__getattr__")

    def resolve(attribute: str) -> object:
        if attribute in earlier_names:
            return _replacement(module, f"{module.__name__}.{attribute}", earlier_names[attribute])
        if own_getattr:
            return own_getattr(attribute)
        raise AttributeError(f"module {module.__name__!r} has no attribute {attribute!r}")

    vars(module)["__getattr__"] = resolve


def _earlier_names(name: str) -> dict[str, str]:
    return {**IMPORTED_NAMES.get(name, {}), **NAMES.get(name, {})}


def _replacement(module: ModuleType, earlier: str, entry: str) -> object:
    """Returns the value of a table entry: ``NAME`` in the same module, ``MODULE:NAME``, or ``MODULE:`` itself."""
    other_module, _, attribute = entry.rpartition(":")
    source = import_module(PACKAGE + other_module) if other_module else module
    source_name = source.__name__.removeprefix(PACKAGE)
    if not attribute:
        warn(earlier, public_name(source_name))
        return source

    # The name may have moved again. The warning names the last place.
    next_entry = _earlier_names(source_name).get(attribute)
    if next_entry and attribute not in vars(source):
        return _replacement(source, earlier, next_entry)

    warn(earlier, public_name(f"{source_name}.{attribute}"))
    return getattr(source, attribute)
