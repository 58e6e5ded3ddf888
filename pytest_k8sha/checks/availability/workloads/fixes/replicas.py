"""The fix that adds replicas, with all that several replicas need, and the findings that it resolves."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.fixes import disruption_budgets, rollouts, spreading
from pytest_k8sha.checks.availability.workloads.fixes.planner import (
    Planner,
    is_editable,
    per_workload,
)
from pytest_k8sha.checks.availability.workloads.fixes.spreading import REPLICAS
from pytest_k8sha.checks.availability.workloads.scaling import shared_claims
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.kubernetes.autoscalers import scale_target
from pytest_k8sha.core.kubernetes.disruption_budgets import desired_healthy
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.rollouts import max_unavailable, uses_recreate
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.scheduler.spread_terms import terms_of
from pytest_k8sha.models.workloads import scale_to_zero

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.models.workloads.model import Workload


def _may_scale(planner: Planner, workload: Workload) -> bool:
    """Whether the manifest shows no reason for few replicas, and the cluster has room for more."""
    if not is_editable(workload) or workload.kind != "Deployment":
        return False
    if planner.inventory.wanted(workload) >= REPLICAS:
        return False
    if _has_reason_for_few_replicas(planner, workload):
        return False
    if _lacks_spare_domain(planner, workload):
        return False
    if not rollouts.can_replace_pods(planner, workload):
        return False

    added = max(0, REPLICAS - workload.replicas)
    return rollouts.has_room(planner, workload, added)


def _has_reason_for_few_replicas(planner: Planner, workload: Workload) -> bool:
    """Whether more replicas could do harm, or would contradict what the workload's owner chose."""
    inventory = planner.inventory

    # More replicas would not replicate data, and Recreate says that two pods must not run at once.
    if rollouts.holds_data(workload) or uses_recreate(workload.spec):
        return True
    if shared_claims.stops_first(workload) or scale_to_zero.knative_minimum(workload) is not None:
        return True

    autoscaler = inventory.indexes.autoscaler_of(workload)
    if autoscaler and not _may_raise_minimum(planner, autoscaler):
        return True
    if shared_claims.decision(workload):
        return True

    # An autoscaler shows that the workload can run several times.
    may_run_alone = inventory.is_single_worker(workload) or shared_claims.may_run_alone(workload)
    return bool(may_run_alone and not autoscaler)


def _may_raise_minimum(planner: Planner, autoscaler: Object) -> bool:
    if scale_to_zero.source_of(autoscaler):
        return False  # the controller that generates it would revert the patch
    if scale_to_zero.reaches_zero(planner.inventory.indexes, autoscaler):
        return False

    # With equal limits, it could no longer scale.
    return bool(autoscaler["spec"]["maxReplicas"] > REPLICAS)


def _lacks_spare_domain(planner: Planner, workload: Workload) -> bool:
    """Whether required anti-affinity, which allows one pod per domain, would leave no node or zone to spare."""
    zones = planner.nodes_by_zone(workload)
    domains = {HOSTNAME: zones.total(), ZONE: len(zones)}
    required = [term for term in terms_of(workload) if term.hard and not term.is_constraint]
    return any(domains.get(term.key, 0) <= REPLICAS for term in required)


def _budget_changes(planner: Planner, workload: Workload) -> tuple[Change, ...] | None:
    """Returns the changes that give the workload a budget for `REPLICAS` replicas; empty if it needs none, and None
    if it cannot get one."""
    inventory = planner.inventory
    budgets = planner.inventory.budgets_of(workload)
    if not budgets:
        if inventory.wanted(workload) > 1:
            return ()  # the missing budget is a finding with its own fix
        cover = disruption_budgets.cover(planner, workload)
        if cover:
            return cover.changes
        return None
    if disruption_budgets.sole_workload(inventory, budgets[0]) is None:
        return None

    # With minAvailable: 2, the loss of one of only two nodes or zones would leave too few.
    zones = planner.nodes_by_zone(workload)
    is_minimum = value_at(budgets[0], "spec.minAvailable") is not None
    max_healthy = 1 if is_minimum and 2 in {len(zones), zones.total()} else REPLICAS - 1
    if 1 <= desired_healthy(budgets[0], REPLICAS) <= max_healthy:
        return ()

    return (disruption_budgets.limit(budgets[0]),)


