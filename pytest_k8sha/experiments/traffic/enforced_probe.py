"""`pytest_k8sha.availability`: a probe that learns of the test's faults, and fails the test if it misses its objective.

The suites judge their probes themselves, and use `pytest_k8sha.experiments.probes.availability`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.core.assertions import blocks, caller
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes import enforcement
from pytest_k8sha.experiments.probes.availability import SETTLE, Probe
from pytest_k8sha.experiments.probes.availability import availability as plain_probe
from pytest_k8sha.experiments.probes.fault_events import measured_test, observing
from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch
from pytest_k8sha.experiments.probes.summary import summary
from pytest_k8sha.experiments.traffic.block import MeasuredBlock

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.outage import Outage
    from pytest_k8sha.experiments.probes.sample import Sample
    from pytest_k8sha.experiments.probes.target import Target

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class _EnforcedProbe(Probe):
    """It is evaluated when the test ends, since the test may still call `judge` after the block."""

    _verdict: Verdict | None = None
    """What `judge` has reported."""
    _is_asserted = False
    _doubt = ""

    @cached_property
    def _block(self) -> MeasuredBlock:
        return MeasuredBlock(self, self.name, FaultWatch(), only_blocks=True)

    def __enter__(self) -> Self:
        blocks.note_entered(self)
        super().__enter__()

        # Without an objective, nothing depends on the changes in the clusters.
        following = self._block.running() if self.objective else observing(self._block.follower)
        self._stack.enter_context(following)
        return self

    def __exit__(self, *exception: object) -> None:
        block = self._block
        was_interrupted = any(part is not None for part in exception)
        awaits_verdict = self.objective is not None and self._verdict is None
        try:
            if awaits_verdict and not (was_interrupted or self.is_halted):
                block.await_rollouts()
                if self.faults or measured_test.needs_fault:
                    block.await_effects(block.driver.last_change())
        finally:
            super().__exit__(*exception)

        block.driver.mark_failbacks()
        if self.objective is not None:
            self._doubt = enforcement.INTERRUPTED if was_interrupted else ""
            block.look_for_fault(is_url=True)
            blocks.check_at_end(self._enforce, self._timelines)
        elif measured_test.needs_fault and not was_interrupted:
            blocks.check_at_end(block.check_unread)

    def judge(
        self, judge: Judge, subject: object = "", *, name: str = "", about: object = None
    ) -> None:
        super().judge(judge, subject, name=name, about=about)
        self._verdict = self.outage().verdict()

    def await_recovery(self, timeout: float = 60.0) -> None:
        if caller.is_direct():
            self._block.note_read("await_recovery")
        super().await_recovery(timeout)

    def samples(self) -> list[Sample]:
        if caller.is_direct():
            self._block.note_read("samples")
        return super().samples()

    def outage(self) -> Outage:
        if caller.is_direct():
            self._block.note_read("outage")
        outage = super().outage()
        return replace(outage, on_verdict=lambda: self._note_verdict(outage))

    def _note_verdict(self, outage: Outage) -> None:
        if caller.is_asserting_equality() and outage.verdict() is not Verdict.PASSED:
            self._is_asserted = True

    def _enforce(self) -> None:
        # A test that asserts the verdict itself may expect a failure.
        if self._is_asserted:
            return

        # A pass from inside the block does not cover the requests that followed it.
        if self._verdict in {None, Verdict.PASSED}:
            outage = self.outage()
            enforcement.enforce(self.name, outage, self._block.judgements(outage, self._doubt))

    def _timelines(self) -> list[dict[str, Any]]:
        outage = self.outage()
        if self._verdict is not None and self._verdict is outage.verdict():
            return []  # the judge has it

        return [summary(self, outage, self.name, self._block.judgements(outage, self._doubt))]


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
    """Returns an open-loop probe of a service from this machine: request k is sent at t0 + k / ``rate``, regardless of
    earlier requests, and times out after ``timeout`` seconds.

    For example::

        with availability("http://127.0.0.1:8080/", objective="downtime <= 5s") as probe:
            with probe.fault("the server is restarted"):
                restart_server()

    ``target`` is a `Target`, a URL that one accepts, or a [function](fault-injection.md#your-own-client). For a
    Service, use `Cluster.traffic`. ``objective`` is, for example, ``downtime <= 5s, error_rate < 0.1%``. Unless it is
    met, the running test fails when it ends. It is inconclusive if nothing happened during the block: no fault, no
    change in a cluster of the test, and no outage. Without an objective, one failed request fails the test, unless the
    test reads the results or awaits the recovery. Printing them does not count.

    ``settle`` is the timeout for the first success; 0 does not wait. ``samples`` is a file to keep the samples in, one
    per line; without it they are discarded when the probe ends. ``journal`` records the probe's process.

    Raises `UsageError` for a rate outside 1 to 1,000 per second, an invalid objective, or one that this rate and
    timeout cannot resolve.

    A time limit must span at least 20 samples, and must not be shorter than ``timeout``. A percentile limit must not be
    longer than ``timeout``. An API server gets at most 100 requests a second. Use the lowest rate that the objective
    allows: each request over TLS needs a handshake, which can keep a CPU-starved server from recovering.

    To expect a missed objective in a test, write ``assert probe.outage().verdict() == "failed"``. Outside pytest, check
    the verdict yourself.
    """
    if isinstance(target, str) and target.lower().startswith(("service/", "services/", "svc/")):
        raise UsageError(
            "availability takes a URL or a function, not the name of a Service",
            value=target,
            remedy=f'write `with cluster.traffic("{target}", objective=…):`',
        )

    validated = plain_probe(
        target, rate=rate, timeout=timeout, objective=objective, samples=samples
    )
    probe = _EnforcedProbe(
        validated.target,
        rate=rate,
        timeout=timeout,
        objective=validated.objective,
        settle=settle,
        samples=validated.path,
        journal=journal,
    )
    blocks.note_created(probe, "availability")
    return probe
