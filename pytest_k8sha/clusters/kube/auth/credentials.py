"""Reads the expiry of a kubeconfig context's credentials from the file alone."""

from __future__ import annotations

import base64
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.auth.credentials_oidc import jwt_claim, jwt_end
from pytest_k8sha.clusters.kube.auth.user_credentials import has_own
from pytest_k8sha.core.durations import DAY

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.kubeconfig import Context


@dataclass(frozen=True)
class Credentials:
    """The type and the expiry of a context's credentials.

    ``sort`` is certificate, token, command, password or none. ``ends`` is the expiry in seconds
    since the epoch; None if the file does not give it, as for a token that is not a JWT or that a
    command fetches each time. ``said`` describes them for a message.
    """

    sort: str
    ends: float | None = None
    said: str = ""
    short_lived_user: str = ""
    """The subject of a token that was issued for at most a day."""


def of(context: Context) -> Credentials:
    """Returns the credentials that this context would send; of several, the first to expire."""
    user: dict[str, Any] = context.config["users"][0].get("user") or {}
    if user.get("exec") and not has_own(user):
        command = user["exec"].get("command", "a command")
        return Credentials("command", said=f"fetched on demand by {command}")

    candidates = [_certificate(user), _token(user)]
    credentials = [candidate for candidate in candidates if candidate is not None]
    if credentials:
        return min(credentials, key=_expiry)

    if user.get("username"):
        return Credentials("password", said="a password does not expire")
    return Credentials("none", said="the context has no credentials")


def _expiry(credentials: Credentials) -> float:
    return float("inf") if credentials.ends is None else credentials.ends


def _certificate(user: dict[str, Any]) -> Credentials | None:
    inline = user.get("client-certificate-data")
    path = user.get("client-certificate", "")
    if not (inline or path):
        return None

    from cryptography import x509

    try:
        raw = base64.b64decode(inline) if inline else Path(path).read_bytes()
        ends = x509.load_pem_x509_certificate(raw).not_valid_after_utc
    except (OSError, ValueError) as error:
        return Credentials("certificate", said=f"the client certificate cannot be read ({error})")

    return Credentials("certificate", ends.timestamp(), "client certificate")


def _token(user: dict[str, Any]) -> Credentials | None:
    provider = (user.get("auth-provider") or {}).get("config") or {}
    token = user.get("token") or provider.get("id-token")
    if user.get("tokenFile"):
        try:
            token = Path(user["tokenFile"]).read_text().strip() or token
        except OSError as error:
            if not token:
                return Credentials(
                    "token", said=f"the token file cannot be read ({error.strerror})"
                )
    if not token:
        return None

    ends = jwt_end(str(token))
    issued = jwt_claim(str(token), "iat", float)
    subject = jwt_claim(str(token), "sub", str) if ends and issued and ends - issued <= DAY else ""
    return Credentials(
        "token",
        ends,
        "token" if ends is not None else "a token without a known expiry",
        subject or "",
    )
