"""A result of `may` or `can_reach` explains a failed assertion, and must be used."""

from __future__ import annotations

from collections.abc import Generator, Sequence

import pytest

from pytest_k8sha.core.assertions.answers import ReachResult, YesOrNo, was_read
from pytest_k8sha.core.errors import (
    UsageError,
)
from pytest_k8sha.plugin.item_state import judge_of

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

TABLE = "connections tested"


class Questions:
    """Follows the results that a test function gets. Those of a fixture may be meant for another test."""

    def __init__(self, results: list[YesOrNo]) -> None:
        self._results = results

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        self._results.clear()
        try:
            yield
        except AssertionError as error:
            _explain(error, self._results)
            raise
        finally:
            # The first line names the policies. The single connections would not fit into a cell.
            connections = [each for each in self._results if isinstance(each, ReachResult)]
            texts = [str(each).partition("\n")[0] for each in connections]
            if texts:
                judge_of(item).table(TABLE, [{"result": text} for text in dict.fromkeys(texts)])

        for result in self._results:
            if not was_read(result):
                raise UsageError(
                    f"the test never used the result {result!r}",
                    remedy="put `assert` or `assert not` before the call",
                )


def _explain(error: AssertionError, results: Sequence[YesOrNo]) -> None:
    """Puts the full text of the asserted results first. pytest shows only their `repr`, and shortens a long one."""
    message = str(error)
    asserted = {repr(result): str(result) for result in results if repr(result) in message}
    texts = [text for text in asserted.values() if not message.startswith(text.partition("\n")[0])]
    if texts:
        error.args = ("\n".join([*texts, message]),)
    elif results and not asserted:
        # As in `assert not any(…)`, where pytest does not see the result.
        error.add_note(f"the last result before the failure: {results[-1]}")
