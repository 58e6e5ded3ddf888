"""Opens compressed files and tar archives within the limits of `pytest_k8sha.core.limits`."""

from __future__ import annotations

import bz2
import gzip
import lzma
import os
import tarfile
from pathlib import Path
from typing import IO, Any, cast

from pytest_k8sha.core import limits

_COMPRESSIONS: dict[bytes, Any] = {b"\x1f\x8b": gzip.open, b"BZh": bz2.open, b"\xfd7zXZ": lzma.open}


class Archive:
    """A seekable file that may unpack to ``limit`` bytes. Its methods raise `LimitExceeded`."""

    def __init__(self, file: IO[bytes], path: Path, limit: int) -> None:
        self._file = file
        self._path = path
        self._limit = limit
        self._packed = file.seek(0, os.SEEK_END)
        self._declared = 0

    def declare(self, size: int) -> None:
        """Counts the size that the archive declares for a member. Call it before reading the member."""
        self._declared += size
        self.check(self._declared)

    def check(self, size: int) -> None:
        """Refuses an archive that unpacks to ``size`` bytes or more."""
        if size > self._limit:
            raise limits.LimitExceeded(self._path, unpacked_too_large(self._limit))
        if size > max(limits.COMPRESSION_RATIO_FROM, self._packed * limits.COMPRESSION_RATIO):
            reason = f"unpacks to more than the limit of {limits.COMPRESSION_RATIO} times its size"
            raise limits.LimitExceeded(
                self._path, f"{reason}; if you trust it, unpack it and pass the folder"
            )

    def stream(self) -> IO[bytes]:
        """The content from its start, decompressed if it is gzip, bzip2 or xz."""
        self._file.seek(0)
        magic = self._file.read(6)
        self._file.seek(0)
        for prefix, decompress in _COMPRESSIONS.items():
            if magic.startswith(prefix):
                return cast("IO[bytes]", _Checked(decompress(self._file), self))
        return self._file

    def tar(self, *, ignore_zeros: bool = False) -> tarfile.TarFile:
        """The content as a tar archive. Also raises the errors of `tarfile` and of the decompressors."""
        return tarfile.open(fileobj=self.stream(), mode="r:", ignore_zeros=ignore_zeros)


def unpacked_too_large(limit: int) -> str:
    """The reason why an archive or a folder above its limit is refused."""
    return f"unpacked it is larger than the limit of {limits.size_text(limit)}"


class _Checked:
    """Checks each position before decompressing up to it. This also covers skipped members and extended headers."""

    def __init__(self, stream: IO[bytes], archive: Archive) -> None:
        self._stream = stream
        self._archive = archive
        self.tell = stream.tell
        self.seekable = stream.seekable

    def read(self, size: int) -> bytes:
        self._archive.check(self.tell() + size)
        return self._stream.read(size)

    def seek(self, position: int) -> int:
        self._archive.check(position)
        return self._stream.seek(position)
