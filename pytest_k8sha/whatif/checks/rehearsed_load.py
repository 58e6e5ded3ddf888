"""Checks that the pods and nodes that remain after a rehearsed loss can take the measured load."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.whatif import scenarios
from pytest_k8sha.whatif.load import findings
from pytest_k8sha.whatif.load.prediction import Prediction
from pytest_k8sha.whatif.unread_resources import NEW_PODS, withhold_passes

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.usage.history import UsageHistory
    from pytest_k8sha.whatif.outcomes import Scenario
    from pytest_k8sha.whatif.selection import WhatIf
    from pytest_k8sha.whatif.sweep import Sweep


@check(
    "AVL-WIF-005",
    "The pods and nodes that remain after a loss can take the measured load",
    severity="high",
    impact="observe",
    why="The load of a lost pod moves to the other replicas. If it overloads them, they fail too.",
    remedy="Add replicas or nodes, or raise the CPU limit that the finding names.",
    controls=REDUNDANCY,
    on_copy="rehearsal",
    causes=[
        Cause(
            "overloaded-after-loss",
            "loss",
            "{object} will run out of CPU after the loss of a node or zone",
        ),
        Cause(
            "node-cpu-after-loss",
            "loss",
            "The nodes of {object} will run out of CPU after the loss of a node or zone",
            code="node-cpu",
            object="cluster",
        ),
        Cause(
            "node-memory-after-loss",
            "loss",
            "The nodes of {object} will run out of memory after the loss of a node or zone",
            code="node-memory",
            object="cluster",
        ),
    ],
    tags=["usage", "load-rehearsal"],
)
def judge_load(
    judge: Judge,
    sweep: Sweep,
    whatif: WhatIf,
    namespaces: Sequence[str],
    usage_history: UsageHistory,
) -> None:
    """Moves the measured usage in the loss of each zone and node, or in `--lose` and `--drain`.

    A workload fails if a remaining container needs all of its CPU limit, or all the CPU that its
    node has left. The nodes fail at 90 % of their allocatable CPU or memory. Without the metrics
    API, the check is not evaluated.

    The usage moves as follows:

    - The CPU usage of the lost pods is divided evenly among the other replicas. Replacements count
      only in a drain, because the pods of a lost node are not replaced for five minutes. With a
      Prometheus, all pods are assumed to be at their peak.
    - A HorizontalPodAutoscaler counts the lost pods as idle replicas, so a loss alone does not make
      it scale on CPU. The check counts the pods that it wants for the total usage, within its
      maximum and one step of its policies. They count if they would be ready within two minutes,
      and if the copy could replace the lost pods.
    - The usage of the replaced pods is added to the nodes that their selectors, tolerations and
      volumes allow. These nodes are judged together, and so is the best node for the largest pod. A
      node autoscaler does not help, since it acts only on Pending pods.

    The prediction assumes the best placement, although the scheduler sees only requests and can
    overload one node. CPU usage is assumed to grow in proportion to the load, and the memory of a
    pod to stay the same. Retries, cold caches and routing by zone are not modelled. A container
    that uses less than 20m counts as idle, and its usage does not move.

    An overload is inconclusive for a stateful workload with volumes, whose replicas may all do the
    same work. It is also inconclusive if an autoscaler could prevent it on a custom or external
    metric.
    """
    snapshot = sweep.source.snapshot
    if snapshot.usage.unavailable:
        usage_history.record(judge, lambda *_: snapshot.usage.unavailable)
        raise NotEvaluated(snapshot.usage.unavailable)
    if not sweep.source.ready:
        raise NotEvaluated("no workload has a ready pod")

    outcomes = map(sweep.run, _scenarios(snapshot, whatif))
    findings.report(judge, Prediction(sweep.source, outcomes, namespaces), usage_history)
    withhold_passes(judge, snapshot, NEW_PODS)
    if not judge.findings:
        raise NotEvaluated("no scenario moves measured load to another pod or node")


def _scenarios(snapshot: ClusterSnapshot, whatif: WhatIf) -> list[Scenario]:
    selected = scenarios.all_selected(snapshot, whatif.lost_nodes, whatif.drain)
    if selected:
        return selected

    # If a node and its zone have the same effect, the finding names the first: the smaller loss.
    return [*scenarios.nodes(snapshot), *scenarios.survivable_zones(snapshot)]
