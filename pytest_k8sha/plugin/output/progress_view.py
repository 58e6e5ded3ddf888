"""The progress output of `k8sha run` for the bundled suites, which replaces pytest's dots.

A terminal shows a line per suite and cluster, the remaining time, and the worst finding so far, until the result
replaces them. Elsewhere a line is printed at growing intervals. `k8sha run` loads this module with ``-p``.
"""

from __future__ import annotations

import os
import threading
from collections import Counter
from collections.abc import Generator, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import shorten

if TYPE_CHECKING:
    from rich.console import RenderableType
    from rich.live import Live

NAME = "k8sha-progress-view"
SECONDS = {"disrupt": 10.0, "exercise": 2.0, "rehearse": 1.0, "observe": 0.5}
"""The approximate duration of a check by impact. Only the ratios matter."""
PAUSES = (5.0, 15.0, 30.0, 60.0, 120.0, 300.0)
"""The minimum seconds before each printed line; the last value repeats. That makes five lines in eight minutes, and
keeps a CI job from looking stuck."""
BAR = 20
"""The width of a progress bar, in characters."""
COLOURS = {Verdict.PASSED: "green", Verdict.FAILED: "red", Verdict.INCONCLUSIVE: "yellow"}


@dataclass
class Row:
    """One suite on one cluster."""

    total: int = 0
    verdicts: Counter[str] = field(default_factory=Counter)

    @property
    def done(self) -> int:
        return self.verdicts.total()


class ProgressView:
    """Counts results as they come; usable from several threads."""

    def __init__(self, terminal: int) -> None:
        self._terminal = terminal
        """A file descriptor for the standard output, duplicated before pytest began to capture it."""
        self._rows: dict[tuple[str, str], Row] = {}
        self._weight = self._weight_done = 0.0
        """The estimated work of all checks, and of those that are done; see `SECONDS`."""
        self._clock = clock.Deadline(0)
        self._worst_rank = -1
        self._worst_line = ""
        """Describes the first of the most severe failures so far."""
        self._message = ""
        self._printed = 0
        self._due = PAUSES[0]
        self._lock = threading.RLock()
        self._live: Live | None = None

    def plan(self, cases: Iterable[Mapping[str, Any]]) -> None:
        """Sets the checks that will run, in record format. Only the first call has an effect."""
        with self._lock:
            if self._rows:
                return
            for case in cases:
                self._rows.setdefault(_key(case), Row()).total += 1
                self._weight += SECONDS.get(case["impact"], 1.0)
            self._open()

    def say(self, text: str) -> None:
        """Shows what is being waited for."""
        with self._lock:
            self._message = text
            self._print_if_due(text)

    def warn(self, text: str) -> None:
        """Prints a line that stays."""
        with self._lock:
            self._print(text)

    def add(self, result: Mapping[str, Any]) -> None:
        """Counts a verdict."""
        from pytest_k8sha.results.model import severity_rank

        with self._lock:
            row = self._rows.setdefault(_key(result), Row(total=1))
            row.verdicts[result["verdict"]] += 1
            self._weight_done += SECONDS.get(result["impact"], 1.0)
            self._message = ""
            rank = severity_rank(result["severity"])
            if result["verdict"] == Verdict.FAILED and rank > self._worst_rank:
                where = f" on {result['cluster']}" if result["cluster"] else ""
                self._worst_rank = rank
                self._worst_line = (
                    f"{result['severity']}: {result['check']} failed{where}: {result['title']}"
                )

            rows = self._rows.values()
            done = sum(row.done for row in rows)
            total = sum(row.total for row in rows)
            failed = sum(row.verdicts[Verdict.FAILED] for row in rows)
            self._print_if_due(f"{_percent(done, total)} of the checks done, {failed} failed")

    def seconds_left(self) -> float | None:
        """Estimates the remaining time from the pace so far. Returns None while there is too little data."""
        if self._weight_done < self._weight / 20:
            return None
        return self._clock.spent * max(self._weight - self._weight_done, 0.0) / self._weight_done

    def render(self) -> RenderableType:
        """Returns the current state of the view: a bar for each row, the time, and the worst failure."""
        from rich.console import Group
        from rich.table import Table
        from rich.text import Text

        with self._lock:
            grid = Table.grid(padding=(0, 2))
            for (cluster, suite), row in sorted(self._rows.items()):
                filled = BAR * row.done // max(row.total, 1)
                counts = Text(f"{_percent(row.done, row.total):>5}")
                for verdict, colour in COLOURS.items():
                    if row.verdicts[verdict]:
                        counts.append(f"  {row.verdicts[verdict]} {verdict}", style=colour)

                grid.add_row(
                    cluster or "all clusters",
                    suite,
                    Text("█" * filled + "░" * (BAR - filled)),
                    counts,
                )

            left = self.seconds_left()
            time = f"{self._clock.spent:.0f} s" + (f", about {left:.0f} s left" if left else "")
            lines = [Text(f"{time}  {self._message}", style="dim")]
            if self._worst_line:
                lines.append(Text(self._worst_line, style="red"))
            return Group(grid, *lines)

    def close(self) -> None:
        """Removes the view from the terminal."""
        with self._lock:
            live = self._live
            self._live = None
        if live is not None:
            live.stop()

    def _open(self) -> None:
        """Starts the live view, if the output is a terminal."""
        if not os.isatty(self._terminal):
            return

        from rich.console import Console
        from rich.live import Live

        file = os.fdopen(self._terminal, "w", encoding="utf-8", errors="replace", closefd=False)
        console = Console(file=file, highlight=False)
        self._live = Live(
            get_renderable=self.render, console=console, refresh_per_second=4, transient=True
        )
        self._live.start()

    def _print_if_due(self, text: str) -> None:
        """Prints a line if there is no live view, and the next of the `PAUSES` has passed."""
        if self._live is None and self._clock.spent >= self._due:
            self._printed += 1
            self._due = self._clock.spent + PAUSES[min(self._printed, len(PAUSES) - 1)]
            self._print(shorten(" ".join(text.split()), 89))

    def _print(self, text: str) -> None:
        line = f"{self._clock.spent:7.1f} s  {text}"
        if self._live is not None:
            self._live.console.print(line, markup=False, soft_wrap=True)
        else:
            with suppress(OSError):  # the terminal may be gone while the run continues
                os.write(self._terminal, f"{line}\n".encode(errors="replace"))


