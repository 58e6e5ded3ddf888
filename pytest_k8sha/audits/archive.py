"""The files of an evidence pack, as a ``.tar.gz`` with one folder or as that folder. Reading extracts nothing."""

from __future__ import annotations

import io
import lzma
import tarfile
import zlib
from collections.abc import Iterable, Mapping
from hashlib import sha256
from pathlib import Path

from pytest_k8sha.core import clock, limits
from pytest_k8sha.core import files as _files
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.safety.archives import Archive, unpacked_too_large

SUMS = "SHA256SUMS"
SIGNATURE = "SHA256SUMS.sig"
TIMESTAMP = "SHA256SUMS.sig.tsr"
ENVELOPE = "statement.dsse.json"
PUBLIC_KEY = "public-key.pem"
MAX_BYTES = limits.EVIDENCE_SIZE
"""The maximum total size of the unpacked files."""
_COMPRESSION = 3
"""The default level of gzip takes nearly three times as long for a year of records, and saves little."""


class Damaged(UsageError):
    """The archive cannot be read, or has an entry that a pack never has."""

    exit_code = 1


def digests(files: Mapping[str, bytes]) -> dict[str, str]:
    """Returns the SHA-256 of each file, sorted by name."""
    return {name: sha256(content).hexdigest() for name, content in sorted(files.items())}


def signed_count(names: Iterable[str]) -> int:
    """Counts the files that ``SHA256SUMS`` lists: all but itself, its signature and the time stamp."""
    return len(set(names) - {SUMS, SIGNATURE, TIMESTAMP})


def safe_name(name: str) -> bool:
    """Whether a path stays inside its folder, and `sha256sum` lists it without escapes."""
    return (
        name.isprintable()
        and "\\" not in name
        and not {"", ".", ".."}.intersection(name.split("/"))
    )


def is_pack(path: Path) -> bool:
    """Whether a path looks like a pack, or its unpacked folder, rather than a record."""
    if path.is_dir():
        return any((path / name).exists() for name in (SUMS, SIGNATURE, ENVELOPE))
    return path.name.lower().endswith((".tar.gz", ".tgz", ".tar"))


def write(files: Mapping[str, bytes], path: Path) -> None:
    """Writes the archive atomically; its folder has the archive's name. Raises `EnvironmentFailure`."""
    folder = path.name.removesuffix(".tar.gz")
    if sum(map(len, files.values())) > MAX_BYTES:
        problem = f"the files of the pack exceed {limits.size_text(MAX_BYTES)}"
        raise UsageError(problem, remedy="pack the records one by one")

    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with (
            _files.replacing(path, mode=0o644) as part,
            part.open("wb") as file,
            tarfile.open(path.name, "w:gz", file, compresslevel=_COMPRESSION) as tar,
        ):
            for name, content in sorted(files.items()):
                member = tarfile.TarInfo(f"{folder}/{name}")
                member.size = len(content)
                member.mtime = int(clock.epoch())
                tar.addfile(member, io.BytesIO(content))
    except OSError as error:
        raise EnvironmentFailure(
            f"the pack cannot be written: {error.strerror}", value=str(path)
        ) from error


def read(path: Path) -> dict[str, bytes]:
    """Returns the files by their paths inside the pack's folder. Raises `UsageError`."""
    if not path.exists():
        raise UsageError("there is no such pack", value=str(path))
    try:
        return _read_folder(path) if path.is_dir() else _read_tar(path)
    except (OSError, EOFError, tarfile.TarError, zlib.error, lzma.LZMAError) as error:
        raise Damaged(
            f"the pack cannot be read ({str(error).splitlines()[0]})", value=str(path)
        ) from error


def _read_folder(folder: Path) -> dict[str, bytes]:
    paths = sorted(folder.rglob("*"))
    if sum(path.lstat().st_size for path in paths if path.is_file()) > MAX_BYTES:
        raise limits.LimitExceeded(folder, unpacked_too_large(MAX_BYTES))

    files = {}
    for path in paths:
        if path.is_symlink() or not (path.is_file() or path.is_dir()):
            raise Damaged("the pack has an entry that is not a regular file", value=str(path))
        if path.is_file():
            files[path.relative_to(folder).as_posix()] = path.read_bytes()
    return files


def _read_tar(path: Path) -> dict[str, bytes]:
    """Reads an archive into memory. Raises `Damaged` for a link, a duplicate, or a file outside its one folder."""
    files: dict[str, bytes] = {}
    folders = set()
    # ignore_zeros also reads entries after the archive's end marker, so that none can hide there.
    with (
        path.open("rb") as raw,
        (pack := Archive(raw, path, MAX_BYTES)).tar(ignore_zeros=True) as tar,
    ):
        for member in tar:
            if member.isdir():
                continue

            folder, _, name = member.name.partition("/")
            folders.add(folder)
            pack.declare(member.size)
            if not member.isfile() or not (file := tar.extractfile(member)):
                raise Damaged("the pack has an entry that is not a regular file", value=member.name)
            if not name or not safe_name(member.name) or len(folders) > 1:
                raise Damaged("the pack has a file outside its folder", value=member.name)
            if name in files:
                raise Damaged("the pack has a file twice", value=member.name)
            files[name] = file.read()
    return files
