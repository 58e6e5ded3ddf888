"""What the runs of a search show about each dependency."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.attempts import attempts_in
from pytest_k8sha.experiments.calls.problems import Problem
from pytest_k8sha.experiments.calls.runs import HTTP, NotReady, Run, dependencies
from pytest_k8sha.experiments.calls.violations import Violations

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Need
    from pytest_k8sha.experiments.calls.fault import Call, Dependency
    from pytest_k8sha.experiments.calls.search import Search

MARGIN = 0.25
"""Seconds within which a service that passes a cancellation on ends its own call."""

_SLOW = {"hang", "delay"}


@dataclass
class Findings:
    """Interprets the runs of a finished search.

    ``behind`` returns the workloads that answer the calls to a target. ``required`` is what the test allows to be
    required, each as ``TARGET`` or ``CALLER -> TARGET``.
    """

    search: Search
    behind: Callable[[str], set[str]]
    max_timeout: float
    required: Collection[str] | None = None

    @property
    def runs(self) -> list[Run]:
        """The runs in which every fault hit a call. Those that lose a response are left to `violations`."""
        runs = self.search.results.values()
        return [run for run in runs if run.had_effect and not run.drops_response]

    @property
    def violations(self) -> Violations:
        return Violations(self.search)

    @property
    def dependencies(self) -> list[Dependency]:
        runs = (self.search.baseline, *self.search.results.values())
        return list(dict.fromkeys(dependency for run in runs for dependency in run.counts))

    def runs_of(self, dependency: Dependency) -> list[Run]:
        """Returns the runs whose last fault is on this dependency."""
        return [run for run in self.runs if run.faults[-1].dependency == dependency]

    def smallest_sets(self) -> list[Run]:
        """Returns a failed run for each smallest set of faults that fails the test, one per set of dependencies."""
        failed: dict[frozenset[Dependency], Run] = {}
        for run in self.runs:
            if run.failed:
                failed.setdefault(frozenset(dependencies(run.faults)), run)

        sets = [set(run.faults) for run in self.runs if run.failed]
        return [
            run for run in failed.values() if not any(other < set(run.faults) for other in sets)
        ]

    def need(self, dependency: Dependency) -> Need:
        """Returns how the application needs a dependency; empty if the search has not shown it.

        It is ``required`` if its errors alone fail the test, and ``blocking`` if only a hang or a delay does. It is
        ``fallback`` if it fails the test only together with others, and ``optional`` if the test survives both its
        refusal and its hang.
        """
        alone = [run for run in self.runs_of(dependency) if len(run.faults) == 1]
        failing = {run.faults[0].action for run in alone if run.failed}
        survived = {run.faults[0].action for run in alone if not run.failed}
        if failing:
            survives_errors = failing <= _SLOW and bool(survived - _SLOW)
            return "blocking" if survives_errors else "required"

        if any(dependency in dependencies(run.faults) for run in self.smallest_sets()):
            return "fallback"

        skipped = any(dependency in dependencies(faults) for faults in self.search.untried)
        actions = {run.faults[-1].action for run in self.runs_of(dependency)}
        if actions >= {"refuse", "hang"} and not skipped:
            return "optional"
        return ""

    def attempts(self, run: Run) -> list[tuple[Dependency, int]]:
        """Returns how often each caller tries a failing call, from the faulty dependency up the chain."""
        return attempts_in(run, self.search, self.behind)

    def problems(self) -> list[Problem]:
        """Returns the problems that the runs show, one for each kind and dependency."""
        problems: dict[tuple[str, Dependency], Problem] = {}
        for run in self.runs:
            # A wrong timeout explains why the dependency is required.
            for kind, text in (
                *self._retries(run),
                *(list(self._timeouts(run)) or self._unexpected(run)),
            ):
                problems.setdefault((kind, run.faults[-1].dependency), Problem(kind, text, run))

        for run in self.search.unrecovered:
            caller, target = run.faults[-1].dependency
            text = f"{caller} does not recover within {self.search.recover_within:g} s after {target} works again"
            problems["no-recovery", run.faults[-1].dependency] = Problem("no-recovery", text, run)
        return [*self.violations.problems(), *problems.values()]

    def confirm(self) -> None:
        """Repeats the runs that chance may explain: problems that calls in the background can imitate, and a failure
        that other faults on the same call do not cause. Raises `Inconclusive` if the test is unreliable."""
        if self.search.replay:
            return

        self.violations.confirm()

        problems = self.problems()
        doubtful = [
            problem.run
            for problem in problems
            if problem.kind in {"retries", "timeout-order", "required"}
        ]
        # That the test survives a fault on one operation casts no doubt on the failure of a whole dependency.
        passed = [run for run in self.runs if not run.failed and not run.is_selective]
        survived = {dependencies(run.faults) for run in passed}
        explained = [problem.run.faults for problem in problems]
        mixed = [run for run in self.smallest_sets() if dependencies(run.faults) in survived]
        for run in [*doubtful, *2 * [run for run in mixed if run.faults not in explained]]:
            self.search.confirm(run)

    def _timeouts(self, run: Run) -> Iterator[tuple[str, str]]:
        """Yields a missing timeout, or one that is longer than that of the caller's own caller."""
        fault = run.faults[-1]
        if fault.action != "hang":
            return

        caller, target = fault.dependency
        target = f"{target} {fault.operation}".rstrip()
        hanging = run.hits(fault)
        nested = self._nested_calls(run, caller, hanging)

        endless = [call for call in hanging if call.outcome == "limit"]
        if endless:
            if self._needs_timeout(run, endless, nested):
                text = f"{caller} has no timeout for {target}: it still waits after {self.max_timeout:g} s"
                yield "no-timeout", text
            return

        if not nested or not run.timeout:
            return
        outer, inner = nested[0]
        if outer.outcome != "cancelled":
            return

        # A retry starts when the previous attempt ends.
        end = inner.end
        for attempt in hanging:
            if abs(attempt.start - end) < MARGIN:
                end = attempt.end

        if end > outer.end + MARGIN:
            text = (
                f"{outer.dependency.caller} gives up on {outer.dependency.target} "
                f"after {outer.waited:.1f} s, but {caller} waits {inner.waited:.1f} s for {target}"
            )
            if inner.end <= outer.end + MARGIN:
                text += ", and then tries again"
            yield "timeout-order", text

    def _nested_calls(self, run: Run, caller: str, hanging: list[Call]) -> list[tuple[Call, Call]]:
        """Returns each call to ``caller`` with each hanging call that began while it was open."""
        nested = []
        for outer in run.calls:
            if outer.fault or caller not in self.behind(outer.dependency.target):
                continue
            for inner in hanging:
                if outer.start <= inner.start < (outer.end or math.inf):
                    nested.append((outer, inner))
        return nested

    def _needs_timeout(
        self, run: Run, endless: list[Call], nested: list[tuple[Call, Call]]
    ) -> bool:
        """Whether calls that never ended show a missing timeout.

        A long poll needs no timeout. Over TCP and TLS, a client can give up without closing its connection, so only a
        waiting user shows that it has not.
        """
        earlier_calls = self.search.parent(run).calls
        answered = {call.dependency for call in earlier_calls if call.outcome == "answered"}
        if endless[0].protocol in HTTP and run.faults[-1].dependency in answered:
            return True

        for outer, inner in nested:
            if inner in endless and (outer.outcome == "cancelled" or outer.end >= inner.end):
                return True
        return bool(run.blocked or run.timed_out)

    def _retries(self, run: Run) -> Iterator[tuple[str, str]]:
        """Yields a problem if the faulty call is retried, and a caller further up the chain retries too."""
        chain = self.attempts(run)
        retrying = [(dependency, count) for dependency, count in reversed(chain) if count > 1]
        if len(retrying) < 2:
            return

        dependency, innermost_attempts = chain[0]
        if innermost_attempts > 1:
            total = math.prod(count for _, count in retrying)
            factors = ", ".join(
                f"{d.caller} tries {d.target} {count} times" for d, count in retrying
            )
            yield (
                "retries",
                f"retries multiply, so that one call to {dependency.target} becomes {total}: {factors}",
            )

    def _unexpected(self, run: Run) -> Iterator[tuple[str, str]]:
        """Yields a problem if one fault fails the test, and the test does not list that dependency as required."""
        caller, target = run.faults[0].dependency
        names = {
            name for to in (target, target.rpartition(":")[0]) for name in (to, f"{caller}->{to}")
        }
        listed = {"".join(entry.split()) for entry in self.required or ()}
        if self.required is None or not run.failed or len(run.faults) > 1 or names & listed:
            return

        if self.need(run.faults[0].dependency) == "blocking":
            text = (
                f"{caller} handles errors of {target}, but waits for it so long that the test fails"
            )
            yield "timeout-order", text
            return

        cause = f" ({run.error})" if isinstance(run.error, NotReady) else ""
        text = f"{caller} requires {target}{cause}, which the test does not list as required"
        yield "required", text
