"""One attempted write of the ledger, and one record that a store holds."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from pytest_k8sha.core.errors import K8shaError

WRITE_TIMEOUT = 10.0
"""Seconds after which a test's write counts as not acknowledged."""


class StoreUnavailable(K8shaError):
    """A write was not acknowledged, or a read has no result. The message is the reason."""

    retryable = True


class WriteOutcome(StrEnum):
    """The outcome of an attempt to write. Only an explicit response of the store counts; everything else is *info*.

    The ``write`` method of a store returns it::

        def write(self, seq, payload):
            try:
                self.session.write("ledger", seq, payload)
            except SqlRefused:
                return WriteOutcome.FAIL
            except K8shaError:
                return WriteOutcome.INFO  # the write may have been stored
            return WriteOutcome.OK
    """

    OK = "ok"
    FAIL = "fail"
    INFO = "info"

    @property
    def failure(self) -> str:
        """Describes a write that was not acknowledged. Empty for *ok*."""
        texts = {"fail": "the write was refused", "info": "the write was not acknowledged"}
        return texts.get(self, "")


@dataclass
class Attempt:
    """One write. ``invoked`` and ``settled`` are seconds on the monotonic clock; ``settled`` is None until it ends."""

    seq: int
    payload_hash: str
    previous: str
    invoked: float
    outcome: WriteOutcome = WriteOutcome.INFO
    settled: float | None = None
    payload: bytes = b""
    """The data to write; empty in a ledger that was read from disk."""


@dataclass(frozen=True)
class Record:
    """A record in a store. ``seq`` is its sequence number; None if that cannot be parsed.

    The ``read`` method of a store returns all of them::

        def read(self):
            return [Record(seq, payload) for seq, payload in self.rows.items()]
    """

    seq: int | None
    payload: bytes
