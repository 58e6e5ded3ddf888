"""How requests reach the server of a kubeconfig: its address, the authorities that it trusts, the proxy.

The package ``kubernetes`` takes longer to import than a check takes to run, so it is loaded only for an ``ApiClient``.
"""

from __future__ import annotations

import ssl
import threading
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote, urlsplit

import urllib3

from pytest_k8sha.clusters.kube import kubeconfig_rules
from pytest_k8sha.clusters.kube.auth.credential_source import (
    ContextCredentials,
    Credential,
    CredentialSource,
    unusable,
)
from pytest_k8sha.clusters.kube.auth.user_credentials import source_of
from pytest_k8sha.clusters.kube.transport.tls import pooled, unverified
from pytest_k8sha.core import files
from pytest_k8sha.core.errors import LOGIN_REMEDY, EnvironmentFailure
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.network import api_only
from pytest_k8sha.core.network.proxies import proxy_of

if TYPE_CHECKING:
    from kubernetes.client import ApiClient, Configuration

POOL = 32
"""Connections kept per thread and cluster."""

_LOADING = threading.Lock()
_IN_URLLIB3 = {"ssl_ca_cert": "ca_certs", "tls_server_name": "server_hostname"}

_WITHHELD_REMEDY = (
    "give the kubeconfig the https:// address of the server: credentials are sent only with TLS"
)


@dataclass(frozen=True)
class Connection:
    """A server and the credentials for it. ``certificate`` is the content of the ``cert_file`` in ``tls``, whose keys
    are those of the package ``kubernetes``. Without a ``proxy``, the environment may name one."""

    host: str
    verify: bool
    tls: Mapping[str, Any]
    proxy: str
    source: ContextCredentials | CredentialSource
    certificate: str = ""
    compression: bool = True
    login_remedy: str = LOGIN_REMEDY
    """What to do if the server answers with 401."""

    def at(self, url: str, server_name: str) -> Connection:
        """Returns the same credentials for another server. Raises `EnvironmentFailure` if only this one has TLS."""
        if kubeconfig_rules.has_tls(self.host):
            _require_tls(url)
        return replace(self, host=url, tls={**self.tls, "tls_server_name": server_name or None})

    def with_credentials(
        self, authorization: str = "", cert_file: str = "", key_file: str = ""
    ) -> Connection:
        """Returns the same server with other credentials, or with none. Raises `EnvironmentFailure` if they cannot be
        sent, because the server would take the requests for those of another user."""
        if authorization or cert_file:
            _require_tls(self.host)

        tls = {**self.tls, "cert_file": cert_file or None, "key_file": key_file or None}
        return replace(
            self,
            tls=tls,
            source=CredentialSource(lambda: Credential(authorization)),
            certificate="",
        )

    @cached_property
    def pools(self) -> urllib3.PoolManager:
        """The open sockets. Raises `EnvironmentFailure` if the proxy cannot be used."""
        options = {
            _IN_URLLIB3.get(name, name): value
            for name, value in self.tls.items()
            if value is not None
        }
        options |= {
            "cert_reqs": ssl.CERT_REQUIRED if self.verify else ssl.CERT_NONE,
            "maxsize": POOL,
        }
        with self._proxy() as (proxy, headers):
            if proxy.lower().startswith("socks"):
                from urllib3.contrib.socks import SOCKSProxyManager

                return SOCKSProxyManager(proxy, **options)
            if proxy:
                return urllib3.ProxyManager(proxy, proxy_headers=headers, **options)
            return urllib3.PoolManager(**options)

    @cached_property
    def route(self) -> tuple[urllib3.PoolManager | urllib3.HTTPConnectionPool, str]:
        """What sends a request, and the prefix of its path. Finding the pool only once saves a fifth of its cost."""
        if type(self.pools) is not urllib3.PoolManager:
            return self.pools, self.host.rstrip("/")
        pool = self.pools.connection_from_url(self.host)
        prefix = urllib3.util.parse_url(self.host).path or ""
        return pool, prefix.rstrip("/")

    @cached_property
    def api_client(self) -> ApiClient:
        """A client of the package ``kubernetes``, with sockets of its own. Raises like `pools`."""
        warm()
        from kubernetes.client import ApiClient, Configuration

        def refresh(current: Configuration) -> None:
            authorization = self.source.credential().authorization
            current.api_key = (
                dict.fromkeys(("authorization", "BearerToken"), authorization)
                if authorization
                else {}
            )

        settings = Configuration()
        settings.host = self.host
        settings.verify_ssl = self.verify
        vars(settings).update(
            self.tls, retries=False, connection_pool_maxsize=POOL, refresh_api_key_hook=refresh
        )
        refresh(settings)
        with self._proxy() as (proxy, headers):
            settings.proxy = proxy or None
            settings.no_proxy = ""
            settings.proxy_headers = headers
            client = ApiClient(configuration=settings)

        self.set_up_tls(client.rest_client.pool_manager)
        return client

    def set_up_tls(self, pools: urllib3.PoolManager) -> None:
        """Gives the pools the shared TLS context, and silences their warnings if certificates are
        not verified.
        """
        if self.host.startswith("https:"):  # loading the system's certificates is slow
            pooled(pools.connection_pool_kw)
            if not self.verify:
                unverified(pools)

    @contextmanager
    def _proxy(self) -> Iterator[tuple[str, dict[str, str] | None]]:
        """Yields the proxy's URL, or an empty string, and its headers. Explains a failure to use
        it.
        """
        proxy = proxy_of(self.host, self.proxy)
        headers = None
        parts = urlsplit(proxy)
        if parts.username is not None:
            pair = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
            headers = {"proxy-authorization": f"Basic {b64encode(pair.encode()).decode()}"}

        try:
            yield proxy, headers
        except (ImportError, AssertionError) as error:
            problem = f"the proxy {parts.scheme}://{parts.hostname} cannot be used ({error})"
            raise EnvironmentFailure(
                problem, remedy="pip install PySocks 'kubernetes>=37'"
            ) from error


