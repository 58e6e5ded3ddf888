"""Edits a team's YAML files, preserving comments and unrelated lines.

ruamel.yaml reformats parts of what it writes. So a document is dumped before and after the edit, and only the
difference between those two texts is applied to the original. If the result does not parse to the intended values, the
whole dumped text is used instead.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from difflib import SequenceMatcher
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import files, limits, text_files, yaml_io
from pytest_k8sha.core.errors import FileProblems, UsageError, write_errors
from pytest_k8sha.models.impact_analysis import documents

if TYPE_CHECKING:
    from pytest_k8sha.models.impact_analysis.documents import Document


@contextmanager
def edited(document: Document) -> Iterator[Any]:
    """Yields the document as loaded by ruamel.yaml, and writes the changes to the file when the block ends.

    Raises `UsageError`, without writing, if the file changed after it was read or cannot represent the new text.
    """
    yaml = yaml_io.round_trip(document.text)
    data = yaml.load(document.text)
    before = yaml_io.dump_round_trip(yaml, data)
    yield data
    after = yaml_io.dump_round_trip(yaml, data)
    if after == before:
        return

    changed = _merged(document.text, before, after)
    if _values(changed) != _values(after):
        changed = after

    _write(document, changed)


def _merged(original: str, before: str, after: str) -> str:
    """Applies the diff between ``before`` and ``after`` to the original. Returns ``after`` if the diff does not
    apply."""
    lines, old, new = (text.splitlines(keepends=True) for text in (original, before, after))
    dumped, written = ([line.rstrip() for line in text] for text in (old, lines))
    position = {-1: -1}  # of each line of `before` in the original
    for _, start, end, first, last in SequenceMatcher(
        None, dumped, written, autojunk=False
    ).get_opcodes():
        if end - start == last - first:
            position |= zip(range(start, end), range(first, last), strict=True)

    # From the end, so that an edit does not move the lines of those that remain to be made.
    for tag, start, end, first, last in reversed(
        SequenceMatcher(None, old, new, autojunk=False).get_opcodes()
    ):
        if tag == "equal":
            continue

        # The lines that are replaced, or else the line before an insertion.
        neighbours = range(start, end) or range(start - 1, start)
        if not position.keys() >= set(neighbours):
            return after
        if first == last:
            end = max(start, _end_of_block(old, end, _indent(old[start])))
        if start < end:
            lines[position[start] : position[end - 1] + 1] = new[first:last]
        elif first < last:
            begin = _end_of_block(lines, position[start - 1] + 1, _indent(new[first]))
            lines[begin:begin] = new[first:last]
    return "".join(lines)


def _end_of_block(lines: list[str], number: int, indent: int) -> int:
    """Returns the line after a block that ends before ``number``. Trailing blank lines and less indented comments
    belong to the next block."""
    while number and (
        not (text := lines[number - 1].strip())
        or (text[0] == "#" and _indent(lines[number - 1]) < indent)
    ):
        number -= 1
    return number


def _indent(line: str) -> int:
    return len(line) - len(line.lstrip())


def _values(text: str) -> list[Any]:
    return documents.values(text, "", [])


def _write(document: Document, text: str) -> None:
    """Replaces the document's text in its file."""
    path = document.path.resolve()
    content = limits.read_bytes(path)
    source = text_files.decode(content, path)
    current = documents.parse(document.path, source)
    index = next(
        (index for index, other in enumerate(current) if other.text == document.text), None
    )
    if index is None:
        raise UsageError(
            f"{document.path} has changed since it was read, so it was not modified",
            remedy="try again",
        )

    separator = "\n" if "\n" in source else "\r"
    lines = source.split(separator)
    _replace(lines, current[index], text)
    result = separator.join(lines)
    try:
        values = [other.data for other in documents.parse(document.path, result)]
    except FileProblems:
        values = []

    # The file must parse to the new document, with all others unchanged.
    old_values = [other.data for other in current]
    if values != [*old_values[:index], *_values(text), *old_values[index + 1 :]]:
        problem = f"the change cannot be written into {document.path}, so it was not modified"
        raise UsageError(
            problem, remedy="write the text in the ConfigMap as a block, which begins with |"
        )

    with write_errors(path):
        files.write(
            path, text_files.encoded_like(result, content), mode=path.stat().st_mode & 0o777
        )


def _replace(lines: list[str], document: Document, text: str) -> None:
    """Replaces the document in the lines of its file. A quoted text becomes a block."""
    scalar = document.scalar
    start = document.offset
    old, new = (part.removesuffix("\n").split("\n") for part in (document.text, text))
    if scalar is None or scalar.style == "|":
        # The indentation that the ConfigMap adds to each line of the document.
        number = next(number for number, line in enumerate(old) if line.strip())
        margin = lines[start + number].removesuffix("\r").removesuffix(old[number])
        for _, begin, end, first, last in reversed(
            SequenceMatcher(None, old, new, autojunk=False).get_opcodes()
        ):
            if old[begin:end] != new[first:last]:
                neighbour = lines[start + begin - (begin == end)]
                lines[start + begin : start + end] = _alike(new[first:last], margin, neighbour)
        return

    end = start - 1 + scalar.end[0] - scalar.line
    key = lines[start - 1][: scalar.column]
    rest = lines[end][scalar.end[1] :]
    margin = " " * (len(key) - len(key.lstrip()) + 2)
    header = f"{key}{'|' if text.endswith(chr(10)) else '|-'}{rest}"
    lines[start - 1 : end + 1] = [header, *_alike(new, margin, header)]


def _alike(lines: list[str], margin: str, neighbour: str) -> list[str]:
    """Returns the lines indented by ``margin``, with the line ending (LF or CRLF) of ``neighbour``."""
    end = "\r" if neighbour.endswith("\r") else ""
    indented = [margin + line if line else "" for line in lines]
    return [line + end for line in indented]
