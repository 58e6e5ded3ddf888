"""One line of a record as bytes: its canonical form by RFC 8785, and its hash."""

from __future__ import annotations

import json
from hashlib import sha256
from typing import Any, TypedDict, cast

from pytest_k8sha.core import limits
from pytest_k8sha.core.safety.json_values import MAX_INT


class Line(TypedDict):
    """One line. ``time`` is UTC, ISO 8601."""

    seq: int
    time: str
    kind: str
    data: dict[str, Any]
    prev: str
    hash: str


def _number(text: str) -> int | float:
    """A whole number as it was before it was written: above 2^53 - 1 it was a float, which has no point in RFC 8785."""
    value = int(text)
    return value if abs(value) <= MAX_INT else float(text)


_FIELD_TYPES = {"seq": int, "time": str, "kind": str, "data": dict, "prev": str, "hash": str}
_DECODER = json.JSONDecoder(parse_int=_number)


def encode(line: Line) -> tuple[bytes, str]:
    """The line as bytes with its newline, and its hash."""
    import rfc8785  # most commands only read

    content: dict[str, Any] = {key: value for key, value in line.items() if key != "hash"}
    body = rfc8785.dumps(content)
    digest = sha256(body).hexdigest()
    tail = _tail(line)
    return body[: -len(tail)] + f'"hash":"{digest}",'.encode() + tail + b"\n", digest


def _tail(line: Line) -> bytes:
    """The bytes after the data in the canonical form: the keys sort as data, hash, kind, prev, seq, time."""
    return f'"kind":"{line["kind"]}","prev":"{line["prev"]}","seq":{line["seq"]},"time":"{line["time"]}"}}'.encode()


def parse(raw: bytes) -> Line | None:
    """The line in ``raw``; None for anything else."""
    try:
        line = _DECODER.decode(raw.decode("utf-8-sig", "surrogatepass"))
    except ValueError, RecursionError:
        return None

    if (
        not isinstance(line, dict)
        or {key: type(value) for key, value in line.items()} != _FIELD_TYPES
    ):
        return None
    if limits.nested_too_deeply(line):
        return None
    return cast("Line", line)


def damage(raw: bytes, line: Line) -> str:
    """Why the bytes of a line do not prove its content; empty when they do."""
    try:
        tail = _tail(line)
        end = f'"hash":"{line["hash"]}",'.encode() + tail
    except UnicodeEncodeError:
        tail = end = b"\n"

    if raw.endswith(b"\r"):
        return "ends with a carriage return; Git or an editor converted the line ends"
    if not raw.startswith(b'{"data":') or not raw.endswith(end):
        return "not in the canonical form; it was edited or written by another program"
    if sha256(raw[: -len(end)] + tail).hexdigest() != line["hash"]:
        return "its hash does not match its content; it was edited"
    return ""


def canonical(raw: bytes, line: Line) -> bool:
    """Whether ``raw`` is the form that RFC 8785 gives the line."""
    import rfc8785

    try:
        return rfc8785.dumps(cast("dict[str, Any]", line)) == raw
    except ValueError, RecursionError:
        return False
