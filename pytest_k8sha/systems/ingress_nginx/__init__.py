"""Support for ingress-nginx."""

from pytest_k8sha.extension import AddOn, GracefulShutdown, System

SYSTEM = System(
    "ingress-nginx",
    __name__,
    provides=[
        AddOn(
            namespaces=["ingress-nginx"],
            graceful_shutdowns=[GracefulShutdown("ingress-nginx", drain_command="/wait-shutdown")],
        )
    ],
)
