"""Parses YAML into a tree in which every value has its line, column and field path.

Scalars and keys are read as kubectl reads them: see `pytest_k8sha.core.kubernetes.yaml_scalars`.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from itertools import chain
from typing import Any

import yaml
from yaml import (
    AliasEvent,
    DocumentStartEvent,
    MappingEndEvent,
    MappingStartEvent,
    ScalarEvent,
    SequenceEndEvent,
)

from pytest_k8sha.core import limits
from pytest_k8sha.core.kubernetes import yaml_scalars
from pytest_k8sha.core.yaml_io.parser import (
    INVALID_MERGE,
    InvalidYaml,
    YamlLimitExceeded,
    events,
    parse_with,
    unchecked_events,
)

Span = tuple[int, int, int, int]

_SURROGATE_PAIR = re.compile(r"\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}")
"""How JSON escapes an emoji. YAML has no such escape."""
_KEY_IN_FIELD = 320
"""The characters of a key that a field's name repeats: enough for the longest label key."""
_new = object.__new__
_plain_value = lru_cache(maxsize=1024)(yaml_scalars.value_of)
_plain_key = lru_cache(maxsize=1024)(yaml_scalars.key_of)


class Node:
    """A value in a manifest: a mapping of names to nodes, a list of nodes, or a scalar.

    ``field`` is its path, such as ``spec.containers[0].image``. ``line``, ``column`` and ``end``
    count from 0, and ``key`` has the start and the end of its key. ``flow`` is true for ``{…}`` and
    ``[…]``. A scalar has its text in ``raw``, and its quote or block character in ``style``.
    """

    __slots__ = ("column", "end", "field", "flow", "key", "line", "raw", "style", "value")

    def __init__(
        self,
        value: Any,
        field: str,
        mark: tuple[int, int],
        end: tuple[int, int],
        *,
        key: Span | None = None,
        flow: bool = False,
    ) -> None:
        self.value: Any = value
        self.field = field
        self.line, self.column = mark
        self.end = end
        self.key = key
        self.flow = flow
        self.raw = ""
        self.style = ""

    @property
    def place(self) -> tuple[int, int]:
        """Line and column of the value, from 1."""
        return self.line + 1, self.column + 1

    @property
    def key_place(self) -> tuple[int, int]:
        """Line and column of the value's key, from 1."""
        if not self.key:
            return self.place
        return (self.key[0] + 1, self.key[1] + 1)

    @property
    def name(self) -> str:
        """The last part of the field's name, such as ``latency``."""
        return self.field.rpartition(".")[2]

    def get(self, *names: str) -> Node | None:
        """Returns the node at this path, or None if it is missing or empty."""
        node: Node | None = self
        for name in names:
            if node is None or not isinstance(node.value, dict):
                return None
            node = node.value.get(name)

        if node is not None and node.value is not None:
            return node
        return None

    def child(self, step: object) -> Node | None:
        """Returns the value of a key or the item at an index, even if it is empty. None if it is missing."""
        if isinstance(step, int) and step < len(self.members):
            return self.members[step]
        return self.entries.get(str(step))

    def text(self, *names: str) -> str | None:
        """Returns the string at this path, or None."""
        node = self.get(*names)
        if node is not None and isinstance(node.value, str):
            return node.value
        return None

    def number(self, *names: str) -> int | None:
        """Returns the integer at this path, or None."""
        node = self.get(*names)
        if node and isinstance(node.value, int) and not isinstance(node.value, bool):
            return node.value
        return None

    def members_at(self, *names: str) -> list[Node]:
        """Returns the members of the list at this path; nothing if there is no list."""
        node = self.get(*names)
        return node.members if node else []

    def entries_at(self, *names: str) -> dict[str, Node]:
        """Returns the members of the mapping at this path; nothing if there is no mapping."""
        node = self.get(*names)
        return node.entries if node else {}

    @property
    def entries(self) -> dict[str, Node]:
        """The members of a mapping; nothing for any other value."""
        return self.value if isinstance(self.value, dict) else {}

    @property
    def members(self) -> list[Node]:
        """The members of a list; nothing for any other value."""
        return self.value if isinstance(self.value, list) else []

    @property
    def texts(self) -> list[str]:
        """The strings in a list."""
        return [m.value for m in self.members if isinstance(m.value, str)]

    def plain(self) -> Any:
        """Returns the value without positions."""
        if isinstance(self.value, dict):
            return {name: node.plain() for name, node in self.value.items()}
        if isinstance(self.value, list):
            return [node.plain() for node in self.value]
        return self.value

    def walk(self) -> Iterator[Node]:
        """Yields this node and every node below it."""
        yield self
        children = self.value.values() if isinstance(self.value, dict) else self.members
        for node in children:
            yield from node.walk()

    @property
    def last_line(self) -> int:
        """The line, from 0, on which the value ends. Trailing comments are not included."""
        if not self.flow and isinstance(self.value, dict | list) and self.value:
            below = self.value.values() if isinstance(self.value, dict) else self.value
            return max((node.last_line for node in below), default=self.line)

        line, column = self.end
        ended = line - 1 if column == 0 and line > self.line else line
        return max(self.line, ended)


