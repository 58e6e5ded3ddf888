"""Decides whether helm can validate values against ``values.schema.json`` without the network."""

from __future__ import annotations

import json
import re
from pathlib import PurePosixPath
from typing import Any

from pytest_k8sha.lint.charts.chart_files import Files, text

SCHEMA = PurePosixPath("values.schema.json")

_REFERENCES = {"$ref", "$dynamicRef", "$recursiveRef"}
_BUILT_IN_DRAFT = re.compile(
    r"https?://json-schema\.org/(draft-0[467]/|draft/(2019-09|2020-12)/)?schema#?"
)
_REQUIRE_A_VALUE = {
    "required",
    "minProperties",
    "dependencies",
    "dependentRequired",
    "oneOf",
    "not",
    "if",
}
"""The keywords that can demand a value. The last three could become stricter if the others were removed
from them."""
_SCHEMAS_BY_NAME = {"properties", "patternProperties", "definitions", "$defs"}
_LITERALS = {"const", "enum", "default", "examples"}


def is_json(files: Files) -> bool:
    """Whether the chart's own schema, if it has one, can be parsed."""
    try:
        json.loads(text(files, SCHEMA) or "{}")
    except ValueError, RecursionError:
        return False
    return True


def are_local(files: Files) -> bool:
    """Whether the chart or a subchart has a schema, and none refers to another document, which helm would download."""
    schemas = [text(files, path) for path in files if path.name == SCHEMA.name]
    return bool(schemas) and all(map(_is_local, schemas))


def _is_local(schema: str) -> bool:
    members: list[tuple[str, Any]] = []
    try:
        json.loads(schema, object_pairs_hook=members.extend)  # also sees a key that occurs twice
    except ValueError, RecursionError:
        return False

    for key, value in members:
        if key in _REFERENCES and isinstance(value, str) and not value.startswith("#"):
            return False
        if key == "$schema" and isinstance(value, str) and not _BUILT_IN_DRAFT.fullmatch(value):
            return False
    return True


def with_optional_values(files: Files) -> Files:
    """Returns the chart with a schema that accepts missing values, and without the schemas of its subcharts."""
    copy = {path: content for path, content in files.items() if path.name != SCHEMA.name}
    if SCHEMA in files:
        copy[SCHEMA] = json.dumps(_optional(json.loads(text(files, SCHEMA)))).encode()
    return copy


def _optional(schema: Any) -> Any:
    """Returns a schema without the keywords that demand a value, at any depth."""
    if isinstance(schema, list):
        return [_optional(member) for member in schema]
    if not isinstance(schema, dict):
        return schema

    result = {}
    for keyword, value in schema.items():
        if keyword in _SCHEMAS_BY_NAME and isinstance(value, dict):
            result[keyword] = {name: _optional(member) for name, member in value.items()}
        elif keyword in _LITERALS:
            result[keyword] = value
        elif keyword not in _REQUIRE_A_VALUE:
            result[keyword] = _optional(value)
    return result
