"""Helpers for measuring a node loss: how long a pod tolerates it, and when a state changed."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from pytest_k8sha.core.kubernetes.taints import NOT_READY, UNREACHABLE


@dataclass
class ObservedTransition:
    """When a state changed, in seconds from the fault: after ``lo`` (the last poll without it), and by ``hi``."""

    lo: float = 0.0
    hi: float | None = None

    def look(self, *, so: bool, asked: float, answered: float) -> None:
        """Records one poll: whether the new state was observed (``so``), and when the poll began and ended."""
        if self.hi is None:
            if so:
                self.hi = answered
            else:
                self.lo = asked

    def describe(self, state: str) -> str:
        """Returns a phrase such as "evicted after 1.0 to 1.2 s" or "not evicted within 60.0 s"."""
        if self.hi is not None:
            return f"{state} {self}"
        return f"not {state} within {self.lo:.1f} s"

    def __str__(self) -> str:
        if self.hi is not None:
            return f"after {self.lo:.1f} to {self.hi:.1f} s"
        return f"not within {self.lo:.1f} s"


def lost_node_tolerations(seconds: int) -> list[dict[str, Any]]:
    """Returns the tolerations with which a pod is evicted ``seconds`` after its node is tainted as lost."""
    return [
        {"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds}
        for key in (NOT_READY, UNREACHABLE)
    ]
