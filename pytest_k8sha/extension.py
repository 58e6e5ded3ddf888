"""The public API for the package of an outside system. See docs/writing-systems.md.

Names are imported on first use, so that declaring a system imports no Kubernetes client.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha import _exports, _import_export
from pytest_k8sha.core.registry import Lazy as Lazy
from pytest_k8sha.core.registry import ReadRule as ReadRule
from pytest_k8sha.core.registry import System as System

# `X as X` exports a name. The other names are only for annotations.
if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster as Cluster
    from pytest_k8sha.checks.availability.networking.ingress_certificates import (
        CertificateIssuer,
    )
    from pytest_k8sha.checks.restore.databases.dump_restore import DumpRestore as DumpRestore
    from pytest_k8sha.checks.restore.databases.restorable import (
        RestorableDatabase as RestorableDatabase,
    )
    from pytest_k8sha.checks.restore.rebuild.support import RebuildSupport
    from pytest_k8sha.clusters.cleanup.undo import UndoHandler as UndoHandler
    from pytest_k8sha.clusters.cleanup.undo import begin, end
    from pytest_k8sha.clusters.cluster import ConnectedCluster as ConnectedCluster
    from pytest_k8sha.clusters.kube.changes import DeploymentTool as DeploymentTool
    from pytest_k8sha.clusters.kube.changes import PackageFormat as PackageFormat
    from pytest_k8sha.clusters.kube.discovery import Kind as Kind
    from pytest_k8sha.clusters.providers.base import Provider as Provider
    from pytest_k8sha.clusters.spec import TenantSpec as TenantSpec
    from pytest_k8sha.clusters.usage.support import UsageSupport
    from pytest_k8sha.core.add_ons import DriftRule as DriftRule
    from pytest_k8sha.core.add_ons import ExemptingAnnotation as ExemptingAnnotation
    from pytest_k8sha.core.add_ons import GracefulShutdown as GracefulShutdown
    from pytest_k8sha.core.add_ons import IgnoredMetadata as IgnoredMetadata
    from pytest_k8sha.core.add_ons import ManagedService as ManagedService
    from pytest_k8sha.core.add_ons import ObjectManager as ObjectManager
    from pytest_k8sha.core.add_ons import PublicBindings as PublicBindings
    from pytest_k8sha.core.add_ons import ReadinessRule as ReadinessRule
    from pytest_k8sha.core.add_ons import SidecarInjector as SidecarInjector
    from pytest_k8sha.core.add_ons import SingletonProgram as SingletonProgram
    from pytest_k8sha.core.add_ons import VirtualAddressSystem as VirtualAddressSystem
    from pytest_k8sha.core.catalogue.declaration import Cause as Cause
    from pytest_k8sha.core.catalogue.declaration import check as check
    from pytest_k8sha.core.errors import ApiError as ApiError
    from pytest_k8sha.core.errors import EnvironmentFailure as EnvironmentFailure
    from pytest_k8sha.core.errors import FileProblems as FileProblems
    from pytest_k8sha.core.errors import Inconclusive as Inconclusive
    from pytest_k8sha.core.errors import K8shaError as K8shaError
    from pytest_k8sha.core.errors import NotEvaluated as NotEvaluated
    from pytest_k8sha.core.errors import RequestError as RequestError
    from pytest_k8sha.core.errors import UsageError as UsageError
    from pytest_k8sha.core.errors import WaitTimeout as WaitTimeout
    from pytest_k8sha.core.finding import Finding as Finding
    from pytest_k8sha.core.finding import RootCause as RootCause
    from pytest_k8sha.core.fix import Fix as Fix
    from pytest_k8sha.core.kubernetes.conditions import condition as condition
    from pytest_k8sha.core.kubernetes.conditions import is_ready as is_ready
    from pytest_k8sha.core.kubernetes.objects import Object as Object
    from pytest_k8sha.core.kubernetes.objects import annotations_of as annotations_of
    from pytest_k8sha.core.kubernetes.objects import is_being_deleted as is_being_deleted
    from pytest_k8sha.core.kubernetes.objects import labels_of as labels_of
    from pytest_k8sha.core.kubernetes.objects import name_of as name_of
    from pytest_k8sha.core.kubernetes.objects import value_at as value_at
    from pytest_k8sha.core.kubernetes.owners import owner_of as owner_of
    from pytest_k8sha.core.kubernetes.selectors import selects as selects
    from pytest_k8sha.core.model import Impact as Impact
    from pytest_k8sha.core.model import ObjectRef as ObjectRef
    from pytest_k8sha.core.model import nonce as nonce
    from pytest_k8sha.core.safety.free_text import redact_text as redact_text
    from pytest_k8sha.core.verdicts.judge import Judge as Judge
    from pytest_k8sha.core.wait import eventually as eventually
    from pytest_k8sha.experiments.backups.plan import RestorePlanSection
    from pytest_k8sha.experiments.databases.database import Connection as Connection
    from pytest_k8sha.experiments.databases.engine import Endpoint as Endpoint
    from pytest_k8sha.experiments.databases.engine import Engine as Engine
    from pytest_k8sha.experiments.databases.engine import Replication as Replication
    from pytest_k8sha.experiments.databases.engine import Server as Server
    from pytest_k8sha.experiments.databases.engine import Session as Session
    from pytest_k8sha.experiments.databases.engine import Status as Status
    from pytest_k8sha.experiments.databases.operators import Database as Database
    from pytest_k8sha.experiments.databases.operators import DatabaseOperator as DatabaseOperator
    from pytest_k8sha.experiments.failover.plan import MechanismKind as MechanismKind
    from pytest_k8sha.experiments.failover.scenarios.alert_watch import AlertSource as AlertSource
    from pytest_k8sha.experiments.failover.scenarios.alert_watch import AlertWatcher as AlertWatcher
    from pytest_k8sha.experiments.failover.workflow_engines import WorkflowEngine as WorkflowEngine
    from pytest_k8sha.experiments.failover.workflow_engines import WorkflowStatus as WorkflowStatus
    from pytest_k8sha.experiments.faults.engine import ChaosEngine as ChaosEngine
    from pytest_k8sha.experiments.faults.engine import ContainerKiller as ContainerKiller
    from pytest_k8sha.experiments.faults.engine import ManifestEngine as ManifestEngine
    from pytest_k8sha.experiments.faults.engine import PartitionBackend as PartitionBackend
    from pytest_k8sha.experiments.faults.faults import node_fault as node_fault
    from pytest_k8sha.experiments.faults.faults import pod_fault as pod_fault
    from pytest_k8sha.experiments.faults.spec import ManifestFormat as ManifestFormat
    from pytest_k8sha.experiments.federation.engines import FederationEngine as FederationEngine
    from pytest_k8sha.experiments.federation.hub import HubEngine as HubEngine
    from pytest_k8sha.experiments.measurement import Measurement as Measurement
    from pytest_k8sha.experiments.meshes.mesh import ClusterFailover as ClusterFailover
    from pytest_k8sha.experiments.meshes.mesh import Enrollment as Enrollment
    from pytest_k8sha.experiments.meshes.mesh import MeshService as MeshService
    from pytest_k8sha.experiments.meshes.mesh import ServiceMesh as ServiceMesh
    from pytest_k8sha.experiments.probes.metric_sources import MetricsClient as MetricsClient
    from pytest_k8sha.experiments.probes.metric_sources import MetricSource as MetricSource
    from pytest_k8sha.experiments.writes.data_loss.ledger_stores import LedgerStore
    from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused as SqlRefused
    from pytest_k8sha.experiments.writes.data_loss.writes import Record as Record
    from pytest_k8sha.experiments.writes.data_loss.writes import WriteOutcome as WriteOutcome
    from pytest_k8sha.lint.chaos.linter import ManifestLinter as ManifestLinter
    from pytest_k8sha.lint.containers.pods import Container as Container
    from pytest_k8sha.lint.containers.pods import Scope as Scope
    from pytest_k8sha.lint.declarations import ALL_IMAGES as ALL_IMAGES
    from pytest_k8sha.lint.declarations import formats_in as formats_in
    from pytest_k8sha.lint.declarations import lint_rule as lint_rule
    from pytest_k8sha.lint.engine.finding import FieldPath as FieldPath
    from pytest_k8sha.lint.engine.finding import Rule as Rule
    from pytest_k8sha.lint.for_systems.config_files import ConfigFormat as ConfigFormat
    from pytest_k8sha.lint.for_systems.custom_resources import PassiveResources as PassiveResources
    from pytest_k8sha.lint.for_systems.support import LintSupport as LintSupport
    from pytest_k8sha.lint.for_systems.system_rules import Image as Image
    from pytest_k8sha.lint.for_systems.system_rules import LintRules as LintRules
    from pytest_k8sha.lint.for_systems.text_files import TextFormat as TextFormat
    from pytest_k8sha.lint.sources.skipped import ReleaseKind as ReleaseKind
    from pytest_k8sha.models.admission.policy_engines import AdmissionEngine as AdmissionEngine
    from pytest_k8sha.models.backups.tools import BackupTool
    from pytest_k8sha.models.network.addons import NetworkAddon as NetworkAddon
    from pytest_k8sha.models.network.addons import PolicyEffect as PolicyEffect
    from pytest_k8sha.models.network.address_ranges import AddressRange as AddressRange
    from pytest_k8sha.models.network.address_ranges import Membership as Membership
    from pytest_k8sha.models.network.address_ranges import RangeSource as RangeSource
    from pytest_k8sha.models.nodes.node_autoscalers import NodeAutoscaler as NodeAutoscaler
    from pytest_k8sha.models.nodes.node_bound_pods import NodeBoundPods
    from pytest_k8sha.models.routes.ingress_classes import IngressController as IngressController
    from pytest_k8sha.models.routes.network_components import FlowRelay as FlowRelay
    from pytest_k8sha.models.routes.network_components import NetworkComponent as NetworkComponent
    from pytest_k8sha.models.routes.route_apis import RouteAPI as RouteAPI
    from pytest_k8sha.models.tenants.discovery.namespace_owners import (
        NamespaceManager as NamespaceManager,
    )
    from pytest_k8sha.models.tenants.guests.access import Access as Access
    from pytest_k8sha.models.tenants.guests.model import GuestModel as GuestModel
    from pytest_k8sha.models.tenants.tenancy_models.namespace import (
        NamespaceModel as NamespaceModel,
    )
    from pytest_k8sha.models.tenants.tenancy_models.operated import OperatedModel as OperatedModel
    from pytest_k8sha.models.tenants.tenant import TenancyModel as TenancyModel
    from pytest_k8sha.models.tenants.tenant import Tenant as Tenant
    from pytest_k8sha.models.workloads.custom_kinds import WorkloadKind as WorkloadKind
    from pytest_k8sha.models.workloads.operators import WorkloadOperator as WorkloadOperator
    from pytest_k8sha.models.workloads.resource_checks import Problem as Problem
    from pytest_k8sha.models.workloads.resource_checks import resource_check as resource_check
    from pytest_k8sha.models.workloads.storage_health import StorageHealthRule as StorageHealthRule

    begin_fault = begin
    end_fault = end


@dataclass(kw_only=True, eq=False)
class AddOn:
    """Facts about a system that the bundled checks take into account. Write it in the system's ``__init__.py``::

        AddOn(namespaces=["kuma-system"], sidecar_injectors=[SidecarInjector("kuma-sidecar")])

    Each field is a list, or a `Lazy.part` that names one.
    """

    namespaces: Sequence[str] | Lazy = ()
    """Its usual namespaces, in which ``*`` matches any text. They belong to the team ``platform`` and to no tenant,
    unless a label names an owner. Unlike `System.namespaces`, they are not excluded from faults and workload checks."""
    managed_namespaces: Sequence[str] | Lazy = ()
    """The namespaces that a cloud provider or distribution manages: names, or prefixes followed by ``*``."""
    template_hash_labels: Sequence[str] | Lazy = ()
    """The labels that distinguish the ReplicaSets of one of its workloads, as ``pod-template-hash`` does."""
    background_deletions: Sequence[tuple[str, str]] | Lazy = ()
    """The API group and name of each resource whose foreground deletion never completes."""
    early_deletions: Sequence[tuple[str, str]] | Lazy = ()
    """The API group and name of each resource that teardown deletes first: its finalizers need other objects."""
    enforcement_settings: Sequence[str] | Lazy = ()
    """The setting that makes one of its policies deny requests. Remedies quote it."""
    readiness_rules: Sequence[ReadinessRule] | Lazy = ()
    drift_rules: Sequence[DriftRule] | Lazy = ()
    ignored_metadata: Sequence[IgnoredMetadata] | Lazy = ()
    exempting_annotations: Sequence[ExemptingAnnotation] | Lazy = ()
    sidecar_injectors: Sequence[SidecarInjector] | Lazy = ()
    graceful_shutdowns: Sequence[GracefulShutdown] | Lazy = ()
    singleton_programs: Sequence[SingletonProgram] | Lazy = ()
    node_bound_pods: Sequence[NodeBoundPods] | Lazy = ()
    managed_services: Sequence[ManagedService] | Lazy = ()
    object_managers: Sequence[Callable[[Object, str], ObjectManager | None]] | Lazy = ()
    """Given an object and the name of the cluster's `ManagedService`, if any, returns what manages the object."""
    public_bindings: Sequence[PublicBindings] | Lazy = ()
    virtual_addresses: Sequence[VirtualAddressSystem] | Lazy = ()
    usage_support: Sequence[UsageSupport] | Lazy = ()
    """What it adds to the checks of resource usage, such as the number of pod addresses of a node."""
    rebuild_support: Sequence[RebuildSupport] | Lazy = ()
    """What it would recreate after the loss of the cluster, what it needs for that, and the pods of its recoveries."""


