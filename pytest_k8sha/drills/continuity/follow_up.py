"""Opens improvements for the findings of drills in a team's file, and closes those that the records prove."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ruamel.yaml.scalarstring import DoubleQuotedScalarString

from pytest_k8sha.core import text_files, yaml_io
from pytest_k8sha.core.errors import Inconclusive, UsageError, write_errors
from pytest_k8sha.core.runtime import file_locks
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.core.yaml_io import SUFFIXES
from pytest_k8sha.drills.continuity import drill_copy, files, metrics, proof
from pytest_k8sha.drills.continuity.editing import edited
from pytest_k8sha.drills.continuity.history import History, cluster_uids

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillFinding, DrillResult
    from pytest_k8sha.drills.continuity.improvements import Improvement


def check(path: Path, verifies: Iterable[str] = ()) -> None:
    """Raises `UsageError` if the file is invalid or lacks one of the ids. A missing or blank file counts as empty."""
    improvements = _Tracker([path]).files.improvements if not _is_blank(path) else []
    ids = [improvement.id for improvement in improvements]
    for id_ in verifies:
        if id_ not in ids:
            raise UsageError(f"{path} has no such improvement", value=id_, allowed=ids)


def after_drill(path: Path, result: DrillResult) -> list[str]:
    """Like `update`, for one drill and its related improvements."""
    if _is_blank(path) and not result.end.findings:
        return []
    return update(
        [path], History(result.records), lambda improvement: proof.concerns(result, improvement)
    )


def update(
    paths: Sequence[Path],
    history: History,
    selected: Callable[[Improvement], bool] = lambda _: True,
) -> list[str]:
    """Opens and closes improvements. Returns a line for each change, and for each improvement that stays open.
    Idempotent for the same records. Creates the last path if it is a missing file. Raises `UsageError` and
    `EnvironmentFailure`."""
    with _locked(paths[-1]):
        tracker = _Tracker(paths)
        for drill in history.drills:
            if drill.intact:
                for finding in drill.end.findings:
                    tracker.open(drill, finding)

        while any(
            tracker.close(entry, history) for entry in filter(selected, tracker.files.improvements)
        ):
            pass  # an improvement may have waited for the one that was closed
    return list(tracker.lines.values())


@contextmanager
def _locked(path: Path) -> Iterator[None]:
    """Serializes drills that end at the same time. Locks the folder, so that no lock file gets into the repository."""
    folder = path if path.is_dir() else path.resolve().parent
    with write_errors(path):
        folder.mkdir(parents=True, exist_ok=True)
        descriptor = os.open(folder, os.O_RDONLY)
        try:
            eventually(
                lambda: file_locks.claim(descriptor), what=f"the lock on {folder}", timeout=120
            )
            if path.suffix.lower() in SUFFIXES and _is_blank(path):
                _start_list(path)
            yield
        finally:
            os.close(descriptor)


def _is_blank(path: Path) -> bool:
    """Whether a file is missing, or has only comments."""
    return not path.exists() or (path.is_file() and yaml_io.is_blank(text_files.read(path)))


def _start_list(path: Path) -> None:
    comments = text_files.read(path).splitlines() if path.exists() else []
    path.write_text("\n".join([*comments, "improvements: []", ""]), "utf-8")


class _Tracker:
    """The improvement files, reloaded after each change. ``lines`` holds the message for each id."""

    def __init__(self, paths: Sequence[Path]) -> None:
        self.files = files.load(paths)
        self.lines: dict[str, str] = {}
        self._paths = list(dict.fromkeys(opened.document.path for opened in self.files.trackings))
        if not self._paths:
            problem = f"{', '.join(map(str, paths))} has no list `improvements`"
            raise UsageError(
                problem,
                remedy="name a file such as improvements.yaml; it is created when it is missing",
            )

    def open(self, drill: DrillResult, finding: DrillFinding) -> None:
        """Opens an improvement for a finding of a drill, unless one exists for that finding on the same clusters."""
        for entry in reversed(self.files.improvements):
            criteria = entry.verify_by
            if criteria is None or (criteria.drill, criteria.finding) != (
                drill.plan.name,
                finding.subject,
            ):
                continue

            if set(criteria.clusters) != set(drill.plan.clusters):
                continue
            if set(criteria.uids) != cluster_uids(drill):
                continue

            if criteria.after and criteria.after >= drill.started:
                return  # this run, or a later one, is already recorded
            if not entry.finished:
                # The finding came up again, so only a later run can close the improvement.
                with self._edited(entry) as data:
                    data["verify_by"]["after"] = _quoted(drill.started.isoformat())
                return

        id_ = self._next_id(drill.started.year)
        document = self.files.trackings[-1].document
        with edited(document) as data:
            if not data["improvements"]:
                data["improvements"].fa.set_block_style()
            data["improvements"].append(_quoted({"id": id_, **improvement_for(drill, finding)}))

        self._reload()
        self.lines[id_] = f"opened {id_} in {document.path}: {finding.title or finding.text}"

    def close(self, entry: Improvement, history: History) -> bool:
        """Closes an improvement if the records prove it, and returns whether it did. Also adds the record to one that
        was completed without it."""
        if entry.status == "cancelled" or (entry.finished and entry.record_heads):
            return False

        try:
            evidence = _new_proof(entry, history)
            for other in self.files.improvements:
                if other.id in entry.dependencies and not other.finished:
                    raise Inconclusive(f"it waits for {other.id}")
        except Inconclusive as error:
            if not entry.finished:
                self.lines.setdefault(entry.id, f"{entry.id} stays {entry.status}: {error}")
            return False

        with self._edited(entry) as data:
            day = max(evidence.day, entry.created_at or evidence.day)
            data.update(_quoted({"status": "completed", "completed_at": str(day)}))
            if "progress" in data:
                data["progress"] = 100

            data["verification"] = data.get("verification") or {}
            earlier_notes = entry.verification.notes if entry.verification else ""
            notes = "; ".join(filter(None, [earlier_notes, evidence.notes]))
            fields = {
                "method": evidence.method,
                "result": "passed",
                "notes": notes,
                "record_heads": evidence.heads,
            }
            data["verification"].update(_quoted(fields))

        self.lines[entry.id] = f"closed {entry.id}: the {evidence.method} passed on {evidence.day}"
        return True

    @contextmanager
    def _edited(self, entry: Improvement) -> Iterator[Any]:
        opened = next(
            opened for opened in self.files.trackings if entry in opened.content.improvements
        )
        with edited(opened.document) as data:
            yield data["improvements"][opened.content.improvements.index(entry)]
        self._reload()

    def _reload(self) -> None:
        """Reads the files again, and brings the metrics in them up to date."""
        self.files = files.load(self._paths)
        corrections = []
        for opened in self.files.trackings:
            corrections += metrics.correct(opened.document, opened.content)
        if corrections:
            self.files = files.load(self._paths)

    def _next_id(self, year: int) -> str:
        """Returns the next free id of a year, such as ``IMP-2026-003``."""
        matches = (
            re.fullmatch(rf"IMP-{year}-(\d+)", entry.id) for entry in self.files.improvements
        )
        return f"IMP-{year}-{max((int(match[1]) for match in matches if match), default=0) + 1:03}"


def _new_proof(entry: Improvement, history: History) -> proof.Proof:
    """Returns the proof that closes an improvement. A reopened one needs a new run. Raises `Inconclusive`."""
    if not entry.record_heads:
        return proof.closure(entry, history)

    evidence = proof.of(entry, history)
    if set(evidence.heads) <= set(entry.record_heads):
        raise Inconclusive(f"it was reopened after the {evidence.method} had passed")
    return evidence


def improvement_for(drill: DrillResult, finding: DrillFinding) -> dict[str, Any]:
    """Returns the improvement for a finding."""
    description = finding.remedy
    if finding.title:
        description = ". Remedy: ".join(filter(None, [finding.text, finding.remedy]))

    return {
        "title": finding.title or finding.text,
        "source": f"drill {drill.plan.name} of {drill.started.date()}",
        "description": description,
        "priority": finding.severity,
        "status": "open",
        "assignee": finding.owner or drill.plan.people.owner,
        "created_at": str(drill.started.date()),
        "estimated_completion": str(finding.due or ""),
        "verify_by": _verify_by(drill, finding),
    }


def _verify_by(drill: DrillResult, finding: DrillFinding) -> dict[str, Any]:
    """Returns what a drill needs to close a finding: the same faults, and the step or limit that it is about."""
    faults = {event.step for event in drill.events if event.kind == "fault"}
    steps = []
    for step in drill.steps.values():
        is_needed = step.id in faults or step.name == finding.subject
        if is_needed and step.name not in steps:
            steps.append(step.name)

    objective = drill.objectives.get(finding.subject)
    labels = [drill_copy.step_label(name) for name in steps]
    if objective:
        labels += drill_copy.MEASUREMENTS

    criteria: dict[str, Any] = {
        "drill": drill.plan.name,
        "finding": finding.subject,
        "clusters": list(drill.plan.clusters),
        "uids": sorted(cluster_uids(drill)),
        "objectives": {objective.name: objective.limit} if objective else {},
        "steps": steps,
        "after": drill.started.isoformat(),
    }
    # A drill passes despite a finding that a person raised, so passing again does not show that it was fixed.
    if finding.step:
        criteria["only_if_listed"] = True
    else:
        digests = drill_copy.digests(drill)
        criteria["digests"] = {label: digests[label] for label in labels if label in digests}
    return criteria


def _quoted(value: Any) -> Any:
    """Drops empty fields and quotes strings: ruamel.yaml writes ``no`` unquoted, which YAML 1.1 reads as false."""
    if isinstance(value, dict):
        return {key: _quoted(member) for key, member in value.items() if member not in ("", [], {})}
    if isinstance(value, list):
        return [_quoted(member) for member in value]
    if not isinstance(value, str):
        return value

    return DoubleQuotedScalarString(value)
