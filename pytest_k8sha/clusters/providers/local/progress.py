"""How far a long step is, and how long it will still take, for the person who waits for it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core import clock, durations

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress

EVERY = 10.0
"""Seconds between two lines about one step."""
_ENOUGH = 0.1
"""The fraction of a step after which the remaining time is estimated."""


class ProgressReporter:
    """Reports the progress of one step. ``usual`` is its typical duration in seconds, for a step without a count."""

    def __init__(self, progress: Progress, step: str, *, usual: float = 0.0) -> None:
        self._progress = progress
        self._what = step
        self._usual = usual
        self._clock = clock.Deadline(0)
        self._next = EVERY

    @property
    def spent(self) -> float:
        return self._clock.spent

    def passes(self) -> None:
        """Reports the time spent, if a report is due."""
        if self._due():
            usual = (
                f" of about {durations.format_minutes(self._usual)}"
                if self._usual > self.spent
                else ""
            )
            self._progress(f"{self._what}: {durations.format_minutes(self.spent)}{usual}")

    def reaches(self, done: int, total: int, unit: str, *, before: int = 0) -> None:
        """Reports the count, if a report is due. ``before`` is the count at the start of the step."""
        if not self._due():
            return

        text = f"{self._what}: {done} of {total} {unit}"
        new = done - before
        if new > (total - before) * _ENOUGH:
            text += f", {durations.format_minutes(self.spent * max(total - done, 0) / new)} left"

        self._progress(text)

    def _due(self) -> bool:
        if self.spent < self._next:
            return False
        self._next = self.spent + EVERY
        return True
