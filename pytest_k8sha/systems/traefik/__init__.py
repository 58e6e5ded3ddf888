"""Support for Traefik."""

from pytest_k8sha.extension import (
    AddOn,
    GracefulShutdown,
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
        LintSupport(
            passive_resources=[PassiveResources(api_groups=("traefik.io", "traefik.containo.us"))]
        ),
    ],
)
