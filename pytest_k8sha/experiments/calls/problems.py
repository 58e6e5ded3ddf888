"""The kinds of problems that a search finds."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.runs import Run

REMEDIES = {
    "partial-work": "when this call fails, undo the earlier work, or store the call and retry it until it succeeds",
    "duplicate-work": "send the same idempotency key with each attempt, and let the server do the work once per key",
    "lost-response": (
        "do not assume that a call without a response had no effect: "
        "before you give up, cancel the work or ask the server for its result"
    ),
    "no-timeout": "give the call a timeout, or raise max_timeout if it has a longer one",
    "timeout-order": "lower the inner timeout so that all its attempts fit, or pass the caller's deadline on",
    "retries": "retry in only one service of the chain",
    "no-recovery": "connect again after an error, and let a circuit breaker close again",
    "required": "handle the failure of this call, or add it to `required`",
}
"""By kind, in the order in which the problems are shown."""


@dataclass(frozen=True)
class Problem:
    """Something that a run shows to be wrong with how a caller handles a fault.

    ``kind`` is a key of `REMEDIES`. ``details`` are further lines of the text.
    """

    kind: str
    text: str
    run: Run
    operation: str = ""
    details: tuple[str, ...] = ()

    @property
    def subject(self) -> str:
        return f"{self.run.faults[-1].dependency} {self.operation}".rstrip()
