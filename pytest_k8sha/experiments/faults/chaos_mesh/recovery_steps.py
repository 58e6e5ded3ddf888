"""Records the steps of a recovery, and retries changes while the Chaos Mesh webhooks are unavailable."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from pytest_k8sha.core import clock as _clock
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, WaitTimeout
from pytest_k8sha.core.wait import eventually

CONTROLLER_TIMEOUT = 90.0
"""Seconds to wait for an unavailable controller. Until it returns, nothing is undone and its webhooks reject every
change."""


class NotUndone(EnvironmentFailure):
    """All recovery steps have run, and part of the fault remains."""


class Gone(Exception):
    """The object to change no longer exists."""


@dataclass(frozen=True)
class RecoveryStep:
    """One step, timed in seconds from the start of the recovery. ``said`` describes its result."""

    name: str
    began: float
    ended: float
    said: str

    def __str__(self) -> str:
        return f"{self.name} ({self.ended - self.began:.1f} s): {self.said}"


@dataclass
class RecoverySteps:
    """The completed steps, in order. ``wait`` scales every timeout, for tests."""

    wait: float = 1.0
    done: list[RecoveryStep] = field(default_factory=list)
    clock: _clock.Deadline = field(default_factory=lambda: _clock.Deadline(0))

    @property
    def now(self) -> float:
        """Seconds since the recovery started."""
        return self.clock.spent

    def add(self, name: str, began: float, outcome: str) -> None:
        """Records a step that started at ``began`` and has just ended."""
        self.done.append(RecoveryStep(name, began, self.now, outcome))

    def change(self, subject: str, act: Callable[[], object]) -> None:
        """Sends a change to ``subject``, and retries while the Chaos Mesh webhooks do not respond.

        Raises `Gone` if the object does not exist, `NotUndone` if the webhooks stay unavailable, or `ApiError` for any
        other rejection.
        """

        def once() -> bool:
            try:
                act()
            except ApiError as error:
                if error.status == 404 or (error.status == 409 and "uid" in error.message):
                    raise Gone from error  # UID conflict: another object has this name
                if error.status >= 500 and "webhook" in error.message:
                    return False
                raise
            return True

        try:
            eventually(
                once,
                what="the Chaos Mesh webhooks admit the change",
                timeout=CONTROLLER_TIMEOUT * self.wait,
                interval=0.5,
                describe=lambda _: "they do not answer",
            )
        except WaitTimeout as error:
            problem = f"{subject} cannot be changed: {error}"
            raise NotUndone(
                problem, remedy="restore the Chaos Mesh controller, then run `k8sha recover`"
            ) from error
