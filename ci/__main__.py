"""What `ci/test` does once there is an environment for it."""

from __future__ import annotations

import hashlib
import sys
import tempfile
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING

import click

from ci import memory
from ci.board import Board
from ci.lanes import MACHINE, QUICK, ROOT, Lane, chosen, from_environment
from pytest_k8sha._signals import Interruption
from pytest_k8sha.settings import Settings

if TYPE_CHECKING:
    from collections.abc import Iterable

MINUTE = 60.0
CHANGED, ALL = 45 * MINUTE, 56 * MINUTE
"""Of a run with a budget: by then a lane whose code has changed has to be over, and by then everything is."""


@click.command(add_help_option=False)
@click.argument("words", nargs=-1)
@click.option("--all", "every", is_flag=True)
@click.option("--list", "only_list", is_flag=True)
@click.option("--again", is_flag=True)
@click.option("--minutes", type=float)
def main(words: tuple[str, ...], minutes: float | None, *, every: bool, only_list: bool, again: bool) -> None:
    lanes = from_environment()
    remembered = memory.Memory(Settings.from_environment().cache / "ci" / "runs.jsonl")
    try:
        whole = [name for name, lane in lanes.items() if lane.group != MACHINE and not lane.part]
        wanted = chosen(lanes, whole if every else words or [QUICK])
    except LookupError as error:
        raise click.UsageError(str(error.args[0])) from error
    with Interruption(), tempfile.TemporaryDirectory(prefix="k8sha-lanes-") as folder:
        board = Board(lanes, remembered, Path(folder), ALL if minutes else inf)
        if only_list:
            tell(board, lanes.values())
            return
        passed = [lane for lane in wanted if every and not again and board.has_passed(lane)]
        if passed:
            click.echo(f"passed on these files already (--again runs them): {', '.join(lane.name for lane in passed)}")
        board.run([lane for lane in wanted if lane not in passed])
        if minutes:
            in_turn(board, minutes * MINUTE)
        board.try_again()
        if not words:
            click.echo("\nNOT RUN:")
            tell(board, [lanes[name] for name in whole if lanes[name] not in passed and not board.has_run(lanes[name])])
            unproved(board)
        good = board.close()
    sys.exit(0 if good else 1)


def tell(board: Board, lanes: Iterable[Lane]) -> None:
    """A line for each: its name, its minutes, what it proves, and when it last passed on this machine."""
    for lane in lanes:
        last = board.last(lane)
        when = f"passed {last.when[:16]}" if last else "never passed on this machine"
        click.echo(f"{lane.group:<12} {lane.name:<13} {board.known(lane) / MINUTE:4.0f} min  {lane.about}; {when}")


def unproved(board: Board) -> None:
    """Names the checks that no lane of this run has shown to fail on a broken set-up: most need pods that run."""
    proved = {check for course in board.done.values() if course.proved for check in course.lane.checks}
    for lane in board.lanes.values():
        if not lane.part and (left := sorted(lane.checks - proved)):
            click.echo(f"{len(left)} checks are proved by the lane {lane.name}, and not here: {', '.join(left)}")


def in_turn(board: Board, seconds: float) -> None:
    """Runs the lanes whose code has changed, then those that passed longest ago, until ``seconds`` are over."""
    base = memory.landed(ROOT)

    def is_changed(lane: Lane) -> bool:
        last = board.last(lane)
        # What was tested then may never have been committed.
        for since in ([last.tree] if last else []) + [base]:
            files = board.changed_since(since)
            if files is not None:
                return any(file.startswith(lane.paths) for file in files)
        return True

    def turn(lane: Lane) -> tuple[bool, str, str]:
        last = board.last(lane)
        # Where nothing is remembered, each version begins with another lane.
        chance = hashlib.sha256(f"{board.tree} {lane.name}".encode()).hexdigest()
        return lane not in changed, last.when if last else "", chance

    others = [one for one in board.lanes.values() if one.group not in {QUICK, MACHINE} and not board.has_passed(one)]
    changed = [lane for lane in others if is_changed(lane)]
    click.echo(f"\ntheir code has changed: {', '.join(lane.name for lane in changed) or 'of no further lane'}")
    board.run(
        sorted(others, key=turn),
        lambda lane: board.clock.spent + board.known(lane) <= (CHANGED if lane in changed else seconds),
    )


if __name__ == "__main__":
    main()
