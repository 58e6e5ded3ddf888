"""Support for the Gateway API."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Gateway API",
    __name__,
    provides=[
        Lazy("RouteAPI", ".route_apis:ROUTE_APIS"),
        Lazy("RouteHostCheck", ".route_host_checks:ROUTE_HOST_CHECKS"),
        Lazy("RouteLinter", ".route_linters:ROUTE_LINTERS"),
        Lazy("TlsHostFinder", ".tls_host_finders:TLS_HOST_FINDERS"),
    ],
)
