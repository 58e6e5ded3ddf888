"""Checks that all API servers return the same lists after a restore, from etcd and from the watch cache."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.extension import K8shaError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

LISTED = (
    ("v1", "Namespace"),
    ("v1", "ConfigMap"),
    ("v1", "Secret"),
    ("v1", "ServiceAccount"),
    ("apps/v1", "Deployment"),
)
"""The kinds whose lists are compared. Unlike Leases and Nodes, they do not change constantly."""


def compared(servers: Sequence[Client]) -> tuple[int, list[str], list[str]]:
    """Lists each kind of `LISTED` on every API server, and compares the lists with the first one.

    Returns the number of objects, a description of each list that differs, and one of each server
    that returned no list.
    """
    differences = []
    silent = {}
    count = 0
    for api_version, kind in LISTED:
        reference: dict[str, str] | None = None
        for server in servers:
            try:
                path = server.discovery.find(api_version, kind).path()
                # Without a resourceVersion the list is current; "0" reads the watch cache.
                for version in ("", "0"):
                    query = {"resourceVersion": version} if version else None
                    items = server.request("GET", path, query=query)["items"]
                    metadata = [item["metadata"] for item in items]
                    versions = {
                        f"{m.get('namespace', '')}/{m['name']}": str(m["resourceVersion"])
                        for m in metadata
                    }
                    if reference is None:
                        reference = versions
                        count += len(versions)
                    elif versions != reference:
                        diffs = sorted({*versions.items()} ^ {*reference.items()})
                        source = "the watch cache (resourceVersion=0)" if version else "etcd"
                        example, _ = diffs[0]
                        difference = f"{len(diffs)} differ, such as {example}"
                        differences.append(f"{kind} from {source} of {server.server}: {difference}")
            except K8shaError as error:
                silent[server.server] = f"{server.server} returned no list: {error}"

    return count, differences, list(silent.values())
