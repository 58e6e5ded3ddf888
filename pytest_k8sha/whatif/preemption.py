"""Finds the workloads that the scheduler could have preempted instead of its victims on the copy."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.whatif.outcomes import CAPACITY

if TYPE_CHECKING:
    from pytest_k8sha.whatif.rescheduling import Rescheduling


def other_victims(state: Rescheduling) -> dict[str, tuple[int, int]]:
    """The scheduler prefers victims with a low priority. Among equal ones, start times and the order of the new pods
    decide."""
    source = state.source
    placement = state.placement
    losers = [
        r
        for r, cause in state.missing.items()
        if r in state.victims or (cause and cause.code == CAPACITY)
    ]
    if not (state.victims and losers):
        return {}

    preemptors = {
        (replica.priority, source.matching(*source.constraints(replica)))
        for replica in filter(state.is_running, placement.moved)
        if replica.pod["spec"].get("preemptionPolicy") != "Never"
    }
    highest = max(replica.priority for replica in losers)
    candidates = Counter(
        replica.workload
        for replica in filter(state.is_running, source.replicas)
        if replica.workload and replica.ready and replica.priority <= highest
        if any(
            replica.priority < priority and placement.node_of(replica) in nodes
            for priority, nodes in preemptors
        )
    )
    missing = Counter(replica.workload for replica in state.missing if replica.ready)
    return {
        workload: (
            source.ready[workload] - missing[workload] - min(count, len(losers)),
            source.ready[workload],
        )
        for workload, count in candidates.items()
    }
