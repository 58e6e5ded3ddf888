"""Reads a snapshot of a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.clusters.kube.data_keys import without_masking
from pytest_k8sha.clusters.kube.objects import name_of, value_at
from pytest_k8sha.clusters.providers.twin import adaptation, definitions, origin, policies
from pytest_k8sha.clusters.providers.twin.redaction import redact, redact_all
from pytest_k8sha.clusters.providers.twin.resources import (
    BUILT_IN_GROUPS,
    DEFINITIONS,
    NOT_COPIED,
    REQUIRED,
    is_built_in,
)
from pytest_k8sha.clusters.providers.twin.snapshot import (
    CONNECTION_REMEDY,
    ClusterSnapshot,
    remedy_for,
)
from pytest_k8sha.core import clock, garbage_collection
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, RequestError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.clusters.kube.list_cache import Snapshot
    from pytest_k8sha.clusters.kube.resources import Object

_UNCACHED = ("secrets", "configmaps", DEFINITIONS)
_FIRST = (
    *REQUIRED,
    "replicasets.apps",
    "deployments.apps",
    "statefulsets.apps",
    "daemonsets.apps",
    DEFINITIONS,
)
"""Pods and their owners are read close together, so that they agree."""


def read(lists: Snapshot, source: str, *, with_map: bool = False) -> ClusterSnapshot:
    """Sends only GET requests, and uses the lists that are already cached. The snapshot of a twin has the name,
    version, time and unread resources of the twin's source.

    Raises `EnvironmentFailure` if nodes or pods may not be listed, or if the API server fails. A resource that may not
    be listed is left out, and so is one whose aggregated API or conversion webhook is down.
    """
    try:
        snapshot = _read(lists, source)
        snapshot.dependencies = declared_map(lists) if with_map else None
    except RequestError as error:
        cause, remedy = str(error), CONNECTION_REMEDY
        if isinstance(error, ApiError):  # its message may quote an object
            cause = f"GET {error.path} was answered with {error.status} {error.reason}"
            remedy = "log in to the cluster again" if error.status in {401, 403} else remedy
        raise EnvironmentFailure(f"{source} cannot be copied: {cause}", remedy=remedy) from error
    return snapshot


def _read(lists: Snapshot, source: str) -> ClusterSnapshot:
    version = lists.client.get("/version")["gitVersion"]
    discovery = lists.client.discovery
    snapshot = ClusterSnapshot(source, version, f"{clock.wall():%Y-%m-%dT%H:%M:%SZ}")
    kinds = {kind.qualified: kind for kind in discovery.preferred if "list" in kind.verbs}
    for resource in dict.fromkeys([*_FIRST, *kinds]):
        if (
            resource in kinds
            and resource not in NOT_COPIED
            and not resource.endswith("metrics.k8s.io")
        ):
            _read_kind(lists, kinds[resource], snapshot)

        if resource in REQUIRED and resource not in snapshot.objects:
            reason = snapshot.unread.get(resource, "discovery failed")
            problem = f"{source} cannot be copied: its {resource} cannot be listed ({reason})"
            raise EnvironmentFailure(problem, remedy=remedy_for(reason))

    for group in dict.fromkeys(
        group_version.partition("/")[0] for group_version in discovery.unavailable
    ):
        if group in BUILT_IN_GROUPS - discovery.groups:
            problem = f"{source} cannot be copied: the discovery of its API group {group} failed"
            raise EnvironmentFailure(problem, remedy=CONNECTION_REMEDY)
        snapshot.unread[f"*.{group}"] = "discovery failed"

    if origin.restore(snapshot):
        snapshot.objects = {
            name: list(map(adaptation.unmarked, items)) for name, items in snapshot.objects.items()
        }

    definitions.remove_conversion(snapshot)
    policies.relax(snapshot)
    return snapshot


def _read_kind(lists: Snapshot, kind: Kind, snapshot: ClusterSnapshot) -> None:
    resource = kind.qualified
    if not is_built_in(resource):
        if DEFINITIONS in snapshot.objects and resource not in map(name_of, snapshot[DEFINITIONS]):
            snapshot.unread[resource] = "served by an aggregated API"
            return
        if kind.kind.endswith("Report"):  # scanners keep gigabytes of them, which may quote secrets
            snapshot.unread[resource] = "reports are not copied"
            return

    try:
        snapshot.objects[resource] = _list(lists, kind)
    except RecursionError:
        snapshot.unread[resource] = "an object is nested too deeply"
    except RequestError as error:
        is_refused = (
            isinstance(error, ApiError)
            and error.status < 500
            and error.status not in {401, 408, 410, 429}
        )
        if not is_refused and not _needs_another_server(kind, snapshot):
            raise
        if not is_refused:
            lists.client.get("/version")  # raises if the API server itself is lost

        # Without the server's message: that of a conversion webhook may quote an object.
        reason = (
            f"{error.status} {error.reason}".strip()
            if isinstance(error, ApiError)
            else "no response"
        )
        snapshot.unread[resource] = reason


def _needs_another_server(kind: Kind, snapshot: ClusterSnapshot) -> bool:
    """Whether the API group may depend on a conversion webhook or an aggregated API server."""
    if is_built_in(kind.qualified):
        return False
    of_group = (
        definition
        for definition in snapshot[DEFINITIONS]
        if definition["spec"]["group"] == kind.group
    )
    has_webhook = any(
        value_at(definition, "spec.conversion.strategy") == "Webhook" for definition in of_group
    )
    return has_webhook or DEFINITIONS not in snapshot.objects


def _list(lists: Snapshot, kind: Kind) -> list[Object]:
    objects = lists.cached(kind.api_version, kind.kind)
    if objects is None and is_built_in(kind.qualified) and kind.qualified not in _UNCACHED:
        objects = lists.list(kind.api_version, kind.kind)
    if objects is not None:
        with garbage_collection.paused():
            return redact_all(objects)

    def redact_page(page: list[Object]) -> None:
        page[:] = [
            redact({**obj, "apiVersion": kind.api_version, "kind": kind.kind}) for obj in page
        ]

    return (
        without_masking(lists.client)
        .resource(kind.api_version, kind.kind)
        .list(each_page=redact_page)
    )
