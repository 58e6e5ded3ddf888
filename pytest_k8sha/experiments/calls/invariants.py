"""Conditions that must hold after a test, even if its requests fail."""

from __future__ import annotations

import inspect
import math
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions.answers import YesOrNo
from pytest_k8sha.core.assertions.condition_source import expression
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.runtime.signatures import signature_of
from pytest_k8sha.core.text import one_line

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

_POLL = 0.2
_LONGEST_REASON = 200
_USAGE = "define it with `def`, without parameters, and use `assert` in it"


@dataclass
class InvariantResults:
    """The invariants of one run, by name. ``errors`` has those that could not be evaluated."""

    names: list[str] = field(default_factory=list)
    violations: dict[str, BaseException] = field(default_factory=dict)
    errors: dict[str, BaseException] = field(default_factory=dict)

    def require_evaluated(self, occasion: str = "the test") -> None:
        """Raises `Inconclusive` if an invariant could not be evaluated."""
        for name, error in self.errors.items():
            raise Inconclusive(
                f"the invariant {name} cannot be evaluated after {occasion}: {describe_error(error)}",
                remedy="open its connections in a fixture or in the invariant itself, "
                "and raise `within` if a service needs longer to recover",
            ) from error

    def require_held(self) -> None:
        """Raises the error of the first violated invariant, or `Inconclusive` if one could not be evaluated."""
        for name, error in self.violations.items():
            error.add_note(f"the invariant {name} is violated")
            raise error

        self.require_evaluated()


@dataclass(frozen=True)
class _Invariant:
    name: str
    function: Callable[[], object]
    within: float


@dataclass
class Invariants:
    """The invariants of one test. ``failures`` are the exceptions by which a function reports a violation."""

    failures: tuple[type[BaseException], ...] = (AssertionError,)
    on_add: Callable[[], None] = lambda: None
    _invariants: list[_Invariant] = field(default_factory=list)
    _from_fixtures: int | None = None

    def add(self, function: Callable[[], object] | None = None, *, within: float = 5.0) -> Any:
        """Adds an invariant that must hold at most ``within`` seconds after the test. Works as a decorator."""
        # Not isinstance, which accepts True.
        if type(within) not in {int, float} or not 0 <= within < math.inf:
            raise UsageError("`within` of an invariant must be a number of seconds", value=within)
        if function is None:
            return partial(self.add, within=within)

        _validate(function)
        self._invariants.append(_Invariant(expression(function), function, within))
        self.on_add()
        return function

    def start_run(self) -> None:
        """Forgets the invariants of the previous run of the test function, and keeps those of its fixtures."""
        if self._from_fixtures is None:
            self._from_fixtures = len(self._invariants)
        del self._invariants[self._from_fixtures :]

    def __len__(self) -> int:
        return len(self._invariants)

    def check(self) -> InvariantResults:
        results = InvariantResults()
        for invariant in self._invariants:
            results.names.append(invariant.name)

            error = self._wait_until_holds(invariant)
            if isinstance(error, self.failures):
                results.violations[invariant.name] = error
            elif error is not None:
                results.errors[invariant.name] = error
        return results

    def _wait_until_holds(self, invariant: _Invariant) -> BaseException | None:
        """Returns the last error if the invariant does not hold in time. A service may finish or undo work later."""
        deadline = clock.Deadline(invariant.within)
        while True:
            error = self._evaluate(invariant)
            if error is None or deadline.passed:
                return error
            clock.pause(min(_POLL, deadline.left))

    def _evaluate(self, invariant: _Invariant) -> BaseException | None:
        caught: tuple[type[BaseException], ...] = (Exception, *self.failures)
        try:
            result = invariant.function()
        except caught as error:
            return error

        if isinstance(result, YesOrNo):
            return None if result else AssertionError(str(result))
        if result is False:
            return AssertionError("it returned False")
        # A tuple, a generator or a difference would otherwise always pass.
        if result is not None and result is not True:
            raise UsageError(
                f"the invariant {invariant.name} returned a value of the wrong type",
                value=type(result).__name__,
                allowed=["True", "False", "None"],
                remedy=_USAGE,
            )
        return None


def _validate(function: object) -> None:
    if not callable(function) or inspect.iscoroutinefunction(function):
        raise UsageError(
            "an invariant must be a synchronous function", value=function, remedy=_USAGE
        )

    try:
        signature_of(function).bind()
    except TypeError:
        problem = "an invariant is called without arguments"
        raise UsageError(problem, value=expression(function), remedy=_USAGE) from None


def describe_error(error: BaseException) -> str:
    """Returns the class of an exception, and the first line of its message."""
    first_line = f"{type(error).__name__}: {error}".partition("\n")[0]
    return one_line(first_line)[:_LONGEST_REASON]
