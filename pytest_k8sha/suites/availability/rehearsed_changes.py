"""Checks that apply a change to a copy of the cluster, and fail for what the change makes worse."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.workloads.controls import REDUNDANCY
from pytest_k8sha.whatif.change.effects import report

if TYPE_CHECKING:
    from contextlib import ExitStack
    from pathlib import Path

    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.whatif.change.states import Rehearsal
    from pytest_k8sha.whatif.selection import WhatIf

_check = partial(check, severity="high", impact="observe", controls=REDUNDANCY, on_copy="rehearsal")


def require_change(whatif: WhatIf) -> Path:
    """Returns the change to rehearse. Raises `NotEvaluated` if there is none."""
    if not whatif.change:
        raise NotEvaluated("no change was specified", remedy="run `k8sha whatif --change DIR`")
    return whatif.change


def rehearse(cluster: Cluster, whatif: WhatIf, stack: ExitStack | None = None) -> Rehearsal:
    from pytest_k8sha.whatif.change import rehearsal

    change = require_change(whatif)
    return rehearsal.rehearse(cluster, change, whatif.base, _journal(cluster), stack)


def _journal(cluster: Cluster) -> Journal:
    if cluster.journal is None:
        raise NotEvaluated("a copy can only be created in a run that has a journal")
    return cluster.journal


@_check(
    "AVL-CHG-001",
    "The API server accepts the change",
    why="A deployment that fails halfway leaves a mix of old and new objects.",
    remedy="Correct the manifest. Keep the value of an immutable field, or give a Job, ConfigMap or Secret a new name. "
    "Do not rename a StatefulSet or claim: it would start with empty volumes.",
    causes=[
        Cause("change-rejected", "maintenance", "The API server rejects the change to {object}")
    ],
)
def judge_acceptance(judge: Judge, rehearsal: Rehearsal) -> None:
    """Applies each manifest to a copy. Changes that depend on operators or webhooks are inconclusive."""
    report(judge, rehearsal.applied, "no object is rejected")


@_check(
    "AVL-CHG-002",
    "Services keep at least half of their endpoints after the change",
    why="A selector that matches fewer pods sends all traffic to them, although every pod stays healthy.",
    remedy="Make the selector and target ports match the pods. Roll out a new pod label before a Service selects it.",
    causes=[
        Cause(
            "change-drops-endpoints",
            "maintenance",
            "{object} {loses|lose} most endpoints with the change",
        )
    ],
)
def judge_endpoints(judge: Judge, rehearsal: Rehearsal) -> None:
    """Counts the ready pods behind each Service before and after the change."""
    from pytest_k8sha.whatif.change import endpoints

    report(judge, endpoints.effects(rehearsal), "every Service keeps its endpoints")


@_check(
    "AVL-CHG-003",
    "The change deletes no claim, namespace, CRD, Service or workload",
    severity="critical",
    why="Pruning deletes whatever a faulty template no longer renders.",
    remedy="Restore the object or its owner in the manifests. If it is deployed from other manifests, pass --base DIR. "
    "If the deletion is intended, back up its data and record it with `k8sha accept`.",
    causes=[Cause("change-deletes", "maintenance", "The change deletes {object}")],
)
def judge_deletions(judge: Judge, rehearsal: Rehearsal) -> None:
    """Lists the objects that pruning deletes, with their dependents."""
    from pytest_k8sha.whatif.change import deletions

    report(judge, deletions.effects(rehearsal), "nothing is deleted")


@_check(
    "AVL-CHG-004",
    "Pods keep running and can start after the change",
    why="The API server accepts a workload whose pods cannot start, or start only by preempting other pods.",
    remedy="Do not deploy the change as it is. Each finding has the remedy for its cause.",
    causes=[
        Cause("change-stops-pods", "maintenance", "The change keeps pods of {object} from running")
    ],
)
def judge_rollouts(judge: Judge, rehearsal: Rehearsal) -> None:
    """Lets the controllers and the scheduler of a copy roll the change out."""
    from pytest_k8sha.whatif.change import rollouts

    report(judge, rollouts.effects(rehearsal), "every rollout finishes, and no pod is preempted")


@_check(
    "AVL-CHG-005",
    "The change opens no connection between teams, and closes none that is needed",
    why="A change to a label or NetworkPolicy also affects workloads that the manifests do not mention.",
    remedy="Restore the NetworkPolicy rule or the labels that it selects, or add a rule for the lost connection. If "
    "the effect is intended, record it with `k8sha accept`.",
    causes=[
        Cause("change-closes-network", "maintenance", "The change blocks connections to {object}"),
        Cause(
            "change-opens-network",
            "exposed",
            "The change opens {object} to another team",
            code="newly-reachable",
        ),
    ],
)
def judge_connections(
    judge: Judge, rehearsal: Rehearsal, namespace_teams: Mapping[str, str]
) -> None:
    """Evaluates the network policies between workloads before and after the change. No packets are sent."""
    from pytest_k8sha.whatif.change import connections

    report(
        judge,
        connections.effects(rehearsal, namespace_teams),
        "NetworkPolicies allow the same connections",
    )


@_check(
    "AVL-CHG-006",
    "Workloads survive a zone loss and a drain as well as before the change",
    why="Fewer replicas, larger requests or a stricter budget show no symptom until nodes are lost or drained.",
    remedy="Keep the replicas and spare capacity in several zones, and let the budget allow one eviction.",
    causes=[
        Cause(
            "change-needs-every-zone",
            "loss",
            "{object} {does|do} not survive the loss of a zone after the change",
        ),
        Cause(
            "change-blocks-drain",
            "maintenance",
            "{object} {blocks|block} node drains after the change",
            code="blocks-drain",
        ),
    ],
)
def judge_resilience(judge: Judge, rehearsal: Rehearsal, cluster: Cluster) -> None:
    """Loses each zone and drains all nodes, on copies from before and after the change."""
    from pytest_k8sha.whatif.change import resilience

    report(
        judge,
        resilience.effects(rehearsal, _journal(cluster)),
        "no rehearsed loss or drain gets worse",
    )
