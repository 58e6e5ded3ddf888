"""Support for the Gateway API."""

from pytest_k8sha.extension import IngressSystem, Lazy, System

SYSTEM = System(
    "Gateway API",
    __name__,
    provides=[
        IngressSystem(
            route_apis=Lazy.part(".route_apis:ROUTE_APIS"),
            host_checks=Lazy.part(".route_host_checks:ROUTE_HOST_CHECKS"),
        )
    ],
)
