"""Chooses the faults that affect all calls of a dependency.

Each dependency is refused, answered with an error, and made to hang. It is delayed only if the test survives the hang.
Faults are combined only where one has made a new call appear.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from pytest_k8sha.experiments.calls.fault import CallFault, Dependency
from pytest_k8sha.experiments.calls.runs import HTTP, Faults, Run, dependencies


@dataclass
class DependencyPlan:
    """``usual`` are the calls that every run without faults makes, and ``background`` those made without the test."""

    baseline: Run
    results: Mapping[Faults, Run]
    usual: Collection[Dependency]
    background: Collection[Dependency]

    def __iter__(self) -> Iterator[Faults]:
        """Yields the faults to try, given the results so far: single faults first, then what their runs suggest."""
        for dependency in (*self.baseline.counts, *sorted(self.background)):
            yield from self._single_faults(dependency)

        expanded: set[tuple[Dependency, ...]] = set()
        for faults, run in self.results.items():
            if run.failed or not run.had_effect or faults[-1].action in {"delay", "drop-response"}:
                continue
            if len(faults) == 1 and not run.is_selective:
                yield from self._follow_ups(faults[0], run)
            yield from self._faults_on_new_calls(faults, run, expanded)

    def _single_faults(self, dependency: Dependency) -> Iterator[Faults]:
        first, *remaining = [(fault,) for fault in _faults_on(dependency, self.baseline)]
        had_effect = first in self.results and self.results[first].had_effect
        recurs = dependency in self.usual or had_effect

        yield first
        if recurs:
            yield from remaining

    def _follow_ups(self, fault: CallFault, run: Run) -> Iterator[Faults]:
        """Yields what to try after the test has survived a single fault."""
        if fault.action == "hang" and run.timeout and run.timeout > 0.1:
            # The response comes just before the caller's timeout.
            # Rounding keeps the fault the same if the timeout is measured again.
            milliseconds = round(800 * round(run.timeout, 1))
            yield (CallFault(fault.dependency, "delay", f"{milliseconds}ms"),)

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
        expected = {*self.usual, *self.background, *dependencies(faults)}
        if len(faults) > 1:
            expected.update(self.results.get(faults[:-1], self.baseline).counts)

        for dependency in run.counts:
            if dependency in expected:
                continue

            # After the first way to reach a new call, only equal faults are combined: two hangs add up.
            key = (*dependencies(faults), dependency)
            is_first = key not in expanded
            expanded.add(key)
            for fault in _faults_on(dependency, run):
                is_equal = fault.action == faults[-1].action and not run.is_selective
                if is_first or is_equal:
                    yield (*faults, fault)


def _faults_on(dependency: Dependency, run: Run) -> Iterator[CallFault]:
    yield CallFault(dependency, "refuse")
    if run.protocols(dependency) & HTTP:
        yield CallFault(dependency, "status", "503")
    yield CallFault(dependency, "hang")