@per_workload
def scale_up(planner: Planner, workload: Workload) -> Fix | None:
    """Scales a workload to `REPLICAS` at once, since two replicas are a finding too."""
    if not _may_scale(planner, workload):
        return None

    spread = spreading.plan(planner, workload)
    budget = _budget_changes(planner, workload)
    if spread is None or budget is None:
        return None

    # More replicas must not bring a new finding about their spread.
    is_single = planner.inventory.wanted(workload) == 1
    required = {HOSTNAME, ZONE} if planner.topology.zoned else {HOSTNAME}
    if is_single and set(spread.keys) != required:
        return None

    spec: Object = {}
    if is_single or any(term.hard for term in terms_of(workload)):
        spec = spread.patch(workload)

    scaler = planner.inventory.indexes.autoscaler_of(workload)
    # An autoscaler shows that the workload can run several times.
    may_run_alone = is_single and not (scaler or shared_claims.is_replicated(workload))
    assumption = rollouts.assumption(workload) if spec else ""
    if may_run_alone:
        assumption = "its program works with several pods at once"

    details = _describe_details(
        workload,
        spread=str(spread) if spec else None,
        adds_budget=bool(budget),
        may_run_alone=may_run_alone,
    )
    if _needs_surge(workload):
        spec = {"strategy": rollouts.surge_strategy(workload), **spec}

    def scale_to(replicas: int, fallback: Fix | None = None) -> Fix:
        count = f"at least {replicas}" if scaler else str(replicas)
        summary = f"Run {count} replicas of {workload}{details}."
        scaling = _scaling_changes(workload, scaler, replicas, spec)
        return Fix(summary, (*scaling, *budget), fallback, assumption)

    fallback = scale_to(2) if is_single else None
    return scale_to(REPLICAS, fallback)


def _describe_details(
    workload: Workload, *, spread: str | None, adds_budget: bool, may_run_alone: bool
) -> str:
    """Returns the end of the fix's summary. ``spread`` is None if the pod template stays as it is."""
    details = []
    if spread is not None:
        details.append(f", spread over {spread}")
    if adds_budget:
        details.append(", with a PodDisruptionBudget that allows one eviction")
    if may_run_alone:
        details.append(", if two pods may run at once and keep no state of their own")
    if spread is not None:
        details.append(f"; {rollouts.side_effect(workload)}")
    return "".join(details)


def _needs_surge(workload: Workload) -> bool:
    """Whether the current strategy would cause an outage now, or later exceed a budget that allows one eviction."""
    stopped = max_unavailable(workload.kind, workload.spec, workload.replicas)
    stops_all = stopped >= workload.replicas
    return stops_all or max_unavailable(workload.kind, workload.spec, REPLICAS) > 1


def _scaling_changes(
    workload: Workload, scaler: Object | None, replicas: int, spec: Object
) -> list[Change]:
    """Returns the patches that set the replica count, and merge ``spec`` into the workload."""
    if not scaler:
        return [changes.patch(workload.obj, {"spec": {"replicas": replicas, **spec}}, "merge")]

    patches = []
    if spec:
        patches.append(changes.patch(workload.obj, {"spec": spec}, "merge"))
    patches.append(changes.patch(scaler, {"spec": {"minReplicas": replicas}}, "merge"))
    return patches


def fix(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-WRK-001 and AVL-WRK-002."""
    workload = planner.workload(result)
    return scale_up(planner, workload) if workload else None


def fix_autoscaler(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-HPA-001. The target, the maximum and the requests are decisions."""
    if result.code != "autoscaler:min-replicas-too-low":
        return None

    scaler = planner.object(result)
    workload = planner.inventory.indexes.by_name.get(str(scale_target(scaler)))
    return scale_up(planner, workload) if workload else None


def fix_budget(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-PDB-002. A budget over one replica needs more replicas, not another limit."""
    if result.code not in {"blocks-eviction", "protects-no-pod"}:
        return None

    inventory = planner.inventory
    budget = planner.object(result)
    workload = disruption_budgets.sole_workload(inventory, budget)
    if workload and inventory.wanted(workload) == 1:
        return scale_up(planner, workload)

    return disruption_budgets.adjust(inventory, budget)


def fix_domain_loss(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-PLC-002, whose cause is the replica count, the budget or the placement."""
    workload = planner.workload(result)
    cause, _, domain = result.code.partition(":")
    if workload is None or cause == "no-ready-replica":
        return None

    inventory = planner.inventory
    budgets = planner.inventory.budgets_of(workload)
    if inventory.wanted(workload) == 1:
        return scale_up(planner, workload)
    if cause == "below-min-available":
        return disruption_budgets.adjust(inventory, budgets[0])

    has_minimum = any(
        value_at(budget, "spec.minAvailable") not in {None, 0, 1} for budget in budgets
    )
    if has_minimum:
        return None

    return spreading.over(planner, workload, domain)
