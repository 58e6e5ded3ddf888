"""Registers the routes of the Gateway API for the checks that read Ingresses."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from pytest_k8sha.extension import RouteAPI
from pytest_k8sha.rules.workloads import inventory
from pytest_k8sha.systems.gateway_api.objects import GROUP, ROUTES, GatewayObjects, skipped_routes
from pytest_k8sha.systems.gateway_api.references import references

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster


def gateway_objects(cluster: Cluster, namespaces: Collection[str]) -> GatewayObjects:
    """Returns the Gateway API objects in the given namespaces, or else in all but the system namespaces."""
    return GatewayObjects(
        cluster.snapshot.of_kind, lambda namespace: inventory.is_judged(namespace, namespaces)
    )


ROUTE_APIS = [
    RouteAPI(
        api_group=GROUP,
        route_kinds=ROUTES,
        check_references=lambda cluster, namespaces: references(
            gateway_objects(cluster, namespaces)
        ),
        skip_routes=lambda cluster, namespaces, reason: skipped_routes(
            gateway_objects(cluster, namespaces), reason
        ),
    )
]
