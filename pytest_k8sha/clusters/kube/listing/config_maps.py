"""Lists the ConfigMaps of a cluster once for the readers of their keys and those of their values."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.compressed_list import CompressedList
from pytest_k8sha.clusters.kube.resources import storage_key

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
    from pytest_k8sha.core.kubernetes.objects import Object

MAX_CACHED_BYTES = 64 * 2**20
"""Above this size, each reader lists them again. Certificate bundles and archives hardly compress."""


def list_config_maps(lists: Snapshot, each_page: Callable[[list[Object]], None]) -> list[Object]:
    """Returns what ``each_page`` leaves of the ConfigMaps, as `Resource.list` does. A read-only run caches them."""
    cached_pages: list[CompressedList] = lists.derived(list_config_maps, list)
    if cached_pages:
        return _from_cache(cached_pages, each_page)

    pages = []
    size = 0

    def keep_and_reduce(page: list[Object]) -> None:
        nonlocal size
        if size <= MAX_CACHED_BYTES:
            pages.append(CompressedList(page))
            size += pages[-1].uncompressed_bytes
        each_page(page)

    objects = lists.client.resource("v1", "ConfigMap").list(each_page=keep_and_reduce)
    if size <= MAX_CACHED_BYTES:
        cached_pages += pages
    return objects


def _from_cache(
    pages: list[CompressedList], each_page: Callable[[list[Object]], None]
) -> list[Object]:
    # If the list had to start again, an object is on two pages.
    by_key = {}
    for compressed in pages:
        page = list(compressed)
        each_page(page)
        for obj in page:
            by_key[storage_key(obj)] = {"apiVersion": "v1", "kind": "ConfigMap", **obj}

    return [by_key[key] for key in sorted(by_key)]
