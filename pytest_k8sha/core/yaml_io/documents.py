"""Parses YAML into plain values, and reports each error with its path, line and field."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pytest_k8sha.core import limits, text_files
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.yaml_io.parser import InvalidYaml, parse_with
from pytest_k8sha.core.yaml_io.values import Builder, Lines, Scalars

Field = tuple[Any, ...]
"""The path to a value, as keys and indexes."""
FieldError = tuple[Field, str]
"""A field and the message of its validation error."""


@dataclass(frozen=True)
class Document:
    """A parsed document, with the list that collects the errors of its file."""

    path: Path | str
    data: Any
    lines: Mapping[int, Mapping[Any, int]]
    problems: list[FileProblem]
    default_line: int = 0
    """The line to report for a missing top-level key."""

    def report(self, field: Field, message: str) -> None:
        """Adds an error with the line of its field."""
        line = line_of(self.lines, self.data, field) or self.default_line
        self.problems.append(FileProblem(str(self.path), line, ".".join(map(str, field)), message))

    def report_all(self, errors: Iterable[FieldError], parent: Field = ()) -> None:
        """Adds errors whose fields are relative to ``parent``."""
        for field, message in errors:
            self.report((*parent, *field), message)

    def result[T](self, value: T | None) -> T:
        """Returns the validated value. Raises `FileProblems` if any error was reported."""
        if self.problems or value is None:
            raise FileProblems(self.problems)
        return value


def single_mapping(
    documents: list[tuple[Any, Lines]], path: Path | str, problems: list[FileProblem], expected: str
) -> Document:
    """Returns the only document of a file. If there is not exactly one, or it is not a mapping, raises `FileProblems`
    with the syntax errors in ``problems``, or else with the message ``expected``."""
    if len(documents) > 1:
        second, lines = documents[1]
        line = min((lines.get(id(second)) or {}).values(), default=1)
        message = f"a second document follows `---`, but {expected}; merge the documents"
        raise FileProblems([*problems, FileProblem(str(path), line, "", message)])

    if not documents or not isinstance(documents[0][0], dict):
        raise FileProblems(problems or [FileProblem(str(path), 1, "", expected)])
    return Document(path, *documents[0], problems)


def parse(
    text: str,
    path: str,
    problems: list[FileProblem],
    *,
    scalars: Scalars = "kubernetes",
    duplicate_keys: bool = False,
) -> list[tuple[Any, Lines]]:
    """The documents of a YAML text, each with the lines of its keys by ``id`` of the mapping. An empty document is left
    out, unless there is no other. Adds to ``problems``, also for a duplicate key unless
    ``duplicate_keys`` allows it; then the last value counts."""
    builder = Builder(scalars)
    errors = []
    try:
        if len(text) > limits.FILE_SIZE:
            errors.append(FileProblem(path, 0, "", limits.too_large(limits.FILE_SIZE)))
        else:
            parse_with(builder.build, text)
    except InvalidYaml as error:
        errors.append(FileProblem(path, error.line, "", error.message))
        if builder.documents and isinstance(builder.documents[-1], str):
            builder.documents.pop()  # the start of the document that has the error
    except MemoryError:
        builder = Builder()
        errors.append(FileProblem(path, 0, "", limits.OUT_OF_MEMORY))

    if not duplicate_keys:
        for key, line, first in builder.duplicates:
            message = f"this key is given twice (first on line {first})"
            problems.append(FileProblem(path, line, str(key), message))
    problems += errors

    documents = [document for document in builder.documents if document is not None]
    if not documents:
        documents = builder.documents[:1]
    return [(document, builder.lines) for document in documents]


def parse_file(
    path: Path, problems: list[FileProblem], *, scalars: Scalars = "kubernetes"
) -> list[tuple[Any, Lines]]:
    """As `parse`, for a file; one that cannot be read is a problem."""
    try:
        return parse(text_files.read(path), str(path), problems, scalars=scalars)
    except FileProblems as error:
        problems += error.problems
        return []


def line_of(lines: Mapping[int, Mapping[Any, int]], document: Any, field: Iterable[Any]) -> int:
    """The line of a field, given as its path of keys and indexes; that of the nearest parent where it is absent."""
    line = 0
    node = document
    for step in field:
        line = (lines.get(id(node)) or {}).get(step, line)
        try:
            node = node[step]
        except KeyError, IndexError, TypeError:
            break
        if isinstance(step, int) and isinstance(node, dict):  # the first line of a list's item
            line = min((lines.get(id(node)) or {}).values(), default=line)
    return line
