"""Lists a drill in the index of its output folder."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.settings import bundled
from pytest_k8sha.drills.continuity import cluster_facts
from pytest_k8sha.drills.continuity.index import entries, snapshot
from pytest_k8sha.drills.continuity.index.writer import IndexWriter
from pytest_k8sha.results.store import FolderStore

if TYPE_CHECKING:
    from collections.abc import Iterable

    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.drills.drill import Drill


def plan_folders(drill: Drill) -> list[Path]:
    """Returns the folders whose continuity files the index notes when a drill starts."""
    folder = drill.path.parent
    named = [folder / path for path in (drill.spec.bia, drill.spec.improvements) if path]
    folders = [Path(), folder, *(path.parent for path in named)]

    # The files next to a bundled drill are examples, and not the team's.
    examples = bundled("fixtures").resolve()
    return [path for path in folders if not path.resolve().is_relative_to(examples)]


def start(out: Path, result: DrillResult, folders: Iterable[Path]) -> dict[str, Any]:
    """Lists the start of the drill that writes to ``out``, and returns the head. Raises `EnvironmentFailure`."""
    entry = entries.RunStart(
        folder=f"{entries.DRILLS}/{out.name}",
        name=result.plan.name,
        clusters=result.plan.clusters,
        held_on=result.started.date() if result.recorded_afterwards else None,
        plan=snapshot.in_folders(folders),
    )
    return _append(out, entry)


def end(out: Path, result: DrillResult) -> dict[str, Any]:
    """Lists the closed records of a drill, and returns the head. Raises `EnvironmentFailure`."""
    records = [
        entries.RecordEntry(file=record.path.name, head=record.head, length=record.length)
        for record in result.records
    ]
    clusters = [cluster_facts.index_entry(name, facts) for name, facts in result.clusters.items()]
    entry = entries.RunEnd(
        folder=f"{entries.DRILLS}/{out.name}",
        records=tuple(records),
        clusters=tuple(clusters),
        verdict=str(result.verdict),
    )
    return _append(out, entry)


def _append(out: Path, entry: entries.Entry) -> dict[str, Any]:
    store = FolderStore(out.parent.parent, option="--out")
    return IndexWriter(store).append(entry).model_dump()
