"""Finds the smallest faults after which work is half-finished, or done twice."""

from __future__ import annotations

import math
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.calls.invariants import describe_error
from pytest_k8sha.experiments.calls.operations import Operation, operation_of, short_name
from pytest_k8sha.experiments.calls.problems import Problem
from pytest_k8sha.experiments.calls.runs import Faults, Run, describe

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.fault import Call, CallFault
    from pytest_k8sha.experiments.calls.search import Search


@dataclass
class Violations:
    """Interprets the invariants of a search, and the runs that lose a response."""

    search: Search

    def problems(self) -> list[Problem]:
        """Returns one problem for each kind and operation, with the smallest fault that causes it."""
        runs = [run for run in self.search.results.values() if self._shows_problem(run)]

        problems: list[Problem] = []
        for run in sorted(runs, key=_size):
            problem = self._problem(run)
            if not any(_explains(earlier, problem) for earlier in problems):
                problems.append(problem)
        return problems

    def confirm(self) -> None:
        """Repeats the run of each problem. If it does not occur again, the next larger fault takes its place."""
        repeated: set[Faults] = set()
        while True:
            runs = [
                problem.run for problem in self.problems() if problem.run.faults not in repeated
            ]
            if not runs:
                return

            repeated.add(runs[0].faults)
            self.search.confirm(runs[0])

    def unchecked(self) -> list[Run]:
        """Returns the runs in which the test ended before it had stated all of its invariants."""
        expected = set(self.search.baseline.invariants.names)
        return [run for run in self.search.results.values() if expected - set(run.invariants.names)]

    def doubts(self) -> list[str]:
        """Returns the invariants that could not be evaluated, and the violations that did not occur again."""
        reported = set[str]()
        for problem in self.problems():
            reported.update(problem.run.invariants.violations)

        doubts = []
        for run in self.search.violating:
            for name in sorted(run.invariants.violations.keys() - reported):
                cause = describe(run.faults) or "an earlier fault"
                doubts.append(f"{name} after {cause}: violated, but not in every such run")

        for faults, run in self.search.results.items():
            for name, error in run.invariants.errors.items():
                doubts.append(f"{name} after {describe(faults)}: {describe_error(error)}")
        return doubts

    def require_conclusive(self, *, stated_late: bool = False) -> None:
        """For a search without problems: raises `Inconclusive` unless it shows that the invariants hold.

        ``stated_late`` says that the test makes no call after it has stated its last invariant.
        """
        for run in self.search.violating:
            faults = describe(run.faults) or "an earlier fault"
            raise Inconclusive(
                f"{_consequence(run)} after {faults}, but not in every such run: {_errors(run)}",
                remedy="look for a race in the application, and raise `within` if its work ends later",
            )

        runs = list(self.search.results.values())
        for run in runs:
            run.invariants.require_evaluated(describe(run.faults))

        unchecked = self.unchecked()
        is_never_checked = all(run in unchecked for run in runs if run.failed)
        if unchecked and (stated_late or is_never_checked):
            raise Inconclusive(
                "when a request fails, the test ends before it states its invariants",
                remedy="move `@invariant` above the test's first request",
            )

        for run in runs:
            if self.search.has_invariants and self._has_missed_write(run):
                raise Inconclusive(
                    f"the invariants were not checked with {describe(run.faults)}, which affected no call",
                    remedy="let each run of the test make the same calls, and give the caller one replica",
                )

    def _has_missed_write(self, run: Run) -> bool:
        fault = run.faults[-1]
        if run.had_effect or not fault.operation:
            return False

        for operation in self.search.operations:
            if (operation.dependency, operation.name) == (fault.dependency, fault.operation):
                return not operation.is_read
        return False

    def _shows_problem(self, run: Run) -> bool:
        if not run.had_effect:
            return False
        if self.search.has_invariants:
            return bool(run.invariants.violations)

        # Without invariants, the test shows it if the failure of the call does not explain why it fails.
        operation = self._operation(run)
        if not (run.drops_response and run.error and operation):
            return False
        return self._has_run_twice(run) or self._survives_errors(operation)

    def _has_run_twice(self, run: Run) -> bool:
        operation = self._operation(run)
        if not operation or not operation.is_retried_in(run):
            return False
        return _succeeded(operation.calls_in(run)[-1])

    def _survives_errors(self, operation: Operation) -> bool:
        runs = [
            run
            for run in self.search.results.values()
            if run.faults[-1].action == "status" and operation.is_only_target_of(run)
        ]
        return bool(runs) and not any(run.failed for run in runs)

    def _operation(self, run: Run) -> Operation | None:
        """Returns the operation that the last fault affected, if it affected only one."""
        hits = run.hits(run.faults[-1])
        operations = {operation_of(call, self.search.operations) for call in hits}
        return operations.pop() if len(operations) == 1 else None

    def _problem(self, run: Run) -> Problem:
        if not run.drops_response:
            kind = "partial-work"
        elif self._has_run_twice(run):
            kind = "duplicate-work"
        else:
            kind = "lost-response"

        operation = self._operation(run)
        call = str(operation or run.faults[-1].dependency)
        if operation and operation.count > 1 and run.faults[-1].nth:
            call += f" (call {run.faults[-1].nth})"
        text = f"{_consequence(run)} when {_event(kind, call, run.faults[-1])}"

        details = []
        if not self.search.replay:  # a replay shows its own error and its fault
            details += [_errors(run), f"smallest fault: {describe(run.faults)}"]
        if self.search.incomplete:
            details.append("not confirmed by a second run, because the search ended early")
        details += _earlier_calls(run)
        return Problem(kind, text, run, operation.name if operation else "", tuple(details))


