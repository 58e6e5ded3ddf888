"""Reads YAML within the limits of `pytest_k8sha.core.limits`, and edits users' files with ruamel.yaml.

`parser` turns text into events. Two builders consume them: `values` builds plain values with the line of each key, and
`tree` builds nodes with the start and end of each value, for the linters and for edits. `documents` reports errors with
path, line and field, and `models` loads a file into a pydantic model.
"""

from __future__ import annotations

import io
import re
from typing import TYPE_CHECKING, Any

import yaml

from pytest_k8sha.core.yaml_io.parser import InvalidYaml, YamlLimitExceeded, events, parse_with
from pytest_k8sha.core.yaml_io.tree import compose, compose_all
from pytest_k8sha.core.yaml_io.values import Builder

if TYPE_CHECKING:
    from ruamel.yaml import YAML
    from yaml import SafeLoader as FastLoader
else:
    FastLoader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)

__all__ = [
    "FastLoader",
    "InvalidYaml",
    "YamlLimitExceeded",
    "compose",
    "compose_all",
    "dump",
    "dump_round_trip",
    "events",
    "load",
    "load_all",
    "round_trip",
]

SUFFIXES = (".yaml", ".yml")
"""Compare them with a name in lower case: ``BIA.YAML`` is a YAML file too."""


def load(text: str) -> Any:
    """Returns the only non-empty document of a text, or None. Raises `InvalidYaml`, a `yaml.YAMLError`."""
    documents = [document for document in load_all(text) if document is not None]
    if len(documents) > 1:
        raise InvalidYaml(
            "expected a single document, but found several", yaml.Mark("", 0, 0, 0, None, 0)
        )
    return documents[0] if documents else None


def load_all(text: str) -> list[Any]:
    """The documents of a text. Dates stay strings, as in Kubernetes. Raises `InvalidYaml`."""
    return parse_with(Builder().build, text)


def dump(data: object, **options: Any) -> str:
    """Like `yaml.safe_dump`, but keeps the order of keys by default, and uses libyaml where it is installed."""
    return str(
        yaml.dump(
            data,
            Dumper=getattr(yaml, "CSafeDumper", yaml.SafeDumper),
            **{"sort_keys": False, **options},
        )
    )


def round_trip(text: str) -> YAML:
    """A reader and writer that keeps comments, order and quotes, with the indentation of the text."""
    from ruamel.yaml import YAML

    yaml = YAML()
    yaml.explicit_start = text.startswith("---")
    yaml.preserve_quotes = True
    yaml.composer.warn_double_anchors = False
    yaml.width = 1_000_000
    # Measure how far the first list and the first nested mapping are indented below their keys.
    skipped = r":[ \t]*(?:#.*)?\n(?:[ \t]*(?:#.*)?\n)*"
    item = re.search(rf"^( *)[^\s#-].*?{skipped}( *)- ", text, re.MULTILINE)
    key = re.search(rf"^( *)[^\s#-].*?{skipped}( +)[^\s#-]", text, re.MULTILINE)
    offset = max(0, len(item[2]) - len(item[1])) if item else 0
    mapping = len(key[2]) - len(key[1]) if key else 2
    yaml.indent(mapping=mapping if mapping > 0 else 2, sequence=offset + 2, offset=offset)
    return yaml


def dump_round_trip(yaml: YAML, data: Any) -> str:
    """Returns the text that a writer from `round_trip` produces for the data."""
    stream = io.StringIO()
    yaml.dump(data, stream)
    return stream.getvalue()
