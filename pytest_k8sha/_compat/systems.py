"""Supports the systems of earlier releases, which have no ``provides``.

Such a system fills the point ``undo_handlers`` with the list ``UNDO_HANDLERS`` of its module ``undo_handlers.py``.
"""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from types import ModuleType

POINTS = {
    "add_on_namespaces": "AddOnNamespace",
    "address_ranges": "RangeSource",
    "admission_engines": "AdmissionEngine",
    "alert_sources": "AlertSource",
    "autoscaler_generators": "AutoscalerGenerator",
    "background_deletions": "BackgroundDeletion",
    "certificate_issuers": "CertificateIssuer",
    "chaos_engines": "ManifestEngine",
    "chaos_linters": "ManifestLinter",
    "chaos_manifests": "ManifestFormat",
    "checks": "Check",
    "claim_sources": "ClaimSource",
    "config_formats": "ConfigFormat",
    "container_killers": "ContainerKiller",
    "database_engines": "Engine",
    "database_operators": "DatabaseOperator",
    "datastore_backups": "DatastoreBackup",
    "default_permissions": "DefaultPermissions",
    "deployment_tools": "DeploymentTool",
    "drift_rules": "DriftRule",
    "dump_buckets": "DumpBucket",
    "enforcement_settings": "EnforcementSetting",
    "exempting_annotations": "ExemptingAnnotation",
    "failover_mechanisms": "MechanismKind",
    "failover_remedies": "FailoverRemedies",
    "federation_engines": "FederationEngine",
    "file_kinds": "FileKind",
    "flow_relays": "FlowRelay",
    "graceful_shutdowns": "GracefulShutdown",
    "ignored_metadata": "IgnoredMetadata",
    "ingress_controllers": "IngressController",
    "internal_imports": "InternalImport",
    "ledger_stores": "LedgerStore",
    "lint_rules": "LintRules",
    "managed_namespaces": "ManagedNamespace",
    "managed_services": "ManagedService",
    "manifest_autoscalers": "ManifestAutoscaler",
    "metric_sources": "MetricSource",
    "namespace_managers": "NamespaceManager",
    "network_addons": "NetworkAddon",
    "network_components": "NetworkComponent",
    "node_autoscalers": "NodeAutoscaler",
    "node_bound_pods": "NodeBoundPods",
    "package_formats": "PackageFormat",
    "partition_backends": "PartitionBackend",
    "passive_resources": "PassiveResources",
    "postgres_families": "PostgresFamily",
    "providers": "Provider",
    "public_bindings": "PublicBindings",
    "readiness_rules": "ReadinessRule",
    "record_stores": "RecordStore",
    "release_kinds": "ReleaseKind",
    "resource_fields": "ResourceFields",
    "restore_plan_sections": "RestorePlanSection",
    "restore_plan_validators": "RestorePlanValidator",
    "route_apis": "RouteAPI",
    "route_host_checks": "RouteHostCheck",
    "route_linters": "RouteLinter",
    "service_meshes": "ServiceMesh",
    "sidecar_injectors": "SidecarInjector",
    "singleton_programs": "SingletonProgram",
    "subcommands": "Subcommand",
    "switchover_kinds": "SwitchoverKind",
    "template_hash_labels": "TemplateHashLabel",
    "tenancy_models": "TenancyModel",
    "text_formats": "TextFormat",
    "tls_host_finders": "TlsHostFinder",
    "undo_handlers": "UndoHandler",
    "virtual_addresses": "VirtualAddressSystem",
    "workflow_engines": "WorkflowEngine",
    "workload_kinds": "WorkloadKind",
    "workload_operators": "WorkloadOperator",
    "workload_scalers": "WorkloadScaler",
}
"""The earlier name of each extension point, and the current point or ``POINT.attribute`` that has its items."""


def read_earlier_files(registry: ModuleType) -> None:
    """Makes the extension points of `pytest_k8sha.core.registry` also read the modules that are named after them."""
    declared = registry.ExtensionPoint.provided_by

    def from_file(system: Any, name: str) -> list[Any]:
        module = f"{system.package}.{name}"
        try:
            return list(getattr(import_module(module), name.upper())) if find_spec(module) else []
        except Exception as error:
            raise registry.EnvironmentFailure(
                f"cannot load {name.upper()} of the system {system.name}: {error}",
                value=module,
                remedy="upgrade or uninstall the package that provides it",
            ) from error

    def provided_by(point: Any, system: Any) -> list[Any]:
        if point.name in POINTS:
            point = registry.ExtensionPoint(POINTS[point.name])
        if point.name.partition(".")[0] not in registry.TYPE_NAMES:  # a point that a third party defines
            return from_file(system, point.name)
        items: list[Any] = declared(point, system)
        if system.built_in:
            return items
        names = [name for name, current in POINTS.items() if current == point.name]
        if not system.provides:
            return [item for name in names for item in from_file(system, name)]
        for name in names:
            if _is_undeclared(system, name, items):
                raise registry.EnvironmentFailure(
                    f"the system {system.name} does not declare the items of its module {name}.py",
                    value=f"{system.package}.{name}",
                    remedy=f"add them to `provides` as {point.name}, or rename the module",
                )
        return items

    registry.ExtensionPoint.provided_by = provided_by


def _is_undeclared(system: Any, name: str, declared: list[Any]) -> bool:
    """Returns whether a system with ``provides`` has a module whose items only an earlier release would find."""
    if not find_spec(f"{system.package}.{name}"):
        return False
    if not declared:
        return True
    listed = getattr(import_module(f"{system.package}.{name}"), name.upper(), ())
    return any(item not in declared for item in listed)
