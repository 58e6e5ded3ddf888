"""A lane that runs: its program, its deadline, and the outcomes of its tests."""

from __future__ import annotations

import json
import os
import signal
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from ci.runner.lanes import ROOT, Lane
from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import processes

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from pathlib import Path

GRACE = 60.0
"""Seconds for a lane that is told to end: its clusters go, and what it has seen is written."""


@dataclass
class Test:
    """One test as `ci.runner.watch` saw it, all its parts together."""

    name: str
    outcome: str = "running"
    seconds: float = 0.0
    waits: Counter[str] = field(default_factory=Counter)

    def add(self, part: str, outcome: str, seconds: float, waited: Sequence[Any]) -> None:
        self.seconds += seconds
        if outcome == "failed" or (
            self.outcome == "running" and (outcome == "skipped" or part == "teardown")
        ):
            self.outcome = outcome
        if waited:
            self.waits[waited[0]] += waited[1]

    @property
    def waited(self) -> str:
        """What it waited for longest, and how long."""
        return "".join(f"{seconds:.0f} s: {what}" for what, seconds in self.waits.most_common(1))


def counts(tests: Iterable[Test]) -> str:
    """In the words of pytest's own last line. A test that did not come to its end has failed."""
    outcomes = Counter(test.outcome for test in tests)
    return (
        f"{outcomes['passed']} passed, {outcomes['failed'] + outcomes['running']} failed, "
        f"{outcomes['skipped']} skipped"
    )


def end(runs: Sequence[LaneRun]) -> None:
    """A Ctrl-C for all that they have started, and SIGKILL for what that does not end."""
    for number, grace in ((signal.SIGINT, GRACE), (signal.SIGKILL, 5.0)):
        running = [run.program for run in runs if run.program.code is None]
        for program in running:
            with suppress(ProcessLookupError):
                os.killpg(program.pid, number)
        timer = clock.Deadline(grace)
        for program in running:
            program.wait(timer.left)


class LaneRun:
    """Begins at once. ``limit`` is in seconds."""

    def __init__(self, lane: Lane, folder: Path, limit: float) -> None:
        folder.mkdir(parents=True)
        self.lane, self._folder = lane, folder
        self._clock = clock.Deadline(limit)
        argv = lane.argv(folder / "tests.jsonl")
        # A session of its own, so that all that it has started can be told to end.
        self.program = processes.start(
            argv, log=folder / "output", cwd=ROOT, detached=True, die_with_parent=True
        )
        self.seconds = 0.0
        self.problem = ""
        """Why the lane is no good, besides tests that failed."""
        self.finished_tests: list[Test] | None = None
        """The tests that had ended or failed when the lane was stopped for lack of time."""

    def stop(self) -> None:
        """Prepares for `end`. The test that is interrupted does not count; one that has already failed does."""
        self.finished_tests = [test for test in self.tests if test.outcome != "running"]

    @property
    def stopped(self) -> bool:
        return self.finished_tests is not None

    def over(self) -> bool:
        """Whether it has ended, which its deadline sees to."""
        if self.program.code is None and self._clock.passed:
            inside = " and ".join(test.name for test in self.tests if test.outcome == "running")
            end([self])
            self.problem = (
                f"it was ended after {self._clock.seconds:.0f} s{inside and f', in {inside}'}"
            )
        code = self.program.code
        if code is None:
            return False
        self.seconds = self._clock.spent
        if self.problem or self.failed or self.stopped:
            return True
        if code:
            self.problem = f"it ended with {code}"
        elif not self.lane.skips and {test.outcome for test in self.tests} != {"passed"}:
            self.problem = "it must run all its tests, but skipped some"
        return True

    @property
    def output(self) -> str:
        """What it printed; after its deadline also the failures, which pytest may not have come to print."""
        files = [
            self._folder / "output",
            *([self._folder / "failures"] if self.problem or self.stopped else []),
        ]
        return "\n".join(
            file.read_text(errors="replace") for file in files if file.exists()
        ).strip()

    @property
    def tests(self) -> list[Test]:
        if self.finished_tests is not None:
            return self.finished_tests
        file, tests_by_name = self._folder / "tests.jsonl", dict[str, Test]()
        # The last line of one that was killed may have no end.
        for line in file.read_text().rpartition("\n")[0].splitlines() if file.exists() else []:
            name, *part = json.loads(line)
            tests_by_name.setdefault(name, Test(name)).add(*part)
        return list(tests_by_name.values())

    @property
    def failed(self) -> list[str]:
        return [test.name for test in self.tests if test.outcome == "failed"]

    @property
    def good(self) -> bool:
        return not self.problem and not self.failed

    @property
    def proved(self) -> bool:
        """Whether it is good and did something: a lane whose tests were all skipped has proved nothing."""
        if not self.good or self.stopped:
            return False
        return not self.lane.tests or any(test.outcome == "passed" for test in self.tests)

    @property
    def result(self) -> str:
        """The outcome in a few words."""
        if self.problem:
            return self.problem
        if self.stopped:
            return f"stopped for lack of time, with {counts(self.tests)}"
        return counts(self.tests) if self.lane.tests else "good"
