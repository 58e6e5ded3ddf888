"""Chooses the faults on single operations and calls.

A fault on a whole dependency usually ends the request at the first call. These faults reach the later calls, where the
application has already done a part of its work.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.fault import CallFault
from pytest_k8sha.experiments.calls.runs import HTTP, Faults, Run

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.operations import Operation

_EACH_UP_TO = 5
"""An operation with more calls is most likely a loop, of which only the first two and the last call are broken."""


def call_numbers(operation: Operation) -> list[int]:
    """Returns the numbers of the calls of an operation that get a fault of their own."""
    if operation.count > _EACH_UP_TO:
        return [1, 2, operation.count]
    return list(range(1, operation.count + 1))


@dataclass
class OperationPlan:
    """The faults on ``operations`` that can show more than the ``results`` so far."""

    operations: Sequence[Operation]
    results: Mapping[Faults, Run]
    has_invariants: bool

    def __iter__(self) -> Iterator[Faults]:
        planned: list[tuple[float, CallFault]] = []
        for operation in self.operations:
            for number in call_numbers(operation):
                start = operation.starts[number - 1]
                planned += [(start, fault) for fault in self._faults_on(operation, number)]

        # In this order, each run makes the call that the previous run broke, which shows that its caller has recovered.
        planned.sort(key=lambda entry: entry[0])
        faults = [fault for _, fault in planned]

        # Errors are more common than lost responses, so they come first in case the search ends early.
        faults.sort(key=lambda fault: fault.action == "drop-response")
        for fault in faults:
            yield (fault,)

    def _faults_on(self, operation: Operation, number: int) -> Iterator[CallFault]:
        if number == 1 and operation.name:
            yield from self._on_all_calls(operation)

        if number > 1 or self._needs_fault_on_first_call(operation):
            yield from self._failures(operation, number)

        if self._can_show_lost_response(operation, number):
            yield from self._lost_responses(operation, number)

    def _on_all_calls(self, operation: Operation) -> Iterator[CallFault]:
        status = CallFault(operation.dependency, "status", "503")
        if self._affected_others(status, operation):
            yield replace(status, operation=operation.name)

        # A dependency without a timeout is already a problem, and each further hang would last until its limit.
        hang = CallFault(operation.dependency, "hang")
        run = self.results.get((hang,))
        if run and run.timeout and not any(map(operation.matches, run.hits(hang))):
            yield replace(hang, operation=operation.name)

    def _affected_others(self, fault: CallFault, operation: Operation) -> bool:
        """Whether a fault on the whole dependency differs from the same fault on one operation."""
        run = self.results.get((fault,))
        if run:
            return not operation.is_only_target_of(run)

        # Until it has run, it is expected to affect the first operation.
        first = next(other for other in self.operations if other.dependency == fault.dependency)
        return operation != first

    def _needs_fault_on_first_call(self, operation: Operation) -> bool:
        """Whether the failure of only the first call can violate an invariant in a new way."""
        if not self.has_invariants:
            return False

        # A caller that ignores the failure of its first write goes on with the second.
        if operation.count > 1 and not operation.is_read:
            return True

        # A retry further up the chain also repeats the earlier work.
        return any(operation.is_retried_in(run) for run in self._runs_of(operation, "status"))

    def _failures(self, operation: Operation, number: int) -> Iterator[CallFault]:
        dependency = operation.dependency
        if operation.protocol in HTTP:
            faults = [CallFault(dependency, "status", "503", operation.name, number)]
        else:
            faults = [CallFault(dependency, "refuse", nth=number)]

        if operation.count > 1 and self._checks_timeouts(operation):
            faults.append(CallFault(dependency, "hang", "", operation.name, number))

        for fault in faults:
            yield fault
            if number > 1 and self._is_hidden_by_retry(fault, operation):
                yield replace(fault, onwards=True)

    def _can_show_lost_response(self, operation: Operation, number: int) -> bool:
        if operation.protocol == "tls":  # the proxy cannot tell a response from the handshake
            return False
        if operation.protocol in HTTP and not operation.is_read:
            return True

        # A GET request or a TCP connection may still change something, but only an invariant would notice.
        may_write = operation.protocol == "tcp" or operation.pattern.startswith("GET ")
        return may_write and self.has_invariants and number == 1

    def _lost_responses(self, operation: Operation, number: int) -> Iterator[CallFault]:
        fault = CallFault(operation.dependency, "drop-response", "", operation.name, number)
        yield fault

        run = self.results.get((fault,))
        if run is None:
            return

        is_checked_write = self.has_invariants and not operation.is_read
        if is_checked_write and self._is_hidden_by_retry(fault, operation):
            yield replace(fault, onwards=True)

        # Many callers handle a timeout differently from a broken connection.
        hangs = self._runs_of(operation, "hang")
        retries_timeouts = any(hang.timeout and operation.is_retried_in(hang) for hang in hangs)
        retries_only_timeouts = retries_timeouts and not operation.is_retried_in(run)
        is_undecided = self._checks_timeouts(operation) and not run.invariants.violations
        if retries_only_timeouts or is_undecided:
            yield replace(fault, value="hang")

    def _is_hidden_by_retry(self, fault: CallFault, operation: Operation) -> bool:
        """Whether a fault on one call showed nothing because of a retry, so that the retries have to fail too."""
        run = self.results.get((fault,))
        if run is None or run.failed or run.invariants.violations:
            return False
        return operation.is_retried_in(run)

    def _checks_timeouts(self, operation: Operation) -> bool:
        """Whether the operation has a timeout, and an invariant could notice what the caller does after it."""
        if not self.has_invariants or operation.is_read:
            return False
        return any(run.timeout for run in self._runs_of(operation, "hang"))

    def _runs_of(self, operation: Operation, action: str) -> Iterator[Run]:
        """Yields the runs whose only fault has this action, and affected the operation."""
        for faults, run in self.results.items():
            if len(faults) != 1 or faults[0].action != action:
                continue
            if any(operation.matches(call) for call in run.hits(faults[0])):
                yield run
