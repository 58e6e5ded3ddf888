"""What a cluster and its pods are told to dial: read from the requests of the product, before they are sent."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qs, unquote

import pytest

from tests.boundary.sitecustomize import is_inside, refuse

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.streaming.forward import Forward
    from pytest_k8sha.core.safety.guard import Guard

CLUSTERS = [ip_network("10.244.0.0/16"), ip_network("10.96.0.0/16")]
"""Pods and services of a kind cluster (https://kind.sigs.k8s.io/docs/user/configuration/#networking)."""

SERVICES = (".svc", ".svc.cluster.local", ".svc.cluster.local.")
"""Ends of names that the cluster's name server answers itself; a dot at the end says that a name is whole."""

PLACES = {
    *("httpGet.host", "tcpSocket.host", "nfs.server", "iscsi.targetPortal"),  # a kubelet goes there
    *(
        "clientConfig.url",
        "spec.externalName",
        "spec.externalIPs",
        "endpoints.addresses",
        "addresses.ip",
    ),
}
"""Fields that hold where somebody goes, each with the one that it is in."""
WORDS = {"command", "args", "value"}
"""Fields of a container whose words may hold an address."""

_IN_WORDS = re.compile(
    r"(?<=://)[\w.-]+|\b(?:[\w-]+\.)+[\w-]+(?=:\d)|(?<![\w.])(?:\d{1,3}\.){3}\d{1,3}(?![\w.])"
)
_ASKED = re.compile(rb"GET (/dial|/checknosnat)\?(\S+)")


def targets(body: Any, field: str = "") -> Iterator[str]:
    """The addresses and names in an object to which something would be sent if it were made."""
    last = field.rpartition(".")[2]
    if isinstance(body, Mapping):
        for key, value in body.items():
            yield from targets(value, f"{last}.{key}")
    elif isinstance(body, str):
        if last in WORDS or field == "clientConfig.url":
            yield from _IN_WORDS.findall(body)
        elif field in PLACES:
            yield re.sub(r":\d+$", "", body)
    elif isinstance(body, Sequence) and not isinstance(body, bytes):
        for value in body:
            yield from targets(value, field)


def may_be_dialled(host: str) -> bool:
    """Whether a pod stays inside with it: on this machine, in a cluster of the tests, or by a name that the cluster's
    name server answers itself."""
    try:
        address = ip_address(host)
    except ValueError:
        return "." not in host or host.endswith(SERVICES) or is_inside(host)
    return any(address in network for network in CLUSTERS) or is_inside(host)


def inspect(method: str, path: str, query: Mapping[str, Any] | None, body: Any) -> None:
    """Refuses a request that would make a cluster or a pod dial an address outside. A rehearsal makes nobody dial."""
    if method == "GET" and not path.endswith("/exec"):
        return
    asked = query or {}
    found = {"command": asked.get("command") or []} if path.endswith("/exec") else body
    for host in () if asked.get("dryRun") else targets(found):
        if not may_be_dialled(host):
            refuse(f"{method} {path} was to make the cluster dial {host}")


def overhear(data: bytes) -> None:
    """Refuses words to a probe's agent by which it would dial an address outside."""
    for way, words in _ASKED.findall(data):
        asked = parse_qs(words.decode())
        if way == b"/dial":
            hosts = asked["host"]
        else:  # a URL without its beginning, and in it others to which it is sent on
            url = f"http://{asked['target'][0]}"
            while url != unquote(url):
                url = unquote(url)
            hosts = _IN_WORDS.findall(url)
        for host in hosts:
            if not may_be_dialled(host):
                refuse(f"a pod was to be told to dial {host}")


@contextmanager
def watched() -> Iterator[None]:
    """Every request and every word to an agent passes here first."""
    from pytest_k8sha.clusters.kube.streaming.forward import Forward
    from pytest_k8sha.core.safety.guard import Guard

    admit, write = Guard.admit, Forward.write

    def admitted(self: Guard, method: str, path: str, query: Any, body: Any, *rest: Any) -> Any:
        inspect(method, path, query, body)
        return admit(self, method, path, query, body, *rest)

    def written(self: Forward, lane: int, data: bytes) -> None:
        overhear(data)
        write(self, lane, data)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Guard, "admit", admitted)
        patch.setattr(Forward, "write", written)
        yield
