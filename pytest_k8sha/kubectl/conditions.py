"""What `wait` waits for: readiness by kind, a condition, a field, a function, existence, deletion."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.errors import UsageError
from pytest_k8sha.kubectl.pods import condition

if TYPE_CHECKING:
    from collections.abc import Callable

    from pytest_k8sha.kube.resources import Object

    Judgement = tuple[bool, str]
    """Whether it is so, and the state in words."""

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

ABSENT = "it does not exist"

_FIELD = re.compile(r"(?:jsonpath=)?'?\{?\.?(?P<path>[\w.\\/\[\]-]+?)\}?'?(?:=(?P<value>.*))?", re.DOTALL)
_STEP = re.compile(r"\[(\d+)\]|((?:\\.|[^.\[\\])+)")


@dataclass(frozen=True)
class Goal:
    """``description`` completes "deployment/shop …"; ``judge`` gets the object, or None where there is none. Without
    ``starting`` a workload that does not run can reach it."""

    description: str
    judge: Callable[[Object | None], Judgement]
    starting: bool = True
    ready: bool = False
    """The object is to be ready for use, and not for a moment only."""


def parse(text: str | Callable[[Object], Any]) -> Goal:
    """What `kubectl wait --for` takes: ``create``, ``delete``, ``condition=NAME[=STATUS]``,
    ``jsonpath={.status.phase}=Bound``; besides, a condition by its name alone, a field as ``.status.phase=Bound``, and
    a function of the object. An empty text is the readiness of the kind.

    Raises `UsageError`.
    """
    if callable(text):
        from pytest_k8sha._lambda import expression

        return Goal(f"is as {expression(text)} wants it", _by(text))
    phrase = text.strip()
    if phrase in {"", "ready"}:
        return Goal("is ready", lambda obj: (False, ABSENT) if obj is None else readiness(obj), ready=True)
    if phrase == "create":
        return Goal("exists", lambda obj: (obj is not None, "it exists" if obj else ABSENT), starting=False)
    if phrase == "delete":
        return Goal("is gone", lambda obj: (obj is None, _remains(obj) if obj else ABSENT), starting=False)
    if re.fullmatch(r"(condition=)?[A-Za-z]\w*(=\w+)?", phrase):
        name, _, status = phrase.removeprefix("condition=").partition("=")
        return _conditional(name, status or "True")
    match = _FIELD.fullmatch(phrase)
    if not match:
        raise UsageError(
            "unknown condition to wait for",
            value=text,
            remedy="give a condition such as Available, a field such as .status.phase=Bound, `create`, `delete`, "
            "or a function of the object",
        )
    return _field(match["path"], match["value"])


def _by(function: Callable[[Object], Any]) -> Callable[[Object | None], Judgement]:
    def judge(obj: Object | None) -> Judgement:
        if obj is None:
            return False, ABSENT
        try:
            value = function(obj)
        except (KeyError, IndexError, TypeError) as error:  # a status that is not written yet
            return False, f"{type(error).__name__}: {error}"
        return bool(value), repr(value)

    return judge


def _conditional(name: str, status: str) -> Goal:
    def judge(obj: Object | None) -> Judgement:
        if obj is None:
            return False, ABSENT
        current = condition(obj, name)
        if not current:
            types = [str(c.get("type")) for c in (obj.get("status") or {}).get("conditions") or []]
            return False, f"it has no condition {name}, but {', '.join(types) or 'none at all'}"
        state = (
            f"{current['type']}={current.get('status')} {current.get('reason') or ''} {current.get('message') or ''}"
        )
        if is_outdated(obj, current):
            return False, f"{state.strip()} (of an earlier generation)"
        return str(current.get("status")).lower() == status.lower(), " ".join(state.split())

    fails = status.lower() != "true" or name.lower() in {"failed", "failuretarget"}
    return Goal(
        f"has {name}={status}", judge, starting=not fails, ready=not fails and name.lower() in {"ready", "available"}
    )


def is_outdated(obj: Object, current: Any = None) -> bool:
    """Whether its controller has not yet looked at what was changed last."""
    observed = (current or {}).get("observedGeneration") or (obj.get("status") or {}).get("observedGeneration")
    return observed is not None and observed < obj["metadata"].get("generation", 0)


def _field(path: str, expected: str | None) -> Goal:
    steps = [int(index) if index else key.replace("\\", "") for index, key in _STEP.findall(path)]

    def judge(obj: Object | None) -> Judgement:
        if obj is None:
            return False, ABSENT
        value: Any = obj
        for step in steps:
            try:
                value = value[step]
            except (KeyError, IndexError, TypeError):
                return False, f".{path} is not set"
        text = str(value).lower() if isinstance(value, bool) else str(value)
        return (text == expected if expected is not None else value not in (None, "", [], {})), f".{path} is {text}"

    return Goal(f"has .{path}" + (f"={expected}" if expected is not None else ""), judge)


def _remains(obj: Object) -> str:
    finalizers = ", ".join(obj["metadata"].get("finalizers") or [])
    if not obj["metadata"].get("deletionTimestamp"):
        return "it exists, and its deletion was not requested"
    return f"it waits for its finalizers {finalizers}" if finalizers else "it is being deleted"


def readiness(obj: Object) -> Judgement:
    """Whether an object is ready for use, as `kubectl rollout status` has it for workloads."""
    status, spec = obj.get("status") or {}, obj.get("spec") or {}
    if is_outdated(obj):
        return False, "its controller has not seen the change yet"
    expected = 1 if spec.get("replicas") is None else int(spec["replicas"])
    match obj["kind"]:
        case "Deployment":
            counts = {name: status.get(f"{name}Replicas") or 0 for name in ("updated", "available")}
            total = status.get("replicas") or 0
            state = (
                f"{counts['updated']} of {expected} replicas updated, {counts['available']} available, {total} in all"
            )
            return (
                "observedGeneration" in status and counts["updated"] == counts["available"] == total == expected,
                state,
            )
        case "StatefulSet":
            ready = status.get("readyReplicas") or 0
            partition = ((spec.get("updateStrategy") or {}).get("rollingUpdate") or {}).get("partition") or 0
            updated = partition or status.get("currentRevision") == status.get("updateRevision")
            state = f"{ready} of {expected} replicas ready{'' if updated else ', the update is not complete'}"
            return "observedGeneration" in status and ready == expected and bool(updated), state
        case "ReplicaSet" | "ReplicationController":
            available = status.get("availableReplicas") or 0
            return (
                "observedGeneration" in status and available == expected,
                f"{available} of {expected} replicas available",
            )
        case "DaemonSet":
            desired = status.get("desiredNumberScheduled") or 0
            counts = {name: status.get(name) or 0 for name in ("updatedNumberScheduled", "numberAvailable")}
            state = (
                f"{counts['numberAvailable']} of {desired} nodes have it, {counts['updatedNumberScheduled']} updated"
            )
            return "observedGeneration" in status and set(counts.values()) <= {desired}, state
        case "Pod":
            phase = status.get("phase", "unknown")
            return phase == "Succeeded" or condition(obj, "Ready").get("status") == "True", f"its phase is {phase}"
        case "Job":
            counts = {name: status.get(name) or 0 for name in ("active", "succeeded", "failed")}
            state = ", ".join(f"{count} {name}" for name, count in counts.items())
            return condition(obj, "Complete").get("status") == "True", f"its pods: {state}"
        case "PersistentVolumeClaim" | "Namespace":
            phase = status.get("phase")
            return phase in {"Bound", "Active"}, f"its phase is {phase}"
        case "CustomResourceDefinition":
            return _conditional("Established", "True").judge(obj)
    names = [name for name in ("Ready", "Available") if condition(obj, name)]
    if names or "." in obj["apiVersion"].partition("/")[0].removesuffix(".k8s.io"):
        # A custom resource without a status has a controller that has not begun.
        return _conditional(names[0] if names else "Ready", "True").judge(obj)
    return True, "it exists"
