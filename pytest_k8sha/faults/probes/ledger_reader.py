"""A read probe for a store that a ledger is written to: it reads acknowledged writes back, one at a time."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Sequence
from hashlib import sha256
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.faults.probes.polling import Poller
from pytest_k8sha.faults.probes.sample import Outcome, Sample

if TYPE_CHECKING:
    from pytest_k8sha.faults.probes.ledger import Ledger
    from pytest_k8sha.faults.probes.writes import Record


class LedgerReader(Poller):
    """Reads a random acknowledged write up to ``rate`` times per second, and compares its hash.

    ``read`` returns the records of one sequence number. If it raises `K8shaError`, the request could not be sent, and
    the sample counts as missed.
    """

    def __init__(self, ledger: Ledger, read: Callable[[int], Sequence[Record]], rate: float) -> None:
        super().__init__("ledger-reader")
        self._ledger, self._read, self._period = ledger, read, 1 / rate
        self.samples: list[Sample] = []

    def look(self) -> float:
        sent = clock.now()
        if acknowledged := self._ledger.acknowledged():
            attempt = secrets.choice(acknowledged)
            try:
                hashes = [sha256(record.payload).hexdigest() for record in self._read(attempt.seq)]
                outcome = Outcome.WRONG if hashes else Outcome.ERROR
                if hashes == [attempt.payload_hash]:
                    outcome = Outcome.OK
            except K8shaError:
                outcome = Outcome.MISSED
            self.samples.append(Sample(len(self.samples), sent, sent, clock.now(), outcome))
        return max(0.0, sent + self._period - clock.now())
