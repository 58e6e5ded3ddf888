"""Loads a snapshot into a new local cluster."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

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
    unhealthy,
)
from pytest_k8sha.clusters.providers.twin.adaptation import Adaptation, belongs_to_control_plane
from pytest_k8sha.clusters.providers.twin.resources import (
    API_SERVICES,
    DEFINITIONS,
    NOT_COPIED,
    REVISIONS,
    is_built_in,
)
from pytest_k8sha.clusters.providers.twin.store import Store
from pytest_k8sha.core.kubernetes.conditions import is_condition_false
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object

_LEASES = "leases.coordination.k8s.io"


class _Type(NamedTuple):
    """What must match for an API server to serve the stored objects of a resource."""

    resource: str
    api_version: str
    kind: str
    namespaced: bool


def load(
    state: ClusterState,
    snapshot: ClusterSnapshot,
    *,
    run: bool = True,
    omitted: Collection[str] = (),
) -> tuple[ClusterSnapshot, list[str]]:
    """Fills the etcd of a cluster, and starts the API server and, with ``run``, the other components. Returns the part
    of the snapshot that was loaded, and how the cluster differs from it after its controllers have run.

    The objects of the ``omitted`` resources are not written; the caller can `write` them later.
    """
    client = nodes.connect(Path(state.kubeconfig), Path(state.place) / "config")
    store = Store(control_plane.etcd(state))
    faults = LocalProvider().faults(state)
    hidden = unhealthy.hidden_by_copy(snapshot)
    omitted_counts = unhealthy.omitted(snapshot)

    # Only the running API server tells what it serves. That is nearly always the stable versions, so start with those,
    # and start again only if the guess was wrong.
    assumed = _loadable(snapshot, _stable_built_in_types(snapshot))
    _serve(assumed, state, client, omitted, run=run)

    snapshot = _loadable(snapshot, _served_built_in_types(client))
    if snapshot.objects.keys() != assumed.objects.keys():
        faults.kill(APISERVER)
        for resource in assumed.objects.keys() - snapshot.objects.keys():
            store.delete(resource, assumed[resource])
        _serve(snapshot, state, client, omitted, run=run)

    differences = []
    if run:
        pending = start_controllers(state, snapshot, client)
        differences = comparison.differences(snapshot, client, state.options["start_timeout"])
        if pending:
            differences.append(f"not reconciled: {gaps.listed(pending)}")

    for difference in differences:
        snapshot.notes.append(f"The copy differs from the source: {difference}.")

    namespace = client.resource("v1", "Namespace").get(origin.NAMESPACE)
    store.put("namespaces", [origin.recorded(namespace, snapshot, hidden, omitted_counts)])
    return snapshot, differences


def write(
    state: ClusterState, snapshot: ClusterSnapshot, resources: Iterable[str], *, run: bool
) -> None:
    """Writes the objects of some resources directly to etcd. With ``run``, `start_controllers` must follow."""
    store = Store(control_plane.etcd(state))
    adaptation = Adaptation(snapshot, state.options["toleration"])
    for resource in resources:
        objects = adaptation.objects(resource)
        is_reconciled = run and resource in controllers.WORKLOADS
        store.put(resource, map(controllers.unobserved, objects) if is_reconciled else objects)


def start_controllers(state: ClusterState, snapshot: ClusterSnapshot, client: Client) -> list[str]:
    """Starts KWOK, the scheduler and the controllers. Returns the workloads that they did not reconcile."""
    store = Store(control_plane.etcd(state))
    timeout = state.options["start_timeout"]
    eventually(
        lambda: store.put(REVISIONS, revisions.reencoded(snapshot, client)),
        what="the copy lists its workloads",
        timeout=timeout,
        accept=lambda _: True,
    )

    faults = LocalProvider().faults(state)
    for component in (KWOK, SCHEDULER, CONTROLLER_MANAGER):
        faults.start(component)

    return controllers.wait(snapshot, client, timeout)


def _stable_built_in_types(snapshot: ClusterSnapshot) -> set[_Type]:
    """Returns the snapshot's built-in types that are neither alpha nor beta."""
    types = set[_Type]()
    for resource in snapshot.objects:
        if is_built_in(resource):
            types |= _types(snapshot, resource)
    return {type_ for type_ in types if re.search(r"\bv\d+$", type_.api_version)}


