"""The claims that a pod uses, the names of generated claims, and the class and volume of a claim.

Source: ``getPersistentVolumeClaimName`` of the StatefulSet controller, and ``VolumeClaimName`` and
``GetPersistentVolumeClaimClass`` in k8s.io/component-helpers/storage.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, name_of, value_at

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
