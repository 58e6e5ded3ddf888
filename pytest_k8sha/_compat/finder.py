"""Imports the modules of this package, by their current and their earlier names.

Nothing is added to `sys.meta_path` or `sys.path_hooks`, so the imports of other packages never reach this code. Python
looks for a submodule by asking the *path entry finder* of each folder in its package's ``__path__``. The folders of
this package get a `_Finder`, which returns one of two loaders:

- `_CurrentModuleLoader` runs a module, and then adds its earlier names, members and parameters.
- `_EarlierModuleLoader` makes an earlier module name refer to the current module.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from importlib import import_module, machinery
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha._compat.deprecation import PACKAGE, public_name, warn
from pytest_k8sha._compat.modules import MODULES, PREFIXES

if TYPE_CHECKING:
    from types import CodeType, ModuleType

WITHOUT_ROWS = {
    # What every pytest run imports. If it does not use the plugin, it should not pay for loading the large tables.
    "pytest_k8sha",
    "plugin",
    "plugin.fixtures",
    "plugin.hookspecs",
    "plugin.options",
    "plugin.whatif_options",
    # The tables, and the code that applies them.
    "_compat.aliases",
    "_compat.attributes",
    "_compat.fields",
    "_compat.members",
    "_compat.names",
    "_compat.parameters",
}
"""The modules that have no earlier attributes, members or parameters. A test compares this with the tables."""


def install(package: ModuleType) -> None:
    """Applies the tables to the top-level package, and to each of its modules that is imported from now on."""
    package.__path__ = _SearchPath(package.__path__)
    _extend(package)

    # Some modules of this package hold earlier code, and have rows in the tables too.
    compat = sys.modules["pytest_k8sha._compat"]
    compat.__path__ = _SearchPath(compat.__path__)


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


class _SearchPath(list[str]):
    """The ``__path__`` of one of our packages. It gives each folder a `_Finder` when Python is about to search it.

    Doing that once would not be enough: a tool that installs a path hook clears `sys.path_importer_cache`.
    """

    def __iter__(self) -> Iterator[str]:
        for folder in super().__iter__():
            if not isinstance(sys.path_importer_cache.get(folder), _Finder):
                sys.path_importer_cache[folder] = _Finder(folder)
            yield folder


class _Finder(machinery.FileFinder):
    """Finds the modules that one folder of the package has, or once had."""

    def __init__(self, folder: str) -> None:
        super().__init__(
            folder,
            (machinery.SourceFileLoader, machinery.SOURCE_SUFFIXES),
            (machinery.SourcelessFileLoader, machinery.BYTECODE_SUFFIXES),
        )

    def find_spec(
        self, fullname: str, target: ModuleType | None = None
    ) -> machinery.ModuleSpec | None:
        if not fullname.startswith(PACKAGE):  # the folder is also on sys.path
            return super().find_spec(fullname, target)

        name = fullname.removeprefix(PACKAGE)
        if name.startswith("_data."):  # test files, whose assertions pytest must rewrite
            return super().find_spec(fullname, target)

        current = current_name(name)
        moved = _spec_of_current(current) if current != name else None
        if moved:
            is_package = moved.submodule_search_locations is not None or _had_submodules(name)
            return self._earlier_spec(fullname, current, is_package=is_package)

        # A spec without an origin is a folder without `__init__.py`. A checkout keeps the folder of an earlier
        # package as long as there is bytecode in it.
        spec = super().find_spec(fullname, target)
        if spec and spec.origin:
            spec.loader = _CurrentModuleLoader(spec.loader)  # type: ignore[assignment]
            if spec.submodule_search_locations is not None:
                spec.submodule_search_locations = _SearchPath(spec.submodule_search_locations)
            return spec

        if _had_submodules(name):
            return self._earlier_spec(fullname, "", is_package=True)
        if name.startswith("systems.") and _systems().is_removed_module(name):
            return self._earlier_spec(fullname, "", is_package=False)
        return spec

    def _earlier_spec(
        self, fullname: str, current: str, *, is_package: bool
    ) -> machinery.ModuleSpec:
        spec = machinery.ModuleSpec(fullname, _EarlierModuleLoader(current))  # type: ignore[arg-type]
        if is_package:
            # The folder that the package had. It need not exist to get a finder.
            folder = Path(self.path, fullname.rpartition(".")[2])
            spec.submodule_search_locations = _SearchPath([str(folder)])
        return spec


def _had_submodules(name: str) -> bool:
    return any(earlier.startswith(f"{name}.") for earlier in MODULES)


def _spec_of_current(name: str) -> machinery.ModuleSpec | None:
    """Returns the spec of a current module; None if there is no source for it."""
    try:
        spec = find_spec(PACKAGE + name)
    except ModuleNotFoundError:  # one of its parent packages
        return None
    return spec if spec and spec.origin else None


class _CurrentModuleLoader:
    """Runs a module with Python's loader, and then extends it.

    It wraps `SourceFileLoader` instead of inheriting from it, because pytest takes over every module of an installed
    plugin that has such a loader. It would skip the extension, and compile the whole package again to rewrite
    assertions that the package does not have.
    """

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self._loader.exec_module(module)
        _extend(module)


class _EarlierModuleLoader:
    """Loads a module by an earlier name. ``current`` is empty if no single module replaces it."""

    def __init__(self, current: str) -> None:
        self._current = current

    def create_module(self, _spec: machinery.ModuleSpec) -> None:
        """Uses an ordinary module."""

    def exec_module(self, module: ModuleType) -> None:
        if not self._current:
            _add_earlier_names(module, module.__name__.removeprefix(PACKAGE))
            return

        current = import_module(PACKAGE + self._current)
        if "__path__" not in vars(module):
            warn(module.__name__, public_name(self._current))
            sys.modules[module.__name__] = current  # the import system returns this entry
            return

        # An earlier package stays a module of its own. With the `__path__` of the current package, its modules would
        # run a second time under their earlier names. It warns on use, so that `import a.b.c` warns only once.
        module.__doc__ = current.__doc__
        vars(module)["__getattr__"] = lambda name: _package_attribute(module, current, name)

    def get_code(self, fullname: str) -> CodeType:
        """Returns the code for ``python -m EARLIER_NAME``, which runs the module under its current name."""
        current = PACKAGE + current_name(fullname.removeprefix(PACKAGE))
        source = f"import runpy; runpy.run_module({current!r}, run_name='__main__', alter_sys=True)"
        return compile(source, fullname, "exec")


def _package_attribute(earlier: ModuleType, current: ModuleType, name: str) -> object:
    """Returns an attribute of an earlier package: one of its modules, or else a name of the current package."""
    if name.startswith("__"):
        return getattr(current, name)

    earlier_name = f"{earlier.__name__}.{name}"
    if find_spec(earlier_name):
        return import_module(earlier_name)

    value = getattr(current, name)
    if name in vars(current):  # otherwise it is an earlier name there too, and has just warned
        warn(earlier_name, public_name(f"{current.__name__}.{name}".removeprefix(PACKAGE)))
    return value


def _extend(module: ModuleType) -> None:
    """Gives a module that has run its earlier names, members and parameters."""
    name = module.__name__.removeprefix(PACKAGE)
    _add_earlier_names(module, name)
    if name in WITHOUT_ROWS:
        return

    from pytest_k8sha._compat.aliases import restore

    restore(module, name)
    if name == "core.registry":
        _systems().read_earlier_files(module)


def _add_earlier_names(module: ModuleType, name: str) -> None:
    """Gives a module a ``__getattr__``. Each step falls back on the function that the step before it has set."""
    if name.startswith("systems."):
        _systems().add_earlier_names(module, name)
    if "__path__" in vars(module):
        _add_earlier_submodules(module)
    if name not in WITHOUT_ROWS:
        from pytest_k8sha._compat.attributes import add_earlier_names

        add_earlier_names(module, name)


def _add_earlier_submodules(package: ModuleType) -> None:
    """Lets a program use an earlier module without importing it, as in ``pytest_k8sha.errors.ApiError``."""
    own_getattr = vars(package).get("__getattr__")

    def resolve(attribute: str) -> object:
        submodule = f"{package.__name__}.{attribute}".removeprefix(PACKAGE)
        if submodule in MODULES or submodule in PREFIXES:
            return import_module(PACKAGE + submodule)
        if own_getattr:
            return own_getattr(attribute)
        raise AttributeError(f"module {package.__name__!r} has no attribute {attribute!r}")

    vars(package)["__getattr__"] = resolve


def _systems() -> ModuleType:
    """Returns `pytest_k8sha._compat.systems`, which a run without systems does not import."""
    return import_module("pytest_k8sha._compat.systems")
