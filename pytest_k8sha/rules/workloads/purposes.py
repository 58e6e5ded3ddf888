"""Finds the workloads that many others depend on: the cluster DNS, entry points and databases."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Purpose
from pytest_k8sha.rules.workloads.objects import labels_of, value_at
from pytest_k8sha.rules.workloads.state import DATA_PORTS, is_cache, is_database

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.model import Inventory, Workload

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
    pairs = ((workload.ref, _purpose(inventory, workload)) for workload in inventory.workloads)
    return {str(ref): purpose for ref, purpose in pairs if purpose}


def _purpose(inventory: Inventory, workload: Workload) -> Purpose | None:
    services = inventory.fronts_of(workload)
    names = (
        (s["metadata"].get("namespace"), labels_of(s).get("k8s-app"))
        for s in inventory.services_of(workload)
    )
    if ("kube-system", "kube-dns") in names:
        return Purpose.DNS

    ports = {
        port.get("port") for service in services for port in value_at(service, "spec.ports") or ()
    }
    sources = {source for volume in workload.pod.get("volumes") or () for source in volume}
    is_persistent = bool(workload.spec.get("volumeClaimTemplates") or sources - _POD_VOLUMES)
    if is_database(workload) or (is_persistent and ports and ports <= DATA_PORTS):
        if not (is_persistent or is_cache(workload)):
            return Purpose.EPHEMERAL_DATABASE
        if is_persistent or workload.kind != "Deployment":
            return Purpose.DATABASE

    specs = (service.get("spec") or {} for service in services)
    is_external = any(
        spec.get("type") in {"LoadBalancer", "NodePort"} or spec.get("externalIPs")
        for spec in specs
    )
    if is_external or _WEB_PORTS.intersection(workload.host_ports):
        return Purpose.ENTRY_POINT
    return None
