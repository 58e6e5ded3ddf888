"""Builds Python values from YAML events, with the line of every key. It keeps no tree of nodes, which would need about
five times the memory."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from itertools import chain
from sys import intern
from typing import Any, Literal

import yaml
from yaml import (
    AliasEvent,
    DocumentStartEvent,
    MappingEndEvent,
    MappingStartEvent,
    ScalarEvent,
    SequenceEndEvent,
)

from pytest_k8sha.core.kubernetes import yaml_scalars
from pytest_k8sha.core.yaml_io.parser import INVALID_MERGE, QUOTE_IT, InvalidYaml

Scalars = Literal["kubernetes", "k8sha", "unambiguous", "text"]
"""How scalars without quotes are read. Dates, ``12:30`` and ``=`` are always strings, and null is always null.

- ``kubernetes``: for manifests, as kubectl reads them (`pytest_k8sha.core.kubernetes.yaml_scalars`).
- ``k8sha``: for k8sha's own files. ``no`` is false and ``0644`` is octal, but ``y`` and ``1e3`` are strings.
- ``unambiguous``: ``no``, ``true``, ``007`` and ``1.30`` stay strings, which the schema converts to the field's type.
- ``text``: all are strings, as Go reads them into string fields.
"""

_TAG = yaml_scalars.TAG_PREFIX
_MERGE = object()
_LONGEST_NUMBER = 400
_OCTAL = re.compile(r"0o[0-7]+")
"""The form of YAML 1.2. PyYAML converts it, but does not recognise it."""


class Lines(dict[int, dict[Any, int]]):
    """The line of each key, by the ``id`` of its mapping.

    The lists have the container, the key or index, and the text in the file (see
    `pytest_k8sha.core.yaml_io.models.restore`). ``values_as_written`` has each boolean, and each number that Python
    would print differently. In k8sha's own files, ``plain_numbers`` has the other numbers.
    """

    def __init__(self) -> None:
        super().__init__()
        self.values_as_written: list[tuple[Any, Any, str]] = []
        self.keys_as_written: list[tuple[Any, Any, str]] = []
        self.plain_numbers: list[tuple[Any, Any, str]] = []


class Builder:
    """Builds the values of a YAML text from its events.

    ``documents`` has those before the first error. ``duplicates`` has each repeated key with its
    line and the line of its first use.
    """

    def __init__(self, scalars: Scalars = "kubernetes") -> None:
        self._scalars = scalars
        self._is_manifest = scalars == "kubernetes"
        self._constructor: Any = yaml.SafeLoader("")
        self._plain: dict[str, Any] = {}
        self._anchors: dict[str, Any] = {}
        self._anchored_scalars: dict[str, Any] = {}
        self._written: dict[tuple[int, Any], str] = {}
        self._plain_numbers: dict[tuple[int, Any], str] = {}
        # Replaced and merged mappings, so that no other mapping gets their id.
        self._kept: list[Any] = []
        self.documents: list[Any] = []
        self.lines = Lines()
        self.duplicates: list[tuple[Any, int, int]] = []

    def build(self, events: Iterator[Any]) -> list[Any]:
        """The documents. Raises `InvalidYaml`."""
        self.documents = []
        self.lines = Lines()
        self.duplicates = []
        self._written.clear()
        self._plain_numbers.clear()
        for event in events:
            if type(event) is DocumentStartEvent:
                self.documents.append(self._value(next(events), events))
        return self.documents

    def _key(self, event: Any, events: Iterator[Any]) -> Any:
        """Builds the key that begins with ``event``. Returns `_MERGE` for a merge key."""
        if type(event) is ScalarEvent:
            if yaml_scalars.is_merge_key(event.value, event.tag, quoted=bool(event.style)):
                return _MERGE
            if self._is_manifest and event.anchor is None:
                # A large export repeats few keys, so they share their memory.
                return intern(_read_scalar(yaml_scalars.key_of, event))

        key = self._value(event, events)
        if isinstance(key, dict | list):
            problem = (
                "found unhashable key: a mapping or a list is used as a key; is this a template?"
            )
            raise InvalidYaml(problem, event.start_mark)

        if self._is_manifest:
            return _read_scalar(yaml_scalars.key_of, self._anchored_scalars[event.anchor])
        return key

    def _value(self, event: Any, events: Iterator[Any]) -> Any:
        """Builds the value that begins with ``event``."""
        kind = type(event)
        if kind is ScalarEvent:
            scalar = self._scalar(event)
            if event.anchor is not None:
                self._anchors[event.anchor] = scalar
                self._anchored_scalars[event.anchor] = event
            return scalar
        if kind is AliasEvent:
            return self._anchors[event.anchor]

        is_mapping = kind is MappingStartEvent
        standard_tag = _TAG + ("map" if is_mapping else "seq")
        # kubectl ignores the tag of a mapping or a list.
        if not self._is_manifest and event.tag not in {None, "!", standard_tag}:
            raise _unsupported_tag(event)

        value: Any = {} if is_mapping else []
        if event.anchor is not None:
            self._anchors[event.anchor] = value
        if is_mapping:
            self._fill(value, events)
        else:
            while type(item := next(events)) is not SequenceEndEvent:
                value.append(self._value(item, events))
                self._note_spelling(value, len(value) - 1, item)
        return value

    def _note_spelling(self, container: Any, key: Any, event: Any) -> None:
        """Remembers the text of a boolean or a number that may have been meant as a string."""
        if isinstance(container[key], int | float):
            event = (
                self._anchored_scalars[str(event.anchor)] if type(event) is AliasEvent else event
            )
            if _is_ambiguous(container[key], event):
                self._written[id(container), key] = event.value
                self.lines.values_as_written.append((container, key, event.value))
            elif not self._is_manifest and event.tag is None:
                self._plain_numbers[id(container), key] = event.value
                self.lines.plain_numbers.append((container, key, event.value))

    def _merge(self, mapping: dict[Any, Any], sources: list[dict[Any, Any]]) -> None:
        """Applies a merge key. The mapping's own keys win over merged ones, and an earlier source
        over a later one.
        """
        explicit = dict(mapping)
        mapping.clear()
        origins = {key: source for source in reversed(sources) for key in source}
        for key, source in origins.items():
            mapping[key] = source[key]
            if key not in explicit and (text := self._written.get((id(source), key))):
                self._written[id(mapping), key] = text
                self.lines.values_as_written.append((mapping, key, text))
            if key not in explicit and (text := self._plain_numbers.get((id(source), key))):
                self._plain_numbers[id(mapping), key] = text
                self.lines.plain_numbers.append((mapping, key, text))

        mapping |= explicit

    def _fill(self, mapping: dict[Any, Any], events: Iterator[Any]) -> None:
        """Reads the entries of a mapping, up to its end."""
        lines: dict[Any, int] = {}
        merged: list[Any] = []
        while type(event := next(events)) is not MappingEndEvent:
            key = self._key(event, events)
            value_event = next(events)
            value = self._value(value_event, events)
            if key is _MERGE:
                self._kept.append(value)
                sources = _merge_sources(value, event)
                if self._is_manifest:
                    # For kubectl, merged keys replace all that came before.
                    for name in lines.keys() & chain(*sources):
                        self._kept.append(mapping.pop(name))
                        del lines[name]
                    merged = sources + merged
                else:
                    merged += sources
                continue

            line = event.start_mark.line + 1
            if key in lines:
                self.duplicates.append((key, line, lines[key]))
                self._kept.append(mapping[key])
            if _is_ambiguous(key, event) or _is_plain_number(key, event):
                self.lines.keys_as_written.append((mapping, key, event.value))

            lines.setdefault(key, line)
            mapping[key] = value
            self._note_spelling(mapping, key, value_event)

        if merged:
            self._merge(mapping, merged)

        self.lines[id(mapping)] = lines

    def _scalar(self, event: Any) -> Any:
        text = event.value
        if self._is_manifest and (event.tag or len(text) > _LONGEST_NUMBER):
            return _read_scalar(yaml_scalars.value_of, event)
        if event.tag not in {None, "!"}:
            return self._convert(event.tag.removeprefix(_TAG), event)
        if not event.implicit[0] or len(text) > _LONGEST_NUMBER:
            return text
        if text not in self._plain:
            self._plain[text] = self._resolve(event)
        return self._plain[text]

    def _resolve(self, event: Any) -> Any:
        """Returns the value of a scalar without quotes or a tag, as `Scalars` describes."""
        if self._is_manifest:
            return _read_scalar(yaml_scalars.value_of, event)

        text = event.value
        name = self._constructor.resolve(yaml.ScalarNode, text, (True, False)).removeprefix(_TAG)
        name = "int" if _OCTAL.fullmatch(text) else name
        if name == "null":
            return None
        if name not in {"bool", "int", "float"} or self._scalars == "text":
            return text

        try:
            value = self._convert(name, event)
        except InvalidYaml:  # such as 0x_
            return text

        if self._scalars == "unambiguous" and _is_ambiguous(value, event):
            return text
        return value

    def _convert(self, name: str, event: Any) -> Any:
        """Converts a scalar to the YAML type ``name``, such as int."""
        if name in {"str", "timestamp", "value"} or (
            name in {"int", "float"} and ":" in event.value
        ):
            return event.value
        if name not in {"null", "bool", "int", "float"}:
            raise _unsupported_tag(event)

        try:
            node = yaml.ScalarNode(_TAG + name, event.value[:_LONGEST_NUMBER])
            return self._constructor.yaml_constructors[node.tag](self._constructor, node)
        except ValueError, LookupError:
            raise InvalidYaml(
                f"the value does not match its tag !!{name}", event.start_mark
            ) from None


def _read_scalar(read: Callable[..., yaml_scalars.Scalar], event: Any) -> Any:
    """Reads a key or a value of a manifest. Raises `InvalidYaml` with its position."""
    try:
        return read(event.value, event.tag, quoted=bool(event.style))
    except yaml_scalars.InvalidScalar as error:
        raise InvalidYaml(str(error), event.start_mark) from None


def _merge_sources(value: Any, key_event: Any) -> list[Any]:
    """Returns the mappings that the value of a merge key, ``<<``, refers to."""
    sources = value if isinstance(value, list) else [value]
    if not all(isinstance(source, dict) for source in sources):
        raise InvalidYaml(INVALID_MERGE, key_event.start_mark)
    return sources


def _is_ambiguous(value: Any, event: Any) -> bool:
    """Returns whether a scalar without a tag became a boolean, or a number that prints differently, as 1.30 does."""
    if not isinstance(value, int | float):
        return False
    if type(event) is not ScalarEvent or event.tag is not None:
        return False
    return isinstance(value, bool) or str(value) != event.value


def _is_plain_number(value: Any, event: Any) -> bool:
    return isinstance(value, int | float) and type(event) is ScalarEvent and event.tag is None


def _unsupported_tag(event: Any) -> InvalidYaml:
    return InvalidYaml(
        f"found an unsupported tag (a value that begins with !); {QUOTE_IT}", event.start_mark
    )
