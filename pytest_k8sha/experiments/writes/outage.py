"""Measures the outage of the writes with the driver and the rules of traffic."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.probes import enforcement
from pytest_k8sha.experiments.probes.machine_load import overload
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.traffic.driver import PROPAGATION, TrafficDriver

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.outage import Fault
    from pytest_k8sha.experiments.probes.sample import Sample
    from pytest_k8sha.experiments.writes.objective import WritesObjective
    from pytest_k8sha.experiments.writes.stream import WriteStream
    from pytest_k8sha.experiments.writes.timeline import WritesTimeline

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class WriteOutage:
    """Evaluates the clauses of an objective that are not about lost writes. ``name`` is that of the primary."""

    def __init__(self, name: str, stream: WriteStream, objective: WritesObjective) -> None:
        self.source = Source(
            f"the store on {name}",
            self._samples,
            rate=objective.rate,
            timeout=objective.timeout,
            objective=objective.outage,
        )
        self._stream = stream
        self._driver = TrafficDriver([self.source])
        self._doubt = ""

    def await_start(self, timeout: float) -> None:
        """Raises `Inconclusive` unless the writes succeed steadily."""
        source = self.source
        if self._driver.await_start(timeout):
            raise Inconclusive(
                f"{source.name} does not acknowledge writes steadily within {source.timeout:g} s each, "
                f"even before a fault: {source.describe_latest()}",
                remedy=overload() or "make the writes faster, or lower rate=…",
            )

    @contextmanager
    def following(self) -> Iterator[None]:
        """Holds each fault of the block until the writes have recovered, or have missed a time limit."""
        with self._driver.following() as follower:
            yield
        self._doubt = follower.doubt

    def await_effects(self, block: Fault, doubt: str) -> None:
        """Waits until the writes have recovered from the test's ``block``. ``doubt`` says why no fault is known to have
        reached the store."""
        if not self.source.is_halted:
            clock.pause(PROPAGATION)
            self._driver.await_objective(since=block.end)

        self._driver.mark_changes(block, has_changes=not doubt)
        self._doubt = self._doubt or doubt

    def enforce(self, timeline: WritesTimeline) -> None:
        """Raises `AssertionError` if a clause is not met, and `Inconclusive` if the writes do not decide it."""
        outage = self.source.outage()
        judgements = enforcement.evaluate(outage, self._doubt)
        timeline.add_outage(self.source, outage)
        timeline.add_judgements(judgements)
        enforcement.enforce(self.source.name, outage, judgements)

    def _samples(self) -> list[Sample]:
        self._stream.raise_failure()  # it has ended the writes, so nothing must wait for them
        return self._stream.samples_within(self.source.timeout)
