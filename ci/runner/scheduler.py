"""Runs lanes side by side, as many as the machine has places for. `ci/test --help` has the usage."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING
from urllib.parse import quote

import click

from ci.runner import history
from ci.runner.lane_run import LaneRun, counts, end
from ci.runner.lanes import MACHINE, ROOT, Lane
from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime.processes import usable_cores

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from pathlib import Path

CORES = usable_cores()
PLACES = CORES + 1
LONGER, AT_LEAST = 4.0, 600.0
"""A lane may take so many times its declared seconds, and at least so many seconds. A run without a limit may share the
machine with other work, and allows three times that."""
SLOWEST = 30
REPEATED_LINES = 10


class Scheduler:
    """The lanes of one call. Optional lanes that still run after ``seconds`` are stopped."""

    def __init__(
        self, lanes: dict[str, Lane], passed: history.History, folder: Path, seconds: float = inf
    ) -> None:
        self.lanes, self._history, self._folder = lanes, passed, folder
        self.clock = clock.Deadline(seconds)
        self._margin = 1.0 if seconds < inf else 3.0
        self.tree, self._commit = history.tree(ROOT), history.commit(ROOT)
        self._changes: dict[str, list[str] | None] = {self.tree: []}
        self._running: list[LaneRun] = []
        self.done: dict[str, LaneRun] = {}

    def last(self, lane: Lane) -> history.Run | None:
        """When it passed last, on whichever files."""
        return self._history.last(lane.name, self._words(lane))

    def has_passed(self, lane: Lane) -> bool:
        """Whether the lane was good on files that differ from these in none that it depends on."""
        changes = map(self.changed_since, self._history.trees(lane.name, self._words(lane)))
        return any(files is not None and not any(map(lane.depends_on, files)) for files in changes)

    def changed_since(self, version: str) -> list[str] | None:
        """The files that differ from a commit or tree; None where this clone does not have it."""
        if version not in self._changes:
            self._changes[version] = history.changed(ROOT, version, self.tree)
        return self._changes[version]

    def has_run(self, lane: Lane) -> bool:
        """Whether this call ran it: not where the machine lacks what its tests need, so that all were skipped."""
        return lane.name in self.done and (
            self.done[lane.name].proved or not self.done[lane.name].good
        )

    def _words(self, lane: Lane) -> str:
        return " ".join(lane.selection)

    def run(self, lanes: Iterable[Lane], optional: Mapping[Lane, float] | None = None) -> None:
        """Runs the lanes in this order, and then the ``optional`` ones. Each of those has the second by which
        it must be expected to end. It is left out once that is impossible, and so is a lane that only it comes after.
        No lane begins while one that may end later is waiting."""
        required = list(lanes)
        required = [
            *dict.fromkeys(
                [*(self.lanes[lane.after] for lane in required if lane.after), *required]
            )
        ]
        ends = {lane: end for lane, end in (optional or {}).items() if lane not in required}
        waiting = [*required, *ends]
        try:
            while waiting or self._running:
                if not any(lane in required for lane in waiting):
                    waiting = [
                        lane
                        for lane in waiting
                        if self.clock.spent + self._expected(lane) <= ends[lane]
                    ]
                latest = max((ends.get(lane, inf) for lane in waiting), default=inf)
                begun = self._begin_those_with_room(
                    [lane for lane in waiting if ends.get(lane, inf) == latest]
                )
                waiting = [lane for lane in waiting if lane not in begun]
                if self.clock.passed:
                    self._stop([run for run in self._running if run.lane not in required])
                for run in [run for run in self._running if run.over()]:
                    self._running.remove(run)
                    self._ended(run)
                clock.pause(0.1)
        finally:  # after Ctrl-C, the failures so far are still shown
            self._stop(self._running)
            for run in self._running:
                click.echo(
                    f"\n== {run.lane.name} was interrupted, with {counts(run.tests)}\n{run.output}"
                )

    def _expected(self, lane: Lane) -> float:
        """The seconds of a lane, and of the one that it comes after if that has not begun."""
        if lane.after and not self._has_begun(lane.after):
            return self.lanes[lane.after].seconds + lane.seconds
        return lane.seconds

    def _has_begun(self, name: str) -> bool:
        return name in self.done or any(run.lane.name == name for run in self._running)

    def _begin_those_with_room(self, waiting: list[Lane]) -> list[Lane]:
        """Begins those of the lanes, or of the lanes that they come after, that have room. Returns them."""
        ready: dict[Lane, None] = {}
        for lane in waiting:
            if not lane.after or lane.after in self.done:
                ready[lane] = None
            elif not self._has_begun(lane.after):
                ready[self.lanes[lane.after]] = None
        begun = []
        for lane in ready:
            if self._has_room(lane, [other for other in waiting if other not in begun]):
                begun.append(lane)
                self._begin(lane)
        return begun

    @staticmethod
    def _stop(runs: list[LaneRun]) -> None:
        runs = [run for run in runs if run.program.code is None]
        for run in runs:
            run.stop()
        end(runs)

    def _has_room(self, lane: Lane, waiting: list[Lane]) -> bool:
        """Narrow lanes leave room for a wide one, which would else wait until all of them are over."""
        running = [run.lane for run in self._running]
        if lane.port and any(other.port == lane.port for other in running):
            return False
        if lane.needs_kind and sum(other.needs_kind for other in running) >= CORES:
            return False

        free = PLACES - sum(other.places for other in running)
        # The wide lane may need what a lane of the machine installs.
        if lane.places <= 1 and lane.group != MACHINE:
            # A wide lane that runs now may end first, and the next one then needs its places.
            narrow = sum(other.places for other in running if other.places <= 1)
            widest = max((other.places for other in waiting if other.places > 1), default=0)
            free = min(free, PLACES - narrow - widest)
        return min(lane.places, PLACES) <= free

    def _begin(self, lane: Lane) -> None:
        limit = self._margin * max(LONGER * lane.seconds, AT_LEAST)
        # The folder of `properties/sample` must not be inside that of `properties`.
        folder = self._folder / quote(lane.name, safe="")
        self._running.append(LaneRun(lane, folder, limit))
        self._say(f"{lane.name} begins: {lane.about}")

    def _ended(self, run: LaneRun) -> None:
        self.done[run.lane.name] = run
        click.echo(f"\n== {run.lane.name}\n{run.output}")
        self._say(f"{run.lane.name}: {run.result}, after {run.seconds:.0f} s\n")
        self._remember(run)

    def _remember(self, run: LaneRun) -> None:
        if run.proved:
            now = clock.wall().isoformat(timespec="seconds")
            lane, seconds = run.lane, round(run.seconds)
            self._history.add(history.Run(lane.name, self.tree, self._words(lane), seconds, now))

    def _say(self, text: str) -> None:
        click.echo(f"{self.clock.spent / 60:5.1f} min  {text}")

    def close(self) -> bool:
        """Tells what was slow, what failed, and the sum. Returns whether all is good."""
        tests = [test for run in self.done.values() for test in run.tests]
        slow = sorted(
            (test for test in tests if test.seconds >= 1), key=lambda test: -test.seconds
        )[:SLOWEST]
        if slow:
            click.echo("\nThe slowest tests, and what each waited for longest:")
        for test in slow:
            click.echo(f"{test.seconds:6.0f} s  {test.name}  ({test.waited or 'it worked'})")
        click.echo(
            f"\nThe lanes on {self._commit}, with their minutes and the minutes that lanes.toml declares:"
        )
        for name, run in self.done.items():
            click.echo(
                f"{name:<16} {run.seconds / 60:5.1f} {run.lane.seconds / 60:5.1f}  {run.result}"
            )
        bad = [run for run in self.done.values() if not run.good]
        for run in bad:
            click.echo(f"FAILED: {run.lane.name}: {run.problem or ', '.join(run.failed)}")
            # A CI service may keep only the end of a long log.
            for line in run.output.splitlines()[-REPEATED_LINES:]:
                click.echo(f"    {line}")
        click.echo(f"{len(self.done)} lanes, after {self.clock.spent / 60:.1f} minutes")
        if tests:
            click.echo(counts(tests))
        return not bad
