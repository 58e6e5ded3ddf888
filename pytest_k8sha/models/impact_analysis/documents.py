"""Reads YAML files: plain documents, and documents embedded in the data of ConfigMaps."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import BaseModel

from pytest_k8sha.core import text_files, yaml_io
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.limits import LimitExceeded
from pytest_k8sha.core.runtime import garbage_collection
from pytest_k8sha.core.yaml_io import documents as yaml_documents
from pytest_k8sha.core.yaml_io.models import validate
from pytest_k8sha.models.impact_analysis.entries import SPELLINGS

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.documents import Field
    from pytest_k8sha.core.yaml_io.tree import Node


@dataclass(frozen=True)
class Document:
    """A mapping in a file. Its ``text`` has Unix line endings, and starts after ``offset`` lines of the file."""

    path: Path
    text: str
    data: dict[Any, Any]
    offset: int = 0
    scalar: Node | None = None
    """The ConfigMap value that contains the text."""

    def line(self, number: int) -> int:
        """Converts a line number in the text to one in the file. For quoted text, returns the line of the key."""
        if self.scalar is None or self.scalar.style == "|":
            return self.offset + number
        return self.offset

    def problem(self, field: Field, message: str) -> FileProblem:
        """Returns a validation error for a field, whose path uses the model's field names."""
        keys: list[Any] = []
        node = self._root
        line = 0
        for step in field:
            names = node.entries if node else {}
            keys.append(
                next((key for key in (step, *SPELLINGS.get(step, ())) if key in names), step)
            )
            node = node and node.child(keys[-1])
            if node:
                line = node.key_place[0]

        return FileProblem(str(self.path), self.line(line), ".".join(map(str, keys)), message)

    @cached_property
    def _root(self) -> Node | None:
        return yaml_io.compose(self.text, manifest=False)

    def typed[Model: BaseModel](
        self,
        model: type[Model],
        further: Callable[[Model], Iterable[tuple[Field, str]]] = lambda _: (),
    ) -> Model:
        """Validates the document against a model. ``further`` checks rules that the schema cannot express. Raises
        `FileProblems` with all errors."""
        entry, errors = validate(lambda: model.model_validate(self.data), further=further)
        if errors or entry is None:
            raise FileProblems([self.problem(*error) for error in errors])
        return entry


def read(path: Path) -> list[Document]:
    """Returns the mappings in a file, with each ConfigMap replaced by those embedded in it. Raises `FileProblems`."""
    return parse(path, text_files.read(path))


@garbage_collection.paused()
def parse(path: Path, text: str) -> list[Document]:
    """Like `read`, for the current or proposed text of the file."""
    _check_limits(path, text)
    problems: list[FileProblem] = []
    documents: list[Document] = []
    for offset, part in _parts(re.sub(r"\r\n?", "\n", text)):
        parse_errors: list[FileProblem] = []
        for data in values(part, path, parse_errors):
            if not isinstance(data, dict):
                continue

            document = Document(path, part, data, offset)
            may_embed = not parse_errors and not data.keys().isdisjoint({"data", "items"})
            scalars = list(_scalars(yaml_io.compose(part, manifest=False))) if may_embed else []
            documents += (
                [_embedded(document, *scalar, problems) for scalar in scalars]
                if scalars
                else [document]
            )

        problems += [
            replace(problem, line=problem.line and offset + problem.line)
            for problem in parse_errors
        ]

    if problems:
        raise FileProblems(problems)

    return [document for document in documents if document.data]


def values(text: str, path: Path | str, problems: list[FileProblem]) -> list[Any]:
    """Parses the documents in a text. ``no`` and ``1.30`` stay strings until the schema converts them."""
    return [
        data for data, _ in yaml_documents.parse(text, str(path), problems, scalars="unambiguous")
    ]


def _check_limits(path: Path, text: str) -> None:
    """The limit on aliases applies to the whole file, but its documents are parsed one by one."""
    try:
        if "*" in text:
            for _ in yaml_io.events(text):
                pass
    except yaml_io.YamlLimitExceeded as error:
        raise LimitExceeded(path, error.message, error.line) from None
    except yaml_io.InvalidYaml:
        pass  # reported with its document


def select(path: Path, keys: Collection[str], expected: str) -> Document:
    """Returns the document that has one of the keys, or else the file's only document. Raises `FileProblems`, with the
    message ``expected`` unless there is exactly one such document."""
    documents = read(path)
    suitable = [
        document for document in documents if not document.data.keys().isdisjoint(keys)
    ] or documents
    if len(suitable) != 1:
        raise FileProblems([FileProblem(str(path), 1, "", expected)])
    return suitable[0]


def _own_entries(node: Node | None) -> dict[str, Node]:
    """Returns the entries of a mapping, except those that ``<<`` merges from an earlier one."""
    if not node:
        return {}
    return {key: value for key, value in node.entries.items() if value.key_place >= node.place}


def _parts(text: str) -> Iterator[tuple[int, str]]:
    """Yields the text of each document, with the number of lines before it."""
    starts = [
        0,
        *(
            match.start()
            for match in re.finditer(r"^---(?=\s|$)", text, re.MULTILINE)
            if match.start()
        ),
    ]
    offset = 0
    for start, end in zip(starts, [*starts[1:], len(text)], strict=True):
        yield offset, text[start:end]
        offset += text.count("\n", start, end)


def _scalars(node: Node | None) -> Iterator[tuple[str, Node]]:
    """Yields the keys and values in the ``data`` of a ConfigMap, or of each ConfigMap in a list."""
    entries = _own_entries(node)
    if "items" in entries:
        for item in entries["items"].members:
            yield from _scalars(item)

    for key, value in _own_entries(entries.get("data")).items():
        if not isinstance(value.value, dict | list):
            yield key, value


def _embedded(outer: Document, key: str, scalar: Node, problems: list[FileProblem]) -> Document:
    """Returns the mapping in a ConfigMap value. Its data is empty if the value is not a mapping."""
    offset = outer.offset + scalar.line + 1
    document = Document(outer.path, scalar.raw, {}, offset, scalar)
    parse_errors: list[FileProblem] = []
    contents = values(scalar.raw, outer.path, parse_errors)
    # A ConfigMap may hold any text, so only a key that is named like a YAML file has to parse.
    if parse_errors and key.lower().endswith(yaml_io.SUFFIXES):
        problems += [replace(problem, line=document.line(problem.line)) for problem in parse_errors]
    if parse_errors or len(contents) != 1 or not isinstance(contents[0], dict):
        return document

    return replace(document, data=contents[0])
