"""``with availability("http://…", rate=20) as probe:`` runs a probe alongside a test and measures the downtime.

The requests are sent by a separate process (`experiments.probes.sender`), which appends a sample for each to a file.
`Probe` starts and stops that process, and reads the file. The analysis is in `pytest_k8sha.experiments.probes.outage`.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Self

from pytest_k8sha.core import clock, temporary
from pytest_k8sha.core.errors import Inconclusive, StartFailed, UsageError, WaitTimeout
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.probes.function_target import FunctionSender, FunctionTarget
from pytest_k8sha.experiments.probes.machine_load import load_per_cpu
from pytest_k8sha.experiments.probes.objective import FASTEST, Objective
from pytest_k8sha.experiments.probes.outage import MIN_REQUESTS, WINDOW, Fault, Outage
from pytest_k8sha.experiments.probes.recovery import LONGEST_STEADY
from pytest_k8sha.experiments.probes.sample import (
    RequestOutcome,
    Sample,
    SampleFile,
    as_missed,
    completed,
)
from pytest_k8sha.experiments.probes.sender_process import SenderProcess
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.probes.target import Target

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.journal import Journal

SLOWEST = 1.0
"""The lowest rate of a probe, in requests per second."""
START_DEADLINE = 120.0
"""Seconds for the probe's process to send its first request. It can start slowly on a busy machine."""
STOP_DEADLINE = 30.0
"""Seconds for the probe's process to exit after the stop command, once its last request has timed out."""
SETTLE = 30.0
"""Seconds to wait for the first success: busy nodes learn late about a new Service or new pods."""
BASELINE = 12.0
"""The longest time, in seconds, to measure the baseline before a fault."""


@dataclass
class Mark:
    """A fault that is being injected: see `Probe.fault`."""

    fault: Fault

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        # Unless `injected` was called, the injection took the whole block.
        if self.fault.end is None:
            self.fault.end = clock.now()
            self.fault.has_failed = error_type is not None
        else:
            self.fault.undone = clock.now()

    def injected(self, began: float | None = None, ended: float | None = None) -> None:
        """Marks the end of the injection. The end of the block then marks when the fault was undone.

        ``began`` and ``ended`` give more exact times of the injection, on the monotonic clock.
        """
        self.fault.start = self.fault.start if began is None else began
        self.fault.end = clock.now() if ended is None else ended


