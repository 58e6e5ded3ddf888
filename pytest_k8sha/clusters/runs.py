"""Lists this user's runs from their folders: which are active, which left something, which use a kept cluster."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.run import UNFINISHED
from pytest_k8sha.core import clock
from pytest_k8sha.core.safety import journal

if TYPE_CHECKING:
    from pytest_k8sha.core.settings import Settings

ENDING = "ending"
"""A marker file in the folder of a run that ended while its namespaces were still terminating."""

UNFINISHED_GRACE = 60.0
"""Seconds after which an incomplete run folder counts as abandoned."""


def pending(settings: Settings) -> dict[str, bool]:
    """Maps each run with a folder to whether it is active. Omits runs that only wait for namespaces to terminate."""
    runs = {folder.name: is_running(folder) for folder in reversed(folders(settings.runs))}
    return {
        run: running
        for run, running in runs.items()
        if running or not (settings.runs / run / ENDING).exists()
    }


def users(settings: Settings, name: str) -> list[str]:
    """Returns the active runs that use the kept cluster of this name."""
    runs = []
    for run, running in pending(settings).items():
        file = settings.runs / run / "fleet.json"
        if running and file.exists():
            entry = json.loads(file.read_text())["clusters"].get(name, {})
            if entry.get("place") == str(settings.fleets / name):
                runs.append(run)
    return runs


def folders(parent: Path) -> list[Path]:
    """Returns the run folders, newest first."""
    return sorted((path for path in parent.glob("*") if path.is_dir()), reverse=True)


def is_running(folder: Path) -> bool:
    """Returns whether the process that owns a run is alive. A folder without an owner is still being created."""
    owner = journal.read(folder / "journal.jsonl").owner
    if owner is None and folder.name.endswith(UNFINISHED):
        return clock.epoch() - folder.stat().st_mtime < UNFINISHED_GRACE
    return owner is not None and owner.alive
