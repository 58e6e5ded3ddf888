"""Rules for PodDisruptionBudgets: each pod has exactly one, and it allows a drain."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.disruptions import budget_sync
from pytest_k8sha.checks.availability.workloads.fixes.disruption_budgets import (
    fix_coverage,
    is_namespace_wide,
)
from pytest_k8sha.checks.availability.workloads.fixes.planner import with_fixes
from pytest_k8sha.checks.availability.workloads.fixes.replicas import fix_budget
from pytest_k8sha.checks.availability.workloads.pod_specs.job_templates import job_templates
from pytest_k8sha.checks.availability.workloads.scaling import shared_claims
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding, ref_of
from pytest_k8sha.core.kubernetes.disruption_budgets import desired_healthy, needs_scale
from pytest_k8sha.core.kubernetes.objects import Object, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.models.workloads import operators, remedies, scale_to_zero, unmanaged_pods
from pytest_k8sha.models.workloads.budget_arithmetic import (
    bound,
    bound_field,
    counts,
)
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.model import PLACEHOLDER, Inventory, Workload, require, subject
from pytest_k8sha.models.workloads.unread_kinds import WORKLOADS

if TYPE_CHECKING:
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.manifests import Manifests


_ONE_BUDGET = "exactly one PodDisruptionBudget matches the pods of a workload"
_LISTED = 5
"""The maximum number of objects that a message lists."""


def _coverage_in(manifests: Manifests) -> Iterator[Finding]:
    for finding in coverage(manifests.inventory):
        if finding.is_failed and not manifests.complete:
            yield finding.as_inconclusive("its budget may be in a manifest that cannot be read")
        else:
            yield finding


@check(
    "AVL-PDB-001",
    "Exactly one PodDisruptionBudget selects the pods of each workload with several replicas",
    severity="medium",
    impact="observe",
    why="Without a PodDisruptionBudget a drain may evict all replicas at once; with two, the API server rejects "
    "every eviction.",
    remedy="Create one PodDisruptionBudget with maxUnavailable: 1 for each workload of two or more replicas.",
    controls=REDUNDANCY,
    on_manifests=_coverage_in,
    causes=[
        Cause("no-disruption-budget", "maintenance", "{object} {has|have} no PodDisruptionBudget"),
        Cause("overlapping-budgets", code="overlapping-budgets"),
    ],
    on_copy="configuration",
)
def check_coverage(inventory: Inventory, judge: Judge) -> None:
    judge.add(with_fixes(inventory, coverage(inventory), fix_coverage))


def coverage(inventory: Inventory) -> Iterator[Finding]:
    """Each workload of two or more replicas has a PodDisruptionBudget, and no pod has two: the eviction API then
    answers 500 (``EvictionREST.Create``). Pods in different roles may have different budgets."""
    for workload in inventory.scalable:
        yield _judge_coverage(inventory, workload)

    yield from unmanaged_pods.left_out(inventory)


def _judge_coverage(inventory: Inventory, workload: Workload) -> Finding:
    budgets = inventory.budgets_of(workload)
    pods = inventory.pods_of(workload)
    budgets_by_pod = [inventory.budgets_of_pod(pod) for pod in pods]

    # Without pods, the budgets that select the template count.
    overlapping = max(budgets_by_pod, key=len, default=budgets)
    if len(overlapping) > 1:
        return _report_overlap(workload, overlapping)

    if budgets:
        observation = f"PodDisruptionBudget {_names(budgets)}"
        covered = sum(1 for selecting in budgets_by_pod if selecting)
        if covered < len(pods):
            observation = f"{observation}, for {covered} of its {len(pods)} pods"
        return Finding.passed(workload, observation, related=budgets)

    if inventory.wanted(workload) < 2:
        reason = "one replica: a budget could only block every drain (see AVL-WRK-001)"
        return Finding.not_applicable(workload, reason)

    if inventory.is_placeholder(workload):
        return Finding.not_applicable(workload, PLACEHOLDER)

    return _report_missing_budget(inventory, workload)


def _names(budgets: list[Object], describe: Callable[[Object], str] = name_of) -> str:
    names = [describe(budget) for budget in budgets[:_LISTED]]
    if len(budgets) > _LISTED:
        names.append("…")
    return ", ".join(names)


def _name_and_selector(budget: Object) -> str:
    selector = budget.get("spec", {}).get("selector")
    return f"{name_of(budget)} (selects {text(selector)})"


def _report_overlap(workload: Workload, budgets: list[Object]) -> Finding:
    names = _names(budgets)
    observation = (
        f"{len(budgets)} PodDisruptionBudgets match its pods: {names}; evictions fail with HTTP 500"
    )

    remedy = f"delete all but one of {names}, or make their spec.selector disjoint"
    generated = [budget for budget in budgets if owner_of(budget)]
    if len(generated) == 1:
        remedy = f"{remedy}; keep {_names(generated)}, which an operator would create again"

    wide = [budget for budget in budgets if is_namespace_wide(budget)]
    if len(wide) == 1:
        remedy = (
            f"{remedy}. The budget {_names(wide)} also covers other and future pods of the namespace: to keep "
            "that, exclude this workload from its selector with a NotIn expression"
        )

    return Finding.failed(
        workload,
        observation,
        rule=_ONE_BUDGET,
        remedy=remedy,
        related=budgets,
        code="overlapping-budgets",
    )


def _report_missing_budget(inventory: Inventory, workload: Workload) -> Finding:
    cause = "no PodDisruptionBudget matches its pods"
    observation = cause
    unrelated = inventory.indexes.budgets[workload.namespace]
    if unrelated:
        names = _names(unrelated, _name_and_selector)
        observation = f"{cause}; the budgets of the namespace select other pods: {names}"

    limit = "maxUnavailable: 1"
    # The disruption controller cannot evaluate maxUnavailable for pods whose owner has no scale subresource.
    if workload.derived:
        limit = f"minAvailable: {inventory.wanted(workload) - 1}"

    # The labels of a template often include its version, which the next upgrade changes.
    selector = text(workload.spec.get("selector") or {"matchLabels": workload.labels})
    remedy = f"add a PodDisruptionBudget whose spec.selector matches {selector}, with spec.{limit}"
    operator = workload.operator
    if operator:
        remedy = f"enable the PodDisruptionBudget of {operator['kind']} {operator['name']}; if it has none, {remedy}"

    return Finding.failed(
        workload, observation, rule=_ONE_BUDGET, remedy=remedy, cause=cause, code="missing-budget"
    )


@check(
    "AVL-PDB-002",
    "Every PodDisruptionBudget allows one eviction and keeps one pod",
    severity="high",
    impact="observe",
    why="A budget that allows no eviction blocks every drain, and with it every upgrade and repair of nodes.",
    remedy="Let the budget allow one eviction. A workload with a single replica is then down during a drain.",
    controls=REDUNDANCY,
    on_manifests=lambda manifests: satisfiable(manifests.inventory),
    causes=[
        Cause("blocks-drain"),
        Cause(
            "budget-protects-nothing",
            "maintenance",
            "{object} {has|have} a PodDisruptionBudget that lets a drain evict every pod",
            code="protects-no-pod",
            remedy="Make the PodDisruptionBudget keep at least one pod.",
        ),
        Cause(
            "budget-cannot-count-pods",
            "maintenance",
            "{object} {has|have} a PodDisruptionBudget that cannot count the pods of a DaemonSet",
            code="sync-failed:DaemonSet",
            remedy="Use an integer in minAvailable, or delete the budget.",
        ),
    ],
    reads=["cronjobs.batch", "jobs.batch"],
    on_copy="configuration",
)
def check_satisfiable(inventory: Inventory, judge: Judge) -> None:
    """Budgets are matched against the labels of the running pods, including role labels. A budget that
    blocks the eviction of a leader fails, unless the owner is known to move the pod: CloudNativePG
    with a second instance, or Strimzi. With any other owner the result is inconclusive.

    A budget with `maxUnavailable` or a percentage fails if it selects the pods of a DaemonSet or a
    Job, because the disruption controller cannot count them.
    """
    judge.add(with_fixes(inventory, satisfiable(inventory), fix_budget))


def satisfiable(inventory: Inventory) -> Iterator[Finding]:
    """Each budget allows at least one eviction, and keeps at least one pod. Raises `NotEvaluated` without a budget."""
    require(inventory.budgets, "PodDisruptionBudget")
    unmanaged = _unmanaged_owners(inventory)
    jobs_in = cache(partial(job_templates, inventory))
    for budget in inventory.budgets:
        owners = list(unmanaged.get(subject(budget), ()))
        jobs = jobs_in(budget["metadata"].get("namespace", ""))
        job = next(jobs.select(value_at(budget, "spec.selector")), None)
        finding = _judge_daemon_set(inventory, budget, owners)
        if finding is None:
            finding = _judge_budget(inventory, budget, owners, job)

        has_only_known_pods = inventory.selected_by(budget) and not owners
        yield finding if has_only_known_pods else inventory.unread.doubt(finding, *WORKLOADS)


def _judge_daemon_set(
    inventory: Inventory, budget: Object, owners: list[ObjectRef]
) -> Finding | None:
    """Judges a budget that selects the pods of a DaemonSet; None if that does not decide the result."""
    templates = inventory.indexes.template_labels(budget["metadata"].get("namespace", ""))
    selected = templates.select(value_at(budget, "spec.selector"))
    daemon_set = next((each for each in selected if each.builtin and not each.scalable), None)
    if daemon_set is None or value_at(daemon_set.obj, "status.desiredNumberScheduled") == 0:
        return None

    others = inventory.selected_by(budget) or owners
    if not needs_scale(budget):
        reason = f"a drain does not evict the pods of {daemon_set}"
        return None if others else Finding.not_applicable(budget, reason)

    reason = f"{daemon_set} has no scale subresource"
    result = _report_sync_failure(budget, others or [daemon_set], reason)
    if others:
        remedy = f"exclude the pods of {daemon_set} from spec.selector"
        return replace(result, remedy=remedies.for_object(budget, remedy))

    remedy = "use an integer in spec.minAvailable instead, or delete the budget: a drain skips the pods of a DaemonSet"
    return replace(result, remedy=remedies.for_object(budget, remedy), code="sync-failed:DaemonSet")


def _unmanaged_owners(inventory: Inventory) -> dict[str, dict[ObjectRef, None]]:
    """Returns, by budget, the owners of the selected pods that belong to no workload, as an ordered set."""
    owners: dict[str, dict[ObjectRef, None]] = {}
    for owner, pods in unmanaged_pods.by_owner(inventory).items():
        for pod in pods:
            for budget in inventory.budgets_of_pod(pod):
                owners.setdefault(subject(budget), {})[owner] = None
    return owners


def _judge_budget(
    inventory: Inventory, budget: Object, owners: list[ObjectRef], later_job: Workload | None
) -> Finding:
    """Judges one budget. ``owners`` own those of its pods that belong to no workload. ``later_job`` is a Job or a
    CronJob whose pods it will select."""
    workloads = inventory.selected_by(budget)
    if not workloads and not owners:
        job = budget_sync.selected_job(inventory, budget, running=True)
        if job and not value_at(budget, "status.disruptionsAllowed"):
            reason = f"it allows no eviction now, so a drain may wait until Job {job} ends"
            return Finding.inconclusive(budget, reason)
        return Finding.skipped(budget, "it matches the pods of no workload (see AVL-SEL-001)")

    reason = budget_sync.sync_failure(inventory, budget, workloads)
    if not reason and later_job and needs_scale(budget):
        reason = f"whenever {later_job} runs, it also selects the pods of a Job, which has no scale subresource"
    if reason:
        return _report_sync_failure(budget, workloads or owners, reason)
    if workloads:
        return _judge_by_replicas(inventory, budget)
    return _judge_by_status(budget, owners)


def drain_handling(inventory: Inventory, budget: Object) -> str:
    """How the operator that owns a budget moves the pods whose eviction it blocks; empty if that is not known, or if
    there is no second replica that could take over."""
    redundant = sum(workload.replicas for workload in inventory.selected_by(budget)) > 1
    if not redundant:
        return ""
    return operators.drain_handling(owner_of(budget))


def _judge_by_replicas(inventory: Inventory, budget: Object) -> Finding:
    """Evaluates a budget with the replica counts of its workloads. Operators may make up for one that blocks."""
    workloads = inventory.selected_by(budget)
    selected, stay = counts(inventory, budget)
    result = _judge_counts(budget, workloads, selected, stay)

    # maxUnavailable needs an owner with a scale subresource.
    has_derived = any(workload.derived for workload in workloads)
    if has_derived:
        remedy = remedies.for_object(budget, f"set spec.minAvailable: {max(1, selected - 1)}")
        result = replace(result, remedy=remedy)
    if selected > stay:
        if result.is_failed and all(map(inventory.is_placeholder, workloads)):
            return Finding.not_applicable(budget, PLACEHOLDER, related=workloads)
        return result

    # The budget blocks every eviction. The remaining cases decide whether that stops a drain.
    handling = drain_handling(inventory, budget)
    if handling:
        reason = f"{result.seen} by eviction alone; {handling}"
        return Finding.not_applicable(budget, reason, related=workloads)

    total = sum(map(inventory.wanted, workloads))
    if selected == total:
        result = _name_autoscaler(inventory, budget, result)
    if total == 1:
        return replace(result, remedy=_single_replica_remedy(workloads[0], result.remedy))

    owner = owner_of(budget)
    if owner and (selected < total or has_derived):
        reason = f"{result.seen}, unless the operator of {owner.get('kind')} {owner.get('name')} moves the pod first"
        return Finding.inconclusive(budget, reason, related=workloads)

    if selected < total:
        remedy = (
            f"it selects only {selected} of {total} replicas: move that role to another pod before each drain; or "
            "change this budget (do not add a second one) to select all replicas, with spec.maxUnavailable: 1"
        )
        return replace(result, remedy=remedy)
    return result


def _name_autoscaler(inventory: Inventory, budget: Object, result: Finding) -> Finding:
    """Rewrites the finding for a budget that allows evictions now, but none at the minimum of an autoscaler."""
    workloads = inventory.selected_by(budget)
    current = sum(workload.replicas for workload in workloads)
    scaled_up = [w for w in workloads if w.replicas > inventory.wanted(w)]
    if not scaled_up or current <= desired_healthy(budget, current):
        return result

    workload = scaled_up[0]
    minimum = inventory.wanted(workload)
    scaler = inventory.indexes.autoscaler_of(workload)
    source = scale_to_zero.source_of(scaler) if scaler else None
    autoscaler = str(source or ref_of(scaler) or "its autoscaler")

    observation = (
        f"{bound(budget)} will allow no eviction when {autoscaler} scales {workload} to its minimum of {minimum}; "
        f"it has {workload.replicas} replicas now"
    )
    remedy = result.remedy
    if minimum > 1 and isinstance(value_at(budget, "spec.minAvailable"), int):
        remedy = (
            f"it has {workload.replicas} replicas now, but {autoscaler} may scale it to {minimum}. Replace "
            f"{bound(budget)} with maxUnavailable: 1 in {ref_of(budget)}"
        )
    return replace(result, seen=observation, remedy=remedy, variant="autoscaler")


def _single_replica_remedy(workload: Workload, more_replicas: str) -> str:
    choices = shared_claims.decision(workload)
    if choices:
        return f"remove the budget, which can only block drains, and {choices}"

    if workload.operator:
        more_replicas = remedies.for_workload(workload, "set spec.replicas: 2 or more")

    remedy = shared_claims.qualified(workload, more_replicas)
    return f"{remedy}; or remove the budget, and accept an outage at each drain"


def _judge_counts(
    budget: Object, owners: Sequence[Workload | ObjectRef], expected: int, stay: int
) -> Finding:
    """Judges a budget that selects ``expected`` pods, of which ``stay`` must remain available."""
    allowed = expected - stay
    names = ", ".join(map(str, owners))
    observation = (
        f"{bound(budget)} of {expected} replicas ({names}) allows {max(0, allowed)} to be evicted"
    )
    if allowed < 1:
        observation = f"{observation}; no drain can finish"
    elif stay < 1:
        observation = f"{observation}; it protects nothing"

    if allowed >= 1:
        remedy = "set spec.maxUnavailable: 1, or spec.minAvailable to the number of replicas that the service needs"
    elif expected > 1:
        remedy = (
            "set spec.maxUnavailable: 1 instead, if the service works while one replica is down"
        )
    else:
        remedy = "run at least 2 replicas (spec.replicas), and set spec.maxUnavailable: 1"

    # With a second replica, minAvailable: 1 would be right.
    lacks_replica = expected == 1 and value_at(budget, "spec.minAvailable") == 1
    return Finding.that(
        allowed >= 1 and (stay >= 1 or expected == 1),
        budget,
        observation,
        rule="a budget allows at least one eviction and keeps at least one pod",
        remedy=remedies.for_object(budget, remedy),
        related=owners,
        field=bound_field(budget),
        code="blocks-eviction" if allowed < 1 else "protects-no-pod",
        symptom_of="single-replica" if lacks_replica else "",
    )


def _report_sync_failure(
    budget: Object, owners: Sequence[Workload | ObjectRef], reason: str
) -> Finding:
    names = ", ".join(map(str, owners))
    remedy = "set spec.minAvailable to an integer: any other setting needs a controller with a scale subresource"
    if "job" in reason.lower():
        remedy = "exclude the pods of Jobs from spec.selector, or give them other labels"

    text = f"{bound(budget)} allows no eviction of {names}, because the pods cannot be counted: {reason}"
    result = _judge_counts(budget, owners, 0, 0)
    return replace(
        result, seen=text, remedy=remedies.for_object(budget, remedy), code="sync-failed"
    )


def _judge_by_status(budget: Object, owners: list[ObjectRef]) -> Finding:
    """Evaluates a budget whose pods belong to no workload, using the status that the disruption controller reports."""
    status = budget.get("status") or {}
    expected, stay = (int(status.get(name) or 0) for name in ("expectedPods", "desiredHealthy"))
    if not expected:
        reason = f"the disruption controller counts no pod of {', '.join(map(str, owners))}"
        return Finding.inconclusive(budget, reason, related=owners)

    result = _judge_counts(budget, owners, expected, stay)
    owner = owner_of(budget)
    if not result.is_passed and owner:
        creator = f"{owner.get('kind')} {owner.get('name')}"
        reason = f"{result.seen}; {creator} created it, and may move its pod before a drain"
        return Finding.skipped(budget, reason, related=owners)

    remedy = "remove the budget and accept an outage at each drain, unless the pod's owner supports a second replica"
    if result.is_failed and expected == 1:
        return replace(result, remedy=remedy)
    return result
