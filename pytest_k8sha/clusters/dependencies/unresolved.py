"""Decides whether an address that gives no edge was meant for a Service of the cluster."""

from __future__ import annotations

import re
from collections.abc import Collection
from enum import Enum, auto
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.addresses import has_top_level_domain
from pytest_k8sha.clusters.dependencies.services import split_cluster_suffix

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.addresses import Address
    from pytest_k8sha.clusters.dependencies.edges import Source
    from pytest_k8sha.core.kubernetes.objects import Object

_NO_SERVICE = re.compile(
    r"[^a-z].*|localhost|true|false|yes|no|on|off|none|null|nil|auto|all|any|default|disabled"
    # The API server, as $(KUBERNETES_SERVICE_HOST) is expanded; and a value that a copy has redacted.
    r"|kubernetes|redacted-[0-9a-f]+"
)
"""Single words that a variable for a host can have without naming a Service."""
_HTTPS = 443


class Meaning(Enum):
    """How sure it is that a name means a Service of this cluster."""

    NO = auto()
    PROBABLY = auto()
    CERTAINLY = auto()


def meaning(address: Address, source: Source, pod: Object, namespaces: Collection[str]) -> Meaning:
    """Returns whether an address in a pod spec means a Service. ``namespaces`` are those that are known to exist."""
    if not address.must_resolve or _has_own_resolution(pod, address.host):
        return Meaning.NO

    name, suffix = split_cluster_suffix(address.host)
    labels = name.split(".")
    if not all(labels):
        return Meaning.NO

    if suffix:
        if len(labels) not in {2, 3}:  # a search domain, such as shop.svc.cluster.local
            return Meaning.NO
        # Another domain may be that of another cluster.
        is_this_cluster = suffix in {".svc", ".svc.cluster", ".svc.cluster.local"}
        return Meaning.CERTAINLY if is_this_cluster else Meaning.PROBABLY

    if len(labels) == 1:
        # In a file, a single word is often an example, or the name of another section.
        is_name = source != "configmap" and not _NO_SERVICE.fullmatch(name)
        return Meaning.PROBABLY if is_name else Meaning.NO

    if len(labels) > 3 or labels[-1] not in namespaces:
        return Meaning.NO

    # A namespace can have the name of a top-level domain, as in example.dev or https://example.shop.
    if has_top_level_domain(name) or address.port == _HTTPS:
        return Meaning.PROBABLY
    return Meaning.CERTAINLY if len(labels) == 2 else Meaning.PROBABLY


def meaning_of_port(address: Address, source: Source, pod: Object, text: str) -> Meaning:
    """Returns whether a program calls the port of an address in ``text``, whose host is a Service."""
    if not address.must_resolve or _has_own_resolution(pod, address.host):
        return Meaning.NO

    # The default port of a scheme may be replaced by another setting.
    if f"{address.host}:{address.port}" not in text.lower():
        is_whole_url = source == "environment" and f"{address.host}:" not in text.lower()
        return Meaning.PROBABLY if is_whole_url else Meaning.NO

    # A file often has the defaults of features that are turned off.
    return Meaning.PROBABLY if source == "configmap" else Meaning.CERTAINLY


def _has_own_resolution(pod: Object, host: str) -> bool:
    """Whether a pod may resolve a name without the Services of the cluster."""
    for alias in pod.get("hostAliases") or ():
        if host in (alias.get("hostnames") or ()):
            return True

    dns_config = pod.get("dnsConfig") or {}
    if dns_config.get("searches") or dns_config.get("nameservers"):
        return True
    return host == pod.get("hostname") or pod.get("dnsPolicy") == "Default"
