"""Caches compiled templates in the user's cache folder, because compiling takes much longer than rendering."""

from __future__ import annotations

import pickle
from contextlib import suppress
from hashlib import sha256
from importlib.metadata import version
from pathlib import Path

from jinja2.bccache import Bucket, FileSystemBytecodeCache


class Compiled(FileSystemBytecodeCache):
    """A best-effort cache: unreadable entries are recompiled, and write errors are ignored.

    Jinja checksums only a template's source, but the compiled form also depends on filters and options.
    """

    def __init__(self, folder: Path) -> None:
        super().__init__(str(folder))
        with suppress(OSError):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        paths = sorted(Path(__file__).parents[1].rglob("*.py"))
        modules = b"".join(path.read_bytes() for path in paths)
        self._made_by = f"{version('jinja2')} {sha256(modules).hexdigest()}"

    def get_source_checksum(self, source: str) -> str:
        return super().get_source_checksum(self._made_by + source)

    def load_bytecode(self, bucket: Bucket) -> None:
        try:
            super().load_bytecode(bucket)
        except OSError, EOFError, ValueError, pickle.UnpicklingError:
            bucket.reset()

    def dump_bytecode(self, bucket: Bucket) -> None:
        with suppress(OSError):
            super().dump_bytecode(bucket)
