"""Finds routes that send the same requests to different backends."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.unique_names.conflict import Conflict, in_order
from pytest_k8sha.core.kubernetes.objects import annotations_of, name_of, value_at
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.models.routes import ingress_classes

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_SHARES_PATH = re.compile(
    r"canary$|weight|identifier$|priority$|group\.order$|/conditions\.|/headers\.|/methods$|predicate$|route-acl$"
)
"""Matches the annotations with which controllers divide the requests for one path among Ingresses."""
_CHOOSES_LISTENER = re.compile(r"entrypoints$|listen-ports|/protocols$|/scheme$|router\.tls$")
_EFFECT = "only one of the backends gets the requests"
_REMEDY = "find out which backend is meant, and remove or change the other rule"


def ingress_conflicts(objects: list[Object], classes: list[Object]) -> Iterator[Conflict]:
    """Yields the hosts and paths that Ingresses of one class and address route differently."""
    by_name = {name_of(obj): obj for obj in classes}
    owners: dict[object, tuple[Object, object]] = {}
    for ingress in in_order(objects):
        annotations = annotations_of(ingress)
        if not ingress.get("spec") or any(map(_SHARES_PATH.search, annotations)):
            continue

        listener = sorted(item for item in annotations.items() if _CHOOSES_LISTENER.search(item[0]))
        entry_point = (_class_name(ingress, by_name), str(listener))
        for host, path in _paths(ingress):
            written = path.get("path") or "/"
            service = value_at(path, "backend.service.name")
            backend = (ingress["metadata"]["namespace"], service)
            key = (entry_point, host, written, path.get("pathType") == "Exact")
            first, first_backend = owners.setdefault(key, (ingress, backend))
            if backend != first_backend and _share_address(first, ingress, host):
                name = f"route {host or '*'}{redact_text(written, 'path')}"
                yield Conflict(first, ingress, name, _EFFECT, _REMEDY, "spec.rules")


def _class_name(ingress: Object, classes: dict[str, Object]) -> object:
    known = ingress_classes.class_of(ingress, classes)
    if known:
        return name_of(known)
    return ingress["spec"].get("ingressClassName") or annotations_of(ingress).get(
        ingress_classes.CLASS
    )


def _paths(ingress: Object) -> Iterator[tuple[str, Object]]:
    for rule in ingress["spec"].get("rules") or ():
        for path in value_at(rule, "http.paths") or ():
            # This port marks an action of a load balancer, such as a redirect to HTTPS.
            if value_at(path, "backend.service.port.name") != "use-annotation":
                yield rule.get("host", ""), path


def _share_address(first: Object, second: Object, host: str) -> bool:
    """Whether the same requests reach both. The controllers of clouds give each Ingress its own load balancer."""
    addresses = [value_at(each, "status.loadBalancer.ingress") for each in (first, second)]
    if all(addresses):
        return any(address in addresses[1] for address in addresses[0])
    return bool(host) or first is second


def http_route_conflicts(routes: list[Object]) -> Iterator[Conflict]:
    """Yields the matches that HTTPRoutes of one listener route differently. The oldest route wins."""
    owners: dict[object, tuple[Object, object]] = {}
    for route in in_order(routes):
        try:
            matches = list(_matches(route))
        except AttributeError, TypeError:  # no schema has validated a manifest
            continue

        for name, conditions, backends in matches:
            first, first_backends = owners.setdefault((name, conditions), (route, backends))
            if backends != first_backends:
                yield Conflict(first, route, name, _EFFECT, _REMEDY, "spec.rules")


def _matches(route: Object) -> Iterator[tuple[str, str, object]]:
    """Yields the host and path of each match, all of its conditions with the listener, and its backends."""
    spec = route.get("spec") or {}
    namespace = route["metadata"]["namespace"]
    listeners = []
    for parent in spec.get("parentRefs") or ():
        if parent.get("kind") != "Service":  # in a mesh, each namespace may have its own route
            place = [parent.get(key) for key in ("name", "sectionName", "port")]
            listeners.append([parent.get("namespace", namespace), *place])

    for rule in spec.get("rules") or ():
        references = rule.get("backendRefs") or ()
        backends = {(each.get("namespace", namespace), each.get("name")) for each in references}
        for match in rule.get("matches") or [{}]:
            path = {"type": "PathPrefix", "value": "/", **(match.get("path") or {})}
            for listener in listeners:
                conditions = json.dumps([listener, {**match, "path": path}], sort_keys=True)
                for host in spec.get("hostnames") or ["*"]:
                    yield f"route {host}{redact_text(path['value'], 'path')}", conditions, backends
