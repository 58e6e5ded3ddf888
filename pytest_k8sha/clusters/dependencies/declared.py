"""Reads the dependencies that a cluster's objects declare. Reads no Secret, and keeps no value."""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.addresses import Address, addresses
from pytest_k8sha.clusters.dependencies.edges import Edge
from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.clusters.dependencies.services import Services
from pytest_k8sha.clusters.dependencies.settings import config_map_names, settings
from pytest_k8sha.clusters.kube.data_keys import without_masking
from pytest_k8sha.clusters.kube.label_index import SelectorIndex
from pytest_k8sha.clusters.kube.objects import (
    annotations_of,
    is_terminated,
    labels_of,
    owner_of,
    value_at,
)
from pytest_k8sha.core.errors import ApiError, KindNotServed, RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import plural_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.list_cache import Snapshot
    from pytest_k8sha.clusters.kube.resources import Object

ANNOTATION = "k8sha.dev/dependencies"
"""On the namespace kube-system of a twin, whose values are redacted: the map of its source."""
MAX_EDGES = 50_000
"""So many fit into one line of a snapshot or a record."""
GATEWAY_API = "gateway.networking.k8s.io"
_MAX_ANNOTATION, _MAX_UNPACKED = 200_000, 2**25  # all annotations of an object may have 256 KiB
_TEMPLATES = dict.fromkeys(("Deployment", "StatefulSet", "DaemonSet", "Job"), "spec.template")
_TEMPLATES["CronJob"] = "spec.jobTemplate.spec.template"
_KINDS = {
    "apps/v1": ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"),
    "batch/v1": ("CronJob", "Job"),
}
_KINDS |= {"v1": ("Pod", "Service"), "networking.k8s.io/v1": ("Ingress",)}


def declared_edges(objects: Sequence[Object]) -> list[Edge]:
    """Returns the edges that workloads, Services, ConfigMaps and routes declare. The objects need namespaces."""
    config_maps = (obj for obj in objects if obj["kind"] == "ConfigMap")
    data = {
        _key(obj): {key: str(text) for key, text in (obj.get("data") or {}).items()}
        for obj in config_maps
    }
    return list(_map_of(objects, lambda _: data, {}).edges)


def declared_map(lists: Snapshot, namespaces: Collection[str] = ()) -> DependencyMap:
    """Returns the calls from ``namespaces``, or from all. A kind that may not be listed becomes a gap. Raises
    `RequestError` if the API server fails."""
    result = lists.derived(("dependency map", *namespaces), lambda: _read(lists, namespaces))
    if not namespaces:
        return result
    return result.only(e for e in result.edges if parts_of(e.caller)[1] in namespaces)


def with_backends(lists: Snapshot, edges: Collection[Edge]) -> DependencyMap:
    """Returns a map of ``edges`` that has the workloads behind their Services."""
    namespaces = {parts_of(edge.target)[1] for edge in edges} - {""}
    gaps = dict[str, str]()
    objects = _objects(lists, _KINDS, namespaces, gaps) if namespaces else []
    return DependencyMap((), _backends(_workloads(objects), objects), gaps).only(edges)


def packed(dependencies: DependencyMap) -> str:
    """Returns the value of `ANNOTATION`."""
    text = base64.b64encode(zlib.compress(json.dumps(dependencies.as_dict()).encode())).decode()
    too_large = DependencyMap(gaps={"the edges of the source": "they are too many for a twin"})
    if len(text) <= _MAX_ANNOTATION:
        return text
    return packed(too_large)


def _of_source(lists: Snapshot) -> DependencyMap | None:
    """Returns None unless the cluster is a twin."""
    with ApiError.suppress(403, 404), suppress(KindNotServed):
        text = annotations_of(lists.namespace("kube-system")).get(ANNOTATION)
        if text:
            with suppress(ValueError, RecursionError, zlib.error):
                text = json.loads(
                    zlib.decompressobj().decompress(base64.b64decode(text), _MAX_UNPACKED)
                )
            return DependencyMap.from_dict(text)
    return None


