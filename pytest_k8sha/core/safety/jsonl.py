"""Append-only JSON Lines files, in which a crash can damage only the last line."""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any


class Lines:
    """A file open for appending. A line that a crash or a full disk cut short does not corrupt the next one.

    Everything raises `OSError`. For one thread at a time.
    """

    def __init__(self, path: Path) -> None:
        self.fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
        size = os.fstat(self.fd).st_size
        self._torn = size > 0 and os.pread(self.fd, 1, size - 1) != b"\n"

    def add(self, lines: Iterable[Mapping[str, Any]], *, durable: bool = True) -> None:
        """Appends one line for each mapping. With ``durable``, they are on the disk when this
        returns.
        """
        text = "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)
        rest = ("\n" * self._torn + text).encode()
        self._torn = True
        while rest:
            rest = rest[os.write(self.fd, rest) :]

        if durable:
            os.fsync(self.fd)

        self._torn = False

    def close(self) -> None:
        """Closes the file. Idempotent."""
        if self.fd >= 0:
            os.close(self.fd)
            self.fd = -1
