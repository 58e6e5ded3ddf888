"""Support for Traefik."""

from pytest_k8sha.extension import AddOn, GracefulShutdown, IngressSystem, Lazy, PassiveResources, ReadRule, System
from pytest_k8sha.rules.lint.support import LintSupport

SYSTEM = System(
    "Traefik",
    __name__,
    reads=[ReadRule("traefik.io", ["middlewares"], ["availability"])],
    provides=[
        AddOn(
            namespaces=["traefik"],
            graceful_shutdowns=[GracefulShutdown("Traefik", delay_flag=r"\S+\.requestAcceptGraceTimeout")],
        ),
        IngressSystem(controllers=Lazy.part(".ingress_controllers:INGRESS_CONTROLLERS")),
        LintSupport(passive_resources=[PassiveResources(api_groups=("traefik.io", "traefik.containo.us"))]),
    ],
)
