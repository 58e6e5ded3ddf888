"""Reads and writes JSON with orjson, and with the standard library on a Python for which orjson has no wheel."""

from __future__ import annotations

import json
from typing import Any

try:
    import orjson
except ImportError:
    HAS_ORJSON = False
else:
    HAS_ORJSON = True


def loads(raw: bytes) -> Any:
    """Parses JSON. An integer beyond 64 bits may be rounded. Raises `ValueError`."""
    if not HAS_ORJSON:
        return json.loads(raw)

    try:
        return orjson.loads(raw)
    except ValueError:
        return json.loads(raw)  # it accepts more, such as half a surrogate pair


def fingerprint(value: Any) -> bytes:
    """Returns JSON, which is equal only for equal values. Unlike ``==``, it distinguishes 1 from True."""
    if HAS_ORJSON:
        try:
            # The concatenation makes a copy, which frees the large buffer of orjson.
            return bytes(orjson.dumps(value) + b" ")
        except orjson.JSONEncodeError:
            pass

    return json.dumps(value).encode()


def sorted_dumps(value: Any) -> bytes | None:
    """Returns compact UTF-8 with sorted keys, or None if orjson is missing or cannot write the value."""
    if not HAS_ORJSON:
        return None

    try:
        return bytes(orjson.dumps(value, option=orjson.OPT_SORT_KEYS))
    except orjson.JSONEncodeError:
        return None
