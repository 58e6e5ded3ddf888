"""APIs whose routes send requests to Services, as an Ingress does."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.finding import Finding

UNCONFIRMED = "controller-unconfirmed"
"""The code of a skipped finding: nothing shows that a controller would serve a route."""


@dataclass(frozen=True, kw_only=True)
class RouteAPI:
    """An API that routes inbound traffic, as Ingress does. Its functions take the selected namespaces; none stands for
    all but the system namespaces.

    For example::

        def skip_routes(cluster, namespaces, reason):
            for route in list_routes(cluster, namespaces):
                yield Finding.skipped(route, reason)

        api = RouteAPI(
            api_group="edge.example.com",
            route_kinds=["Route"],
            check_references=check_backends,  # yields a Finding for each route
            skip_routes=skip_routes,
        )
        IngressSystem(route_apis=[api])
    """

    api_group: str
    route_kinds: Sequence[str]
    check_references: Callable[[ConnectedCluster, Collection[str]], Iterable[Finding]]
    """Evaluates whether its objects refer to objects that exist."""
    skip_routes: Callable[[ConnectedCluster, Collection[str], str], Iterable[Finding]]
    """Returns a skipped result with the given reason for each route."""


ROUTE_APIS: ExtensionPoint[RouteAPI] = ExtensionPoint("IngressSystem.route_apis", RouteAPI)


def references(cluster: ConnectedCluster, namespaces: Collection[str]) -> Iterator[Finding]:
    """Checks that the routes of all registered APIs refer to objects that exist."""
    for api in ROUTE_APIS:
        yield from api.check_references(cluster, namespaces)


def skipped(
    cluster: ConnectedCluster, namespaces: Collection[str], reason: str
) -> Iterator[Finding]:
    """Reports each route as skipped, for a check that supports only Ingresses."""
    for api in ROUTE_APIS:
        yield from api.skip_routes(cluster, namespaces, reason)
