"""Tells what a change cannot have made worse, so that it need not be rehearsed. Anything uncertain is rehearsed.

If no effect of a scenario can have been better before the change, it does not run again on the earlier objects.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.disruptions import budgets
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.workloads.objects import subject
from pytest_k8sha.whatif import verdicts
from pytest_k8sha.whatif.outcomes import FENCING

if TYPE_CHECKING:
    from collections.abc import Iterable

    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.outcomes import Blocker, Scenario, WorkloadEffect
    from pytest_k8sha.whatif.replicas import Replica, Source


def loss_was_no_better(
    before: Source, after: Source, scenario: Scenario, effect: WorkloadEffect
) -> bool:
    """Returns whether the loss of nodes was at least as bad for a workload before the change."""
    workload = effect.workload
    if verdicts.verdict_of(effect) is Verdict.PASSED:
        # An interruption is no news for a single replica.
        return bool(effect.lowest) or before.ready[workload] <= 1

    # These depend on other workloads, or on admission.
    if effect.preempted or effect.order_dependent or set(effect.conditions) - {FENCING}:
        return False
    if not _has_same_pods(before, after, workload):
        return False

    # The same pods are lost, and no result is better than that all of them are replaced.
    if not effect.cause:
        return True

    # An autoscaler might have helped with another cause, unless all of several replicas are lost at once.
    is_colocated = effect.before > 1 and not effect.lowest
    if effect.cause.code != "volume-topology" and not is_colocated:
        return False

    lost_nodes = set(scenario.nodes)
    lost = [replica for replica in before.by_workload[workload] if replica.node in lost_nodes]
    return all(before.nodes_for(replica) <= lost_nodes for replica in lost)


def blocked_before(before: Source, after: Source, blocker: Blocker) -> bool:
    """Returns whether a budget that blocks a drain did so before the change too."""
    # Only this cause follows from the budget and its own pods alone.
    if blocker.cause.code != "eviction-blocked":
        return False

    old = _budgets(before).get(blocker.subject)
    new = _budgets(after).get(blocker.subject)
    if not (old and new) or budgets.drain_handling(before.inventory, old):
        return False
    return _is_same_budget(before, after, old, new)


def unaffected_budgets(before: Source, after: Source) -> frozenset[str]:
    """Returns the budgets that the change leaves alone, together with their pods, and that allow a disruption.

    Such a budget can only block a drain if a replacement finds no node, which the scheduler decides.
    """
    earlier = _budgets(before)
    names = set()
    for name, new in _budgets(after).items():
        old = earlier.get(name)
        if not old or not (_allows_disruption(before, old) and _allows_disruption(after, new)):
            continue
        if _is_same_budget(before, after, old, new):
            names.add(name)
    return frozenset(names)


def _allows_disruption(source: Source, budget: Object) -> bool:
    """Returns whether a budget has counted all of its pods as healthy, lets one go, and shares none with another."""
    selected = _selected(source, budget)
    if value_at(budget, "status.currentHealthy") != len(selected):
        return False
    if not value_at(budget, "status.disruptionsAllowed"):
        return False

    budgets_of = source.inventory.budgets_of_pod
    return all(replica.ready and len(budgets_of(replica.pod)) == 1 for replica in selected)


def _is_same_budget(before: Source, after: Source, old: Object, new: Object) -> bool:
    """Returns whether two versions of a budget are equal, and select the same pods."""
    if old["spec"] != new["spec"] or owner_of(old) != owner_of(new):
        return False

    selected = _selected(before, old)
    if _identities(selected) != _identities(_selected(after, new)):
        return False

    workloads = {replica.workload for replica in selected}
    return all(_has_same_pods(before, after, workload) for workload in workloads)


def _has_same_pods(before: Source, after: Source, workload: str) -> bool:
    """Returns whether the change left the pods of a workload, and their declared number, as they were."""
    if before.desired.get(workload) != after.desired.get(workload):
        return False
    return _identities(before.by_workload[workload]) == _identities(after.by_workload[workload])


def _identities(replicas: Iterable[Replica]) -> set[tuple[str, str, bool]]:
    return {(replica.pod["metadata"]["uid"], replica.node, replica.ready) for replica in replicas}


def _budgets(source: Source) -> dict[str, Object]:
    return {subject(budget): budget for budget in source.inventory.budgets}


def _selected(source: Source, budget: Object) -> list[Replica]:
    """Returns the replicas that a budget selects."""
    namespace = budget["metadata"]["namespace"]
    neighbours = [replica for replica in source.replicas if replica.namespace == namespace]
    budgets_of = source.inventory.budgets_of_pod
    return [replica for replica in neighbours if budget in budgets_of(replica.pod)]
