"""Where the records of nights and drills are kept. `pytest_k8sha.nightly.stores` adds buckets."""

from __future__ import annotations

import errno
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Protocol

from pytest_k8sha.core import files, limits
from pytest_k8sha.core.errors import EnvironmentFailure


class Store(Protocol):
    """Objects by key. Each method raises `EnvironmentFailure` when the store fails."""

    location: str

    def get(self, key: str) -> bytes | None:
        """Returns an object's content. Returns None only if the store reports that it does not exist."""

    def put(self, key: str, content: bytes) -> None:
        """Writes an object atomically."""

    def create(self, key: str, content: bytes) -> bool:
        """Writes an object atomically unless it exists. Returns whether it was written."""

    def delete(self, folder: str) -> None:
        """Deletes the objects below ``folder/``."""

    def list_keys(self, folder: str) -> list[str]:
        """Returns the keys of the objects at any depth below ``folder/``."""


def size_limit(key: str) -> int:
    """Returns the maximum size of an object in bytes."""
    if key.endswith(".json"):
        return limits.FILE_SIZE
    return limits.EVIDENCE_SIZE


class FolderStore:
    """A `Store` in a local folder. A key is a relative path. ``option`` names the folder in errors."""

    def __init__(self, root: Path, *, option: str = "--records") -> None:
        self._root = root
        self._option = option
        self.location = str(root)

    def get(self, key: str) -> bytes | None:
        with self._errors(key), suppress(FileNotFoundError):
            return limits.read_bytes(self._root / key, size_limit(key))
        return None

    def put(self, key: str, content: bytes) -> None:
        with self._errors(key):
            (self._root / key).parent.mkdir(parents=True, exist_ok=True)
            files.write(self._root / key, content, mode=0o640, durable=True)

    def create(self, key: str, content: bytes) -> bool:
        with self._errors(key):
            (self._root / key).parent.mkdir(parents=True, exist_ok=True)
            return files.create(self._root / key, content, mode=0o640)

    def delete(self, folder: str) -> None:
        with self._errors(folder), suppress(FileNotFoundError):
            shutil.rmtree(self._root / folder)

    def list_keys(self, folder: str) -> list[str]:
        with self._errors(folder):
            paths = (self._root / folder).rglob("*")
            return sorted(
                path.relative_to(self._root).as_posix() for path in paths if path.is_file()
            )

    @contextmanager
    def _errors(self, key: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            problem = f"{self._root / key} cannot be used ({error.strerror})"
            remedy = f"set {self._option} to a writable folder with free space"
            if error.errno == errno.ENOSPC and (self._root / "nights").is_dir():
                remedy += ", or delete the oldest nights with `k8sha nightly --keep N`"
            raise EnvironmentFailure(problem, remedy=remedy) from error
