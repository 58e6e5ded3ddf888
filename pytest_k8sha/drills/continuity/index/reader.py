"""Finds the indexes below folders, verifies their hash chains, and lists their runs."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

from pytest_k8sha.core import clock, limits
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.safety import chain_order, hash_chain, record_line
from pytest_k8sha.drills.continuity.index import entries
from pytest_k8sha.drills.continuity.index.entries import Head

CLOCK_SKEW = timedelta(hours=1)
"""How far the clocks of the machines that write to a store may differ."""


@dataclass
class IndexedRun:
    """A night or a drill, with the start of each of its shards and attempts. ``starts`` is empty if they were lost."""

    folder: Path
    started: datetime
    starts: list[entries.RunStart] = field(default_factory=list)
    end: entries.RunEnd | None = None
    listed_after: datetime | None = None
    """For a run whose clock was set back, the time of an earlier entry, before which it cannot have started."""

    @property
    def is_drill(self) -> bool:
        return self.folder.parent.name == entries.DRILLS

    @property
    def name(self) -> str:
        return self.starts[0].name if self.starts else self.folder.name

    @property
    def day(self) -> date:
        """The day for which it counts."""
        held_on = self.starts[0].held_on if self.starts else None
        return held_on or self.started.date()

    @property
    def clusters(self) -> list[str]:
        if self.end:
            return [cluster.name for cluster in self.end.clusters]
        return sorted({name for start in self.starts for name in start.clusters})

    @property
    def was_restarted(self) -> bool:
        """Whether it, or one of its shards, started again before it had ended."""
        shards = [start.shard for start in self.starts]
        return len(set(shards)) < len(shards)


@dataclass
class Index:
    """The index of the store in the folder ``store``. Only its undamaged entries are used."""

    store: Path
    lines: list[bytes] = field(default_factory=list)
    """Each entry as it was found."""
    hashes: set[str] = field(default_factory=set)
    head: Head = field(default_factory=lambda: Head(head=hash_chain.GENESIS, length=0))
    problems: list[str] = field(default_factory=list)
    since: date | None = None
    """The day of its first entry."""
    earlier: set[Path] = field(default_factory=set)
    """The folders of the runs that the store had before."""
    runs: list[IndexedRun] = field(default_factory=list)
    deleted: set[Path] = field(default_factory=set)
    """The folders that retention deleted."""
    copy_of: Path | None = None
    """Another store whose index has the same entries."""
    latest_time: datetime | None = None
    """The latest time of its entries, except for those in the future."""

    @property
    def name(self) -> str:
        return self.store.resolve().name

    @property
    def subject(self) -> str:
        """What it lists, such as ``nights``. Unlike the name of its folder, that is part of the chain."""
        kinds = {run.folder.parent.name for run in self.runs}
        return " and ".join(sorted(kinds)) or "no run"

    @property
    def content(self) -> bytes:
        """All entries as one file."""
        return b"".join(line + b"\n" for line in self.lines)

    def head_of(self, record: Path) -> str:
        """Returns the head that it last listed for a record. Empty if it lists none."""
        folder = record.resolve().parent
        for run in reversed(self.runs):
            if run.end and run.folder.name == folder.name and run.folder.resolve() == folder:
                heads = {entry.file: entry.head for entry in run.end.records}
                return heads.get(record.name, "")
        return ""


def find(folders: Iterable[Path]) -> list[Index]:
    """Reads the indexes at any depth below folders, the longest first. Raises `UsageError` for a newer format."""
    stores: dict[Path, Path] = {}
    for folder in folders:
        candidates = sorted(folder.rglob(entries.FOLDER))
        if folder.name in {entries.DRILLS, entries.NIGHTS}:
            candidates.append(folder.with_name(entries.FOLDER))

        for path in filter(_is_index, candidates):
            stores.setdefault(path.resolve(), path.parent)

    indexes = sorted(
        map(read, stores.values()), key=lambda index: (-index.head.length, index.head.head)
    )
    for position, index in enumerate(indexes):
        originals = (other for other in indexes[:position] if other.hashes & index.hashes)
        index.copy_of = next((other.store for other in originals), None)
    return indexes


def of_run(folder: Path) -> Index | None:
    """Reads the index of the store that has the folder of a night or drill. None if there is none."""
    parent = folder.resolve().parent
    is_in_store = parent.name in {entries.DRILLS, entries.NIGHTS}
    if is_in_store and _is_index(parent.with_name(entries.FOLDER)):
        return read(parent.parent)
    return None


def _is_index(folder: Path) -> bool:
    return folder.is_dir() and bool(_entry_files(folder))


def _entry_files(folder: Path) -> list[Path]:
    paths = (path for path in folder.glob("*.jsonl") if entries.ENTRY_FILE.fullmatch(path.name))
    return sorted(paths, key=lambda path: path.name)


def read(store: Path) -> Index:
    """Reads the index of a store. Its damage is listed, not raised. Raises `UsageError` for a newer format."""
    # First, so that a run that appends meanwhile cannot make the index look shortened.
    noted = Head.parse(_content(store / entries.HEAD_KEY))

    paths = _entry_files(store / entries.FOLDER)
    index = Index(store, [_content(path).removesuffix(b"\n") for path in paths])
    lines, problems = verified_lines(index.lines)
    index.problems = [f"{paths[number - 1].name}: {message}" for number, message in problems]
    index.hashes = {line["hash"] for line in lines}
    if lines:
        index.head = Head(head=lines[-1]["hash"], length=lines[-1]["seq"] + 1)

    if noted and noted.head not in index.hashes:
        if noted.length > index.head.length:
            problem = f"it had {noted.length:,} entries, and now ends after {index.head.length:,}"
        else:
            problem = f"entry {noted.length:,} is not the one that head.json names"
        index.problems.append(problem)

    latest: dict[str, IndexedRun] = {}
    for line in lines:
        try:
            _add(index, line, latest)
        except ValueError:
            name = Path(entries.entry_key(line["seq"])).name
            index.problems.append(f"{name}: its fields are malformed")

    # The start of a run writes that file, so only the first run can have been killed before it exists.
    if not noted and any(run.end for run in index.runs):
        index.problems.append("head.json is missing or damaged, so its last entries may be gone")
    return index


def _content(path: Path) -> bytes:
    """Returns the content of a file. That of an unreadable one is empty, which is no valid entry."""
    with suppress(OSError, UsageError):
        return limits.read_bytes(path)
    return b""


def verified_lines(
    raw_lines: Sequence[bytes],
) -> tuple[list[hash_chain.Line], list[tuple[int, str]]]:
    """Returns the undamaged lines in the order of the chain, and the problems with their line numbers."""
    lines = {}
    links = []
    problems = []
    for number, raw in enumerate(raw_lines, start=1):
        line = record_line.parse(raw)
        damage = record_line.damage(raw, line) if line else "it cannot be read"
        if line is None or damage or not 0 <= line["seq"] < entries.MAX_ENTRIES - 1:
            problems.append((number, damage or "its number is invalid"))
            continue

        lines[line["hash"]] = line
        links.append(chain_order.Link(number, line["seq"], line["prev"], line["hash"]))

    problems += chain_order.problems(links, [number for number, _ in problems])
    return sorted(lines.values(), key=lambda line: line["seq"]), sorted(problems)


def _add(index: Index, line: hash_chain.Line, latest: dict[str, IndexedRun]) -> None:
    """Applies an entry. ``latest`` has the last run of each folder. Raises `ValueError` if it is malformed."""
    version = line["data"].get("version")
    if line["kind"] not in entries.ENTRIES or (
        isinstance(version, int) and version > entries.VERSION
    ):
        raise UsageError(
            "a newer release of pytest-k8sha wrote this index",
            value=str(index.store / entries.FOLDER),
            remedy="upgrade pytest-k8sha",
        )

    entry = entries.ENTRIES[line["kind"]].model_validate(line["data"])
    time = datetime.fromisoformat(line["time"]).astimezone(UTC)
    index.since = index.since or time.date()

    # An entry from the future has a wrong clock itself, and must not discredit the runs after it.
    if time <= clock.wall() + CLOCK_SKEW:
        index.latest_time = max(time, index.latest_time or time)

    match entry:
        case entries.IndexStart() if line["seq"] == 0:
            index.earlier = {index.store / folder for folder in entry.earlier}
        case entries.Retention():
            index.deleted |= {index.store / folder for folder in entry.folders}
        case entries.RunStart():
            run = latest.get(entry.folder)
            if run is None or run.end:
                run = latest[entry.folder] = IndexedRun(index.store / entry.folder, time)
                index.runs.append(run)
            run.starts.append(entry)
            if index.latest_time and time < index.latest_time - CLOCK_SKEW:
                run.listed_after = index.latest_time
            if entry.lost_head:
                index.problems.append(
                    f"head.json was missing or damaged on {time.date()}, so the entries before that run may be gone"
                )
        case entries.RunEnd():
            if entry.folder not in latest:
                latest[entry.folder] = IndexedRun(index.store / entry.folder, time)
                index.runs.append(latest[entry.folder])
            # Anyone who can write can append, so a later end must not replace the digests.
            run = latest[entry.folder]
            run.end = run.end or entry
        case _:
            pass
