"""``with availability("http://…", rate=20) as probe:`` runs a probe alongside a test and measures the downtime.

The requests are sent by a separate process (`experiments.probes.sender`), which appends a sample for each to
a file. `Probe` starts and stops that process, reads the file, and keeps the times of the faults. The analysis is in
`pytest_k8sha.experiments.probes.outage`.
"""

from __future__ import annotations

import json
import math
import os
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Self

from pytest_k8sha.core import clock, temporary
from pytest_k8sha.core.errors import Inconclusive, StartFailed, UsageError, WaitTimeout
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.probes.objective import FASTEST, Objective
from pytest_k8sha.experiments.probes.outage import MIN_REQUESTS, WINDOW, Fault, Outage
from pytest_k8sha.experiments.probes.recovery import LONGEST_STEADY
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample, SampleFile, completed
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
        self._program: processes.Program | None = None
        self._pipe = -1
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
        if self._program is not None and self._program.code is None and not self.is_halted:
            os.write(self._pipe, b"stop")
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
        return _as_missed(samples, self.target.lost_in_tunnel(samples))

    def has_timeouts(self) -> bool:
        """Whether a request has timed out so far, even if `samples` blames that on a slow tunnel."""
        return any(sample.outcome is RequestOutcome.TIMEOUT for sample in super().samples())

    def _file_samples(self) -> list[Sample]:
        if self._file is None:
            return []

        with self._reading:
            if self._program is not None:
                self._file.more()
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
          the next success. It includes every failure until the next fault, because effects can be delayed. It has no
          upper bound until five successes that span one second have followed.
        - Rates and percentiles start at the first fault, so that earlier traffic does not dilute the errors. A failed
          request counts as infinitely slow.
        """
        target = self.target

        # The service may have failed these requests too, so no objective can pass.
        lost = target.lost_in_tunnel(super().samples())
        broken = self._broken
        if lost and not broken:
            broken = f"{len(lost)} of the requests failed while the tunnel through the API server was slow or down"

        return replace(
            super().outage(),
            broken=broken,
            relayed=target.relayed,
            unseen=target.blind_spot,
            has_baseline=self._has_baseline,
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

    def _start(self, stack: ExitStack) -> SampleFile:
        """Starts the probe's process, and returns its sample file once it has a header. ``stack`` gets the cleanup."""
        config = stack.enter_context(self.target.opened(self.rate))
        folder = stack.enter_context(temporary.folder())
        path = self.path or folder / "samples.jsonl"
        path.parent.mkdir(parents=True, exist_ok=True)
        config_file = folder / "order.json"
        log = folder / "log"
        config_file.touch(mode=0o600)  # headers may carry credentials
        target = {**config, "timeout": self.timeout, "private": str(folder)}
        order = {"target": target, "rate": self.rate, "timeout": self.timeout, "samples": str(path)}
        config_file.write_text(json.dumps(order))
        self._file = file = SampleFile(path, self.target.parse)

        # The journal entry comes first, so that a crash cannot leave a process that nothing records.
        entry = (
            self._journal.intent("process", place=str(folder), role="probe") if self._journal else 0
        )
        read_end, self._pipe = os.pipe()
        try:
            self._program = program = processes.start(
                [
                    sys.executable,
                    "-m",
                    "pytest_k8sha.experiments.probes.sender",
                    config_file,
                    str(read_end),
                ],
                log=log,
                # Ctrl-C goes to the test only; the pipe closes when the parent exits.
                detached=True,
                pass_fds=[read_end],
            )
        finally:
            os.close(read_end)

        stack.callback(self._end, program, file, entry, log)
        if self._journal:
            self._journal.made(entry, pid=program.pid, created=program.id.created)

        def has_sent() -> bool:
            if program.code is not None:
                problem = f"the probe of {self.target.name} exited at startup"
                raise StartFailed(problem, logs={log: log.read_text()[-2000:]})
            file.more()
            return bool(file.head)

        condition = f"the probe of {self.target.name} sends its first request"
        eventually(has_sent, what=condition, timeout=START_DEADLINE, interval=0.02)
        return file

    def _await_success(self, file: SampleFile) -> None:
        """Waits for the first success, from which samples count. Raises `Inconclusive` without one."""

        def success() -> float:
            file.more()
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

    def _end(self, program: processes.Program, file: SampleFile, entry: int, log: Path) -> None:
        """Stops the process, waits for requests in flight, and reads the remaining samples."""
        ending = "died"
        try:
            if program.code is None:
                self.halt()
                if program.wait(self.timeout + STOP_DEADLINE) is None:
                    program.end(grace=1.0)
                    ending = f"did not stop within {STOP_DEADLINE:g} s"
        finally:
            os.close(self._pipe)

        file.more()
        if not file.end:
            # The process did not write its last line, so the samples end early and no objective can pass.
            last = max((s.done for s in file.samples), default=0.0)
            last_line = (
                log.read_text(errors="replace").strip().splitlines()[-1:] if log.exists() else []
            )
            why = "; ".join([f"exit code {program.code}", *last_line])
            since = max(0.0, last - self.began)
            self._broken = (
                f"the probe's process {ending} ({why}); nothing is known from {since:.1f} s on"
            )

        self._program = None
        if file.path.exists():
            self.digest = file.digest()
        if self._journal and entry:
            self._journal.gone([entry])


def availability(
    target: str | Target,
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
    if not isinstance(target, Target):
        target = Target(target)

    return Probe(
        target,
        rate=rate,
        timeout=timeout,
        objective=parsed,
        settle=settle,
        samples=path,
        journal=journal,
    )


def _as_missed(samples: list[Sample], numbers: set[int]) -> list[Sample]:
    """Returns the samples, of which those with these numbers count as neither a success nor a failure."""
    if not numbers:
        return samples

    result = []
    for sample in samples:
        if sample.k in numbers:
            detail = "the tunnel was slow or down"
            result.append(
                Sample(sample.k, sample.scheduled, 0.0, 0.0, RequestOutcome.MISSED, detail=detail)
            )
        else:
            result.append(sample)
    return result
