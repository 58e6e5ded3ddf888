"""The short output of ``k8sha lint --fail-on``: what fails in full, a few other problems, and counts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.reports.labels import plural
from pytest_k8sha.reports.lint.problems import ranked
from pytest_k8sha.reports.problems import Consequence, TodoItem
from pytest_k8sha.reports.problems.cause_table import cause_table
from pytest_k8sha.rules.lint.engine.output import remedy_line
from pytest_k8sha.rules.lint.skipped import FIELDS_ONLY, NO_OBJECTS, NOT_A_MANIFEST, Skipped

if TYPE_CHECKING:
    from pytest_k8sha.rules.lint.engine.finding import LintFinding
    from pytest_k8sha.rules.lint.linter import Result

OTHERS = 3
"""How many of the problems that do not fail get a line."""


def lines(result: Result) -> Iterator[str]:
    """Yields the lines for a result whose findings are classified."""
    failing = [finding for finding in result.findings if result.fails(finding)]
    for _, findings in ranked(failing):
        for remedy, alike in groupby(findings, remedy_line):
            yield from dict.fromkeys(map(str, alike))
            yield remedy

    passing = [
        finding
        for finding in result.findings
        if not result.fails(finding) and not finding.is_unchecked
    ]
    by_cause: dict[str, list[LintFinding]] = {}
    for item, group in ranked(
        finding for finding in passing if finding.new is not False or finding.broken
    ):
        faults = [finding for finding in group if _is_likely_fault(finding, item)]
        if faults:
            by_cause.setdefault(item.cause, []).extend(faults)

    for cause, (first, *rest) in list(by_cause.items())[:OTHERS]:
        count = len(
            {finding.object or finding.path for finding in rest} - {first.object or first.path}
        )
        where = f"{first.path}:{first.line}" if first.line else first.path
        remarks = [f"cause {cause}"] * bool(first.outcome) + [f"{count:,} more like it"] * bool(
            count
        )
        yield f"also: {where}: {first.rule.id} {first.message}" + (
            f" ({'; '.join(remarks)})" if remarks else ""
        )

    yield from result.notes
    yield from _not_checked(result)
    kind = "new " * result.compared + ("error" if result.fail_on == "error" else "broken finding")
    verdict = f"failed: {plural(len(failing), kind)}" if failing else f"no {kind}s"
    counts = [f"{verdict} in {plural(result.objects, 'object')}"]
    if result.missed_everything and not failing:
        counts = ["failed: nothing was checked, because no manifest could be read or rendered"]

    counts += [f"{len(result.accepted):,} accepted by exceptions"] if result.accepted else []
    if passing:
        counts.append(f"plain `k8sha lint` lists {plural(len(passing), 'other finding')}")

    yield "; ".join(counts)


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
    groups: dict[tuple[str, str], dict[str, str]] = {}
    unread = result.unread
    parts = []
    entries = [
        e for e in result.skipped if e.reason not in {NOT_A_MANIFEST, NO_OBJECTS, FIELDS_ONLY}
    ]
    listed = {entry.name for entry in entries}
    files = [path for path in sorted(unread - listed) if str(Path(path).parent) not in listed]
    entries += [Skipped("file", path, "a template, a patch, or unreadable", path) for path in files]
    counts = Counter(
        entry.type for entry in entries if entry.type in {"object", "release", "variable"}
    )
    for entry in sorted(entries, key=lambda entry: entry.name not in unread):
        if entry.type not in counts:
            groups.setdefault((entry.type, entry.reason.partition(";")[0]), {})[entry.name] = (
                entry.reason
            )

    for (type_, reason), names in groups.items():
        name = next(iter(names)) if len(names) == 1 else plural(len(names), type_)
        parts.append(f"{name} ({names[name] if unread == {name} else reason})")

    parts += [plural(count, type_) for type_, count in counts.items()]
    parts += [plural(len(result.unknown), "unknown result")] if result.unknown else []
    if parts:
        yield f"not checked: {', '.join(parts)}; --format json lists them"
    if result.missed_everything:
        yield (
            "    remedy: install the missing program or dependency, put example values into ci/test-values.yaml in "
            "the chart, or pipe the rendered manifests to `k8sha lint - --fail-on broken`"
        )
    elif result.nothing_checked:
        yield "nothing was checked: the input has nothing that a rule applies to"
