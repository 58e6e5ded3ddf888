"""Records the problems of a fault search as findings."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.core.verdicts.judge import Judge


def record_problem(
    judge: Judge, *, kind: str, caller: ObjectRef, subject: str, seen: str, remedy: str, replay: str
) -> None:
    """Records one problem of a search.

    ``kind`` is a key of `results.searches.KINDS`, which gives its title and severity.
    ``subject`` is ``CALLER -> TARGET``, which an operation such as ``POST /shipments`` may follow. ``replay`` is the
    command that runs the test with the faults that show the problem.
    """
    judge.failed(subject, seen, about=caller, code=kind, remedy=remedy, replay=replay)