@dataclass(frozen=True)
class Connector:
    """Creates a `Connection` on each call. One per thread is enough.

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

    def __call__(self) -> Connection:
        """Raises `EnvironmentFailure` when the credentials cannot be used, such as a plugin that fails."""
        problems = kubeconfig_rules.problems(
            self.context, self.cluster, self.user, anonymous=self.anonymous
        )
        if problems:
            raise unusable(self.context, "; ".join(problems), "correct the kubeconfig")

        # As in kubectl, a server without TLS gets no credentials, and no plugin runs for it.
        host = str(self.cluster["server"]).split("?")[0].rstrip("/")
        user = self.user if kubeconfig_rules.has_tls(host) else {}
        source = ContextCredentials(self.context, source_of(user, self.cluster))
        credential = source.credential()
        tls = {
            "ssl_ca_cert": self._authority(),
            "tls_server_name": self.cluster.get("tls-server-name") or None,
        }
        if credential.key:
            tls["cert_file"] = private_file(self.private, credential.certificate.encode())
            tls["key_file"] = private_file(self.private, credential.key.encode())
            try:
                _validate(tls["cert_file"], tls["key_file"])
            except OSError as error:
                raise unusable(
                    self.context, f"the client certificate or its key cannot be read ({error})"
                ) from error

        verify = not self.cluster.get("insecure-skip-tls-verify")
        proxy = self.cluster.get("proxy-url") or ""
        if api_only.is_enforced():
            api_only.allow(host)
            api_only.allow(proxy_of(host, proxy))

        compression = not self.cluster.get("disable-compression")
        login_remedy = LOGIN_REMEDY if user == self.user else _WITHHELD_REMEDY
        return Connection(
            host, verify, tls, proxy, source, credential.certificate, compression, login_remedy
        )

    def _authority(self) -> str | None:
        """Returns the path of the cluster's CA file, which it writes if the data is inline."""
        data = self.cluster.get("certificate-authority-data")
        if not data:
            return self.cluster.get("certificate-authority") or None

        try:
            return private_file(self.private, b64decode(data))
        except ValueError as error:
            raise EnvironmentFailure(
                f"certificate-authority-data is not valid base64: {error}"
            ) from error


def _require_tls(url: str) -> None:
    if not kubeconfig_rules.has_tls(url):
        raise EnvironmentFailure(
            f"credentials are sent only with TLS, and the server {url} has none",
            remedy="use the https:// address of the API server",
        )


@cache  # the name of a private file is the hash of its content
def _validate(cert_file: str, key_file: str) -> None:
    ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(cert_file, key_file)


class SharedConnector:
    """Shares one `Connection` among threads until its certificate expires. For requests with their own socket."""

    def __init__(self, make: Callable[[], Connection]) -> None:
        self._make = make
        self._lock = threading.Lock()
        self._connection: Connection | None = None

    def __call__(self) -> Connection:
        with self._lock:
            current = self._connection
            if current is None or current.source.credential().certificate != current.certificate:
                current = self._connection = self._make()
            return current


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