@dataclass(frozen=True, slots=True)
class Mistake:
    """A YAML error. It is ``fatal`` if the rest of the file could not be read.

    It is an ``invalid_value`` if only one key or value could not be read. The tree then has that as it is written.
    """

    line: int
    column: int
    message: str
    fatal: bool = False
    field: str = ""
    invalid_value: bool = False


@dataclass(slots=True)
class Document:
    """One YAML document. It is ``shared`` if it has an anchor, alias or merge key, and is then never edited."""

    root: Node
    shared: bool = False


def parse(text: str, *, manifest: bool = True) -> tuple[list[Document], list[Mistake]]:
    """Returns the documents of a text and its YAML errors. Never raises, and no message quotes a value.

    Pass ``manifest=False`` for a file that is not converted to JSON, such as the configuration of Prometheus. Its keys
    stay as they are written, a merge key replaces none of them, and no value is invalid.
    """
    if "\\u" in text and text.lstrip().startswith("{"):
        # The replacement is equally long, so columns stay the same.
        text = _SURROGATE_PAIR.sub(r"\\ufffd\\ufffd", text)

    builder = _Builder(manifest=manifest, expands_aliases=False)
    try:
        # Try the fast parser first: few texts have an alias or an error.
        with suppress(yaml.YAMLError, ValueError, OverflowError):
            builder.build(unchecked_events(text))
            return builder.documents, builder.mistakes
        builder = _Builder(manifest=manifest)
        if "&" in text and "*" in text and len(text) < limits.MIB:
            _check_limits(text)
        parse_with(builder.build, text)
    except InvalidYaml as error:
        builder.mistakes.append(Mistake(error.line, error.column, error.message, fatal=True))
        return builder.documents, builder.mistakes
    except MemoryError:
        del builder  # with the traceback, this frees the memory for the message
    else:
        return builder.documents, builder.mistakes

    return [], [Mistake(0, 0, limits.OUT_OF_MEMORY, fatal=True)]


def compose(text: str, *, manifest: bool = True) -> Node | None:
    """Returns the root of the first document, or None. Raises `InvalidYaml`."""
    return next(iter(compose_all(text, manifest=manifest)), None)


def compose_all(text: str, *, manifest: bool = True) -> list[Node]:
    """Returns the root of each document. Raises `InvalidYaml` for a fatal error of `parse`, and ignores the others."""
    builder = _Builder(manifest=manifest)
    parse_with(builder.build, text)
    return [document.root for document in builder.documents]


def _check_limits(text: str) -> None:
    """Raises `YamlLimitExceeded` before any alias is expanded. Syntax errors are left to the builder."""
    try:
        deque(events(text), maxlen=0)
    except YamlLimitExceeded:
        raise
    except InvalidYaml:
        return


