"""Collects the errors of several steps, so that the user sees all of them at once."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from pytest_k8sha.core.errors import FileProblems, K8shaError, UsageError


class SeveralErrors(UsageError):
    """Errors of different steps. The exit code is that of a usage error if any of them is one."""

    def __init__(self, errors: list[K8shaError]) -> None:
        self.errors = errors
        self.exit_code = min(error.exit_code for error in errors)

        lines: list[object] = []
        for error in errors:
            lines += error.problems if isinstance(error, FileProblems) else [error]

        listed = "".join(f"\n  {line}" for line in lines)
        super().__init__(f"{len(lines)} errors; nothing was changed{listed}")


class InputErrors:
    """The errors so far. One that several charts have in common is kept once."""

    def __init__(self) -> None:
        self._errors: dict[str, K8shaError] = {}

    @contextmanager
    def collect(self) -> Iterator[None]:
        """Keeps the error of the block, and continues after it."""
        try:
            yield
        except K8shaError as error:
            self.add(error)

    def add(self, error: K8shaError) -> None:
        parts: list[K8shaError] = [error]
        if isinstance(error, SeveralErrors):
            parts = error.errors
        elif isinstance(error, FileProblems):
            parts = [FileProblems([problem]) for problem in error.problems]

        for part in parts:
            self._errors.setdefault(str(part), part)

    def raise_any(self) -> None:
        errors = list(self._errors.values())
        if len(errors) == 1:
            raise errors[0]
        if errors:
            raise SeveralErrors(errors)
