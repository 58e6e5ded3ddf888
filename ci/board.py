"""Runs lanes side by side, as many as the machine has places for. `ci/test --help` has the usage."""

from __future__ import annotations

import os
from math import inf
from typing import TYPE_CHECKING

import click

from ci import memory
from ci.course import Course, counts, end
from ci.lanes import ROOT, Lane
from pytest_k8sha import _clock

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

PLACES = (os.cpu_count() or 1) + 1
LONGER, AT_LEAST = 4.0, 600.0
"""A lane may take so many times as long as is known of it, and so many seconds whatever is known. Where the call has no
end of its own, a machine that does much else is given three times that."""
TRIES = 3
"""So many tests on real clusters may fail and then pass alone."""
SLOWEST = 30


class Board:
    """The lanes of one call. None outlives its ``seconds``."""

    def __init__(self, lanes: dict[str, Lane], remembered: memory.Memory, folder: Path, seconds: float = inf) -> None:
        self.lanes, self._memory, self._folder = lanes, remembered, folder
        self.clock = _clock.Deadline(seconds)
        self._patience = 1.0 if seconds < inf else 3.0
        self.tree = memory.tree(ROOT)
        self._changes: dict[str, list[str] | None] = {self.tree: []}
        self._running: list[Course] = []
        self.done: dict[str, Course] = {}

    def known(self, lane: Lane) -> float:
        """Seconds that a lane takes, with what must be there before it."""
        last = self.last(lane)
        before = self.known(self.lanes[lane.after]) if lane.after and lane.after not in self.done else 0.0
        return before + (last.seconds if last else lane.seconds)

    def last(self, lane: Lane) -> memory.Run | None:
        """When it passed last, on whichever files."""
        return self._memory.last(lane.name, self._words(lane))

    def has_passed(self, lane: Lane) -> bool:
        """Whether the lane was good on files that differ from these in none that it depends on."""
        changes = map(self.changed_since, self._memory.trees(lane.name, self._words(lane)))
        return any(files is not None and not any(map(lane.depends_on, files)) for files in changes)

    def changed_since(self, version: str) -> list[str] | None:
        """The files that differ from a commit or tree; None where this clone does not have it."""
        if version not in self._changes:
            self._changes[version] = memory.changed(ROOT, version, self.tree)
        return self._changes[version]

    def has_run(self, lane: Lane) -> bool:
        """Whether this call ran it: not where the machine lacks what its tests need, so that all were skipped."""
        return lane.name in self.done and (self.done[lane.name].proved or not self.done[lane.name].good)

    def _words(self, lane: Lane) -> str:
        return " ".join((*lane.tests, *lane.words))

    def run(self, lanes: Iterable[Lane], fits: Callable[[Lane], bool] = lambda _: True) -> None:
        """Runs them in this order; one that does not fit when its turn has come is left out, and what must be there
        before it as well, unless another needs that."""
        waiting = list(lanes)
        needed = {lane.after: self.lanes[lane.after] for lane in waiting if lane.after}
        waiting = [one for one in needed.values() if one not in waiting and one.name not in self.done] + waiting
        try:
            while waiting or self._running:
                for lane in [one for one in waiting if not one.after or one.after in self.done]:
                    if min(lane.places, PLACES) <= PLACES - sum(course.lane.places for course in self._running):
                        waiting.remove(lane)
                        after = [one for one in waiting if one.after == lane.name]
                        if any(map(fits, after or [lane])):
                            self._begin(lane)
                        else:
                            waiting = [one for one in waiting if one not in after]
                for course in [course for course in self._running if course.over()]:
                    self._running.remove(course)
                    self._ended(course)
                _clock.pause(0.1)
        finally:
            end(self._running)

    def _limit(self, known: float) -> float:
        return min(self._patience * max(LONGER * known, AT_LEAST), self.clock.left)

    def _begin(self, lane: Lane) -> None:
        limit = self._limit(self.known(lane))
        self._running.append(Course(lane, self._folder / lane.name, limit))
        self._say(f"{lane.name} begins: {lane.about}")

    def _ended(self, course: Course) -> None:
        self.done[course.lane.name] = course
        came = counts(course.tests) if course.lane.tests else "good"
        click.echo(f"\n== {course.lane.name}\n{course.output}")
        self._say(f"{course.lane.name}: {course.problem or came}, after {course.seconds:.0f} s\n")
        self._remember(course)

    def _remember(self, course: Course) -> None:
        if course.proved:
            now = _clock.wall().isoformat(timespec="seconds")
            lane, seconds = course.lane, round(course.seconds)
            self._memory.add(memory.Run(lane.name, self.tree, self._words(lane), seconds, now))

    def _say(self, text: str) -> None:
        click.echo(f"{self.clock.spent / 60:5.1f} min  {text}")

    def try_again(self) -> None:
        """Tests on real clusters that failed are run once more, with nothing beside them, unless they are too many."""
        courses = [one for one in self.done.values() if one.failed and not one.problem and one.lane.clusters]
        if sum(len(course.failed) for course in courses) > TRIES:
            return
        for number, course in enumerate(courses):
            self._say(f"second try: {', '.join(course.failed)}")
            again = Course(
                course.lane, self._folder / f"again-{number}", self._limit(course.seconds / LONGER), course.failed
            )
            while not again.over():
                _clock.pause(0.1)
            click.echo(again.output)
            if again.proved:
                course.second = course.failed
                self._remember(course)

    def close(self) -> bool:
        """Tells what was slow, what failed, what passed only alone, and the sum. Returns whether all is good."""
        tests = [test for course in self.done.values() for test in course.tests]
        slow = sorted((test for test in tests if test.seconds >= 1), key=lambda test: -test.seconds)[:SLOWEST]
        if slow:
            click.echo("\nThe slowest tests, and what each waited for longest:")
        for test in slow:
            click.echo(f"{test.seconds:6.0f} s  {test.name}  ({test.waited or 'it worked'})")
        bad = [course for course in self.done.values() if not course.good]
        for course in bad:
            click.echo(f"FAILED: {course.lane.name}: {course.problem or ', '.join(course.failed)}")
        for course in self.done.values():
            for name in course.second:
                click.echo(f"second try: {name}")
        click.echo(f"{len(self.done)} lanes, after {self.clock.spent / 60:.1f} minutes")
        if tests:
            click.echo(counts(tests))
        return not bad
