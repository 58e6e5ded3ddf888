"""The metadata and the keys of a cluster's Secrets and ConfigMaps, as far as the login may list them."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.data_keys import cached_keys
from pytest_k8sha.core.errors import NotEvaluated, RequestError
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

SECRETS_UNREAD = (
    "the Secrets were not read; `k8sha rbac --secrets` prints a role that may read them"
)


class Configuration:
    """Get it with ``objects.shared(Configuration)``. It uses the same lists as the checks of workloads."""

    def __init__(self, objects: ClusterObjects) -> None:
        self._objects = objects
        self.of_kind = cache(self._of_kind)

    def find(self, ref: ObjectRef) -> Object | None:
        """Returns a Secret or ConfigMap; None if it does not exist or cannot be read."""
        return (self.of_kind(ref.kind) or {}).get(ref)

    def is_missing(self, ref: ObjectRef) -> bool:
        """Whether a Secret or ConfigMap is known not to exist."""
        existing = self.of_kind(ref.kind)
        return existing is not None and ref not in existing

    def _of_kind(self, kind: str) -> dict[ObjectRef, Object] | None:
        """Returns all Secrets or ConfigMaps; None if they cannot be listed."""
        cluster = self._objects.cluster
        try:
            self._objects.require_copied(f"{kind.lower()}s")
            listed = cached_keys(cluster.snapshot, kind)
        except RequestError, NotEvaluated:
            return None

        objects = [{**obj, "apiVersion": "v1", "kind": kind} for obj in listed]
        return {ObjectRef.of(obj): obj for obj in objects}
