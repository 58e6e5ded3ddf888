"""Reads the files of a backup from a folder, an archive, or a single YAML or JSON file. Rejects links, and paths that
point outside the backup."""

from __future__ import annotations

import codecs
import json
import lzma
import stat
import struct
import sys
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from io import BytesIO
from pathlib import Path, PurePosixPath
from typing import IO, TYPE_CHECKING

from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.safety.archives import Archive, unpacked_too_large
from pytest_k8sha.experiments.backups.files import below

if TYPE_CHECKING:
    Member = tuple[str, int, Callable[[], bytes]]
    """A file's name, its declared size, and a function that reads it."""

SUFFIXES = (".json", ".yaml", ".yml")
SINGLE_FILE = "backup.yaml"
"""The name that `files` gives to a backup that is one YAML or JSON file."""

_READ_ERRORS: tuple[type[Exception], ...] = (
    OSError,  # also damaged gzip and bzip2
    EOFError,
    zlib.error,
    lzma.LZMAError,
    tarfile.TarError,
    zipfile.BadZipFile,
    RuntimeError,  # a zip with a password, or with an unknown compression
    # zipfile and tarfile do not validate every name, offset and length in a header.
    ValueError,
    OverflowError,
    IndexError,
    struct.error,
)
with suppress(ImportError):  # Python can be built without it
    from compression.zstd import ZstdError

    _READ_ERRORS += (ZstdError,)


def files(path: Path) -> dict[str, bytes]:
    """Returns the YAML and JSON files of a backup by name. ``-`` means standard input. Nothing is extracted to disk.

    Raises `FileProblems` for an empty backup, for a file that is not an archive, and for every rejected member: a name
    with ``..``, an absolute name, a link or a device.
    """
    problems: list[FileProblem] = []
    contents: dict[str, bytes] = {}
    try:
        for name, size, read in _members(path, problems):
            limit = limits.BACKUP_JSON_SIZE if name.lower().endswith(".json") else limits.FILE_SIZE
            if size > limit:
                problems.append(FileProblem(str(path), 0, name, limits.too_large(limit)))
                break
            contents[name] = read()
    except limits.LimitExceeded as error:
        problems += error.problems
    except MemoryError:
        contents.clear()
        problems.append(FileProblem(str(path), 0, "", limits.OUT_OF_MEMORY))
    except _READ_ERRORS as error:
        reason = str(error) or type(error).__name__
        message = f"cannot be read as a folder, tar or zip, nor as YAML or JSON ({reason})"
        problems.append(FileProblem(str(path), 0, "", message))

    if not contents and not problems:
        message = "is an empty backup: it holds no *.yaml, *.yml or *.json file"
        problems.append(FileProblem(str(path), 0, "", message))
    if problems:
        raise FileProblems(problems)
    return contents


def _members(path: Path, problems: list[FileProblem]) -> Iterator[Member]:
    """Yields the YAML and JSON files of a backup in any of its forms. Adds the rejected members to ``problems``."""
    if path.is_dir():
        yield from _folder(path, problems)
        return

    with _open(path) as file:
        archive = Archive(file, path, limits.BACKUP_SIZE)
        if _is_text(archive.stream().read(4096)):
            text = limits.read_stream(archive.stream(), path, limits.FILE_SIZE)
            yield SINGLE_FILE, len(text), lambda: text
        elif zipfile.is_zipfile(file):
            yield from _zip(path, file, archive, problems)
        else:
            yield from _tar(path, archive, problems)


def _open(path: Path) -> IO[bytes]:
    """Opens a seekable file. Reads a pipe into memory."""
    if str(path) == "-":
        return BytesIO(limits.read_stream(sys.stdin.buffer, path, limits.BACKUP_JSON_SIZE))
    if path.is_fifo():
        return BytesIO(limits.read_bytes(path, limits.BACKUP_JSON_SIZE))
    return path.open("rb")


def _is_text(start: bytes) -> bool:
    """Whether a file begins like the output of ``kubectl get -o yaml``, and not like an archive."""
    try:
        text = codecs.getincrementaldecoder(json.detect_encoding(start))().decode(start)
    except UnicodeDecodeError:
        return False
    return bool(text.strip()) and "\0" not in text


def _folder(path: Path, problems: list[FileProblem]) -> list[Member]:
    members: list[Member] = []
    for file in below(path):
        name = file.relative_to(path).as_posix()
        if file.is_symlink():
            message = "is a symbolic link; a backup must be self-contained"
            problems.append(FileProblem(str(path), 0, name, message))
        elif file.is_file() and file.suffix.lower() in SUFFIXES:
            members.append((name, file.stat().st_size, file.read_bytes))

    if sum(size for _, size, _ in members) > limits.BACKUP_SIZE:
        raise limits.LimitExceeded(path, unpacked_too_large(limits.BACKUP_SIZE))
    return members


def _zip(
    path: Path, file: IO[bytes], archive: Archive, problems: list[FileProblem]
) -> Iterator[Member]:
    with zipfile.ZipFile(file) as content:
        members = []
        for info in content.infolist():
            linked = stat.S_ISLNK(info.external_attr >> 16)  # the upper 16 bits hold the Unix mode
            if _should_read(path, info.filename, problems, linked=linked) and not info.is_dir():
                archive.declare(info.file_size)
                members.append(info)

        for info in members:
            # Read at most one byte more than declared, so that a false size cannot cause unbounded extraction.
            yield (
                info.filename,
                info.file_size,
                partial(content.open(info).read, info.file_size + 1),
            )


def _tar(path: Path, archive: Archive, problems: list[FileProblem]) -> Iterator[Member]:
    with archive.tar() as tar:
        for member in tar:
            is_special = not (member.isfile() or member.isdir())
            if _should_read(path, member.name, problems, linked=is_special) and member.isfile():
                archive.declare(member.size)
                file = tar.extractfile(member)
                assert file is not None  # noqa: S101 - it is a file
                yield member.name.removeprefix("./"), member.size, file.read

        if tar.fileobj.tell() == tar.offset:
            # A tar ends with empty blocks. One that is truncated at a file boundary reads without an error.
            problems.append(
                FileProblem(str(path), 0, "", "is truncated: the end of the archive is missing")
            )


def _should_read(path: Path, name: str, problems: list[FileProblem], *, linked: bool) -> bool:
    """Whether a member should be read. Records a problem for a member that is not allowed in a backup."""
    parts = PurePosixPath(name.replace("\\", "/"))
    if linked:
        message = "is a link or a device; a backup must be self-contained"
        problems.append(FileProblem(str(path), 0, name, message))
    elif parts.is_absolute() or ".." in parts.parts:
        problems.append(FileProblem(str(path), 0, name, "points outside the archive"))
    else:
        return parts.suffix.lower() in SUFFIXES
    return False
