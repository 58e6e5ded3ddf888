"""Learns the Secrets in requests that other clients send, such as kubectl and the classes of `kubernetes`.

Their responses can be streams, tables or protobuf, so the same Secrets are read once more as JSON.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qsl, urlsplit

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.safety.guard import Target

if TYPE_CHECKING:
    from kubernetes.client import ApiClient

    from pytest_k8sha.clusters.kube.client import Client


def read_secrets_again(client: Client, url: str) -> None:
    """If the URL of another client's request names Secrets, reads them, so that their values are masked."""
    parts = urlsplit(url)
    if Target.of(parts.path).is_secret:
        selectors = {
            name: value for name, value in parse_qsl(parts.query) if name.endswith("Selector")
        }
        with suppress(K8shaError):  # the other client reports its own error
            client.get(parts.path, **selectors)


def observed(api_client: ApiClient, client: Client) -> ApiClient:
    """Changes an ``ApiClient`` so that the run learns the Secrets that it sends and reads."""
    send: Callable[..., Any] = api_client.rest_client.request

    def request(method: str, url: str, *args: Any, **options: Any) -> Any:
        client.guard.learn_secrets(urlsplit(url).path, options.get("body"))
        if method != "POST":
            read_secrets_again(client, url)
        return send(method, url, *args, **options)

    vars(api_client.rest_client)["request"] = request
    return api_client


def read_secrets_of_command(
    client: Client, arguments: Sequence[str], namespace: Callable[[], str]
) -> None:
    """As `read_secrets_again` for a kubectl command that names Secrets, which may print them in any format.
    ``namespace`` returns the namespace of a command that names none."""
    line = " ".join(arguments)
    if not re.search(r"(?:^|[ ,])secrets?(?:$|[ ,/.])", line, re.IGNORECASE):
        return

    literals = re.findall(r"--from-literal[=\0]([^=\0]+)=([^\0]*)", "\0".join(arguments))
    client.guard.learn_secrets("/api/v1/secrets", {"stringData": dict(literals)})
    if {"-A", "--all-namespaces"} & {*arguments}:
        read_secrets_again(client, "/api/v1/secrets")
    else:
        option = re.search(r"(?:^| )(?:-n|--namespace)[ =]?([a-z0-9-]+)", line)
        read_secrets_again(
            client,
            f"/api/v1/namespaces/{option[1] if option else namespace() or 'default'}/secrets",
        )
