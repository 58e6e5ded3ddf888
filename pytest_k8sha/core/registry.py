"""The registry of outside systems. Each is a package that the entry point ``k8sha.systems`` names.

A `System` provides items, and the code that uses them reads an `ExtensionPoint`. A bundled system keeps most of its
items in the modules of `USUAL_MODULES`, which it need not declare.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache
from importlib import import_module
from pathlib import Path
from types import FunctionType
from typing import TYPE_CHECKING, Any, Literal, Protocol, get_args, get_origin

from pytest_k8sha.core.errors import EnvironmentFailure, UsageError

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

ENTRY_POINT = "k8sha.systems"
BUILT_IN = "pytest_k8sha.systems."

TypeName = Literal[
    "AddOn",
    "AdmissionEngine",
    "Check",
    "DatabaseSystem",
    "DeploymentTool",
    "FailoverTool",
    "FederationEngine",
    "IngressSystem",
    "LintRules",
    "LintSupport",
    "ManifestEngine",
    "ManifestLinter",
    "MetricSource",
    "NamespaceManager",
    "NetworkAddon",
    "NodeAutoscaler",
    "Provider",
    "RangeSource",
    "ServiceMesh",
    "StorageSystem",
    "TenancyModel",
    "UndoHandler",
    "WorkloadOperator",
]
"""The types that a system can provide. Each has one `ExtensionPoint`, next to the code that uses it."""

TYPE_NAMES = frozenset(get_args(TypeName))

USUAL_MODULES = {
    "AdmissionEngine": ".admission_engines:ADMISSION_ENGINES",
    "Check": ".checks:CHECKS",
    "DeploymentTool": ".deployment_tools:DEPLOYMENT_TOOLS",
    "FederationEngine": ".federation_engines:FEDERATION_ENGINES",
    "LintRules": ".lint_rules:LINT_RULES",
    "MetricSource": ".metric_sources:METRIC_SOURCES",
    "NamespaceManager": ".namespace_managers:NAMESPACE_MANAGERS",
    "NetworkAddon": ".network_addons:NETWORK_ADDONS",
    "NodeAutoscaler": ".node_autoscalers:NODE_AUTOSCALERS",
    "RangeSource": ".address_ranges:ADDRESS_RANGES",
    "ServiceMesh": ".service_meshes:SERVICE_MESHES",
    "TenancyModel": ".tenancy_models:TENANCY_MODELS",
    "UndoHandler": ".undo_handlers:UNDO_HANDLERS",
    "WorkloadOperator": ".workload_operators:WORKLOAD_OPERATORS",
    "AddOn.node_bound_pods": ".node_bound_pods:NODE_BOUND_PODS",
    "AddOn.object_managers": ".object_managers:OBJECT_MANAGERS",
    "AddOn.rebuild_support": ".rebuild:REBUILD_SUPPORT",
    "AddOn.usage_support": ".usage_support:USAGE_SUPPORT",
    "DatabaseSystem.families": ".postgres_families:POSTGRES_FAMILIES",
    "DatabaseSystem.replica_readers": ".replicas:REPLICA_READERS",
    "IngressSystem.controllers": ".ingress_controllers:INGRESS_CONTROLLERS",
    "LintSupport.config_formats": ".config_formats:CONFIG_FORMATS",
    "LintSupport.text_formats": ".text_formats:TEXT_FORMATS",
    "StorageSystem.backup_tools": ".backup_tools:BACKUP_TOOLS",
}
"""By extension point, where a bundled system has its items. The module is imported when the point is first read."""

_MUST_DECLARE = ("Check", "LintRules", "UndoHandler")
"""The types whose usual module is an error in a third-party system that does not declare it."""


@dataclass(frozen=True)
class ReadRule:
    """The resources of one API group that the checks of some suites get, list and watch. ``*`` means all of them.

    For example::

        System("Cache", __name__, reads=[ReadRule("cache.example.com", ["caches"], ["availability"])])
    """

    api_group: str
    resources: Sequence[str]
    suites: Sequence[str]


@dataclass(frozen=True)
class Lazy:
    """Declares an item, or a list of items, whose module is imported only when it is needed.

    ``type_name`` is the type of the items, or its name, which needs no import. ``target`` is ``MODULE:NAME``, where a
    leading dot stands for the system's package.

    For example::

        checks = Lazy("Check", ".checks:CHECKS")
        add_on = AddOn(readiness_rules=Lazy.part(".readiness:READINESS_RULES"))
        SYSTEM = System("Cache", __name__, provides=[checks, add_on])
    """

    type_name: TypeName | type
    target: str

    @classmethod
    def part(cls, target: str) -> Lazy:
        """Declares the value of a field, such as one of `AddOn`. The field determines the type."""
        return cls(object, target)

    def load(self, system: System) -> list[Any]:
        """Imports the items. Raises `EnvironmentFailure` if that fails."""
        module, _, name = self.target.partition(":")
        try:
            value = getattr(import_module(module, system.package), name)
        except Exception as error:  # importing another package can raise anything
            raise EnvironmentFailure(
                f"cannot load {name or module} of the system {system.name}: {error}",
                value=system.package + self.target if module.startswith(".") else self.target,
                remedy="upgrade or uninstall the package that provides it",
            ) from error

        if not isinstance(value, list | tuple):
            return [value]
        return list(value)


@dataclass(frozen=True, eq=False)
class System:
    """An outside system, such as a database operator or a service mesh.

    ``package`` is the ``__name__`` of its package. ``provides`` lists what it adds, as values or as `Lazy`
    declarations; the type of each says where it is used. ``reads`` goes into the ClusterRole that ``k8sha rbac``
    prints. ``namespaces`` are those of an add-on that the cluster depends on: faults and workload checks leave them out
    unless the user names them.

    Write it in the package's ``__init__.py``, and name it in the entry point ``k8sha.systems``::

        SYSTEM = System(
            "Cache",
            __name__,
            reads=[ReadRule("cache.example.com", ["caches"], ["availability"])],
            provides=[AddOn(namespaces=["cache-operator"]), Lazy("Check", ".checks:CHECKS")],
        )
    """

    name: str
    package: str
    reads: Sequence[ReadRule] = field(default=(), kw_only=True)
    namespaces: Sequence[str] = field(default=(), kw_only=True)
    provides: Sequence[object] = field(default=(), kw_only=True)

    def __post_init__(self) -> None:
        for name in map(_type_name, self.provides):
            if name not in TYPE_NAMES:
                raise UsageError(
                    f"the system {self.name} provides an unknown type",
                    value=name,
                    allowed=sorted(TYPE_NAMES),
                )

    @property
    def built_in(self) -> bool:
        """Whether the system is part of pytest-k8sha."""
        return self.package.startswith(BUILT_IN)

    @property
    def fixtures(self) -> Path:
        """The folder with the system's ``crd.yaml``, ``good.yaml`` and ``mutants/``. It need not exist."""
        return Path(import_module(self.package).__path__[0], "fixtures")


