"""Support for Traefik."""

from pytest_k8sha.extension import (
    AddOn,
    GracefulShutdown,
    IngressSystem,
    Lazy,
    LintSupport,
    PassiveResources,
    ReadRule,
    System,
)

SYSTEM = System(
    "Traefik",
    __name__,
    reads=[ReadRule("traefik.io", ["middlewares"], ["availability"])],
    provides=[
        AddOn(
            namespaces=["traefik"],
            graceful_shutdowns=[
                GracefulShutdown("Traefik", delay_flag=r"\S+\.requestAcceptGraceTimeout")
            ],
        ),
        IngressSystem(controllers=Lazy.part(".ingress_controllers:INGRESS_CONTROLLERS")),
        LintSupport(
            passive_resources=[PassiveResources(api_groups=("traefik.io", "traefik.containo.us"))]
        ),
    ],
)