def _read(lists: Snapshot, namespaces: Collection[str]) -> DependencyMap:
    gaps = dict[str, str]()
    source = _of_source(lists)

    def config_maps(names: Collection[tuple[str, str]]) -> dict[tuple[str, str], Mapping[str, str]]:
        def keep_used(page: list[Object]) -> None:
            page[:] = [obj for obj in page if _key(obj) in names]

        resource = partial(without_masking(lists.client).resource, "v1", "ConfigMap")
        used = _listed(
            "ConfigMap", lambda n: resource().list(n, each_page=keep_used), namespaces, gaps
        )
        return {_key(obj): obj.get("data") or {} for obj in used}

    routes = [
        k
        for k in lists.client.discovery.preferred
        if k.group == GATEWAY_API and k.kind.endswith("Route")
    ]
    kinds = _KINDS | grouped((kind.api_version, kind.kind) for kind in routes)
    objects = _objects(lists, kinds, namespaces, gaps)
    if namespaces:  # their workloads may call any Service
        elsewhere = dict[str, str]()
        objects += _listed("Service", lambda _: lists.current("v1", "Service"), (), elsewhere)
        gaps |= {f"{kind} of other namespaces": reason for kind, reason in elsewhere.items()}
    if source:
        return source.merged(_map_of(objects, lambda _: {}, gaps))

    return _map_of(objects, config_maps, gaps)


def _objects(
    lists: Snapshot,
    kinds: Mapping[str, Sequence[str]],
    namespaces: Collection[str],
    gaps: dict[str, str],
) -> list[Object]:
    def of_kind(version: str, kind: str) -> list[Object]:
        return _listed(
            kind, lambda namespace: lists.current(version, kind, namespace), namespaces, gaps
        )

    return [
        obj for version, names in kinds.items() for kind in names for obj in of_kind(version, kind)
    ]


def _listed(
    kind: str,
    list_in: Callable[[str], list[Object]],
    namespaces: Collection[str],
    gaps: dict[str, str],
) -> list[Object]:
    objects = []
    for namespace in namespaces or [""]:
        try:
            with suppress(KindNotServed):
                objects += list_in(namespace)
        except RequestError as error:
            status = error.status if isinstance(error, ApiError) else 0
            # routes may need a conversion webhook.
            if status not in {403, 404} and not kind.endswith("Route"):
                raise
            gaps[plural_of(kind)] = (
                "no permission to list them" if status == 403 else "the request failed"
            )
    return objects


def _map_of(
    objects: Sequence[Object],
    config_maps: Callable[[set[tuple[str, str]]], Mapping[tuple[str, str], Mapping[str, str]]],
    gaps: dict[str, str],
) -> DependencyMap:
    workloads = _workloads(objects)
    services = Services(obj for obj in objects if obj["kind"] == "Service")
    backends = _backends(workloads, objects)
    specs = {name: pods[0].get("spec") or {} for name, pods in workloads.items()}
    names = {
        (parts_of(name)[1], used) for name, spec in specs.items() for used in config_map_names(spec)
    }
    data = config_maps(names) if names else {}
    edges = [edge for obj in objects for edge in _route_edges(obj, services)]
    # A workload that a route leads to is often told its own public name.
    own_hosts = {
        (edge.detail, workload) for edge in edges for workload in backends.get(edge.target, ())
    }
    scan = cache(lambda text, key: set(addresses(text, key)))
    for name, spec in specs.items():
        namespace = parts_of(name)[1]
        for source, detail, key, text in settings(spec, namespace, data):
            for target, port in filter(
                None, (services.resolve(address, namespace) for address in scan(text, key))
            ):
                if name not in backends.get(target, ()) and (target, name) not in own_hosts:
                    edges.append(Edge(name, target, port, source, detail))

    edges = sorted(set(edges))
    if len(edges) > MAX_EDGES:
        gaps["further edges"] = f"a map has at most {MAX_EDGES:,}"

    return DependencyMap((), backends, gaps).only(edges[:MAX_EDGES])


