"""Decides whether a deployment tool deletes an object and creates it again, instead of updating it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.changes import managed_by, tools_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object


def always(
    manifest: Object, live: Object | None = None, source: ClusterSnapshot | None = None
) -> bool:
    """Whether every change recreates the object."""
    live = live or manifest
    objects = source.of_kind if source else lambda *_: ()
    return any(
        tool.always_recreates(tool.with_options(manifest, live, objects)) for tool in tools_of(live)
    )


def if_invalid(manifest: Object, live: Object, source: ClusterSnapshot) -> bool:
    """Whether the object is recreated if the API server rejects the update as invalid."""
    return always(manifest, live, source) or any(
        tool.is_hook(manifest)
        or tool.recreates_if_invalid(
            tool.with_options(manifest, live, source.of_kind), live, source.of_kind
        )
        for tool in tools_of(live)
    )


def along_with(
    changed: Collection[Key],
    desired: Mapping[Key, Object],
    live: Mapping[Key, Object],
    source: ClusterSnapshot,
) -> Iterator[Key]:
    """Yields the objects that are recreated because their source has a change. A new object counts for every source
    in its namespace."""
    sources = {managed_by(live[key]) for key in changed if key in live}
    namespaces = {key.namespace for key in changed if key not in live}
    for key in desired.keys() & live.keys():
        name = managed_by(live[key])
        if name and (name in sources or key.namespace in namespaces):
            for tool in tools_of(live[key]):
                if tool.recreates_unchanged(
                    tool.with_options(desired[key], live[key], source.of_kind)
                ):
                    yield key
