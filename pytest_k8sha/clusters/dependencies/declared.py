"""Reads the dependencies that a cluster's objects declare. Reads no Secret, and keeps no value.

The result is a `DependencyMap`, which has:

* *edges*, each from a caller to a target. A Deployment with the variable ``DB=postgres://db:5432``
  calls the Service ``db``, and an Ingress or a route calls the Services that it names and that of
  its controller;
* *unresolved addresses*, which seem to mean a Service, and name none;
* *backends*: the workloads that answer for each Service;
* *gaps*: what could not be read, and why. Functions add to the ``gaps`` that they are given.

Callers and targets in the cluster are named ``Kind namespace/name``. Start at `declared_map`.

In a copy of a cluster the addresses are redacted. So the map of the source is stored in an
annotation (`packed`), and merged with what the copy's own objects declare.
"""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.addresses import Address, addresses
from pytest_k8sha.clusters.dependencies.controllers import Controllers
from pytest_k8sha.clusters.dependencies.edges import Edge, UnresolvedAddress
from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API, route_edges
from pytest_k8sha.clusters.dependencies.services import Services
from pytest_k8sha.clusters.dependencies.settings import (
    config_map_names,
    disabled_prefixes,
    settings,
)
from pytest_k8sha.clusters.dependencies.unresolved import Meaning, meaning, meaning_of_port
from pytest_k8sha.clusters.kube.listing.config_maps import list_config_maps
from pytest_k8sha.clusters.kube.listing.data_keys import without_masking
from pytest_k8sha.core.errors import ApiError, KindNotServed, RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.label_index import SelectorIndex
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import plural_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.settings import ConfigMaps
    from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
    from pytest_k8sha.core.kubernetes.objects import Object

ANNOTATION = "k8sha.dev/dependencies"
"""On the namespace kube-system of a copy, whose values are redacted: the map of its source."""
MAX_EDGES = 50_000
"""So many fit into one line of a snapshot or a record."""
MAX_UNRESOLVED = 1_000
_MAX_ANNOTATION = 200_000  # all annotations of an object may have 256 KiB
# The limit in bytes for a decompressed annotation, which may be a decompression bomb.
_MAX_UNPACKED = 2**25
_WORKLOADS = {"Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob"}
# The kinds to list, by API version. ReplicaSets only link pods to their Deployments.
_KINDS = {
    "apps/v1": ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"),
    "batch/v1": ("CronJob", "Job"),
    "v1": ("Pod", "Service"),
    "networking.k8s.io/v1": ("Ingress",),
}


def map_of(objects: Sequence[Object]) -> DependencyMap:
    """Returns the map of these objects, which need namespaces."""
    config_maps = {}
    for obj in objects:
        if obj["kind"] == "ConfigMap":
            data = obj.get("data") or {}
            config_maps[_namespace_and_name(obj)] = {key: str(text) for key, text in data.items()}

    return _build_map(objects, lambda _: config_maps, {})


def declared_map(lists: Snapshot, namespaces: Collection[str] = ()) -> DependencyMap:
    """Returns the calls from ``namespaces``, or from all. A kind that may not be listed becomes a gap. Raises
    `RequestError` if the API server fails."""
    result = lists.derived(("dependency map", *namespaces), lambda: _read_map(lists, namespaces))
    if not namespaces:
        return result

    edges = [edge for edge in result.edges if _namespace_of(edge.caller) in namespaces]
    unresolved = [entry for entry in result.unresolved if _namespace_of(entry.caller) in namespaces]
    return result.only(edges).with_unresolved(unresolved)


def with_backends(lists: Snapshot, edges: Collection[Edge]) -> DependencyMap:
    """Returns a map of ``edges`` that has the workloads behind their Services."""
    namespaces = {_namespace_of(edge.target) for edge in edges} - {""}
    gaps = dict[str, str]()
    objects = _list_kinds(lists, _KINDS, namespaces, gaps) if namespaces else []
    return DependencyMap((), _backends(pods_by_workload(objects), objects), gaps).only(edges)


def workloads_and_services(lists: Snapshot, namespaces: Collection[str] = ()) -> set[str]:
    """Returns the names that the callers and targets in ``namespaces``, or in all, can have in a map."""
    objects = _list_kinds(lists, _KINDS, namespaces, {})
    services = {str(ObjectRef.of(obj)) for obj in objects if obj["kind"] == "Service"}
    return services.union(pods_by_workload(objects))


