"""Support for cert-manager."""

from pytest_k8sha.extension import IngressSystem, Lazy, ReadRule, System

SYSTEM = System(
    "cert-manager",
    __name__,
    reads=[ReadRule("cert-manager.io", ["certificates"], ["availability"])],
    namespaces=["cert-manager"],
    provides=[
        IngressSystem(certificate_issuers=Lazy.part(".certificate_issuers:CERTIFICATE_ISSUERS")),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
    ],
)
