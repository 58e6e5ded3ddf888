"""How an ``ApiClient`` reaches the server of a kubeconfig: its address, the authorities that it trusts, the proxy."""

from __future__ import annotations

import ssl
import threading
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote, urlsplit

from pytest_k8sha.clusters.kube import kubeconfig_rules
from pytest_k8sha.clusters.kube.credential_source import ContextCredentials, unusable
from pytest_k8sha.clusters.kube.proxies import proxy_of
from pytest_k8sha.clusters.kube.user_credentials import source_of
from pytest_k8sha.core import files
from pytest_k8sha.core.errors import EnvironmentFailure

if TYPE_CHECKING:
    from kubernetes.client import ApiClient, Configuration

POOL = 32
"""Connections kept per thread and cluster."""

_LOADING = threading.Lock()


@dataclass(frozen=True)
class Connector:
    """Creates an ``ApiClient`` on each call. All share one source of credentials; one client per thread is enough.

    Certificates and keys are put into files below ``private`` (0700). ``impersonation`` has the headers of a user who
    acts as another user.
    """

    context: str
    cluster: Mapping[str, Any]
    user: Mapping[str, Any]
    private: Path
    impersonation: tuple[tuple[str, str], ...] = ()
    anonymous: bool = True
    """Whether a user without credentials is intentionally anonymous."""

    def __call__(self) -> ApiClient:
        """Raises `EnvironmentFailure` when the credentials cannot be used, such as a plugin that fails."""
        warm()
        from kubernetes.client import Configuration

        problems = kubeconfig_rules.problems(self.context, self.cluster, self.user, anonymous=self.anonymous)
        if problems:
            raise unusable(self.context, "; ".join(problems), "correct the kubeconfig")
        source = ContextCredentials(self.context, source_of(self.user, self.cluster))
        credential = source.credential()
        configuration = Configuration()
        configuration.retries = False
        configuration.connection_pool_maxsize = POOL
        configuration.host = str(self.cluster["server"]).split("?")[0].rstrip("/")
        configuration.verify_ssl = not self.cluster.get("insecure-skip-tls-verify")
        configuration.tls_server_name = self.cluster.get("tls-server-name") or None
        configuration.ssl_ca_cert = self._authority()
        if credential.key:
            configuration.cert_file = private_file(self.private, credential.certificate.encode())
            configuration.key_file = private_file(self.private, credential.key.encode())
            try:
                ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(configuration.cert_file, configuration.key_file)
            except OSError as error:
                raise unusable(self.context, f"the client certificate or its key cannot be read ({error})") from error

        def refresh(current: Configuration) -> None:
            authorization = source.credential().authorization
            current.api_key = dict.fromkeys(("authorization", "BearerToken"), authorization) if authorization else {}

        refresh(configuration)
        vars(configuration)["refresh_api_key_hook"] = refresh
        proxy = self.cluster.get("proxy-url") or ""
        return _connected(configuration, source=source, certificate=credential.certificate, proxy=proxy)

    def _authority(self) -> str | None:
        data = self.cluster.get("certificate-authority-data")
        if not data:
            return self.cluster.get("certificate-authority") or None
        try:
            return private_file(self.private, b64decode(data))
        except ValueError as error:
            raise EnvironmentFailure(f"certificate-authority-data is not valid base64: {error}") from error


class SharedConnector:
    """Shares one ``ApiClient`` among threads until its certificate expires. For requests with their own connection."""

    def __init__(self, make: Callable[[], ApiClient]) -> None:
        self._make = make
        self._lock = threading.Lock()
        self._client: ApiClient | None = None

    def __call__(self) -> ApiClient:
        with self._lock:
            client = self._client
            if client is None or vars(client)["source"].credential().certificate != vars(client)["certificate"]:
                client = self._client = self._make()
            return client


def redirected(client: ApiClient, url: str, server_name: str) -> ApiClient:
    """Returns a client for ``url`` with the credentials of ``client``, which must not be used afterwards."""
    configuration = client.configuration
    configuration.host, configuration.tls_server_name = url, server_name or None
    return _connected(
        configuration, **{name: getattr(client, name, None) for name in ("source", "certificate", "proxy")}
    )


def _connected(configuration: Configuration, **attributes: Any) -> ApiClient:
    """An ``ApiClient`` with attributes that `pytest_k8sha.clusters.kube.client` reads."""
    from kubernetes.client import ApiClient

    proxy = proxy_of(configuration.host, attributes["proxy"] or "")
    configuration.proxy, configuration.no_proxy, configuration.proxy_headers = None, "", None
    parts = urlsplit(proxy)
    if proxy:
        if parts.username is not None:
            pair = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
            configuration.proxy_headers = {"proxy-authorization": f"Basic {b64encode(pair.encode()).decode()}"}
        configuration.proxy = proxy
    try:
        client = ApiClient(configuration=configuration)
    except (ImportError, AssertionError) as error:
        problem = f"the proxy {parts.scheme}://{parts.hostname} cannot be used ({error})"
        raise EnvironmentFailure(problem, remedy="pip install PySocks 'kubernetes>=37'") from error
    vars(client).update(attributes)
    return client


def private_file(private: Path, content: bytes) -> str:
    """The path of a file with this content below ``private``; the same for the same content."""
    path = private / sha256(content).hexdigest()
    if not path.exists():
        private.mkdir(mode=0o700, parents=True, exist_ok=True)
        files.write(path, content)
    return str(path)


def warm() -> None:
    """Imports the client library in one thread at a time. It has circular imports, so concurrent threads could see
    partially initialized modules."""
    with _LOADING:
        from kubernetes.client import ApiClient  # noqa: F401 - newer releases load a name when it is first asked for
