"""Lists the objects from which backup coverage is judged, on a cluster or on its copy."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.listing.data_keys import cached_keys
from pytest_k8sha.clusters.providers.twin import origin
from pytest_k8sha.clusters.providers.twin.placeholders import PLACEHOLDER
from pytest_k8sha.clusters.providers.twin.snapshot import remedy_for
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, K8shaError, NotEvaluated
from pytest_k8sha.core.kubernetes.objects import is_kubernetes_group, name_of, with_default_spec
from pytest_k8sha.core.kubernetes.timestamps import seconds_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object


REDACTED = "are redacted in this copy; check the cluster itself, or take a new snapshot"
"""Ends the reason why settings with a placeholder cannot be judged."""
GRANT_ACCESS = "apply the role that `k8sha rbac` prints; for a snapshot, then take a new one"


class ClusterObjects:
    """The objects of one cluster. A kind that a copy could not read from its source never looks empty."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        self.cluster = cluster
        self._shared: dict[object, Any] = {}
        self._data_keys: dict[str, dict[tuple[str, str], Object] | None] = {}

    def shared[T](self, create: Callable[[ClusterObjects], T]) -> T:
        """Returns ``create(self)``, which is called once for all tools."""
        if create not in self._shared:
            self._shared[create] = create(self)
        result: T = self._shared[create]
        return result

    @cached_property
    def kinds(self) -> dict[tuple[str, str], Kind]:
        """The kinds that the cluster serves, by API group and name."""
        preferred = self.cluster.client.discovery.preferred
        return {(kind.group, kind.kind): kind for kind in preferred}

    def serves(self, group: str, kind: str) -> bool:
        return (group, kind) in self.kinds

    def list(self, group: str, kind: str) -> list[Object]:
        """Returns all objects of a kind; none if the cluster does not serve it.

        Raises `RequestError` if they cannot be listed, and `NotEvaluated` if they were not copied.
        """
        served = self.kinds.get((group, kind))
        if served is None:
            return []

        self.require_copied(served.qualified)
        items = self.cluster.snapshot.list(served.api_version, kind)
        if is_kubernetes_group(group):
            return items

        key = (with_default_spec, group, kind)
        return self.cluster.snapshot.once(key, lambda: with_default_spec(items))

    def compressed(self, group: str, kind: str) -> Sequence[Object]:
        """As `list`, for a kind that can be large: see `Snapshot.compressed`. An object may lack its ``spec``."""
        served = self.kinds.get((group, kind))
        if served is None:
            return []

        self.require_copied(served.qualified)
        return self.cluster.snapshot.compressed(served.api_version, kind)

    def data_keys(self, kind: str) -> dict[tuple[str, str], Object] | None:
        """Returns the Secrets or ConfigMaps without their values, by namespace and name. None if they are unknown."""
        if kind not in self._data_keys:
            self._data_keys[kind] = self._read_data_keys(kind)
        return self._data_keys[kind]

    def _read_data_keys(self, kind: str) -> dict[tuple[str, str], Object] | None:
        if not self.serves("", kind):
            return None

        try:
            self.require_copied(f"{kind.lower()}s")
            items = cached_keys(self.cluster.snapshot, kind)
        except K8shaError:  # many logins may not list Secrets
            return None
        return {(item["metadata"]["namespace"], name_of(item)): item for item in items}

    def require_copied(self, resource: str) -> None:
        """Raises `NotEvaluated` if the cluster is a copy that could not read a resource, such as ``cronjobs.batch``."""
        reason = self._source.get("unread", {}).get(resource)
        if reason:
            problem = f"this copy lacks the {resource} of its source ({reason})"
            raise NotEvaluated(problem, remedy=remedy_for(reason))

    @property
    def is_copy(self) -> bool:
        """Whether the cluster was created from a snapshot. Its objects then do not show which fields were written."""
        return bool(self._source.get("taken"))

    @cached_property
    def observed_at(self) -> float:
        """The Unix time that the objects describe: now, or for a copy the time of its snapshot."""
        taken = self._source.get("taken")
        return seconds_of(taken) if taken else clock.epoch()

    def age(self, timestamp: str) -> float:
        """Returns the seconds from a timestamp until `observed_at`."""
        return self.observed_at - seconds_of(timestamp)

    @cached_property
    def _source(self) -> Object:
        return origin.facts_of(self.cluster.snapshot.list("v1", "Namespace"))


def lacks_access(error: Exception) -> bool:
    """Whether `ClusterObjects.list` failed because the role or the snapshot does not include the kind."""
    return isinstance(error, NotEvaluated) or (isinstance(error, ApiError) and error.status == 403)


def is_redacted(value: object) -> bool:
    """Whether a copy has a placeholder in a value, or in a part of it."""
    return bool(PLACEHOLDER.search(str(value)))
