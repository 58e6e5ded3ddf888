"""``k8sha recover``: removes what killed runs left behind."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.settings import Settings

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cleanup.run_recovery import Recovered
    from pytest_k8sha.clusters.providers.base import Progress


@click.command("recover", cls=options.Command)
@click.option("--dry-run", is_flag=True, help="Only list what would be removed.")
@options.as_json
def recover(*, dry_run: bool, as_json: bool) -> None:
    """Remove what killed runs left behind: clusters, processes, objects on clusters and temporary files.

    A killed drill is rolled back, and its record says so. Active runs are not touched, also in other containers.
    The exit code is 3 when something could not be removed.
    """
    from pytest_k8sha.clusters.cleanup.recover import recover as clean_up
    from pytest_k8sha.clusters.cleanup.run_recovery import Recovered
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.core import temporary
    from pytest_k8sha.experiments.undo_handlers import WAYS

    with console.working("looking for runs that were killed") as progress:
        runs = _recover_drills(progress, dry_run=dry_run)
        runs += clean_up(
            Settings.from_environment(), Registry(), progress, dry_run=dry_run, ways=WAYS
        )
        files = Recovered("temporary files")
        files.removed, files.remains = temporary.remove_abandoned(
            Settings.from_environment().state, dry_run=dry_run
        )

    remains = sum(len(run.remains) for run in (*runs, files))
    has_files = bool(files.removed or files.remains)
    if as_json:
        document = {"runs": [run.as_dict() for run in runs], "dry_run": dry_run, "remains": remains}
        if has_files:
            document["temporary_files"] = files.as_dict()
        console.dump(document)
    else:
        if has_files:
            runs.append(files)
        _show(runs, dry_run=dry_run)

    if remains:
        sys.exit(3)


def _recover_drills(progress: Progress, *, dry_run: bool) -> list[Recovered]:
    """Rolls back the drills whose process was killed."""
    from pytest_k8sha.clusters.cleanup.run_recovery import Recovered
    from pytest_k8sha.drills.checkpoint import Checkpoint

    killed = [checkpoint for checkpoint in Checkpoint.all() if not checkpoint.is_running]
    recovered = []
    for checkpoint in killed:
        if dry_run:
            changes = [f"the changes of step {step}" for step in checkpoint.rollbacks]
            recovered.append(Recovered(f"drill {checkpoint.id}", removed=changes))
        else:
            from pytest_k8sha.drills import recovery

            recovered.append(recovery.recover(checkpoint, progress))
    return recovered


def _show(runs: list[Recovered], *, dry_run: bool) -> None:
    verb = "would be removed" if dry_run else "removed"
    for run in runs:
        if run.running:
            console.say(f"{run.run}: still running, not touched")
            continue

        console.say(f"{run.run}: {len(run.removed)} {verb}, {len(run.remains)} remain")
        for text in run.removed:
            console.say(f"  {verb}: {text}")
        for text in run.remains:
            console.say(f"  remains: {text}")
        for text in run.copies:
            console.say(f"  not deleted: {text} has the run's label, but the run did not create it")

    if not runs:
        console.say("no killed run left anything behind")
