"""Finds objects by kind and name, and distinguishes a missing object from one that cannot be read."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, RequestError
from pytest_k8sha.core.kubernetes.objects import value_at

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_GROUPS = {
    **dict.fromkeys(["CSIDriver", "CSINode", "StorageClass"], "storage.k8s.io"),
    **dict.fromkeys(["ResourceClaim", "ResourceClaimTemplate"], "resource.k8s.io"),
    "PriorityClass": "scheduling.k8s.io",
    "RuntimeClass": "node.k8s.io",
    "SecretProviderClass": "secrets-store.csi.x-k8s.io",
}


class Lookup:
    """Lists each kind once, on first use. Every method raises `Inconclusive` for a kind that cannot be listed."""

    def __init__(self, list_kind: Callable[[str, str], list[Object]]) -> None:
        self._list_kind = list_kind
        self._objects: dict[str, dict[str, dict[str, Object]]] = {}
        self._errors: dict[str, str] = {}

    def find(self, kind: str, name: str, namespace: str = "") -> Object | None:
        """Returns an object; None if it does not exist. The namespace is ignored for a cluster-scoped kind."""
        return self.by_name(kind, namespace).get(name) or self.by_name(kind).get(name)

    def by_name(self, kind: str, namespace: str = "") -> dict[str, Object]:
        """Returns the objects of a namespace, or those of a cluster-scoped kind."""
        if kind not in self._objects:
            self._load(kind)
        if kind in self._errors:
            raise Inconclusive(self._errors[kind])

        return self._objects[kind].get(namespace, {})

    def _load(self, kind: str) -> None:
        group = _GROUPS.get(kind, "")
        if kind.startswith(("Validating", "Mutating")):
            group = "admissionregistration.k8s.io"

        index = self._objects[kind] = {}
        try:
            for obj in self._list_kind(group, kind):
                metadata = obj["metadata"]
                index.setdefault(metadata.get("namespace", ""), {})[metadata["name"]] = obj
        except (RequestError, Inconclusive) as error:
            hint = ""
            if kind == "Secret":
                hint = "; `k8sha rbac --secrets` prints a role that may read them"
            self._errors[kind] = f"the {kind} objects are unknown: {error}{hint}"

    def volume_of(self, claim: str, namespace: str) -> Object | None:
        """Returns the PersistentVolume that a claim is bound to."""
        obj = self.find("PersistentVolumeClaim", claim, namespace)
        name = value_at(obj, "spec.volumeName")
        return self.find("PersistentVolume", name) if name else None
