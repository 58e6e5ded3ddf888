"""The output of `k8sha drill run`: a live view on a terminal, plain lines elsewhere."""

from __future__ import annotations

import sys
import termios
import tty
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.panel import Panel
from rich.table import Table
from rich.text import Text

from pytest_k8sha.cli import console
from pytest_k8sha.cli.drills.drill_keyboard import Keyboard
from pytest_k8sha.cli.experiments.chaos_view import sparkline
from pytest_k8sha.core import clock, commands
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import one_line, printable
from pytest_k8sha.drills.runner import Runner
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample

if TYPE_CHECKING:
    from pytest_k8sha.drills.context import Context
    from pytest_k8sha.drills.drill import Drill

ROWS = 8
"""The most steps that the view shows at once."""
MARKS = {
    Verdict.PASSED: ("✓", "green"),
    Verdict.FAILED: ("✗", "red"),
    Verdict.INCONCLUSIVE: ("?", "yellow"),
}


class View:
    """Shows a running drill. A context manager that yields the drill's runner."""

    def __init__(self, drill: Drill, out: Path) -> None:
        self._runner = Runner(drill, out, self._log)
        self._console = Console(stderr=True, highlight=False) if sys.stderr.isatty() else None
        self._keyboard: Keyboard | None = None
        self._clock = clock.Deadline(0)
        self._stack = ExitStack()

    def __enter__(self) -> Runner:
        if self._console:
            self._stack.enter_context(
                Live(get_renderable=self.render, console=self._console, refresh_per_second=4)
            )
            if sys.stdin.isatty():
                # Keys are read one at a time and without echo, until this callback restores the settings.
                self._stack.callback(
                    termios.tcsetattr, sys.stdin, termios.TCSAFLUSH, termios.tcgetattr(sys.stdin)
                )
                tty.setcbreak(sys.stdin.fileno())
                self._keyboard = self._stack.enter_context(Keyboard(self._runner))
        return self._runner

    def __exit__(self, *_: object) -> None:
        with suppress(OSError, termios.error):  # the terminal may be gone
            self._stack.close()

    def _log(self, text: str) -> None:
        line = f"{self._clock.spent:7.1f} s  {one_line(text)}"
        if self._console:
            self._console.print(Text(line, "dim"), soft_wrap=True)
        else:
            console.note(line)

    def render(self) -> RenderableType:
        """Returns the current state of the view: the scenario, the tiles, the steps and the open question."""
        drill = self._runner.drill
        context = self._runner.context
        parts: list[RenderableType] = [Text(printable(drill.spec.scenario.strip()))]
        if context:
            parts += [*_tiles(context), _steps(context), *self._manual_step(context)]

        footer = (
            "aborting: rolling back the drill"
            if self._runner.interrupted.is_set()
            else "Ctrl-C aborts"
        )
        if context and context.recorder.result.ended:
            footer = str(context.recorder.result.verdict)

        title = Text(f"{one_line(drill.name)} · {_time(self._clock.spent)}", "bold")
        return Panel(Group(*parts), title=title, subtitle=footer)

    def _manual_step(self, context: Context) -> list[RenderableType]:
        """Returns a panel for the first open question, or else a line that announces the next one, if there is one."""
        for question in context.checkpoint.questions():
            prompt = commands.command(
                "k8sha drill answer TEXT --name NAME --step {}", question.step
            )
            form = self._keyboard.form if self._keyboard else None
            if form:
                prompt = form.text()

            hint = f" ('{one_line(question.expect)}' passes)" if question.expect else ""
            title = Text(f"question {question.step} to {one_line(question.person or 'the team')}")
            text = Text.assemble((printable(question.text), "bold"), hint, "\n", printable(prompt))
            return [Panel(text, title=title, style="yellow")]

        upcoming = [
            step
            for step in list(context.recorder.result.steps.values())
            if step.question and not step.started
        ]
        return [
            Text(f"next manual step: {step.id} {one_line(step.question)}", "yellow")
            for step in upcoming[:1]
        ]


def _time(seconds: float) -> str:
    return str(timedelta(seconds=int(seconds)))


def _tiles(context: Context) -> list[RenderableType]:
    """Returns tiles for the time since the fault, the remaining RTO, and the current state of the service, and below
    them a sparkline for each probe."""
    sources = context.monitor.sources
    now = clock.now()
    if not sources:
        return []

    series = [source.samples() for source in sources]
    since = _time(now - context.fault.start) if context.fault else "no fault yet"
    tiles = [_tile("since the fault", since, "default")]
    rto = context.drill.objectives.get("rto")
    if rto:
        tiles.append(_rto_tile(context, rto.limit, now))
    tiles.append(_users_tile(series, now))

    grid = Table.grid(expand=True)
    for _ in tiles:
        grid.add_column(ratio=1)
    grid.add_row(*tiles)

    parts: list[RenderableType] = [grid]
    for source, samples in zip(sources, series, strict=False):
        line = f"{sparkline(samples, now)} {one_line(source.name)}"
        parts.append(Text(line, no_wrap=True, overflow="ellipsis"))
    return parts


def _tile(title: str, text: str, colour: str) -> Panel:
    return Panel(Text(text, "bold", justify="center"), title=title, style=colour)


def _rto_tile(context: Context, limit: float, now: float) -> Panel:
    """Shows how much of the RTO the slowest recovery has left."""
    durations = []
    for fault, recovery in context.monitor.recoveries():
        durations.append(recovery.hi if recovery.bounded else now - fault.start)

    left = limit - max(durations, default=0.0)
    title = f"RTO {_time(limit)}"
    if left >= 0:
        return _tile(title, f"{_time(left)} left", "green")
    return _tile(title, f"{_time(-left)} over", "red")


def _users_tile(series: Iterable[Iterable[Sample]], now: float) -> Panel:
    """Shows whether the requests of the last three seconds succeeded."""
    successes = []
    for samples in series:
        for sample in samples:
            if sample.outcome is not RequestOutcome.MISSED and sample.done > now - 3:
                successes.append(sample.ok)

    if not successes:
        return _tile("users", "no data", "yellow")
    if all(successes):
        return _tile("users", "UP", "green")
    if not any(successes):
        return _tile("users", "DOWN", "red")
    return _tile("users", f"{successes.count(False) / len(successes):.0%} FAIL", "red")


def _steps(context: Context) -> Table:
    """Returns a table of the steps around the current one."""
    steps = list(context.recorder.result.steps.values())
    started = [index for index, step in enumerate(steps) if step.started]
    current = max(started, default=0)
    # Centre the current step, unless that would leave rows empty at the start or the end.
    first = max(0, min(current - ROWS // 2, len(steps) - ROWS))

    table = Table("", "step", "", "time", "target", box=None, pad_edge=False)
    for step in steps[first : first + ROWS]:
        mark, style = MARKS.get(step.verdict, ("", "dim"))
        seconds = step.duration
        if step.started and seconds is None:
            mark = "▶"
            style = "bold"
            seconds = (context.recorder.wall() - step.started).total_seconds()

        spent = "" if seconds is None else _time(seconds)
        target = "" if step.target is None else _time(step.target)
        table.add_row(mark, step.id, Text(one_line(step.name)), spent, target, style=style)
    return table
