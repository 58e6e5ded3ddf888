"""Finds out whether two members of a failover plan accept writes at the same time during a drill."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import pairwise
from math import inf

from pytest_k8sha.experiments.writes.data_loss.split_brain import (
    AcknowledgedWrite,
    writer_terms,
)

RETURNS = 2
"""How often a member must write again after another has taken over. Once is what an automatic failback does."""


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
