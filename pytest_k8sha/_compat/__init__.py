"""Keeps the modules, names, members and parameters of earlier releases working.

Only `pytest_k8sha` itself imports this package, to call `install`. The names in its tables omit the prefix
``pytest_k8sha.``.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

from pytest_k8sha._compat.members import restore
from pytest_k8sha._compat.modules import MODULES, PREFIXES
from pytest_k8sha._compat.names import NAMES

if TYPE_CHECKING:
    from types import CodeType

PACKAGE = "pytest_k8sha."

IMPORTED_NAMES = json.loads(Path(__file__).with_name("imported_names.json").read_bytes())
"""Like `NAMES`, for what a module of an earlier release only imported from another one, and no longer does."""

_PARENTS = {old[:dot] for old in MODULES for dot, letter in enumerate(old) if letter == "."}
"""The packages that contain an earlier name. Some of them no longer exist."""


def install() -> None:
    """Makes earlier module names importable, and extends each module that is imported from now on."""
    # Before the other finders: a checkout may still have an earlier package's folder, with only bytecode in it.
    sys.meta_path.insert(0, _EarlierModules())
    _extend(sys.modules[PACKAGE.rstrip(".")])


def current_name(name: str) -> str:
    """Returns the current name of a module. A name that has not changed is returned as it is."""
    if name in MODULES:
        return MODULES[name]

    prefix = name
    while prefix and prefix not in PREFIXES:
        prefix = prefix.rpartition(".")[0]

    if not prefix:
        return name

    moved = PREFIXES[prefix] + name.removeprefix(prefix)
    return MODULES.get(moved, moved)


def _find(name: str) -> ModuleSpec | None:
    """Returns the spec of a current module; None if there is no source for it."""
    try:
        spec = (
            sys.modules[PACKAGE + name].__spec__
            if PACKAGE + name in sys.modules
            else find_spec(PACKAGE + name)
        )
    except ModuleNotFoundError:
        return None
    return spec if spec and spec.origin else None


class _EarlierModules:
    """Finds and loads a module by an earlier name.

    The result is the current module object. An earlier package is a module of its own that forwards attributes: with
    the path of the current package, its modules would be executed a second time under their earlier names.
    """

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, _target: ModuleType | None = None, /
    ) -> ModuleSpec | None:
        if not fullname.startswith(PACKAGE):
            return None

        name = fullname.removeprefix(PACKAGE)
        current = current_name(name)
        if current != name and (spec := _find(current)):
            is_package = spec.submodule_search_locations is not None or name in _PARENTS
            return self._spec(fullname, current, is_package=is_package)

        source = _source(fullname, path) if path else None
        if name in _PARENTS and not source:
            return self._spec(fullname, "", is_package=True)
        if source:
            # Otherwise pytest would compile the whole package again, to rewrite assertions that it does not have.
            return source
        if name.startswith("systems.") and path and _systems().is_removed_module(name):
            return self._spec(fullname, "", is_package=False)
        return None

    def _spec(self, fullname: str, current: str, *, is_package: bool) -> ModuleSpec:
        return ModuleSpec(fullname, self, loader_state=current, is_package=is_package)  # type: ignore[arg-type]

    def create_module(self, _spec: ModuleSpec) -> None:
        """Uses an ordinary module."""

    def exec_module(self, module: ModuleType) -> None:
        if not (module.__spec__ and module.__spec__.loader_state):
            _add_earlier_names(module, module.__name__.removeprefix(PACKAGE))
            return

        current = import_module(PACKAGE + module.__spec__.loader_state)
        if module.__spec__.submodule_search_locations is None:
            sys.modules[module.__name__] = current  # the import system returns this entry
            return

        module.__doc__ = current.__doc__
        vars(module)["__getattr__"] = lambda name: _attribute(module, current, name)

    def get_code(self, fullname: str) -> CodeType:
        """Returns the code for ``python -m EARLIER_NAME``, which runs the module under its current name."""
        current = PACKAGE + current_name(fullname.removeprefix(PACKAGE))
        source = f"import runpy; runpy.run_module({current!r}, run_name='__main__', alter_sys=True)"
        return compile(source, fullname, "exec")


def _source(fullname: str, path: Sequence[str]) -> ModuleSpec | None:
    spec = PathFinder.find_spec(fullname, path)
    return spec if spec and spec.origin else None


def _attribute(earlier: ModuleType, current: ModuleType, name: str) -> object:
    """Returns an attribute of an earlier package: one of its modules, or else a name of the current package."""
    if not name.startswith("__") and find_spec(f"{earlier.__name__}.{name}"):
        return import_module(f"{earlier.__name__}.{name}")
    return getattr(current, name)


class _Package(ModuleType):
    """A package that extends its modules. After a module has run, the import system sets it as an attribute of its
    package. That is independent of the loader, which pytest replaces to rewrite assertions."""

    def __setattr__(self, name: str, value: object) -> None:
        if isinstance(value, ModuleType) and value.__name__ == f"{self.__name__}.{name}":
            _extend(value)
        super().__setattr__(name, value)

    def __getattr__(self, name: str) -> object:
        """Finds an earlier module that a program uses without an import, as in ``pytest_k8sha.errors.ApiError``."""
        earlier = f"{self.__name__}.{name}".removeprefix(PACKAGE)
        if earlier in MODULES or earlier in PREFIXES:
            return import_module(PACKAGE + earlier)
        raise AttributeError(f"module {self.__name__!r} has no attribute {name!r}")


def _extend(module: ModuleType) -> None:
    """Gives a module that has run its earlier names, members and parameters."""
    scope = vars(module)
    name = module.__name__.removeprefix(PACKAGE)
    if "__file__" not in scope or scope.get("_has_earlier_names"):
        return

    scope["_has_earlier_names"] = True
    if "__path__" in scope:
        module.__class__ = _Package
        # The package's own code may have imported modules.
        for attribute, value in list(scope.items()):
            setattr(module, attribute, value)

    _add_earlier_names(module, name)
    if name == "core.registry":
        _systems().read_earlier_files(module)

    restore(module, name)


def _systems() -> ModuleType:
    """Returns `pytest_k8sha._compat.systems`, which a run without systems does not import."""
    return import_module(f"{__name__}.systems")


def _add_earlier_names(module: ModuleType, name: str) -> None:
    if name.startswith("systems."):
        _systems().add_earlier_names(module, name)
    names = IMPORTED_NAMES.get(name, {}) | NAMES.get(name, {})
    if names:
        _add_names(module, names)


def _add_names(module: ModuleType, names: dict[str, str]) -> None:
    own = vars(module).get("__getattr__")

    def resolve(name: str) -> object:
        if name in names:
            other, _, attribute = names[name].rpartition(":")
            source = import_module(PACKAGE + other) if other else module
            return getattr(source, attribute) if attribute else source
        if own:
            return own(name)

        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

    vars(module)["__getattr__"] = resolve
