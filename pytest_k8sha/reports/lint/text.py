"""The short output of ``k8sha lint --fail-on``: what fails in full, a few other problems, and counts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import groupby
from typing import TYPE_CHECKING

from pytest_k8sha.reports.labels import listed, plural
from pytest_k8sha.reports.lint.problems import ranked
from pytest_k8sha.rules.lint import skipped
from pytest_k8sha.rules.lint.engine.output import remedy_line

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
    passing = [finding for finding in result.findings if not result.fails(finding) and not finding.is_unchecked]
    by_cause: dict[str, list[LintFinding]] = {}
    for item, group in ranked(finding for finding in passing if finding.new is not False or finding.broken):
        is_doubtful = all(finding.outcome and finding.outcome.severity for finding in group)  # see lint.selectors
        if not (item.minor or is_doubtful):
            by_cause.setdefault(item.cause, []).extend(group)
    for cause, (first, *rest) in list(by_cause.items())[:OTHERS]:
        count = len({finding.object or finding.path for finding in rest} - {first.object or first.path})
        where = f"{first.path}:{first.line}" if first.line else first.path
        remarks = [f"cause {cause}"] * bool(first.outcome) + [f"{count:,} more like it"] * bool(count)
        yield f"also: {where}: {first.rule.id} {first.message}" + (f" ({'; '.join(remarks)})" if remarks else "")
    yield from result.notes
    yield from _not_checked(result)
    kind = "new " * result.compared + ("error" if result.fail_on == "error" else "broken finding")
    verdict = f"failed: {plural(len(failing), kind)}" if failing else f"no {kind}s"
    counts = [f"{verdict} in {plural(result.objects, 'object')}"]
    counts += [f"{len(result.accepted):,} accepted by exceptions"] if result.accepted else []
    if passing:
        counts.append(f"{plural(len(passing), 'other finding')}, which plain `k8sha lint` lists")
    yield "; ".join(counts)


def _not_checked(result: Result) -> Iterator[str]:
    """Names the manifests that were not read, and counts the rest. Files of other programs are left out."""
    unread = result.unread
    ignored = {skipped.NOT_A_MANIFEST, skipped.FIELDS_ONLY}
    counts = Counter(e.type for e in result.skipped if e.name not in unread and e.reason not in ignored)
    parts = [f"{listed(sorted(unread))} (not read or rendered)"] if unread else []
    parts += [plural(count, name) for name, count in counts.items()]
    parts += [plural(len(result.unknown), "unknown result")] if result.unknown else []
    if parts:
        yield f"not checked: {', '.join(parts)}; --format json gives the reasons"
    if result.nothing_checked:
        yield "nothing was checked: no rule applies to any of the objects"
