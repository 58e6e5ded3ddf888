"""Formats the standby's answer for a terminal."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.recovery.text import wrapped
from pytest_k8sha.results.terminal.priorities import ESSENTIAL, EXTRA
from pytest_k8sha.results.terminal.screen import ScreenSection

if TYPE_CHECKING:
    from pytest_k8sha.results.recovery.standby import StandbyView, StandbyWorkload

PAIRS = 2
"""The most pairs of clusters on the screen."""


def section(answers: Sequence[StandbyView]) -> ScreenSection:
    """Returns the counts. If there is room, it adds what was not compared, and the workloads that did not pass."""
    versions = [(ESSENTIAL, _lines(answers, None))]
    versions += [(EXTRA, _lines(answers, count)) for count in (0, 1, 3)]
    return ScreenSection(versions)


def summary(answers: Sequence[StandbyView]) -> ScreenSection:
    """Returns the counts and what was not compared, for a screen that lists the findings anyway."""
    return ScreenSection([(ESSENTIAL, _lines(answers, 0))])


def details(answers: Sequence[StandbyView]) -> list[str]:
    """Returns every answer in full."""
    lines = []
    for answer in answers:
        lines += wrapped(answer.summary)
        for workload in answer.workloads:
            lines += _workload(workload)
        lines += [*_not_compared(answer), ""]
    return lines


def _lines(answers: Sequence[StandbyView], workloads: int | None) -> list[str]:
    """Returns the answers with this many workloads each. With None, only their counts."""
    lines = []
    for answer in answers[:PAIRS]:
        lines += wrapped(answer.summary)
        if workloads is None:
            if answer.pair.not_compared:
                lines.append("  The report and --details say what was not compared.")
            continue

        not_passed = [w for w in answer.workloads if w.verdict is not Verdict.PASSED]
        for workload in not_passed[:workloads]:
            lines += _workload(workload)
        if workloads and not_passed[workloads:]:
            lines.append(f"  and {len(not_passed) - workloads:,} more: run with --details")
        lines += _not_compared(answer)

    if answers[PAIRS:]:
        lines.append(f"and {plural(len(answers) - PAIRS, 'more standby')}: run with --details")
    return lines


def _workload(workload: StandbyWorkload) -> list[str]:
    parts = [workload.workload, workload.label, workload.reason]
    return wrapped(": ".join(filter(None, parts)), "  ")


def _not_compared(answer: StandbyView) -> list[str]:
    text = answer.pair.not_compared
    return wrapped(f"Not compared: {text}", "  ") if text else []
