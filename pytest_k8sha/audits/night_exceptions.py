"""The exceptions that the nights applied. The exceptions file has changed since.

The index has them. For a night before the index, only its SARIF report does, which has no hash chain.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.drills.continuity.index.entries import AcceptedFinding, ExceptionEntry

if TYPE_CHECKING:
    from datetime import date


@dataclass
class AppliedException:
    """An exception as the nights state it. ``reports`` has the path of a SARIF report for each day."""

    justification: str
    findings: set[str] = field(default_factory=set)
    reports: dict[date, Path] = field(default_factory=dict)
    unfixed: set[str] = field(default_factory=set)
    """Its findings that failed on a later night, without any exception."""
    unfixed_on: set[date] = field(default_factory=set)


class ExceptionLog:
    """Follows the exceptions through nights, which must be added oldest first."""

    def __init__(self) -> None:
        self.applied: dict[str, AppliedException] = {}
        """By justification."""
        self.earlier: dict[str, AppliedException] = {}
        """Those of the nights before the first one that was added, by justification."""
        self._last_by_finding: dict[str, tuple[AppliedException, str]] = {}

    def add_earlier(self, entries: Sequence[ExceptionEntry]) -> None:
        """Adds the exceptions of a night before the period, whose findings may fail without them in the period."""
        for entry in entries:
            text = entry.justification
            exception = self.earlier.setdefault(text, AppliedException(text))
            for finding in entry.findings:
                self._last_by_finding[finding.id] = exception, finding.name

    def add(
        self, entries: Sequence[ExceptionEntry], failed: Iterable[str], report: Path, day: date
    ) -> set[str]:
        """Adds a night with the ids of its failed findings, and returns those of the accepted ones."""
        accepted = set()
        for entry in entries:
            text = entry.justification
            exception = self.applied.setdefault(text, AppliedException(text))
            exception.reports[day] = report
            for finding in entry.findings:
                exception.findings.add(finding.name)
                self._last_by_finding[finding.id] = exception, finding.name
                accepted.add(finding.id)

        unaccepted = set(failed) - accepted
        for id_ in self._last_by_finding.keys() & unaccepted:
            ended, name = self._last_by_finding[id_]
            ended.unfixed.add(name)
            ended.unfixed_on.add(day)
        return accepted

    def read(self, path: Path, day: date) -> set[str] | None:
        """Like `add`, from a SARIF report. Returns None if it is missing or unreadable."""
        try:
            entries, failed = _read_sarif(path)
        except OSError, UsageError, ValueError, LookupError, TypeError:
            return None
        return self.add(entries, failed, path, day)


def _read_sarif(path: Path) -> tuple[list[ExceptionEntry], set[str]]:
    """Returns the exceptions in a SARIF file, and the ids of its failed findings."""
    log = json.loads(limits.read_bytes(path))
    failed = set()
    accepted = []
    for result in log["runs"][0]["results"]:
        id_ = str(result["partialFingerprints"]["k8shaFinding/v1"])
        failed.add(id_)

        justification = "; ".join(entry["justification"] for entry in result["suppressions"])
        if justification:
            subject = result["locations"][0]["logicalLocations"][0]["fullyQualifiedName"]
            name = f"{subject} ({result['ruleId']})"
            accepted.append((justification, AcceptedFinding(id=id_, name=name)))

    entries = [
        ExceptionEntry(justification=justification, findings=tuple(findings))
        for justification, findings in grouped(accepted).items()
    ]
    return entries, failed
