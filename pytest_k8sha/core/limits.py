"""The limits on input files, and reading that enforces the size limits. docs/input-files.md lists the same values.

`core.yaml_io` enforces the limits on depth and aliases, `core.safety.archives` those on archives.
"""

from __future__ import annotations

import gc
import io
import os
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from pytest_k8sha.core.errors import FileProblem, FileProblems

MIB = 1 << 20
GIB = 1 << 30

FILE_SIZE = 128 * MIB
"""Bytes of one YAML, JSON or XML file."""
DEPTH = 100
"""Levels of mappings and lists in a document, with aliases expanded."""
ALIASED_VALUES = 500_000
"""Keys and values that the aliases of one file expand to, in total."""
ALIASED_SIZE = 64 * MIB
"""Characters that the aliases of one file expand to, in total."""
LINE_SIZE = 128 * MIB
"""Bytes of one line of a record, a journal or another JSON Lines file."""
UNREADABLE_LINES = 10_000
"""Lines of a record that cannot be parsed."""
BACKUP_SIZE = 4 * GIB
"""Bytes of an unpacked backup of manifests."""
BACKUP_JSON_SIZE = 1 * GIB
"""Bytes of one JSON file in a backup: ``k8sha backup manifests`` writes all objects of a kind into one file."""
EVIDENCE_SIZE = 1 * GIB
"""Bytes of an unpacked evidence pack."""
COMPRESSION_RATIO = 250
"""The unpacked size of an archive divided by its size on disk."""
COMPRESSION_RATIO_FROM = 128 * MIB
"""An archive that unpacks to less than this may have any compression ratio."""

NESTED_TOO_DEEPLY = f"is nested deeper than the limit of {DEPTH} levels"
OUT_OF_MEMORY = (
    "needs more memory than this process may use; split the file, or raise the memory limit"
)


class LimitExceeded(FileProblems):
    """An input is beyond a limit. ``reason`` is the message without the path and the line."""

    def __init__(self, path: Path | str, reason: str, line: int = 0) -> None:
        self.reason = reason
        super().__init__([FileProblem(str(path), line, "", reason)])


def size_text(size: int) -> str:
    """For example ``128 MiB``."""
    if size >= GIB:
        return f"{size / GIB:.4g} GiB"
    return f"{size / MIB:.4g} MiB"


def too_large(limit: int) -> str:
    """The reason why a file above a size limit is refused."""
    return f"is larger than the limit of {size_text(limit)} for one file"


def read_bytes(path: Path, limit: int | None = None) -> bytes:
    """The content of a file. Raises `OSError`, and `LimitExceeded` above ``limit``, by default `FILE_SIZE`."""
    limit = FILE_SIZE if limit is None else limit
    with path.open("rb") as file:
        if os.fstat(file.fileno()).st_size > limit:
            raise LimitExceeded(path, too_large(limit))
        return read_stream(file, path, limit)


def read_stream(file: IO[bytes], path: Path | str, limit: int) -> bytes:
    """Like `read_bytes`, for a stream of unknown size. It reads in chunks, because ``read(limit)`` reserves ``limit``
    bytes at once."""
    content = io.BytesIO()
    while chunk := file.read(MIB):
        if content.tell() + len(chunk) > limit:
            raise LimitExceeded(path, too_large(limit))
        content.write(chunk)
    return content.getvalue()


def lines(file: IO[bytes], path: Path | str) -> Iterator[bytes]:
    """The lines of a JSON Lines file, with their line ends. Raises `LimitExceeded` at one above `LINE_SIZE`."""
    for number, line in enumerate(iter(lambda: file.readline(LINE_SIZE + 1), b""), start=1):
        if len(line) > LINE_SIZE:
            raise LimitExceeded(
                path, f"the line is longer than the limit of {size_text(LINE_SIZE)}", number
            )
        yield line


def nested_too_deeply(value: object) -> bool:
    """Whether parsed JSON has more than `DEPTH` levels."""
    level = [value]
    for _ in range(DEPTH):
        # The items of lists and dictionaries, five times as fast as a loop.
        level = gc.get_referents(*level)
        if not level:
            return False
    return any(isinstance(item, dict | list) for item in level)