def packed(dependencies: DependencyMap) -> str:
    """Returns the map as the value of `ANNOTATION`: JSON, compressed, in base64.

    A map that does not fit is replaced by one that has only a gap.
    """
    text = base64.b64encode(zlib.compress(json.dumps(dependencies.as_dict()).encode())).decode()
    too_large = DependencyMap(gaps={"the edges of the source": "they are too many for a twin"})
    if len(text) <= _MAX_ANNOTATION:
        return text
    return packed(too_large)


def _map_of_source(lists: Snapshot) -> DependencyMap | None:
    """Returns the map that a copy has from its source. None unless the cluster is a copy."""
    with ApiError.suppress(403, 404), suppress(KindNotServed):
        text = annotations_of(lists.namespace("kube-system")).get(ANNOTATION)
        if text:
            return DependencyMap.from_dict(_unpacked(text))
    return None


def _unpacked(text: str) -> object:
    """Reverses `packed`. Returns None for an invalid text, which `DependencyMap.from_dict` reports as a gap."""
    try:
        compressed = base64.b64decode(text)
        return json.loads(zlib.decompressobj().decompress(compressed, _MAX_UNPACKED))
    except ValueError, RecursionError, zlib.error:
        return None


def _read_map(lists: Snapshot, namespaces: Collection[str]) -> DependencyMap:
    """Lists the objects of these namespaces, or of all, and builds their map."""
    gaps = dict[str, str]()
    source_map = _map_of_source(lists)

    kinds = _KINDS | _route_kinds(lists)
    objects = _list_kinds(lists, kinds, namespaces, gaps)
    if namespaces:  # their workloads may call any Service
        service_gaps = dict[str, str]()
        objects += _list_kind("Service", lambda _: lists.current("v1", "Service"), (), service_gaps)
        gaps |= {f"{kind} of other namespaces": reason for kind, reason in service_gaps.items()}

    objects += _list_route_parents(lists, objects)

    if source_map:  # the values of a copy's ConfigMaps are redacted, so they are not read
        merged = source_map.merged(_build_map(objects, lambda _: {}, gaps))
        # A change that is rehearsed on the copy may have added the Service.
        services = Services(obj for obj in objects if obj["kind"] == "Service")
        return merged.with_unresolved(
            address for address in merged.unresolved if _is_still_unresolved(address, services)
        )

    read_config_maps = partial(_read_config_maps, lists, namespaces, gaps)
    return _build_map(objects, read_config_maps, gaps)


def _is_still_unresolved(address: UnresolvedAddress, services: Services) -> bool:
    namespace = _namespace_of(address.caller)
    if address.port:
        return services.lacks_port(address.host, address.port, namespace)
    return not services.has_name(address.host, namespace)


def _list_route_parents(lists: Snapshot, objects: Sequence[Object]) -> list[Object]:
    """Lists the IngressClasses and Gateways, if there are routes. They only help to find controllers."""
    kinds = {obj["kind"] for obj in objects}
    parents = []
    if "Ingress" in kinds:
        with suppress(RequestError, KindNotServed):
            parents += lists.current("networking.k8s.io/v1", "IngressClass")
    if any(kind.endswith("Route") for kind in kinds):
        with suppress(RequestError, KindNotServed):
            parents += lists.current(f"{GATEWAY_API}/v1", "Gateway")
    return parents


def _route_kinds(lists: Snapshot) -> dict[str, list[str]]:
    """Returns the Gateway API's kinds of routes that the cluster serves, by API version."""
    return grouped(
        (kind.api_version, kind.kind)
        for kind in lists.client.discovery.preferred
        if kind.group == GATEWAY_API and kind.kind.endswith("Route")
    )


def _read_config_maps(
    lists: Snapshot,
    namespaces: Collection[str],
    gaps: dict[str, str],
    names: Collection[tuple[str, str]],
) -> ConfigMaps:
    """Returns the data of these ConfigMaps. The others are dropped page by page."""

    def keep_used(page: list[Object]) -> None:
        page[:] = [obj for obj in page if _namespace_and_name(obj) in names]

    client = without_masking(lists.client)

    def list_in(namespace: str) -> list[Object]:
        if not namespace:
            return list_config_maps(lists, keep_used)
        return client.resource("v1", "ConfigMap").list(namespace, each_page=keep_used)

    used = _list_kind("ConfigMap", list_in, namespaces, gaps)
    return {_namespace_and_name(obj): obj.get("data") or {} for obj in used}


