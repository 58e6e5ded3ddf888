"""Objects in the API's binary form, in which Go programs send them and etcd stores them: read as far as the guard and
the checks of snapshots need, and labelled.

The form is ``k8s.io/apimachinery/pkg/runtime/generated.proto``: four bytes, then an ``Unknown`` with the type and the
object, whose first field is its metadata.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

CONTENT_TYPE = "application/vnd.kubernetes.protobuf"
MAGIC = b"k8s\x00"

_TYPE = 1
_RAW = 2
_METADATA = 1
_NAMES = {1: "name", 2: "generateName", 3: "namespace"}
_LABELS = 11
_BYTES = 2
"""The wire type of texts and messages."""


def read(body: bytes) -> dict[str, Any]:
    """Type, name, namespace and labels of an object. Raises `ValueError` for anything else."""
    if not body.startswith(MAGIC):
        raise ValueError("the data is not a Kubernetes object")

    envelope = dict(_fields(body[len(MAGIC) :]))
    type_fields = dict(_fields(envelope.get(_TYPE, b"")))
    metadata: dict[str, Any] = {}
    labels: dict[str, str] = {}
    for number, value in _fields(envelope.get(_RAW, b"")):
        if number != _METADATA:
            continue

        for field, content in _fields(value):
            if field in _NAMES and content:
                metadata[_NAMES[field]] = content.decode()
            elif field == _LABELS:
                pair = dict(_fields(content))
                labels[pair.get(1, b"").decode()] = pair.get(2, b"").decode()

    api_version = type_fields.get(1, b"").decode()
    kind = type_fields.get(2, b"").decode()
    return {"apiVersion": api_version, "kind": kind, "metadata": {**metadata, "labels": labels}}


def integer(body: bytes, *path: int) -> int:
    """The number at a path of field numbers in an object; 0 where it is absent. Raises `ValueError` as `read` does."""
    if not body.startswith(MAGIC):
        raise ValueError("the data is not a Kubernetes object")

    message = body[len(MAGIC) :]
    for number in (_RAW, *path[:-1]):
        message = dict(_fields(message)).get(number, b"")

    value = dict(_all_fields(message)).get(path[-1])
    return value if isinstance(value, int) else 0


def labelled(body: bytes, labels: Mapping[str, str]) -> bytes:
    """Returns the object with additional labels. They are appended, because protobuf merges a repeated message."""
    entries = []
    for name, text in labels.items():
        # A map entry is a message whose field 1 is the key, and field 2 the value.
        entry = _field(1, name.encode()) + _field(2, text.encode())
        entries.append(_field(_LABELS, entry))
    metadata = _field(_METADATA, b"".join(entries))

    parts = [MAGIC]
    for number, value in _fields(body[len(MAGIC) :]):
        content = value + metadata if number == _RAW else value
        parts.append(_field(number, content))
    return b"".join(parts)


def _fields(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the string and message fields of a message with their field numbers; numeric fields are skipped."""
    return ((number, value) for number, value in _all_fields(data) if isinstance(value, bytes))


def _all_fields(data: bytes) -> Iterator[tuple[int, int | bytes]]:
    """Yields the number and the value of each varint, string and message field. Fixed-size fields
    are skipped.
    """
    position = 0
    while position < len(data):
        tag, position = _number(data, position)
        size = 0
        wire = tag & 7
        if wire == _BYTES:
            size, position = _number(data, position)
            if position + size > len(data):
                raise ValueError("the message is truncated")
            yield tag >> 3, data[position : position + size]
        elif wire == 0:
            value, position = _number(data, position)
            yield tag >> 3, value
        elif wire in {1, 5}:
            size = 8 if wire == 1 else 4
        else:
            raise ValueError(f"unknown wire type {wire}")
        position += size


def _number(data: bytes, position: int) -> tuple[int, int]:
    """Returns the varint at ``position``, and the position after it."""
    value = shift = 0
    while True:
        if position >= len(data):
            raise ValueError("the message is truncated")

        byte = data[position]
        position += 1
        value |= (byte & 127) << shift
        shift += 7
        if byte < 128:
            return value, position


def _field(number: int, content: bytes) -> bytes:
    return varint(number << 3 | _BYTES) + varint(len(content)) + content


def varint(value: int) -> bytes:
    """A number as protobuf writes it: seven bits a byte, the lowest first, the highest bit set in all but the last."""
    encoded = bytearray()
    while value > 127:
        encoded.append(value & 127 | 128)
        value >>= 7
    return bytes([*encoded, value])
