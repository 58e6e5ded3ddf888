"""Compares the records of drills with the indexes of their stores."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.safety.hash_chain import Problem, RecordFile
from pytest_k8sha.drills.continuity.index import entries

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.drills.continuity.index.reader import Index, IndexedRun

REPLACED = Problem(0, "anchor", "it is not the record that the index lists")
BACKDATED = Problem(0, "anchor", "its time is before that of an earlier entry of the index")
GONE = "the index lists it, but it is gone"


@dataclass
class DrillIndex:
    """What the indexes say about the records of drills, by their paths."""

    indexes: Sequence[Index] = ()
    missing: dict[Path, IndexedRun] = field(default_factory=dict)
    abandoned: list[IndexedRun] = field(default_factory=list)
    listed: dict[Path, IndexedRun] = field(default_factory=dict)
    unlisted: set[Path] = field(default_factory=set)
    """The index that should have their digests does not."""
    duplicated: list[RecordFile] = field(default_factory=list)
    """Second copies among the drills of a store."""
    without_index: set[Path] = field(default_factory=set)
    """They name an index that was not found."""


def compare(
    records: Sequence[RecordFile], indexes: Sequence[Index]
) -> tuple[list[RecordFile], DrillIndex]:
    """Returns the records without the copies of listed ones, and how they differ from the indexes.

    A record that was replaced or backdated gets a problem, so it is no longer intact.
    """
    found = DrillIndex(indexes)
    by_path = {record.path.resolve(): record for record in records}
    for index in indexes:
        for run in index.runs:
            if run.is_drill:
                _compare_run(run, by_path, found)

    listed_lines: set[str] = set()
    for record in records:
        if record.path in found.listed and record.intact:
            listed_lines.update(line["hash"] for line in record.lines)

    kept = []
    for record in records:
        if record.path in found.listed or not _has_drill(record):
            kept.append(record)
            continue

        own_index = _index_of(record, indexes)
        if not (record.intact and record.head in listed_lines):
            kept.append(record)
            _classify(record, own_index, found)
        elif own_index:
            # Elsewhere, such as in the trials of a store or in an unpacked pack, a copy is expected.
            found.duplicated.append(record)
    return kept, found


def _compare_run(run: IndexedRun, by_path: dict[Path, RecordFile], found: DrillIndex) -> None:
    if run.end is None:
        found.abandoned.append(run)
        return

    for entry in run.end.records:
        path = run.folder / entry.file
        record = by_path.get(path.resolve())
        if record is None or not _has_drill(record):
            found.missing[path] = run
            continue

        found.listed[record.path] = run
        if record.intact and (record.head, record.length) != (entry.head, entry.length):
            record.problems.append(REPLACED)
        elif record.intact and run.listed_after:
            record.problems.append(BACKDATED)


def _has_drill(record: RecordFile) -> bool:
    return any(line["kind"].startswith("drill.") for line in record.lines)


def _index_of(record: RecordFile, indexes: Sequence[Index]) -> Index | None:
    """Returns the index of the store among whose drills a record is."""
    path = record.path.resolve()
    for index in indexes:
        if path.is_relative_to((index.store / entries.DRILLS).resolve()):
            return index
    return None


def _classify(record: RecordFile, index: Index | None, found: DrillIndex) -> None:
    """Notes why no index has the digest of a record. One of an earlier release needs no index."""
    starts = entries.start_entries(record)
    names_known_index = any(starts & other.hashes for other in found.indexes)

    is_new_in_store = False
    if index:
        earlier = {folder.resolve() for folder in index.earlier}
        is_new_in_store = record.path.resolve().parent not in earlier

    if names_known_index or is_new_in_store:
        found.unlisted.add(record.path)
    elif entries.was_indexed(record):
        found.without_index.add(record.path)
