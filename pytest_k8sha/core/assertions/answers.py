"""The results of the questions that a test asks with `may` and `can_reach`.

Each is true or false, explains itself, and remembers whether the test has read it.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Self


class YesOrNo:
    """A result that is true or false. Its ``repr`` is the short ``summary``, and ``str`` adds the ``reason``."""

    def __init__(self, value: bool, summary: str, reason: str) -> None:  # noqa: FBT001
        self._value = value
        self._summary = summary
        self._reason = reason
        self._was_read = False

    def __bool__(self) -> bool:
        self._was_read = True
        return self._value

    def __eq__(self, other: object) -> bool:
        # Otherwise `result != True` would always hold.
        if isinstance(other, bool | YesOrNo):
            return bool(self) == bool(other)
        return NotImplemented

    def __hash__(self) -> int:
        return hash(self._value)

    def __repr__(self) -> str:
        return f"<{self._summary}>"

    def __str__(self) -> str:
        return f"{self._summary}: {self._reason}" if self._reason else self._summary


def was_read(result: YesOrNo) -> bool:
    """Whether the value of a result was used. Printing it does not count."""
    return result._was_read  # noqa: SLF001 - not a part of the API of the results


class ReachResult(YesOrNo):
    """The result of `Tenant.can_reach` and `Cluster.can_reach`. Its text names the policies that decide::

        result = cluster.can_reach("deployment/shop", "service/db")
        assert result
        print(result)

    A test fails if it never uses the result as true or false.
    """


class AccessResult(YesOrNo, tuple[bool, str]):
    """The result of `Persona.may`: true if the request is allowed. It is also the pair ``(allowed, reason)``::

        assert not tenant.viewer.may("get", "secrets", namespace=tenant.namespace)
        allowed, reason = tenant.viewer.may("list", "nodes")

    A test fails if it never uses the result.
    """

    def __new__(cls, value: bool, summary: str, reason: str) -> Self:  # noqa: ARG004, FBT001
        return tuple.__new__(cls, (value, reason))

    def __getnewargs__(self) -> tuple[Any, ...]:
        return self._value, self._summary, self._reason

    def __iter__(self) -> Iterator[Any]:
        return iter(self._pair())

    def __getitem__(self, index: Any) -> Any:
        return self._pair()[index]

    def __eq__(self, other: object) -> bool:
        if isinstance(other, tuple):
            return self._pair() == tuple(other)
        return super().__eq__(other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(self._pair())

    def _pair(self) -> tuple[bool, str]:
        return bool(self), self._reason
