"""The public API for the package of an outside system. See docs/writing-systems.md.

Names are resolved on first use, so that declaring a system imports no Kubernetes client.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

from pytest_k8sha.core.registry import Lazy as Lazy
from pytest_k8sha.core.registry import ReadRule as ReadRule
from pytest_k8sha.core.registry import System as System

if TYPE_CHECKING:  # `X as X` exports a name to type checkers; `_EXPORTS` does the same at run time
    from pytest_k8sha.clusters.cluster import Cluster as Cluster
    from pytest_k8sha.clusters.kube.changes import DeploymentTool as DeploymentTool
    from pytest_k8sha.clusters.providers.base import Provider as Provider
    from pytest_k8sha.clusters.undo import UndoHandler as UndoHandler
    from pytest_k8sha.clusters.undo import begin, end
    from pytest_k8sha.clusters.verbs.custom_readiness import ReadinessRule as ReadinessRule
    from pytest_k8sha.core.errors import Inconclusive as Inconclusive
    from pytest_k8sha.core.errors import NotEvaluated as NotEvaluated
    from pytest_k8sha.core.finding import Finding as Finding
    from pytest_k8sha.disaster_recovery.backup.databases.dump_restore import DumpRestore as DumpRestore
    from pytest_k8sha.disaster_recovery.databases.engine import Engine as Engine
    from pytest_k8sha.disaster_recovery.databases.engine import Replication as Replication
    from pytest_k8sha.disaster_recovery.databases.engine import Server as Server
    from pytest_k8sha.disaster_recovery.databases.engine import Session as Session
    from pytest_k8sha.disaster_recovery.databases.engine import Status as Status
    from pytest_k8sha.disaster_recovery.databases.operators import Connection as Connection
    from pytest_k8sha.disaster_recovery.databases.operators import Database as Database
    from pytest_k8sha.disaster_recovery.databases.operators import DatabaseOperator as DatabaseOperator
    from pytest_k8sha.disaster_recovery.failover.plan import MechanismKind as MechanismKind
    from pytest_k8sha.disaster_recovery.failover.scenarios.alert_watch import AlertSource as AlertSource
    from pytest_k8sha.disaster_recovery.failover.scenarios.alert_watch import AlertWatcher as AlertWatcher
    from pytest_k8sha.disaster_recovery.multicluster.drift import DriftRule as DriftRule
    from pytest_k8sha.disaster_recovery.multicluster.engines import FederationEngine as FederationEngine
    from pytest_k8sha.drills.workflow_engines import WorkflowEngine as WorkflowEngine
    from pytest_k8sha.drills.workflow_engines import WorkflowStatus as WorkflowStatus
    from pytest_k8sha.faults.chaos.engine import ChaosEngine as ChaosEngine
    from pytest_k8sha.faults.chaos.engine import ManifestEngine as ManifestEngine
    from pytest_k8sha.faults.chaos.faults import node_fault as node_fault
    from pytest_k8sha.faults.chaos.faults import pod_fault as pod_fault
    from pytest_k8sha.faults.meshes.mesh import ClusterFailover as ClusterFailover
    from pytest_k8sha.faults.meshes.mesh import Enrollment as Enrollment
    from pytest_k8sha.faults.meshes.mesh import MeshService as MeshService
    from pytest_k8sha.faults.meshes.mesh import ServiceMesh as ServiceMesh
    from pytest_k8sha.faults.probes.measurement import Measurement as Measurement
    from pytest_k8sha.faults.probes.metric_sources import MetricsClient as MetricsClient
    from pytest_k8sha.faults.probes.metric_sources import MetricSource as MetricSource
    from pytest_k8sha.faults.probes.stores import SqlRefused as SqlRefused
    from pytest_k8sha.faults.probes.writes import Outcome as Outcome
    from pytest_k8sha.faults.probes.writes import Record as Record
    from pytest_k8sha.rules.address_ranges import AddressRange as AddressRange
    from pytest_k8sha.rules.address_ranges import Membership as Membership
    from pytest_k8sha.rules.address_ranges import RangeSource as RangeSource
    from pytest_k8sha.rules.catalogue import check as check
    from pytest_k8sha.rules.judge import Judge as Judge
    from pytest_k8sha.rules.lint.config_files import ConfigFormat as ConfigFormat
    from pytest_k8sha.rules.lint.custom_resources import PassiveResources as PassiveResources
    from pytest_k8sha.rules.lint.skipped import ReleaseKind as ReleaseKind
    from pytest_k8sha.rules.tenancy.guests.model import GuestModel as GuestModel
    from pytest_k8sha.rules.tenancy.namespace_owners import NamespaceManager as NamespaceManager
    from pytest_k8sha.rules.tenancy.network.addons import NetworkAddon as NetworkAddon
    from pytest_k8sha.rules.tenancy.policy_engines import AdmissionEngine as AdmissionEngine
    from pytest_k8sha.rules.tenancy.policy_engines import ExemptingAnnotation as ExemptingAnnotation
    from pytest_k8sha.rules.tenancy.tenant import TenancyModel as TenancyModel
    from pytest_k8sha.rules.workloads.custom_kinds import WorkloadKind as WorkloadKind
    from pytest_k8sha.rules.workloads.ingresses import IngressController as IngressController
    from pytest_k8sha.rules.workloads.injectors import SidecarInjector as SidecarInjector
    from pytest_k8sha.rules.workloads.objects import Object as Object
    from pytest_k8sha.rules.workloads.operators import WorkloadOperator as WorkloadOperator
    from pytest_k8sha.rules.workloads.resource_checks import Problem as Problem
    from pytest_k8sha.rules.workloads.resource_checks import resource_check as resource_check
    from pytest_k8sha.rules.workloads.route_apis import RouteAPI as RouteAPI

    begin_fault = begin
    end_fault = end

_EXPORTS = {
    "AddressRange": "rules.address_ranges:AddressRange",
    "AdmissionEngine": "rules.tenancy.policy_engines:AdmissionEngine",
    "AlertSource": "disaster_recovery.failover.scenarios.alert_watch:AlertSource",
    "AlertWatcher": "disaster_recovery.failover.scenarios.alert_watch:AlertWatcher",
    "ChaosEngine": "faults.chaos.engine:ChaosEngine",
    "Cluster": "clusters.cluster:Cluster",
    "ClusterFailover": "faults.meshes.mesh:ClusterFailover",
    "ConfigFormat": "rules.lint.config_files:ConfigFormat",
    "Connection": "disaster_recovery.databases.operators:Connection",
    "Database": "disaster_recovery.databases.operators:Database",
    "DatabaseOperator": "disaster_recovery.databases.operators:DatabaseOperator",
    "DeploymentTool": "clusters.kube.changes:DeploymentTool",
    "DriftRule": "disaster_recovery.multicluster.drift:DriftRule",
    "DumpRestore": "disaster_recovery.backup.databases.dump_restore:DumpRestore",
    "Engine": "disaster_recovery.databases.engine:Engine",
    "Enrollment": "faults.meshes.mesh:Enrollment",
    "ExemptingAnnotation": "rules.tenancy.policy_engines:ExemptingAnnotation",
    "FederationEngine": "disaster_recovery.multicluster.engines:FederationEngine",
    "Finding": "core.finding:Finding",
    "GuestModel": "rules.tenancy.guests.model:GuestModel",
    "Inconclusive": "core.errors:Inconclusive",
    "IngressController": "rules.workloads.ingresses:IngressController",
    "Judge": "rules.judge:Judge",
    "ManifestEngine": "faults.chaos.engine:ManifestEngine",
    "Measurement": "faults.probes.measurement:Measurement",
    "MechanismKind": "disaster_recovery.failover.plan:MechanismKind",
    "Membership": "rules.address_ranges:Membership",
    "MeshService": "faults.meshes.mesh:MeshService",
    "MetricSource": "faults.probes.metric_sources:MetricSource",
    "MetricsClient": "faults.probes.metric_sources:MetricsClient",
    "NamespaceManager": "rules.tenancy.namespace_owners:NamespaceManager",
    "NetworkAddon": "rules.tenancy.network.addons:NetworkAddon",
    "NotEvaluated": "core.errors:NotEvaluated",
    "Object": "rules.workloads.objects:Object",
    "Outcome": "faults.probes.writes:Outcome",
    "PassiveResources": "rules.lint.custom_resources:PassiveResources",
    "Problem": "rules.workloads.resource_checks:Problem",
    "Provider": "clusters.providers.base:Provider",
    "RangeSource": "rules.address_ranges:RangeSource",
    "ReadinessRule": "clusters.verbs.custom_readiness:ReadinessRule",
    "Record": "faults.probes.writes:Record",
    "ReleaseKind": "rules.lint.skipped:ReleaseKind",
    "Replication": "disaster_recovery.databases.engine:Replication",
    "RouteAPI": "rules.workloads.route_apis:RouteAPI",
    "Server": "disaster_recovery.databases.engine:Server",
    "ServiceMesh": "faults.meshes.mesh:ServiceMesh",
    "Session": "disaster_recovery.databases.engine:Session",
    "SidecarInjector": "rules.workloads.injectors:SidecarInjector",
    "SqlRefused": "faults.probes.stores:SqlRefused",
    "Status": "disaster_recovery.databases.engine:Status",
    "TenancyModel": "rules.tenancy.tenant:TenancyModel",
    "UndoHandler": "clusters.undo:UndoHandler",
    "WorkflowEngine": "drills.workflow_engines:WorkflowEngine",
    "WorkflowStatus": "drills.workflow_engines:WorkflowStatus",
    "WorkloadKind": "rules.workloads.custom_kinds:WorkloadKind",
    "WorkloadOperator": "rules.workloads.operators:WorkloadOperator",
    "begin_fault": "clusters.undo:begin",
    "check": "rules.catalogue:check",
    "end_fault": "clusters.undo:end",
    "node_fault": "faults.chaos.faults:node_fault",
    "pod_fault": "faults.chaos.faults:pod_fault",
    "resource_check": "rules.workloads.resource_checks:resource_check",
}

if not TYPE_CHECKING:  # hidden from type checkers, so that they report a misspelled name
    __all__ = sorted([*_EXPORTS, "Lazy", "ReadRule", "System"])

    def __getattr__(name: str) -> object:
        if name not in _EXPORTS:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        module, _, attribute = _EXPORTS[name].partition(":")
        return getattr(import_module(f"pytest_k8sha.{module}"), attribute)

    def __dir__() -> list[str]:
        return __all__
