"""Stands in for the volume binder and the provisioners, which do not run on a copy."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of
from pytest_k8sha.core.kubernetes.storage import (
    NO_PROVISIONER,
    can_bind,
    claim_reference,
    provisioned_volume,
    provisioned_volume_name,
    storage_class_of,
)
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object

_VOLUMES = "/api/v1/persistentvolumes"


def bind(client: Client, claim: Object) -> None:
    """Binds a new claim if it can be bound now. A new volume is tied to the zone of its first pod."""
    volume = _volume_for(client, claim)
    if not volume:
        return

    patch = partial(client.request, "PATCH")
    reference = claim_reference(claim)
    patch(f"{_VOLUMES}/{name_of(volume)}", body={"spec": {"claimRef": reference}})

    key = Key.of(claim)
    path = f"/api/v1/namespaces/{key.namespace}/persistentvolumeclaims/{key.name}"
    metadata = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    patch(path, body={"metadata": metadata, "spec": {"volumeName": name_of(volume)}})
    patch(f"{path}/status", body={"status": {"phase": "Bound"}})


def _volume_for(client: Client, claim: Object) -> Object | None:
    """Returns the volume that is reserved for a claim, a new one, or a free one of its class."""
    volumes = [v for v in client.resource("v1", "PersistentVolume").list() if can_bind(claim, v)]
    reserved = [volume for volume in volumes if volume["spec"].get("claimRef")]
    if reserved or claim["spec"].get("volumeName"):
        return next(iter(reserved or volumes), None)

    classes = client.resource("storage.k8s.io/v1", "StorageClass").list()
    storage_class = next((obj for obj in classes if name_of(obj) == storage_class_of(claim)), {})
    is_immediate = storage_class.get("volumeBindingMode", "Immediate") == "Immediate"
    # A class with this provisioner has only volumes that were created by hand.
    driver = storage_class.get("provisioner", "").replace(NO_PROVISIONER, "")
    # With WaitForFirstConsumer, the scheduler sets this annotation once it has chosen a node.
    node = annotations_of(claim).get("volume.kubernetes.io/selected-node", "")
    if driver and (node or is_immediate):
        return _provision(client, claim, driver, node)
    return volumes[0] if volumes and is_immediate else None


def _provision(client: Client, claim: Object, driver: str, node: str) -> Object:
    """Creates a volume for a claim, in the zone of ``node`` if one was selected."""
    csi = {"driver": driver.replace("/", "."), "volumeHandle": provisioned_volume_name(claim)}
    volume = provisioned_volume(claim, csi=csi)
    if node and (zone := labels_of(client.get(f"/api/v1/nodes/{node}")).get(ZONE)):
        term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}
        volume["spec"]["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}

    return dict(client.request("POST", _VOLUMES, body=volume))
