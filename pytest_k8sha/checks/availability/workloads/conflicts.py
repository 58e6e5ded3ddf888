"""Rules for conflicting objects: overlapping selectors and paused rollouts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.rollouts import replica_counts
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.models.workloads import custom_kinds, remedies
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.results import code_of

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory, Workload


@remedies.for_any_kind
def shared_selectors(inventory: Inventory) -> Iterator[Finding]:
    """No workload selects the pods of another one in its namespace."""
    overlaps = _overlaps(inventory)
    for workload in inventory.workloads:
        overlapping = overlaps[str(workload)]
        if workload.derived and not overlapping:
            yield Finding.skipped(workload, "it declares no selector")
            continue

        selector = text(workload.spec.get("selector"))
        observation = f"selects {selector}"
        if overlapping:
            others = ", ".join(overlapping)
            observation = f"its selector {selector} and that of {others} match the same pods"

        yield Finding.that(
            not overlapping,
            workload,
            observation,
            rule="each workload has pods that no other workload selects",
            remedy="give the pods of one of them a label of their own, in spec.selector and spec.template; a selector "
            "is immutable, so create that workload under a new name and delete the old one when the new pods are "
            "ready (a renamed StatefulSet gets new, empty claims)",
            related=overlapping.values(),
            field="spec.selector",
            code=code_of("overlapping-selectors", overlapping),
        )


def _overlaps(inventory: Inventory) -> defaultdict[str, dict[str, Workload]]:
    """Returns, for each workload, the others that it selects or that select it, all by name."""
    overlaps: defaultdict[str, dict[str, Workload]] = defaultdict(dict)
    for workload in inventory.workloads:
        if workload.derived:  # its selector is only inferred from its pods
            continue

        templates = inventory.indexes.template_labels(workload.namespace)
        for other in templates.select(workload.spec.get("selector")):
            if other is not workload:
                overlaps[str(workload)][str(other)] = other
                overlaps[str(other)][str(workload)] = workload
    return overlaps


@check(
    "AVL-SEL-003",
    "No two workloads of a namespace select the same pods",
    severity="high",
    impact="observe",
    why="The Service of one workload sends traffic to the pods of the other, and budgets and autoscalers count both.",
    remedy="Give the pods of each workload a label of their own, and select by it. A selector is immutable: create the "
    "workload under a new name, and delete the old one when the new pods are ready.",
    controls=REDUNDANCY,
    on_manifests=lambda manifests: shared_selectors(manifests.inventory),
    causes=[
        Cause(
            "overlapping-selectors",
            "maintenance",
            "{object} {selects|select} the pods of another workload",
        )
    ],
    on_copy="configuration",
)
def check_shared_selectors(inventory: Inventory, judge: Judge) -> None:
    judge.add(shared_selectors(inventory))


@check(
    "AVL-WRK-007",
    "No rollout is paused between two versions",
    severity="medium",
    impact="observe",
    why="Users reach either of two versions at random, and later changes to the Deployment are not rolled out.",
    remedy="Resume the rollout, or undo it.",
    controls=REDUNDANCY,
    causes=[
        Cause("rollout-paused", "maintenance", "{object} {is|are} paused between two versions")
    ],
    on_copy="configuration",
    needs_cluster="the state of rollouts",
)
def check_paused_rollouts(inventory: Inventory, judge: Judge) -> None:
    judge.add(paused_rollouts(inventory))


def paused_rollouts(inventory: Inventory) -> Iterator[Finding]:
    """No Deployment, and no workload of a registered kind, is paused between two versions."""
    for workload in inventory.replicated:
        custom = custom_kinds.of(workload)
        if custom:
            yield custom.check_paused(workload)
        if workload.kind == "Deployment":
            yield _judge_pause(workload)


def _judge_pause(deployment: Workload) -> Finding:
    updated = replica_counts(deployment.obj).updated
    progress = f"{updated} of {deployment.replicas} replicas"
    is_paused = bool(deployment.spec.get("paused"))
    if is_paused:
        observation = f"it is paused: {progress} have the new version"
    else:
        observation = f"{progress} are up to date"

    resume = commands.command(
        "kubectl -n {} rollout resume deployment/{}", deployment.namespace, deployment.name
    )
    return Finding.that(
        not is_paused or updated >= deployment.replicas,
        deployment,
        observation,
        rule="a rollout that has started runs to completion",
        remedy=f"review the changes to its template since the pause, which roll out at once; then run `{resume}`",
        field="spec.paused",
        code="rollout-paused",
    )
