"""Where the data of a volume is, whichever driver mounts it, and whether two such places overlap."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import annotations_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

NODE = "node"
"""The `Storage.system` of a directory or device of a node."""

LOCATION = "k8sha.dev/storage-location"
"""The annotation of a PersistentVolume that says where its data is, as a path such as ``filer/share/directory``."""

_ADDRESS = re.compile(r"[\d.]+|[\da-f]*:[\da-f:]+")


@dataclass(frozen=True)
class Storage:
    """Where the data of a volume is. It includes everything below ``path`` in the same ``system``."""

    system: str
    path: tuple[str, ...]
    text: str
    servers: frozenset[str] = frozenset()
    """The hosts that serve it, if ``system`` and ``path`` are not unique without them."""
    is_certain: bool = True
    """False if it only narrows down where the data may be."""
    cluster_id: str = ""
    """The name that the configuration of a Ceph driver gives the servers. Two names can stand for the same ones."""
    file_system: str = ""
    """Which of the file systems of the servers it is in, if the volume says so."""


POD_DIRECTORIES = Storage(NODE, ("var", "lib", "kubelet", "pods"), "the directories of the pods")
"""Where a kubelet keeps the Secrets and volumes of its pods, by default."""


def path_parts(path: str) -> tuple[str, ...]:
    return tuple(filter(None, posixpath.normpath(f"/{path}").split("/")))


def overlapping(storages: Sequence[Storage]) -> Iterator[tuple[int, int]]:
    """Yields the indexes of each storage and of one whose path includes it. Servers and nodes are not compared."""
    by_path = grouped(((item.system, item.path), index) for index, item in enumerate(storages))
    for index, storage in enumerate(storages):
        for length in range(len(storage.path) + 1):
            for outer in by_path.get((storage.system, storage.path[:length]), ()):
                if outer < index or length < len(storage.path):
                    yield index, outer


def declared_overlap(first: Object | None, second: Object | None) -> bool | None:
    """Whether the `LOCATION` of one PersistentVolume includes that of the other. None unless both have one."""
    paths = [
        path_parts(annotations_of(volume or {}).get(LOCATION, "")) for volume in (first, second)
    ]
    outer, inner = sorted(paths, key=len)
    return inner[: len(outer)] == outer if outer else None


def is_same_server(first: Storage, second: Storage) -> bool | None:
    """Whether two storages have a server in common. None if they may be written in different ways."""
    if first.file_system and second.file_system and first.file_system != second.file_system:
        return False
    if first.cluster_id or second.cluster_id:
        return True if first.cluster_id == second.cluster_id else None
    if not first.servers or not second.servers or not first.servers.isdisjoint(second.servers):
        return True

    # A search domain completes a short name.
    for pair in product(first.servers, second.servers):
        short, full = sorted(pair, key=len)
        if full.startswith(f"{short}."):
            return None

    hosts = [host for host in first.servers | second.servers if not host.endswith(".svc")]
    forms = {bool(_ADDRESS.fullmatch(host)) for host in hosts}
    return None if len(forms) > 1 else False
