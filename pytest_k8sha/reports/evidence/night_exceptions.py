"""The exceptions that the nights applied, from their SARIF reports. The exceptions file has changed since."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core import fast_json, limits
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from datetime import date


@dataclass
class AppliedException:
    """An exception as the reports of the nights state it. ``reports`` has one of them for each day."""

    justification: str
    findings: set[str] = field(default_factory=set)
    reports: dict[date, Path] = field(default_factory=dict)
    unfixed: set[str] = field(default_factory=set)
    """Its findings that failed on a later night, without any exception."""
    unfixed_on: set[date] = field(default_factory=set)


class _Finding(NamedTuple):
    id: str
    name: str
    justification: str


class ExceptionLog:
    """Follows the exceptions through the reports of nights, which must be read oldest first."""

    def __init__(self) -> None:
        self.applied: dict[str, AppliedException] = {}
        """By justification."""
        self._last_by_finding: dict[str, AppliedException] = {}

    def read(self, path: Path, day: date) -> set[str] | None:
        """Adds a report, and returns the ids of its accepted findings. None if it is missing or unreadable."""
        try:
            findings = _findings(path)
        except (OSError, UsageError, ValueError, LookupError, TypeError):
            return None

        accepted = set()
        for id_, name, justification in findings:
            if justification:
                exception = self.applied.setdefault(justification, AppliedException(justification))
                exception.findings.add(name)
                exception.reports[day] = path
                self._last_by_finding[id_] = exception
                accepted.add(id_)

        for id_, name, _ in findings:
            ended = self._last_by_finding.get(id_)
            if ended and id_ not in accepted:
                ended.unfixed.add(name)
                ended.unfixed_on.add(day)
        return accepted


def _findings(path: Path) -> list[_Finding]:
    """Returns the failed findings in a SARIF file. Only an accepted one has a justification."""
    log = fast_json.loads(limits.read_bytes(path))
    findings = []
    for result in log["runs"][0]["results"]:
        id_ = str(result["partialFingerprints"]["k8shaFinding/v1"])
        subject = result["locations"][0]["logicalLocations"][0]["fullyQualifiedName"]
        justification = "; ".join(entry["justification"] for entry in result["suppressions"])
        findings.append(_Finding(id_, f"{subject} ({result['ruleId']})", justification))
    return findings
