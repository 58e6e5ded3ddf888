"""Stands in for the volume binder and the provisioners, which do not run on a copy."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import annotations_of, labels_of, name_of
from pytest_k8sha.rules.workloads.model import ZONE
from pytest_k8sha.whatif.change.manifests import Key

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.resources import Object

_VOLUMES = "/api/v1/persistentvolumes"


def bind(client: Client, claim: Object) -> None:
    """Binds a new claim if it can be bound now. A new volume is tied to the zone of its first pod."""
    key = Key.of(claim)
    spec = claim["spec"]
    classes = client.resource("storage.k8s.io/v1", "StorageClass").list()
    storage_class = next(
        (obj for obj in classes if name_of(obj) == spec.get("storageClassName")), {}
    )
    is_immediate = storage_class.get("volumeBindingMode", "Immediate") == "Immediate"
    node = annotations_of(claim).get("volume.kubernetes.io/selected-node", "")
    volumes = client.resource("v1", "PersistentVolume").list()
    volume = next((volume for volume in volumes if _is_reserved(volume, claim)), None)
    if not (volume or spec.get("volumeName")):
        driver = storage_class.get("provisioner", "").replace("kubernetes.io/no-provisioner", "")
        if driver and (node or is_immediate):
            volume = _provision(client, claim, driver, node)
        elif is_immediate:
            free = (volume for volume in volumes if not volume["spec"].get("claimRef"))
            class_name = spec.get("storageClassName", "")
            volume = next(
                (v for v in free if v["spec"].get("storageClassName", "") == class_name), None
            )

    if volume:
        patch = partial(client.request, "PATCH")
        reference = {name: claim["metadata"][name] for name in ("namespace", "name", "uid")}
        patch(f"{_VOLUMES}/{name_of(volume)}", body={"spec": {"claimRef": reference}})
        path = f"/api/v1/namespaces/{key.namespace}/persistentvolumeclaims/{key.name}"
        metadata = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
        patch(path, body={"metadata": metadata, "spec": {"volumeName": name_of(volume)}})
        patch(f"{path}/status", body={"status": {"phase": "Bound"}})


def _is_reserved(volume: Object, claim: Object) -> bool:
    reference = volume["spec"].get("claimRef")
    if reference:
        return all(
            reference.get(key) in {None, claim["metadata"][key]}
            for key in ("namespace", "name", "uid")
        )
    return bool(name_of(volume) == claim["spec"].get("volumeName"))


def _provision(client: Client, claim: Object, driver: str, node: str) -> Object:
    name = f"pvc-{claim['metadata']['uid']}"
    spec = {key: claim["spec"][key] for key in ("accessModes", "storageClassName", "volumeMode")}
    spec["capacity"] = claim["spec"]["resources"]["requests"]
    spec["csi"] = {"driver": driver.replace("/", "."), "volumeHandle": name}
    if node and (zone := labels_of(client.get(f"/api/v1/nodes/{node}")).get(ZONE)):
        term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}

    body = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": spec,
    }
    return dict(client.request("POST", _VOLUMES, body=body))
