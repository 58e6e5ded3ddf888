"""Judges the predicted usage of workloads and nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.usage import figures
from pytest_k8sha.whatif import verdicts

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.usage.history import UsageHistory
    from pytest_k8sha.whatif.load.nodes import Resource
    from pytest_k8sha.whatif.load.prediction import NodeLoad, Prediction, WorkloadLoad
    from pytest_k8sha.whatif.outcomes import ScenarioOutcome

POD_THRESHOLD = 1.0
NODE_THRESHOLD = 0.9
"""Below 1, because the prediction assumes the best placement."""

_RESOURCE_NAMES = {"cpu": "CPU", "memory": "memory"}


def report(judge: Judge, prediction: Prediction, history: UsageHistory) -> None:
    """Records the worst scenario of each workload, and of the CPU and the memory of the nodes."""
    skipped: dict[str, str] = {}
    for workload, usage in prediction.usage.items():
        load = prediction.workloads.get(workload)
        if load and load.demand.is_bounded:
            _report_workload(judge, history, prediction, workload)
        elif load:
            skipped[workload] = "it has no CPU limit, and its nodes have no metrics"
        elif not usage.averages:
            skipped[workload] = "the metrics API has no usage for its pods"

    for resource, node_load in prediction.nodes.items():
        _report_nodes(judge, history, resource, node_load)

    source = prediction.source
    unmeasured = source.nodes.keys() - source.snapshot.usage.nodes.keys()
    if unmeasured:
        reason = f"{len(unmeasured)} of {len(source.nodes)} nodes have no metrics"
        skipped |= {_node_subject(resource): reason for resource in _RESOURCE_NAMES}

    for subject, reason in skipped.items():
        judge.skipped(subject, reason)
    history.record(judge, lambda subject, _: skipped.get(subject, ""))


def _report_workload(
    judge: Judge, history: UsageHistory, prediction: Prediction, workload: str
) -> None:
    load = prediction.workloads[workload]
    demand = load.demand
    basis = _basis(prediction, workload)

    # A higher limit or more replicas end a finding at once, but an autoscaler's replicas do not.
    limit = demand.available if demand.has_limit else 1
    assessment = history.assess(
        str(workload),
        "CPU after a loss",
        demand.share,
        POD_THRESHOLD,
        basis=basis,
        limit=limit * prediction.minimum_replicas.get(workload, 1),
        is_volatile=True,
        is_partial=prediction.source.snapshot.usage.peaks.has_failed,
    )

    seen = _describe_workload(load, basis) + assessment.note
    if not assessment.is_reported:
        judge.passed(workload, seen)
        return

    # A replica of a database, or of Prometheus, may do all the work of the lost one already.
    effect = load.outcome.effects.get(workload)
    replica = prediction.usage[workload].replicas[0]
    if effect and effect.stateful and replica.claims:
        doubt = "unless each replica does the same work, so that none moves"
        judge.inconclusive(workload, f"{seen}, {doubt}", code="pod-cpu")
    elif load.may_scale_further and load.lowest_share < POD_THRESHOLD:
        doubt = "unless a custom or external metric makes it add enough"
        judge.inconclusive(workload, f"{seen}, {doubt}", code="pod-cpu")
    else:
        judge.failed(workload, seen, code="pod-cpu", remedy=_workload_remedy(load))


def _basis(prediction: Prediction, workload: str) -> str:
    usage = prediction.usage[workload]

    basis = "one sample"
    if usage.has_peak:
        basis = f"the peak of {prediction.source.snapshot.usage.peak_period}"
    if usage.unmeasured:
        basis += f", and without metrics for {usage.unmeasured} of its pods"
    return basis


def _describe_workload(load: WorkloadLoad, basis: str) -> str:
    demand = load.demand
    pods = "pod needs" if demand.pods == 1 else f"{demand.pods} pods need"
    bound = "the CPU limit" if demand.has_limit else "the CPU that the node has left"
    amounts = f"{figures.cores(demand.needed)} instead of {figures.cores(demand.used)}"
    text = (
        f"{_setting(load.outcome)}, the remaining {pods} {demand.share * 100:.0f} % of {bound} "
        f"({demand.subject}: {amounts}, from {basis})"
    )

    if load.scale_up:
        text += f"; its autoscaler {load.scale_up.reason}"
    return text


def _workload_remedy(load: WorkloadLoad) -> str:
    demand = load.demand
    more_pods = "run more replicas"
    if load.scale_up:
        more_pods = "raise the autoscaler's minReplicas, and its maxReplicas if that is lower"

    field = "limit" if demand.has_limit else "request"
    return (
        f"{more_pods}, and spread the pods over nodes and zones; or, if the nodes have room, raise "
        f"the CPU {field} of {demand.subject} well above {figures.cores(demand.needed)}"
    )


def _node_subject(resource: str) -> Subject:
    return Subject(ObjectRef.for_name(f"node {_RESOURCE_NAMES[resource]}"))


def _report_nodes(judge: Judge, history: UsageHistory, resource: Resource, load: NodeLoad) -> None:
    demand = load.demand
    name = _RESOURCE_NAMES[resource]
    subject = _node_subject(resource)
    workload = demand.largest.workload

    if demand.is_best_node:
        nodes = f"the node with the most room for a pod of {workload}"
    elif demand.nodes == 1:
        nodes = f"the only node that remains for {workload}"
    else:
        nodes = f"the {demand.nodes} nodes that remain for {workload}"

    assessment = history.assess(
        str(subject),
        f"{name} after a loss",
        demand.share,
        NODE_THRESHOLD,
        basis="one sample",
        is_volatile=resource == "cpu",
    )
    seen = (
        f"{_setting(load.outcome)}, {nodes} would use {demand.share * 100:.0f} % of the allocatable "
        f"{name} ({demand.share_now * 100:.0f} % now, from one sample){assessment.note}"
    )
    code = f"node-{resource}"
    if not assessment.is_reported:
        judge.passed(subject, seen)
    elif any(effect.preempted for effect in load.outcome.effects.values()):
        judge.inconclusive(subject, f"{seen}, less the usage of the preempted pods", code=code)
    else:
        remedy = (
            f"add nodes that {workload} can use, in every zone. Then raise {name} requests that "
            "are below the usage, because the scheduler and node autoscalers see only requests"
        )
        judge.failed(subject, seen, code=code, remedy=remedy)


def _setting(outcome: ScenarioOutcome) -> str:
    text = verdicts.setting(outcome.scenario)
    return text[0].lower() + text[1:]
