"""Saves and loads snapshots. A file is JSON Lines: a header, then the objects, sorted by resource."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, BinaryIO, NoReturn

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.clusters.kube.listing.compressed_list import LARGE_BYTES, CompressedList
from pytest_k8sha.clusters.kube.listing.list_cache import Compactor
from pytest_k8sha.clusters.kube.resources import PAGE
from pytest_k8sha.clusters.providers.twin import definitions, object_validation, policies
from pytest_k8sha.clusters.providers.twin.redaction import redact, redact_all
from pytest_k8sha.clusters.providers.twin.resources import MAX_OBJECT_BYTES, REQUIRED, is_built_in
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.clusters.usage import stored
from pytest_k8sha.clusters.usage.model import NOT_RECORDED, Peaks, Usage
from pytest_k8sha.core import files
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.runtime import garbage_collection
from pytest_k8sha.core.text import one_line

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

FORMAT = "k8sha-snapshot"
FORMAT_VERSION = 1
MAX_FILE_BYTES = 2**30
MAX_OBJECTS = 1_000_000
_MAX_TEXT = 4096

_Text = Annotated[str, Field(pattern=r"^[^\x00-\x1f\x7f-\x9f]+$", max_length=_MAX_TEXT)]
_Resource = Annotated[str, Field(pattern=r"^[a-z0-9-]+(\.[a-z0-9-]+)*$", max_length=320)]


class _Header(BaseModel):
    model_config = ConfigDict(strict=True)

    source: _Text
    version: str = Field(pattern=r"^v?1\.\d{1,3}\.\d[\w.+-]{0,100}$")
    taken: str = Field(pattern=r"^\d{4}-\d\d-\d\dT[\d:.Z+-]{9,30}$")
    resources: dict[_Resource, Annotated[int, Field(ge=0)]]
    unread: dict[_Text, _Text]
    notes: list[_Text]
    dependencies: Any = None
    usage: stored.StoredUsage | None = None


def save(snapshot: ClusterSnapshot, path: Path) -> None:
    """Writes a snapshot. Replaces the file in one step, with mode 0600.

    Raises `OSError`, and `EnvironmentFailure` if `load` would reject the file, for example for its size.
    """
    header = _header_of(snapshot)
    with files.replacing(path) as part:
        with part.open("w", encoding="ascii") as file:
            file.write(_line(header))
            for resource in sorted(snapshot.objects):
                file.writelines(_line(obj) for obj in snapshot.objects[resource])

        try:
            with _open(part) as parser:
                parser.validate()
        except UsageError as error:
            raise EnvironmentFailure(
                f"the snapshot was not saved, since it could not be opened again ({error.problem})",
                remedy="use --cluster NAME=twin:CONTEXT, which needs no file",
            ) from error


def _header_of(snapshot: ClusterSnapshot) -> dict[str, Any]:
    header = {
        "format": FORMAT,
        "formatVersion": FORMAT_VERSION,
        "source": snapshot.source,
        "version": snapshot.version,
        "taken": snapshot.taken,
        "unread": {resource: _text(reason) for resource, reason in snapshot.unread.items()},
        "notes": [_text(note) for note in snapshot.notes],
        "resources": {resource: len(objects) for resource, objects in snapshot.objects.items()},
    }
    if snapshot.dependencies:
        header["dependencies"] = snapshot.dependencies.as_dict()
    if snapshot.usage != NOT_RECORDED:
        room = MAX_OBJECT_BYTES - len(_line(header)) - _MAX_TEXT
        header["usage"] = _usage_within(snapshot.usage, room)
    return header


def _usage_within(usage: Usage, room: int) -> dict[str, Any]:
    """Returns as much of the usage as fits into ``room`` bytes, since the header is one line."""
    reason = "the figures are too many for a snapshot file"
    for candidate in (usage, replace(usage, peaks=Peaks(unavailable=reason))):
        fields = stored.as_dict(candidate)
        if len(_line(fields)) <= room:
            return fields
    return stored.as_dict(Usage.missing(reason))


def _text(text: str) -> str:
    """Returns a text in the form that `_Header` accepts."""
    return one_line(text)[:_MAX_TEXT]


def _line(value: object) -> str:
    return json.dumps(value, separators=(",", ":")) + "\n"


def check_header(path: Path) -> str:
    """Returns the name of the source. Raises `UsageError` unless the file begins as a snapshot does."""
    with _open(path) as parser:
        return parser.header().source


def load(path: Path) -> ClusterSnapshot:
    """Reads a snapshot. The file is not trusted, so its objects are validated and redacted again.

    Raises `UsageError`.
    """
    with _open(path) as parser, garbage_collection.paused():
        header = parser.header()
        objects = {}
        for resource, count in sorted(header.resources.items()):
            objects[resource] = parser.objects(resource, count)
        parser.end()

    snapshot = ClusterSnapshot(
        header.source, header.version, header.taken, objects, header.unread, header.notes
    )
    if header.dependencies is not None:
        snapshot.dependencies = DependencyMap.from_dict(header.dependencies)
    if header.usage is not None:
        snapshot.usage = header.usage.usage()

    definitions.remove_conversion(snapshot)
    policies.relax(snapshot)
    return snapshot


class _Parser:
    """Reads and validates a snapshot file line by line. Its methods raise `ValueError`."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self.line = 0

    def header(self) -> _Header:
        data = self._next()
        if not isinstance(data, dict) or data.get("format") != FORMAT:
            raise ValueError("the header is missing")

        version = data.get("formatVersion")
        if version != FORMAT_VERSION:
            raise ValueError(
                f"its format version is {version!r:.20}, and this release reads version {FORMAT_VERSION}"
            )

        header = _Header.model_validate(data)
        missing = [
            name for name in REQUIRED if name not in header.resources or name in header.unread
        ]
        if missing:
            raise ValueError(f"it has no {missing[0]}")
        if sum(header.resources.values()) > MAX_OBJECTS:
            raise ValueError(f"it has more than {MAX_OBJECTS:,} objects")
        return header

    def objects(self, resource: str, count: int) -> Sequence[Object]:
        objects: list[Object] = []
        names: set[tuple[str, str]] = set()
        start = self._file.tell()
        while len(objects) < count:
            if self._file.tell() - start > LARGE_BYTES and not is_built_in(resource):
                rest = (self._object(resource, names) for _ in range(count - len(objects)))
                return CompressedList(chain(objects, map(redact, rest)))

            page = [self._object(resource, names) for _ in range(min(PAGE, count - len(objects)))]
            Compactor()(page)
            objects += redact_all(page)
        return objects

    def validate(self) -> None:
        """Reads the whole file, and keeps no object."""
        for resource, count in sorted(self.header().resources.items()):
            names: set[tuple[str, str]] = set()
            for _ in range(count):
                self._object(resource, names)

    def end(self) -> None:
        if self._file.read(MAX_OBJECT_BYTES).strip():
            raise ValueError("more objects follow than the header lists")

    def _object(self, resource: str, names: set[tuple[str, str]]) -> Object:
        """Reads the next object. ``names`` collects the namespaces and names so far, to detect
        duplicates.
        """
        obj: Object = self._next()
        object_validation.validate(resource, obj)
        name = (obj["metadata"].get("namespace") or "", obj["metadata"]["name"])
        if name in names:
            raise ValueError(f"two {resource} are named {name[1]!r:.100}")

        names.add(name)
        return obj

    def _next(self) -> Any:
        self.line += 1
        text = self._file.readline(MAX_OBJECT_BYTES + 1)
        if not text:
            raise ValueError("the file is truncated")
        if len(text) > MAX_OBJECT_BYTES:
            raise ValueError(f"the line is longer than {MAX_OBJECT_BYTES // 2**20} MiB")

        return json.loads(text.decode("utf-8-sig"), parse_constant=_reject_constant)


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not valid JSON")


