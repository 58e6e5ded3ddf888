"""Schemas of manifest fields, read from a compact YAML notation or from the OpenAPI schema of a CRD."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any

_OPENAPI = {"string": "text", "integer": "int", "number": "number", "boolean": "bool"}


@dataclass(slots=True)
class Shape:
    """A field's schema.

    ``type`` is text, int, number, bool, bytes, quantity, any, int-or-text, list, map or object. An object has
    ``fields``, and accepts others too if it is ``open``. A list or a map has ``items``. A text may be limited to the
    ``allowed`` values or a ``pattern``. A number lies from ``low`` to ``high``; ``above`` excludes ``low`` itself.
    """

    type: str
    fields: dict[str, Shape] = field(default_factory=dict)
    required: frozenset[str] = frozenset()
    items: Shape | None = None
    allowed: tuple[str, ...] = ()
    low: float | None = None
    high: float | None = None
    above: bool = False
    pattern: str = ""
    open: bool = False
    name: str = ""
    """The client's class, for a part of a built-in kind."""


@dataclass(frozen=True, slots=True)
class Bundle:
    """The shape of ``spec`` of each kind. ``unchecked`` lists the known kinds that have no schema."""

    kinds: dict[str, Shape]
    unchecked: frozenset[str]
    group: str = ""
    """The API group of the kinds. Empty means any group."""

    @property
    def names(self) -> list[str]:
        """Every kind of the group."""
        return sorted({*self.kinds, *self.unchecked})


def read_bundle(data: dict[str, Any], group: str = "") -> Bundle:
    """Builds a bundle from the compact schema notation, with the key ``kinds``, and maybe ``shapes`` and ``unchecked``.

    For example::

        kinds:
          Cache:
            "+": [Common]           # also has the fields of the shape Common
            size!: int 1..100       # required, with bounds
            mode: one of lru lfu
            extra:                  # any value
            options: mapping        # with any fields
            hosts: [text]           # a list
            labels: {"*": text}     # a map
            backup: $Backup         # the shape Backup
    """
    notation = _Notation({**data.get("shapes", {}), **data["kinds"]})
    kinds = {kind: notation.named(kind) for kind in data["kinds"]}
    return Bundle(kinds, frozenset(data.get("unchecked", ())), group)


@dataclass
class _Notation:
    """Builds shapes from the compact notation. ``sources`` has that of each shape with a name."""

    sources: dict[str, Any]
    _shapes: dict[str, Shape] = field(default_factory=dict)

    def named(self, name: str) -> Shape:
        if name not in self._shapes:
            # It is registered first, because schemas can be recursive.
            shape = self._shapes[name] = Shape("object")
            built = self._build(self.sources[name])
            shape.fields = built.fields
            shape.required = built.required
        return self._shapes[name]

    def _build(self, source: Any) -> Shape:
        if source is None:
            return Shape("any")
        if source == "mapping":
            return Shape("object", open=True)
        if isinstance(source, list):
            return Shape("list", items=self._build(source[0]))
        if isinstance(source, dict):
            if "*" in source:
                return Shape("map", items=self._build(source["*"]))
            return self._build_object(source)
        if source.startswith("$"):
            return self.named(source.removeprefix("$"))
        if source.startswith("one of "):
            return Shape("text", allowed=tuple(source.removeprefix("one of ").split()))

        kind, _, bounds = source.partition(" ")
        low, _, high = bounds.partition("..")
        return Shape(kind, low=int(low) if low else None, high=int(high) if high else None)

    def _build_object(self, source: dict[str, Any]) -> Shape:
        fields: dict[str, Shape] = {}
        required = {name.rstrip("!") for name in source if name.endswith("!")}
        for inherited in map(self.named, source.get("+", [])):
            fields |= inherited.fields
            required |= inherited.required

        for name, below in source.items():
            if name != "+":
                fields[name.rstrip("!")] = self._build(below)
        return Shape("object", fields, frozenset(required))


def from_openapi(schema: dict[str, Any]) -> Shape:
    """Converts the OpenAPI schema of a CRD field."""
    if schema.get("x-kubernetes-int-or-string"):
        return Shape("int-or-text")

    kind = schema.get("type")
    if kind == "object" or "properties" in schema:
        below = schema.get("additionalProperties")
        if isinstance(below, dict):
            return Shape("map", items=from_openapi(below))

        fields = {
            name: from_openapi(value) for name, value in (schema.get("properties") or {}).items()
        }
        is_open = bool(schema.get("x-kubernetes-preserve-unknown-fields")) or not fields
        return Shape("object", fields, frozenset(schema.get("required") or ()), open=is_open)
    if kind == "array":
        return Shape("list", items=from_openapi(schema.get("items") or {}))

    pattern = str(schema.get("pattern") or "")
    try:
        re.compile(pattern)
    except re.error:
        pattern = ""  # what Python cannot compile is not checked

    return Shape(
        "bytes" if schema.get("format") == "byte" else _OPENAPI.get(str(kind), "any"),
        allowed=tuple(str(value) for value in schema.get("enum") or ()),
        low=schema.get("minimum"),
        high=schema.get("maximum"),
        above=bool(schema.get("exclusiveMinimum")),
        pattern=pattern,
    )
