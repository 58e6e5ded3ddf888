"""The short output of ``k8sha lint --fail-on``: what fails in full, a few other problems, and counts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import plural
from pytest_k8sha.lint.output import remedy_line
from pytest_k8sha.lint.results.problems import ranked
from pytest_k8sha.lint.sources.skipped import FIELDS_ONLY, NO_OBJECTS, NOT_A_MANIFEST, Skipped
from pytest_k8sha.results.problems import Consequence, TodoItem
from pytest_k8sha.results.problems.cause_table import cause_table

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.linter import Result

OTHERS = 3
"""How many of the problems that do not fail get a line."""
_ONLY_COUNTED = frozenset({"object", "release", "variable"})


def lines(result: Result) -> Iterator[str]:
    """Yields the lines for a result whose findings are classified."""
    failing = [finding for finding in result.findings if result.fails(finding)]
    for _, findings in ranked(failing):
        for remedy, alike in groupby(findings, remedy_line):
            yield from dict.fromkeys(map(str, alike))
            yield remedy

    passing = [f for f in result.findings if not result.fails(f) and not f.is_unchecked]
    for cause, findings in list(_likely_faults(passing).items())[:OTHERS]:
        yield _other_problem(cause, findings)

    yield from result.notes
    yield from _not_checked(result)
    yield _totals(result, failing=len(failing), passing=len(passing))


def _likely_faults(passing: list[LintFinding]) -> dict[str, list[LintFinding]]:
    """Returns, by cause, the findings that deserve a line although they do not fail. The most urgent come first."""
    candidates = [finding for finding in passing if finding.new is not False or finding.broken]
    by_cause: dict[str, list[LintFinding]] = {}
    for item, group in ranked(candidates):
        faults = [finding for finding in group if _is_likely_fault(finding, item)]
        if faults:
            by_cause.setdefault(item.cause, []).extend(faults)
    return by_cause


def _other_problem(cause: str, findings: list[LintFinding]) -> str:
    """Describes the first finding of a cause, and counts the other objects that have it."""
    first = findings[0]
    remarks = []
    if first.outcome is not None:
        remarks.append(f"cause {cause}")
    others = len({finding.object or finding.path for finding in findings}) - 1
    if others:
        remarks.append(f"{others:,} more like it")

    where = f"{first.path}:{first.line}" if first.line else first.path
    line = f"also: {where}: {first.rule.id} {first.message}"
    return f"{line} ({'; '.join(remarks)})" if remarks else line


def _totals(result: Result, *, failing: int, passing: int) -> str:
    """Returns the last line: whether the linter failed, and how many findings are accepted or not shown."""
    kind = "error" if result.fail_on == "error" else "broken finding"
    if result.compared:
        kind = f"new {kind}"

    objects = plural(result.objects, "object")
    if failing:
        parts = [f"failed: {plural(failing, kind)} in {objects}"]
    elif result.missed_everything:
        parts = ["failed: nothing was checked, because no manifest could be read or rendered"]
    else:
        parts = [f"no {kind}s in {objects}"]

    if result.accepted:
        parts.append(f"{len(result.accepted):,} accepted by exceptions")
    if passing:
        parts.append(f"plain `k8sha lint` lists {plural(passing, 'other finding')}")
    return "; ".join(parts)


def _is_likely_fault(finding: LintFinding, item: TodoItem) -> bool:
    """Whether it is more than advice, and no other chart or repository may explain it (see `lint.linter`)."""
    if finding.outcome is None:
        is_advice = finding.code.partition(":")[0] in finding.rule.not_broken and not finding.new
        return finding.own_severity == "error" or (
            finding.own_severity == "warning" and not is_advice
        )

    cause = cause_table().causes.get(item.cause)
    is_urgent = item.consequence is Consequence.BROKEN or (cause is not None and cause.cluster_wide)
    return not finding.outcome.severity and (is_urgent or (bool(finding.new) and not item.minor))


def _not_checked(result: Result) -> Iterator[str]:
    """Groups the files and folders that were not checked by their reason, and counts the objects. Files of other
    programs are left out."""
    unread = result.unread
    entries = _skipped(result)
    counts = Counter(entry.type for entry in entries if entry.type in _ONLY_COUNTED)
    parts = list(_by_reason([entry for entry in entries if entry.type not in counts], unread))
    parts += [plural(count, type_) for type_, count in counts.items()]
    if result.unknown:
        parts.append(plural(len(result.unknown), "unknown result"))
    if parts:
        yield f"not checked: {', '.join(parts)}; --format json lists them"

    if result.missed_everything:
        yield (
            "    remedy: install the missing program or dependency, put example values into ci/test-values.yaml in "
            "the chart, or pipe the rendered manifests to `k8sha lint - --fail-on broken`"
        )
    elif result.nothing_checked:
        yield "nothing was checked: the input has nothing that a rule applies to"


def _skipped(result: Result) -> list[Skipped]:
    """Returns what the linter skipped, and the unread files that are not among it, alone or with their folder."""
    ignored = {NOT_A_MANIFEST, NO_OBJECTS, FIELDS_ONLY}
    entries = [entry for entry in result.skipped if entry.reason not in ignored]
    listed = {entry.name for entry in entries}
    for path in sorted(result.unread - listed):
        if str(Path(path).parent) not in listed:
            entries.append(Skipped("file", path, "a template, a patch, or unreadable", path))
    return entries


def _by_reason(entries: list[Skipped], unread: set[str]) -> Iterator[str]:
    """Yields a text for each type and reason, unread files first. The only unread file gets its whole reason."""
    groups: dict[tuple[str, str], dict[str, str]] = {}
    for entry in sorted(entries, key=lambda entry: entry.name not in unread):
        short_reason = entry.reason.partition(";")[0]
        groups.setdefault((entry.type, short_reason), {})[entry.name] = entry.reason

    for (type_, short_reason), reasons in groups.items():
        if len(reasons) > 1:
            yield f"{plural(len(reasons), type_)} ({short_reason})"
        else:
            ((name, reason),) = reasons.items()
            yield f"{name} ({reason if unread == {name} else short_reason})"
