"""Support for cert-manager."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "cert-manager",
    __name__,
    reads=[ReadRule("cert-manager.io", ["certificates"], ["availability"])],
    namespaces=["cert-manager"],
    provides=[
        Lazy("CertificateIssuer", ".certificate_issuers:CERTIFICATE_ISSUERS"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
    ],
)
