"""One attempted write of the ledger, and one record that a store holds."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum


class Outcome(StrEnum):
    """The outcome of an attempt. Only an explicit response of the store counts; everything else is *info*."""

    OK = "ok"
    FAIL = "fail"
    INFO = "info"


@dataclass
class Attempt:
    """One write. ``invoked`` and ``settled`` are seconds on the monotonic clock; ``settled`` is None until it ends."""

    seq: int
    payload_hash: str
    previous: str
    invoked: float
    outcome: Outcome = Outcome.INFO
    settled: float | None = None
    payload: bytes = b""
    """The data to write; empty in a ledger that was read from disk."""


@dataclass(frozen=True)
class Record:
    """A record in a store. ``seq`` is its sequence number; None if that cannot be parsed."""

    seq: int | None
    payload: bytes
