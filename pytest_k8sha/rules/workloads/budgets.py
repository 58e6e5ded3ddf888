"""Rules for PodDisruptionBudgets: each pod has exactly one, and it allows a drain."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import is_terminated, name_of, owner_of, value_at
from pytest_k8sha.clusters.kube.quantity import scaled
from pytest_k8sha.clusters.kube.selectors import text
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.workloads import operators, remedies, shared_claims, unmanaged_pods
from pytest_k8sha.rules.workloads.budget_arithmetic import (
    bound,
    bound_field,
    counts,
    desired_healthy,
    selected_replicas,
)
from pytest_k8sha.rules.workloads.controls import REDUNDANCY
from pytest_k8sha.rules.workloads.fixes.disruption_budgets import fix_coverage
from pytest_k8sha.rules.workloads.fixes.planner import with_fixes
from pytest_k8sha.rules.workloads.fixes.replicas import fix_budget
from pytest_k8sha.rules.workloads.model import Inventory, Object, Workload, require, subject
from pytest_k8sha.rules.workloads.updates import rollout

if TYPE_CHECKING:
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.workloads.manifests import Manifests

__all__ = [
    "bound",
    "coverage",
    "desired_healthy",
    "rollout",
    "satisfiable",
    "scaled",
    "selected_replicas",
]

_ONE_BUDGET = "exactly one PodDisruptionBudget matches the pods of a workload"
_LISTED = 5
"""The maximum number of objects that a message lists."""


def _coverage_in(manifests: Manifests) -> Iterator[Finding]:
    for finding in coverage(manifests.inventory):
        is_unknown = finding.is_failed and not manifests.complete
        yield (
            finding.as_inconclusive("its budget may be in a manifest that cannot be read")
            if is_unknown
            else finding
        )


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
        budgets = inventory.budgets_of(workload)
        pods = inventory.pods_of(workload)
        of_pods = [inventory.budgets_of_pod(pod) for pod in pods]
        overlapping = max(of_pods, key=len, default=budgets)
        if len(overlapping) > 1:
            yield _overlap(workload, overlapping)
        elif budgets:
            covered = sum(map(bool, of_pods))
            some = f", for {covered} of its {len(pods)} pods" if covered < len(pods) else ""
            yield Finding.passed(
                workload, f"PodDisruptionBudget {_names(budgets)}{some}", related=budgets
            )
        elif inventory.wanted(workload) < 2:
            yield Finding.not_applicable(
                workload, "one replica: a budget could only block every drain (see AVL-WRK-001)"
            )
        else:
            yield _uncovered(inventory, workload)

    yield from unmanaged_pods.left_out(inventory)


def _names(budgets: list[Object], describe: Callable[[Object], str] = name_of) -> str:
    return ", ".join(map(describe, budgets[:_LISTED])) + (", …" if budgets[_LISTED:] else "")


def _overlap(workload: Workload, budgets: list[Object]) -> Finding:
    names = _names(budgets)
    generated = [budget for budget in budgets if owner_of(budget)]
    keep = (
        f"; keep {_names(generated)}, which an operator would create again"
        if len(generated) == 1
        else ""
    )
    text = (
        f"{len(budgets)} PodDisruptionBudgets match its pods: {names}; evictions fail with HTTP 500"
    )
    remedy = f"delete all but one of {names}, or make their spec.selector disjoint{keep}"
    return Finding.failed(
        workload, text, rule=_ONE_BUDGET, remedy=remedy, related=budgets, code="overlapping-budgets"
    )


def _uncovered(inventory: Inventory, workload: Workload) -> Finding:
    cause = observation = "no PodDisruptionBudget matches its pods"
    unrelated = inventory.indexes.budgets[workload.namespace]
    if unrelated:
        names = _names(
            unrelated, lambda b: f"{name_of(b)} (selects {text(b.get('spec', {}).get('selector'))})"
        )
        observation += f"; the budgets of the namespace select other pods: {names}"

    # The disruption controller cannot evaluate maxUnavailable for pods whose owner has no scale subresource.
    limit = (
        f"minAvailable: {inventory.wanted(workload) - 1}"
        if workload.derived
        else "maxUnavailable: 1"
    )
    selector = text({"matchLabels": workload.labels})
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
    ],
    on_copy="configuration",
)
def check_satisfiable(inventory: Inventory, judge: Judge) -> None:
    """Budgets are matched against the labels of the running pods, including role labels. A budget that
    blocks the eviction of a leader fails, unless the owner is known to move the pod: CloudNativePG
    with a second instance, or Strimzi. With any other owner the result is inconclusive.
    """
    judge.add(with_fixes(inventory, satisfiable(inventory), fix_budget))


def satisfiable(inventory: Inventory) -> Iterator[Finding]:
    """Each budget allows at least one eviction, and keeps at least one pod. Raises `NotEvaluated` without a budget."""
    require(inventory.budgets, "PodDisruptionBudget")
    unmanaged: dict[str, dict[ObjectRef, None]] = {}
    for owner, pods in unmanaged_pods.by_owner(inventory).items():
        for budget in (budget for pod in pods for budget in inventory.budgets_of_pod(pod)):
            unmanaged.setdefault(subject(budget), {})[owner] = None

    for budget in inventory.budgets:
        matched = inventory.selected_by(budget)
        owners = list(unmanaged.get(subject(budget), ()))
        if (matched or owners) and (reason := _uncountable(inventory, budget, matched)):
            yield _sync_failed(budget, matched or owners, reason)
        elif matched:
            yield _of_workloads(inventory, budget)
        elif owners:
            yield _counted(budget, owners)
        elif (job := _job(inventory, budget, running=True)) and not value_at(
            budget, "status.disruptionsAllowed"
        ):
            yield Finding.inconclusive(
                budget, f"it allows no eviction now, so a drain may wait until Job {job} ends"
            )
        else:
            yield Finding.skipped(budget, "it matches the pods of no workload (see AVL-SEL-001)")


def drain_handling(inventory: Inventory, budget: Object) -> str:
    """How the operator that owns a budget moves the pods whose eviction it blocks; empty if that is not known, or if
    there is no second replica that could take over."""
    redundant = sum(workload.replicas for workload in inventory.selected_by(budget)) > 1
    if not redundant:
        return ""
    return operators.drain_handling(owner_of(budget))


def _of_workloads(inventory: Inventory, budget: Object) -> Finding:
    workloads, (selected, stay) = inventory.selected_by(budget), counts(inventory, budget)
    result = _satisfiable(budget, workloads, selected, stay)
    # maxUnavailable needs an owner with a scale subresource.
    if any(workload.derived for workload in workloads):
        result = replace(
            result,
            remedy=remedies.for_object(budget, f"set spec.minAvailable: {max(1, selected - 1)}"),
        )
    if selected > stay:
        return result

    handling = drain_handling(inventory, budget)
    if handling:
        return Finding.not_applicable(
            budget, f"{result.seen} by eviction alone; {handling}", related=workloads
        )

    total = sum(map(inventory.wanted, workloads))
    owner = owner_of(budget)
    if total == 1:
        choices = shared_claims.decision(workloads[0])
        if choices:
            return replace(
                result, remedy=f"remove the budget, which can only block drains, and {choices}"
            )

        remedy = remedies.for_workload(workloads[0], "set spec.replicas: 2 or more")
        remedy = shared_claims.qualified(
            workloads[0], remedy if workloads[0].operator else result.remedy
        )
        return replace(
            result, remedy=f"{remedy}; or remove the budget, and accept an outage at each drain"
        )

    if owner and (selected < total or any(workload.derived for workload in workloads)):
        reason = f"{result.seen}, unless the operator of {owner.get('kind')} {owner.get('name')} moves the pod first"
        return Finding.inconclusive(budget, reason, related=workloads)

    if selected < total:
        remedy = f"it selects only {selected} of {total} replicas: move that role to another pod before each drain; or "
        remedy += "change this budget (do not add a second one) to select all replicas, with spec.maxUnavailable: 1"
        return replace(result, remedy=remedy)
    return result


def _satisfiable(
    budget: Object, owners: Sequence[Workload | ObjectRef], expected: int, stay: int
) -> Finding:
    allowed = expected - stay
    names = ", ".join(map(str, owners))
    observation = (
        f"{bound(budget)} of {expected} replicas ({names}) allows {max(0, allowed)} to be evicted"
    )
    remedy = "set spec.maxUnavailable: 1, or spec.minAvailable to the number of replicas that the service needs"
    if allowed < 1:
        observation += "; no drain can finish"
        remedy = "run at least 2 replicas (spec.replicas), and set spec.maxUnavailable: 1"
        if expected > 1:
            remedy = (
                "set spec.maxUnavailable: 1 instead, if the service works while one replica is down"
            )
    elif stay < 1:
        observation += "; it protects nothing"

    return Finding.that(
        allowed >= 1 and (stay >= 1 or expected == 1),
        budget,
        observation,
        rule="a budget allows at least one eviction and keeps at least one pod",
        remedy=remedies.for_object(budget, remedy),
        related=owners,
        field=bound_field(budget),
        code="blocks-eviction" if allowed < 1 else "protects-no-pod",
        symptom_of="single-replica"
        if expected == 1 and value_at(budget, "spec.minAvailable") == 1
        else "",
    )


def _job(inventory: Inventory, budget: Object, *, running: bool = False) -> str:
    """The name of a Job whose pods the budget selects; empty if there is none."""
    namespace = budget["metadata"].get("namespace", "")
    pods = inventory.indexes.pod_labels(namespace).select(value_at(budget, "spec.selector"))
    owners = (owner_of(pod) for pod in pods if not (running and is_terminated(pod)))
    return next((str(owner["name"]) for owner in owners if owner.get("kind") == "Job"), "")


def _uncountable(inventory: Inventory, budget: Object, matched: list[Workload]) -> str:
    """Why the disruption controller cannot count the pods of a budget; empty if it can. A selector that also matches
    the pods of a Job does this whenever one exists, so it is reported without the budget's status."""
    spec = budget.get("spec") or {}
    needs_scale = spec.get("maxUnavailable") is not None or isinstance(
        spec.get("minAvailable"), str
    )
    if matched and needs_scale and (job := _job(inventory, budget)):
        return f"it also selects the pods of Job {job}, which has no scale subresource"

    conditions = (budget.get("status") or {}).get("conditions") or []
    message = next(
        (str(c.get("message", "")) for c in conditions if c.get("reason") == "SyncFailed"), ""
    )
    transient = (
        matched
        and all(workload.builtin for workload in matched)
        and "scale subresource" not in message
    )
    if message and not transient:
        return redact_text(message)
    return ""


