"""Uses a TLS handshake to find whether a server responds and when its certificate expires.

No client certificate is sent, and the server's is not verified, since an expired one is what the checks look for.
Nothing is sent after the handshake.
"""

from __future__ import annotations

import socket
import ssl
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.transport.tls import closing

if TYPE_CHECKING:
    from datetime import datetime

    from cryptography import x509

    from pytest_k8sha.clusters.providers.base import Listener

TIMEOUT = 2.0
"""Timeout in seconds for a handshake. A frozen process never responds, although its kernel accepts the connection."""


@dataclass(frozen=True)
class Certificate:
    """A server's certificate: its subject, its validity from ``begins`` to ``ends``, and its host ``names``."""

    subject: str
    begins: datetime
    ends: datetime
    names: tuple[str, ...] = ()

    @classmethod
    def of(cls, certificate: x509.Certificate) -> Certificate:
        from cryptography import x509

        parse_errors = (
            x509.ExtensionNotFound,
            x509.DuplicateExtension,
            x509.UnsupportedGeneralNameType,
            ValueError,
        )
        try:
            names = certificate.extensions.get_extension_for_class(
                x509.SubjectAlternativeName
            ).value
            hosts = tuple(names.get_values_for_type(x509.DNSName))
        except parse_errors:  # no client can read them either
            hosts = ()

        begins = certificate.not_valid_before_utc
        ends = certificate.not_valid_after_utc
        return cls(certificate.subject.rfc4514_string(), begins, ends, hosts)

    def is_for(self, host: str) -> bool:
        """Whether the certificate is valid for a host, by its subject alternative names only (RFC 9525, section 6.3: a
        wildcard matches one label). Every certificate matches the host ``""``."""
        host = host.lower()
        _, _, parent_domain = host.partition(".")
        return not host or any(name.lower() in {host, f"*.{parent_domain}"} for name in self.names)


@dataclass(frozen=True)
class HandshakeResult:
    """The certificate, or why there is none: ``refused``, ``no answer``, or another network error."""

    listener: Listener
    certificate: Certificate | None = None
    problem: str = ""


def ask(listener: Listener, timeout: float = TIMEOUT, *, name: str = "") -> HandshakeResult:
    """Performs one handshake. ``timeout`` is in seconds; ``name`` is the SNI host, by default the listener's."""
    from cryptography import x509

    context = closing(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    try:
        with (
            socket.create_connection((listener.host, listener.port), timeout=timeout) as plain,
            # A server with several certificates selects one by this name.
            context.wrap_socket(plain, server_hostname=name or listener.host) as link,
        ):
            raw = link.getpeercert(binary_form=True)
    except TimeoutError:
        return HandshakeResult(listener, problem=f"no answer within {timeout:g} s")
    except ConnectionRefusedError:
        return HandshakeResult(listener, problem="refused")
    except OSError as error:
        return HandshakeResult(listener, problem=str(error))

    if not raw:
        return HandshakeResult(listener, problem="it presented no certificate")

    return HandshakeResult(listener, Certificate.of(x509.load_der_x509_certificate(raw)))
