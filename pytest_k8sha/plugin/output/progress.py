"""The lines that pytest shows during long waits."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.text import printable

if TYPE_CHECKING:
    import pytest


DISPLAY_DELAY = 2.0
"""Seconds that a wait may last before it is shown."""


class Progress:
    """Shows the current wait once it has lasted two seconds. Thread-safe.

    It bypasses pytest's capturing, and prints nothing with ``-qq`` or without a terminal reporter.
    """

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._reporter: Any = config.pluginmanager.getplugin("terminalreporter")
        self._capture: Any = config.pluginmanager.getplugin("capturemanager")
        self._quiet = config.option.verbose <= -2
        self._lock = threading.Lock()
        self._depth = 0
        """The number of nested waits. Only the outermost one has a timer."""
        self._since: clock.Deadline | None = None
        self._last = ""

    def __call__(self, text: str) -> None:
        """Notes what is being waited for, and shows it if the wait has already lasted long enough."""
        with self._lock:
            self._last = text
            if self._since is not None and self._since.passed:
                self._show(text)

    @contextmanager
    def during(self, activity: str) -> Iterator[None]:
        """Marks a wait. Nothing is shown if it ends within two seconds."""
        with self._lock:
            self._depth += 1
            outer = self._depth == 1
            if outer:
                self._since = clock.Deadline(DISPLAY_DELAY)
                self._last = activity

        timer = threading.Timer(DISPLAY_DELAY, self._late) if outer else None
        if timer:
            timer.daemon = True
            timer.start()

        try:
            yield
        finally:
            if timer:
                timer.cancel()
                timer.join()
            with self._lock:
                self._depth -= 1
                if outer:
                    self._since = None

    def say(self, text: str) -> None:
        """Shows a line at once."""
        with self._lock:
            self._show(text)

    def warn(self, text: str) -> None:
        """Like `say`, for a line that the progress view of `k8sha run` must not omit."""
        with self._lock:
            self._show(text, is_warning=True)

    def close_view(self) -> None:
        """Removes the progress bars of `k8sha run` from the terminal. Later lines are printed plainly."""
        from pytest_k8sha.plugin.output.progress_view import view_of

        view = view_of(self._config)
        if view is not None:
            view.close()

    def _late(self) -> None:
        """Shows the latest text when the timer expires, unless the wait has ended."""
        with self._lock:
            if self._since is not None:
                self._show(self._last)

    def _show(self, text: str, *, is_warning: bool = False) -> None:
        from pytest_k8sha.plugin.output.progress_view import view_of

        text = printable(text)
        view = view_of(self._config)
        if view is not None:
            if is_warning:
                view.warn(text)
            else:
                view.say(text)
            return
        if self._reporter is None or self._quiet:
            return

        disabled = self._capture.global_and_fixture_disabled() if self._capture else nullcontext()
        with suppress(OSError), disabled:  # the terminal may be gone while the operation continues
            if self._reporter._tw.width_of_current_line:  # noqa: SLF001 - `ensure_newline` does not see dots
                self._reporter.line("")
            self._reporter.write_line(f"k8sha: {text}", blue=True)
            self._reporter.flush()
