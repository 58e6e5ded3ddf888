"""The rule for update strategies: an update keeps enough replicas available and can finish."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cache, cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.restarts.placement import Placement
from pytest_k8sha.checks.availability.workloads.disruptions import surge
from pytest_k8sha.checks.availability.workloads.fixes import rollouts
from pytest_k8sha.checks.availability.workloads.fixes.planner import with_fixes
from pytest_k8sha.checks.availability.workloads.scaling import shared_claims
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, RequestError
from pytest_k8sha.core.finding import Finding, Location
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.rollouts import (
    DEFAULT_LIMIT,
    is_on_delete,
    max_unavailable,
    update_limits,
    uses_recreate,
)
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.restarts.next_pods import NextPod, predict
from pytest_k8sha.models.scheduler.search import Scheduling
from pytest_k8sha.models.scheduler.spread_terms import required_terms
from pytest_k8sha.models.scheduler.topology import Topology
from pytest_k8sha.models.workloads import custom_kinds, remedies, state, unmanaged_pods
from pytest_k8sha.models.workloads.budget_arithmetic import counts, selected_replicas
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.model import ALONE, SINGLE_WORKER, Inventory, Workload, subject

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.manifests import Manifests

_RULE = "during a rollout, as many replicas stay available as the budget requires, and at least one"
_NO_SURGE = "surge-pod-blocked"


def _rollout_in(manifests: Manifests) -> Iterator[Finding]:
    """Applies `rollout` to manifests. Skips StatefulSets with one replica, which AVL-WRK-001 reports."""
    for finding in rollout(manifests.inventory):
        if finding.is_passed or finding.location.field != "spec.replicas":
            yield finding


@check(
    "AVL-WRK-006",
    "A rolling update keeps as many replicas available as the PodDisruptionBudget requires",
    severity="medium",
    impact="observe",
    why="A rolling update ignores the PodDisruptionBudget, and the Recreate strategy stops all replicas at every "
    "update.",
    remedy="If a host port, required anti-affinity, a volume or a quota leaves no room for an extra pod, let an old "
    "pod stop first. Otherwise, if an old and a new pod may run at once, use RollingUpdate with maxUnavailable: 0.",
    controls=REDUNDANCY,
    on_manifests=_rollout_in,
    causes=[
        Cause(
            "update-removes-too-many",
            "maintenance",
            "{object} {loses|lose} too many replicas during an update",
        ),
        Cause(
            "recreate-strategy",
            "maintenance",
            "{object} {stops|stop} all replicas for each update",
            code="recreate-strategy",
        ),
        Cause(
            "update-cannot-start",
            "maintenance",
            "{object} cannot start the extra pod that an update needs",
            code="surge-pod-blocked",
            remedy="Let an old pod stop first (maxUnavailable: 1, maxSurge: 0), which interrupts a workload with one "
            "replica. Or remove what blocks the extra pod.",
        ),
    ],
    on_copy="configuration",
    tags=["fix-max-unavailable"],
)
def check_rolling_updates(inventory: Inventory, judge: Judge) -> None:
    """With `maxUnavailable: 0`, a rolling update needs room for one more pod. The default of 25% also
    rounds down to 0 for up to three replicas. The check fails if required anti-affinity, a host
    port, a ReadWriteOnce claim or a ResourceQuota blocks that pod. It is inconclusive if no node
    has room for it, or if spread constraints, pod affinity or the pods of other workloads may keep
    it Pending. It skips an update that stops a pod first under a full quota or on full nodes,
    because another pod may take the place.

    There is no fix for `Recreate`, or for one replica with `maxSurge: 0`, because the program may
    not work with an old and a new pod at once. One replica with `Recreate` is a suggestion, unless it
    has an autoscaler and keeps no data.
    """
    judge.add(with_fixes(inventory, rollout(inventory), rollouts.fix))


@remedies.for_any_kind
def rollout(inventory: Inventory) -> Iterator[Finding]:
    """An update leaves enough replicas: its strategy is not Recreate, and maxUnavailable stays within the budget, which
    a rolling update ignores. With no unavailable replica, an additional pod must be able to start."""
    room = _RoomForUpdates(inventory)
    topology = Topology(inventory)

    @cache
    def budgets() -> dict[str, Object]:
        return {subject(budget): budget for budget in inventory.budgets}

    @cache  # one budget may select very many workloads
    def allowed(name: str) -> int:
        selected, stay = counts(inventory, budgets()[name])
        return selected - stay

    for workload in inventory.replicated:
        if not inventory.wanted(workload):
            continue

        result = _judge_strategy(topology, workload, allowed)
        # A worker may pause during an update, but the update must still be able to start.
        is_interrupted = result.is_failed and not result.code.startswith(_NO_SURGE)
        if is_interrupted and inventory.is_single_worker(workload):
            result = Finding.not_applicable(workload, SINGLE_WORKER)
        if result.is_passed and inventory.nodes:
            risk = _judge_scheduling_risks(topology, workload)
            result = room.judge(workload, result) if risk is None else risk
        yield result

    yield from unmanaged_pods.left_out(inventory)


def _judge_strategy(
    topology: Topology, workload: Workload, allowed: Callable[[str], int]
) -> Finding:
    """Judges the update strategy of a workload, according to its kind.

    ``allowed`` returns the number of evictions that a budget allows.
    """
    inventory = topology.inventory
    if not (workload.builtin or custom_kinds.of(workload)) or workload.derived:
        reason = f"the update strategy of this {workload.kind} is not evaluated"
        return Finding.skipped(workload, reason)

    if workload.kind == "StatefulSet":
        result = _judge_stateful_set(workload)
    elif inventory.must_run_alone(workload):
        return Finding.not_applicable(workload, ALONE)
    elif uses_recreate(workload.spec):
        result = _judge_recreate(topology, workload)
    else:
        return _judge_rolling_update(topology, workload, allowed)

    if result.is_failed and inventory.indexes.replica_group(workload):
        reason = "its operator updates it as one of several replicas"
        return Finding.not_applicable(workload, reason)
    return result


class _RoomForUpdates:
    """Checks whether the nodes have the resources for the extra pod of an update."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        self._placement = Placement(inventory, Lookup(inventory.objects))

    def judge(self, workload: Workload, passed: Finding) -> Finding:
        """Returns ``passed``, or a weaker finding if the pod may not fit."""
        try:
            has_resources = value_at(self._inventory.nodes[0], "status.allocatable")
            pod = self._next_pods.get(id(workload)) if has_resources else None
            if pod:
                is_needed = not max_unavailable(workload.kind, workload.spec, workload.replicas)
                shortage = self._placement.extra_pod(pod, is_needed=is_needed)
                return passed if shortage is None else shortage
        except (Inconclusive, RequestError) as error:
            return Finding.skipped(workload, f"it is unknown whether a new pod fits: {error}")

        observation = f"{passed.seen} (free resources are unknown, and not evaluated)"
        return replace(passed, seen=observation)

    @cached_property
    def _next_pods(self) -> dict[int, NextPod]:
        """The pod that each workload would create next, by the id of the workload, without Jobs and CronJobs."""
        pods = predict(self._inventory, lambda _: False)
        return {id(pod.workload): pod for pod in pods if isinstance(pod, NextPod)}


