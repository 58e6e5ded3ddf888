"""Lists the kinds whose status is mostly a record of earlier operations, and caches them without it."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.list_cache import Compactor
from pytest_k8sha.clusters.kube.listing.summaries import Summaries, summarize
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import Object, value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot

RESOURCES = {"applications.argoproj.io"}


def objects_of(lists: Snapshot, kind: Kind) -> list[Object]:
    """Returns the objects of one of `RESOURCES`. If it lists them, it also stores their summaries."""
    whole = lists.cached(kind.api_version, kind.kind)
    if whole is not None:
        return whole
    return lists.once((objects_of, kind.qualified), partial(_list, lists, kind))


def _list(lists: Snapshot, kind: Kind) -> list[Object]:
    key = (kind.api_version, kind.kind)
    summaries = Summaries([], clock.epoch())
    compact = Compactor(*key)

    def reduce(page: list[Object]) -> None:
        summaries.objects.extend(summarize(obj, *key) for obj in page)
        page[:] = map(_reduced, page)
        compact(page)

    objects = lists.client.resource(*key).list(each_page=reduce)
    lists.summaries[key] = summaries
    return objects


def _reduced(obj: Object) -> Object:
    status = dict(obj.get("status") or {})
    status.pop("history", None)

    # Only the last operation names the hooks.
    results = value_at(status.pop("operationState", None), "syncResult.resources") or ()
    hooks = [result for result in results if result.get("hookType")]
    if hooks:
        status["operationState"] = {"syncResult": {"resources": hooks}}
    return {**obj, "status": status}