@cache
def _entry_points() -> list[EntryPoint]:
    from importlib.metadata import entry_points

    return list(entry_points(group=ENTRY_POINT))


def use_only(target: str) -> None:
    """Takes the systems from ``MODULE:NAME`` instead of the installed packages. Call it before anything reads them."""
    from importlib.metadata import EntryPoint

    _entry_points()[:] = [EntryPoint("chosen", target, ENTRY_POINT)]


def has_third_party_systems() -> bool:
    """Whether a package other than pytest-k8sha provides systems. Imports no system."""
    return any(point.module != BUILT_IN.rstrip(".") for point in _entry_points())


@cache
def systems() -> tuple[System, ...]:
    """All installed systems, sorted by package. An entry point names one `System`, or a sequence of them.

    Raises `EnvironmentFailure` if one cannot be loaded: a run without it would silently omit its checks.
    """
    installed: dict[str, System] = {}
    for point in _entry_points():
        try:
            value = point.load()
            for system in [value] if isinstance(value, System) else value:
                installed[system.package] = system
        except Exception as error:  # importing another package can raise anything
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
class ExtensionPoint[T]:
    """The items of one type that the installed systems provide. Lazy items are imported when the point is first read.

    ``name`` is one of `TypeName`. With ``TYPE.field``, it is a view of that field of the point's items, whose value is
    None, one item, or a list or tuple of items. Each item must be an ``item_type``: a class, a protocol, or
    ``type[...]`` of either.
    """

    name: str
    item_type: Any = object

    def __iter__(self) -> Iterator[T]:
        return (item for _, item in self.items())

    def items(self) -> Sequence[tuple[System, T]]:
        """Each item with the system that provides it. Raises like `provided_by`."""
        return _load(self)

    def part(self, attribute: str) -> ExtensionPoint[Any]:
        """A view of a field of the items."""
        return ExtensionPoint(f"{self.name}.{attribute}")

    def merged_with(self, extra: Iterable[T]) -> list[T]:
        """The items, then ``extra``. A user's item replaces that of a built-in system with the same ``name``, so that
        a release that adds a system does not break the user's own support for it."""
        built_in = [item for system, item in self.items() if system.built_in]
        custom = [item for system, item in self.items() if not system.built_in]
        custom += extra

        custom_names = {getattr(item, "name", "") for item in custom}
        kept = [item for item in built_in if getattr(item, "name", "") not in custom_names]
        return kept + custom

    def of(self, selected: Iterable[System]) -> list[T]:
        """The items of some systems. The modules of the others are not imported."""
        return [item for system in selected for item in self.provided_by(system)]

    def provided_by(self, system: System) -> list[T]:
        """The items of one system. Raises `EnvironmentFailure` if one cannot be loaded, or has another type."""
        type_name, _, attribute = self.name.partition(".")
        entries = [entry for entry in system.provides if _type_name(entry) == type_name]
        items = _resolve(system, [*_undeclared(system, type_name, entries), *entries])

        if attribute:
            parts = _undeclared(system, self.name, ())
            for item in items:
                if not hasattr(item, attribute):
                    raise self._wrong_type(system, item)
                parts += _as_list(getattr(item, attribute))
            items = _resolve(system, parts)

        for item in items:
            if not _conforms(item, self.item_type):
                raise self._wrong_type(system, item)
        return items

    def _wrong_type(self, system: System, item: object) -> EnvironmentFailure:
        return EnvironmentFailure(
            f"the system {system.name} provides an item of the wrong type as {self.name}",
            value=getattr(item, "__name__", type(item).__name__),
            remedy=f"correct `provides` in {system.package}, or upgrade or uninstall that package",
        )


