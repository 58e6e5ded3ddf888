"""Registers the routes of the Gateway API for the checks that read Ingresses."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.networking.route_controllers import RouteControllers
from pytest_k8sha.extension import RouteAPI
from pytest_k8sha.models.routes.gateway_references import references
from pytest_k8sha.models.routes.gateways import (
    GROUP,
    ROUTES,
    gateway_objects,
    skipped_routes,
)
from pytest_k8sha.systems.gateway_api.served_gateways import served_gateways

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Finding


def check_references(cluster: ConnectedCluster, namespaces: Collection[str]) -> list[Finding]:
    gateways = gateway_objects(cluster, namespaces)
    controllers = RouteControllers(cluster.snapshot.of_kind)
    return controllers.added_to(references(gateways), served_gateways(gateways))


ROUTE_APIS = [
    RouteAPI(
        api_group=GROUP,
        route_kinds=ROUTES,
        check_references=check_references,
        skip_routes=lambda cluster, namespaces, reason: skipped_routes(
            gateway_objects(cluster, namespaces), reason
        ),
    )
]
