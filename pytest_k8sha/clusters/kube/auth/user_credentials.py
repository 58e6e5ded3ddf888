"""The credentials of a kubeconfig's user.

As in client-go (``tools/clientcmd``, ``transport/token_source.go``), a token, password or certificate in the kubeconfig
takes precedence over its credential plugin, and a token file over a token. Files are reread because they may be
rotated.
"""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from collections.abc import Mapping
from functools import cache
from math import inf
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.kube.auth.credential_source import Credential, CredentialSource
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure

FILE_PERIOD = 60.0
"""Seconds for which the content of a credential file is cached."""

_CERTIFICATE = ("client-certificate", "client-certificate-data")
_AUTHORIZATION = ("token", "tokenFile", "username")


def has_own(user: Mapping[str, Any]) -> bool:
    """Whether the kubeconfig has static credentials, in which case its plugin is not run."""
    return any(map(user.get, (*_AUTHORIZATION, *_CERTIFICATE)))


def source_of(user: Mapping[str, Any], cluster: Mapping[str, Any]) -> CredentialSource:
    """The source of a kubeconfig's user. All contexts of this process with the same plugin have the same one."""
    if user.get("exec") and not has_own(user):
        from pytest_k8sha.clusters.kube.auth.credentials_plugin import cluster_info

        plugin = user["exec"]
        return _of_plugin(
            json.dumps(
                [plugin, cluster_info(cluster) if plugin.get("provideClusterInfo") else None]
            )
        )

    if (user.get("auth-provider") or {}).get("name") == "oidc" and not any(
        map(user.get, _AUTHORIZATION)
    ):
        from pytest_k8sha.clusters.kube.auth.credentials_oidc import IdToken

        certificate = _Files(user)
        tokens = IdToken(user["auth-provider"].get("config") or {})
        return CredentialSource(lambda: certificate.credential(*tokens.fetch()))

    return CredentialSource(_Files(user).credential)


@cache
def _of_plugin(order: str) -> CredentialSource:
    """Returns the one source for a plugin and its cluster information, which ``order`` has as JSON."""
    from pytest_k8sha.clusters.kube.auth.credentials_plugin import run

    plugin, cluster = json.loads(order)
    return CredentialSource(lambda: run(plugin, cluster))


class _Files:
    """The credentials in the kubeconfig or in files that it names. If a token file is unreadable, its last token is
    used."""

    def __init__(self, user: Mapping[str, Any]) -> None:
        self._user = user
        self._token = str(user.get("token") or "")

    def credential(self, authorization: str = "", expires: float = inf) -> Credential:
        user = self._user
        certificate = key = ""
        if any(user.get(name) for name in _CERTIFICATE):
            certificate = self._pem("client-certificate")
            key = self._pem("client-key")
        if user.get("tokenFile"):
            self._read_token(Path(user["tokenFile"]))
        if self._token:
            authorization = f"Bearer {self._token}"
        elif user.get("username"):
            pair = f"{user['username']}:{user.get('password') or ''}"
            authorization = f"Basic {b64encode(pair.encode()).decode()}"

        if any(user.get(name) for name in ("tokenFile", "client-certificate", "client-key")):
            expires = min(expires, clock.epoch() + FILE_PERIOD)

        return Credential(authorization, certificate, key, expires)

    def _pem(self, name: str) -> str:
        inline = self._user.get(f"{name}-data")
        try:
            return (b64decode(inline) if inline else Path(self._user[name]).read_bytes()).decode()
        except (OSError, ValueError) as error:
            where = f"{name}-data" if inline else f"the file of {name}"
            raise EnvironmentFailure(f"{where} cannot be read ({error})") from error

    def _read_token(self, path: Path) -> None:
        try:
            token = path.read_text().strip()
        except (OSError, UnicodeDecodeError) as error:
            if not self._token:
                raise EnvironmentFailure(
                    f"the token file {path} cannot be read ({error})"
                ) from error
            return

        self._token = token or self._token
        if not self._token:
            raise EnvironmentFailure(f"the token file {path} is empty")
