"""Opens the business continuity files, and detects the type of each from its content."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import text_files
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.limits import MIB
from pytest_k8sha.drills.continuity import improvements, incidents, schedule
from pytest_k8sha.models.impact_analysis import bia, documents
from pytest_k8sha.models.impact_analysis.entries import similar_key

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.improvements import Improvement, Tracking
    from pytest_k8sha.drills.continuity.incidents import Incident, Log
    from pytest_k8sha.models.impact_analysis.documents import Document


KEYS = (*bia.KEYS, *schedule.KEYS, *improvements.KEYS, *incidents.KEYS)

_FOREIGN = frozenset({"site-packages", "node_modules", "k8sha-out"})
"""Folders to skip. For example, a virtual environment contains this package's examples."""

_KEY = re.compile(
    rf"^[ \t]*[\"']?({'|'.join(KEYS)})[\"']?[ \t]*[:\uff1a]", re.MULTILINE | re.IGNORECASE
)
"""Matches a line that starts with one of `KEYS`, also with a full-width colon, in a file that does not parse."""

_TYPICAL_FIELDS = frozenset(
    {"rto", "rpo", "criticality", "drills", "timeline", "assignee", "estimated_completion"}
)
"""Fields that distinguish these files from those of other tools."""


@dataclass(frozen=True)
class Opened[Content]:
    """A document and its validated content."""

    document: Document
    content: Content


@dataclass(frozen=True)
class Files:
    """The content of a team's business continuity files."""

    impact_analyses: list[Opened[bia.Bia]] = field(default_factory=list)
    schedules: list[Opened[schedule.Schedule]] = field(default_factory=list)
    trackings: list[Opened[Tracking]] = field(default_factory=list)
    logs: list[Opened[Log]] = field(default_factory=list)

    @property
    def all_documents(self) -> list[Document]:
        lists = (self.impact_analyses, self.schedules, self.trackings, self.logs)
        return [opened.document for of_type in lists for opened in of_type]

    @property
    def drills(self) -> list[schedule.PlannedDrill]:
        return [drill for opened in self.schedules for _, drill in opened.content.drills()]

    @property
    def improvements(self) -> list[Improvement]:
        return [entry for opened in self.trackings for entry in opened.content.improvements]

    @property
    def incidents(self) -> list[Incident]:
        return [entry for opened in self.logs for entry in opened.content.incidents]

    @property
    def checks(self) -> set[str]:
        """The ids of the checks that close improvements."""
        criteria = [entry.verify_by for entry in self.improvements if entry.verify_by]
        return {each.check for each in criteria if each.check}

    @property
    def counts(self) -> dict[str, int]:
        """The number of services, drills and improvements."""
        return {
            "service": sum(len(opened.content.services) for opened in self.impact_analyses),
            "drill": len(self.drills),
            "improvement": len(self.improvements),
        }

    def add(self, document: Document) -> bool:
        """Adds a business continuity document. Returns False for any other. Raises `FileProblems` with all errors."""
        if not document.data.keys().isdisjoint(bia.KEYS):
            self.impact_analyses.append(Opened(document, bia.of(document)))
        elif not document.data.keys().isdisjoint(schedule.KEYS):
            self.schedules.append(Opened(document, schedule.of(document)))
        elif not document.data.keys().isdisjoint(improvements.KEYS):
            self.trackings.append(Opened(document, improvements.of(document)))
        elif not document.data.keys().isdisjoint(incidents.KEYS):
            self.logs.append(Opened(document, incidents.of(document)))
        else:
            return False
        return True


def load(paths: Iterable[Path], *, required: bool = True) -> Files:
    """Reads the named files, and the business continuity files in folders. Raises `FileProblems` with the errors of all
    files, and for a path without any such file if one is ``required``."""
    problems: list[FileProblem] = []
    files = Files()
    loaded: set[Path] = set()
    for path in paths:
        recognised = False
        for file in manifests.files_of([path], problems if required else []):
            if not _FOREIGN.isdisjoint(file.relative_to(path).parts):
                continue
            if file.resolve() in loaded:  # named, and in a folder that is named
                recognised = True
                continue

            known_problems = len(problems)
            if _add_file(files, file, problems, is_named=file == path):
                loaded.add(file.resolve())
            recognised |= file.resolve() in loaded or len(problems) > known_problems

        if required and not recognised and path.exists():
            message = f"has none of the keys {', '.join(KEYS)}"
            problems.append(FileProblem(str(path), 0, "", message))

    if problems:
        raise FileProblems(problems)
    return files


def _add_file(files: Files, file: Path, problems: list[FileProblem], *, is_named: bool) -> bool:
    """Adds the valid documents of a file, and returns whether it had one. Adds its errors to ``problems``."""
    try:
        contents = documents.read(file)
    except FileProblems as error:
        if is_named or _mentions_key(file):
            problems += error.problems
        return False

    has_added = False
    for document in contents:
        misspelt = _misspelt_keys(document)
        problems += misspelt
        if not misspelt and (is_named or _looks_like_continuity_file(document)):
            try:
                has_added |= files.add(document)
            except FileProblems as error:
                problems += error.problems
    return has_added


def add_found_file(files: Files, file: Path) -> None:
    """Adds the business continuity documents of a file that may belong to another tool. Raises `FileProblems`."""
    # Most files are manifests, and are not worth parsing.
    if file.is_file() and _mentions_key(file):
        for document in filter(_looks_like_continuity_file, documents.read(file)):
            files.add(document)


def _mentions_key(file: Path) -> bool:
    """Whether a file that cannot be parsed looks like a business continuity file. True for an unreadable file."""
    try:
        with file.open("rb") as stream:
            start = stream.read(MIB)
    except OSError:
        return file.exists()
    return _KEY.search(text_files.searchable(start)) is not None


def _misspelt_keys(document: Document) -> list[FileProblem]:
    """Reports misspelt top-level keys, such as ``Services``, in a document that would otherwise be skipped."""
    if not document.data.keys().isdisjoint(KEYS):
        return []
    return [
        document.problem((key,), f"is not known; did you mean {near!r}?")
        for key, value in document.data.items()
        if _has_typical_entry(value) and (near := similar_key(key, KEYS))
    ]


def _has_typical_entry(value: object) -> bool:
    if not isinstance(value, dict | list):
        return False
    entries = value.values() if isinstance(value, dict) else value
    fields = (str(field).lower() for entry in entries if isinstance(entry, dict) for field in entry)
    return not _TYPICAL_FIELDS.isdisjoint(fields)


def _looks_like_continuity_file(document: Document) -> bool:
    """Whether a document that was found in a folder is one of ours, and not another tool's with the same key.

    The ``services`` of Docker Compose are a mapping, and the ``incidents`` of other tools have no timeline.
    """
    if any(_has_typical_entry(document.data.get(key)) for key in KEYS):
        return True

    keys = [key for key in KEYS if isinstance(document.data.get(key), list)]
    if keys == list(incidents.KEYS):
        return any(
            isinstance(entry, dict) and "timeline" in entry for entry in document.data[keys[0]]
        )
    return bool(keys)
