"""Support for the Gateway API."""

from pytest_k8sha.extension import IngressSystem, Lazy, LintSupport, System

SYSTEM = System(
    "Gateway API",
    __name__,
    provides=[
        IngressSystem(
            route_apis=Lazy.part(".route_apis:ROUTE_APIS"),
            host_checks=Lazy.part(".route_host_checks:ROUTE_HOST_CHECKS"),
            tls_hosts=Lazy.part(".tls_host_finders:TLS_HOST_FINDERS"),
        ),
        LintSupport(route_linters=Lazy.part(".route_linters:ROUTE_LINTERS")),
    ],
)
