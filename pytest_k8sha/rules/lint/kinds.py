"""The structure of Kubernetes' own kinds, for the structural rules of `pytest_k8sha.rules.lint.engine.structure`."""

from __future__ import annotations

from functools import cache

from pytest_k8sha.clusters.kube import object_types
from pytest_k8sha.rules.lint.engine.shapes import Shape

SCALARS = {"str": "text", "int": "int", "float": "number", "bool": "bool", "bytes": "text"}
"""The shape of each scalar type. Other types accept any value."""

INT_OR_TEXT = frozenset(["port", "targetPort", "maxSurge", "maxUnavailable", "minAvailable"])

QUANTITIES = frozenset(
    [
        "limits",
        "requests",
        "hard",
        "used",
        "capacity",
        "allocatable",
        "default",
        "defaultRequest",
        "max",
        "min",
        "maxLimitRequestRatio",
        "podFixed",
        "sizeLimit",
        "divisor",
        "averageValue",
    ]
)
"""Fields that hold quantities. The client types them as strings, but the API server also accepts numbers."""

METRIC_TARGETS = ("V2MetricTarget", "V2MetricValueStatus")
"""Classes whose ``value`` is a quantity too."""


class _Fields(dict[str, Shape]):
    """The fields of a class. Shapes are built on first use, because a pod alone has about 150 classes."""

    def __init__(self, class_name: str) -> None:
        self._class = class_name
        self._made: dict[str, Shape] = {}
        super().__init__(dict.fromkeys(object_types.fields(class_name), Shape("any")))

    def __getitem__(self, name: str) -> Shape:
        return self._made.get(name) or self._made.setdefault(name, self._make(name))

    def _make(self, name: str) -> Shape:
        field = object_types.fields(self._class)[name]
        is_target = name == "value" and self._class in METRIC_TARGETS
        if field.type == "str" and (name in QUANTITIES or is_target):
            shape = Shape("quantity")
        elif field.type == "object" and name in INT_OR_TEXT:
            shape = Shape("int-or-text")
        else:
            shape = shape_of(field.type) if field.type[0].isupper() else Shape(SCALARS.get(field.type, "any"))
        if field.many:
            return Shape("map" if field.many == "dict" else "list", items=shape)
        return shape


@cache
def shape_of(class_name: str) -> Shape:
    """Returns the shape of one of the client's classes."""
    required = frozenset(name for name, field in object_types.fields(class_name).items() if field.required)
    return Shape("object", _Fields(class_name), required)
