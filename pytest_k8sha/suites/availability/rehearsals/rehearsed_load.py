"""Checks that the pods and nodes that remain after a rehearsed loss can take the measured load."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.workloads.controls import REDUNDANCY
from pytest_k8sha.whatif import scenarios
from pytest_k8sha.whatif.load import findings
from pytest_k8sha.whatif.load.prediction import Prediction
from pytest_k8sha.whatif.unread_resources import NEW_PODS, withhold_passes

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.usage.history import UsageHistory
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
    API, the check is not evaluated. [Moving the load](whatif.md#moving-the-load) has the method.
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
    losses = scenarios.nodes(snapshot)
    zones = scenarios.zones(snapshot)
    if len(zones) > 1:
        losses += zones
    return losses
