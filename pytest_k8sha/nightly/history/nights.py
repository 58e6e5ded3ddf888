"""Finds records, groups them into nights, and loads one night at a time."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError, UsageError
from pytest_k8sha.core.safety.hash_chain import Reader
from pytest_k8sha.results.fields import moment
from pytest_k8sha.results.merge import merge_files

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

SAME_NIGHT = timedelta(hours=12)
"""Records in one folder that start within this time are the clusters or shards of one night."""

_ARCHIVE = "earlier"
"""The folder into which `k8sha run` moves the record of the previous run."""


@dataclass
class NightFiles:
    """The records of one night or run."""

    name: str
    started: datetime
    paths: list[Path]
    location: str = ""
    """Where the records are stored, if ``paths`` are temporary copies."""

    def label(self, path: Path) -> str:
        """Returns the name of a record for messages: where it is stored, not where its temporary copy is."""
        if not self.location:
            return str(path)
        return f"{self.location}/{path.name}"


@dataclass
class Sources:
    """The records of a history. ``notes`` name those that are not used, with the reason."""

    nights: list[NightFiles] = field(default_factory=list)
    drills: list[Path] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    _first_lines: set[tuple[str, int]] = field(default_factory=set)

    def add_night(self, name: str, paths: Iterable[Path], location: str = "") -> None:
        """Adds the usable records of one night of a store."""
        night = NightFiles(name, datetime.max.replace(tzinfo=UTC), [], location)
        paths = list(paths)
        for path in paths:
            started = self._admit(path, night.label(path))
            if started:
                night.paths.append(path)
                night.started = min(night.started, started)

        if night.paths:
            self.nights.append(night)
        elif not paths:
            self.notes.append(f"The store has no record of the night {name}.")

    def add_path(self, path: Path) -> None:
        """Adds a record, or the ``record*.jsonl`` at any depth below a folder. Raises `UsageError` if there is none."""
        paths = [path] if path.is_file() else sorted(path.rglob("record*.jsonl"))
        if not paths:
            problem = "there is no such file or folder"
            if path.is_dir():
                problem = "the folder has no record*.jsonl"
            remedy = "name the --records of `k8sha nightly`, or a folder with the records of runs or drills"
            raise UsageError(problem, value=str(path), remedy=remedy)

        records = []
        for file in paths:
            started = self._admit(file, str(file))
            if started:
                records.append((started, file))

        # Records in one folder that started at about the same time are one night.
        latest: dict[Path, NightFiles] = {}
        for started, file in sorted(records):
            night = latest.get(file.parent)
            if night and started - night.started < SAME_NIGHT and file.parent.name != _ARCHIVE:
                night.paths.append(file)
            else:
                latest[file.parent] = NightFiles(f"{started:%Y%m%d-%H%M%S}", started, [file])
                self.nights.append(latest[file.parent])

    def _admit(self, path: Path, label: str) -> datetime | None:
        """Returns the start of a run's record, or None if the file is not to be used as a night.

        That is a duplicate of an earlier record, an unreadable file (which is noted), or a drill (which is added to
        ``drills``).
        """
        try:
            lines = Reader(path).lines
            first, second = next(lines, None), next(lines, None)
            identity = (first["hash"] if first else "", path.stat().st_size)
        except (K8shaError, OSError) as error:
            self.notes.append(f"{label} is not used: {getattr(error, 'problem', error)}.")
            return None

        if first is None or (started := moment(first["time"])) is None:
            self.notes.append(f"{label} is not used: it has no complete first line.")
            return None
        if identity in self._first_lines:
            return None

        self._first_lines.add(identity)
        if second and second["kind"].startswith("drill."):
            self.drills.append(path)
            return None
        return started

    def load(self) -> Iterator[tuple[NightFiles, ReportModel]]:
        """Yields the nights, oldest first, each without its damaged records."""
        for night in sorted(self.nights, key=lambda night: night.started):
            yield night, self._load(night)

    def _load(self, night: NightFiles) -> ReportModel:
        """Merges the records of a night. Those that are damaged are left out, with a note."""
        with suppress(K8shaError):  # the loop below names the file
            model = merge_files(night.paths)
            if model.verified:
                return model

        intact = []
        for path in night.paths:
            try:
                digest = merge_files([path]).digests[0]
                problem = "" if digest.verified else digest.problems[0]
            except K8shaError as error:
                problem = error.problem

            if problem:
                self.notes.append(f"{night.label(path)} is damaged, and is not used: {problem}.")
            else:
                intact.append(path)
        return merge_files(intact)
