"""Measures the outage of the writes with the driver and the rules of traffic."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.probes import enforcement
from pytest_k8sha.experiments.probes.machine_load import load_per_cpu, overload
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.traffic.driver import PROPAGATION, TrafficDriver

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.outage import Fault, Outage
    from pytest_k8sha.experiments.writes.objective import WritesObjective
    from pytest_k8sha.experiments.writes.stream import WriteStream
    from pytest_k8sha.experiments.writes.timeline import WritesTimeline

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class WriteOutage(Source):
    """Evaluates the clauses of an objective that are not about lost writes. ``name`` is that of the primary."""

    def __init__(self, name: str, stream: WriteStream, objective: WritesObjective) -> None:
        super().__init__(
            f"the store on {name}",
            lambda: stream.samples_within(objective.timeout),
            rate=objective.rate,
            timeout=objective.timeout,
            objective=objective.outage,
        )
        self._driver = TrafficDriver([self])
        self._doubt = ""
        self._load = 0.0

    def outage(self) -> Outage:
        self._load = max(self._load, load_per_cpu())
        return replace(super().outage(), load=self._load)

    def await_start(self, timeout: float) -> None:
        """Raises `Inconclusive` unless the writes succeed steadily."""
        if self._driver.await_start(timeout):
            raise Inconclusive(
                f"{self.name} does not acknowledge writes steadily within {self.timeout:g} s each, "
                f"even before a fault: {self.describe_latest()}",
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
        if not self.is_halted:
            clock.pause(PROPAGATION)
            self._driver.await_objective(since=block.end)

        self._driver.mark_changes(block, has_changes=not doubt)
        self._doubt = self._doubt or doubt

    def enforce(self, timeline: WritesTimeline) -> None:
        """Raises `AssertionError` if a clause is not met, and `Inconclusive` if the writes do not decide it."""
        outage = self.outage()
        judgements = enforcement.evaluate(outage, self._doubt)
        timeline.add_outage(self, outage)
        timeline.add_judgements(judgements)
        enforcement.enforce(self.name, outage, judgements)
