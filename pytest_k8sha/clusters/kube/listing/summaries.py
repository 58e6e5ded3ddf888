"""Reduces an object of any kind to the fields that tell whether it is healthy.

Custom resources can be large, and can hold anything. In a summary, the conditions are always a list of maps with a
type. Its messages are not redacted.
"""

from __future__ import annotations

from typing import NamedTuple

from pytest_k8sha.clusters.kube.listing.status_fields import status_fields
from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, labels_of, value_at

PHASES = ("phase", "state", "health", "status")
"""The fields of a status in which controllers put one word."""
ERRORS = ("error", "attachError", "detachError")
START_TIMES = ("startTime", "startTimestamp", "startedAt")
END_TIMES = ("completionTime", "completionTimestamp", "finishedAt", "stoppedAt", "terminationTime")
PARTS = ("parents", "ancestors", "listeners", "ingress")
"""The lists of a status whose items have conditions of their own, as in the Gateway API and OpenShift's Route."""
FIELDS = "statusFields"
"""The key under which the summary of a status has its `status_fields`. An empty status lacks it."""
SCHEDULE_LABELS = ("/schedule-name", "/scheduled-backup")
"""The endings of the labels with which a run names its schedule, if that is not its owner."""

_METADATA = (
    "name", "generateName", "namespace", "uid", "generation", "creationTimestamp", "deletionTimestamp", "finalizers",
    "ownerReferences",
)  # fmt: skip
_MANAGER = ("manager", "operation", "time", "subresource")
_STATUS = (*PHASES, *START_TIMES, *END_TIMES, "reason", "message", "observedGeneration")
_CONDITION = ("type", "status", "reason", "message", "severity", "lastTransitionTime")
_STOPPED = ("Halted", "Stopped", "Paused", "Suspended", "Inactive")
"""The values with which a spec asks for an object not to run."""
_BOOLEANS = {"true": "True", "false": "False"}
_SWITCHES = ("true", "True", "on", "")


class Summaries(NamedTuple):
    """The summaries of all objects of a kind, and the Unix time at which they were listed."""

    objects: list[Object]
    listed_at: float


def summarize(obj: Object, api_version: str, kind: str) -> Object:
    """Returns the summary of an object. The items of a list lack ``api_version`` and ``kind``."""
    metadata = _pick(obj["metadata"], _METADATA)
    summary = {"apiVersion": api_version, "kind": kind, "metadata": metadata}
    if not isinstance(obj.get("status"), dict):
        return summary

    annotations = annotations_of(obj).items()
    metadata["annotations"] = {key: value for key, value in annotations if value in _SWITCHES}
    labels = labels_of(obj).items()
    # A label without a value marks the object as a part of something, such as an operator.
    metadata["labels"] = {
        key: value for key, value in labels if not value or key.endswith(SCHEDULE_LABELS)
    }
    managers = obj["metadata"].get("managedFields") or ()
    metadata["managedFields"] = [_pick(entry, ("time", "subresource")) for entry in managers]
    return {**summary, "spec": _spec(obj), "status": _status(obj["status"])}


def metadata_only(obj: Object) -> Object:
    """Returns the type and the metadata of an object. Its field managers lack ``fieldsV1``, which is most of that."""
    metadata = dict(obj["metadata"])
    if metadata.get("managedFields"):
        metadata["managedFields"] = [_pick(entry, _MANAGER) for entry in metadata["managedFields"]]
    return {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "metadata": metadata}


def _pick(fields: Object, keys: tuple[str, ...]) -> Object:
    return {key: fields[key] for key in keys if fields.get(key) is not None}


def _maps(value: object) -> list[Object]:
    """Returns the maps in a list, or a single map as a list."""
    items = value if isinstance(value, list) else [value]
    return [item for item in items if isinstance(item, dict)]


def _spec(obj: Object) -> Object:
    """Keeps the switches and counts of a spec, and collects its references under ``references``."""
    if not isinstance(obj.get("spec"), dict):
        return {}

    spec: Object = {}
    references = []
    for key, value in obj["spec"].items():
        if isinstance(value, int) or value == "":
            spec[key] = value
        elif value in _STOPPED:
            spec["stopped"] = True
        elif key.endswith(("Ref", "Refs")):
            references += _maps(value)
        elif key == "dependsOn":
            references += [{"kind": obj.get("kind"), **item} for item in _maps(value)]

    converters = _maps(value_at(obj, "spec.conversion.webhook.clientConfig.service"))
    references += [{**service, "kind": "Service"} for service in converters]

    spec["references"] = [_texts(item, ("kind", "name", "namespace")) for item in references]
    return spec


def _texts(fields: Object, keys: tuple[str, ...]) -> Object:
    return {key: str(value) for key, value in _pick(fields, keys).items()}


def _status(status: Object) -> Object:
    summary: Object = {
        key: status[key] for key in _STATUS if isinstance(status.get(key), str | int)
    }
    summary["conditions"] = _conditions(status)
    if any(value or value is False for key, value in status.items() if key != "observedGeneration"):
        summary[FIELDS] = status_fields(status)

    health = value_at(status, "health.status")
    if isinstance(health, str):
        summary["health"] = health

    for key in ERRORS:
        if isinstance(status.get(key), dict):
            summary[key] = _texts(status[key], ("message",))

    for key in PARTS:
        for part in _maps(status.get(key)):
            reference = value_at(part, f"{key[:-1]}Ref.name")
            name = reference or part.get("routerName") or part.get("name", "")
            summary.setdefault(key, []).append({"name": name, "conditions": _conditions(part)})
    return summary


def _conditions(status: Object) -> list[Object]:
    # Some operators append to the list, so the last condition of a type is the current one.
    by_type = {}
    for item in _maps(status.get("conditions")):
        condition = _texts(item, _CONDITION) | _pick(item, ("observedGeneration",))
        if "status" in condition:  # some operators write "true"
            condition["status"] = _BOOLEANS.get(condition["status"], condition["status"])
        if "type" in condition:
            by_type[condition["type"]] = condition
    return list(by_type.values())
