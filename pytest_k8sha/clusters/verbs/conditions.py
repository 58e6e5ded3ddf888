"""The conditions of `wait`: readiness by kind, a status condition, a field, a function, existence and deletion."""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.verbs import custom_readiness, jsonpath, partial_objects, unmatchable
from pytest_k8sha.core.assertions.truth import is_true
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes import rollouts
from pytest_k8sha.core.kubernetes.conditions import (
    condition,
    conditions_of,
    is_condition_true,
    is_outdated,
    is_ready,
)
from pytest_k8sha.core.kubernetes.objects import group_of, is_being_deleted, value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.schemas import Schema
    from pytest_k8sha.core.kubernetes.objects import Object

    Judgement = tuple[bool, str]
    """Whether the condition is met, and a description of the current state."""

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

WaitCondition = str | Mapping[str, Any] | Callable[["Object"], Any]

ABSENT = "it does not exist"

_FIELD = re.compile(rf"(?P<path>{jsonpath.PATTERN})\}}?'?(?:=(?P<value>.*))?", re.DOTALL)
# What may precede a field's path, as in jsonpath='{.status.phase}'.
_BEFORE_FIELD = re.compile(r"^(?:jsonpath=)?'?\{?\$?\.?")
_BUILT_IN = frozenset(
    {"rbac.authorization.k8s.io", "flowcontrol.apiserver.k8s.io", "internal.apiserver.k8s.io"}
)
"""The API groups of Kubernetes itself that have more than one word before ``.k8s.io``."""


@dataclass(frozen=True)
class Goal:
    """A condition to wait for. ``description`` completes "deployment/shop …". ``judge`` receives the object, or None if
    it does not exist. Unless ``starting`` is set, a workload can meet it without running."""

    description: str
    judge: Callable[[Object | None], Judgement]
    starting: bool = True
    ready: bool = False
    """Whether the object must be ready for use, and not just momentarily."""
    schema_problems: Callable[[Schema], Iterable[str]] | None = None
    """Describes why no object with this schema can meet the goal."""
    with_schema: Callable[[Schema], Goal] | None = None
    """Returns the goal that also accepts what only the schema shows to be a match."""
    condition_types: tuple[str, ...] = ()
    """The status conditions that the object must have."""


def parse(text: WaitCondition) -> Goal:
    """Parses a wait condition.

    Accepts the values of `kubectl wait --for` (``create``, ``delete``, ``condition=NAME[=STATUS]``,
    ``jsonpath={.status.phase}=Bound``), a bare condition name, a field such as ``.status.phase=Bound``, a partial
    object, or a function of the object. An empty string means the readiness of the kind.

    Raises `UsageError`.
    """
    if isinstance(text, Mapping):
        return matching(text)

    if inspect.iscoroutinefunction(text):  # its result would always be true
        raise UsageError("a condition cannot be an async function", remedy="define it with def")
    if callable(text):
        from pytest_k8sha.core.assertions.condition_source import expression

        return Goal(f"satisfies {expression(text)}", _judge_by_function(text))

    if not isinstance(text, str):
        raise UsageError(
            f"a condition cannot have the type {type(text).__name__}",
            remedy="give a string such as Available, a dictionary of fields, or a function of the object",
        )

    phrase = text.strip()
    if phrase in {"", "ready"}:
        return Goal("is ready", _if_present(readiness), ready=True)
    if phrase == "create":
        return Goal("exists", _if_present(lambda _: (True, "it exists")), starting=False)
    if phrase == "delete":
        return Goal("is gone", _judge_deletion, starting=False)

    if re.fullmatch(r"(condition=[^=\s]+|[A-Za-z]\w*)(=\w+)?", phrase):
        name, _, status = phrase.removeprefix("condition=").partition("=")
        return _conditional(name, status or "True")

    match = _FIELD.fullmatch(_BEFORE_FIELD.sub(".", phrase))
    if not match or phrase.startswith("condition="):
        raise UsageError(
            "unknown condition to wait for",
            value=text,
            remedy="give a condition such as Available, a field such as .status.phase=Bound, `create`, `delete`, "
            "or a function of the object. A JSONPath may have fields, indexes, [*] and filters with == or !=",
        )

    return _field(match["path"], match["value"])


