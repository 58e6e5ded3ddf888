"""Support for cert-manager."""

from pytest_k8sha.extension import (
    IngressSystem,
    Lazy,
    LintSupport,
    PassiveResources,
    ReadRule,
    System,
)

SYSTEM = System(
    "cert-manager",
    __name__,
    reads=[ReadRule("cert-manager.io", ["certificates"], ["availability", "restore"])],
    namespaces=["cert-manager"],
    provides=[
        IngressSystem(certificate_issuers=Lazy.part(".certificate_issuers:CERTIFICATE_ISSUERS")),
        LintSupport(passive_resources=[PassiveResources(api_groups=("cert-manager.io",))]),
    ],
)
