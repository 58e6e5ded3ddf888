"""The TLS settings that all clients share."""

from __future__ import annotations

import ssl

REMEDY = (
    "if the server or a proxy has a private certificate authority, or this Python trusts none, "
    "set SSL_CERT_FILE to a PEM file that has the authority"
)


def client_context(cafile: str | None = None, cadata: str | None = None) -> ssl.SSLContext:
    """Like `ssl.create_default_context`, with `accept_older_authorities`."""
    context = ssl.create_default_context(cafile=cafile, cadata=cadata)
    accept_older_authorities(context)
    return context


def accept_older_authorities(context: ssl.SSLContext) -> None:
    """Accepts a trusted authority that has no key identifiers or no key usage, as kubectl does.

    Long-lived EKS clusters and MicroK8s have such authorities (github.com/kubernetes-client/python/issues/2394).
    Signatures, validity periods and host names are still verified.
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
