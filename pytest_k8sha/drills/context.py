"""The state that the steps of a running drill share, and how they wait."""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import WaitTimeout
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.notifications.delivery import Delivery, Notification, send, with_index
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.drills.monitor import Monitor
from pytest_k8sha.drills.outage_causes.database_causes import DatabaseSearch
from pytest_k8sha.experiments.faults.experiment import ABORT_POLL_INTERVAL as LOOK_EVERY
from pytest_k8sha.experiments.faults.experiment import Aborted, Experiment

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.drills.checkpoint import Checkpoint
    from pytest_k8sha.drills.environment import Environment
    from pytest_k8sha.drills.recorder import Recorder
    from pytest_k8sha.experiments.probes.outage import Fault


@dataclass(frozen=True)
class StepOutcome:
    """The result of a step. ``fields`` are extra fields for its line in the record."""

    summary: str
    verdict: Verdict = Verdict.PASSED
    details: dict[str, Any] = field(default_factory=dict)
    fields: dict[str, Any] = field(default_factory=dict)

    @property
    def step_fields(self) -> dict[str, Any]:
        """All fields that the outcome sets in the step's line."""
        return {
            "verdict": self.verdict,
            "summary": self.summary,
            "details": self.details,
            **self.fields,
        }

    def with_findings(self, findings: Sequence[Finding]) -> StepOutcome:
        """Returns the outcome of a restore, given the findings about whether the restored objects work."""
        step = self
        skipped = [
            finding.subject for finding in findings if finding.verdict is Verdict.NOT_EVALUATED
        ]
        if skipped:
            step = replace(step, details=step.details | {"not evaluated": listed(skipped)})

        for verdict in (Verdict.FAILED, Verdict.INCONCLUSIVE):
            for finding in findings:
                if finding.verdict is verdict:
                    summary = f"{step.summary}; {finding.subject}: {finding.seen}"
                    return replace(step, summary=summary, verdict=verdict)
        return step


class Context:
    """The shared state of a drill. Aborts are cooperative: every wait calls `check`, so no step is interrupted in the
    middle of a change.

    ``armed`` enables the abort conditions, and ``rolling_back`` disables all aborts. ``stop_reason`` stops the parallel
    siblings of a failed step. ``fault`` is the latest fault, and ``experiments`` are those with an active fault.
    """

    def __init__(
        self,
        environment: Environment,
        recorder: Recorder,
        checkpoint: Checkpoint,
        interrupted: threading.Event,
    ) -> None:
        self.drill = environment.drill
        self.environment = environment
        self.recorder = recorder
        self.checkpoint = checkpoint
        self.interrupted = interrupted
        self.monitor = Monitor(self.drill.spec.objectives.stable)
        self.armed = self.rolling_back = False
        self.abort_reason = self.stop_reason = ""
        self.fault: Fault | None = None
        self.experiments: list[Experiment] = []
        self.leftovers: list[str] = []
        self.database_search = DatabaseSearch(environment)
        self._next_poll = clock.Deadline(0)
        self._lock = threading.Lock()

    def check(self) -> None:
        """Raises `Aborted` when the drill must stop."""
        if self.rolling_back:
            return

        with self._lock:
            if not self.abort_reason and (reason := self._reason_to_abort()):
                self.abort_reason = reason
                self.recorder.event("abort", reason)

        reason = self.abort_reason or self.stop_reason
        if reason:
            raise Aborted(reason)

    def _reason_to_abort(self) -> str:
        if self.recorder.failure or self.interrupted.is_set():
            return self.recorder.failure or "the drill was interrupted"
        if self.armed and self.drill.abort and self._next_poll.passed:
            self._next_poll = clock.Deadline(LOOK_EVERY)
            return self.monitor.abort_reason(self.drill.abort)
        return ""

    def wait[T](
        self, condition: Callable[[], T], timeout: float, interval: float = 0.1
    ) -> T | None:
        """Returns the first true value of ``condition``, or None after ``timeout`` seconds. Raises `Aborted`, and
        `WaitTimeout` if the last attempt raised an error."""

        def attempt() -> T:
            self.check()
            return condition()

        try:
            return eventually(
                attempt,
                what="the condition is read",
                timeout=timeout,
                interval=interval,
                growth=1.0,
            )
        except WaitTimeout as error:
            if error.__cause__ is not None:
                raise
            return None

    def await_recovery(self, since: float, timeout: float) -> bool:
        """Waits for the service, and returns whether it is up. Gives up when the outage exceeds the RTO, after a grace
        period of a few seconds for a recent repair to take effect."""
        grace = clock.now() + self.monitor.stable

        def give_up(_: object) -> bool:
            self.check()
            return self.monitor.first_failure(grace) is not None and self.is_overdue()

        self.check()
        return not self.monitor.await_steady(timeout, since=since, give_up=give_up)

    def is_overdue(self) -> bool:
        """Whether requests are still failing after the RTO has passed."""
        rto = self.drill.objectives.get("rto")
        return rto is not None and any(
            recovery.lo > rto.limit and not recovery.bounded
            for _, recovery in self.monitor.recoveries()[-1:]
        )

    def notify(self, event: str, title: str, text: str) -> list[Delivery]:
        """Sends a notification. A failed delivery is reported, and does not affect the verdict."""
        # A message about a tabletop of the past would read as if it were running.
        if not self.drill.receivers or self.drill.spec.held:
            return []

        notification = Notification(event, f"Drill {self.drill.name}: {title}", text)
        notification = with_index(notification, self.recorder.index_head)
        deliveries = list(send(self.drill.receivers, notification, redactor=self.recorder.redactor))
        for delivery in deliveries:
            if delivery.error:
                self.recorder.say(str(delivery))
        return deliveries
