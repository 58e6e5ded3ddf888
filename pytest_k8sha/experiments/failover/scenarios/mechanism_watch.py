"""Polls a failover mechanism for the active cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.polling import Poller

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.mechanisms.base import Mechanism


class Watch(Poller):
    """Polls a mechanism for the active cluster. Call `end` before sending a command: a mechanism may handle only one
    request at a time."""

    def __init__(self, mechanism: Mechanism) -> None:
        super().__init__("mechanism")
        self._mechanism = mechanism
        self._polls: list[Look] = []

    def decided(self, first: str, since: float, until: float) -> Interval:
        """Returns the interval in which the active member changed from ``first`` to another one.

        Raises `Inconclusive` if no poll between ``since`` and ``until`` saw the change.
        """
        decision = ObservedTransition(lo=since)
        problem = ""
        for poll in list(self._polls):
            if since <= poll.asked and poll.answered <= until:
                problem = poll.problem
                if not problem:  # a failed poll only widens the error bar
                    decision.look(so=poll.active != first, asked=poll.asked, answered=poll.answered)

        if decision.hi is None:
            reason = f": {problem}" if problem else ""
            raise Inconclusive(
                f"the mechanism did not report another active member while {first} was down{reason}"
            )

        return Interval(decision.lo, decision.hi)

    def look(self) -> float:
        started = clock.now()
        active = ""
        problem = ""
        try:
            active = self._mechanism.status().active
        except K8shaError as error:
            problem = str(error)

        self._polls.append(Look(started, clock.now(), active, problem))
        return PERIOD


PERIOD = 0.1
"""Seconds between two polls."""


class Look(NamedTuple):
    """One poll of the mechanism: the active member, or the ``problem`` that prevented reading it."""

    asked: float
    answered: float
    active: str
    problem: str = ""
