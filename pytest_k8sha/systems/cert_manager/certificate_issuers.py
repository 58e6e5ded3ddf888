"""Reads the Certificate resources of cert-manager for the check of Ingress and Gateway certificates."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.control_plane.certificates import lasting
from pytest_k8sha.checks.availability.networking.ingress_certificates import (
    CertificateIssuer,
    IssuerProblem,
)
from pytest_k8sha.core.kubernetes.timestamps import parse_timestamp
from pytest_k8sha.extension import Object, condition, redact_text, value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.transport.tls_handshake import Certificate

ISSUING = timedelta(hours=1)
"""The time allowed for cert-manager to issue a certificate, which is its retry delay after a first failure
(https://cert-manager.io/docs/reference/api-docs/#cert-manager.io/v1.CertificateStatus)."""


class CertManager:
    """Implements `CertificateIssuer`."""

    name = "cert-manager"
    api_version = "cert-manager.io/v1"
    kind = "Certificate"

    def secret_name(self, resource: Object) -> str:
        return str(resource["spec"]["secretName"])

    def has_issued(self, resource: Object, certificate: Certificate, host: str) -> bool:
        """Returns whether a served certificate is the latest one of this Certificate, and is for the host."""
        names = tuple(
            name for name in resource["spec"].get("dnsNames") or [] if name in certificate.names
        )
        return (
            bool(names)
            and replace(certificate, names=names).is_for(host)
            and _is_latest(resource, certificate)
        )

    def renews_in_time(self, resource: Object, certificate: Certificate, now: datetime) -> bool:
        """Returns whether the certificate is the latest one, is still valid, and its renewal is not overdue."""
        due = value_at(resource, "status.renewalTime")
        if not (
            due and _is_latest(resource, certificate) and lasting(certificate, now, timedelta(0))[0]
        ):
            return False
        return now < parse_timestamp(due) + ISSUING

    def problem(self, resource: Object, now: datetime) -> IssuerProblem | None:
        """Returns why a Certificate is not ready; None if it is."""
        ready = condition(resource, "Ready")
        if ready.get("status") == "True":
            return None
        since = parse_timestamp(
            ready.get("lastTransitionTime") or resource["metadata"]["creationTimestamp"]
        )
        return IssuerProblem(
            redact_text(ready.get("message")) or "no status message", overdue=now - since >= ISSUING
        )


def _is_latest(resource: Object, certificate: Certificate) -> bool:
    """Whether cert-manager's latest certificate expires at the same second as this certificate."""
    ends = value_at(resource, "status.notAfter")
    if not ends:
        return False
    return parse_timestamp(ends) == certificate.ends


CERTIFICATE_ISSUERS: list[CertificateIssuer] = [CertManager()]
