"""Reads the text of users' files, and writes an edited text in the encoding of its file.

The linter, the editors and the hints of syntax errors work on the text, so decoding cannot be left to the YAML parser.
"""

from __future__ import annotations

import codecs
from json import detect_encoding
from pathlib import Path

from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import FileProblem, FileProblems


def read(path: Path) -> str:
    """Returns the text of a file, whatever the locale is. Raises `FileProblems`."""
    try:
        content = limits.read_bytes(path)
    except OSError as error:
        problem = FileProblem(str(path), 0, "", f"cannot be read: {error.strerror or error}")
        raise FileProblems([problem]) from error
    return decode(content, path)


def decode(content: bytes, path: Path | str) -> str:
    """Decodes UTF-8, or UTF-16 as PowerShell writes it: JSON and YAML have the same rule. Raises `FileProblems`."""
    try:
        return content.decode(detect_encoding(content))
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        message = f"cannot be read: it is not valid {error.encoding.upper()}; save it as UTF-8"
        raise FileProblems([FileProblem(str(path), line, "", message)]) from None


def searchable(content: bytes) -> str:
    """Like `decode`, for a search in any file or in its start. A byte that is no text becomes an escape sequence."""
    return content.decode(detect_encoding(content), "backslashreplace")


def encoded_like(text: str, original: bytes) -> bytes:
    """Returns the text in the encoding of a file's ``original`` content, with the same byte order mark or none."""
    # The codec utf-16 would write the byte order of this machine.
    if original.startswith(codecs.BOM_UTF16_BE):
        return codecs.BOM_UTF16_BE + text.encode("utf-16-be")
    return text.encode(detect_encoding(original))
