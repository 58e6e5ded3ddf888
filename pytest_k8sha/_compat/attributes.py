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
            return _replacement(module, attribute)
        if own_getattr:
            return own_getattr(attribute)
        raise AttributeError(f"module {module.__name__!r} has no attribute {attribute!r}")

    vars(module)["__getattr__"] = resolve


def _earlier_names(name: str) -> dict[str, str]:
    return {**IMPORTED_NAMES.get(name, {}), **NAMES.get(name, {})}


def locate(module: ModuleType, attribute: str) -> tuple[ModuleType, str]:
    """Returns the module and the name that an attribute has today. The name is empty if it has become that module.

    A row can lead to a name that has moved again.
    """
    while attribute and attribute not in vars(module):
        entry = _earlier_names(module.__name__.removeprefix(PACKAGE)).get(attribute)
        if not entry:
            break

        # `NAME` in the same module, `MODULE:NAME`, or `MODULE:` for the module itself.
        other_module, _, attribute = entry.rpartition(":")
        if other_module:
            module = import_module(PACKAGE + other_module)
    return module, attribute


def _replacement(module: ModuleType, earlier: str) -> object:
    """Warns about an earlier name of a module, and returns its value."""
    source, attribute = locate(module, earlier)
    current = source.__name__.removeprefix(PACKAGE)
    if attribute:
        current = f"{current}.{attribute}"

    warn(f"{module.__name__}.{earlier}", public_name(current))
    return getattr(source, attribute) if attribute else source
