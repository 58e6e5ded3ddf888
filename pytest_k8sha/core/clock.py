"""The only module that reads the clock. Use `now` for durations and `wall` for timestamps."""

from __future__ import annotations

import time  # noqa: TID251 - this is the one place
from dataclasses import dataclass, field
from datetime import UTC, datetime


def now() -> float:
    """Seconds on the monotonic clock; only differences mean anything."""
    return time.monotonic()


def epoch() -> float:
    """Returns the Unix time. Use it for labels and to compare with external timestamps, never for durations."""
    return time.time()


def wall() -> datetime:
    """The date and time, in UTC."""
    return datetime.now(UTC)


def pause(seconds: float) -> None:
    """Sleeps for ``seconds``. Use it only between the polls of a wait that has a deadline."""
    time.sleep(max(0.0, seconds))


@dataclass(frozen=True)
class Deadline:
    """A deadline on the monotonic clock, ``seconds`` after its creation."""

    seconds: float
    started: float = field(default_factory=now)

    @property
    def left(self) -> float:
        """Seconds that remain, never below 0."""
        return max(0.0, self.started + self.seconds - now())

    @property
    def spent(self) -> float:
        """Seconds since the deadline was created."""
        return now() - self.started

    @property
    def passed(self) -> bool:
        return self.left <= 0