def _event(kind: str, call: str, fault: CallFault) -> str:
    if kind == "duplicate-work":
        return f"the response to {call} is lost and the call is retried"
    if kind == "lost-response" and fault.onwards:
        return f"the responses to all attempts of {call} are lost"
    if kind == "lost-response" and fault.hangs:
        return f"{call} times out after the server has done the work"
    if kind == "lost-response":
        return f"the response to {call} is lost"

    verb = {"hang": "hangs", "delay": "is slow"}.get(fault.action, "fails")
    return f"{call} {verb}"


def _size(run: Run) -> tuple[int, bool, int, int]:
    """Orders runs by their number of faults, and then by the operations and calls that those affect.

    An error status comes first: a refused connection shows no operation, and a hang takes long to replay.
    """
    fault = run.faults[-1]
    hits = run.hits(fault)
    operations = {call.operation for call in hits}
    return len(run.faults), fault.action != "status", len(operations), len(hits)


def _explains(smaller: Problem, larger: Problem) -> bool:
    if set(smaller.run.faults) < set(larger.run.faults):
        return True

    is_same_dependency = smaller.run.faults[-1].dependency == larger.run.faults[-1].dependency
    is_same_call = is_same_dependency and larger.operation in {"", smaller.operation}
    if smaller.kind == larger.kind:
        return is_same_call

    # To a caller, a lost response is one more way in which the call fails.
    is_same_handling = (smaller.kind, larger.kind) == ("partial-work", "lost-response")
    return is_same_call and is_same_handling and _errors(smaller.run) == _errors(larger.run)


def _consequence(run: Run) -> str:
    names = list(run.invariants.violations)
    if not names:
        return "the test fails"
    if len(names) == 1:
        return f"the invariant {names[0]} is violated"
    return f"the invariants {' and '.join(names)} are violated"


def _errors(run: Run) -> str:
    errors = [describe_error(error) for error in run.invariants.violations.values()]
    return "; ".join(errors) or run.reason


def _succeeded(call: Call) -> bool:
    return call.outcome == "answered" and call.status < HTTPStatus.BAD_REQUEST


def _earlier_calls(run: Run) -> list[str]:
    """Returns a line for each caller, with its calls that had succeeded when the fault took effect."""
    first_hit = run.hits(run.faults[-1])[0]
    failed_at = first_hit.start
    if run.drops_response:  # the server has first made its own calls
        failed_at = first_hit.end or math.inf

    by_caller: dict[str, list[str]] = {}
    for call in run.calls:
        if _succeeded(call) and call.end <= failed_at:
            caller, target = call.dependency
            by_caller.setdefault(caller, []).append(
                f"{target} {short_name(call.operation)}".rstrip()
            )

    lines = []
    for caller, calls in by_caller.items():
        lines.append(f"succeeded before: {caller} -> {', '.join(dict.fromkeys(calls))}")
    return lines or ["no call had succeeded before"]