def _key(obj: Object) -> tuple[str, str]:
    return obj["metadata"].get("namespace", ""), obj["metadata"]["name"]


def _workloads(objects: Sequence[Object]) -> dict[str, list[Object]]:
    """Returns the template and the pods of each workload. The owner of other pods, such as a custom resource, is a
    workload too."""
    owners = {
        str(ObjectRef.of(obj)): owner_of(obj)
        for obj in objects
        if obj["kind"] in {"ReplicaSet", "Job"}
    }

    def above(name: str, owner: Mapping[str, str] | None) -> str:
        if owner and owner["kind"] != "Node":
            return f"{owner['kind']} {parts_of(name)[1]}/{owner['name']}"
        return name

    templates = []
    pods = []
    for obj in objects:
        if obj["kind"] == "Pod" and not is_terminated(obj):
            name = above(str(ObjectRef.of(obj)), owner_of(obj))
            pods.append((above(name, owners.get(name)), obj))
        elif obj["kind"] in _TEMPLATES and (template := value_at(obj, _TEMPLATES[obj["kind"]])):
            is_over = obj["kind"] == "Job" and (
                owner_of(obj) or value_at(obj, "status.completionTime")
            )
            templates += [] if is_over else [(str(ObjectRef.of(obj)), template)]
    return grouped([*templates, *pods])


def _backends(
    workloads: Mapping[str, list[Object]], objects: Sequence[Object]
) -> dict[str, list[str]]:
    selecting = (
        obj for obj in objects if obj["kind"] == "Service" and value_at(obj, "spec.selector")
    )
    selectors = grouped(
        (_key(s)[0], ({"matchLabels": s["spec"]["selector"]}, str(ObjectRef.of(s))))
        for s in selecting
    )
    indexes = {namespace: SelectorIndex(items) for namespace, items in selectors.items()}
    selected = grouped(
        (service, name)
        for name, pods in sorted(workloads.items())
        if (index := indexes.get(parts_of(name)[1]))
        for service in dict.fromkeys(index.matching(*map(labels_of, pods)))
    )

    def serves(name: str) -> tuple[bool, bool]:
        """A backup job, or a workload without pods, often has the labels of the one that answers."""
        return parts_of(name)[0] not in {"Job", "CronJob"}, any(
            pod.get("kind") == "Pod" for pod in workloads[name]
        )

    best = {service: max(map(serves, names)) for service, names in selected.items()}
    return {
        service: [name for name in names if serves(name) == best[service]]
        for service, names in selected.items()
    }


def _route_edges(route: Object, services: Services) -> Iterator[Edge]:
    spec = route.get("spec") or {}
    references = []
    if route["kind"] == "Ingress":
        paths = [
            (r.get("host", ""), p)
            for r in spec.get("rules") or ()
            for p in value_at(r, "http.paths") or ()
        ]
        for host, backend in [
            ("", spec.get("defaultBackend")),
            *((host, path.get("backend")) for host, path in paths),
        ]:
            references += [(host, service)] if (service := value_at(backend, "service")) else []
    elif route.get("apiVersion", "").startswith(GATEWAY_API):
        backends = [
            backend for rule in spec.get("rules") or () for backend in rule.get("backendRefs") or ()
        ]
        used = [
            ref
            for ref in backends
            if ref.get("kind", "Service") == "Service" and ref.get("weight", 1)
        ]
        references += [
            (host, backend) for host in spec.get("hostnames") or [""] for backend in used
        ]

    for host, reference in references:
        key = (reference.get("namespace") or _key(route)[0], reference.get("name"))
        port = reference.get("port") or 0
        if isinstance(port, dict):
            numbers = {
                p.get("name"): p["port"] for p in services.specs.get(key, {}).get("ports") or ()
            }
            port = port.get("number") or numbers.get(port.get("name"), 0)
        if target := services.resolve(Address(f"{key[1]}.{key[0]}.svc", port, True, False), ""):  # noqa: FBT003
            yield Edge(str(ObjectRef.of(route)), *target, "route", host)
