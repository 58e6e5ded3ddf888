"""Finds the objects that route requests to Services."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, RequestError
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of, strings_in
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.routes.route_apis import ROUTE_APIS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object

_OWN_GROUP = re.compile(r"[^.]*|.*\.k8s\.io")
"""Matches the API groups of Kubernetes, whose only routes are the supported ones."""
_ROUTES_NOTHING = re.compile(
    r".*(Policy|Monitor|Report|Chaos|Autoscaler|Backup|Restore)|Certificate|DestinationRule|Rollout|ScaledObject"
)
"""Matches the custom kinds that name a Service without sending requests to it."""
_DESTINATION = re.compile(
    r"to|.*(service(?!account)|backend|upstream|destination).*", re.IGNORECASE
)
"""Matches the fields in or below which a name means a Service. Operators give other objects the same name."""


def in_namespace(cluster: ConnectedCluster, namespace: str) -> Iterator[Object]:
    """Yields the Ingresses, and the routes of the supported APIs."""
    for kind in filter(_is_supported, cluster.kinds):
        yield from cluster.snapshot.current(kind.api_version, kind.kind, namespace)


def leading_to(cluster: ConnectedCluster, services: Sequence[Object]) -> Iterator[ObjectRef]:
    """Yields the objects of any kind that may route to one of the Services.

    Raises `Inconclusive` if a kind cannot be listed.
    """
    for kind in filter(_may_route, cluster.kinds):
        try:
            objects = cluster.snapshot.current(kind.api_version, kind.kind)
        except RequestError as error:
            raise Inconclusive(
                f"{kind.qualified} may have a route to Service {name_of(services[0])}: {error}",
                remedy="make sure that the administrator can list that resource",
            ) from error

        for obj in objects:
            if any(_refers_to(obj, service) for service in services):
                yield ObjectRef(kind.kind, name_of(obj), namespace_of(obj), kind.api_version)


def _is_supported(kind: Kind) -> bool:
    if (kind.group, kind.kind) == ("networking.k8s.io", "Ingress"):
        return True
    return any(kind.group == api.api_group and kind.kind in api.route_kinds for api in ROUTE_APIS)


def _may_route(kind: Kind) -> bool:
    is_harmless = _OWN_GROUP.fullmatch(kind.group) or _ROUTES_NOTHING.fullmatch(kind.kind)
    return _is_supported(kind) or ("list" in kind.verbs and not is_harmless)


def _refers_to(obj: Object, service: Object) -> bool:
    name = name_of(service)
    namespace = namespace_of(service)
    hosts = set()
    for keys, text in strings_in(obj.get("spec")):
        if any(map(_DESTINATION.fullmatch, keys)):
            hosts.update(re.split("[/:]", text))  # also a URL, or NAMESPACE/NAME

    if any(f"{host}.".startswith(f"{name}.{namespace}.") for host in hosts):
        return True
    return name in hosts and namespace in {namespace_of(obj), *hosts}