def _percent(done: int, total: int) -> str:
    """Formats the progress as a share. The total would differ from that of the report, which omits the checks of
    systems that turn out not to be installed."""
    return f"{100 * done // max(total, 1)} %"


def _key(case: Mapping[str, Any]) -> tuple[str, str]:
    return case["cluster"], case["suite"] or "tests"


def view_of(config: pytest.Config) -> ProgressView | None:
    """Returns the view of this process, or None unless `k8sha run` enabled it."""
    hooks: Hooks | None = config.pluginmanager.getplugin(NAME)
    return hooks.view if hooks else None


class Hooks:
    """Feeds the view, in the process that writes the record."""

    def __init__(self, view: ProgressView) -> None:
        self.view = view

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        from pytest_k8sha.plugin.item_state import case_of

        cases = [case.describe() for case in map(case_of, session.items) if case]
        if cases and not session.config.option.collectonly:
            self.view.plan(cases)

    @pytest.hookimpl(optionalhook=True, wrapper=True)
    def pytest_xdist_node_collection_finished(
        self,
        node: Any,
        ids: Sequence[str],  # noqa: ARG002
    ) -> Generator[None]:
        from pytest_k8sha.plugin.parallel.xdist_files import collected

        # The controller collects no tests itself, so it reads those that a worker saved.
        self.view.plan(case["result"] for case in collected(node.config).values())
        yield

    def pytest_k8sha_result(self, result: Mapping[str, Any]) -> None:
        self.view.add(result)

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self, report: Any) -> tuple[str, str, str] | None:
        """Suppresses pytest's status letters, which the view replaces."""
        if not hasattr(report, "when"):
            return None
        return (report.outcome if report.when == "call" else "", "", "")

    @pytest.hookimpl(trylast=True)
    def pytest_unconfigure(self) -> None:
        self.view.close()


_terminal = os.dup(1)
"""pytest captures the standard output right after this module is loaded."""


@pytest.hookimpl(trylast=True)
def pytest_configure(config: pytest.Config) -> None:
    """Enables the view, except in an xdist worker, and where ``--pdb`` or ``-s`` writes to the terminal."""
    option = config.option
    if (
        not hasattr(config, "workerinput")
        and not getattr(option, "usepdb", False)
        and option.capture != "no"
    ):
        config.pluginmanager.register(Hooks(ProgressView(_terminal)), NAME)
