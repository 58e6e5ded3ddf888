"""Deletes the oldest nights of a store. They are audit evidence, so only a run with ``--keep`` does that."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from pytest_k8sha.drills.continuity.index.entries import NIGHTS
from pytest_k8sha.nightly.baseline import Baseline

if TYPE_CHECKING:
    from pytest_k8sha.nightly.night import Night
    from pytest_k8sha.nightly.night_index import NightIndex


def delete_old_nights(
    night: Night, index: NightIndex, keep: int, note: Callable[[str], None]
) -> None:
    """Leaves ``keep`` nights, including this one, and those with the last complete record of a cluster.

    Raises `EnvironmentFailure`.
    """
    store = night.store
    baseline = Baseline.load(store)
    earlier = [name for name in baseline.nights if name != night.name]
    newest = [*earlier, night.name][-keep:]
    needed = {*newest, *(cluster.night for cluster in baseline.clusters.values())}
    folders = [f"{NIGHTS}/{name}" for name in earlier if name not in needed]
    if not folders:
        return

    # First, because nothing can be written to a full volume.
    for folder in folders:
        store.delete(folder)
        note(f"deleted {store.location}/{folder} because of --keep {keep}")

    # If the run is killed before this, the baseline still has these nights, and the next run lists their deletion.
    index.note_deletion(folders, keep)
    baseline.nights = [name for name in baseline.nights if name in needed]
    baseline.save(store)
