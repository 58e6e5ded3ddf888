"""The observations of one failover trial."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.failover.scenarios.traffic import RATE
from pytest_k8sha.experiments.probes.interval import Interval, worst
from pytest_k8sha.experiments.probes.outage import Fault, Outage, span
from pytest_k8sha.experiments.writes.data_loss.split_brain import AcknowledgedWrite, writer_terms

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.scenarios.alert_watch import AlertWatcher
    from pytest_k8sha.experiments.failover.scenarios.environment import Failback
    from pytest_k8sha.experiments.failover.scenarios.mechanism_watch import Watch
    from pytest_k8sha.experiments.faults.experiment import Report
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss


@dataclass
class Trial:
    """The observations of a scenario. ``faults`` lists its steps in order, on the clock of the samples; the first is
    the fault or command under test.

    ``acks`` and ``losses`` are by group of clients; ``unread`` says why the data loss is unknown.

    Raises `Inconclusive` if the primary did not serve users before the fault: then there was nothing to fail over from.
    """

    title: str
    first: str
    second: str
    faults: list[Fault]
    reads: Outage
    writes: Outage
    acks: dict[str, list[AcknowledgedWrite]]
    losses: dict[str, Loss]
    unread: str
    timeline: dict[str, Any]
    reports: list[Report] = field(default_factory=list)
    refused: str = ""
    """The mechanism's reason for refusing the command under test."""
    failed: str = ""
    """Why it is unknown whether the command was accepted."""
    returned: Failback | None = None
    """The failback; None if the primary stayed active."""
    late: dict[str, int] = field(default_factory=dict)
    """For each member that lost the write role, the number of responses to direct writes sent to it afterwards."""
    away: Loss | None = None
    """The users' data loss while the primary was down. Some of the data may have returned with it."""
    read: float = 0.0
    """When the users' data were read back during the fault; 0 if they never were."""
    watch: Watch | None = None
    """The polls of the mechanism's status during the fault."""
    given: Fault | None = None
    """When the fault was undone."""
    held: float = 0.0
    """The duration of the second fault, as a multiple of the time that the first failover took."""
    shared: bool = False
    """The primary keeps a share of the reads while another member is active."""
    alarm: AlertWatcher | None = None
    """The polls of the plan's alerts, if a whole cluster was lost."""
    no_ledger: str = ""
    """Why nothing was written. ``acks`` then holds the answered reads of users."""
    by_status: bool = False
    """Responses do not name their member, so the status of the mechanism is used."""
    rate: float = RATE

    def __post_init__(self) -> None:
        before = [ack for ack in self.acks["users"] if ack.settled <= self.fault.start]
        served = max(before, key=lambda ack: ack.settled).member if before else "no member"
        if served != self.first and not self.balanced:
            action = "answered users" if self.no_ledger else "acknowledged user writes"
            problem = f"{served} {action} before the fault instead of {self.first}, so no failover was tested"
            raise Inconclusive(f"{self.title}: {problem}")

    @property
    def outages(self) -> dict[str, Outage]:
        """The outage of each kind of user request."""
        if self.no_ledger:
            return {"reads": self.reads}
        return {"reads": self.reads, "writes": self.writes}

    @property
    def balanced(self) -> bool:
        """Whether the first member of a service without a ledger shared the reads with others before the fault."""
        members = {ack.member for ack in self.acks["users"] if ack.settled <= self.fault.start}
        return bool(self.no_ledger) and members > {self.first}

    @property
    def moved(self) -> bool:
        """Whether the standby served any user."""
        return any(ack.member == self.second for ack in self.acks["users"])

    def affected_users(self, until: float) -> bool:
        """Whether a user request failed between the first fault and ``until``."""
        failures = [sample for outage in self.outages.values() for sample in outage.failures]
        return any(self.fault.start <= sample.done < until for sample in failures)

    @property
    def home(self) -> float:
        """The time from which the primary may write again (see `return_time`)."""
        return return_time(self.first, self.acks, self.returned)

    @property
    def fault(self) -> Fault:
        return self.faults[0]

    @property
    def inject(self) -> Interval:
        """When the fault or command under test was injected."""
        return span(self.fault)

    def recovery(self, after: Fault | None = None) -> Interval:
        """Returns the seconds from a fault (by default the first) until both reads and writes had recovered."""
        return worst([outage.recovery_of(after or self.fault) for outage in self.outages.values()])

    def waited(self, after: Fault) -> Interval:
        """Returns the seconds of downtime between a step and the next one. The duration of the step itself does not
        count: a cluster may take a minute to start without affecting users."""
        until = min((step.start for step in self.faults if step.start > after.start), default=inf)
        totals = []
        for outage in self.outages.values():
            samples = [s for s in outage.samples if s.ok or after.start <= s.done < until]
            first = max((s.sent for s in samples if s.ok and s.done < after.start), default=-inf)
            last = min((s.sent for s in samples if s.ok and s.sent >= until), default=inf)
            totals.append(
                replace(outage, samples=[s for s in samples if first <= s.sent <= last]).total
            )
        return worst(totals)


def return_time(
    first: str, acks: Mapping[str, list[AcknowledgedWrite]], back: Failback | None
) -> float:
    """Returns when the failback was requested, or when the primary resumed writing, for a mechanism that fails back
    automatically; infinity if neither happened.

    An automatic failback counts only if users followed and no other member wrote afterwards: otherwise it is split
    brain.
    """
    requested = back.fault.start if back else inf
    terms = writer_terms([ack for group in acks.values() for ack in group])
    members = [term.member for term in terms]
    # An automatic failback looks like A, B, A: the primary writes last, and no other member has two terms.
    if len(members) < 3 or members[-1] != first or len({*members}) < len(members) - 1:
        return requested

    began = terms[-1].first.settled
    served = any(ack.member == first and began <= ack.settled < requested for ack in acks["users"])
    return began if served else requested
