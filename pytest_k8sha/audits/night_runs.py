"""Finds the nightly runs of a store, by comparing its records with its index."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.drills.continuity.index import entries
from pytest_k8sha.nightly.night import SARIF
from pytest_k8sha.results.fields import moment

if TYPE_CHECKING:
    from pytest_k8sha.audits.night_coverage import Category
    from pytest_k8sha.drills.continuity.index.reader import Index, IndexedRun
    from pytest_k8sha.drills.continuity.period import Period
    from pytest_k8sha.results.run_view import Digest
    from pytest_k8sha.results.totals import Totals

State = Literal[
    "checked",
    "incomplete run",
    "abandoned run",
    "backdated run",
    "damaged record",
    "missing record",
    "deleted by retention",
    "only on a test cluster",
    "no record",
]


@dataclass
class NightlyRun:
    """The run of one night on one cluster. ``reason`` says why it does not count as checked."""

    cluster: str
    started: datetime
    paths: list[Path]
    state: State = "checked"
    reason: str = ""
    on_test_cluster: bool = False
    totals: Totals | None = None
    coverage: Counter[Category] = field(default_factory=Counter)
    needs: str = ""
    """What the checks that were not evaluated would need."""
    suggestions: list[tuple[str, str]] = field(default_factory=list)
    """The check and the id of each suggestion."""
    accepted: set[str] = field(default_factory=set)
    """The ids of the findings that an exception accepted."""
    has_open_checks: bool = False
    """Whether a check left a subject without a verdict."""
    filter_notice: str = ""
    digests: list[Digest] = field(default_factory=list)
    failed: frozenset[str] = frozenset()
    """The ids of its failed findings."""
    uid: str = ""
    is_simulated: bool = False
    listed: IndexedRun | None = None
    """What the index of its store says. None for a night before the index."""
    lacks_index: bool = False
    """Whether its record belongs to an index that its store does not have."""

    @property
    def end(self) -> entries.RunEnd | None:
        return self.listed.end if self.listed else None

    @property
    def left_out(self) -> int:
        """How many checks of a full night it did not select."""
        clusters = self.end.clusters if self.end else ()
        return sum(len(entry.left_out) for entry in clusters if entry.name == self.cluster)

    @property
    def day(self) -> date:
        return self.started.date()

    @property
    def sarif(self) -> Path:
        return self.paths[0].with_name(SARIF)


@dataclass
class StoredRuns:
    """The unread runs of a store, and the records that belong to none."""

    runs: list[NightlyRun] = field(default_factory=list)
    unlisted: dict[Path, bool] = field(default_factory=dict)
    """The records that the index does not list, and whether each is the copy of a listed one."""
    undated: list[Path] = field(default_factory=list)
    """The records that cannot be read, in a folder whose name has no date."""


def find_runs(store: Path, index: Index | None, period: Period) -> StoredRuns:
    """Returns the runs of all days: those that the index lists, and those before it.

    ``period`` limits only the unlisted records.
    """
    found = StoredRuns(list(_listed_runs(index)) if index else [])
    listed = {path for run in found.runs for path in run.paths}
    records = store.glob(f"{entries.NIGHTS}/*/record-*.jsonl")
    others = [path for path in records if path not in listed]

    for (folder, cluster), paths in _by_run(sorted(others)).items():
        started = _start(paths[0]) or _folder_time(folder)
        if index and folder not in index.earlier:
            if started is None or started.date() in period:
                found.unlisted |= {path: _is_copy(path, index) for path in paths}
        elif started is None:
            found.undated.append(paths[0])
        else:
            found.runs.append(NightlyRun(cluster, started, paths))
    return found


def _by_run(paths: Iterable[Path]) -> Mapping[tuple[Path, str], list[Path]]:
    """Groups records by night and cluster. A lost cluster has a second record, which says why."""
    pairs = []
    for path in paths:
        cluster = path.stem.removeprefix("record-").removesuffix(".lost")
        pairs.append(((path.parent, cluster), path))
    return grouped(pairs)


def _listed_runs(index: Index) -> Iterator[NightlyRun]:
    """Yields a run for each cluster of each night. One that needs no reading already has its state."""
    for listed in index.runs:
        if listed.is_drill:
            continue

        if listed.end:
            paths = [listed.folder / record.file for record in listed.end.records]
        else:
            expected = {listed.folder / f"record-{name}.jsonl" for name in listed.clusters}
            paths = sorted(expected.union(listed.folder.glob("record-*.jsonl")))

        for (_, cluster), own in _by_run(paths).items():
            run = NightlyRun(cluster, listed.started, own, listed=listed)
            if listed.end is None:
                run.state = "abandoned run"
                run.reason = "it started, and the index does not have its end"
            elif listed.listed_after:
                run.state = "backdated run"
                run.reason = f"the index lists it after a run of {listed.listed_after.date()}"
            elif listed.folder in index.deleted and not all(path.exists() for path in own):
                run.state = "deleted by retention"
                run.reason = "the store keeps too few nights for this period"
            yield run


def _is_copy(path: Path, index: Index) -> bool:
    """Whether the index lists a record with the same head."""
    with suppress(UsageError):
        head = hash_chain.read(path).head
        ends = (run.end for run in index.runs if run.end)
        return any(record.head == head for end in ends for record in end.records)
    return False


def _start(path: Path) -> datetime | None:
    """Returns when a record began. None if it cannot be read."""
    with suppress(UsageError):
        reader = hash_chain.Reader(path)
        for number, line in enumerate(islice(reader.lines, 3)):
            # The time of a damaged line could move the night out of the period.
            if len(reader.problems) <= number:
                return moment(line["time"])
    return None


def _folder_time(folder: Path) -> datetime | None:
    """Returns the time in the default name of a night's folder. None for another name."""
    with suppress(ValueError):
        day, time, *_ = folder.name.split("-")
        return datetime.strptime(f"{day}-{time}", "%Y%m%d-%H%M%S").replace(tzinfo=UTC)
    return None
