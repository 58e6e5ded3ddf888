"""Decides which faults to try, and makes sure that one run does not affect the next.

Each call is refused, answered with an error, and made to hang. It is delayed only if the test survives the hang. Faults
are combined only where one has made a new call appear.

A fault may outlast its run, for example by opening a circuit breaker. To save runs, the search first assumes that none
does, and only checks that the usual calls appear again. If they do not, it becomes *careful*: it discards the doubtful
results, and from then on runs the test without faults after each run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence, Sized
from dataclasses import dataclass, field
from functools import cached_property
from typing import Protocol

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.text import one_line
from pytest_k8sha.faults.calls.fault import Call, CallFault, Dependency

Faults = tuple[CallFault, ...]
HTTP = {"http", "http2"}
RECOVERY_POLL = 1.0


class NotReady(AssertionError):
    """A fault has made the probes of all its caller's pods fail."""


@dataclass
class Run:
    """One run of the test. ``blocked`` is true if the test went on only after a hang had reached its limit. ``earlier``
    are the calls between the previous run and this one."""

    faults: Faults
    calls: Sequence[Call]
    error: BaseException | None = None
    blocked: bool = False
    seconds: float = 0.0
    earlier: Sequence[Call] = ()

    @property
    def failed(self) -> bool:
        return self.error is not None or self.blocked

    @property
    def reason(self) -> str:
        """Why the run failed, in one line; empty if it passed."""
        if self.error is None:
            if not self.blocked:
                return ""
            return "the test waits for as long as the call hangs"
        return one_line(f"{type(self.error).__name__}: {self.error}".partition("\n")[0])[:200]

    @property
    def timed_out(self) -> bool:
        """Whether the test's own client gave up. The clients of Python have no common class for that."""
        error = self.error
        names = list[str]()
        while error and len(names) < 100:
            names += [
                kind.__name__
                for kind in (*type(error).__mro__, type(getattr(error, "reason", None)))
            ]
            error = error.__cause__ or error.__context__

        return any("Timeout" in name for name in names)

    @cached_property
    def counts(self) -> Counter[Dependency]:
        """The number of requests, or else of connections, to each dependency, in the order of their first calls."""
        units = {
            (c.dependency, index if c.protocol in HTTP else -c.connection): 0
            for index, c in enumerate(self.calls)
        }
        return Counter(dependency for dependency, _ in units)

    def hits(self, fault: CallFault) -> list[Call]:
        """Returns the calls that a fault affected."""
        return [call for call in self.calls if call.fault == str(fault)]

    @property
    def had_effect(self) -> bool:
        """Whether each of its faults affected a call."""
        return all(map(self.hits, self.faults))

    @property
    def timeout(self) -> float | None:
        """How long the caller waited in a hang; None if it did not give up."""
        hanging = self.hits(self.faults[-1])
        waits = [call.waited for call in hanging if call.outcome == "cancelled"]
        if not waits or any(call.outcome == "limit" for call in hanging):
            return None
        # A service that passes cancellations on gives up together with the test.
        if self.timed_out and abs(self.seconds - max(waits)) < 0.5:
            return None
        return max(waits)

    def protocols(self, dependency: Dependency) -> set[str]:
        return {call.protocol for call in self.calls if call.dependency == dependency}


