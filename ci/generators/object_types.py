"""Writes clusters/kube/object_types.json from the models of the Kubernetes client, release 37 or later.

usage: python -m ci.generators.object_types
"""

from __future__ import annotations

import json
from typing import Any

from kubernetes.client import models

from pytest_k8sha.clusters.kube.object_types import FILE

# The fields whose type is more exact than in the client. The ``value`` of a metric target is a quantity too.
INT_OR_TEXT = {"port", "targetPort", "maxSurge", "maxUnavailable", "minAvailable"}
QUANTITIES = {
    "limits",
    "requests",
    "hard",
    "used",
    "capacity",
    "allocatable",
    "podFixed",
    "sizeLimit",
    "default",
    "defaultRequest",
    "max",
    "min",
    "maxLimitRequestRatio",
    "divisor",
    "averageValue",
}
METRIC_TARGETS = ("V2MetricTarget", "V2MetricValueStatus")

OPTIONAL = {
    "V1HTTPHeader": "value",
    "V1LimitRangeSpec": "limits",
    "V1PodFailurePolicy": "rules",
    "V1PreferredSchedulingTerm": "preference",
    "V1SleepAction": "seconds",
    "V1Sysctl": "value",
    # constraints.yaml requires these, so that the other rules still check an object without them.
    "V1CronJobSpec": "schedule",
    "V1HTTPIngressPath": "pathType",
}
"""Fields that the client requires, but the API server does not."""


def classes() -> dict[str, dict[str, list[Any]]]:
    """Returns the arguments of `object_types.Field` by class and field."""
    by_name = {
        name: getattr(models, name)
        for name in sorted({*dir(models), *getattr(models, "__all__", ())})
    }
    return {
        name: _fields(name, model)
        for name, model in by_name.items()
        if hasattr(model, "attribute_map")
    }


def _fields(class_name: str, model: Any) -> dict[str, list[Any]]:
    fields = {}
    for attribute, name in model.attribute_map.items():
        declared = model.model_fields.get(attribute)
        required = bool(declared and declared.is_required()) and OPTIONAL.get(class_name) != name
        # Such as Dict[str, str].
        container, bracket, inner = model.openapi_types[attribute].partition("[")
        member = inner[:-1].removeprefix("str, ") if bracket else container
        if member == "str" and (
            name in QUANTITIES or (name == "value" and class_name in METRIC_TARGETS)
        ):
            member = "quantity"
        elif member == "object" and name in INT_OR_TEXT:
            member = "int-or-text"
        fields[name] = [
            "object" if "[" in member else member,
            required,
            *([container.lower()] if bracket else []),
        ]
    return fields


if __name__ == "__main__":
    lines = [
        f"{json.dumps(name)}:{json.dumps(fields, separators=(',', ':'))}"
        for name, fields in classes().items()
    ]
    FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")
