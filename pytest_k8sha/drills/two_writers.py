"""Finds out whether two members of a failover plan accept writes at the same time during a drill.

The mechanism sends users to one member, and so hides a second writer. Other clients write to each member directly.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.writes.data_loss.split_brain import (
    AcknowledgedWrite,
    taken,
    writer_terms,
)

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.scenarios.traffic import Store
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger

RETURNS = 2
"""How often a member must write again after another has taken over. Once is what an automatic failback does."""


@dataclass
class Writers:
    """The clients that write to the service. ``without_url`` has the members that no client writes to directly."""

    without_url: list[str]
    clients: list[tuple[Ledger, Store]] = field(default_factory=list)

    def acknowledged(self) -> list[AcknowledgedWrite]:
        """Returns the writes whose response has named its member, in the order of their acknowledgements."""
        writes = []
        for ledger, store in self.clients:
            writes += taken(ledger.acknowledged(), store.members.__getitem__)

        named = [write for write in writes if write.member]
        return sorted(named, key=lambda write: write.settled)


def simultaneous_writers(
    writes: Sequence[AcknowledgedWrite], changes: Iterable[float]
) -> list[str]:
    """Returns the members that wrote at the same time, if any did.

    ``changes`` are the times of the drill's faults and switches. Each may move the writes to another member, so the
    periods between them are judged apart.
    """
    for start, end in pairwise([-inf, *sorted(changes), inf]):
        turns = writer_terms(write for write in writes if start <= write.settled < end)
        members = {turn.member for turn in turns}
        if len(turns) - len(members) >= RETURNS:
            return sorted(members)
    return []
