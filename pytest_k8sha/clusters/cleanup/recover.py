"""`k8sha recover`: replays the journals of dead runs in reverse, until nothing of those runs is left.

It is idempotent. It deletes an object or a cluster only if the journal says that the run was creating it, and a kept
cluster only if `k8sha up` was killed before it finished. Active runs are not touched, in whichever container they are.

This module finds the runs and the kept clusters to clean up. `run_recovery` cleans up one run.
"""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from filelock import FileLock, Timeout

from pytest_k8sha.clusters.cleanup.run_recovery import Recovered, RunRecovery
from pytest_k8sha.clusters.cleanup.sweep import GONE_DEADLINE
from pytest_k8sha.clusters.providers.base import STATE_FILE, Progress
from pytest_k8sha.clusters.provisioner import unfinished_cluster
from pytest_k8sha.clusters.runs import (
    ENDING,
    is_running,
    kept_folders,
    remove_kept_folder,
    run_folders,
)
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError
from pytest_k8sha.core.settings import Settings

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cleanup.undo import Ways
    from pytest_k8sha.clusters.providers.registry import Registry

LOCK_DEADLINE = 600.0
"""Seconds to wait for another `k8sha recover`."""


def recover(
    settings: Settings,
    registry: Registry,
    progress: Progress,
    *,
    dry_run: bool = False,
    ways: Ways | None = None,
) -> list[Recovered]:
    """Cleans up after every run that ended without doing so. With ``dry_run`` it only reports. ``ways`` are the undo
    handlers for faults that requests alone cannot undo; a fault without a handler remains.

    Raises `EnvironmentFailure` if another `k8sha recover` does not finish, or the state folder is not writable.
    """
    if not settings.state.exists():
        return []

    results = []
    lock = FileLock(settings.state / "recover.lock")
    try:
        with lock.acquire(timeout=LOCK_DEADLINE):
            for folder in run_folders(settings):
                recovery = RunRecovery(
                    folder, settings, registry, progress, dry_run=dry_run, ways=ways
                )
                results.append(recovery.run())

            for folder in kept_folders(settings):
                result = _remove_unfinished(folder, registry, progress, dry_run=dry_run)
                if result is not None:
                    results.append(result)
    except Timeout as error:
        raise EnvironmentFailure(
            f"another k8sha recover held {lock.lock_file} for {LOCK_DEADLINE:.0f} s"
        ) from error
    except OSError as error:
        problem = f"{settings.state} cannot be cleaned up ({error})"
        raise EnvironmentFailure(problem, remedy="run it as the owner of that folder") from error

    return results


def recover_run(folder: Path, registry: Registry, progress: Progress, handlers: Ways) -> Recovered:
    """Like `recover`, but for one run."""
    return RunRecovery(folder, Settings.from_environment(), registry, progress, ways=handlers).run()


def sweep(
    folder: Path,
    settings: Settings,
    registry: Registry,
    progress: Progress,
    *,
    ways: Ways | None = None,
    patient: bool = True,
) -> Recovered:
    """Undoes a run's faults and deletes its objects on the clusters that outlive it.

    The run calls it after its workers have exited. It stops no cluster and no process. Without ``patient``, namespaces
    on kept clusters terminate later, and the journal must stay until `settle` finds them gone.
    """
    recovery = RunRecovery(folder, settings, registry, progress, ways=ways, patient=patient)
    result = recovery.sweep()
    if result.ending:
        (folder / ENDING).touch()
    return result


def settle(
    settings: Settings, registry: Registry, progress: Progress, *, patient: bool = False
) -> list[Recovered]:
    """Removes the folders of earlier runs whose namespaces are gone by now, and returns the overdue runs."""
    overdue = []
    for folder in run_folders(settings):
        marker = folder / ENDING
        if not marker.exists() or is_running(folder):
            continue

        recovery = RunRecovery(folder, settings, registry, progress, patient=patient)
        result = recovery.sweep()
        if not result.remains and not result.ending:
            shutil.rmtree(folder, ignore_errors=True)
        elif result.remains or clock.epoch() - marker.stat().st_mtime > GONE_DEADLINE:
            result.remains += [
                f"namespace {name}: it is still being deleted" for name in result.ending
            ]
            overdue.append(result)
    return overdue


def _remove_unfinished(
    folder: Path, registry: Registry, progress: Progress, *, dry_run: bool
) -> Recovered | None:
    """Removes a kept cluster whose creation was killed."""
    if (folder / STATE_FILE).exists() or is_running(folder):
        return None

    name = f"cluster {folder.name}, which `k8sha up` did not finish"
    progress(name)
    result = Recovered(f"up-{folder.name}")
    state = unfinished_cluster(folder)
    try:
        if not dry_run:
            registry.get(state.provider).delete(state)
            remove_kept_folder(folder)
    except (K8shaError, OSError) as error:
        result.remains.append(f"{name}: {error}")
    else:
        result.removed.append(name)
    return result
