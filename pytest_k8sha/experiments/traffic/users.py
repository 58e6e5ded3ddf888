"""The metrics of `Cluster.traffic`. Reading a metric that the samples cannot support raises an error."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.experiments.probes.enforcement import NO_FAULT, describe_requests
from pytest_k8sha.experiments.probes.machine_load import overload
from pytest_k8sha.experiments.probes.outage import LEAST, MISSED_ALLOWED, Outage
from pytest_k8sha.experiments.probes.recovery import STEADY_SECONDS
from pytest_k8sha.experiments.probes.windows import blind

if TYPE_CHECKING:
    from collections import Counter

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class TrafficStats:
    """The results of the requests of `traffic`. Times are upper bounds in seconds, and infinite if requests failed
    until a fault was undone.

    For example::

        with cluster.traffic("service/shop") as users:
            cluster.restart("deployment/shop")
        assert users.failed == 0

    The block starts when the workloads behind the Service are rolled out, and requests have succeeded for one second.
    After it, the traffic continues until rollouts are complete, old pods have terminated, and three more seconds have
    passed. If requests still fail, it continues for up to one more minute.

    A redirect counts as a failure. Requests that fail after a fault is undone, as in a failback, add to the downtime,
    and their recovery is timed from the undo. An objective for ``recovery`` needs a fault in the block, or a change to
    the test's pods or Services. For a limit below 2 s, the default ``timeout`` and ``rate`` are adapted.

    The result is inconclusive if the sending process died, 10% of the requests were sent late, or none was sent for one
    second. Without an objective, printing the results does not count as reading them.

    If the test's fault begins outside the block, the objective is inconclusive.
    """

    def __init__(self, subject: str, rate: float, note_read: Callable[[str], None]) -> None:
        self._subject = subject
        self._rate = rate
        self._outage: Outage | None = None
        self._problem = ""
        """Why the samples may have missed failures; empty if they are complete."""
        self._note_read = note_read

    def _conclude(self, outage: Outage, problem: str = "") -> None:
        """Stores the samples after the traffic has ended."""
        self._outage = outage
        self._problem = problem or _incomplete(outage, self._rate)

    def _not_measured(self, problem: str) -> str:
        return f"the traffic was not measured throughout: {problem}; so far {self!r}"

    def _measured(self) -> Outage:
        if self._outage is None:
            problem = f"the traffic to {self._subject} is still running"
            raise UsageError(problem, remedy="read its metrics after the with block")

        if self._problem:
            raise Inconclusive(self._not_measured(self._problem))
        return self._outage

    @property
    def sent(self) -> int:
        """The number of requests."""
        return self._measured().sent

    @property
    def failed(self) -> int:
        """The number of requests that timed out, had no 2xx status, or lacked the expected text. A gRPC call needs
        the status OK, and a health check also SERVING. A function fails if it raises or returns False."""
        self._note_read("failed")
        return self._measured().failed

    @property
    def downtime(self) -> float:
        """The total time without a successful request."""
        self._note_read("downtime")
        outage = self._measured()
        return math.inf if outage.unrecovered else outage.total.hi

    @property
    def recovery(self) -> float:
        """The time from a fault until requests succeeded consistently; infinite if they never did."""
        self._note_read("recovery")
        outage = self._measured()
        if outage.recovery is None:
            raise Inconclusive(NO_FAULT)
        return math.inf if outage.unrecovered else outage.recovery.hi

    @property
    def answered_by(self) -> Counter[str]:
        """With a standby: the number of successful requests by cluster name."""
        self._note_read("answered_by")
        return self._measured().instances

    def latency(self, share: float = 0.99) -> float:
        """Returns the latency at this quantile, such as 0.99 for p99."""
        self._note_read("latency")
        return self._measured().latency(share).hi

    def __repr__(self) -> str:
        """pytest shows this below a failed assert."""
        outage = self._outage
        if outage is None:
            return f"<traffic to {self._subject}>"

        total, *by_fault = describe_requests(self._subject, outage)
        text = "; ".join([total, *by_fault]) if len(by_fault) > 1 else total
        if outage.unrecovered:
            text += "; until the fault was undone"
        return f"<{text}>"


def _incomplete(outage: Outage, rate: float) -> str:
    """Returns why the samples may have missed failures; empty if they are complete."""
    if outage.broken:
        return outage.broken
    if outage.sent < LEAST:
        return f"only {outage.sent} requests were sent"

    remedy = overload() or "run fewer other processes during the test, or lower the rate"
    if outage.missed > MISSED_ALLOWED * len(outage.samples):
        return f"{outage.missed} of {len(outage.samples)} requests were not sent in time ({remedy})"

    gap = max(STEADY_SECONDS, 2.5 / rate)
    if blind(outage.samples, gap, outage.began) >= outage.began:
        return f"no request was sent for {gap:g} s or more ({remedy})"
    return ""
