"""The address of an API server and the credentials for it, which can be combined with those of another server."""

from __future__ import annotations

import base64
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.errors import EnvironmentFailure, NotEvaluated
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.safety.guard import Guard

_SERVER_KEYS = (
    "server",
    "certificate-authority-data",
    "tls-server-name",
    "insecure-skip-tls-verify",
)
_USER_KEYS = ("client-certificate-data", "client-key-data", "token")
"""All that is used of a kubeconfig in a Secret. A tenant may be able to write it, so it must not name a command, a
file or a proxy."""
_CERTIFICATE_KEYS = frozenset(
    {"client-certificate", "client-certificate-data", "client-key", "client-key-data"}
)


@dataclass(frozen=True)
class Access:
    """The address of an API server and the credentials for it: the ``cluster`` and the ``user`` of a kubeconfig.

    For example::

        access = Access.from_secret(guest.cluster, guest.namespace, "admin-kubeconfig", "config")
    """

    server: Mapping[str, Any] = field(repr=False)
    user: Mapping[str, Any] = field(repr=False)

    @classmethod
    def from_file(cls, path: str | Path | None, context: str = "") -> Access:
        """Reads a context of a kubeconfig file. Raises `FileProblems` and `UsageError`."""
        config = kubeconfig.load(path, context or None).config
        return cls(config["clusters"][0].get("cluster") or {}, config["users"][0].get("user") or {})

    @classmethod
    def of_host(cls, host: ConnectedCluster) -> Access:
        """The access of the host's administrator."""
        return cls.from_file(host.state.kubeconfig, host.state.context)

    @classmethod
    def from_secret(cls, host: ConnectedCluster, namespace: str, name: str, key: str) -> Access:
        """Reads a kubeconfig, and masks its credentials from now on. Raises `RequestError`, and `EnvironmentFailure`
        without any of its content."""
        secret = host.resource("v1", "Secret").get(name, namespace)
        with suppress(yaml_io.InvalidYaml, LookupError, TypeError, ValueError, AttributeError):
            config = yaml_io.load(base64.b64decode(secret["data"][key]).decode())
            contexts = {entry["name"]: entry["context"] for entry in config["contexts"]}
            context = (
                contexts.get(config.get("current-context")) or config["contexts"][0]["context"]
            )
            servers = {entry["name"]: entry["cluster"] for entry in config["clusters"]}
            users = {entry["name"]: entry["user"] for entry in config["users"]}
            server = servers[context["cluster"]]
            user = users[context["user"]]

            used_server = {key: server[key] for key in _SERVER_KEYS if server.get(key)}
            access = cls(used_server, {key: user[key] for key in _USER_KEYS if user.get(key)})
            host.run.secrets.update(
                str(user[k]) for k in ("client-key-data", "token") if user.get(k)
            )
            if access.user and access.server["server"].startswith("https://"):
                return access

        raise EnvironmentFailure(
            f"Secret {namespace}/{name} has no kubeconfig with an HTTPS server and embedded credentials under {key}",
            remedy="name a kubeconfig of the guest's administrator with the tenant's key `kubeconfig`",
        )

    def keeps_credentials_from(self, other: Access) -> bool:
        """Whether presenting these credentials to the other server gives it nothing new to log in with.

        The key of a client certificate never leaves this machine, but a server can reuse a token.
        """
        is_same_server = _origin(self.server["server"]) == _origin(other.server["server"])
        return is_same_server or self.user.keys() <= _CERTIFICATE_KEYS

    def at(self, url: str, server_name: str = "") -> Access:
        """Returns the same credentials for another URL. ``server_name`` is the name in the server's certificate."""
        tls = {"tls-server-name": server_name} if server_name else {}
        return replace(self, server={**self.server, "server": url, **tls})

    def client(self, host: ConnectedCluster, guard: Guard, identity: str) -> Client:
        """Returns a client with these credentials. ``identity`` names its user in messages."""
        # Imported late, because each command with a fleet imports this module.
        from pytest_k8sha.clusters.kube.client import Client

        config = {
            "clusters": [{"cluster": dict(self.server)}],
            "users": [{"user": dict(self.user)}],
        }
        connector = kubeconfig.Context(identity, config).connector(host.private)
        return Client(connector, guard=guard, private=host.private, who=identity)

    @contextmanager
    def forwarded(
        self, host: ConnectedCluster, namespace: str, service: str, port: int, server_name: str
    ) -> Iterator[Access]:
        """Yields this access through a port-forward to a Service of the host. Raises `NotEvaluated` if the host's
        impact ceiling does not allow that."""
        if host.ceiling < (Impact.EXERCISE if host.guard.owns(namespace) else Impact.DISRUPT):
            raise NotEvaluated(
                "its API server is reachable only by a port-forward, which needs the impact ceiling disrupt",
                remedy="name a kubeconfig of its administrator with the tenant's key `kubeconfig`",
            )
        with host.forward(
            f"service/{service}", port, namespace, scheme="https", wait_ready=False
        ) as url:
            yield self.at(url, server_name)


def _origin(url: str) -> tuple[str, str]:
    parts = urlsplit(url)
    return parts.scheme, parts.netloc
