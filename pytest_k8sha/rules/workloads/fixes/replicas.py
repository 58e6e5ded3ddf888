"""The fix that adds replicas, with all that several replicas need, and the findings that it resolves."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.rules.workloads import scale_to_zero, shared_claims
from pytest_k8sha.rules.workloads.budget_arithmetic import desired_healthy
from pytest_k8sha.rules.workloads.fixes import disruption_budgets, rollouts, spreading
from pytest_k8sha.rules.workloads.fixes.planner import Planner, is_editable, per_workload
from pytest_k8sha.rules.workloads.fixes.spreading import REPLICAS
from pytest_k8sha.rules.workloads.model import HOST, ZONE, Object, Workload
from pytest_k8sha.rules.workloads.objects import value_at
from pytest_k8sha.rules.workloads.scheduler.spread_terms import terms_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding


def _may_scale(planner: Planner, workload: Workload) -> bool:
    """Whether the manifest shows no reason for few replicas, and the cluster has room for more."""
    inventory = planner.inventory
    terms = list(terms_of(workload))
    if (
        not is_editable(workload)
        or workload.kind != "Deployment"
        or inventory.wanted(workload) >= REPLICAS
    ):
        return False

    if (
        rollouts.holds_data(workload)
        or rollouts.is_recreated(workload)
        or scale_to_zero.scaler_of(workload)
    ):
        return False

    scaler = inventory.indexes.autoscaler_of(workload)
    if scaler and (
        scale_to_zero.source_of(scaler) or scale_to_zero.reaches_zero(inventory.indexes, scaler)
    ):
        return False
    if scaler and scaler["spec"]["maxReplicas"] <= REPLICAS:
        return False

    may_run_alone = inventory.is_single_worker(workload) or shared_claims.may_run_alone(workload)
    if shared_claims.decision(workload) or (may_run_alone and not scaler):
        return False

    zones = planner.nodes_by_zone(workload)
    # Required anti-affinity allows one pod per domain, so the replicas would leave no domain to spare.
    domains = {HOST: zones.total(), ZONE: len(zones)}
    if any(
        term.hard and not term.is_constraint and domains.get(term.key, 0) <= REPLICAS
        for term in terms
    ):
        return False

    added = max(0, REPLICAS - workload.replicas)
    return rollouts.can_replace_pods(planner, workload) and rollouts.has_room(
        planner, workload, added
    )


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
    required = {HOST, ZONE} if planner.topology.zoned else {HOST}
    if is_single and set(spread.keys) != required:
        return None

    spec: Object = {}
    if is_single or any(term.hard for term in terms_of(workload)):
        spec = spread.patch(workload)

    scaler = planner.inventory.indexes.autoscaler_of(workload)
    details = []
    if spec:
        details.append(f", spread over {spread}")
    if budget:
        details.append(", with a PodDisruptionBudget that allows one eviction")
    if is_single and not scaler:
        details.append(", if its pods keep no state of their own")
    if spec:
        details.append(f"; {rollouts.side_effect(workload)}")

    # The new template must roll out without an outage, and within a budget that allows one eviction.
    stops_all = rollouts.unavailable(workload, workload.replicas) >= workload.replicas
    if stops_all or rollouts.unavailable(workload, REPLICAS) > 1:
        spec = {"strategy": rollouts.surge_strategy(workload), **spec}

    def scale_to(replicas: int, fallback: Fix | None = None) -> Fix:
        count = f"at least {replicas}" if scaler else str(replicas)
        summary = f"Run {count} replicas of {workload}{''.join(details)}."
        scaling = _scaling_changes(workload, scaler, replicas, spec)
        return Fix(summary, (*scaling, *budget), fallback)

    fallback = scale_to(2) if is_single else None
    return scale_to(REPLICAS, fallback)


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
    target = scaler["spec"]["scaleTargetRef"]
    namespace = scaler["metadata"]["namespace"]
    workload = planner.inventory.indexes.by_name.get(
        f"{target['kind']} {namespace}/{target['name']}"
    )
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