@dataclass(kw_only=True, eq=False)
class DatabaseSystem:
    """What a database product or its operator adds. Each field is a list, or a `Lazy.part` that names one.

    For example::

        databases = DatabaseSystem(engines=Lazy.part(".engines:ENGINES"))
        SYSTEM = System("ExampleDB", __name__, provides=[databases])
    """

    engines: Sequence[Engine] | Lazy = ()
    operators: Sequence[DatabaseOperator] | Lazy = ()
    families: Sequence[Any] | Lazy = ()
    """How the built-in PostgreSQL support recognizes the pods of an operator."""
    switchover_kinds: Sequence[tuple[str, str]] | Lazy = ()
    """The custom resources, as (API group, kind), whose operator releases a pod only after a switchover."""
    replica_readers: Sequence[Any] | Lazy = ()
    """How the built-in systems find the databases that replicate from another cluster."""


@dataclass(kw_only=True, eq=False)
class FailoverTool:
    """What a system adds to failover plans and to the response to an outage. Each field is a list, or a `Lazy.part`
    that names one.

    For example::

        tool = FailoverTool(mechanisms=Lazy.part(".mechanisms:MECHANISMS"))
        SYSTEM = System("Example Balancer", __name__, provides=[tool])
    """

    mechanisms: Sequence[MechanismKind] | Lazy = ()
    alert_sources: Sequence[AlertSource] | Lazy = ()
    workflow_engines: Sequence[WorkflowEngine] | Lazy = ()


