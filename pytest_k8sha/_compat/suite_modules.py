"""Keeps the imports of renamed tests and moved files of the top-level ``suites/`` working.

pytest loads these files with its own loader, so `finder` cannot extend them. The package calls `install` instead.
The earlier names are not in a module's ``__dict__``, so pytest collects no check twice.
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

from pytest_k8sha._compat.deprecation import warn
from pytest_k8sha.core.renamed_tests import moved_files, renamed_in


def install(package: str) -> None:
    """Applies the renames to the package of the suites, whose name differs between a checkout and a wheel."""
    sys.modules[package].__class__ = _SuitePackage
    if _MOVED_FILES not in sys.meta_path:
        sys.meta_path.append(_MOVED_FILES)  # last, so it only sees imports that would fail


class _SuitePackage(ModuleType):
    """Extends each of its modules when the import system binds it to the package."""

    def __setattr__(self, name: str, value: object) -> None:
        super().__setattr__(name, value)
        if not isinstance(value, ModuleType) or value.__name__ != f"{self.__name__}.{name}":
            return

        is_package = "__path__" in vars(value)
        value.__class__ = _SuitePackage if is_package else _SuiteFile


class _SuiteFile(ModuleType):
    """Resolves the earlier names of its tests."""

    def __getattr__(self, name: str) -> object:
        renamed = renamed_in(_file_of(self.__name__)) if name.startswith("test_") else {}
        if name not in renamed:
            raise AttributeError(f"module {self.__name__!r} has no attribute {name!r}")

        warn(f"{self.__name__}.{name}", f"{self.__name__}.{renamed[name]}")
        return getattr(self, renamed[name])


class _MovedFiles:
    """Finds and loads a test file by its earlier module name."""

    def find_spec(self, fullname: str, *_: object, **_options: object) -> ModuleSpec | None:
        package = sys.modules.get(fullname.rpartition(".")[0])
        if isinstance(package, _SuitePackage) and _file_of(fullname) in moved_files():
            return ModuleSpec(fullname, self)  # type: ignore[arg-type]
        return None

    def create_module(self, _spec: ModuleSpec) -> None:
        """Uses an ordinary module."""

    def exec_module(self, module: ModuleType) -> None:
        """Copies the definitions of the current file, with the tests under their earlier names."""
        file = moved_files()[_file_of(module.__name__)]
        suites = module.__name__.rsplit(".", 2)[0]
        current = import_module(f"{suites}.{file.removesuffix('.py').replace('/', '.')}")
        warn(module.__name__, current.__name__)

        earlier_names = {name: earlier for earlier, name in renamed_in(file).items()}
        for name, value in vars(current).items():
            if name == "__file__" or not name.startswith("__"):
                setattr(module, earlier_names.get(name, name), value)


_MOVED_FILES = _MovedFiles()


def _file_of(module: str) -> str:
    """Returns the path of a module, relative to ``suites/``."""
    return module.rpartition("suites.")[2].replace(".", "/") + ".py"
