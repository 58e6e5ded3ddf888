"""Decides which faults to try, and makes sure that one run does not affect the next.

Each call is refused, answered with an error, and made to hang. It is delayed only if the test survives the hang. Faults
are combined only where one has made a new call appear.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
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


@dataclass
class Run:
    """One run of the test. ``blocked`` is true if the test went on only after a hang had reached its limit."""

    faults: Faults
    calls: Sequence[Call]
    error: BaseException | None = None
    blocked: bool = False

    @property
    def failed(self) -> bool:
        return self.error is not None or self.blocked

    @property
    def reason(self) -> str:
        if self.error is None:
            return "the test waits for as long as the call hangs" if self.blocked else ""
        return one_line(f"{type(self.error).__name__}: {self.error}".partition("\n")[0])[:200]

    @cached_property
    def counts(self) -> Counter[Dependency]:
        """The number of requests, or else of connections, to each dependency, in the order of their first calls."""
        units = {
            (c.dependency, index if c.protocol in HTTP else -c.connection): 0 for index, c in enumerate(self.calls)
        }
        return Counter(dependency for dependency, _ in units)

    def hits(self, fault: CallFault) -> list[Call]:
        return [call for call in self.calls if call.fault == str(fault)]

    @property
    def had_effect(self) -> bool:
        return all(map(self.hits, self.faults))

    @property
    def timeout(self) -> float | None:
        """How long the caller waited in a hang; None if it did not give up."""
        held = self.hits(self.faults[-1])
        waits = [call.waited for call in held if call.outcome == "cancelled"]
        return max(waits) if waits and all(call.outcome != "limit" for call in held) else None

    def protocols(self, dependency: Dependency) -> set[str]:
        return {call.protocol for call in self.calls if call.dependency == dependency}


class Runner(Protocol):
    def run(self, faults: Faults) -> Run:
        """Runs the test with the faults, and undoes them."""

    def restart(self, callers: Collection[str]) -> None: ...


@dataclass
class Search:
    """``budget`` limits the runs with faults. With ``replay``, only these faults are tried."""

    runner: Runner
    budget: int
    recover_within: float
    replay: Faults = ()
    baseline: Run = field(default_factory=lambda: Run((), []))
    results: dict[Faults, Run] = field(default_factory=dict)
    unrecovered: list[Run] = field(default_factory=list)
    untried: dict[Faults, str] = field(default_factory=dict)
    """With the reason."""
    incomplete: str = ""
    """Why the search ended early."""
    _usual: set[Dependency] = field(default_factory=set)
    """The calls that every run without faults makes."""
    _missing: set[Dependency] = field(default_factory=set)
    """The usual calls that have not been made again since a fault hit them."""
    _unverified: list[Run] = field(default_factory=list)
    """The runs after which the application has not been seen healthy."""
    _careful: bool = False
    """A fault has had a lasting effect, so a run without faults follows each run."""
    _effect_lasted: bool = False

    def run(self, first: Run) -> None:
        """``first`` is a run without faults. Raises `Inconclusive` if the test fails without faults."""
        self._require_pass(first)
        second = self._require_pass(self.runner.run(()))
        self._usual = first.counts.keys() & second.counts.keys()
        self.baseline = Run((), [*second.calls, *(call for call in first.calls if call.dependency not in self._usual)])
        self._careful = self._effect_lasted = bool(self.replay)
        while planned := [faults for faults in self._plan() if faults not in self.results.keys() | self.untried.keys()]:
            for faults in planned:
                if not self._try(faults):
                    break
            else:
                self._verify()
        if not self.incomplete or not self.unrecovered:
            self._require_pass(self.runner.run(()))
        if self._careful and not self._effect_lasted:
            raise Inconclusive("the test failed once without faults, and no fault causes that again")

    def confirm(self, run: Run) -> None:
        """Repeats a run, and keeps the new result. Raises `Inconclusive` if the test then has the opposite one."""
        if self.incomplete or self._is_stuck(run.faults):
            return
        self._careful = self._effect_lasted = True
        self.budget += 1
        if self._try(run.faults) and self.results[run.faults].failed != run.failed:
            raise Inconclusive(f"the test both passes and fails with the same faults: {describe(run.faults)}")

    def parent(self, run: Run) -> Run:
        """Returns the run without the last fault."""
        return self.results.get(run.faults[:-1], self.baseline)

    def _require_pass(self, run: Run) -> Run:
        if run.failed:
            raise Inconclusive(f"the test also fails without faults: {run.reason}") from run.error
        return run

    def _plan(self) -> Iterator[Faults]:
        if self.replay:
            yield self.replay
            return
        for dependency in self.baseline.counts:
            yield from ((fault,) for fault in _ways(dependency, self.baseline))
        expanded: set[tuple[Dependency, ...]] = set()
        for faults, run in self.results.items():
            last = faults[-1]
            if run.failed or not run.had_effect or last.action == "delay":
                continue
            if len(faults) == 1 and last.action == "hang" and run.timeout and run.timeout > 0.1:
                yield (CallFault(last.dependency, "delay", f"{round(0.8 * run.timeout, 1):g}s"),)
            known = {*self.baseline.counts, *self.parent(run).counts, *dependencies(faults)}
            for dependency in (dependency for dependency in run.counts if dependency not in known):
                # After the first way to reach a new call, only equal faults are combined: two hangs add up.
                is_first = (key := (*dependencies(faults), dependency)) not in expanded
                expanded.add(key)
                yield from ((*faults, f) for f in _ways(dependency, run) if is_first or f.action == last.action)

    def _is_stuck(self, faults: Faults) -> bool:
        return any(run.faults[-1].dependency in dependencies(faults) for run in self.unrecovered)

    def _try(self, faults: Faults) -> bool:
        """Returns False if results were discarded, so that the plan has changed."""
        if reason := self.incomplete or ("the caller would not recover" if self._is_stuck(faults) else ""):
            self.untried[faults] = reason
            return True
        if self.budget <= 0:
            self.incomplete = self.untried[faults] = "the budget is used up"
            return True
        self.budget -= 1
        run = self.runner.run(faults)
        self._missing -= run.counts.keys()
        is_trusted = not self._missing
        self._missing |= {fault.dependency for fault in faults if run.hits(fault)} & self._usual
        self._unverified = [run] if is_trusted and not run.failed else [*self._unverified, run]
        self.results[faults] = run
        if is_trusted and not self._careful:
            return True
        if not self._verify():
            return False
        if not is_trusted:  # an earlier fault may have had an effect on this run
            del self.results[faults]
        return is_trusted

    def _verify(self) -> bool:
        """Runs the test without faults. If a fault has had a lasting effect, restores the application. Unless the
        cause is plain, discards the runs in question, and returns False."""
        suspects, self._unverified = self._unverified, []
        if not suspects or self._is_healthy():
            return True
        was_careful, self._careful = self._careful, True
        self._effect_lasted |= was_careful
        if not self._await_healthy():
            self.unrecovered += suspects if was_careful else []
            self.runner.restart({fault.dependency.caller for run in suspects for fault in run.faults})
            if not self._await_healthy():
                self.incomplete = f"the application does not work again after {describe(suspects[-1].faults)}"
                return True
        if was_careful:
            return True
        for _ in range(3):
            self._require_pass(self.runner.run(()))
        for run in suspects:
            self.results.pop(run.faults, None)
        return False

    def _is_healthy(self) -> bool:
        run = self.runner.run(())
        self._missing -= run.counts.keys()
        return not run.failed and not self._missing

    def _await_healthy(self) -> bool:
        deadline = clock.Deadline(self.recover_within)
        while not deadline.passed:
            clock.pause(min(RECOVERY_POLL, deadline.left))
            if self._is_healthy():
                return True
        return False


def _ways(dependency: Dependency, run: Run) -> Iterator[CallFault]:
    yield CallFault(dependency, "refuse")
    if run.protocols(dependency) & HTTP:
        yield CallFault(dependency, "status", "503")
    yield CallFault(dependency, "hang")


def dependencies(faults: Faults) -> tuple[Dependency, ...]:
    return tuple(fault.dependency for fault in faults)


def describe(faults: Faults) -> str:
    return " and ".join(map(str, faults))
