"""Finds the workloads that many others depend on: the cluster DNS, entry points and databases."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Purpose
from pytest_k8sha.rules.workloads.objects import labels_of
from pytest_k8sha.rules.workloads.state import is_database

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.model import Inventory, Object, Workload

_WEB_PORTS = {80, 443}


def purposes(inventory: Inventory) -> dict[str, Purpose]:
    """Returns the purpose of each workload that has one, by the text of its reference."""
    pairs = ((workload.ref, _purpose(inventory, workload)) for workload in inventory.workloads)
    return {str(ref): purpose for ref, purpose in pairs if purpose}


def _purpose(inventory: Inventory, workload: Workload) -> Purpose | None:
    services = inventory.fronts_of(workload)
    if any(map(_is_cluster_dns, inventory.services_of(workload))):
        return Purpose.DNS
    if is_database(workload) and (workload.kind != "Deployment" or _has_claim(workload)):
        return Purpose.DATABASE
    if any(map(_is_external, services)) or _WEB_PORTS.intersection(workload.host_ports):
        return Purpose.ENTRY_POINT
    return None


def _is_cluster_dns(service: Object) -> bool:
    return service["metadata"].get("namespace") == "kube-system" and labels_of(service).get("k8s-app") == "kube-dns"


def _has_claim(workload: Workload) -> bool:
    """A Deployment without one is only a cache."""
    return any("persistentVolumeClaim" in volume for volume in workload.pod.get("volumes") or ())


def _is_external(service: Object) -> bool:
    spec = service.get("spec") or {}
    return spec.get("type") in {"LoadBalancer", "NodePort"} or bool(spec.get("externalIPs"))