def _list_kinds(
    lists: Snapshot,
    kinds: Mapping[str, Sequence[str]],
    namespaces: Collection[str],
    gaps: dict[str, str],
) -> list[Object]:
    """Lists several kinds, given by API version, as `_list_kind` does."""
    objects = []
    for version, names in kinds.items():
        for kind in names:
            objects += _list_kind(kind, partial(lists.current, version, kind), namespaces, gaps)
    return objects


def _list_kind(
    kind: str,
    list_in: Callable[[str], list[Object]],
    namespaces: Collection[str],
    gaps: dict[str, str],
) -> list[Object]:
    """Lists one kind in these namespaces, or in all. Adds it to ``gaps`` if it may not be listed."""
    objects = []
    for namespace in namespaces or [""]:
        try:
            with suppress(KindNotServed):
                objects += list_in(namespace)
        except RequestError as error:
            status = error.status if isinstance(error, ApiError) else 0
            # Any failure to list routes is only a gap, since they may need a conversion webhook.
            if status not in {403, 404} and not kind.endswith("Route"):
                raise

            reason = "no permission to list them" if status == 403 else "the request failed"
            gaps[plural_of(kind)] = reason
    return objects


def _build_map(
    objects: Sequence[Object],
    read_config_maps: Callable[[set[tuple[str, str]]], ConfigMaps],
    gaps: dict[str, str],
) -> DependencyMap:
    """Builds the map from the routes, and from the addresses in the settings of each workload."""
    workloads = pods_by_workload(objects)
    services = Services(obj for obj in objects if obj["kind"] == "Service")
    backends = _backends(workloads, objects)
    # The first entry is the workload's template, or one of its pods if it has no template.
    specs = {name: pods[0].get("spec") or {} for name, pods in workloads.items()}

    used_config_maps = set[tuple[str, str]]()
    for name, spec in specs.items():
        namespace = _namespace_of(name)
        used_config_maps.update((namespace, used) for used in config_map_names(spec))
    config_maps = read_config_maps(used_config_maps) if used_config_maps else {}

    edges = set(_edges_of_routes(objects, services))

    # A workload behind a route often has its own public host name in a setting, such as its base
    # URL. That is no dependency. The detail of a route's edge is its host.
    own_hosts = set[tuple[str, str]]()
    for edge in edges:
        own_hosts.update((edge.detail, workload) for workload in backends.get(edge.target, ()))

    namespaces = {_namespace_and_name(obj)[0] for obj in objects}
    calls, unresolved = _read_settings(specs, config_maps, services, namespaces)
    if any(
        kind.startswith("Services") for kind in gaps
    ):  # any name may be that of an unread Service
        unresolved = []

    for edge in calls:
        calls_own_service = edge.caller in backends.get(edge.target, ())
        if not calls_own_service and (edge.target, edge.caller) not in own_hosts:
            edges.add(edge)

    if len(edges) > MAX_EDGES:
        gaps["further edges"] = f"a map has at most {MAX_EDGES:,}"

    dependencies = DependencyMap((), backends, gaps).only(sorted(edges)[:MAX_EDGES])
    return dependencies.with_unresolved(unresolved[:MAX_UNRESOLVED])


def _edges_of_routes(objects: Sequence[Object], services: Services) -> Iterator[Edge]:
    """Yields the edges from each route to its backends, and to the Service of its controller or gateway."""
    controllers = Controllers(objects)
    for obj in objects:
        edges = list(route_edges(obj, services))
        if not edges:
            continue

        yield from edges
        for service in controllers.of(obj):
            for host in {edge.detail for edge in edges}:
                yield Edge(edges[0].caller, str(ObjectRef.of(service)), 0, "route", host)


def _read_settings(
    specs: Mapping[str, Object],
    config_maps: ConfigMaps,
    services: Services,
    namespaces: Collection[str],
) -> tuple[list[Edge], list[UnresolvedAddress]]:
    """Returns the edges for the addresses in each workload's pod spec, and the addresses that name no Service."""

    @cache  # workloads often share a ConfigMap or a variable
    def addresses_in(text: str, key: str) -> list[Address]:
        return sorted(set(addresses(text, key)))

    edges = []
    unresolved = []
    for name, spec in specs.items():
        namespace = _namespace_of(name)
        for source, detail, key, text in settings(spec, namespace, config_maps):
            for address in addresses_in(text, key):
                resolved = services.resolve(address, namespace)
                if resolved:
                    target, port = resolved
                    edges.append(Edge(name, target, port, source, detail))

                missing_port = 0
                if services.lacks_port(address.host, address.port, namespace):
                    missing_port = address.port
                    meant = meaning_of_port(address, source, spec, text)
                elif resolved or services.has_name(address.host, namespace):
                    continue
                else:
                    meant = meaning(address, source, spec, namespaces)
                if meant is Meaning.NO:
                    continue

                is_unused = key.startswith(disabled_prefixes(spec, namespace, config_maps))
                is_certain = meant is Meaning.CERTAINLY and not is_unused
                unresolved.append(
                    UnresolvedAddress(name, address.host, source, detail, is_certain, missing_port)
                )
    return edges, unresolved


