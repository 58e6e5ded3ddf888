"""The ``auth-provider`` named ``oidc``: an ID token, and a refresh token to get the next one with.

Follows client-go (``plugin/pkg/client/auth/oidc``), except that the user's kubeconfig is never written, so new tokens
are kept only in this process.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Any
from urllib.parse import quote_plus, urlencode

from pytest_k8sha.clusters.kube.kubeconfig_rules import has_tls
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.network import api_only, http_request, trust_store

_TIMEOUT = 30.0
_LEEWAY = 10.0
_REMEDY = "log in again"


class IdToken:
    """An ID token that is refreshed when it expires. ``config`` is that of the kubeconfig's auth
    provider.
    """

    def __init__(self, config: Mapping[str, str]) -> None:
        self._config = dict(config)

    def fetch(self) -> tuple[str, float]:
        """Returns the ``Authorization`` header and the expiry of its token. Raises `EnvironmentFailure`."""
        missing = [name for name in ("idp-issuer-url", "client-id") if not self._config.get(name)]
        if missing:
            raise EnvironmentFailure(f"the auth-provider oidc has no {' and no '.join(missing)}")

        token = self._config.get("id-token") or ""
        ends = jwt_end(token)
        if token and ends is None:
            raise EnvironmentFailure("the id-token is not a valid JWT", remedy=_REMEDY)
        if ends is None or ends <= clock.epoch() + _LEEWAY:
            token = self._refreshed()
            ends = jwt_end(token) or clock.epoch() + _LEEWAY
        return f"Bearer {token}", ends

    def _refreshed(self) -> str:
        config = self._config
        if not config.get("refresh-token"):
            raise EnvironmentFailure(
                "there is no valid id-token, and no refresh-token to renew it", remedy=_REMEDY
            )

        issuer = config["idp-issuer-url"].removesuffix("/")
        endpoint = self._request(f"{issuer}/.well-known/openid-configuration").get("token_endpoint")
        if not endpoint:
            raise EnvironmentFailure(f"{issuer} does not publish a token_endpoint")

        answer = self._exchanged(endpoint)
        if not answer.get("id_token"):
            raise EnvironmentFailure(f"{endpoint} returned no id_token", remedy=_REMEDY)

        config["id-token"] = str(answer["id_token"])
        config["refresh-token"] = str(answer.get("refresh_token") or config["refresh-token"])
        return config["id-token"]

    def _exchanged(self, endpoint: str) -> dict[str, Any]:
        """Exchanges the refresh token. The client authenticates in the header or, if that is rejected, in the form (RFC
        6749, section 2.3.1)."""
        client = self._config["client-id"]
        secret = self._config.get("client-secret") or ""
        form = {"grant_type": "refresh_token", "refresh_token": self._config["refresh-token"]}
        pair = base64.b64encode(f"{quote_plus(client)}:{quote_plus(secret)}".encode()).decode()
        try:
            return self._request(endpoint, form, {"Authorization": f"Basic {pair}"})
        except EnvironmentFailure:
            return self._request(
                endpoint,
                form | {"client_id": client} | ({"client_secret": secret} if secret else {}),
            )

    @api_only.exempt()  # without the login, there is no API
    def _request(
        self,
        url: str,
        form: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> dict[str, Any]:
        data = self._config.get("idp-certificate-authority-data")
        authority = base64.b64decode(data).decode() if data else None
        if not has_tls(url):
            raise EnvironmentFailure(
                f"the id-token cannot be refreshed: credentials are sent only with TLS, and {url} has none",
                remedy="use an issuer whose addresses begin with https://",
            )

        problem = f"the id-token cannot be refreshed: {url}"
        form_type = {"Content-Type": "application/x-www-form-urlencoded"} if form else {}
        try:
            tls = trust_store.client_context(
                self._config.get("idp-certificate-authority"), authority
            )
            reply = http_request.ask(
                "POST" if form else "GET",
                url,
                urlencode(form).encode() if form else None,
                timeout=_TIMEOUT,
                headers={**form_type, **(headers or {})},
                use_proxy=True,
                follow_redirects=not form,  # a redirect can lead to any server, and a form has credentials
                tls=tls,
            )
            if reply.status >= HTTPStatus.MULTIPLE_CHOICES:
                raise EnvironmentFailure(
                    f"{problem} returned {reply.status} {reply.text[:200]}", remedy=_REMEDY
                )
            answer = json.loads(reply.body)
        except (OSError, ValueError) as error:
            raise EnvironmentFailure(f"{problem} did not respond ({error})") from error

        if not isinstance(answer, dict):
            raise EnvironmentFailure(f"{problem} returned {answer!r}")
        return answer


def jwt_end(token: str) -> float | None:
    """Returns the ``exp`` of a JWT (RFC 7519, section 4.1.4) in seconds since the epoch."""
    return jwt_claim(token, "exp", float)


def jwt_claim[T](token: str, name: str, convert: Callable[[Any], T]) -> T | None:
    """Returns a claim of a JWT; None if the token is not a JWT or lacks the claim.

    Verifying the signature is left to the server.
    """
    try:
        _, payload, _ = token.split(".")
        return convert(
            json.loads(base64.urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))[name]
        )
    except ValueError, KeyError, TypeError:
        return None
