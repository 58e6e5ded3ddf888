"""Parses the value formats of Chaos Mesh fields: latencies, percentages, sizes and rates."""

from __future__ import annotations

import re

_ONE_UNIT = re.compile(r"[0-9]+(?:\.[0-9]+)?(?:ns|us|ms|s|m|h)\Z")
_SIZE = re.compile(r"[0-9]+(?:\.[0-9]+)* ?[kKmMgGtTpP]?[iI]?[bB]?\Z")
_RATE = re.compile(r"\s*[0-9]+\s*[tgmk]?(?:bps|bit)\s*\Z", re.IGNORECASE)


def one_unit(text: str) -> bool:
    """Whether a duration has one number and one unit, as latency and jitter of NetworkChaos must."""
    return _ONE_UNIT.match(text) is not None


def percent_of_memory(text: str) -> int | None:
    """The number of ``"50%"``; None where the text is no percentage."""
    if not re.fullmatch(r"[+-]?[0-9]{1,9}%", text, re.ASCII):
        return None
    return int(text[:-1])


def is_size(text: str) -> bool:
    """Whether a text is a size such as ``256MB`` or ``1.5GiB``."""
    return _SIZE.match(text) is not None


def is_rate(text: str) -> bool:
    """Whether a text is a rate such as ``1mbps`` or ``512 kbit``: a whole number and a unit."""
    return _RATE.match(text) is not None


def rate_number(text: str) -> int:
    """Returns the number of a rate such as ``512 kbit``, without its unit; 0 if it has none."""
    digits = re.search(r"[0-9]+", text)
    return int(digits[0]) if digits else 0
