"""The registry of outside systems. Each is a package that the entry point ``k8sha.systems`` names."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from pytest_k8sha.core.errors import EnvironmentFailure

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

ENTRY_POINT = "k8sha.systems"
BUILT_IN = "pytest_k8sha.systems."

T = TypeVar("T")


@dataclass(frozen=True)
class ReadRule:
    """The resources of one API group that the checks of some suites get, list and watch. ``*`` means all of them."""

    api_group: str
    resources: Sequence[str]
    suites: Sequence[str]


@dataclass(frozen=True, eq=False)
class System:
    """An outside system, such as a database operator or a service mesh.

    ``package`` is the ``__name__`` of its package, whose modules fill the extension points. ``reads`` goes into the
    ClusterRole that ``k8sha rbac`` prints. ``namespaces`` are those of an add-on that the cluster depends on: faults
    and workload checks leave them out unless the user names them.
    """

    name: str
    package: str
    reads: Sequence[ReadRule] = field(default=(), kw_only=True)
    namespaces: Sequence[str] = field(default=(), kw_only=True)

    @property
    def built_in(self) -> bool:
        """Whether the system is part of pytest-k8sha."""
        return self.package.startswith(BUILT_IN)

    @property
    def fixtures(self) -> Path:
        """The folder with the system's ``crd.yaml``, ``good.yaml`` and ``mutants/``. It need not exist."""
        return Path(import_module(self.package).__path__[0], "fixtures")


@cache
def systems() -> tuple[System, ...]:
    """All installed systems, sorted by package. An entry point names one `System`, or a sequence of them.

    Raises `EnvironmentFailure` if one cannot be loaded: a run without it would silently omit its checks.
    """
    from importlib.metadata import entry_points

    installed: dict[str, System] = {}
    for point in entry_points(group=ENTRY_POINT):
        try:
            value = point.load()
            for system in [value] if isinstance(value, System) else value:
                installed[system.package] = system
        except Exception as error:
            raise EnvironmentFailure(
                f"the entry point {point.name} of {ENTRY_POINT} does not load a System: {error}",
                value=point.value,
                remedy="upgrade or uninstall the package that provides it",
            ) from error
    if not any(system.built_in for system in installed.values()):
        raise EnvironmentFailure(
            f"the built-in systems are missing from the entry point {ENTRY_POINT}",
            remedy="reinstall pytest-k8sha from its source folder or wheel",
        )
    return tuple(installed[package] for package in sorted(installed))


@dataclass(frozen=True)
class ExtensionPoint(Generic[T]):
    """A list that systems add to. For the point ``undo_handlers``, a system has the module ``undo_handlers.py`` with
    the list ``UNDO_HANDLERS``. These modules are imported when the point is first read."""

    name: str

    def __iter__(self) -> Iterator[T]:
        return (item for _, item in self.items())

    def items(self) -> Sequence[tuple[System, T]]:
        """Each item with the system that provides it. Raises `EnvironmentFailure` if a module cannot be loaded."""
        return _load(self.name)

    def merged_with(self, extra: Iterable[T]) -> list[T]:
        """The items, then ``extra``. A user's item replaces that of a built-in system with the same ``name``, so that
        a release that adds a system does not break the user's own support for it."""
        custom = [*(item for system, item in self.items() if not system.built_in), *extra]
        names = {getattr(item, "name", "") for item in custom}
        built_in = [item for system, item in self.items() if system.built_in]
        return [item for item in built_in if getattr(item, "name", "") not in names] + custom

    def of(self, selected: Iterable[System]) -> list[T]:
        """The items of some systems. The modules of the others are not imported."""
        return [item for _, item in _import(self.name, selected)]


@cache
def _load(point: str) -> Sequence[tuple[System, Any]]:
    return _import(point, systems())


def _import(point: str, selected: Iterable[System]) -> Sequence[tuple[System, Any]]:
    items: list[tuple[System, Any]] = []
    for system in selected:
        module = f"{system.package}.{point}"
        try:
            if find_spec(module):
                items += [(system, item) for item in getattr(import_module(module), point.upper())]
        except Exception as error:
            raise EnvironmentFailure(
                f"cannot load {point.upper()} of the system {system.name}: {error}",
                value=module,
                remedy="upgrade or uninstall the package that provides it",
            ) from error
    return tuple(items)
