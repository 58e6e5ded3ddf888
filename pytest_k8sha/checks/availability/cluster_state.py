"""Lists every kind that the login may read, and reuses what other checks and the copy have listed."""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.data_keys import cached_keys
from pytest_k8sha.clusters.kube.listing.summaries import Summaries, summarize
from pytest_k8sha.clusters.providers.twin import origin
from pytest_k8sha.clusters.providers.twin.resources import (
    API_SERVICES,
    DEFINITIONS,
    NOT_COPIED,
    REVISIONS,
    is_built_in,
)
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, RequestError, UsageError
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.models.diagnosis.state import ClusterState
from pytest_k8sha.models.nodes.new_nodes import NewNodes
from pytest_k8sha.models.workloads import inventory

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
    from pytest_k8sha.core.kubernetes.objects import Object

_BOOKKEEPING = NOT_COPIED | {"endpoints", "endpointslices.discovery.k8s.io", REVISIONS}
"""The control plane keeps many of these, and none describes the health of anything."""


def read(cluster: Cluster, namespaces: Collection[str]) -> ClusterState:
    """Returns the state of a cluster. Raises `RequestError` if pods may not be listed, or the API server fails."""
    key = (ClusterState, frozenset(namespaces))
    return cluster.snapshot.derived(key, partial(_read, cluster, namespaces), large=True)


def warnings(cluster: Cluster, namespaces: Collection[str]) -> list[Object]:
    """Returns the Warning events; those of the selected namespaces if the others may not be listed."""
    list_in = partial(cluster.client.resource("v1", "Event").list, fields="type=Warning")
    try:
        return list_in()
    except ApiError as error:
        if error.status != 403 or not namespaces:
            raise
    return [event for namespace in namespaces for event in list_in(namespace)]


def _read(cluster: Cluster, namespaces: Collection[str]) -> ClusterState:
    state = ClusterState(clock.epoch(), namespaces=namespaces, may_get_node=_node_offers(cluster))
    discovery = cluster.client.discovery

    # The APIServices tell which other groups are aggregated.
    for kind in sorted(
        discovery.preferred, key=lambda k: (k.qualified != API_SERVICES, k.qualified)
    ):
        if _is_worth_listing(state, kind):
            _add_kind(cluster, state, kind)

    for name in namespaces:
        if state.is_missing("", "Namespace", name):
            raise UsageError(f"cluster {cluster.name} has no such namespace", value=name)

    for group_version in discovery.unavailable:
        state.unread[f"*.{group_version.partition('/')[0]}"] = "their API is unavailable"

    _add_source(state, discovery.preferred)
    return state


def _is_worth_listing(state: ClusterState, kind: Kind) -> bool:
    if "list" not in kind.verbs or kind.qualified in _BOOKKEEPING:
        return False

    # Scanners keep gigabytes of reports.
    if kind.kind.endswith("Report") or kind.group.endswith("metrics.k8s.io"):
        return False

    # An aggregated API may compute its lists on demand.
    api_service = state.find("apiregistration.k8s.io", "APIService", f"{kind.version}.{kind.group}")
    return "status" in kind.subresources or not value_at(api_service, "spec.service")


def _add_kind(cluster: Cluster, state: ClusterState, kind: Kind) -> None:
    """Adds the objects of a kind, or else the reason why they are missing."""
    key = (kind.group, kind.kind)
    try:
        state.objects[key], state.listed_at[key] = _list_permitted(cluster.snapshot, state, kind)
    except RequestError as error:
        status = error.status if isinstance(error, ApiError) else None
        if status in {403, 404, 405} and kind.qualified != "pods":
            state.unread[kind.qualified] = "they may not be listed"
        elif is_built_in(kind.qualified):
            raise
        else:
            cluster.client.get("/version")  # raises if the API server itself is lost
            # Without the server's message: that of a conversion webhook may quote an object.
            state.errors[kind.qualified] = f"status {status}" if status else "no response"


def _list_permitted(lists: Snapshot, state: ClusterState, kind: Kind) -> Summaries:
    try:
        return _list_all(lists, kind)
    except ApiError as error:
        if error.status != 403 or not (state.namespaces and kind.namespaced) or _has_data(kind):
            raise

    state.partial.add((kind.group, kind.kind))
    objects = []
    for namespace in state.namespaces:
        objects += _request(lists, kind, namespace)
    return Summaries(objects, state.now)


def _list_all(lists: Snapshot, kind: Kind) -> Summaries:
    key = (kind.api_version, kind.kind)
    if _is_kept_whole(kind):
        return Summaries(lists.list(*key), lists.listed_at[key])

    if _has_data(kind):
        if key not in lists.summaries:
            started = clock.epoch()
            lists.summaries[key] = Summaries(cached_keys(lists, kind.kind), started)
        return lists.summaries[key]

    summaries = [summarize(obj, *key) for obj in lists.compressed(*key)]
    return Summaries(summaries, lists.listed_at[key])


def _request(lists: Snapshot, kind: Kind, namespace: str) -> list[Object]:
    def reduce(page: list[Object]) -> None:
        if not _is_kept_whole(kind):
            page[:] = [summarize(obj, kind.api_version, kind.kind) for obj in page]

    return lists.client.resource(kind.api_version, kind.kind).list(namespace, each_page=reduce)


def _has_data(kind: Kind) -> bool:
    return kind.qualified in {"secrets", "configmaps"}


def _is_kept_whole(kind: Kind) -> bool:
    return is_built_in(kind.qualified) and kind.qualified != DEFINITIONS and not _has_data(kind)


def _add_source(state: ClusterState, kinds: list[Kind]) -> None:
    """If the cluster is a copy, adds what it has recorded about its source."""
    facts = origin.facts_of(state.of_kind("", "Namespace"))
    if not facts:
        return

    state.copied_at = seconds_or_zero(facts["taken"])
    state.unread |= dict.fromkeys(facts["unread"], "they were not copied")

    # An empty list would mean that the source has no such objects.
    for kind in kinds:
        if kind.qualified in state.unread and not state.of_kind(kind.group, kind.kind):
            state.objects.pop((kind.group, kind.kind), None)

    for obj in facts.get(origin.UNHEALTHY, ()):
        state.put(obj)
    state.omitted = facts.get(origin.UNHEALTHY_OMITTED, {})


def _node_offers(cluster: Cluster) -> Callable[[Object], bool]:
    """Returns `ClusterState.may_get_node`. The autoscalers are read only if a pod is Pending."""

    @cache
    def new_nodes() -> NewNodes:
        return NewNodes(inventory.read(cluster))

    def may_get_node(spec: Object) -> bool:
        try:
            return bool(new_nodes().offer(spec, ()))
        except ApiError as error:
            if error.status != 403:
                raise
            return True

    return may_get_node
