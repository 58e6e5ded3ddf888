"""Checks the references of a cluster's Ingresses, routes and workloads to Services. Read-only."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.networking import route_controllers
from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint.manifest_rules import route_rules
from pytest_k8sha.models.routes import route_apis, unresolved_addresses
from pytest_k8sha.models.routes.ingresses import ingress_backends
from pytest_k8sha.models.workloads import partial_inventory
from pytest_k8sha.models.workloads.controls import REDUNDANCY

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory


@check(
    "AVL-SEL-002",
    "Every Ingress, Gateway API route and configured address points to a Service that exists",
    severity="high",
    impact="observe",
    why="The API server accepts an Ingress or route whose Service, Gateway or ReferenceGrant is missing, and every "
    "request fails. Neither does it check the addresses in a workload's settings.",
    remedy="Correct the name or the port of the backend, or create the Service.",
    controls=REDUNDANCY,
    on_manifests=route_rules.backends,
    causes=[
        Cause(
            "missing-backend", "broken", "{object} {routes|route} to a backend that cannot be used"
        ),
        Cause(
            "no-ingress-controller",
            "broken",
            "No controller serves {object}",
            code=route_controllers.CODE,
        ),
        Cause(
            "unresolved-address",
            "broken",
            "{object} {has|have} a workload that is configured to call a Service that does not exist",
            object="namespace",
            code=unresolved_addresses.CODE,
            remedy="Correct the address that each finding names, or create the Service.",
        ),
        Cause(
            "unknown-service-port",
            "broken",
            "{object} {is|are} configured to call a port that the Service does not have",
            code=unresolved_addresses.PORT_CODE,
            remedy="Correct the port in the address that each finding names.",
        ),
    ],
    reads=[
        *permissions.WORKLOADS,
        *permissions.ROUTES,
        *permissions.of_group("cronjobs jobs", "batch"),
    ],
    on_copy="configuration",
    tags=["route-controllers"],
)
def check_backends(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """The Service and the port of each backend of an Ingress must exist.

    An Ingress, or a Gateway with routes, fails if its controller or proxy is deleted, does not watch
    its namespace, or is scaled to zero while a backend has a ready pod. They are found by the address in the
    status, by a flag or variable that names the controller, or by the labels of a chart.
    A controller that is not found counts as deleted if it is a well-known one, if the IngressClass
    is missing, or if the Gateway was never accepted. Any other is listed as skipped, as is each
    one in a vCluster guest with its default nodes, and the standby's answer is then *not known*. The
    annotation `k8sha.dev/controller-service` of the class, Ingress or Gateway names the controller's
    Service as `NAMESPACE/NAME`, or is `external` for a controller outside the cluster.

    For HTTPRoutes, GRPCRoutes, TLSRoutes, TCPRoutes and UDPRoutes of `gateway.networking.k8s.io`,
    the check requires the following:

    - The parent Gateway or ListenerSet exists, and has a listener that allows the route's
      namespace, kind and host names.
    - Each backend Service and its port exist. Backends of other kinds are listed as skipped.
    - A backend or certificate in another namespace has a ReferenceGrant.
    - The Gateway's class exists, and no condition of the route, Gateway or listener reports a
      problem.

    An address in the variables, arguments or ConfigMaps of a workload fails if it means a Service
    that does not exist. It is a problem if it has the form `NAME.NAMESPACE.svc`, or
    `NAME.NAMESPACE` with a namespace that exists. A single name, as in `SEARCH_HOST=search`, is a
    suggestion, and so is any address next to a variable such as `SEARCH_ENABLED=false`. Secrets are
    not read. An address also fails if its Service lacks the port. That is a suggestion if the address
    is in a file, or if the port is only the default of its scheme.

    On manifests, a missing Service, Gateway or ReferenceGrant is reported only if the manifests
    appear to contain the objects of that namespace. Otherwise the result is unknown.
    """
    judge.add(results(cluster, namespaces, judge))


def results(
    cluster: Cluster, namespaces: Collection[str], judge: Judge | None = None
) -> Iterator[Finding]:
    """Yields the findings for the references of all routes and Ingresses.

    Raises `NotEvaluated` if there is no Ingress, route, Gateway or unresolved address.
    """
    workloads = partial_inventory.read(cluster, namespaces, judge)
    of_routes = list(route_apis.references(cluster, namespaces))
    yield from of_routes

    stopped = set()
    for workload in workloads.workloads:
        if workload.spec.get("replicas") == 0:
            stopped.add(str(ObjectRef.of(workload.obj)))

    dependencies = declared_map(cluster.snapshot, namespaces)
    of_addresses = list(unresolved_addresses.findings(dependencies.unresolved, namespaces, stopped))
    yield from of_addresses

    if workloads.ingresses:
        yield from ingress_findings(workloads)
    elif not of_routes and not of_addresses:
        raise NotEvaluated("there is no Ingress and no Gateway API route")

    if dependencies.gaps:
        yield Finding.skipped("addresses in the settings of workloads", dependencies.gap_text)


def ingress_findings(inventory: Inventory) -> list[Finding]:
    """Returns the findings for the backends and the controller of each Ingress."""
    controllers = route_controllers.RouteControllers(inventory.objects)
    backends = ingress_backends(inventory)
    return controllers.added_to(backends, controllers.of_ingresses(inventory.ingresses))
