"""Finds objects by kind and name, and distinguishes a missing object from one that cannot be read."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, RequestError

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.objects import Object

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
        """The namespace is ignored for a cluster-scoped kind."""
        return self.by_name(kind, namespace).get(name) or self.by_name(kind).get(name)

    def by_name(self, kind: str, namespace: str = "") -> dict[str, Object]:
        if kind not in self._objects:
            index = self._objects[kind] = {}
            group = (
                "admissionregistration.k8s.io"
                if kind.startswith(("Validating", "Mutating"))
                else ""
            )
            try:
                for obj in self._list_kind(_GROUPS.get(kind, group), kind):
                    index.setdefault(obj["metadata"].get("namespace", ""), {})[
                        obj["metadata"]["name"]
                    ] = obj
            except (RequestError, Inconclusive) as error:
                hint = (
                    "; `k8sha rbac --secrets` prints a role that may read them"
                    if kind == "Secret"
                    else ""
                )
                self._errors[kind] = f"the {kind} objects are unknown: {error}{hint}"
        if kind in self._errors:
            raise Inconclusive(self._errors[kind])

        return self._objects[kind].get(namespace, {})

    def volume_of(self, claim: str, namespace: str) -> Object | None:
        """The PersistentVolume that a claim is bound to."""
        name = (
            (self.find("PersistentVolumeClaim", claim, namespace) or {})
            .get("spec", {})
            .get("volumeName")
        )
        return self.find("PersistentVolume", name) if name else None
