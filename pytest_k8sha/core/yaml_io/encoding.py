"""Reads text files in UTF-8 or UTF-16, and encodes edited text in the same way as the original file."""

from __future__ import annotations

import codecs
from pathlib import Path

from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import FileProblem, FileProblems


def read(path: Path) -> str:
    """Like `text_of`, but raises only `FileProblems`."""
    try:
        return text_of(path)
    except OSError as error:
        raise FileProblems([FileProblem(str(path), 0, "", f"cannot be read ({error})")]) from error
    except UnicodeDecodeError as error:
        raise FileProblems([undecodable(str(path), error)]) from None


def undecodable(path: str, error: UnicodeDecodeError) -> FileProblem:
    """The problem of a file in another encoding, such as Windows-1252 or GBK."""
    line = error.object.count(b"\n", 0, error.start) + 1
    return FileProblem(
        path,
        line,
        "",
        f"cannot be read: it is not valid {error.encoding.upper()}; save it as UTF-8",
    )


def text_of(path: Path) -> str:
    """The text of a file, whatever the locale is: in UTF-8, or in UTF-16 as PowerShell's redirection writes it.

    Raises `OSError`, ``UnicodeDecodeError``, and `LimitExceeded` for a file that is too large."""
    return decoded(limits.read_bytes(path))


def decoded(content: bytes) -> str:
    """Like `text_of`, for bytes that were already read."""
    return content.decode(encoding_of(content))


def encoding_of(content: bytes) -> str:
    """Detects the encoding from the byte order mark, which is optional for UTF-8."""
    if content[:2] in {b"\xff\xfe", b"\xfe\xff"}:
        return "utf-16"
    return "utf-8-sig"


def encoded_like(text: str, original: bytes) -> bytes:
    """The text in the encoding of a file's ``original`` content, with the same byte order mark or none."""
    marks = {
        codecs.BOM_UTF8: "utf-8",
        codecs.BOM_UTF16_LE: "utf-16-le",
        codecs.BOM_UTF16_BE: "utf-16-be",
    }
    mark = next((mark for mark in marks if original.startswith(mark)), b"")
    return mark + text.encode(marks.get(mark, "utf-8"))