@contextmanager
def _open(path: Path) -> Iterator[_Parser]:
    """Yields a parser of the file. Turns the errors of the block into a `UsageError` with the line."""
    remedy = "write one with `k8sha snapshot --cluster NAME=context:CONTEXT FILE`"
    try:
        if path.stat().st_size > MAX_FILE_BYTES or not path.is_file():
            raise UsageError(
                "a snapshot must be a regular file of at most 1 GiB", value=str(path), remedy=remedy
            )

        with path.open("rb") as file:
            parser = _Parser(file)
            try:
                yield parser
            except (ValueError, RecursionError) as error:
                problem = f"{path}:{parser.line}: not a valid snapshot: {_cause(error)}"
                raise UsageError(problem, remedy=remedy) from None
    except OSError as error:
        raise UsageError(
            f"the snapshot cannot be read ({error.strerror})", value=str(path), remedy=remedy
        ) from error


def _cause(error: Exception) -> str:
    """Describes a parse error. Never quotes a value: the file may be a kubeconfig that was given by mistake."""
    if isinstance(error, ValidationError):
        first = error.errors()[0]
        message = "a mapping is expected" if first["type"] == "model_type" else first["msg"]
        return f"{'.'.join(map(str, first['loc'])) or 'object'!r:.200}: {message}"
    if isinstance(error, (json.JSONDecodeError, UnicodeError)):
        return "the line is not JSON in UTF-8"
    if not isinstance(error, RecursionError):
        return str(error)

    return "an object is nested too deeply"
