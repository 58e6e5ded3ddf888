"""The claims that a pod uses, the names of generated claims, and the class and volume of a claim.

Source: ``getPersistentVolumeClaimName`` of the StatefulSet controller, and ``VolumeClaimName`` and
``GetPersistentVolumeClaimClass`` in k8s.io/component-helpers/storage.
"""

from __future__ import annotations

from collections.abc import Mapping
from fractions import Fraction
from typing import Any

from pytest_k8sha.core.kubernetes.objects import (
    Object,
    annotations_of,
    is_being_deleted,
    labels_of,
    name_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.pod_resources import Amounts, amounts
from pytest_k8sha.core.kubernetes.selectors import selects

NO_PROVISIONER = "kubernetes.io/no-provisioner"
"""The provisioner of a class whose volumes are created by hand."""

_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"


def storage_class_of(obj: Object) -> str:
    """Returns the class of a claim or a volume; empty if it has none. A deprecated annotation overrides the field."""
    field: str = value_at(obj, "spec.storageClassName") or ""
    name = annotations_of(obj).get(_CLASS_ANNOTATION, field)
    return str(name or "")  # in a file, an annotation can have any type


def claim_of(volume: Object) -> str:
    """Returns the claim that a volume of a pod names; empty for another type of volume."""
    return str(value_at(volume, "persistentVolumeClaim.claimName") or "")


def claim_names(spec: Mapping[str, Any]) -> list[str]:
    """Returns the claims that the volumes of a pod spec name."""
    names = map(claim_of, spec.get("volumes") or ())
    return [name for name in names if name]


def claims_of(pod: Object) -> list[str]:
    """Returns the names of a pod's claims, including those that are generated for its ephemeral volumes."""
    volumes = pod["spec"].get("volumes") or ()
    generated = [f"{name_of(pod)}-{volume['name']}" for volume in volumes if "ephemeral" in volume]
    return [*claim_names(pod["spec"]), *generated]


def claim_template_names(stateful_set_spec: Mapping[str, Any]) -> list[str]:
    """Returns the names of the ``volumeClaimTemplates``. Each replaces a volume of the same name in the pods."""
    templates = stateful_set_spec.get("volumeClaimTemplates") or ()
    return [value_at(template, "metadata.name") or "" for template in templates]


def stateful_set_claim(template_name: str, pod_name: str) -> str:
    """Returns the name of the claim that a StatefulSet creates from a template for one of its pods."""
    return f"{template_name}-{pod_name}"


def provisioned_volume(claim: Object, **fields: Any) -> Object:
    """Returns a PersistentVolume that matches a stored claim. ``fields`` add to its spec, which needs a source."""
    requested = claim["spec"]
    copied = ["accessModes", "volumeMode"]
    if "csi" in fields:  # no other type of volume may have this field
        copied.append("volumeAttributesClassName")

    spec = {key: requested[key] for key in copied if requested.get(key)}
    spec["capacity"] = requested["resources"]["requests"]
    spec["storageClassName"] = storage_class_of(claim)

    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": provisioned_volume_name(claim)},
        "spec": spec | fields,
    }


def provisioned_volume_name(claim: Object) -> str:
    """Returns the name that provisioners give the volume of a claim."""
    return f"pvc-{claim['metadata']['uid']}"


def claim_reference(claim: Object) -> Object:
    """Returns the ``claimRef`` that reserves a volume for a claim."""
    return {key: claim["metadata"][key] for key in ("namespace", "name", "uid")}


def quota_usage(claim: Object) -> Amounts:
    """Returns what a new claim counts against a ResourceQuota, by the resource names of ``spec.hard``."""
    usage = {"persistentvolumeclaims": Fraction(1), "requests.storage": _requested_size(claim)}
    class_name = storage_class_of(claim)
    if class_name:
        prefix = f"{class_name}.storageclass.storage.k8s.io"
        usage |= {f"{prefix}/{name}": amount for name, amount in usage.items()}
    return usage | {"count/persistentvolumeclaims": Fraction(1)}


def can_bind(claim: Object, volume: Object) -> bool:
    """Whether an unbound claim can get a volume, whatever its node (``FindMatchingVolume``)."""
    wanted = claim["spec"]
    offered = volume["spec"]
    if is_being_deleted(volume) or wanted.get("volumeName") not in {None, "", name_of(volume)}:
        return False

    is_large_enough = amounts(offered["capacity"])["storage"] >= _requested_size(claim)
    has_access = set(wanted["accessModes"]) <= set(offered["accessModes"])
    has_mode = wanted.get("volumeMode", "Filesystem") == offered.get("volumeMode", "Filesystem")
    if not (is_large_enough and has_access and has_mode):
        return False

    # A released volume still has the uid of its deleted claim, so a new claim of that name does not get it.
    reference = offered.get("claimRef")
    if reference:
        keys = ("namespace", "name", "uid")
        return all(reference.get(key) in {None, claim["metadata"].get(key)} for key in keys)

    is_selected = selects(wanted.get("selector") or {}, labels_of(volume))
    return is_selected and storage_class_of(volume) == storage_class_of(claim)


def _requested_size(claim: Object) -> Fraction:
    return amounts(value_at(claim, "spec.resources.requests")).get("storage", Fraction())
