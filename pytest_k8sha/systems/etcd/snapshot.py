"""Takes an etcd snapshot, and verifies its integrity."""

from __future__ import annotations

import struct
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import ProgramFailed
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.extension import Inconclusive

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Storage

TRAILER = 32
"""The length of the SHA-256 that etcd appends. The database itself consists of whole pages, so its size is a multiple
of 512 bytes."""

_PAGE_UNIT = 512
_MAGIC = 0xED0CDAED
"""The magic number of a bbolt meta page, 16 bytes after the page header (go.etcd.io/bbolt, `db.go`)."""
_TIMEOUT = 120.0
_BLOCK = 1 << 20


@dataclass(frozen=True)
class Integrity:
    """The result of verifying a snapshot file.

    ``problem`` says in one sentence why a file is not an intact snapshot. It is empty if the
    checksum matches.
    """

    size: int
    problem: str = ""


def take(storage: Storage, target: Path) -> None:
    """Saves a snapshot of the first member with ``etcdctl snapshot save``. Only the current user can read the file,
    because it contains every Secret of the cluster.

    Raises `Inconclusive` if the member returns no snapshot.
    """
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    access = storage.access
    url = access.urls[0]
    command: list[str | Path] = [storage.tools.program("etcdctl"), "--endpoints", url]
    command += ["--cacert", access.ca, "--cert", access.cert, "--key", access.key]
    command += commands.argv("--command-timeout 60s snapshot save {}", target)
    try:
        processes.run(command, timeout=_TIMEOUT)
    except ProgramFailed as error:
        raise Inconclusive(f"no snapshot could be taken of {url}: {error}") from error

    target.chmod(0o600)


def integrity(path: Path) -> Integrity:
    """Verifies the checksum of a snapshot. Does not use ``snapshot status``, which detects neither a changed byte in an
    unused page nor a missing checksum.

    Raises `Inconclusive` if the file cannot be read.
    """
    try:
        size = path.stat().st_size
        with path.open("rb") as file:
            head = file.read(4096)
            file.seek(0)
            total = sha256()
            left = size - TRAILER
            while left > 0 and (block := file.read(min(_BLOCK, left))):
                total.update(block)
                left -= len(block)
            trailer = file.read(TRAILER)
    except OSError as error:
        raise Inconclusive(f"the snapshot {path} cannot be read ({error.strerror})") from error

    if size == 0:
        return Integrity(0, "it is empty")
    if len(head) < 20 or struct.unpack_from("<I", head, 16)[0] != _MAGIC:
        return Integrity(
            size, "it is not an etcd database: its first page lacks the bbolt magic number"
        )

    if size % _PAGE_UNIT == 0:
        return Integrity(
            size, "the SHA-256 at its end is missing: its integrity cannot be verified"
        )

    if size % _PAGE_UNIT != TRAILER:
        return Integrity(
            size, f"it is truncated: {size} bytes are not a whole number of pages plus a SHA-256"
        )
    if total.digest() != trailer:
        return Integrity(size, "its content does not match the SHA-256 at its end")
    return Integrity(size)
