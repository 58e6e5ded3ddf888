"""The structure of Kubernetes' own kinds, for the structural rules of `pytest_k8sha.lint.engine.structure`."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from difflib import get_close_matches

from pytest_k8sha.clusters.kube import object_types
from pytest_k8sha.lint.engine.finding import LintFinding, without_indexes
from pytest_k8sha.lint.engine.shapes import Shape

SCALARS = {"str": "text", "int": "int", "float": "number", "bool": "bool", "bytes": "text"}
SCALARS |= {"quantity": "quantity", "int-or-text": "int-or-text"}
"""The shape of each scalar type. Other types accept any value."""

SPECIFIED = {
    **dict.fromkeys(["Deployment", "StatefulSet", "DaemonSet"], ("spec", "spec.template.spec")),
    **dict.fromkeys(["Pod", "Service", "HorizontalPodAutoscaler", "Ingress"], ("spec",)),
}
"""The fields that the API server requires, in addition to those that the client marks as required."""

_SHAPES: dict[str, Shape] = {}


def shape_of(class_name: str) -> Shape:
    """Returns the shape of one of the client's classes."""
    if class_name in _SHAPES:
        return _SHAPES[class_name]

    fields = object_types.fields(class_name)
    required = frozenset(name for name, field in fields.items() if field.required)
    # It is stored before it has its fields, because a class may contain itself.
    shape = _SHAPES[class_name] = Shape("object", {}, required, name=class_name)

    for name, field in fields.items():
        is_class = field.type[0].isupper()
        item = shape_of(field.type) if is_class else Shape(SCALARS.get(field.type, "any"))
        if field.many == "dict":
            shape.fields[name] = Shape("map", items=item)
        elif field.many:
            shape.fields[name] = Shape("list", items=item)
        else:
            shape.fields[name] = item
    return shape


def rated(finding: LintFinding, shape: Shape) -> LintFinding:
    """Returns the finding about an unknown field, with the place where the kind has such a field.

    An unknown field is broken if the kind has it elsewhere or in a similar spelling. Any other may be newer.
    """
    name = finding.field.rpartition(".")[2]
    paths = dict(_paths(shape, ""))
    candidates = [path for path, last in paths.items() if last == name]
    if candidates:
        nearest = get_close_matches(without_indexes(finding.field), candidates, n=1, cutoff=0)[0]
        finding = replace(finding, remedy=f"move it to {nearest}, or {finding.remedy}")

    cutoff = 1 - 2 / max(len(name), 10)  # about two letters
    is_near = get_close_matches(name.lower(), {*map(str.lower, paths.values())}, cutoff=cutoff)
    return replace(finding, has_broken_cause=bool(is_near))


def _paths(shape: Shape, prefix: str) -> Iterator[tuple[str, str]]:
    """Yields the path and the name of every field of a shape, except for those of a status."""
    for name, below in shape.fields.items():
        if name != "status":
            yield prefix + name, name
            yield from _paths(below.items or below, f"{prefix}{name}{'[]' if below.items else ''}.")