def _undeclared(system: System, point: str, declared: Sequence[object]) -> list[Lazy]:
    """Returns the usual module of a point, if a bundled system has it.

    Raises `EnvironmentFailure` if a third-party system has forgotten to declare one, which a run would silently omit.
    """
    target = USUAL_MODULES.get(point)
    if not target:
        return []

    module = target.removeprefix(".").partition(":")[0]
    if f"{module}.py" not in _files_of(system):
        return []
    if system.built_in:
        return [Lazy.part(target)]

    if point in _MUST_DECLARE and not declared:
        raise EnvironmentFailure(
            f"the system {system.name} does not declare the items of its module {module}.py",
            value=f"{system.package}.{module}",
            remedy=f"add them to `provides` as {point}, or rename the module",
        )
    return []


@cache
def _files_of(system: System) -> set[str]:
    """Returns the names in the folder of a system's package."""
    # pytester restores sys.modules, so a package that was imported may be missing from it.
    package = import_module(system.package) if system.built_in else sys.modules.get(system.package)
    folders = getattr(package, "__path__", ())
    return {name for folder in folders for name in os.listdir(folder)}  # noqa: PTH208 - faster


@cache
def _load(point: ExtensionPoint[Any]) -> Sequence[tuple[System, Any]]:
    return tuple((system, item) for system in systems() for item in point.provided_by(system))


def _type_name(entry: object) -> str:
    """Returns the name of the type that selects the extension point for an entry of `System.provides`."""
    if isinstance(entry, Lazy):
        if isinstance(entry.type_name, str):
            return entry.type_name
        return _type_name(entry.type_name)
    if isinstance(entry, FunctionType):
        return "Check"

    bases = entry.__mro__ if isinstance(entry, type) else type(entry).__mro__
    return next((base.__name__ for base in bases if base.__name__ in TYPE_NAMES), bases[0].__name__)


def _as_list(value: object) -> list[Any]:
    if isinstance(value, list | tuple):
        return list(value)
    return [] if value is None else [value]


def _resolve(system: System, entries: Iterable[object]) -> list[Any]:
    """Returns the entries, with the items of each `Lazy` in its place."""
    items = []
    for entry in entries:
        if isinstance(entry, Lazy):
            items += entry.load(system)
        else:
            items.append(entry)
    return items


def _conforms(item: object, expected: Any) -> bool:
    """Returns whether an item is an instance of a class or protocol or, for ``type[...]``, a subclass of it."""
    wants_class = get_origin(expected) is type
    if wants_class:
        [expected] = get_args(expected)

    if Protocol in expected.__bases__:
        if wants_class != isinstance(item, type):
            return False
        members = [member for member in vars(expected) if not member.startswith("_")]
        return all(hasattr(item, member) for member in members)

    actual = item if wants_class else type(item)
    if not isinstance(actual, type):
        return False

    # Also by name: pytester restores sys.modules, after which a module that is imported again has new classes.
    return issubclass(actual, expected) or repr(expected) in map(repr, actual.__mro__)