def _served_built_in_types(client: Client) -> set[_Type]:
    return {
        _Type(kind.qualified, kind.api_version, kind.kind, kind.namespaced)
        for kind in client.discovery.kinds
        if "watch" in kind.verbs and is_built_in(kind.qualified)
    }


def _serve(
    snapshot: ClusterSnapshot,
    state: ClusterState,
    client: Client,
    omitted: Collection[str],
    *,
    run: bool,
) -> None:
    """Writes the objects directly to etcd, and then starts the API server."""
    Store(control_plane.etcd(state)).put(_LEASES, [controllers.ORPHAN])
    resources = [resource for resource in snapshot.objects if resource not in omitted]
    write(state, snapshot, resources, run=run)

    def is_complete() -> bool:
        return serves(client, snapshot) and _has_control_plane_objects(client, snapshot)

    control_plane.start_api_server(state, client, is_complete)


def _has_control_plane_objects(client: Client, snapshot: ClusterSnapshot) -> bool:
    """Whether the API server has created its own Service and ConfigMaps, which it does only after it is ready."""
    for obj in (*snapshot["services"], *snapshot["configmaps"]):
        if not belongs_to_control_plane(obj):
            continue

        resource = client.resource("v1", obj["kind"])
        if not resource.find(name_of(obj), obj["metadata"]["namespace"]):
            return False
    return True


def serves(client: Client, snapshot: ClusterSnapshot) -> bool:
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
        _Type(resource, obj["apiVersion"], obj["kind"], bool(obj["metadata"].get("namespace")))
        for obj in snapshot.objects[resource]
    }


def _custom_types(snapshot: ClusterSnapshot) -> Iterator[_Type]:
    """Yields the types that the snapshot's CustomResourceDefinitions serve."""
    for definition in snapshot[DEFINITIONS]:
        name = name_of(definition)
        if is_built_in(name) or is_condition_false(definition, "Established"):
            continue

        spec = definition["spec"]
        for version in spec["versions"]:
            if version.get("served"):
                api_version = f"{spec['group']}/{version['name']}"
                yield _Type(name, api_version, spec["names"]["kind"], spec["scope"] == "Namespaced")


def _loadable(snapshot: ClusterSnapshot, built_in: set[_Type]) -> ClusterSnapshot:
    """Moves the resources that the cluster cannot serve to ``unread``, and adds missing namespaces. ``built_in`` are
    the built-in types that it serves."""
    served = built_in.union(_custom_types(snapshot))

    result = replace(snapshot, objects={}, unread=dict(snapshot.unread), notes=list(snapshot.notes))
    for resource, objects in snapshot.objects.items():
        # An APIService that is unavailable would block the deletion of every namespace.
        if resource == API_SERVICES:
            if any(value_at(obj, "spec.service") for obj in objects):
                result.unread[resource] = "a copy has no aggregated APIs"
                result.notes += gaps.aggregated_apis(snapshot)
        elif not _types(snapshot, resource) <= served:
            result.unread[resource] = f"the copy does not serve them as {objects[0]['apiVersion']}"
        elif resource not in NOT_COPIED:
            result.objects[resource] = objects

    result.objects["namespaces"] = [*result["namespaces"], *_missing_namespaces(result)]
    return result


def _missing_namespaces(snapshot: ClusterSnapshot) -> list[Object]:
    """Returns a Namespace for each that the objects are in, and that the snapshot lacks."""
    used = set()
    for objects in snapshot.objects.values():
        used |= {obj["metadata"].get("namespace") for obj in objects}

    existing = {name_of(namespace) for namespace in snapshot["namespaces"]}
    missing = used - existing - {None, ""}
    template = {"apiVersion": "v1", "kind": "Namespace", "spec": {"finalizers": ["kubernetes"]}}
    return [{**template, "metadata": {"name": name}} for name in sorted(missing)]