class Runner(Protocol):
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
        self.baseline = Run((), [*second.calls, *only_first])
        self._careful = self._effect_lasted = bool(self.replay)
        while (planned := self._pending()) or self._unverified:
            if not planned:
                self._verify()
            for faults in planned:
                if not self._try(faults):
                    break

        if self._careful and not self._effect_lasted:
            raise Inconclusive(
                "the test is unreliable: it failed once, and the same faults do not cause that again"
            )

    def confirm(self, run: Run) -> None:
        """Repeats a run, and keeps the new result. Raises `Inconclusive` if the test then has the opposite one."""
        if self.incomplete or self._is_stuck(run.faults):
            return

        self._careful = self._effect_lasted = True
        self.budget += 1
        if self._try(run.faults) and self.results[run.faults].failed != run.failed:
            raise Inconclusive(
                f"the test both passes and fails with the same faults: {describe(run.faults)}"
            )

    def parent(self, run: Run) -> Run:
        """Returns the run without the last fault."""
        return self.results.get(run.faults[:-1], self.baseline)

    def _require_pass(self, run: Run) -> Run:
        if run.failed:
            raise Inconclusive(f"the test also fails without faults: {run.reason}") from run.error
        return run

    def _pending(self) -> list[Faults]:
        done = self.results.keys() | self.untried.keys()
        return [faults for faults in dict.fromkeys(self._plan()) if faults and faults not in done]

    def _plan(self) -> Iterator[Faults]:
        """Yields the faults to try, given the results so far: single faults first, then what their runs suggest."""
        if self.replay:
            # A run is compared with that without its last fault.
            yield self.replay[:-1]
            yield self.replay
            return

        for dependency in (*self.baseline.counts, *sorted(self.background)):
            yield from self._single_faults(dependency)

        expanded: set[tuple[Dependency, ...]] = set()
        for faults, run in self.results.items():
            if run.failed or not run.had_effect or faults[-1].action == "delay":
                continue
            if len(faults) == 1:
                yield from self._follow_ups(faults[0], run)
            yield from self._faults_on_new_calls(faults, run, expanded)

    def _single_faults(self, dependency: Dependency) -> Iterator[Faults]:
        first, *remaining = [(fault,) for fault in _faults_on(dependency, self.baseline)]
        had_effect = first in self.results and self.results[first].had_effect
        recurs = dependency in self._usual or had_effect

        yield first
        if recurs:
            yield from remaining

    def _follow_ups(self, fault: CallFault, run: Run) -> Iterator[Faults]:
        """Yields what to try after the test has survived a single fault."""
        if fault.action == "hang" and run.timeout and run.timeout > 0.1:
            # The response comes just before the caller's timeout.
            seconds = round(0.8 * run.timeout, 1)
            yield (CallFault(fault.dependency, "delay", f"{seconds:g}s"),)

        if fault.action == "refuse" and fault.dependency not in self.background:
            # A fallback is no new call if a probe makes it too.
            for dependency in self.background:
                if dependency.caller != fault.dependency.caller:
                    continue
                fallback = CallFault(dependency, "refuse")
                alone = self.results.get((fallback,))
                if alone is not None and not alone.failed:
                    yield fault, fallback

    def _faults_on_new_calls(
        self, faults: Faults, run: Run, expanded: set[tuple[Dependency, ...]]
    ) -> Iterator[Faults]:
        """Adds a fault on each call that only ``faults`` have caused. ``expanded`` has the calls reached so far."""
        expected = {*self._usual, *self.background, *dependencies(faults)}
        if len(faults) > 1:
            expected.update(self.parent(run).counts)

        for dependency in run.counts:
            if dependency in expected:
                continue

            # After the first way to reach a new call, only equal faults are combined: two hangs add up.
            key = (*dependencies(faults), dependency)
            is_first = key not in expanded
            expanded.add(key)
            for fault in _faults_on(dependency, run):
                if is_first or fault.action == faults[-1].action:
                    yield (*faults, fault)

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
            self.incomplete = self.untried[faults] = "the budget is used up"
            return True

        suspects = self._unverified
        run, is_trusted = self._execute(faults)
        self.results[faults] = run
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
        run = self.runner.run(faults)
        is_trusted = self._calls_again(run)
        self._unverified = (
            [run] if not self._missing and not run.failed else [*self._unverified, run]
        )
        self._missing |= {
            (c.dependency, c.pod) for c in run.calls if c.fault and c.dependency in self._usual
        }
        return run, is_trusted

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
        if self._careful or len(last) == len(failed):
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
        if was_careful:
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
            run = self.runner.run(())
            if not self._calls_again(run) or run.failed:
                return False
            if not self._missing:
                break

        self._missing.clear()
        return True

    def _await_healthy(self) -> bool:
        deadline = clock.Deadline(self.recover_within)
        while not deadline.passed:
            clock.pause(min(RECOVERY_POLL, deadline.left))
            if self._is_healthy():
                return True
        return False


def _faults_on(dependency: Dependency, run: Run) -> Iterator[CallFault]:
    yield CallFault(dependency, "refuse")
    if run.protocols(dependency) & HTTP:
        yield CallFault(dependency, "status", "503")
    yield CallFault(dependency, "hang")


def dependencies(faults: Faults) -> tuple[Dependency, ...]:
    return tuple(fault.dependency for fault in faults)


def describe(faults: Faults) -> str:
    return " and ".join(map(str, faults))
