"""The output of `k8sha chaos run`: a live view on a terminal, plain lines elsewhere."""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Self

from pytest_k8sha.cli import console
from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import descriptors

if TYPE_CHECKING:
    from rich.console import RenderableType

    from pytest_k8sha.experiments.faults.abort import ManualAbort
    from pytest_k8sha.experiments.faults.experiment import Phase
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.sample import Sample

KEY = "a"
"""The key that aborts the experiment."""
COLUMNS, SECOND = 60, 1.0
"""The number of columns of the sparkline, and the seconds per column."""
BARS = "▁▂▃▄▅▆▇█"
DOWN = "!"
NONE = "."


class View:
    """Shows running experiments, as a context manager. The abort key triggers ``hand``."""

    def __init__(
        self, cluster: str, orders: Sequence[ExperimentSpec], probe: Probe | None, hand: ManualAbort
    ) -> None:
        self._cluster = cluster
        self._orders = orders
        self._probe = probe
        self._manual_abort = hand
        self._phases: list[tuple[ExperimentSpec, Phase]] = []
        self._since = clock.Deadline(0)
        """The time since the last phase began."""
        self._message = ""
        self._stack = ExitStack()
        self._is_terminal = sys.stderr.isatty()

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            if self._is_terminal:
                from rich.console import Console
                from rich.live import Live

                terminal = Console(stderr=True, highlight=False)
                stack.enter_context(
                    Live(get_renderable=self.render, console=terminal, refresh_per_second=4)
                )
                if sys.stdin.isatty():
                    stack.enter_context(listening(self._manual_abort))
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def say(self, text: str) -> None:
        """Shows a progress message that is not a phase."""
        self._message = text
        if not self._is_terminal:
            console.note(text)

    def tell(self, order: ExperimentSpec, phase: Phase) -> None:
        """Shows that a phase began or ended. Called by `pytest_k8sha.experiments.faults.runner`."""
        if phase.ended is None:
            self._phases.append((order, phase))
            self._since = clock.Deadline(0)
            self._message = ""
            status = "…"
        elif phase.ok:
            status = f"done: {phase.said}"
        else:
            status = f"failed: {phase.said}"

        if not self._is_terminal:
            console.note(f"{order.name}: {phase.name} {status}")

    def render(self) -> RenderableType:
        """Returns the current state of the view."""
        from rich.console import Group
        from rich.table import Table
        from rich.text import Text

        names = ", ".join(f"{order.name} ({order.title})" for order in self._orders)
        table = Table(box=None, pad_edge=False)
        for column in ("experiment", "phase", "", "seconds", "seen"):
            table.add_column(column, overflow="fold")

        for order, phase in self._phases[-12:]:
            mark = {True: "✓", False: "✗", None: "…"}[phase.ok]
            duration = self._since.spent if phase.ended is None else phase.ended - phase.began
            note = (
                f"of {order.spec.hold:g} s"
                if phase.name == "hold" and phase.ended is None
                else phase.said
            )
            table.add_row(
                *(Text(cell) for cell in (order.name, phase.name, mark, f"{duration:.1f}", note))
            )

        lines: list[RenderableType] = [Text(f"{self._cluster}: {names}", style="bold"), table]
        lines += [Text(line) for line in self._probe_lines()]
        if self._message:
            lines.append(Text(self._message))

        aborting = self._manual_abort.pressed.is_set()
        lines.append(
            Text(
                "aborting: undoing the fault" if aborting else f"{KEY} aborts and undoes the fault",
                "dim",
            )
        )
        return Group(*lines)

    def _probe_lines(self) -> list[str]:
        """Returns the sparkline of the probe, and its measurements so far."""
        if self._probe is None:
            return []
        samples = self._probe.samples()
        left = budget_left(self._probe)
        return [
            f"{sparkline(samples, clock.now())}  {self._probe.target.name}",
            f"{figures(self._probe)}; {left}" if left else figures(self._probe),
        ]


def figures(probe: Probe) -> str:
    """Returns a short summary of the probe's measurements so far."""
    outage = probe.outage()
    return f"error rate {100 * outage.error_rate.hi:.1f} %, downtime {outage.total} s"


def sparkline(samples: Sequence[Sample], now: float) -> str:
    """Returns the latency of the last minute, one column per second: ``!`` for a failure, ``.`` for no requests."""
    columns: list[list[Sample]] = [[] for _ in range(COLUMNS)]
    slowest = 0.0
    for sample in samples:
        if not sample.sent:
            continue

        index = COLUMNS - 1 - int((now - sample.sent) / SECOND)
        if 0 <= index < COLUMNS:
            columns[index].append(sample)
            if sample.ok:
                slowest = max(slowest, sample.done - sample.sent)

    return "".join(_mark(column, slowest or 1.0) for column in columns)


def _mark(column: list[Sample], slowest: float) -> str:
    """Returns the character for one second. The slowest request of the minute has the highest bar."""
    if not column:
        return NONE
    if not all(sample.ok for sample in column):
        return DOWN

    duration = max(sample.done - sample.sent for sample in column)
    height = int(duration / slowest * len(BARS))
    return BARS[min(height, len(BARS) - 1)]


def budget_left(probe: Probe) -> str:
    """Returns the remaining error budget, by the worse bound of each metric. Empty without an objective."""
    if probe.objective is None:
        return ""

    outage = probe.outage()
    parts = [
        f"{clause.figure} left {max(0.0, clause.limit - outage.figure(clause).hi):.1f} s"
        for clause in probe.objective.clauses
        if clause.figure in {"downtime", "longest"}
    ]
    if outage.budget_used is not None:
        parts.append(f"budget left {max(0.0, 100 * (1 - outage.budget_used.hi)):.0f} %")
    return ", ".join(parts)


@contextmanager
def listening(hand: ManualAbort) -> Iterator[None]:
    """Triggers ``hand`` when the abort key is pressed during the block. Restores the terminal settings afterwards."""
    import termios
    import tty

    file = sys.stdin.fileno()
    stopped = threading.Event()
    before = termios.tcgetattr(file)

    def listen() -> None:
        while not stopped.is_set():
            ready = descriptors.readable([file], 0.2)
            if ready and KEY in os.read(file, 64).decode(errors="replace").lower():
                hand.pressed.set()

    tty.setcbreak(file)
    thread = threading.Thread(target=listen, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join(timeout=2)
        termios.tcsetattr(file, termios.TCSADRAIN, before)
