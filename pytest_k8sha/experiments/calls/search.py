"""Tries the planned faults, and makes sure that one run does not affect the next.

A fault may outlast its run, for example by opening a circuit breaker. To save runs, the search first assumes that none
does, and only checks that the usual calls appear again. If they do not, it becomes *careful*: it discards the doubtful
results, and from then on runs the test without faults after each run.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sized
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.calls.dependency_plan import DependencyPlan
from pytest_k8sha.experiments.calls.invariants import describe_error
from pytest_k8sha.experiments.calls.operation_plan import OperationPlan
from pytest_k8sha.experiments.calls.operations import Operation, operations_of
from pytest_k8sha.experiments.calls.runs import Faults, Run, dependencies, describe

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.fault import Dependency

RECOVERY_POLL = 1.0
_RUNS_AFTER_VIOLATION = 3
"""The number of runs without faults within which a violated invariant must hold again."""
_NO_BUDGET = "the budget is used up"
_OWN_DATA = "let the invariant compare only what one run of the test adds, such as one order"


class Runner(Protocol):
    def progress(self, text: str, /) -> None:
        """Announces a long wait. A runner may leave this method out."""

    def run(self, faults: Faults) -> Run:
        """Runs the test with the faults, and undoes them."""

    def restart(self, callers: Collection[str]) -> None: ...
    def pods(self, caller: str) -> Sized: ...


@dataclass
class Search:
    """Tries faults on the calls of a test, and keeps the run of each in ``results``.

    ``budget`` limits the runs with faults. With ``replay``, only these faults are tried. ``background`` are the calls
    that are also made without the test.
    """

    runner: Runner
    budget: int
    recover_within: float
    replay: Faults = ()
    background: Collection[Dependency] = ()
    baseline: Run = field(default_factory=lambda: Run((), []))
    results: dict[Faults, Run] = field(default_factory=dict)
    unrecovered: list[Run] = field(default_factory=list)
    untried: dict[Faults, str] = field(default_factory=dict)
    """The faults that were planned but not tried, each with the reason."""
    incomplete: str = ""
    """Why the search ended early."""
    progress: Callable[[str], None] = lambda _: None
    """Announces each run with faults."""
    operations: list[Operation] = field(default_factory=list)
    violating: list[Run] = field(default_factory=list)
    """All runs that violated an invariant, also those without faults and those whose result was discarded."""
    _usual: set[Dependency] = field(default_factory=set)
    """The calls that every run without faults makes."""
    _missing: set[tuple[Dependency, str]] = field(default_factory=set)
    """The usual calls that a pod has not made again since a fault hit them."""
    _unverified: list[Run] = field(default_factory=list)
    """The runs after which the application has not been seen healthy."""
    _careful: bool = False
    """A fault has had a lasting effect, so a run without faults follows each run."""
    _effect_lasted: bool = False
    """Whether that lasting effect was seen again. If it never is, the test itself is unreliable."""

    def run(self, first: Run) -> None:
        """Tries faults until none is left to try.

        ``first`` is a run without faults. Raises `Inconclusive` if the test fails without faults.
        """
        self._require_pass(first)
        second = self._require_pass(self.runner.run(()))
        self._usual = (first.counts.keys() & second.counts.keys()) - {*self.background}
        only_first = [call for call in first.calls if call.dependency not in second.counts]
        self.baseline = Run((), [*second.calls, *only_first], invariants=second.invariants)
        self.operations = operations_of(first, second)

        self._careful = self._effect_lasted = bool(self.replay)
        while (planned := self._pending()) or self._unverified:
            if not planned:
                self._verify()
            for faults in planned:
                if not self._try(faults):
                    break

        if self._careful and not self._effect_lasted and not self.violating:
            raise Inconclusive(
                "the test is unreliable: it failed once, and the same faults do not cause that again"
            )

    def confirm(self, run: Run) -> None:
        """Repeats a run, and keeps the new result. Raises `Inconclusive` if the test then has the opposite one."""
        if self.incomplete or self._is_stuck(run.faults):
            return

        self._careful = self._effect_lasted = True
        self.budget = max(self.budget, 0) + 1
        if self._try(run.faults) and self.results[run.faults].failed != run.failed:
            raise Inconclusive(
                f"the test both passes and fails with the same faults: {describe(run.faults)}"
            )

    @property
    def has_invariants(self) -> bool:
        return bool(self.baseline.invariants.names)

    def parent(self, run: Run) -> Run:
        """Returns the run without the last fault."""
        return self.results.get(run.faults[:-1], self.baseline)

    def _require_pass(self, run: Run) -> Run:
        if run.failed:
            raise Inconclusive(f"the test also fails without faults: {run.reason}") from run.error

        for name, error in run.invariants.violations.items():
            raise Inconclusive(
                f"the invariant {name} is also violated without faults: {describe_error(error)}",
                remedy=f"{_OWN_DATA}, and raise `within` if the work ends later",
            )

        run.invariants.require_evaluated()
        return run

    def _pending(self) -> list[Faults]:
        """Returns the faults to try next. Those on operations come last, since the other results make many needless."""
        if self.replay:
            # A run is compared with that without its last fault.
            return self._not_done([self.replay[:-1], self.replay])

        return self._pending_on_dependencies() or self._pending_on_operations()

    def _pending_on_dependencies(self) -> list[Faults]:
        plan = DependencyPlan(self.baseline, self.results, self._usual, self.background)
        return self._not_done(plan)

    def _pending_on_operations(self) -> list[Faults]:
        plan = OperationPlan(self.operations, self.results, self.has_invariants)
        return self._not_done(plan)

    def _not_done(self, plan: Iterable[Faults]) -> list[Faults]:
        done = self.results.keys() | self.untried.keys()
        return [faults for faults in dict.fromkeys(plan) if faults and faults not in done]

    def _announce(self, faults: Faults) -> None:
        if self.replay:
            self.progress(f"replaying {describe(faults)}")
        elif faults in self.results:
            self.progress(f"repeating {describe(faults)}, to rule out chance and earlier faults")
        else:
            tried = len(self.results)
            pending = {faults, *self._pending_on_dependencies(), *self._pending_on_operations()}
            self.progress(f"fault {tried + 1} of about {tried + len(pending)}: {describe(faults)}")

    def _is_stuck(self, faults: Faults) -> bool:
        """Whether one of the faults is on a call from whose failure its caller has not recovered before."""
        return any(run.faults[-1].dependency in dependencies(faults) for run in self.unrecovered)

    def _try(self, faults: Faults) -> bool:
        """Runs the test with the faults and records the result, or records why they are not tried.

        Returns False if results were discarded, so that the plan has changed.
        """
        reason = self.incomplete or (
            "the caller would not recover" if self._is_stuck(faults) else ""
        )
        if reason:
            self.untried[faults] = reason
            return True

        if self.budget <= 0:
            self.untried[faults] = _NO_BUDGET
            # A search without invariants has its answer once it has tried each dependency as a whole.
            if self.has_invariants or not faults[-1].is_selective:
                self.incomplete = _NO_BUDGET
            return True

        suspects = self._unverified
        run, is_trusted = self._execute(faults)
        self.results[faults] = run
        is_reproduced = faults == self.replay and bool(run.invariants.violations)
        if self.incomplete or is_reproduced:
            self._unverified = []
            return True

        if is_trusted and not self._careful:
            return run.failed or self._failures_repeat(suspects)
        if not self._verify():
            return False
        if not is_trusted:  # an earlier fault may have had an effect on this run
            del self.results[faults]
        return is_trusted

    def _execute(self, faults: Faults) -> tuple[Run, bool]:
        """Runs the test. Returns the run, and whether the callers of earlier faults are calling again."""
        self.budget -= 1
        self._announce(faults)
        run = self._run(faults)
        is_trusted = self._calls_again(run)
        self._unverified = (
            [run] if not self._missing and not run.failed else [*self._unverified, run]
        )
        self._missing |= {
            (c.dependency, c.pod) for c in run.calls if c.fault and c.dependency in self._usual
        }
        return run, is_trusted

    def _run(self, faults: Faults) -> Run:
        """Runs the test. Ends the search if an invariant stays violated, since later runs would be blamed for that."""
        run = self.runner.run(faults)
        if not run.invariants.violations or self.incomplete:
            return run

        self.violating.append(run)
        if not self.replay and not self._invariants_hold_again():
            self.incomplete = f"an invariant stays violated in later runs ({_OWN_DATA})"
        return run

    def _invariants_hold_again(self) -> bool:
        for _ in range(_RUNS_AFTER_VIOLATION):
            run = self.runner.run(())
            if not run.invariants.violations:
                return True
        return False

    def _calls_again(self, run: Run) -> bool:
        """Whether each missing call was made, if only by another replica."""
        self._missing -= {(call.dependency, call.pod) for call in (*run.calls, *run.earlier)}
        return all(dependency in run.counts for dependency, _ in self._missing)

    def _failures_repeat(self, suspects: list[Run]) -> bool:
        """Call it when the test passes again. The last of several failures in a row may be a late effect of an earlier
        fault, so it is repeated. If the test then passes, discards them all."""
        failed = [run for run in suspects if run.failed]
        last = [
            run for run in failed if dependencies(run.faults) == dependencies(failed[-1].faults)
        ]
        if self._careful or self.incomplete or len(last) == len(failed):
            return True

        repeated, _ = self._execute(last[0].faults)
        if repeated.failed:
            return True

        self._careful = True
        self._unverified = []
        for run in failed:
            self.results.pop(run.faults, None)
        return False

    def _verify(self) -> bool:
        """Runs the test without faults. If a fault has had a lasting effect, restores the application. Unless the
        cause is plain, discards the runs in question, and returns False."""
        suspects = self._unverified
        self._unverified = []
        if self._is_healthy():
            return self._failures_repeat(suspects)

        was_careful = self._careful
        self._careful = True
        self._effect_lasted |= was_careful
        if not self._await_healthy():
            self.unrecovered += suspects if was_careful else []
            self.runner.restart(
                {fault.dependency.caller for run in suspects for fault in run.faults}
            )
            if not self._await_healthy():
                self.incomplete = (
                    f"the application does not work again after {describe(suspects[-1].faults)}"
                )
                return True
        if was_careful or self.incomplete:
            return True

        for _ in range(3):
            self._require_pass(self.runner.run(()))

        for run in suspects:
            self.results.pop(run.faults, None)
        return False

    def _is_healthy(self) -> bool:
        """Repeats the test until a request has most likely reached each replica that a fault has hit."""
        replicas = max(
            (len(self.runner.pods(dependency.caller)) for dependency, _ in self._missing), default=1
        )
        for _ in range(4 * replicas):
            run = self._run(())
            if not self._calls_again(run) or run.failed:
                return False
            if not self._missing:
                break

        self._missing.clear()
        return True

    def _await_healthy(self) -> bool:
        progress = getattr(self.runner, "progress", self.progress)
        progress(f"waiting up to {self.recover_within:g} s for the application to recover")
        deadline = clock.Deadline(self.recover_within)
        while not deadline.passed:
            clock.pause(min(RECOVERY_POLL, deadline.left))
            if self._is_healthy():
                return True
        return False
