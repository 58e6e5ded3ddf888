"""Lists the names and keys of Secrets or ConfigMaps. The values of each page are discarded when it arrives."""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.guard import Guard

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object


class _UnmaskedGuard(Guard):
    def learn_secrets(self, path: str, document: Any) -> None:
        """Does nothing: values that are discarded need no masking."""


def without_masking(client: Client) -> Client:
    """Return a read-only client that does not remember Secret values. The caller must discard them at once."""
    reader = copy.copy(client)
    reader.guard = _UnmaskedGuard(client.guard.cluster, Impact.OBSERVE, client.guard.run)
    return reader


def list_keys(client: Client, kind: str) -> list[Object]:
    """Return objects with a name, a namespace, and ``data`` with empty values. Helm's release records are omitted."""
    fields = "type!=helm.sh/release.v1" if kind == "Secret" else None
    return without_masking(client).resource("v1", kind).list(fields=fields, each_page=_keep_keys)


def _keep_keys(page: list[Object]) -> None:
    for index, item in enumerate(page):
        metadata = {field: item["metadata"][field] for field in ("name", "namespace")}
        if "deletionTimestamp" in item["metadata"]:
            metadata["deletionTimestamp"] = item["metadata"]["deletionTimestamp"]
            metadata["finalizers"] = item["metadata"].get("finalizers")

        keys = [*(item.get("data") or ()), *(item.get("binaryData") or ())]
        page[index] = {"metadata": metadata, "data": dict.fromkeys(keys, "")}
