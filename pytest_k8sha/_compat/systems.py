"""Supports the systems of earlier releases, which have no ``provides``.

Such a system fills the point ``undo_handlers`` with the list ``UNDO_HANDLERS`` of its module ``undo_handlers.py``. The
built-in systems had such modules too, which programs can still import.
"""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

from pytest_k8sha._compat.deprecation import warn
from pytest_k8sha.core.errors import EnvironmentFailure

if TYPE_CHECKING:
    from types import ModuleType

POINTS = {
    "add_on_namespaces": "AddOn.namespaces",
    "address_ranges": "RangeSource",
    "admission_engines": "AdmissionEngine",
    "alert_sources": "FailoverTool.alert_sources",
    "autoscaler_generators": "WorkloadOperator.autoscaler_generator",
    "background_deletions": "AddOn.background_deletions",
    "certificate_issuers": "IngressSystem.certificate_issuers",
    "chaos_engines": "ManifestEngine",
    "chaos_linters": "ManifestLinter",
    "chaos_manifests": "ManifestEngine.manifest_format",
    "checks": "Check",
    "claim_sources": "StorageSystem.claim_sources",
    "config_formats": "LintSupport.config_formats",
    "container_killers": "ManifestEngine.container_killer",
    "database_engines": "DatabaseSystem.engines",
    "database_operators": "DatabaseSystem.operators",
    "datastore_backups": "StorageSystem.datastore_backups",
    "default_permissions": "AddOn.default_permissions",
    "deployment_tools": "DeploymentTool",
    "drift_rules": "AddOn.drift_rules",
    "dump_buckets": "StorageSystem.dump_buckets",
    "enforcement_settings": "AddOn.enforcement_settings",
    "exempting_annotations": "AddOn.exempting_annotations",
    "failover_mechanisms": "FailoverTool.mechanisms",
    "failover_remedies": "DatabaseSystem.remedies",
    "federation_engines": "FederationEngine",
    "file_kinds": "LintSupport.file_kinds",
    "flow_relays": "NetworkAddon.flow_relay",
    "graceful_shutdowns": "AddOn.graceful_shutdowns",
    "ignored_metadata": "AddOn.ignored_metadata",
    "ingress_controllers": "IngressSystem.controllers",
    "internal_imports": "AddOn.internal_imports",
    "ledger_stores": "StorageSystem.ledger_stores",
    "lint_rules": "LintRules",
    "managed_namespaces": "AddOn.managed_namespaces",
    "managed_services": "AddOn.managed_services",
    "manifest_autoscalers": "LintSupport.autoscalers",
    "metric_sources": "MetricSource",
    "namespace_managers": "NamespaceManager",
    "network_addons": "NetworkAddon",
    "network_components": "NetworkAddon.components",
    "node_autoscalers": "NodeAutoscaler",
    "node_bound_pods": "AddOn.node_bound_pods",
    "package_formats": "DeploymentTool.package_format",
    "partition_backends": "ManifestEngine.partition_backend",
    "passive_resources": "LintSupport.passive_resources",
    "postgres_families": "DatabaseSystem.families",
    "providers": "Provider",
    "public_bindings": "AddOn.public_bindings",
    "readiness_rules": "AddOn.readiness_rules",
    "record_stores": "StorageSystem.record_stores",
    "release_kinds": "LintSupport.release_kinds",
    "resource_fields": "LintSupport.resource_fields",
    "restore_plan_sections": "StorageSystem.plan_sections",
    "restore_plan_validators": "StorageSystem.plan_validators",
    "route_apis": "IngressSystem.route_apis",
    "route_host_checks": "IngressSystem.host_checks",
    "route_linters": "LintSupport.route_linters",
    "service_meshes": "ServiceMesh",
    "sidecar_injectors": "AddOn.sidecar_injectors",
    "singleton_programs": "AddOn.singleton_programs",
    "subcommands": "FailoverTool.subcommands",
    "switchover_kinds": "DatabaseSystem.switchover_kinds",
    "template_hash_labels": "AddOn.template_hash_labels",
    "tenancy_models": "TenancyModel",
    "text_formats": "LintSupport.text_formats",
    "tls_host_finders": "IngressSystem.tls_hosts",
    "undo_handlers": "UndoHandler",
    "virtual_addresses": "AddOn.virtual_addresses",
    "workflow_engines": "FailoverTool.workflow_engines",
    "workload_kinds": "WorkloadOperator.workload_kinds",
    "workload_operators": "WorkloadOperator",
    "workload_scalers": "WorkloadOperator.scaler",
}
"""The earlier name of each extension point, and the current point or ``POINT.attribute`` that has its items."""


