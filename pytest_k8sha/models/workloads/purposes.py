"""Finds the workloads that many others depend on: the cluster DNS, entry points and databases."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.endpoints import is_exposed
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.model import Purpose
from pytest_k8sha.models.workloads.state import DATA_PORTS, is_cache, is_database

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload

_WEB_PORTS = {80, 443}
_POD_VOLUMES = {
    "name",
    "configMap",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "image",
    "projected",
    "secret",
}
"""Any other volume may outlive its pod."""


def purposes(inventory: Inventory) -> dict[str, Purpose]:
    """Returns the purpose of each workload that has one, by the text of its reference."""
    pairs = ((workload.ref, purpose_of(inventory, workload)) for workload in inventory.workloads)
    return {str(ref): purpose for ref, purpose in pairs if purpose}


def purpose_of(inventory: Inventory, workload: Workload) -> Purpose | None:
    """Returns the purpose of one workload; None for an ordinary one."""
    if any(map(_is_cluster_dns, inventory.services_of(workload))):
        return Purpose.DNS

    services = inventory.fronts_of(workload)
    is_persistent = _has_persistent_volume(workload)
    if is_database(workload) or (is_persistent and _has_only_database_ports(services)):
        if not (is_persistent or is_cache(workload)):
            return Purpose.EPHEMERAL_DATABASE
        # What is left out here is a cache in a Deployment, without a volume.
        if is_persistent or workload.kind != "Deployment":
            return Purpose.DATABASE

    if any(map(is_exposed, services)) or _WEB_PORTS.intersection(workload.host_ports):
        return Purpose.ENTRY_POINT
    return None


def _is_cluster_dns(service: Object) -> bool:
    is_system = service["metadata"].get("namespace") == "kube-system"
    return bool(is_system and labels_of(service).get("k8s-app") == "kube-dns")


def _has_persistent_volume(workload: Workload) -> bool:
    if workload.spec.get("volumeClaimTemplates"):
        return True
    return any(volume.keys() - _POD_VOLUMES for volume in workload.pod.get("volumes") or ())


def _has_only_database_ports(services: list[Object]) -> bool:
    ports = set()
    for service in services:
        ports |= {port.get("port") for port in value_at(service, "spec.ports") or ()}
    return bool(ports) and ports <= DATA_PORTS
