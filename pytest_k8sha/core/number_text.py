"""Parses numbers that are written as strings."""

from __future__ import annotations

import re

_FLOAT = re.compile(r"[+-]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]+)?\Z")


def parse_number(text: str) -> float | None:
    """The number that a text such as ``"25"`` or ``"0.5"`` holds; None where it holds none, or ``nan`` or ``inf``."""
    return float(text) if _FLOAT.match(text) else None