@dataclass(kw_only=True, eq=False)
class IngressSystem:
    """What a system adds to the checks of inbound traffic. Each field is a list, or a `Lazy.part` that names one.

    For example::

        ingress = IngressSystem(controllers=Lazy.part(".ingress_controllers:INGRESS_CONTROLLERS"))
        SYSTEM = System("Example Edge", __name__, provides=[ingress])
    """

    controllers: Sequence[IngressController] | Lazy = ()
    route_apis: Sequence[RouteAPI] | Lazy = ()
    certificate_issuers: Sequence[CertificateIssuer] | Lazy = ()
    host_checks: Sequence[Callable[[Judge, Cluster, Tenant, Tenant], None]] | Lazy = ()
    """Checks that the routes of one tenant cannot take the host names of another."""


@dataclass(kw_only=True, eq=False)
class StorageSystem:
    """What a backup tool or an object store adds. Each field is a list, or a `Lazy.part` that names one.

    For example::

        storage = StorageSystem(ledger_stores=Lazy.part(".ledger_stores:LEDGER_STORES"))
        SYSTEM = System("Example Store", __name__, provides=[storage])
    """

    plan_sections: Sequence[RestorePlanSection] | Lazy = ()
    backup_tools: Sequence[BackupTool] | Lazy = ()
    """Says which claims the system backs up on a schedule."""
    ledger_stores: Sequence[LedgerStore] | Lazy = ()


if not TYPE_CHECKING:  # hidden from type checkers, so that they report a misspelled name
    _DEFINED = (
        AddOn,
        DatabaseSystem,
        FailoverTool,
        IngressSystem,
        Lazy,
        ReadRule,
        StorageSystem,
        System,
    )

    def __getattr__(name: str) -> object:
        if name == "__all__":
            return __dir__()
        return _import_export(__file__, __name__, name)

    def __dir__() -> list[str]:
        return sorted([*_exports(__file__), *(defined.__name__ for defined in _DEFINED)])