def matching(
    partial: Mapping[str, Any], *, ready: bool = False, schema: Schema | None = None
) -> Goal:
    """Returns the goal that an object has the fields of ``partial``, and with ``ready`` also is ready."""
    if not partial:
        remedy = 'give the fields to wait for, or the condition "create"'
        raise UsageError("an empty dictionary matches every object", remedy=remedy)

    @_if_present
    def judge(obj: Object) -> Judgement:
        difference = partial_objects.difference(partial, obj, schema)
        if difference:
            return False, difference
        if "status" in partial and _is_status_outdated(partial, obj):
            return False, "its controller has not seen the change yet"
        return readiness(obj) if ready else (True, "it matches")

    return Goal(
        "matches the partial object",
        judge,
        ready=ready,
        schema_problems=lambda schema: unmatchable.of_partial(partial, schema),
        with_schema=lambda schema: matching(partial, ready=ready, schema=schema),
        condition_types=_condition_types(partial),
    )


def _condition_types(partial: Mapping[str, Any]) -> tuple[str, ...]:
    """Returns the types of the status conditions that a partial object names."""
    expected = value_at(partial, "status.conditions")
    if not isinstance(expected, (list, tuple)):
        return ()

    types = [each.get("type") for each in expected if isinstance(each, Mapping)]
    return tuple(name for name in types if isinstance(name, str))


def _is_status_outdated(partial: Mapping[str, Any], obj: Object) -> bool:
    """Whether the status, or a condition that a partial object names, is about an earlier generation."""
    named = [condition(obj, name) for name in _condition_types(partial)]
    return is_outdated(obj) or any(is_outdated(obj, each) for each in named)


def deletion_of(deleted: Object) -> Goal:
    """Returns the goal that this object is gone. Another may have its name by then, as in a StatefulSet."""

    def judge(obj: Object | None) -> Judgement:
        if obj and obj["metadata"].get("uid") != deleted["metadata"].get("uid"):
            return True, "it was replaced"
        return _judge_deletion(obj)

    return Goal("is gone", judge, starting=False)


def _if_present(judge: Callable[[Object], Judgement]) -> Callable[[Object | None], Judgement]:
    """Returns the judge of a goal that an object does not meet while it is missing."""
    return lambda obj: (False, ABSENT) if obj is None else judge(obj)


def _judge_deletion(obj: Object | None) -> Judgement:
    if obj is None:
        return True, ABSENT
    return False, _remains(obj)


def _judge_by_function(function: Callable[[Object], Any]) -> Callable[[Object | None], Judgement]:
    @_if_present
    def judge(obj: Object) -> Judgement:
        try:
            value = function(obj)
        except (KeyError, IndexError, TypeError) as error:  # a status that is not written yet
            return False, f"{type(error).__name__}: {error}"
        return is_true(value), repr(value)

    return judge


def _conditional(name: str, status: str) -> Goal:
    """Returns the goal that the status condition ``name`` has this status."""

    @_if_present
    def judge(obj: Object) -> Judgement:
        current = condition(obj, name)
        if not current:
            types = [str(c.get("type")) for c in conditions_of(obj)]
            return (
                False,
                f"it has no condition {name} (its conditions: {', '.join(types) or 'none'})",
            )

        explanation = f"{current.get('reason') or ''} {current.get('message') or ''}"
        state = f"{current['type']}={current.get('status')} {explanation}"
        if is_outdated(obj, current):
            return False, f"{state.strip()} (of an earlier generation)"

        return str(current.get("status")).lower() == status.lower(), " ".join(state.split())

    fails = status.lower() != "true" or name.lower() in {"failed", "failuretarget"}
    ready = not fails and name.lower() in {"ready", "available"}
    return Goal(
        f"has {name}={status}",
        judge,
        starting=not fails,
        ready=ready,
        schema_problems=lambda schema: unmatchable.of_jsonpath(".status.conditions", set(), schema),
        condition_types=(name,),
    )


