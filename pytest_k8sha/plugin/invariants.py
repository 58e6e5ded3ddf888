"""Checks the invariants of a test after its function, while its fixtures are still set up."""

from __future__ import annotations

from collections.abc import Generator

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.faults.calls.invariants import Invariants, describe_error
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


class InvariantCheck:
    """The hook for tests without a search. A search checks the invariants after each of its runs."""

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, None, None]:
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

        try:
            invariants_of(item).check().require_held()
        except Inconclusive:
            case = case_of(item)
            if case:  # otherwise every error of an ordinary test counts as a failure
                case.judged = True
            raise
