"""Holds many objects in little memory, without leaving out a field.

A parsed object takes about five times the size of its JSON, and a compressed one about a tenth.
"""

from __future__ import annotations

import pickle
import zlib
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple, overload

from pytest_k8sha.core.kubernetes.objects import Object

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

LARGE_BYTES = 8 * 2**20
"""A list with more bytes than this should not be parsed all at once."""


class _Entry(NamedTuple):
    data: bytes
    uncompressed_bytes: int

    @classmethod
    def of(cls, obj: Object) -> _Entry:
        data = pickle.dumps(obj)  # about as large as the JSON, and quicker to write and to read
        return cls(zlib.compress(data, zlib.Z_BEST_SPEED), len(data))

    def parse(self) -> Object:
        obj: Object = pickle.loads(zlib.decompress(self.data))  # noqa: S301 - written by `of`
        return obj


class CompressedList(Sequence[Object]):
    """Compressed objects. Each access parses a new copy, so loop once, and keep only what you need."""

    def __init__(self, objects: Iterable[Object] = ()) -> None:
        self._entries = [_Entry.of(obj) for obj in objects]

    @classmethod
    def request(cls, client: Client, api_version: str, kind: str) -> CompressedList:
        """Lists a kind in all namespaces, and compresses each page as it arrives."""

        def compress(page: list[Object]) -> None:
            for index, obj in enumerate(page):
                entry = _Entry.of({"apiVersion": api_version, "kind": kind, **obj})
                # `Resource.list` sorts by these fields.
                names = {key: obj["metadata"].get(key) for key in ("namespace", "name")}
                page[index] = {"metadata": names, "entry": entry}

        items = client.resource(api_version, kind).list(each_page=compress)

        objects = cls()
        objects._entries = [item["entry"] for item in items]
        return objects

    @property
    def uncompressed_bytes(self) -> int:
        return sum(entry.uncompressed_bytes for entry in self._entries)

    def __len__(self) -> int:
        return len(self._entries)

    def __iter__(self) -> Iterator[Object]:
        return (entry.parse() for entry in self._entries)

    @overload
    def __getitem__(self, index: int) -> Object: ...

    @overload
    def __getitem__(self, index: slice) -> list[Object]: ...

    def __getitem__(self, index: int | slice) -> Object | list[Object]:
        if isinstance(index, slice):
            return [entry.parse() for entry in self._entries[index]]
        return self._entries[index].parse()


class UidIndex:
    """Finds objects by their uid. Of a `CompressedList`, it keeps only those parsed that were asked for."""

    def __init__(self, objects: Sequence[Object]) -> None:
        self._objects = objects
        self._positions = {obj["metadata"].get("uid"): n for n, obj in enumerate(objects)}
        self._found: dict[str, Object] = {}

    def get(self, uid: str) -> Object | None:
        if uid in self._positions and uid not in self._found:
            self._found[uid] = self._objects[self._positions[uid]]
        return self._found.get(uid)


def is_large(objects: Sequence[Object]) -> bool:
    """Whether the objects are compressed, and would take much memory if they were all parsed."""
    return isinstance(objects, CompressedList) and objects.uncompressed_bytes > LARGE_BYTES