def _field(path: str, expected: str | None) -> Goal:
    """Returns the goal that a JSONPath has the ``expected`` value, or with None any that is not
    empty.
    """
    accepted = {expected, expected.strip("'\"")} if expected is not None else set()

    @_if_present
    def judge(obj: Object) -> Judgement:
        values = jsonpath.find(path, obj)
        if not values:
            return False, f"{path} is not set"
        if len(values) > 1:  # kubectl refuses this too
            remedy = "select one with an index or a filter, or give a function of the object"
            raise UsageError(
                f"the JSONPath selects {len(values)} values", value=path, remedy=remedy
            )

        text = jsonpath.as_text(values[0])
        is_met = text in accepted if accepted else values[0] not in ("", [], {})
        return is_met, f"{path} is {text}"

    description = f"has {path}" if expected is None else f"has {path}={expected}"
    return Goal(
        description,
        judge,
        schema_problems=lambda schema: unmatchable.of_jsonpath(path, accepted, schema),
    )


def _remains(obj: Object) -> str:
    """Describes why an object still exists."""
    finalizers = ", ".join(obj["metadata"].get("finalizers") or [])
    if not is_being_deleted(obj):
        return "it exists, and its deletion was not requested"
    if finalizers:
        return f"it waits for its finalizers {finalizers}"
    return "it is being deleted"


def readiness(obj: Object) -> Judgement:
    """Whether an object is ready for use. For workloads this matches `kubectl rollout status`."""
    status = obj.get("status") or {}
    spec = obj.get("spec") or {}
    if is_outdated(obj):
        return False, "its controller has not seen the change yet"

    group = group_of(obj)
    # Custom resources reuse these names. Only those with a pod template also keep the status fields.
    has_standard_status = (
        group in {"", "apps", "batch", "apiextensions.k8s.io"} or "template" in spec
    )
    kind = obj["kind"] if has_standard_status else ""
    match kind:
        case "Deployment" | "StatefulSet" | "DaemonSet":
            return rollouts.is_complete(obj), _rollout_state(obj)
        case "ReplicaSet" | "ReplicationController":
            replicas = rollouts.replica_counts(obj)
            state = f"{replicas.available} of {replicas.desired} replicas available"
            return "observedGeneration" in status and replicas.available == replicas.desired, state
        case "Pod":
            phase = status.get("phase", "unknown")
            return phase == "Succeeded" or is_ready(obj), f"its phase is {phase}"
        case "Job":
            counts = {name: status.get(name) or 0 for name in ("active", "succeeded", "failed")}
            state = ", ".join(f"{count} {name}" for name, count in counts.items())
            return is_condition_true(obj, "Complete"), f"its pods: {state}"
        case "PersistentVolumeClaim" | "Namespace":
            phase = status.get("phase")
            return phase in {"Bound", "Active"}, f"its phase is {phase}"
        case "CustomResourceDefinition":
            return _conditional("Established", "True").judge(obj)

    judgement = custom_readiness.readiness(group, obj)
    if judgement:
        return judgement

    name = custom_readiness.CONDITIONS.get((group, obj["kind"]))
    if name:
        return _conditional(name, "True").judge(obj)

    names = [name for name in ("Ready", "Available") if condition(obj, name)]
    if names:
        return _conditional(names[0], "True").judge(obj)
    # Any other built-in kind, such as a ConfigMap, is ready as soon as it exists.
    if group in _BUILT_IN or "." not in group.removesuffix(".k8s.io"):
        return True, "it exists"

    # A custom resource without a status has not been reconciled yet.
    state = _conditional("Ready", "True").judge(obj)[1]
    return (
        False,
        f"{state}; if its kind never gets one, wait for `create`, another condition or a field",
    )


def _rollout_state(workload: Object) -> str:
    """Describes how far the rollout of a Deployment, StatefulSet or DaemonSet is."""
    desired, total, updated, ready, available = rollouts.replica_counts(workload)
    if workload["kind"] == "Deployment":
        return f"{updated} of {desired} replicas updated, {available} available, {total} in all"
    if workload["kind"] == "DaemonSet":
        return f"{available} of {desired} nodes have it, {updated} updated"

    state = f"{ready} of {desired} replicas ready"
    if rollouts.is_updated(workload):
        return state

    state += ", the update is not complete"
    if rollouts.is_on_delete(workload):
        state += ": OnDelete updates a pod only when it is deleted"
    return state
