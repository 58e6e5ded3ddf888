"""Read-only traffic, for a service without a ledger."""

from __future__ import annotations

import re
from bisect import bisect_left
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.network import http_request
from pytest_k8sha.experiments.failover.mechanisms.base import Mechanism, MechanismFailed
from pytest_k8sha.experiments.failover.scenarios import ledger_detection
from pytest_k8sha.experiments.failover.scenarios.mechanism_watch import Look
from pytest_k8sha.experiments.failover.scenarios.traffic import Traffic
from pytest_k8sha.experiments.probes.clients.protocols import KEPT
from pytest_k8sha.experiments.probes.outage import MIN_REQUESTS, Fault
from pytest_k8sha.experiments.probes.recovery import steady
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.writes.data_loss.split_brain import AcknowledgedWrite

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.plan import Plan

STEADY_READS = 20
"""The least reads in a row that show a recovery. Members may share the reads, so a short run can be chance."""
STATUS_PERIOD = 0.2
NAME_THE_MEMBER = "set service.header or service.body to identify the cluster that sent a response"


class ReadTraffic(Traffic):
    """The traffic of users who only read.

    Takes the serving member from a response's header or body, or else from the status of the mechanism.

    Entering raises `Inconclusive` if the service does not respond reliably.
    """

    def __init__(self, plan: Plan, mechanism: Mechanism, cluster: ConnectedCluster) -> None:
        super().__init__(plan.service, cluster)
        self._plan = plan
        self._mechanism = mechanism
        self._statuses: list[Look] = []

    def _start(self) -> None:
        target = self._target()
        self.by_status = not (target.instance or target.parse)
        self._poll()
        self._start_probe(target)
        self.probe.stable = STEADY_READS / self.rate

        # That many reads also show whether the members share them.
        def is_served() -> bool:
            return self.is_steady() and len(self.answers()) >= MIN_REQUESTS

        timeout = ledger_detection.STARTUP_TIMEOUT + MIN_REQUESTS / self.rate
        if not self.until(is_served, timeout, "users are served"):
            outage = self.probe.outage()
            problem = (
                f"{outage.failed} of {outage.sent} reads of {target.name} failed before any fault"
            )
            remedy = f"repair the service, or raise service.timeout ({self.service.timeout:g} s)"
            raise Inconclusive(problem, remedy=remedy)

    def answers(self) -> list[AcknowledgedWrite]:
        """The successful reads whose member is known."""
        members = ((self._member(sample), sample) for sample in self.probe.samples() if sample.ok)
        return [
            AcknowledgedWrite(member, sample.sent, sample.done, sample.k)
            for member, sample in members
            if member
        ]

    def taken_over(self, first: str, fault: Fault) -> bool:
        """Whether ``first`` has stopped serving. If members share reads, a response from another one is not enough."""
        # Its responses count as failures, so the run without them must be longer than chance explains.
        without_first = [
            sample._replace(outcome=RequestOutcome.ERROR)
            if sample.ok and self._member(sample) == first
            else sample
            for sample in self.probe.samples()
        ]
        by_others = steady(without_first, stable=self.probe.stable)
        after_fault = [sample for sample in by_others if sample.sent > fault.start]
        return any(map(self._member, after_fault)) and self.served(fault)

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
                and _match(pattern, http_request.ask("GET", url, timeout=self.service.timeout).text)
                == name
            )
        except OSError:
            return False


def _match(pattern: str, body: str) -> str | None:
    match = re.search(pattern, body[:KEPT])
    return match[1] if match else None
