"""Finds the data of the primary that has no volume in the standby, and what would hinder its restore there.

How the data is meant to get there cannot be read, so these findings are suggestions.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.storage import claim_names, storage_class_of
from pytest_k8sha.core.kubernetes.well_known_labels import BETA_REGION, REGION
from pytest_k8sha.models.scheduler import volumes

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.standbys import Pairing
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload
    from pytest_k8sha.whatif.standby.model import ClusterView

_CLAIM_LABELS = {"region": (REGION, BETA_REGION), "zone": volumes.ZONE_KEYS}
"""The labels of a claim from which some provisioners read where to create its volume, and those of a node."""


def drivers_of(inventory: Inventory) -> set[str]:
    """Returns the CSI drivers that are registered in a cluster, or on one of its nodes."""
    indexes = inventory.indexes
    drivers = set(indexes.objects_by_name("storage.k8s.io", "CSIDriver", "") or ())
    for node in (indexes.objects_by_name("storage.k8s.io", "CSINode", "") or {}).values():
        drivers.update(driver["name"] for driver in value_at(node, "spec.drivers") or ())
    return drivers


def findings(pairing: Pairing, primary: ClusterView, standby: ClusterView) -> Iterator[Finding]:
    """Yields at most one finding for each workload."""
    # One that runs in the standby has its own volumes, and may fill those of further replicas itself.
    stopped = [pair for pair in pairing.pairs if not pair.standby.replicas]
    for pair in stopped:
        own_claims = claim_names(pair.standby.pod)
        uses_other_claims = own_claims != claim_names(pair.primary.pod)
        if pair.standby.name == pair.primary.name and not (own_claims and uses_other_claims):
            yield from _judge(pair.primary, primary, standby, is_deployed=True)

    for workload in pairing.missing:
        yield from _judge(workload, primary, standby, is_deployed=False)


def _judge(
    workload: Workload, primary: ClusterView, standby: ClusterView, *, is_deployed: bool
) -> Iterator[Finding]:
    namespace = workload.namespace
    pods = primary.inventory.pods_of(workload)
    names = sorted({name for pod in pods for name in claim_names(pod["spec"])})

    absent = []
    for name in names:
        claim = primary.lookup.find("PersistentVolumeClaim", name, namespace)
        volume = primary.lookup.volume_of(name, namespace)
        if not claim or not volume or standby.lookup.volume_of(name, namespace):
            continue

        absent.append(claim)
        obstacle = next(_obstacles(claim, volume, primary, standby), None)
        if obstacle:
            code, reason, remedy = obstacle
            text = f"it has no volume in {standby.name}, and {reason}"
            code = f"data-out-of-reach:{code}"
            yield Finding.failed(claim, text, code=code, remedy=remedy, suggestion=True)
            return

    if absent and is_deployed:
        text = f"it has no volume in {standby.name}, so {workload} would start without this data"
        remedy = "replicate the data, or restore it before the workload is scaled up"
        yield Finding.failed(absent[0], text, code="data-missing", remedy=remedy, suggestion=True)


def _obstacles(
    claim: Object, volume: Object, primary: ClusterView, standby: ClusterView
) -> Iterator[tuple[str, str, str]]:
    """Yields the code, reason and remedy of what keeps a restored claim or volume from being used."""
    nodes = standby.inventory.nodes
    for label, keys in _CLAIM_LABELS.items():
        value = labels_of(claim).get(label)
        if value in _values(primary.inventory.nodes, keys) - _values(nodes, keys):
            reason = f"its label {label}={value} can make a provisioner create one where no node is"
            yield "claim-label", reason, f"change the label {label} when you restore the claim"

    file_backup = "replicate the data, or back up its files and restore them into a new volume"
    affinity = volumes.affinity_of(volume, nodes)
    if affinity and not any(node_affinity.matches(affinity, node) for node in nodes):
        required = "; ".join(node_affinity.describe(affinity).values())
        reason = f"no node there matches the volume in {primary.name} ({required})"
        yield "topology", f"{reason}, which a restore from a disk snapshot can require", file_backup

    name = storage_class_of(claim)
    if primary.lookup.find("StorageClass", name) and not standby.lookup.find("StorageClass", name):
        remedy = f"create StorageClass {name}, or have the restore change the class"
        yield "class", f"its StorageClass {name} does not exist there", remedy

    driver = value_at(volume, "spec.csi.driver")
    if driver in drivers_of(primary.inventory) - drivers_of(standby.inventory):
        yield (
            "driver",
            f"its snapshots need the CSI driver {driver}, which is not there",
            file_backup,
        )


def _values(nodes: list[Object], keys: tuple[str, ...]) -> set[str]:
    return {labels_of(node)[key] for node in nodes for key in keys if key in labels_of(node)}