def _judge_scheduling_risks(topology: Topology, workload: Workload) -> Finding | None:
    """Returns a finding if constraints or a quota may keep a new pod from running, else None."""
    pods = topology.inventory.live_pods(workload)
    constraints = [term for term in required_terms(workload) if term.is_constraint]
    # A constraint that is not limited to one revision also counts the old pods during an update. It
    # can then exclude the nodes that the other constraints allow.
    terms = [term for term in constraints if not term.per_revision]
    is_tight = terms and (
        terms != constraints
        or Scheduling(topology, workload, pods, len(pods) + 1, terms).is_stuck()
    )
    cause = "its spread constraints" if is_tight else topology.dependence(workload)
    if cause:
        return Finding.inconclusive(workload, f"a new pod may stay Pending because of {cause}")

    quota = next(surge.quotas(topology.inventory, workload, 0), None)
    if quota:
        return Finding.skipped(
            workload, f"{quota.reason}, so other pods may take the place of one that stops"
        )
    return None


def _judge_recreate(topology: Topology, workload: Workload) -> Finding:
    inventory = topology.inventory
    observation = (
        "strategy Recreate: every update stops all replicas before the first new one starts"
    )
    is_choice = shared_claims.is_single_by_choice(inventory, workload)
    if is_choice:
        observation = f"{observation}; with one replica, it seems meant to run alone"

    # The strategy is right for such a pod. AVL-WRK-001 reports that there is only one.
    protects_data = inventory.wanted(workload) == 1 and state.may_keep_data(workload)
    if protects_data and not is_choice:
        observation = f"{observation}; that keeps two pods from writing its data at once"

    return Finding.failed(
        workload,
        observation,
        rule=_RULE,
        remedy=_recreate_remedy(topology, workload),
        field="spec.strategy.type",
        code="recreate-strategy",
        suggestion=is_choice or protects_data,
    )


def _recreate_remedy(topology: Topology, workload: Workload) -> str:
    """Recreate is not the default, so each remedy states the condition under which it can be given up."""
    inventory = topology.inventory
    is_single = inventory.wanted(workload) == 1
    choices = shared_claims.decision(workload, inventory) if is_single else ""
    if choices:
        return f"keep Recreate, so that two pods never run at once, and {choices}"

    condition = "if pods of the old and the new version may run at once"
    if is_single:
        condition = "if two pods may run at once"

    obstacle = surge.obstacle(topology, workload)
    if obstacle and (obstacle.claim or is_single):
        return (
            f"keep Recreate for now, as {obstacle.reason}; {condition}, first {obstacle.remedy}, "
            "then use RollingUpdate"
        )

    parameters = "maxUnavailable: 0, maxSurge: 1 if that pod fits"
    if obstacle:
        parameters = "maxUnavailable: 1, maxSurge: 0"
    return (
        f"{condition}, set spec.strategy.type: RollingUpdate with rollingUpdate.{parameters}; "
        "otherwise keep Recreate, and accept the outage"
    )


