"""The objects, and the keys in them, without which a pod does not start."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import data_keys_of
from pytest_k8sha.core.kubernetes.storage import claim_of

CLUSTER_SCOPED = frozenset({"PriorityClass", "RuntimeClass", "CSIDriver"})
# Controllers create these again in every namespace.
RECREATED = {("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt")}

_VOLUMES_WITH_SECRET = ("cephfs", "cinder", "flexVolume", "iscsi", "rbd", "scaleIO", "storageos")


class Reference(NamedTuple):
    """A required object. An empty ``key`` refers to the whole object."""

    kind: str
    name: str
    key: str = ""

    def problem(self, obj: Mapping[str, Any] | None) -> str:
        """Why the object of this name does not satisfy the reference; empty if it does."""
        if not obj:
            return "does not exist"
        has_key = not self.key or self.key in data_keys_of(obj)
        return "" if has_key else f"has no key {self.key}"


def references(pod_spec: Mapping[str, Any]) -> list[Reference]:
    """The required references, each once. Optional references, pull secrets and unused volumes are omitted."""
    return list(dict.fromkeys(reference for reference in _references(pod_spec) if reference.name))


def _references(spec: Mapping[str, Any]) -> Iterator[Reference]:
    yield Reference(
        "ServiceAccount", spec.get("serviceAccountName") or spec.get("serviceAccount", "")
    )
    yield Reference("PriorityClass", spec.get("priorityClassName", ""))
    yield Reference("RuntimeClass", spec.get("runtimeClassName", ""))
    for claim in spec.get("resourceClaims") or ():
        yield Reference("ResourceClaim", claim.get("resourceClaimName", ""))
        yield Reference("ResourceClaimTemplate", claim.get("resourceClaimTemplateName", ""))

    mounted: set[str] = set()
    for container in all_containers(spec):
        mounted.update(
            use["name"]
            for field in ("volumeMounts", "volumeDevices")
            for use in container.get(field) or ()
        )
        for source in container.get("envFrom") or ():
            yield from _data_references(source, "Ref")

        for variable in container.get("env") or ():
            yield from _data_references(variable.get("valueFrom") or {}, "KeyRef")

    for volume in spec.get("volumes") or ():
        # The scheduler requires every claim, but the kubelet sets up only the volumes that a container uses.
        yield Reference("PersistentVolumeClaim", claim_of(volume))
        if volume.get("name") in mounted:
            yield from _volume_references(volume)


def _volume_references(volume: Mapping[str, Any]) -> Iterator[Reference]:
    for source in (volume, *((volume.get("projected") or {}).get("sources") or ())):
        yield from _data_references(source, "")

    for plugin in _VOLUMES_WITH_SECRET:
        if volume.get(plugin):
            yield Reference("Secret", (volume[plugin].get("secretRef") or {}).get("name", ""))

    yield Reference("Secret", (volume.get("azureFile") or {}).get("secretName", ""))
    csi = volume.get("csi")
    if csi:
        yield Reference("CSIDriver", csi.get("driver", ""))
        yield Reference("Secret", (csi.get("nodePublishSecretRef") or {}).get("name", ""))
        yield Reference(
            "SecretProviderClass",
            (csi.get("volumeAttributes") or {}).get("secretProviderClass", ""),
        )


def _data_references(parent: Mapping[str, Any], suffix: str) -> Iterator[Reference]:
    """Yields the required ConfigMaps and Secrets that one source of data refers to.

    ``suffix`` completes the name of the field: ``configMap`` in a volume, ``configMapRef`` in
    ``envFrom``, and ``configMapKeyRef`` in ``valueFrom``.
    """
    for kind, field in (("ConfigMap", "configMap"), ("Secret", "secret")):
        source = parent.get(field + suffix)
        if source and not source.get("optional"):
            for item in source.get("items") or [source]:
                yield Reference(
                    kind, source.get("name") or source.get("secretName", ""), item.get("key", "")
                )
