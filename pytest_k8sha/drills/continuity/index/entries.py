"""The format of an index.

Each entry is one line of the hash chain that records have, in an object of its own: ``index/00000000.jsonl``,
``index/00000001.jsonl``, and so on. An object is created once and never replaced, so runs can append concurrently.
``index/head.json`` names a recent entry, and so shows the loss of the last ones. Each record names the entry of its
start, and so shows the loss of the whole index.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import date
from typing import TYPE_CHECKING, ClassVar

from pydantic import BaseModel, ConfigDict, Field, ValidationError

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.hash_chain import RecordFile

VERSION = 1
"""The format version of an index. Adding an optional field does not change it."""

FOLDER = "index"
HEAD_KEY = f"{FOLDER}/head.json"
ENTRY_FILE = re.compile(r"(\d{8})\.jsonl")
MAX_ENTRIES = 10**8
RECORD_FIELD = "index"
"""The field in which a record names the entry of its start. It is null if that entry could not be written."""

NIGHTS = "nights"
DRILLS = "drills"

_FOLDER_OF_RUN = rf"^({NIGHTS}|{DRILLS})/[^/.\x00][^/\x00]*$"
_RECORD_FILE = r"^record[^/\x00]*\.jsonl$"


def entry_key(number: int) -> str:
    """Returns the key of an entry in the store."""
    return f"{FOLDER}/{number:08}.jsonl"


def numbers_of(keys: Iterable[str]) -> list[int]:
    """Returns the numbers of the entries among the keys of a store."""
    matches = (ENTRY_FILE.fullmatch(key.removeprefix(f"{FOLDER}/")) for key in keys)
    return sorted(int(match[1]) for match in matches if match)


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True)


class Head(_Model):
    """The state of an index: the hash of its last entry, and the number of its entries."""

    head: str = Field(pattern=r"^[0-9a-f]{64}$")
    length: int = Field(ge=0, lt=MAX_ENTRIES)

    @classmethod
    def parse(cls, content: bytes | None) -> Head | None:
        """Reads ``head.json``. Returns None if it is missing or malformed."""
        try:
            return cls.model_validate_json(content or b"")
        except ValidationError:
            return None


class Entry(_Model):
    """The data of one line."""

    line_kind: ClassVar[str]


class IndexStart(Entry):
    """The first entry. ``earlier`` has the folders of the runs that the store already had."""

    line_kind = "index.start"
    version: int = VERSION
    earlier: tuple[str, ...] = ()
    salt: str = ""


class ServiceEntry(_Model):
    """A service of the BIA, with its objectives in seconds."""

    name: str
    rto: float
    rpo: float


class DatedEntry(_Model):
    """A planned drill or tabletop, an incident, the outage of one of its services, or an improvement."""

    kind: str
    name: str
    day: date
    drill_name: str | None = None
    services: tuple[str, ...] | None = None
    """With ``drill_name``, decides which runs count for a planned drill. None if the index does not say."""
    due: date | None = None
    """That of an improvement."""


class PlanSnapshot(_Model):
    """What the continuity files said when a drill started."""

    services: tuple[ServiceEntry, ...] = ()
    entries: tuple[DatedEntry, ...] = ()


class RunStart(Entry):
    """A night, a shard of a night or a drill starts. ``folder`` is relative to the store."""

    line_kind = "run.start"
    folder: str = Field(pattern=_FOLDER_OF_RUN)
    name: str
    clusters: tuple[str, ...] = ()
    shard: str = ""
    selected: tuple[str, ...] = ()
    """The suites, checks and paths of a night. Empty for all bundled checks."""
    skipped: tuple[str, ...] = ()
    held_on: date | None = None
    """For a tabletop that is recorded afterwards, the day on which it was held."""
    plan: PlanSnapshot | None = None
    lost_head: bool | None = None
    """True if ``head.json`` was gone. This run writes it again, which would hide the loss of the last entries."""


class RecordEntry(_Model):
    """A record in the folder of a run."""

    file: str = Field(pattern=_RECORD_FILE)
    head: str
    length: int


class ClusterEntry(_Model):
    """A cluster of a run. ``nodes`` is real, simulated or mixed, and empty if that is unknown."""

    name: str
    uid: str = ""
    nodes: str = ""
    is_test_cluster: bool = False
    left_out: tuple[str, ...] = ()
    """The checks of a full night that this night did not select."""


class AcceptedFinding(_Model):
    id: str
    name: str


class ExceptionEntry(_Model):
    """An exception, and the failed findings that it accepted."""

    justification: str
    findings: tuple[AcceptedFinding, ...]


class RunEnd(Entry):
    """A night or a drill has written all of its records."""

    line_kind = "run.end"
    folder: str = Field(pattern=_FOLDER_OF_RUN)
    records: tuple[RecordEntry, ...]
    clusters: tuple[ClusterEntry, ...] = ()
    verdict: str = ""
    """That of a drill."""
    exceptions: tuple[ExceptionEntry, ...] = ()
    sarif_sha256: str = ""


class Retention(Entry):
    """The store's retention deletes these folders."""

    line_kind = "retention"
    folders: tuple[str, ...]
    keep: int


ENTRIES = {entry.line_kind: entry for entry in (IndexStart, RunStart, RunEnd, Retention)}


def was_indexed(record: RecordFile) -> bool:
    """Whether the release that wrote a record also writes an index."""
    return bool(_references(record))


def start_entries(record: RecordFile) -> set[str]:
    """Returns the hashes of the entries that a record names as its start."""
    references = _references(record)
    return {str(reference.get("head")) for reference in references if isinstance(reference, dict)}


def _references(record: RecordFile) -> list[object]:
    # A drill names its entry in its first line. A night gets the line `index` after pytest has ended.
    lines = [*record.lines[:1], *record.lines[-1:]]
    return [line["data"][RECORD_FIELD] for line in lines if RECORD_FIELD in line["data"]]