def read_earlier_files(registry: ModuleType) -> None:
    """Makes the extension points of `pytest_k8sha.core.registry` also read the modules that are named after them."""
    declared_by = registry.ExtensionPoint.provided_by

    def provided_by(point: Any, system: Any) -> list[Any]:
        if point.name in POINTS:
            point = registry.ExtensionPoint(POINTS[point.name])

        is_third_party_point = point.name.partition(".")[0] not in registry.TYPE_NAMES
        if is_third_party_point:
            return _items_in_file(system, point.name)

        declared: list[Any] = declared_by(point, system)
        if system.built_in:
            return declared
        return _items_of_third_party(system, point.name, declared)

    registry.ExtensionPoint.provided_by = provided_by


def _items_of_third_party(system: Any, point: str, declared: list[Any]) -> list[Any]:
    """Returns the items in the system's modules if it has no ``provides``, and otherwise those that it declares."""
    names = [name for name, current in POINTS.items() if current == point]
    if not system.provides:
        items = []
        for name in names:
            items += _items_in_file(system, name)
        return items

    # A half-converted system would silently lose its checks or its undo handlers.
    for name in names:
        if _is_undeclared(system, name, declared):
            raise EnvironmentFailure(
                f"the system {system.name} does not declare the items of its module {name}.py",
                value=f"{system.package}.{name}",
                remedy=f"add them to `provides` as {point}, or rename the module",
            )
    return declared


def _items_in_file(system: Any, name: str) -> list[Any]:
    """Returns the list ``NAME`` of the system's module ``name.py``; an empty one if there is no such module."""
    module = f"{system.package}.{name}"
    try:
        if not find_spec(module):
            return []
        return list(getattr(import_module(module), name.upper()))
    except Exception as error:  # importing another package can raise anything
        raise EnvironmentFailure(
            f"cannot load {name.upper()} of the system {system.name}: {error}",
            value=module,
            remedy="upgrade or uninstall the package that provides it",
        ) from error


def _is_undeclared(system: Any, name: str, declared: list[Any]) -> bool:
    """Returns whether a system with ``provides`` has a module whose items only an earlier release would find."""
    if not find_spec(f"{system.package}.{name}"):
        return False
    if not declared:
        return True

    listed = getattr(import_module(f"{system.package}.{name}"), name.upper(), ())
    return any(item not in declared for item in listed)


def is_removed_module(name: str) -> bool:
    """Returns whether ``systems.SYSTEM.POINT``, for which there is no source, is a point that the system fills."""
    return _point_of(name) in POINTS and bool(_items(name))


def add_earlier_names(module: ModuleType, name: str) -> None:
    """Gives the module ``systems.SYSTEM.POINT`` its list ``POINT``, and the constants that moved to its package."""
    if _point_of(name) not in POINTS:
        return

    def resolve(attribute: str) -> object:
        package = import_module(module.__name__.rpartition(".")[0])
        earlier = f"{module.__name__}.{attribute}"
        if attribute == _point_of(name).upper():
            warn(earlier, f"{package.__name__}.SYSTEM.provides")
            return _items(name)
        if attribute.isupper() and hasattr(package, attribute):
            warn(earlier, f"{package.__name__}.{attribute}")
            return getattr(package, attribute)

        raise AttributeError(f"module {module.__name__!r} has no attribute {attribute!r}")

    vars(module).setdefault("__getattr__", resolve)


def _point_of(name: str) -> str:
    """Returns ``POINT`` for the module ``systems.SYSTEM.POINT``; empty for any other module."""
    parts = name.split(".")
    return parts[-1] if parts[:-2] == ["systems"] else ""


def _items(name: str) -> list[Any]:
    """Returns what the system of the module ``systems.SYSTEM.POINT`` provides for that point."""
    package = import_module(f"pytest_k8sha.{name.rpartition('.')[0]}")
    registry = import_module("pytest_k8sha.core.registry")
    point = registry.ExtensionPoint(_point_of(name))
    return list(point.provided_by(package.SYSTEM))
