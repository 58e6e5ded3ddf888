"""Loads a snapshot into a new local cluster."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import condition, name_of, value_at
from pytest_k8sha.clusters.providers.local import nodes
from pytest_k8sha.clusters.providers.local.commands import (
    APISERVER,
    CONTROLLER_MANAGER,
    KWOK,
    SCHEDULER,
)
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import (
    comparison,
    control_plane,
    controllers,
    gaps,
    origin,
    revisions,
)
from pytest_k8sha.clusters.providers.twin.adaptation import Adaptation
from pytest_k8sha.clusters.providers.twin.resources import (
    API_SERVICES,
    DEFINITIONS,
    NOT_COPIED,
    REVISIONS,
    is_built_in,
)
from pytest_k8sha.clusters.providers.twin.store import Store
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot

_LEASES = "leases.coordination.k8s.io"
_Type = tuple[str, str, str, bool]
"""A resource, its API version and kind, and whether it is namespaced."""


def load(
    state: ClusterState, snapshot: ClusterSnapshot, *, run: bool = True
) -> tuple[ClusterSnapshot, list[str]]:
    """Fills the etcd of a cluster, and starts the API server and, with ``run``, the other components. Returns the part
    of the snapshot that was loaded, and how the cluster differs from it after its controllers have run."""
    timeout = state.options["start_timeout"]
    client = nodes.connect(Path(state.kubeconfig), Path(state.place) / "config")
    store = Store(control_plane.etcd(state))
    faults = LocalProvider().faults(state)
    # Only the running API server tells what it serves. That is nearly always the stable versions.
    built_in = (
        _types(snapshot, resource) for resource in snapshot.objects if is_built_in(resource)
    )
    assumed = _loadable(
        snapshot, {t for types in built_in for t in types if re.search(r"\bv\d+$", t[1])}
    )
    _serve(assumed, state, client, run=run)
    kinds = (k for k in client.discovery.kinds if "watch" in k.verbs and is_built_in(k.qualified))
    snapshot = _loadable(
        snapshot, {(k.qualified, k.api_version, k.kind, k.namespaced) for k in kinds}
    )
    if snapshot.objects.keys() != assumed.objects.keys():
        faults.kill(APISERVER)
        for resource in assumed.objects.keys() - snapshot.objects.keys():
            store.delete(resource, assumed[resource])
        _serve(snapshot, state, client, run=run)

    differences = []
    if run:
        eventually(
            lambda: store.put(REVISIONS, revisions.reencoded(snapshot, client)),
            what="the copy lists its workloads",
            timeout=timeout,
            accept=lambda _: True,
        )
        for component in (KWOK, SCHEDULER, CONTROLLER_MANAGER):
            faults.start(component)

        pending = controllers.wait(snapshot, client, timeout)
        differences = comparison.differences(snapshot, client, timeout)
        differences += [f"not reconciled: {gaps.listed(pending)}"] if pending else []

    snapshot.notes += [
        f"The copy differs from the source: {difference}." for difference in differences
    ]
    store.put(
        "namespaces",
        [origin.recorded(client.resource("v1", "Namespace").get(origin.NAMESPACE), snapshot)],
    )
    return snapshot, differences


def _serve(snapshot: ClusterSnapshot, state: ClusterState, client: Client, *, run: bool) -> None:
    store = Store(control_plane.etcd(state))
    adaptation = Adaptation(snapshot, state.options["toleration"])
    store.put(_LEASES, [controllers.ORPHAN])
    for resource in snapshot.objects:
        objects = adaptation.objects(resource)
        is_reconciled = run and resource in controllers.WORKLOADS
        store.put(resource, map(controllers.unobserved, objects) if is_reconciled else objects)

    control_plane.start_api_server(state, client, lambda: _serves(client, snapshot))


def _serves(client: Client, snapshot: ClusterSnapshot) -> bool:
    """Whether the custom resources are served. The built-in ones are as soon as the API server is ready."""
    client.discovery.forget()
    served = {(kind.qualified, kind.api_version) for kind in client.discovery.kinds}
    custom = (
        (resource, items)
        for resource, items in snapshot.objects.items()
        if items and not is_built_in(resource)
    )
    return all((resource, items[0]["apiVersion"]) in served for resource, items in custom)


def _types(snapshot: ClusterSnapshot, resource: str) -> set[_Type]:
    return {
        (resource, o["apiVersion"], o["kind"], bool(o["metadata"].get("namespace")))
        for o in snapshot[resource]
    }


def _loadable(snapshot: ClusterSnapshot, served: set[_Type]) -> ClusterSnapshot:
    """Moves the resources that the cluster cannot serve to ``unread``, and adds missing namespaces. ``served`` are the
    built-in types."""
    for definition in snapshot[DEFINITIONS]:
        name = name_of(definition)
        spec = definition["spec"]
        if not is_built_in(name) and condition(definition, "Established").get("status") != "False":
            versions = (
                f"{spec['group']}/{version['name']}"
                for version in spec["versions"]
                if version.get("served")
            )
            served |= {
                (name, version, spec["names"]["kind"], spec["scope"] == "Namespaced")
                for version in versions
            }

    result = replace(snapshot, objects={}, unread=dict(snapshot.unread), notes=list(snapshot.notes))
    for resource, objects in snapshot.objects.items():
        # One that is unavailable would block the deletion of every namespace.
        if resource == API_SERVICES:
            if any(value_at(obj, "spec.service") for obj in objects):
                result.unread[resource] = "a copy has no aggregated APIs"
                result.notes += gaps.aggregated_apis(snapshot)
        elif not _types(snapshot, resource) <= served:
            result.unread[resource] = f"the copy does not serve them as {objects[0]['apiVersion']}"
        elif resource not in NOT_COPIED:
            result.objects[resource] = objects

    used = {
        obj["metadata"].get("namespace") for objects in result.objects.values() for obj in objects
    }
    namespace = {"apiVersion": "v1", "kind": "Namespace", "spec": {"finalizers": ["kubernetes"]}}
    missing = sorted(used - {None, "", *map(name_of, result["namespaces"])})
    result.objects["namespaces"] = [
        *result["namespaces"],
        *({**namespace, "metadata": {"name": n}} for n in missing),
    ]
    return result
