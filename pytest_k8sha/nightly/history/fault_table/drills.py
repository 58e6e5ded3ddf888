"""Which drill proves which fault for which workload.

A drill concerns the workload that its probe watches, or that it names as ``service: NAMESPACE/NAME``. The probe is read
from the copy of the drill file next to the record, if its digest is the recorded one.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.continuity import drill_copy
from pytest_k8sha.nightly.history.fault_table.evidence import Evidence, Ref, limits

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult, StepEntry

_KINDS = {"deployment": "Deployment", "statefulset": "StatefulSet"}
_POD_LOSSES = (
    "delete pod",
    "kill pod",
    "evict pod",
    "container-kill pod",
    "pod-kill",
    "container-kill",
)
"""The ends of the titles of experiments that stop a pod."""


def evidence(
    drill: DrillResult, workloads_of: Callable[[Mapping[str, Any]], Collection[Ref]]
) -> Iterator[tuple[Mapping[str, Any], Ref, Evidence]]:
    """Yields the cluster's facts, the workload and the outcome for each fault of an intact drill."""
    is_completed = drill.end.status == "completed" and bool(drill.objectives)
    passed = drill.verdict is Verdict.PASSED and is_completed
    if not drill.intact or not (passed or drill.verdict is Verdict.FAILED):
        return

    file = drill_copy.content(drill)
    declared = {
        str(step.get("name")): step for step in drill_copy.steps({"steps": file.get("steps")})
    }
    for step in drill.steps.values():
        if step.phase != "steps" or step.verdict not in {Verdict.PASSED, Verdict.FAILED}:
            continue

        facts = drill.clusters.get(_cluster_of(drill, step))
        if facts is None:
            continue
        workload = _workload(drill, file, facts, workloads_of(facts))
        if workload is None:
            continue

        fault, limit = _fault(step, declared.get(step.name, {}), workload)
        if not fault or (passed and not _affected_service(drill, step, fault)):
            continue

        detail = ", ".join(filter(None, [limit, *limits(facts)])) if passed else drill.end.reason
        # The step restores no volumes.
        sufficient = not (fault == "restore" and workload.kind == "StatefulSet")
        source = f"drill {drill.plan.name}"
        time = step.started or drill.started
        yield facts, workload, Evidence(fault, passed, time, source, drill.id, detail, sufficient)


def _cluster_of(drill: DrillResult, step: StepEntry) -> str:
    """Returns the cluster that a step proves something for. For a restore, that is the one that was backed up."""
    if step.kind != "restore":
        return step.cluster
    backed_up = (other.cluster for other in drill.steps.values() if other.kind == "snapshot")
    return next(backed_up, "") or step.cluster


def _affected_service(drill: DrillResult, step: StepEntry, fault: str) -> bool:
    """A node may have had no pod of the workload. Only the probe shows that its loss affected the service."""
    if fault in {"pod", "dependency"}:
        return True

    recoveries = [event for event in drill.events if event.kind == "service back"]
    if fault == "restore":
        return bool(recoveries)

    return any(event.fault == step.name for event in recoveries)


def _fault(step: StepEntry, declared: Mapping[str, Any], workload: Ref) -> tuple[str, str]:
    """Returns the column of a step, and the limits of its proof. The column is empty if the step has none."""
    if step.kind == "restore":
        if declared and declared.get("namespace", "") in {"", workload.namespace}:
            return "restore", "objects only, no volumes"
        return "", ""

    phases = map(_mapping, _list(step.details.get("phases")))
    verified = any(phase.get("phase") == "prove" and phase.get("ok") for phase in phases)
    if step.kind != "experiment" or not (verified or step.verdict is Verdict.FAILED):
        return "", ""

    title = str(step.details.get("title"))
    if title == "stop node":
        nodes = _mapping(_mapping(declared.get("experiment")).get("nodes"))
        column = "zone" if nodes.get("zone") else "node"
        return column, ""
    if title == "drain node":
        return "drain", ""

    targets = [Ref.parse(str(target)) for target in _list(step.details.get("targets"))]
    pods = [target for target in targets if target and target.kind == "Pod"]
    if not pods:
        return "", ""
    if not any(workload.owns(pod) for pod in pods):
        return "dependency", f"{title}: {pods[0].namespace}/{pods[0].name}"
    if title.endswith(_POD_LOSSES):
        return "pod", ""
    return "", ""


def _workload(
    drill: DrillResult,
    file: Mapping[str, Any],
    facts: Mapping[str, Any],
    workloads: Collection[Ref],
) -> Ref | None:
    """Returns the workload that a drill concerns on a cluster. None if it names none, or several."""
    probe = _mapping(file.get("probe"))
    if probe.get("cluster", "") not in {"", facts.get("name")} or probe.get("api"):
        return None

    kind, _, name = str(probe.get("ready", "")).partition("/")
    if kind in _KINDS:
        return Ref.parse(f"{_KINDS[kind]} {probe.get('namespace') or 'default'}/{name}")

    matching = [
        workload
        for workload in workloads
        if f"{workload.namespace}/{workload.name}" == drill.plan.service
    ]
    return matching[0] if len(matching) == 1 else None


def _mapping(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}


def _list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []
