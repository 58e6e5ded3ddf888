"""One run of a test with a set of faults, and what it shows."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property

from pytest_k8sha.experiments.calls.fault import Call, CallFault, Dependency
from pytest_k8sha.experiments.calls.invariants import InvariantResults, describe_error

Faults = tuple[CallFault, ...]
HTTP = {"http", "http2"}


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
    invariants: InvariantResults = field(default_factory=InvariantResults)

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
        return describe_error(self.error)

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
    def is_selective(self) -> bool:
        return self.faults[-1].is_selective

    @property
    def drops_response(self) -> bool:
        return self.faults[-1].action == "drop-response"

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


def dependencies(faults: Faults) -> tuple[Dependency, ...]:
    return tuple(fault.dependency for fault in faults)


def describe(faults: Faults) -> str:
    return " and ".join(map(str, faults))
