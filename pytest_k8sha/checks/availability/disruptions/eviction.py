"""Checks whether a drain could finish, by requesting a dry-run eviction of each workload's pods."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.disruptions import budgets
from pytest_k8sha.checks.availability.workloads.scaling import shared_claims
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, RequestError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.disruption_budgets import (
    eviction_request,
    is_by_budget,
    is_by_overlapping_budgets,
)
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of
from pytest_k8sha.models.nodes import node_autoscalers
from pytest_k8sha.models.workloads import unmanaged_pods
from pytest_k8sha.models.workloads.controls import REDUNDANCY

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory, Workload

_RETRY_INTERVAL = 0.3

PODS = 3
"""The number of pods to try per workload. They share a budget, so the first already tests it."""

UNCOUNTED = "still being processed by the server"
"""The message for a new or changed budget, which allows no eviction until the controller has counted its pods
(``registry/core/pod/storage/eviction.go``)."""
COUNTED = 30.0
"""Seconds to wait, in total, for the controller to process all budgets. An unprocessed budget blocks a drain too."""

_RULE = "any one pod can be evicted, as a drain requires"


def evict(cluster: Cluster, pod: Object, deadline: clock.Deadline) -> None:
    """Requests a dry-run eviction, and waits until ``deadline`` for the controller to process a new budget.

    Raises `ApiError`: 429 if the budget allows no disruption, 500 if two budgets match.
    """
    path, body = eviction_request(name_of(pod), namespace_of(pod), dryRun=["All"])
    while True:
        try:
            cluster.client.request("POST", path, query={"dryRun": "All"}, body=body)
        except ApiError as error:
            if deadline.passed or error.status != 429 or UNCOUNTED not in error.why:
                raise
            clock.pause(_RETRY_INTERVAL)
        else:
            return


@check(
    "AVL-PDB-003",
    "The API server would evict one pod of each workload, so a drain can finish",
    severity="high",
    impact="rehearse",
    why="A correct budget is not enough: unready pods and overlapping budgets block evictions as well.",
    remedy="Correct the cause that the API server gives in its answer.",
    controls=REDUNDANCY,
    causes=[Cause("blocks-drain"), Cause("overlapping-budgets", code="overlapping-budgets")],
    on_copy="acceptance",
    needs_cluster="the API server's answer",
)
def check_evictions(cluster: Cluster, inventory: Inventory, judge: Judge) -> None:
    """The check also fails for `karpenter.sh/do-not-disrupt` without a `terminationGracePeriod`."""
    deadline = clock.Deadline(COUNTED)
    judge.add(unmanaged_pods.left_out(inventory))
    for workload in inventory.scalable:
        if _check_workload(cluster, judge, inventory, workload, deadline):
            continue
        # All pods were replaced since the inventory was read, for example by a rollout.
        refreshed = _refreshed(cluster, inventory, workload)
        if not _check_workload(cluster, judge, refreshed, workload, deadline):
            judge.inconclusive(workload, "every pod selected for eviction had already been deleted")

    judge.add(node_autoscalers.disruption_blockers(inventory))


def _pods_to_evict(inventory: Inventory, workload: Workload) -> list[Object]:
    """Returns a sample of pods. Unready pods come first, because a budget may block even their eviction; the last pod
    is a ready one, if any. Adds one pod for each other set of budgets, such as a leader's."""
    scheduled = [p for p in inventory.pods_of(workload) if (p.get("spec") or {}).get("nodeName")]
    pods = sorted(scheduled, key=is_ready)
    sample = pods[: PODS - 1]
    if len(pods) >= PODS:
        sample.append(pods[-1])

    # One pod for each set of budgets. The sample comes last, so that its pods are the ones kept.
    by_budgets = {tuple(map(id, inventory.budgets_of_pod(pod))): pod for pod in (*pods, *sample)}
    return sample + [pod for pod in by_budgets.values() if pod not in sample]


def _refreshed(cluster: Cluster, inventory: Inventory, workload: Workload) -> Inventory:
    """Returns the inventory with the workload's current pods."""
    namespace = workload.namespace
    sets = cluster.resource("apps/v1", "ReplicaSet").list(namespace)
    return replace(inventory, pods=cluster.resource("v1", "Pod").list(namespace), replica_sets=sets)


def _check_workload(
    cluster: Cluster,
    judge: Judge,
    inventory: Inventory,
    workload: Workload,
    deadline: clock.Deadline,
) -> bool:
    """Reports the result for a workload. Returns False, without a result, if all its pods are gone."""
    pods = _pods_to_evict(inventory, workload)
    if not pods:
        judge.inconclusive(workload, "it has no pod on a node that could be evicted")
        return True

    passed = []
    skip_reason = ""
    all_ready = inventory.ready_count(workload) >= workload.replicas
    for pod in pods:
        name = pod["metadata"]["name"]
        try:
            evict(cluster, pod, deadline)
        except ApiError as error:
            if error.status == 404:
                continue  # it was deleted in the meantime

            # Some budgets block evictions on purpose, because an operator moves the pod itself
            # during a drain.
            handling = [
                budgets.drain_handling(inventory, budget)
                for budget in inventory.budgets_of_pod(pod)
            ]
            if error.status == 429 and is_by_budget(error) and any(handling) and all_ready:
                skip_reason = f"its budget blocks the eviction of {name}; {max(handling)}"
                continue

            _report_refusal(judge, workload, pod, error, inventory.budgets_of_pod(pod))
            return True
        except RequestError as error:
            judge.inconclusive(workload, f"the eviction of {name} was not answered: {error}")
            return True
        passed.append(name)

    if skip_reason:
        judge.skipped(workload, skip_reason)
    elif passed:
        judge.passed(workload, f"the eviction of {', '.join(passed)} would be allowed")
    return bool(passed or skip_reason)


def _report_refusal(
    judge: Judge, workload: Workload, pod: Object, error: ApiError, pod_budgets: list[Object]
) -> None:
    """Reports a refused eviction: failed if budgets are the cause, and inconclusive otherwise."""
    eviction = f"the eviction of {pod['metadata']['name']}"
    report = partial(judge.failed, workload, rule=_RULE, related=pod_budgets)
    # With any other 429, the API server is throttling requests.
    if error.status == 429 and is_by_budget(error):
        broken = "" if is_ready(pod) else "; the pod is not ready, and its budget still protects it"
        observation = f"{eviction} is blocked (429): {error.why}{broken}"
        report(seen=observation, remedy=_remedy(workload), code="blocks-eviction")
    elif is_by_overlapping_budgets(error):
        remedy = "only one PodDisruptionBudget may match a pod: delete the others, or make spec.selector disjoint"
        report(
            seen=f"{eviction} is answered with 500: {error.message}",
            remedy=remedy,
            code="overlapping-budgets",
        )
    else:
        judge.inconclusive(workload, f"{eviction} was neither allowed nor blocked: {error}")


def _remedy(workload: Workload) -> str:
    if workload.replicas == 1 and (choices := shared_claims.decision(workload)):
        return f"remove its PodDisruptionBudget, which can only block drains, and {choices}"

    operator = workload.operator
    if operator:
        owner = f"{operator['kind']} {operator['name']}"
        return f"run more ready replicas than its budget requires, or relax the budget; both are configured in {owner}"

    return (
        "set spec.maxUnavailable: 1 in its PodDisruptionBudget, and make it select all replicas (a single one is then "
        "down during a drain); set spec.unhealthyPodEvictionPolicy: AlwaysAllow, so that a broken pod blocks no drain"
    )