def _sync_failed(budget: Object, owners: Sequence[Workload | ObjectRef], reason: str) -> Finding:
    names = ", ".join(map(str, owners))
    remedy = "set spec.minAvailable to an integer: any other setting needs a controller with a scale subresource"
    if "job" in reason.lower():
        remedy = "exclude the pods of Jobs from spec.selector, or give them other labels"

    text = f"{bound(budget)} allows no eviction of {names}, because the pods cannot be counted: {reason}"
    result = _satisfiable(budget, owners, 0, 0)
    return replace(
        result, seen=text, remedy=remedies.for_object(budget, remedy), code="sync-failed"
    )


def _counted(budget: Object, owners: list[ObjectRef]) -> Finding:
    """Evaluates a budget whose pods belong to no workload, using the status that the disruption controller reports."""
    status = budget.get("status") or {}
    expected, stay = (int(status.get(name) or 0) for name in ("expectedPods", "desiredHealthy"))
    if not expected:
        reason = f"the disruption controller counts no pod of {', '.join(map(str, owners))}"
        return Finding.inconclusive(budget, reason, related=owners)

    result = _satisfiable(budget, owners, expected, stay)
    owner = owner_of(budget)
    if not result.is_passed and owner:
        creator = f"{owner.get('kind')} {owner.get('name')}"
        reason = f"{result.seen}; {creator} created it, and may move its pod before a drain"
        return Finding.skipped(budget, reason, related=owners)

    remedy = "remove the budget and accept an outage at each drain, unless the pod's owner supports a second replica"
    if result.is_failed and expected == 1:
        return replace(result, remedy=remedy)
    return result
