"""Collects the files of a period's pack. A file that is damaged or missing is named, and stops nothing."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.audits import archive, pack_indexes, sources
from pytest_k8sha.audits.pack import oscal_files
from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.drills import report as drill_report
from pytest_k8sha.results.merge import merge

if TYPE_CHECKING:
    from pytest_k8sha.audits.period_summary import Summary
    from pytest_k8sha.core.safety.hash_chain import RecordFile
    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.drills.controls import ControlMapping
    from pytest_k8sha.results.run_view import Digest

_SHARE_OF_RECORDS = 0.9
"""How much of a pack's size limit the records may fill. The rest is for the pages and the signatures."""


class PeriodFiles:
    """The files by their names in the pack. ``omitted`` and ``damaged_attachments`` have a reason for each name."""

    def __init__(self, summary: Summary, mapping: ControlMapping) -> None:
        self.files: dict[str, bytes] = {}
        self.names: dict[Path, str] = {}
        """The name in the pack of each file that was copied."""
        self.reports: dict[str, str] = {}
        """The name of each drill's report, by the id of the run."""
        self.records: list[dict[str, object]] = []
        """The name, head and length of each intact record."""
        self.indexes: list[dict[str, object]] = []
        """The name, head and length of each index."""
        self.omitted: dict[str, str] = {}
        self.damaged_attachments: dict[str, str] = {}
        self._size = 0

        self._add_plan(summary)
        for index in summary.indexes:
            name = self._add(f"indexes/{_file_name(index.name)}.jsonl", index.content, index.store)
            self.indexes.append(pack_indexes.described(index, name))

        for run in summary.cited_runs:
            if run.intact:
                name = f"{summary.label(run)}-{run.started.date()}-{run.plan.name}"
                self._add_drill(run, f"drills/{_file_name(name)}", mapping)
        for path in [*summary.damaged, *sorted(summary.nights.damaged_reports)]:
            self._add_damaged(path)

        self._add_nights(summary)
        self._add_closing_checks(summary)
        self._add_restores(summary)

    def name_of(self, record: Digest) -> str:
        """Returns the name in the pack of a record or its copy. Empty if the pack lacks it."""
        names = (str(entry["name"]) for entry in self.records if entry["head"] == record.head)
        return next(names, "")

    def _add_plan(self, summary: Summary) -> None:
        """Adds the plan and the runbooks, and the team's files that they come from."""
        for name, page in summary.binder.documents().items():
            if isinstance(page, str) and name.endswith(".html"):
                self._add(f"plan/{name}", page.encode())

        # Only the document, because its file may also contain a Secret. As .txt, a browser shows it, and
        # `k8sha bcp` does not read an unpacked copy.
        for document in summary.binder.files.all_documents:
            name = f"plan/sources/{_file_name(document.path.name)}.txt"
            self._add_unless_secret(name, document.text.encode(), document.path)

    def _add_drill(self, run: DrillResult, folder: str, mapping: ControlMapping) -> None:
        """Adds what the pack of this one drill would have, without the PDF."""
        evidence = {}
        for record in run.records:
            name = self._add_record(record, folder)
            evidence[record.path.name] = self.files[name]

        notes = []
        for attachment in run.end.attachments:
            name = f"attachments/{attachment.path}"
            try:
                content = sources.read_attachment(run.records[-1].path.parent, attachment)
            except UsageError as error:
                self.damaged_attachments[f"{folder}/{name}"] = error.problem
                notes.append(f"{attachment.path} is not in the evidence pack: {error.problem}.")
                continue

            reason = self._add_unless_secret(f"{folder}/{name}", content)
            if reason:
                notes.append(f"{attachment.path} is not in the evidence pack: {reason}.")
            else:
                evidence[name] = content

        page = drill_report.render(run, mapping=mapping, notes=notes)
        self.reports[run.id] = self._add(f"{folder}/report.html", page.encode())
        for name, content in oscal_files(merge(run.records), run, mapping, evidence).items():
            self._add(f"{folder}/{name}", content)

    def _add_damaged(self, path: Path) -> None:
        """Adds a damaged record or report as it was found, under a name that no command reads as a record."""
        name = f"damaged/{_file_name(f'{path.parent.name}-{path.name}')}.txt"
        try:
            content = limits.read_bytes(path)
        except OSError, UsageError:
            return  # the summary says that it is missing or unreadable
        self._add_unless_secret(name, content, path)

    def _add_nights(self, summary: Summary) -> None:
        """Adds the records of the nights, and the reports with exceptions. If they do not fit, the oldest stay out."""
        with_exceptions: set[Path] = set()
        nights = summary.nights
        for exception in [*nights.exceptions.values(), *nights.unchained_exceptions.values()]:
            with_exceptions.update(exception.reports.values())
        with_exceptions = {
            path for path in with_exceptions - nights.damaged_reports if path.is_file()
        }

        too_large = set()
        for run in reversed(summary.nights.runs):
            folder = f"nightly/{run.day}"
            needs_report = run.sarif in with_exceptions and run.sarif not in self.names
            paths = [digest.path for digest in run.digests]
            if needs_report:
                paths.append(run.sarif)

            size = sum(path.stat().st_size for path in paths)
            if self._size + size > archive.MAX_BYTES * _SHARE_OF_RECORDS:
                too_large.add(run.day)
                continue

            for digest in run.digests:
                self._add_record(digest, folder)
            if needs_report:
                self._add(f"{folder}/{run.sarif.name}", limits.read_bytes(run.sarif), run.sarif)

        if too_large:
            self.omitted[f"a part of nightly/ from {min(too_large)} to {max(too_large)}"] = (
                f"a pack holds at most {limits.size_text(archive.MAX_BYTES)}; nights.html has the heads of these "
                "records, and the pack of a shorter period has the files"
            )

    def _add_closing_checks(self, summary: Summary) -> None:
        """Adds the records that closed a weakness and are neither drills nor nights."""
        for weakness in summary.weaknesses:
            for record in summary.closing_records(weakness):
                if record.path not in self.names:
                    self._add_record(record, f"checks/{weakness.ended}")

    def _add_restores(self, summary: Summary) -> None:
        """Adds the records with real restores that are not in the pack yet, the newest first."""
        for restore in reversed(summary.restores.rows):
            record = summary.restores.records[restore]
            if self.name_of(record):
                continue

            folder = f"restores/{_file_name(restore.run)}"
            if self._size + record.path.stat().st_size > archive.MAX_BYTES * _SHARE_OF_RECORDS:
                limit = limits.size_text(archive.MAX_BYTES)
                self.omitted[folder] = f"a pack holds at most {limit}; its head is {record.head}"
            else:
                self._add_record(record, folder)

    def _add_record(self, record: RecordFile | Digest, folder: str) -> str:
        content = limits.read_bytes(record.path, limits.EVIDENCE_SIZE)
        # A run that is still going on may have added lines since the record was read.
        if content.count(b"\n") > record.length:
            content = b"".join(content.splitlines(keepends=True)[: record.length])

        name = self._add(f"{folder}/{_file_name(record.path.name)}", content, record.path)
        self.records.append({"name": name, "head": record.head, "length": record.length})
        return name

    def _add_unless_secret(self, name: str, content: bytes, source: Path | None = None) -> str:
        """Adds a file that k8sha has not masked. Returns the reason if it must stay out."""
        reason = sources.reason_to_omit(content)
        if reason:
            self.omitted[name] = reason
        else:
            self._add(name, content, source)
        return reason

    def _add(self, name: str, content: bytes, source: Path | None = None) -> str:
        """Adds a file, and returns its name. That gets a number if another file has it."""
        stem, _, suffix = name.rpartition(".")
        number = 1
        while name in self.files:
            number += 1
            name = f"{stem}-{number}.{suffix}"

        self.files[name] = content
        self._size += len(content)
        if source:
            self.names.setdefault(source, name)
        return name


def _file_name(text: str) -> str:
    return re.sub(r"[^\w.-]+", "-", text)[:80]