def _namespace_of(name: str) -> str:
    """Returns the namespace in ``Kind namespace/name``."""
    return parts_of(name)[1]


def _namespace_and_name(obj: Object) -> tuple[str, str]:
    return obj["metadata"].get("namespace", ""), obj["metadata"]["name"]


def pods_by_workload(objects: Sequence[Object]) -> dict[str, list[Object]]:
    """Returns the template and then the pods of each workload, by the workload's name.

    The owner of other pods, such as a custom resource, is a workload too, and so is a pod without
    an owner.
    """
    owners = {
        str(ObjectRef.of(obj)): owner_of(obj)
        for obj in objects
        if obj["kind"] in {"ReplicaSet", "Job"}
    }

    def owner_or_self(name: str, owner: Mapping[str, str] | None) -> str:
        if owner and owner["kind"] != "Node":  # a node owns the mirror pod of a static pod
            return f"{owner['kind']} {_namespace_of(name)}/{owner['name']}"
        return name

    templates = []
    pods = []
    for obj in objects:
        if obj["kind"] == "Pod" and not is_terminated(obj):
            # Two steps up: from a pod to its ReplicaSet or Job, and on to the Deployment or CronJob.
            parent = owner_or_self(str(ObjectRef.of(obj)), owner_of(obj))
            workload = owner_or_self(parent, owners.get(parent))
            pods.append((workload, obj))
        elif obj["kind"] in _WORKLOADS:
            template = template_of(obj)
            if template and not _is_owned_or_complete_job(obj):
                templates.append((str(ObjectRef.of(obj)), template))

    return grouped([*templates, *pods])


def _is_owned_or_complete_job(obj: Object) -> bool:
    """Whether this is a Job that is no workload of its own: its owner stands for it, or it has
    ended.
    """
    return obj["kind"] == "Job" and bool(owner_of(obj) or value_at(obj, "status.completionTime"))


def _backends(
    workloads: Mapping[str, list[Object]], objects: Sequence[Object]
) -> dict[str, list[str]]:
    """Returns the workloads that answer for each Service.

    A backup job, or a workload without pods, often has the labels of the one that answers. Such a workload counts only
    if the Service selects nothing better.
    """

    def rank(name: str) -> tuple[bool, bool]:
        is_long_running = parts_of(name)[0] not in {"Job", "CronJob"}
        has_pods = any(pod.get("kind") == "Pod" for pod in workloads[name])
        return is_long_running, has_pods

    backends = {}
    for service, names in _selected_workloads(workloads, objects).items():
        best = max(rank(name) for name in names)
        backends[service] = [name for name in names if rank(name) == best]
    return backends


def _selected_workloads(
    workloads: Mapping[str, list[Object]], objects: Sequence[Object]
) -> dict[str, list[str]]:
    """Returns, for each Service, the workloads whose template or pods it selects."""
    selectors: dict[str, list[tuple[Object, str]]] = {}
    for obj in objects:
        if obj["kind"] == "Service" and value_at(obj, "spec.selector"):
            namespace, _ = _namespace_and_name(obj)
            selector = {"matchLabels": obj["spec"]["selector"]}
            selectors.setdefault(namespace, []).append((selector, str(ObjectRef.of(obj))))
    indexes = {namespace: SelectorIndex(items) for namespace, items in selectors.items()}

    selected: dict[str, list[str]] = {}
    for name, pods in sorted(workloads.items()):
        index = indexes.get(_namespace_of(name))
        if index is None:
            continue

        label_sets = [labels_of(pod) for pod in pods]
        # A Service is among the objects twice if it was listed in its namespace and in all.
        for service in dict.fromkeys(index.matching(*label_sets)):
            selected.setdefault(service, []).append(name)
    return selected