class Probe(Source):
    """A running probe, returned by `availability`. Use it as a context manager.

    Entering waits for the first success, so that no fault is injected into a target that was already down. It raises
    `Inconclusive` without a success within ``settle`` seconds, and `StartFailed` if the probe's process does not start.

    For example::

        probe: Probe = availability(apiread(cluster), objective="downtime <= 5s")

    A request that would be more than half a period late is *missed*: neither a success nor a failure. If more than 10%
    are missed, rates get no verdict. A probe never passes if the service was never up, its process died, no request was
    sent after a fault, or there were too few requests for the objective (99.9% needs 1,000).

    The time in which the probe's process did not run is added to the timeout of the requests in flight, and so is not
    blamed on the service. The record has the totals and the SHA-256 of the samples, but not the samples.

    The faults of `Cluster` and of `Chaos` mark themselves on a running probe. The section *Availability* of the report
    has a row and a timeline for each probe.
    """

    def __init__(
        self,
        target: Target,
        *,
        rate: float,
        timeout: float,
        objective: Objective | None,
        settle: float,
        samples: Path | None,
        journal: Journal | None,
    ) -> None:
        super().__init__(
            target.name, self._file_samples, rate=rate, timeout=timeout, objective=objective
        )
        self.target = target
        self.path = samples
        self._settle = settle
        self._journal = journal
        self._stack = ExitStack()
        self._file: SampleFile | None = None
        self._sender: SenderProcess | FunctionSender | None = None
        self._has_ended = False
        self._load = 0.0
        self._has_baseline = False
        self._broken = ""
        self._reading = threading.Lock()

    def __enter__(self) -> Self:
        with self._stack as stack:
            file = self._start(stack)
            self.count_from(file.head["t0"])
            if self._settle > 0:
                self._await_success(file)
            # The start succeeded, so the cleanup moves to `__exit__`.
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def halt(self) -> None:
        """Stops sending without waiting for requests in flight, so that several probes can stop at once. Idempotent."""
        if self._sender and not self._sender.exit_reason and not self.is_halted:
            self._sender.halt()
        super().halt()

    @contextmanager
    def fault(self, name: str) -> Iterator[Mark]:
        """Marks the block as a fault, on the clock of the samples.

        The injection lasts for the whole block, or until `Mark.injected` is called. In that case the end of the block
        marks when the fault was undone.
        """
        fault = Fault(name, clock.now())
        self.faults.append(fault)
        with Mark(fault) as mark:
            yield mark

    def samples(self) -> list[Sample]:
        """Returns all samples since the first success. Those lost in a tunnel count as missed. Thread-safe."""
        samples = super().samples()
        return as_missed(
            samples, self.target.lost_in_tunnel(samples), "the tunnel was slow or down"
        )

    def has_timeouts(self) -> bool:
        """Whether a request has timed out so far, even if `samples` blames that on a slow tunnel."""
        return any(sample.outcome is RequestOutcome.TIMEOUT for sample in super().samples())

    def _file_samples(self) -> list[Sample]:
        if self._file is None:
            return []

        with self._reading:
            if self._sender and not self._has_ended:
                self._file.more()
                self._load = max(self._load, load_per_cpu())
            return list(self._file.samples)

    def outage(self) -> Outage:
        """Returns the analysis of the samples; inside the block, of those so far.

        It has the intervals ``longest``, ``total`` and ``recovery`` in seconds, and ``windows``, ``error_rate``,
        ``latency(0.99)``, ``budget_used``, ``missed`` and ``verdict()``.

        - The upper bound of ``longest`` is the longest time without a success, even if no request failed. A second or
          more of missed requests also widens ``total`` and ``recovery``.
        - ``total`` does not add up outages that each fell between two requests. If the service is up for less than one
          period between two outages, they appear as one, and the lower bound is too high by that time.
        - ``recovery`` lasts at least from the end of the injection to the last failure, and at most from its start to
          the next success. It includes every failure until the next fault, because effects can be delayed; a fault
          during an outage does not restart the clock. It has no upper bound until the service has recovered, as for
          `await_recovery`.
        - Rates and percentiles start at the first fault, so that earlier traffic does not dilute the errors. A failed
          request counts as infinitely slow.
        """
        target = self.target

        # The service may have failed these requests too, so no objective can pass.
        lost = target.lost_in_tunnel(super().samples())
        broken = self._broken or (self._sender.problem if self._sender else "")
        if lost and not broken:
            broken = f"{len(lost)} of the requests failed while the tunnel through the API server was slow or down"

        return replace(
            super().outage(),
            broken=broken,
            relayed=target.relayed,
            unseen=target.blind_spot,
            has_baseline=self._has_baseline,
            load=self._load,
        )

    def await_baseline(self, timeout: float = BASELINE) -> None:
        """Measures the service before the first fault, so that existing errors are not blamed on the fault. Waits for
        30 requests or, after an error, for 100 consecutive successes; at most ``timeout`` seconds."""
        self._has_baseline = True

        def error_free() -> bool:
            samples = self.samples()
            sent = completed(samples, first=min((sample.k for sample in samples), default=0))
            return len(sent) >= MIN_REQUESTS and all(sample.ok for sample in sent[-WINDOW:])

        wait_at_most(
            error_free, goal=f"the baseline of {self.target.name}", timeout=timeout, growth=1.0
        )

    def await_recovery(self, timeout: float = 60.0) -> None:
        """Waits until the service has recovered from the last fault: five successes in a row that span one second, or
        up to five seconds if errors were intermittent.

        Raises `WaitTimeout` after ``timeout`` seconds.
        """
        since = self.faults[-1].end if self.faults else None
        if self.outage().has_only_steady_errors:
            timeout = min(timeout, LONGEST_STEADY + self.timeout)  # these errors will not end

        eventually(
            lambda: self.steady_until(since or 0.0),
            what=f"{self.name} answers steadily",
            timeout=timeout,
            growth=1.05,
            accept=math.isfinite,
            describe=lambda _: self.describe_latest(),
        )

    def raise_mistake(self) -> None:
        """Raises the first error in the code of a function that is the target, such as a `TypeError`.

        :meta private:
        """
        if self._sender and self._sender.mistake:
            raise self._sender.mistake

    def _start(self, stack: ExitStack) -> SampleFile:
        """Starts the sender, and returns its sample file once it has a header. ``stack`` gets the cleanup."""
        config = stack.enter_context(self.target.opened(self.rate))
        folder = stack.enter_context(temporary.folder())
        path = self.path or folder / "samples.jsonl"
        path.parent.mkdir(parents=True, exist_ok=True)
        target = {**config, "timeout": self.timeout, "private": str(folder)}
        order = {"target": target, "rate": self.rate, "timeout": self.timeout, "samples": str(path)}
        self._file = file = SampleFile(path, self.target.parse)

        sender: SenderProcess | FunctionSender
        if isinstance(self.target, FunctionTarget):
            sender = FunctionSender(self.target, order)
        else:
            sender = SenderProcess(order, folder, self._journal)
        self._sender = sender
        stack.callback(self._end, sender, file)

        def has_sent() -> bool:
            if sender.exit_reason:
                problem = f"the probe of {self.name} exited at startup ({sender.exit_reason})"
                raise StartFailed(problem)
            file.more()
            return bool(file.head)

        condition = f"the probe of {self.name} sends its first request"
        eventually(has_sent, what=condition, timeout=START_DEADLINE, interval=0.02)
        return file

    def _await_success(self, file: SampleFile) -> None:
        """Waits for the first success, from which samples count. Raises `Inconclusive` without one."""

        def success() -> float:
            file.more()
            self.raise_mistake()
            return min((s.sent for s in file.samples if s.ok), default=0.0)

        try:
            first_success = eventually(
                success,
                timeout=self._settle,
                interval=0.02,
                describe=lambda _: self.describe_latest(),
            )
        except WaitTimeout as error:
            problem = f"{self.target.name} was never up: no success within {error.waited:.1f} s; {error.last}"
            remedy = "make sure that the target responds before the fault is injected"
            raise Inconclusive(problem, remedy=remedy) from error

        self.count_from(first_success)

    def _end(self, sender: SenderProcess | FunctionSender, file: SampleFile) -> None:
        """Stops the sender, waits for requests in flight, and reads the remaining samples."""
        try:
            self.halt()
        finally:
            sender.end(self.timeout + STOP_DEADLINE)

        self._file_samples()
        self._has_ended = True
        if not file.end:
            # The sender did not write its last line, so the samples end early and no objective can pass.
            last = max((sample.done for sample in file.samples), default=0.0)
            since = max(0.0, last - self.began)
            self._broken = f"the probe's process died ({sender.exit_reason}); nothing is known from {since:.1f} s on"

        if file.path.exists():
            self.digest = file.digest()


