"""Checks the invariants of a test after its function, while its fixtures are still set up."""

from __future__ import annotations

import dis
import inspect
from collections.abc import Generator

import pytest

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.runtime.signatures import signature_of
from pytest_k8sha.experiments.calls.invariants import Invariants, describe_error
from pytest_k8sha.plugin.item_state import case_of, is_search

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_INVARIANTS = pytest.StashKey[Invariants]()


def invariants_of(item: pytest.Item) -> Invariants:
    """Returns the invariants of a test. They are forgotten at its teardown, since a plugin may run the test again."""
    if _INVARIANTS not in item.stash:
        item.stash[_INVARIANTS] = Invariants(failures=(AssertionError, pytest.fail.Exception))
        item.addfinalizer(lambda: _forget(item))
    return item.stash[_INVARIANTS]


def _forget(item: pytest.Item) -> None:
    del item.stash[_INVARIANTS]


def _require_declared(item: pytest.Item) -> None:
    """Raises `UsageError` if a test takes the fixture and never refers to it, as when the decorator is forgotten."""
    if (
        _INVARIANTS not in item.stash
        or invariants_of(item)
        or not isinstance(item, pytest.Function)
    ):
        return

    function = inspect.unwrap(item.function)
    if "invariant" not in signature_of(function).parameters:
        return

    # A test that does refer to it may declare an invariant for only some of its parameters.
    for instruction in dis.get_instructions(function):
        operand = instruction.argval
        if "invariant" in (operand if isinstance(operand, tuple) else [operand]):
            return

    raise UsageError(
        "the test takes the fixture `invariant`, and declares none",
        remedy="put @invariant above the function with the assertions",
    )


class InvariantCheck:
    """The hook for tests without a search. A search checks the invariants after each of its runs."""

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        if is_search(item):
            yield
            return

        try:
            yield
        except pytest.exit.Exception:
            raise
        except (Exception, pytest.fail.Exception) as error:
            for name, violation in invariants_of(item).check().violations.items():
                error.add_note(f"the invariant {name} is violated too: {describe_error(violation)}")
            raise

        _require_declared(item)
        try:
            invariants_of(item).check().require_held()
        except Inconclusive:
            case = case_of(item)
            if case:  # otherwise every error of an ordinary test counts as a failure
                case.judged = True
            raise
