"""Read-only traffic, for a service without a ledger."""

from __future__ import annotations

import re
from bisect import bisect_left
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Self

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, WaitTimeout
from pytest_k8sha.core.network import http_request
from pytest_k8sha.experiments.failover.mechanisms.base import Mechanism, MechanismFailed
from pytest_k8sha.experiments.failover.scenarios import ledger_detection
from pytest_k8sha.experiments.failover.scenarios.mechanism_watch import Look
from pytest_k8sha.experiments.failover.scenarios.traffic import Traffic, Writes
from pytest_k8sha.experiments.probes.availability import availability
from pytest_k8sha.experiments.probes.clients.protocols import KEPT
from pytest_k8sha.experiments.probes.measurement import Measurement
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.writes.data_loss.split_brain import AcknowledgedWrite

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.plan import Plan

STREAK = 20
"""Consecutive successful reads after which users count as served."""
GAPS = 10
"""If only some reads failed, the streak must be this many times the mean gap between two failures."""
STATUS_PERIOD = 0.2
NAME_THE_MEMBER = "set service.header or service.body to identify the cluster that sent a response"


class ReadTraffic(Traffic):
    """The traffic of users who only read.

    Takes the serving member from a response's header or body, or else from the status of the mechanism.

    Entering raises `Inconclusive` if the service does not respond reliably.
    """

    def __init__(
        self, plan: Plan, mechanism: Mechanism, folder: Path, cluster: ConnectedCluster
    ) -> None:
        super().__init__(plan.service, {}, folder, cluster)
        self._plan = plan
        self._mechanism = mechanism
        self._statuses: list[Look] = []
        self.neighbours = {}

    def __enter__(self) -> Self:
        target = self._target()
        timeout = ledger_detection.STARTUP_TIMEOUT + STREAK / self.rate
        self.by_status = not (target.instance or target.parse)
        self._poll()
        self.measurement = Measurement()
        with self.measurement as measurement:
            self.probe = measurement.add_probe(
                availability(
                    target, rate=self.rate, timeout=self.timeout, journal=self.cluster.guard.journal
                )
            )
            try:
                self.until(
                    lambda: self._streak(0.0) and self.answers(), timeout, "users are served"
                )
            except WaitTimeout as error:
                outage = self.probe.outage()
                problem = f"{outage.failed} of {outage.sent} reads of {target.name} failed before any fault"
                remedy = f"repair the service, or raise service.timeout ({self.timeout:g} s)"
                raise Inconclusive(problem, remedy=remedy) from error
            self._stack = measurement.pop_all()
        return self

    @property
    def sorts(self) -> dict[str, Writes]:
        return {}

    def answers(self) -> list[AcknowledgedWrite]:
        """The successful reads whose member is known."""
        members = ((self._member(sample), sample) for sample in self.probe.samples() if sample.ok)
        return [
            AcknowledgedWrite(member, sample.sent, sample.done, sample.k)
            for member, sample in members
            if member
        ]

    def write_outage(self) -> Outage:
        return Outage([])

    def served(self, fault: Fault) -> bool:
        return (
            bool(self._streak(fault.end or fault.start))
            and self.probe.outage().recovery_of(fault).bounded
        )

    def taken_over(self, first: str, fault: Fault) -> bool:
        """Whether ``first`` has stopped serving. If members share reads, a response from another one is not enough."""
        members = {self._member(sample) for sample in self._streak(fault.end or fault.start)} - {""}
        return bool(members) and first not in members and self.served(fault)

    def _streak(self, since: float) -> list[Sample]:
        """Returns the latest reads if enough succeeded in a row. Stops at a request in flight, which may still fail."""
        samples = sorted(self.probe.samples(), key=lambda sample: sample.k)
        # `k` numbers the requests, so this keeps those before the first gap.
        completed = [s for index, s in enumerate(samples) if s.k == samples[0].k + index]
        sent = [
            sample
            for sample in completed
            if sample.outcome is not RequestOutcome.MISSED and sample.sent >= since
        ]
        failed = [index for index, sample in enumerate(sent) if not sample.ok]
        needed = max(STREAK, GAPS * (failed[-1] - failed[0]) // len(failed)) if failed else STREAK
        streak = sent[failed[-1] + 1 :] if failed else sent
        return streak[-needed:] if len(streak) >= needed else []

    def _poll(self) -> None:
        """Reads the status in the scenario's thread, so that it never overlaps a command."""
        started = clock.now()
        if self.by_status and not (
            self._statuses and started < self._statuses[-1].answered + STATUS_PERIOD
        ):
            with suppress(MechanismFailed):
                active = self._mechanism.status().active
                self._statuses.append(Look(started, clock.now(), active))

    def _member(self, sample: Sample) -> str:
        """Returns the member that served a read. The status counts only if it was the same before and after."""
        if not self.by_status:
            return sample.instance

        before = bisect_left(self._statuses, sample.sent, key=lambda status: status.answered) - 1
        after = bisect_left(self._statuses, sample.done, key=lambda status: status.asked)
        if (
            before < 0
            or after == len(self._statuses)
            or self._statuses[before].active != self._statuses[after].active
        ):
            return ""
        return self._statuses[after].active

    def _target(self) -> Target:
        """Returns the probe's target, with a way to tell the serving member from a response, if there is one.

        That is the plan's ``body`` pattern, or else its header, or else a member's name anywhere in the body.
        """
        service = self.service
        target = Target(self.service.url, fresh=True)
        reply = ledger_detection.first_answer(
            "GET", service.url, remedy="start the service, or correct service.url"
        )
        if reply.status >= 300:
            remedy = "set service.url to a page that returns 200, without a login or a redirect"
            raise Inconclusive(f"GET {target.name} returned {reply.status}", remedy=remedy)

        target = replace(target, status=(reply.status,))
        header = service.header
        if service.body:
            pattern = service.body
            self._require_member(
                _match(pattern, reply.text), f"service.body, in the first {KEPT} characters,"
            )
        elif header.lower() in reply.headers or "header" in service.model_fields_set:
            self._require_member(reply.headers.get(header.lower()), f"the header {header}")
            return replace(target, instance=f"header:{header}")
        else:
            # Longer names come first, so that "east-2" is not taken for "east".
            pattern = rf"\b({'|'.join(map(re.escape, sorted(self._plan.names, key=len, reverse=True)))})\b"
            if not (
                _match(pattern, reply.text)
                and all(self._names_itself(n, pattern) for n in self._plan.names)
            ):
                return target

        return replace(target, parse=lambda answer: _match(pattern, answer.body))

    def _require_member(self, name: str | None, source: str) -> None:
        if name not in self._plan.members:
            problem = f"{source} names no member"
            raise Inconclusive(
                problem, value=name, allowed=self._plan.names, remedy=NAME_THE_MEMBER
            )

    def _names_itself(self, name: str, pattern: str) -> bool:
        """Whether a member's own URL returns its name. A positive control: the name could be any word of the page."""
        url = self._plan.members[name].url
        try:
            return (
                url is not None
                and _match(pattern, http_request.ask("GET", url, timeout=self.timeout).text) == name
            )
        except OSError:
            return False


def _match(pattern: str, body: str) -> str | None:
    match = re.search(pattern, body[:KEPT])
    return match[1] if match else None