def _parameters(workload: Workload) -> tuple[str, Object]:
    """The path of the fields maxUnavailable and maxSurge, and their values."""
    custom = custom_kinds.of(workload)
    if custom:
        return custom.update_parameters(workload)

    strategy = workload.spec.get("strategy") or {}
    return "spec.strategy.rollingUpdate", strategy.get("rollingUpdate") or {}


def _judge_rolling_update(
    topology: Topology, workload: Workload, allowed: Callable[[str], int]
) -> Finding:
    """Judges whether an update keeps enough replicas, and then whether its surge pod can start."""
    inventory = topology.inventory
    replicas = inventory.wanted(workload)
    path, parameters = _parameters(workload)
    unavailable = min(replicas, update_limits(parameters, replicas).unavailable)
    setting = parameters.get("maxUnavailable")
    if setting is None:
        setting = DEFAULT_LIMIT

    stay = _must_stay(inventory, workload, allowed)
    on_full_nodes = "maxUnavailable: 1, or " if replicas > stay else ""
    result = Finding.that(
        unavailable == 0 or replicas - unavailable >= stay,
        workload,
        f"maxUnavailable {setting} of {replicas} leaves {replicas - unavailable} serving, "
        f"{stay} must stay available",
        rule=_RULE,
        remedy=f"set {path}.{on_full_nodes}maxUnavailable: 0 and maxSurge: 1 only if a node has room for an extra pod",
        field=f"{path}.maxUnavailable",
        code="max-unavailable-too-high",
    )
    if result.is_passed and unavailable:
        return result  # an old pod stops first, so the update needs no extra pod

    obstacle = surge.obstacle(topology, workload)
    if obstacle is None:
        return _without_obstacle(inventory, workload, result)

    # A surge pod may be unable to start, so maxUnavailable: 0 would be bad advice.
    if obstacle.claim:
        remedy = "stop the old pod first (spec.strategy.type: Recreate, without spec.strategy.rollingUpdate)"
    elif replicas > stay:
        remedy = f"set {path}.maxUnavailable: 1"
    elif unavailable:
        remedy = f"{obstacle.remedy} to make room for an extra pod; until then set {path}.maxUnavailable: 1"
    else:
        remedy = (
            f"stop an old pod first ({path}.maxUnavailable: 1, maxSurge: 0), which leaves {replicas - 1} serving "
            f"during an update; or {obstacle.remedy}"
        )

    if unavailable:
        return replace(
            result, remedy=f"{remedy} (not 0, as {obstacle.reason})", location=Location(path)
        )

    observation = (
        f"maxUnavailable {setting} of {replicas} stops no pod until a new one is ready, "
        f"and {obstacle.reason}"
    )
    if not obstacle.certain:
        return Finding.inconclusive(workload, observation)

    rule = "an update can finish: an old pod may stop first, or an additional pod can start"
    code = f"{_NO_SURGE}:{obstacle.code}"
    return Finding.failed(workload, observation, rule=rule, remedy=remedy, field=path, code=code)


def _must_stay(inventory: Inventory, workload: Workload, allowed: Callable[[str], int]) -> int:
    """Returns how many replicas the budgets require, and at least one. Other workloads count as complete."""
    replicas = inventory.wanted(workload)
    stay = 1
    for budget in inventory.readable_budgets_of(workload):
        if selected_replicas(inventory, budget, workload) == replicas:
            stay = max(stay, replicas - allowed(subject(budget)))
    return stay


def _without_obstacle(inventory: Inventory, workload: Workload, result: Finding) -> Finding:
    """Completes the result of a workload whose surge pod nothing is known to block."""
    if result.is_passed and not surge.can_list_quotas(inventory):
        reason = "an update needs an extra pod, and listing ResourceQuotas is forbidden"
        return Finding.inconclusive(workload, reason)
    if result.is_passed or inventory.wanted(workload) > 1:
        return result

    # A surge pod would be a second replica.
    if shared_claims.stops_first(workload) or shared_claims.decision(workload):
        return replace(result, remedy=shared_claims.qualified(workload, result.remedy))
    return result


def _judge_stateful_set(workload: Workload) -> Finding:
    limit = max_unavailable("StatefulSet", workload.spec, workload.replicas)
    unavailable = min(workload.replicas, limit)
    if is_on_delete(workload.obj):
        return Finding.not_applicable(
            workload, "updateStrategy OnDelete: pods are updated only when an operator deletes them"
        )

    remedy = "set spec.updateStrategy.rollingUpdate.maxUnavailable: 1"
    if workload.replicas <= 1:
        remedy = shared_claims.qualified(workload, "set spec.replicas: 2 or more")

    text = f"an update stops {unavailable} of {workload.replicas} replicas at a time"
    code = "max-unavailable-too-high"
    is_available = workload.replicas - unavailable >= 1
    return Finding.that(
        is_available, workload, text, rule=_RULE, remedy=remedy, field="spec.replicas", code=code
    )
