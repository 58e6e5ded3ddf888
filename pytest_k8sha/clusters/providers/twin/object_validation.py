"""Validates the fields of a snapshot file that are read before an API server has decoded them."""

from __future__ import annotations

from typing import Any

from pytest_k8sha.clusters.providers.twin.policies import BINDINGS, POLICIES
from pytest_k8sha.clusters.providers.twin.resources import (
    BUILT_IN_GROUPS,
    DEFINITIONS,
    REVISIONS,
    is_built_in,
)
from pytest_k8sha.core.kubernetes.names import is_path_segment
from pytest_k8sha.core.kubernetes.objects import group_of, name_of

# A shape is a type, a list with the shape of its items, or a mapping. "?" marks an optional key, and "*" is every key.
_STRINGS = {"*": str}
_TYPE = {"apiVersion": str, "kind": str}
_LABELLED = {"labels?": _STRINGS, "annotations?": _STRINGS}
_METADATA = {
    **_LABELLED,
    "name": str,
    "namespace?": str,
    "uid?": str,
    "finalizers?": [str],
    "managedFields?": [dict],
    "ownerReferences?": [{**_TYPE, "name": str, "uid": str}],
}
_STATUS = {"conditions?": [{"type": str, "status": str}], "storedVersions?": [str]}
_EXPRESSIONS = [{"expression": str}]
_SHAPES: dict[str, Any] = {
    "pods": {
        "metadata": {"namespace": str},
        "spec": {
            "containers": [dict],
            "nodeName?": str,
            "schedulerName?": str,
            "tolerations?": [dict],
        },
    },
    "services": {"spec?": {"ipFamilies?": [str]}},
    "jobs.batch": {"spec": {"template": {"metadata?": _LABELLED}}},
    REVISIONS: {"revision": int},
    BINDINGS: {"spec": {"policyName": str, "validationActions?": [str]}},
    POLICIES: {
        "spec": {
            **dict.fromkeys(("validations?", "variables?", "matchConditions?"), _EXPRESSIONS),
            "paramKind?": _TYPE,
            "matchConstraints?": {"resourceRules?": [{"apiGroups?": [str]}]},
        }
    },
    DEFINITIONS: {
        "spec": {
            "group": str,
            "scope": str,
            "names": {"kind": str, "plural": str},
            "versions": [{"name": str}],
        }
    },
}
_BUILT_IN = {
    "spec?": dict,
    "status?": _STATUS,
    "data?": dict,
    "binaryData?": dict,
    "stringData?": dict,
}
_TYPE_NAMES = {str: "a string", int: "an integer", dict: "a mapping", list: "a list"}


def validate(resource: str, obj: Any) -> None:
    """Raises `ValueError` unless ``obj`` is an object of this resource, with a valid name and
    shape.
    """
    _check(obj, {**_TYPE, "metadata": _METADATA}, resource)
    _check(obj, _BUILT_IN if is_built_in(resource) else {}, resource)
    _check(obj, _SHAPES.get(resource, {}), resource)
    group = resource.partition(".")[2]
    kind = obj["kind"].lower()
    if group_of(obj) != group or (
        group in BUILT_IN_GROUPS and not (kind and resource.startswith(kind[:-1]))
    ):
        raise ValueError(f"an object of {resource} is expected")

    for name in (name_of(obj), obj["metadata"].get("namespace") or "default"):
        if not is_path_segment(name):
            raise ValueError(f"{name!r:.100} is not a valid name")

    if resource == DEFINITIONS:  # its group and plural become the prefix of etcd keys
        group = obj["spec"]["group"]
        plural = obj["spec"]["names"]["plural"]
        if "." not in group or name_of(obj) != f"{plural}.{group}":
            raise ValueError(
                f"{name_of(obj)!r:.100} is not a valid name for this CustomResourceDefinition"
            )


def _check(value: Any, shape: Any, path: str) -> None:
    """Raises `ValueError` unless the value has this shape. ``path`` names it in the message."""
    expected: Any = shape if isinstance(shape, type) else type(shape)
    if not isinstance(value, expected):
        raise ValueError(f"{path} must be {_TYPE_NAMES[expected]}")  # noqa: TRY004 - the input is invalid
    if isinstance(shape, list):
        for item in value:
            _check(item, shape[0], f"{path}[]")
    elif isinstance(shape, dict):
        for key, inner in shape.items():
            name = key.removesuffix("?")
            for item in value.values() if key == "*" else [value.get(name)]:
                # Go writes null for an empty list.
                is_nil_slice = item is None and isinstance(inner, list)
                if name == key or (name in value and not is_nil_slice):
                    _check(item, inner, f"{path}.{name}")
