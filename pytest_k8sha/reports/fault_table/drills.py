"""Which drill proves which fault for which workload.

A drill concerns the workload that its probe watches, or that it names as ``service: NAMESPACE/NAME``. The probe is read
from the copy of the drill file next to the record, if its digest is the recorded one.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from hashlib import sha256
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import limits as _limits
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.reports.fault_table.evidence import Evidence, Ref, limits

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.continuity.drill_record import DrillResult, Step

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
    passed = (
        drill.verdict is Verdict.PASSED
        and drill.end.status == "completed"
        and bool(drill.objectives)
    )
    if not drill.intact or not (passed or drill.verdict is Verdict.FAILED):
        return

    file = _drill_file(drill)
    declared = {str(step.get("name")): step for step in _steps(file)}
    backup = next((step.cluster for step in drill.steps.values() if step.kind == "snapshot"), "")
    for step in drill.steps.values():
        if step.phase != "steps" or step.verdict not in {Verdict.PASSED, Verdict.FAILED}:
            continue

        facts = drill.clusters.get(backup if backup and step.kind == "restore" else step.cluster)
        if (
            facts is None
            or (workload := _workload(drill, file, facts, workloads_of(facts))) is None
        ):
            continue

        fault, detail = _fault(step, declared.get(step.name, {}), workload)
        # A node may have had no pod of the workload. Only the probe shows that its loss affected the service.
        affected = fault in {"pod", "dependency"} or any(
            event.kind == "service back" and (fault == "restore" or _cause(event.text) == step.name)
            for event in drill.events
        )
        if fault and (affected or not passed):
            detail = (
                ", ".join(filter(None, [detail, *limits(facts)])) if passed else drill.end.reason
            )
            sufficient = not (fault == "restore" and workload.kind == "StatefulSet")
            source = f"drill {drill.plan.name}"
            time = step.started or drill.started
            yield (
                facts,
                workload,
                Evidence(fault, passed, time, source, drill.id, detail, sufficient),
            )


def _cause(recovery: str) -> str:
    """Returns the step that began an outage, from a text such as ``3 s after STEP, and after LATER STEP``."""
    return recovery.partition(" s after ")[2].partition(", and after ")[0]


def _fault(step: Step, declared: Mapping[str, Any], workload: Ref) -> tuple[str, str]:
    """Returns the column of a step, and the limits of its proof. The column is empty if the step has none."""
    if step.kind == "restore":
        restored = bool(declared) and declared.get("namespace", "") in {"", workload.namespace}
        return ("restore" if restored else ""), "objects only, no volumes"

    phases = [phase for phase in _list(step.details.get("phases")) if isinstance(phase, dict)]
    verified = any(phase.get("phase") == "prove" and phase.get("ok") for phase in phases)
    if step.kind != "experiment" or not (verified or step.verdict is Verdict.FAILED):
        return "", ""

    title = str(step.details.get("title"))
    if title == "stop node":
        return (
            "zone"
            if _mapping(_mapping(declared.get("experiment")).get("nodes")).get("zone")
            else "node"
        ), ""
    if title == "drain node":
        return "drain", ""

    targets = [
        ref for target in _list(step.details.get("targets")) if (ref := Ref.parse(str(target)))
    ]
    pods = [target for target in targets if target.kind == "Pod"]
    if any(workload.owns(pod) for pod in pods):
        return ("pod" if title.endswith(_POD_LOSSES) else ""), ""
    if not pods:
        return ("", "")

    return ("dependency", f"{title}: {pods[0].namespace}/{pods[0].name}")


def _workload(
    drill: DrillResult,
    file: Mapping[str, Any],
    facts: Mapping[str, Any],
    workloads: Collection[Ref],
) -> Ref | None:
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


def _drill_file(drill: DrillResult) -> Mapping[str, Any]:
    """Returns the content of the drill file, or nothing if it is missing or was changed."""
    import yaml

    try:
        content = _limits.read_bytes(drill.records[0].path.with_name("drill.yaml"))
        if sha256(content).hexdigest() != drill.plan.digest:
            return {}
        return _mapping(yaml.safe_load(content))
    except (OSError, _limits.LimitExceeded, yaml.YAMLError):
        return {}


def _steps(parent: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    for key in ("steps", "parallel", "during"):
        for step in map(_mapping, _list(parent.get(key))):
            yield step
            yield from _steps(step)


def _mapping(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}


def _list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []
