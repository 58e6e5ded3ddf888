"""What `ci/test` does once there is an environment for it."""

from __future__ import annotations

import sys
import tempfile
from math import ceil, inf
from pathlib import Path
from typing import TYPE_CHECKING

import click

from ci.runner import changes, history, rotation
from ci.runner.lanes import MACHINE, QUICK, ROOT, Lane, chosen, from_environment, in_start_order
from ci.runner.scheduler import PLACES, Scheduler
from pytest_k8sha.core.runtime.signals import Interruption
from pytest_k8sha.core.settings import Settings

if TYPE_CHECKING:
    from collections.abc import Iterable

MINUTE = 60.0


@click.command(add_help_option=False)
@click.argument("words", nargs=-1)
@click.option("--all", "every", is_flag=True)
@click.option("--list", "only_list", is_flag=True)
@click.option("--again", is_flag=True)
@click.option("--changed", "revision", is_flag=False, flag_value="", default=None)
@click.option("--minutes", type=float)
@click.option("--limit", type=float)
def main(
    words: tuple[str, ...],
    revision: str | None,
    minutes: float | None,
    limit: float | None,
    *,
    every: bool,
    only_list: bool,
    again: bool,
) -> None:
    if revision is not None and (words or every):
        raise click.UsageError(
            "--changed selects the lanes itself; leave out --all and the names of lanes"
        )
    if limit is None:
        limit = inf if minutes is None else minutes

    lanes = from_environment()
    test_lanes = [name for name, lane in lanes.items() if lane.group != MACHINE]
    try:
        selected = chosen(lanes, test_lanes if every else words or [QUICK])
    except LookupError as error:
        raise click.UsageError(str(error.args[0])) from error

    runs = history.History(Settings.from_environment().cache / "ci" / "runs.jsonl")
    with Interruption(), tempfile.TemporaryDirectory(prefix="k8sha-lanes-") as folder:
        scheduler = Scheduler(lanes, runs, Path(folder), limit * MINUTE)
        if revision is not None:
            selected = select_changed(scheduler, revision, again=again)
            if only_list or not selected:
                return
        elif only_list:
            print_lanes(scheduler, lanes.values())
            return

        passed = already_passed(scheduler, selected) if every and not again else []
        optional = {} if minutes is None else select_optional(scheduler, minutes, limit)
        scheduler.run([lane for lane in selected if lane not in passed], optional)

        remaining = [lanes[name] for name in test_lanes if lanes[name] not in passed]
        not_run = [lane for lane in remaining if not scheduler.has_run(lane)]
        if optional or every:
            click.echo("\nNOT RUN:")
            print_lanes(scheduler, [lane for lane in not_run if lane.group != QUICK])
            print_unproved(scheduler)
        elif not words:
            click.echo(f"\n{len(not_run)} slower lanes were not run: `ci/test --list` names them")

        succeeded = scheduler.close()
    sys.exit(0 if succeeded else 1)


def select_optional(scheduler: Scheduler, minutes: float, limit: float) -> dict[Lane, float]:
    """Returns the optional lanes in order, each with the seconds within which it must be able to end."""
    changed = scheduler.changed_since(history.landed(ROOT)) or []
    commits = history.commits(ROOT)
    preferred, others = rotation.optional_lanes(scheduler.lanes.values(), commits, changed)

    # Narrow lanes wait for the widest, so any lane that ran before it would leave places idle.
    # So would a long lane that starts last.
    preferred.sort(key=lambda lane: (-lane.width, -lane.seconds))

    optional = dict.fromkeys(preferred, limit * MINUTE) | dict.fromkeys(others, minutes * MINUTE)
    click.echo(f"optional lanes, in order: {', '.join(lane.name for lane in optional)}")
    return optional


def select_changed(scheduler: Scheduler, revision: str, *, again: bool) -> list[Lane]:
    """Returns the lanes that the changes since a revision touch. Prints them first, with the estimated duration."""
    base = history.branch_point(ROOT, revision)
    changed = scheduler.changed_since(base) if base else None
    if changed is None:
        name = revision or "main"
        raise click.UsageError(
            f"this clone has no revision {name!r}; name a branch, tag or commit after --changed"
        )

    click.echo(f"files changed since {base[:8]}: {len(changed)}")

    touched = changes.touched_lanes(scheduler.lanes.values(), changed)
    passed = [] if again else already_passed(scheduler, touched)
    selected = in_start_order(lane for lane in touched if lane not in passed)
    for lane in selected:
        reason = "any change" if lane.group == QUICK else touched[lane]
        click.echo(f"{lane.name:<20} {lane.seconds / MINUTE:4.0f} min  for {reason}")

    # Installing takes its time only once on a machine.
    installers = {scheduler.lanes[lane.after] for lane in selected if lane.after}
    first_installers = [lane for lane in installers if not scheduler.last(lane)]
    seconds = changes.estimated_seconds([*selected, *first_installers], PLACES)
    click.echo(f"lanes to run: {len(selected)}; estimated duration: {ceil(seconds / MINUTE)} min")
    return selected


def already_passed(scheduler: Scheduler, lanes: Iterable[Lane]) -> list[Lane]:
    """Returns the lanes that have passed on the current files, and names them."""
    passed = [lane for lane in lanes if scheduler.has_passed(lane)]
    if passed:
        names = ", ".join(lane.name for lane in passed)
        click.echo(f"passed on these files already (--again runs them): {names}")
    return passed


def print_lanes(scheduler: Scheduler, lanes: Iterable[Lane]) -> None:
    """A line for each: its name, its minutes, what it proves, and when it last passed on this machine."""
    for lane in lanes:
        last = scheduler.last(lane)
        when = f"passed {last.when[:16]}" if last else "never passed on this machine"
        click.echo(
            f"{lane.group:<12} {lane.name:<16} {lane.seconds / MINUTE:4.0f} min  {lane.about}; {when}"
        )


def print_unproved(scheduler: Scheduler) -> None:
    """Names the checks that no lane of this run has shown to fail on a broken set-up: most need pods that run."""
    named = {check for run in scheduler.done.values() if run.proved for check in run.lane.checks}
    for lane in scheduler.lanes.values():
        if left := sorted(lane.checks - named):
            click.echo(
                f"{len(left)} checks are proved by the lane {lane.name}, and not here: {', '.join(left)}"
            )
            named |= lane.checks


if __name__ == "__main__":
    main()
