"""Asks every backup tool about the claims. A claim is covered if any tool covers it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError, RequestError
from pytest_k8sha.disaster_recovery.backup.coverage.claims import replica_key
from pytest_k8sha.disaster_recovery.backup.coverage.cronjobs import CRONJOBS
from pytest_k8sha.disaster_recovery.backup.coverage.other_tools import OTHER_TOOLS
from pytest_k8sha.disaster_recovery.backup.coverage.tools import (
    BACKUP_TOOLS,
    BackupTool,
    Coverage,
    State,
)

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim
    from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects


def survey(objects: ClusterObjects, claims: Sequence[Claim]) -> dict[Claim, Coverage]:
    """Returns the answer that counts for each claim. A claim about which no tool says anything is left out."""
    best: dict[Claim, Coverage] = {}
    for tool in (*BACKUP_TOOLS, CRONJOBS, OTHER_TOOLS):
        for answer in _ask(tool, objects, claims):
            earlier = best.get(answer.claim)
            if earlier is None or _rank(answer) < _rank(earlier):
                best[answer.claim] = answer

    for answer in list(_replicas_of_covered(claims, best)):
        best[answer.claim] = answer
    return best


def _rank(answer: Coverage) -> tuple[bool, bool, State]:
    """Of the reasons why a claim has no backup, the schedule that should have made one comes first."""
    return answer.state > State.UNKNOWN, not answer.is_overdue, answer.state


def _ask(tool: BackupTool, objects: ClusterObjects, claims: Sequence[Claim]) -> list[Coverage]:
    """Returns the answers of one tool. An error stands in for its answer for each claim."""
    handled = [claim for claim in claims if tool.handles(claim)]
    if not handled:
        return []

    try:
        return list(tool.coverage(objects, handled))
    except K8shaError as error:
        state = State.UNREADABLE if isinstance(error, RequestError) else State.UNKNOWN
        reason = f"the backups of {tool.name} are not known: {error}"
        return [Coverage(claim, state, reason) for claim in handled]


def _replicas_of_covered(
    claims: Sequence[Claim], best: dict[Claim, Coverage]
) -> Iterator[Coverage]:
    """Yields an answer for the other replicas of a database with a backup. They may hold the same data, or shards."""
    covered = {
        replica_key(claim) for claim, answer in best.items() if answer.state <= State.UNKNOWN
    }
    covered.discard(None)

    reason = "another replica of the database has or may have a backup, which is enough unless they are shards"
    for claim in claims:
        is_open = claim not in best or best[claim].state > State.UNKNOWN
        if is_open and replica_key(claim) in covered:
            yield Coverage(claim, State.UNKNOWN, reason)
