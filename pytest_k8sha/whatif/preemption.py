"""Finds the workloads that the scheduler could have preempted instead of its victims on the copy."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.whatif.outcomes import CAPACITY

if TYPE_CHECKING:
    from pytest_k8sha.whatif.rescheduling import Rescheduling


def other_victims(state: Rescheduling) -> dict[str, tuple[int, int]]:
    """Returns the workloads that could have been preempted, with their ready pods at worst and before the scenario.

    The scheduler prefers victims with a low priority. Among equal ones, start times and the order of the new pods
    decide, and those differ between the copy and the source.
    """
    losers = []
    for replica, cause in state.missing.items():
        if replica in state.victims or (cause and cause.code == CAPACITY):
            losers.append(replica)
    if not (state.victims and losers):
        return {}

    highest = max(replica.priority for replica in losers)
    missing = Counter(replica.workload for replica in state.missing if replica.ready)
    result = {}
    for workload, count in _preemptible_pods(state, highest).items():
        ready = state.source.ready[workload]
        lost = missing[workload] + min(count, len(losers))
        result[workload] = (ready - lost, ready)
    return result


def _preemptible_pods(state: Rescheduling, highest: int) -> Counter[str]:
    """Counts, by workload, the running pods with a priority up to ``highest`` whose node a new pod could have taken."""
    source = state.source
    preemptors = set()
    for replica in state.placement.moved:
        if state.is_running(replica) and replica.pod["spec"].get("preemptionPolicy") != "Never":
            preemptors.add((replica.priority, source.nodes_for(replica)))

    counts: Counter[str] = Counter()
    for replica in source.replicas:
        if not (replica.workload and replica.ready and state.is_running(replica)):
            continue
        if replica.priority > highest:
            continue

        node = state.placement.node_of(replica)
        if any(replica.priority < priority and node in nodes for priority, nodes in preemptors):
            counts[replica.workload] += 1
    return counts
