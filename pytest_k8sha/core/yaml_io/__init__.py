"""Reads YAML within the limits of `pytest_k8sha.core.limits`, and edits users' files with ruamel.yaml.

`parser` turns text into events. Two builders consume them: `values` builds plain values with the line of each key, and
`tree` builds nodes with the start and end of each value, for the linters and for edits. `documents` reports errors with
path, line and field, and `models` loads a file into a pydantic model.

By default, a text is read as kubectl reads a manifest. k8sha's own files have other rules: load them with `models`, or
pass ``scalars="k8sha"``. `dump` writes what reads the same under both.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

import yaml

from pytest_k8sha.core.kubernetes import yaml_scalars
from pytest_k8sha.core.yaml_io.parser import InvalidYaml, YamlLimitExceeded, events, parse_with
from pytest_k8sha.core.yaml_io.tree import compose, compose_all
from pytest_k8sha.core.yaml_io.values import Builder, Scalars

if TYPE_CHECKING:
    from ruamel.yaml import YAML
    from yaml import SafeDumper as _FastDumper
    from yaml import SafeLoader as FastLoader
else:
    FastLoader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    _FastDumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)

__all__ = [
    "FastLoader",
    "InvalidYaml",
    "YamlLimitExceeded",
    "compose",
    "compose_all",
    "dump",
    "dump_all",
    "dump_round_trip",
    "events",
    "is_blank",
    "load",
    "load_all",
    "round_trip",
]

SUFFIXES = (".yaml", ".yml")
"""Compare them with a name in lower case: ``BIA.YAML`` is a YAML file too."""


def load(text: str, *, scalars: Scalars = "kubernetes") -> Any:
    """Returns the only non-empty document of a text, or None. Raises `InvalidYaml`, a `yaml.YAMLError`."""
    documents = [document for document in load_all(text, scalars=scalars) if document is not None]
    if len(documents) > 1:
        raise InvalidYaml(
            "expected a single document, but found several", yaml.Mark("", 0, 0, 0, None, 0)
        )
    return documents[0] if documents else None


def is_blank(text: str) -> bool:
    """Whether a text has only comments and empty documents."""
    lines = (line.partition("#")[0].strip() for line in text.splitlines())
    return all(line in {"", "---"} for line in lines)


def load_all(text: str, *, scalars: Scalars = "kubernetes") -> list[Any]:
    """The documents of a text. Dates stay strings, as in Kubernetes. Raises `InvalidYaml`."""
    return parse_with(Builder(scalars).build, text)


class _Dumper(_FastDumper):
    """Also quotes the strings that only kubectl would read as another type, such as ``y`` and ``1234e56``."""

    def resolve(self, kind: Any, value: Any, implicit: Any) -> Any:
        tag = super().resolve(kind, value, implicit)
        is_plain_string = tag == self.DEFAULT_SCALAR_TAG and implicit[0]
        if is_plain_string and yaml_scalars.needs_quotes(value):
            # PyYAML quotes a string if it would have any other tag without the quotes.
            return None
        return tag


def dump(data: object, **options: Any) -> str:
    """Returns YAML that kubectl reads as ``data``. Takes the options of `yaml.safe_dump`, but keeps the order of keys
    by default."""
    return dump_all([data], **options)


def dump_all(documents: Iterable[object], **options: Any) -> str:
    """Like `dump`, for several documents."""
    options.setdefault("sort_keys", False)
    return str(yaml.dump_all(documents, Dumper=_Dumper, **options))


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
