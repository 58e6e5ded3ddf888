"""Remembers the open findings of existing clusters in the output folder of `k8sha check` and `k8sha run`.

The previous record is not enough: it lacks a finding that was hidden then too, or whose check was not selected.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pydantic import BaseModel, ValidationError

from pytest_k8sha.core import files, limits
from pytest_k8sha.core.errors import UsageError, write_errors
from pytest_k8sha.results.findings import foreign_clusters
from pytest_k8sha.results.problems import object_problems
from pytest_k8sha.results.tracking import hidden_findings
from pytest_k8sha.results.tracking.compare import by_key, continued, coverage_of
from pytest_k8sha.results.tracking.hidden_findings import OpenFinding

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

FILE = "open-findings.json"


class OpenFindings(BaseModel):
    """The open findings by the UID of their cluster, and then by their id."""

    clusters: dict[str, dict[str, OpenFinding]] = {}

    @classmethod
    def of(cls, model: ReportModel) -> OpenFindings:
        """Returns the findings of a run on the clusters that it did not create."""
        uids = lasting_uids(model)
        found = cls(clusters={uid: {} for uid in uids.values()})
        for problem in object_problems(model):
            if problem.cluster not in uids:
                continue
            for finding in problem.findings:
                # A patch can quote the cluster's objects, and an exception can end.
                stored = replace(finding, fix=None, accepted="")
                entry = OpenFinding(stored, problem.id, problem.suggestion)
                found.clusters[uids[problem.cluster]][finding.id] = entry
        return found

    @classmethod
    def load(cls, folder: Path) -> OpenFindings | None:
        """Reads the file of a folder; None if it has none. Raises `UsageError`."""
        path = folder / FILE
        try:
            return cls.model_validate_json(limits.read_bytes(path, limits.EVIDENCE_SIZE))
        except FileNotFoundError:
            return None
        except (OSError, ValidationError) as error:
            remedy = "delete it; the next run then takes the open findings from the previous record"
            raise UsageError(f"{path} is damaged or cannot be read", remedy=remedy) from error

    def save(self, folder: Path) -> None:
        with write_errors(folder, remedy="name another folder with --out"):
            files.write(folder / FILE, self.model_dump_json(exclude_defaults=True))

    def add(self, other: OpenFindings) -> None:
        """Adds the findings that only ``other`` has."""
        for uid, entries in other.clusters.items():
            self.clusters[uid] = entries | self.clusters.get(uid, {})

    def update(self, model: ReportModel) -> list[OpenFinding]:
        """Adds the findings of a run, drops those that it shows to be fixed, and returns the hidden ones."""
        all_hidden = []
        for uid, current in OpenFindings.of(model).clusters.items():
            stored = self.clusters.get(uid, {}).values()
            earlier = [replace(entry, was_hidden=bool(entry.hidden_by)) for entry in stored]
            unresolved = _unresolved(earlier, current, model)

            suggestion_ids = {id_ for id_, entry in current.items() if entry.suggestion}
            hidden = hidden_findings.among(unresolved, model)
            hidden += hidden_findings.demoted(earlier, suggestion_ids, model)

            carried = {entry.finding.id: entry for entry in (*unresolved, *hidden)}
            self.clusters[uid] = current | carried
            all_hidden += hidden
        return all_hidden


def lasting_uids(model: ReportModel) -> dict[str, str]:
    """Returns the UID of each cluster that outlasts the run, by name."""
    foreign = foreign_clusters(model)
    uids = {
        view.name: view.uids[0] for view in model.clusters if view.name in foreign and view.uids
    }
    if uids:  # checks across clusters belong to all of them
        uids[""] = " ".join(sorted(uids.values()))
    return uids


def _unresolved(
    earlier: list[OpenFinding], current: dict[str, OpenFinding], model: ReportModel
) -> list[OpenFinding]:
    """Returns the earlier findings that a run neither has nor shows to be fixed."""
    old = {entry.finding.id: entry.finding for entry in earlier}
    new = {id_: entry.finding for id_, entry in current.items()}
    _, absent = continued(new, old, upgraded=False)

    coverages = coverage_of(by_key(model), absent)
    ids = {o.id for o in absent if not coverages[o.check, o.cluster].is_resolved(o)}
    return [entry for entry in earlier if entry.finding.id in ids]