def availability(
    target: str | Target | Callable[[], object],
    *,
    rate: float = 20.0,
    timeout: float = 1.0,
    objective: str | None = None,
    settle: float = SETTLE,
    samples: Path | str | None = None,
    journal: Journal | None = None,
) -> Probe:
    """Like `pytest_k8sha.availability`, for code that marks the faults and evaluates the probe itself."""
    if not SLOWEST <= rate <= FASTEST:
        raise UsageError("the rate must be 1 to 1,000 requests per second", value=rate)
    if not 0 < timeout <= 60:
        raise UsageError("the timeout must be more than 0 and at most 60 seconds", value=timeout)

    parsed = Objective.parse(objective) if objective is not None else None
    if parsed:
        parsed.fit(rate, timeout)

    path = Path(samples) if samples else None
    if path and path.exists():
        raise UsageError("the sample file already exists", value=str(path))

    return Probe(
        as_target(target),
        rate=rate,
        timeout=timeout,
        objective=parsed,
        settle=settle,
        samples=path,
        journal=journal,
    )


def as_target(target: str | Target | Callable[[], object]) -> Target:
    """Returns the target for a URL or a function. Raises `UsageError` for anything else."""
    if isinstance(target, Target):
        return target
    if isinstance(target, str):
        return Target(target)
    if callable(target):
        return FunctionTarget(function=target)

    raise UsageError(
        "the target is neither a URL nor a function",
        value=type(target).__name__,
        remedy="pass a function without calling it",
    )
