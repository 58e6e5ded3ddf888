"""The procedure that the disruptive checks share. A check names its clients and its fault, and judges the result::

    with trial([(shop, probing(cluster, target, objective, rate=10, timeout=2))]) as run:
        with run.inject("a pod is killed", pod_fault(cluster, ...), judge):
            ...  # what only this check observes during the fault
    for subject, probe in run.clients:
        probe.judge(judge, subject)

The requests, the fault and the rule for a recovery are those of a user's test. But a test ends when one limit is
missed, whereas a check has a finding for each limit, and so waits until all are decided.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.wait import parallel_map, wait_at_most
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.experiments.probes.recovery import LONGEST_STEADY
from pytest_k8sha.experiments.traffic.driver import RECOVERY, TrafficDriver

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults.experiment import Experiment
    from pytest_k8sha.experiments.probes.outage import Fault
    from pytest_k8sha.experiments.probes.target import Target

MAX_PARALLEL_STARTS = 8
"""The number of clients that start concurrently, so that a slow one does not delay the others."""

_LAST_POLL_TIMEOUT = 10.0
"""Seconds beyond a time limit for a busy machine to make the poll which shows that the limit was exceeded."""


class Trial[Subject](TrafficDriver):
    """The clients of a running `trial`, and its faults."""

    def __init__(self) -> None:
        super().__init__()
        self.clients: list[tuple[Subject, Probe]] = []
        """The subjects that get requests, each with its probe."""
        self.unreached: list[tuple[Subject, str]] = []
        """The subjects that get none, each with the reason."""

    @contextmanager
    def inject(
        self, name: str, experiment: Experiment, judge: Judge | None = None
    ) -> Iterator[Fault]:
        """Runs the experiment during the block, and then waits for the clients to recover. Yields the mark that their
        timelines get.

        Raises as `Experiment.running` does. With ``judge``, a cluster that does not recover is a finding instead.
        """
        running = experiment.running() if judge is None else experiment.judged(judge)
        with self.during(name, running):
            yield self.faults[-1]
        self.await_recovery()

    def await_recovery(self) -> None:
        """Waits until all clients have recovered, so that their last outages have an end. One that has not after a
        minute, or after the time that its objective allows, shows that in its samples."""
        allowed = [
            clause.limit + source.timeout + LONGEST_STEADY
            for source in self.sources
            for clause in source.time_limits
        ]
        if self.sources:
            self.await_steady(max([RECOVERY, *allowed]))

    def stop(self) -> None:
        """Ends the requests, and waits for those in flight, so that what happens next causes no errors. Idempotent."""
        self.halt()
        self.close()


@contextmanager
def trial[Subject = str](
    clients: Sequence[tuple[Subject, AbstractContextManager[Probe]]] = (),
) -> Iterator[Trial[Subject]]:
    """Sends the requests of each subject during the block. A subject whose probe raises `Inconclusive` at its start
    does not keep the others from being tested: it is listed in ``unreached``."""
    with Trial[Subject]() as run:

        def start(requests: AbstractContextManager[Probe]) -> Probe | str:
            try:
                return run.add_probe(requests)
            except Inconclusive as error:
                return error.problem

        probes = [requests for _, requests in clients]
        outcomes = parallel_map(start, probes, workers=MAX_PARALLEL_STARTS)
        for (subject, _), outcome in zip(clients, outcomes, strict=True):
            if isinstance(outcome, str):
                run.unreached.append((subject, outcome))
            else:
                run.clients.append((subject, outcome))

        try:
            yield run
        finally:
            run.halt()  # all at once, since each probe takes time to end


@contextmanager
def probing(
    cluster: ConnectedCluster, target: Target, objective: str | None, *, rate: float, timeout: float
) -> Iterator[Probe]:
    """Sends requests to a target during the block. With an ``objective``, it first measures a baseline, so that
    existing errors are not blamed on the fault. Raises `Inconclusive` if the target does not answer."""
    journal = cluster.guard.journal
    with availability(
        target, rate=rate, timeout=timeout, objective=objective, journal=journal
    ) as probe:
        if objective:
            probe.await_baseline()
        yield probe


@dataclass
class Stopwatch:
    """Measures the time from an event until a condition is true, or is still false ``limit`` seconds after it.
    ``since`` bounds the event on the monotonic clock, as `Report.injected` does.

    The condition returns None if it could not be read, which widens the bounds.
    """

    condition: Callable[[], bool | None]
    since: tuple[float, float]
    limit: float
    transition: ObservedTransition = field(default_factory=ObservedTransition)

    @property
    def is_decided(self) -> bool:
        return self.transition.hi is not None or self.transition.lo > self.limit

    def poll(self) -> None:
        earliest, latest = self.since
        asked = max(0.0, clock.now() - latest)
        is_true = self.condition()
        if is_true is not None:
            self.transition.look(so=is_true, asked=asked, answered=clock.now() - earliest)


def run_stopwatches(stopwatches: Sequence[Stopwatch], *, goal: str, interval: float = 0.2) -> None:
    """Polls until all are decided. They take turns in this thread: Ctrl-C does not reach other threads, whose waits
    would keep the fault in place."""

    def are_decided() -> bool:
        for stopwatch in stopwatches:
            if not stopwatch.is_decided:
                stopwatch.poll()
        return all(stopwatch.is_decided for stopwatch in stopwatches)

    end = max((stopwatch.since[1] + stopwatch.limit for stopwatch in stopwatches), default=0.0)
    timeout = max(0.0, end - clock.now()) + _LAST_POLL_TIMEOUT
    wait_at_most(are_decided, goal=goal, timeout=timeout, interval=interval, growth=1.0)


def time_until(
    condition: Callable[[], bool | None],
    since: tuple[float, float],
    *,
    goal: str,
    limit: float,
    interval: float = 0.2,
) -> ObservedTransition:
    """Runs one `Stopwatch`, and returns its time."""
    stopwatch = Stopwatch(condition, since, limit)
    run_stopwatches([stopwatch], goal=goal, interval=interval)
    return stopwatch.transition
