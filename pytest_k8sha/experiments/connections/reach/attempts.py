"""Connects from each sender to each destination, and compares the outcome with the policies."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.models.network import unevaluated
from pytest_k8sha.models.network.connectivity_matrix import ConnectionOutcome, ProbeResult
from pytest_k8sha.models.network.endpoints import TCP

if TYPE_CHECKING:
    from pytest_k8sha.experiments.connections.reach.sources import Sender
    from pytest_k8sha.experiments.connections.reach.targets import Destination
    from pytest_k8sha.models.network.evaluate import Decision
    from pytest_k8sha.models.network.rules import Rules

_AT_ONCE = 4
"""Each connection is a process, which counts towards the memory limit of the sender's pod."""
_RETRY_INTERVAL = 0.5
_NOT_SENT = ProbeResult(ConnectionOutcome.UNSEEN, "no packet was sent")


@dataclass(frozen=True)
class ConnectionAttempt:
    """One connection: what the policies of Kubernetes decide, and what happened."""

    sender: Sender
    destination: Destination
    decision: Decision
    overruling: str = ""
    """The policies that are not evaluated, and can change the decision."""
    result: ProbeResult = _NOT_SENT

    @property
    def is_open(self) -> bool:
        return self.result.outcome.through

    @property
    def is_expected(self) -> bool:
        """Whether the policies can explain the outcome."""
        if not self.result.outcome.known:
            return False
        if self.is_open == self.decision.allowed or self.overruling:
            return True

        # Nothing has to listen on a further port.
        return self.result.outcome is ConnectionOutcome.REFUSED and not self.destination.is_primary

    def __str__(self) -> str:
        outcome = (
            "timed out" if self.result.outcome is ConnectionOutcome.BLOCKED else self.result.outcome
        )
        return f"{self.sender.name} -> {self.destination}: {outcome}"


def plan(
    rules: Rules, senders: Sequence[Sender], destinations: Sequence[Destination]
) -> list[ConnectionAttempt]:
    """Returns an attempt for each pair, with the decision of the policies. Sends nothing."""
    evaluator = rules.evaluator()
    attempts = []
    for sender, destination in product(senders, destinations):
        decisions = [
            evaluator.evaluate(sender.pod, pod, destination.protocol, port)
            for pod, port in destination.backends
        ]
        decision = next(filter(None, decisions), decisions[0])

        pod, _ = destination.backends[0]
        overruling = rules.overruling(sender.pod, pod, allowed=decision.allowed)
        names = unevaluated.names(overruling) if overruling else ""
        attempts.append(ConnectionAttempt(sender, destination, decision, names))
    return attempts


def send(
    attempts: Sequence[ConnectionAttempt], retry_timeout: float, *, needs_all: bool
) -> list[ConnectionAttempt]:
    """Returns the TCP attempts with their results.

    A network needs a moment for a new pod, policy or Service. So an outcome that the policies do not explain is tried
    again for ``retry_timeout`` seconds. Without ``needs_all``, one allowed and open connection ends that.
    """
    tcp = [attempt for attempt in attempts if attempt.destination.protocol == TCP]
    latest = parallel_map(_connect, tcp, workers=_AT_ONCE)

    deadline = clock.Deadline(retry_timeout)
    while not (deadline.passed or all(attempt.is_expected for attempt in latest)):
        if not needs_all and any(each.is_open and each.is_expected for each in latest):
            break

        # All of them: a Service can lead to another pod each time, and one timeout must not hide an open port.
        clock.pause(_RETRY_INTERVAL)
        latest = parallel_map(_connect, tcp, workers=_AT_ONCE)
    return latest


def _connect(attempt: ConnectionAttempt) -> ConnectionAttempt:
    result = attempt.sender.connect(attempt.destination.ip, attempt.destination.port)
    return replace(attempt, result=result)
