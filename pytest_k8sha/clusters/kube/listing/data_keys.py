"""Lists the names and keys of Secrets or ConfigMaps. The values of each page are discarded when it arrives."""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.guard import Guard

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object

_ORIGIN_ANNOTATIONS = ("/tracking-id", "/reconcile", "/hook", "/service-account.name")
"""The endings of annotations that say what manages an object. Others can hold a copy of its values."""


class _UnmaskedGuard(Guard):
    def learn_secrets(self, path: str, document: Any) -> None:
        """Does nothing: values that are discarded need no masking."""


def without_masking(client: Client) -> Client:
    """Return a read-only client that does not remember Secret values. The caller must discard them at once."""
    reader = copy.copy(client)
    reader.guard = _UnmaskedGuard(client.guard.cluster, Impact.OBSERVE, client.guard.run)
    return reader


def list_keys(client: Client, kind: str) -> list[Object]:
    """Return objects with their name and origin, and ``data`` with empty values. Helm's release records are omitted."""
    fields = "type!=helm.sh/release.v1" if kind == "Secret" else None
    return without_masking(client).resource("v1", kind).list(fields=fields, each_page=_keep_keys)


def _keep_keys(page: list[Object]) -> None:
    for index, item in enumerate(page):
        metadata = {field: item["metadata"][field] for field in ("name", "namespace")}
        if "deletionTimestamp" in item["metadata"]:
            metadata["deletionTimestamp"] = item["metadata"]["deletionTimestamp"]
            metadata["finalizers"] = item["metadata"].get("finalizers")

        keys = [*(item.get("data") or ()), *(item.get("binaryData") or ())]
        page[index] = {
            "metadata": metadata | _origin(item["metadata"]),
            "data": dict.fromkeys(keys, ""),
        }


def _origin(metadata: Object) -> Object:
    """Returns the metadata that shows what created an object."""
    annotations = metadata.get("annotations") or {}
    managers = metadata.get("managedFields") or ()
    origin = {field: metadata.get(field) for field in ("generateName", "labels", "ownerReferences")}
    origin["annotations"] = {
        key: value for key, value in annotations.items() if key.endswith(_ORIGIN_ANNOTATIONS)
    }
    origin["managedFields"] = [{"manager": entry.get("manager", "")} for entry in managers]
    return {field: value for field, value in origin.items() if value}
