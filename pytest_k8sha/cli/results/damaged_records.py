"""Warns on the terminal when a command works with a damaged record."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.cli import console
from pytest_k8sha.core.safety.hash_chain import RecordFile, damage_warning
from pytest_k8sha.core.text import one_line

if TYPE_CHECKING:
    from pytest_k8sha.results.run_view import Digest


def warn(records: Iterable[Digest | RecordFile]) -> None:
    """Prints one line on the standard error for each record with a problem."""
    for line in warnings(records):
        console.note(line)


def warnings(records: Iterable[Digest | RecordFile]) -> list[str]:
    """Returns the lines that `warn` prints."""
    return [
        one_line(damage_warning(record.path, record.problems))
        for record in records
        if record.problems
    ]
