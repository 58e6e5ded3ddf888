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
from pytest_k8sha.results.tracking.tracker import Changes, Known, OpenFinding, lasting_uids

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

FILE = "open-findings.json"


class OpenFindings(BaseModel):
    """The open findings by the UID of their cluster, and then by their id."""

    clusters: dict[str, dict[str, OpenFinding]] = {}

    @classmethod
    def of(cls, model: ReportModel) -> OpenFindings:
        """Returns the findings of a run on the clusters that it did not create."""
        found = cls()
        found.update(model)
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
        uids = lasting_uids(model)
        earlier = []
        for name, uid in uids.items():
            entries = self.clusters.setdefault(uid, {})
            ids = [id_ for id_, entry in entries.items() if entry.finding.cluster == name]
            earlier += [entries.pop(id_) for id_ in ids]

        changes = Changes(model, Known(earlier))
        for id_, entry in changes.open.items():
            uid = uids.get(entry.finding.cluster, "")
            if uid:
                # A patch can quote the cluster's objects, and an exception can end.
                stored = replace(entry.finding, fix=None, accepted="")
                self.clusters[uid][id_] = replace(entry, finding=stored)
        return changes.hidden