class _Builder:
    """Builds the documents from the parser's events. Those before a syntax error are kept."""

    def __init__(self, *, manifest: bool, expands_aliases: bool = True) -> None:
        self._is_manifest = manifest
        self._expands_aliases = expands_aliases
        self._depth = 0
        self.documents: list[Document] = []
        self.mistakes: list[Mistake] = []
        self._anchors: dict[str, Node] = {}
        self._anchored_events: dict[str, Any] = {}
        self._merged = False
        self._events: Iterator[Any] = iter(())

    def build(self, events: Iterator[Any]) -> None:
        self.documents = []
        self.mistakes = []
        self._events = events
        for event in events:
            if type(event) is DocumentStartEvent:
                self._anchors = {}
                self._merged = False
                self._depth = 0
                root = self._node(next(events), "", None)
                self.documents.append(Document(root, shared=self._merged or bool(self._anchors)))

    def _node(self, event: Any, field: str, key: Span | None) -> Node:
        kind = type(event)
        if kind is AliasEvent:
            if not self._expands_aliases:
                raise YamlLimitExceeded("has an alias", event.start_mark)
            return _copy(self._anchors[event.anchor], field, key)

        node = _new(Node)  # this runs for each value, and __init__ is slower
        start = event.start_mark
        node.field = field
        node.key = key
        node.line = start.line
        node.column = start.column
        if event.anchor is not None:
            self._anchors[event.anchor] = node
            self._anchored_events[event.anchor] = event
        if kind is ScalarEvent:
            end = event.end_mark
            raw = event.value
            style = event.style or ""
            node.end = (end.line, end.column)
            node.flow = False
            node.raw = raw
            node.style = style
            try:
                if style or event.tag:
                    node.value = yaml_scalars.value_of(raw, event.tag, quoted=bool(style))
                else:
                    node.value = _plain_value(raw)
            except yaml_scalars.InvalidScalar as error:
                node.value = raw
                self._report_invalid(event, str(error), field)
            return node

        node.raw = node.style = ""
        node.flow = bool(event.flow_style)
        self._depth += 1
        if self._depth > limits.DEPTH:
            raise YamlLimitExceeded(limits.NESTED_TOO_DEEPLY, start)

        end = self._mapping(node) if kind is MappingStartEvent else self._sequence(node)
        self._depth -= 1
        node.end = end.line, end.column
        return node

    def _sequence(self, node: Node) -> Any:
        """Reads the members, and returns the mark of the end."""
        members: list[Node] = []
        node.value = members
        while type(event := next(self._events)) is not SequenceEndEvent:
            members.append(self._node(event, f"{node.field}[{len(members)}]", None))
        return event.end_mark

    def _mapping(self, node: Node) -> Any:
        """Reads the entries, and returns the mark of the end."""
        entries: dict[str, Node] = {}
        node.value = entries
        merged: list[Node] = []
        name: str | None
        events = self._events
        prefix = f"{node.field}." if node.field else ""
        while type(event := next(events)) is not MappingEndEvent:
            start = event.start_mark
            end = event.end_mark
            key = start.line, start.column, end.line, end.column
            if type(event) is ScalarEvent and event.anchor is None:
                name = self._key_name(event, node)
            elif (name := self._key(event, node)) is None:
                self._node(next(events), prefix, key)
                continue

            value = self._node(next(events), prefix + name[:_KEY_IN_FIELD], key)
            if name == "<<" and _is_merge_key(event):
                self._merged = True
                sources = self._merge_sources(event, value)
                if self._is_manifest:
                    # For kubectl, merged keys replace all that came before.
                    for replaced in chain.from_iterable(source.entries for source in sources):
                        entries.pop(replaced, None)
                    merged = sources + merged
                else:
                    merged += sources
                continue

            if name in entries:
                first = entries[name].key_place[0]
                message = f"the key {name!r} is given twice (first on line {first}); only one of the two is used"
                self.mistakes.append(Mistake(*value.key_place, message, field=value.field))
            entries[name] = value

        for source in merged:
            for name, value in source.entries.items():
                if name not in entries:
                    entries[name] = _copy(value, prefix + name[:_KEY_IN_FIELD], value.key)
        return event.end_mark

    def _key(self, event: Any, parent: Node) -> str | None:
        """A key that is an alias, has an anchor, or is not a scalar; None for the last."""
        key = self._node(event, parent.field, None)
        if not isinstance(key.value, dict | list):
            return self._key_name(self._anchored_events[event.anchor], parent)

        start = event.start_mark
        self.mistakes.append(
            Mistake(start.line + 1, start.column + 1, "a key must be a string", field=parent.field)
        )
        return None

    def _key_name(self, event: Any, parent: Node) -> str:
        """Returns what a scalar means as a key."""
        text: str = event.value
        if not self._is_manifest:
            return text

        try:
            if event.style or event.tag:
                return yaml_scalars.key_of(text, event.tag, quoted=bool(event.style))
            return _plain_key(text)
        except yaml_scalars.InvalidScalar as error:
            self._report_invalid(event, str(error), parent.field)
            return text

    def _merge_sources(self, key_event: Any, value: Node) -> list[Node]:
        """Returns the nodes that the value of a merge key refers to."""
        sources = value.members if isinstance(value.value, list) else [value]
        if not all(isinstance(source.value, dict) for source in sources):
            self._report_invalid(key_event, INVALID_MERGE, value.field)
        return sources

    def _report_invalid(self, event: Any, problem: str, field: str) -> None:
        # It is not fatal, because the linter has yet to find out whether the file belongs to another program.
        if self._is_manifest:
            start = event.start_mark
            self.mistakes.append(
                Mistake(start.line + 1, start.column + 1, problem, field=field, invalid_value=True)
            )


def _is_merge_key(event: Any) -> bool:
    if type(event) is not ScalarEvent:
        return False
    return yaml_scalars.is_merge_key(event.value, event.tag, quoted=bool(event.style))


def _copy(node: Node, field: str, key: Span | None) -> Node:
    """An anchored node as the value of another field. It keeps the positions of the anchor."""
    copy = Node(node.value, field, (node.line, node.column), node.end, key=key, flow=node.flow)
    copy.raw = node.raw
    copy.style = node.style
    if isinstance(node.value, dict):
        prefix = f"{field}." if field else ""
        copy.value = {
            name: _copy(n, prefix + name[:_KEY_IN_FIELD], n.key) for name, n in node.value.items()
        }
    elif isinstance(node.value, list):
        copy.value = [
            _copy(member, f"{field}[{index}]", None) for index, member in enumerate(node.value)
        ]
    return copy
