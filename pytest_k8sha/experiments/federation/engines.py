"""The protocol of federation engines, which propagate objects to every cluster of a fleet, and the built-in engine,
which applies them to each cluster directly.

A system adds engines through `FEDERATION_ENGINES`, a pytest plugin through ``pytest_k8sha_federation_engines``.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core.errors import K8shaError, UsageError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.wait import parallel_map

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

    Make = Callable[[Mapping[str, ConnectedCluster]], "FederationEngine"]


@dataclass(frozen=True)
class ClusterOverride:
    """A per-cluster ``value`` for one field of an object. ``path`` is the sequence of keys to that field."""

    cluster: str
    key: Key
    path: tuple[str, ...]
    value: Any


class FederationEngine(Protocol):
    """Propagates objects to the clusters of one fleet. Its constructor gets the clusters by name and uses those that it
    needs, such as the one with its control plane.

    Every method may raise `K8shaError`. None waits for the clusters to reach the desired state: that is measured.

    Declare the class with ``Lazy("FederationEngine", ".federation_engines:FEDERATION_ENGINES")``. If a hub cluster
    holds the objects, subclass `HubEngine`. The checks call an engine like this::

        engine = ExampleEngine({"east": east, "west": west})
        engine.apply(objects)
        eventually(lambda: not any(engine.status().values()), timeout=60)
        engine.remove(objects)
    """

    name: str
    marks: tuple[str, ...]
    """The prefixes of the labels and annotations that the engine adds to objects."""

    def members(self) -> Sequence[str]:
        """Returns the clusters that the engine propagates to."""

    def apply(self, objects: Sequence[Object], own: Sequence[ClusterOverride] = ()) -> None:
        """Requests that every member has these objects, with its overrides applied."""

    def status(self) -> Mapping[str, str]:
        """Returns the engine's own status of the last request, by member; an empty string means no problem."""

    def remove(self, objects: Sequence[Object]) -> None:
        """Requests that the objects are deleted from every member."""


class EachMember:
    """Applies to each member directly, in parallel. An error in one does not stop the others; `status` reports it."""

    name = "none"
    marks: tuple[str, ...] = ()

    def __init__(self, clusters: Mapping[str, ConnectedCluster]) -> None:
        self.clusters = dict(clusters)
        self._errors: dict[str, str] = {}

    def members(self) -> Sequence[str]:
        return list(self.clusters)

    def apply(self, objects: Sequence[Object], own: Sequence[ClusterOverride] = ()) -> None:
        self._at_each(
            lambda name: put(
                self.clusters[name],
                [customize_for_cluster(manifest, name, own) for manifest in objects],
            )
        )

    def status(self) -> Mapping[str, str]:
        return {name: self._errors.get(name, "") for name in self.clusters}

    def remove(self, objects: Sequence[Object]) -> None:
        self._at_each(lambda name: take(self.clusters[name], objects))

    def _at_each(self, work: Callable[[str], None]) -> None:
        def apply(name: str) -> str:
            try:
                work(name)
            except K8shaError as error:
                return str(error)
            return ""

        errors = parallel_map(apply, self.clusters, workers=max(1, len(self.clusters)))
        self._errors = dict(zip(self.clusters, errors, strict=True))


def put(cluster: ConnectedCluster, objects: Iterable[Object]) -> None:
    """Applies objects to one cluster. A missing namespace is created, so that the run owns it."""
    for manifest in objects:
        if manifest["kind"] == "Namespace":
            namespaces = cluster.resource("v1", "Namespace")
            if namespaces.find(manifest["metadata"]["name"]) is None:
                namespaces.create(manifest)
                continue
        cluster.apply([manifest])


def take(cluster: ConnectedCluster, objects: Iterable[Object]) -> None:
    """Deletes objects from one cluster in reverse order. Missing objects are ignored."""
    for manifest in reversed(list(objects)):
        key = Key.of(manifest)
        cluster.resource(manifest["apiVersion"], key.kind).delete(
            key.name, key.namespace, missing_ok=True
        )


def customize_for_cluster(manifest: Object, cluster: str, own: Iterable[ClusterOverride]) -> Object:
    """Returns a copy of a manifest with the overrides of one cluster applied."""
    customized = copy.deepcopy(manifest)
    for override in own:
        if override.cluster != cluster or override.key != Key.of(manifest):
            continue
        parent = customized
        for step in override.path[:-1]:
            parent = parent.setdefault(step, {})
        parent[override.path[-1]] = override.value
    return customized


FEDERATION_ENGINES: ExtensionPoint[Make] = ExtensionPoint(
    "FederationEngine", type[FederationEngine]
)
"""The engines of outside systems: classes that implement `FederationEngine` and take the clusters by name."""


def known(extra: Iterable[Make] = ()) -> dict[str, Make]:
    """Returns the engines by name: the built-in one, those of installed systems, and ``extra``.

    Raises `UsageError` for a missing or duplicate name.
    """
    engines: dict[str, Make] = {}
    for engine in (EachMember, *FEDERATION_ENGINES.merged_with(extra)):
        name = str(getattr(engine, "name", ""))
        if not name or name in engines:
            raise UsageError("a federation engine needs a unique name", value=name or repr(engine))
        engines[name] = engine
    return engines
