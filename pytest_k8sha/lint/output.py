"""Findings about manifests as text for people, and as JSON and SARIF 2.1.0 for programs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.text import listed
from pytest_k8sha.lint import rules
from pytest_k8sha.lint.engine import output
from pytest_k8sha.lint.engine.sarif import sarif_notification
from pytest_k8sha.lint.sources.skipped import FIELDS_ONLY, NO_RULE, Skipped

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.linter import Result

NAMED = 5
"""How many names a line about skipped input lists."""


def text(result: Result, fixed: Sequence[LintFinding] = ()) -> Iterator[str]:
    """Yields the text output: each finding with its remedy, the totals, and what was not checked."""
    yield from output.text(result, fixed)
    yield from map(output.line, _not_checked(result))


def _not_checked(result: Result) -> Iterator[str]:
    """Yields the lines that say what the findings do not cover."""
    yield from result.notes
    yield from _skipped_lines(result.skipped)

    if result.nothing_checked and result.objects:
        yield "nothing was checked: no rule applies to any of the objects"
    elif result.nothing_checked:
        yield "nothing was checked"

    if result.unresolved_addresses:
        settings = list(dict.fromkeys(result.unresolved_addresses))
        yield f"addresses of Services that are not in these manifests: {listed(settings, NAMED)}"
    if result.unknown:
        results = output.counted(len(result.unknown), "result")
        yield f"{results} unknown from the manifests alone: --format json gives the reasons"
    if result.judged:
        yield f"not checked, because they need a cluster: {', '.join(rules.NEED_A_CLUSTER)}"


def _skipped_lines(skipped: Sequence[Skipped]) -> Iterator[str]:
    """Yields one line for each type and reason. Objects for which there is no rule are counted by kind."""
    groups: dict[tuple[str, str], Counter[str]] = {}
    for entry in skipped:
        is_counted_by_kind = entry.type == "object" and entry.reason in {NO_RULE, FIELDS_ONLY}
        name = entry.kind if is_counted_by_kind else entry.name
        groups.setdefault((entry.type, entry.reason), Counter())[name] += 1

    for (type_, reason), names in groups.items():
        shown = ", ".join(_with_count(name, count) for name, count in names.most_common(NAMED))
        if len(names) > NAMED:
            shown = f"{shown} and {len(names) - NAMED} more in --format json"
        yield f"not checked: {output.counted(names.total(), type_)} ({reason}): {shown}"


def _with_count(name: str, count: int) -> str:
    return name if count == 1 else f"{name} ({count})"


def as_dict(result: Result, fixed: Sequence[LintFinding] = ()) -> dict[str, Any]:
    """Returns the result for JSON output, with what was not checked."""
    unknown = [
        {"rule": rule, "subject": subject, "reason": reason}
        for rule, subject, reason in result.unknown
    ]
    return {
        **output.as_dict(result, fixed),
        "accepted": [finding.as_dict() for finding in result.accepted],
        "notes": result.notes,
        "skipped": [asdict(entry) for entry in result.skipped],
        "renderable": sorted(result.renderings.renderable),
        "unknown": unknown,
        "need_a_cluster": rules.NEED_A_CLUSTER,
    }


def sarif(result: Result) -> dict[str, Any]:
    """Returns the result as a SARIF log, with the rules of its findings. Notifications name what was not checked."""
    log = output.sarif(result)
    notifications = [sarif_notification("note", line) for line in _not_checked(result)]
    invocation = log["runs"][0]["invocations"][0]
    invocation.setdefault("toolExecutionNotifications", []).extend(notifications)
    # GitHub would close all alerts after a successful run without results.
    if result.missed_everything:
        invocation["executionSuccessful"] = False
    return log
