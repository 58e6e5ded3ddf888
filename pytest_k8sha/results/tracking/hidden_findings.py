"""Finds the earlier findings that a run lacks only because it could not read enough. They still fail it.

A finding is not hidden if the user left out its check or namespace, or if the check read its subject and skipped it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.results import threshold
from pytest_k8sha.results.findings import INCONCLUSIVE, Offender, foreign_clusters, identify
from pytest_k8sha.results.labels import listed, plural
from pytest_k8sha.results.model import severity_rank
from pytest_k8sha.results.problems import symptoms
from pytest_k8sha.results.tracking.compare import by_key, coverage_of

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Exceptions, Rule
    from pytest_k8sha.results.model import ReportModel, Result
    from pytest_k8sha.results.tracking.coverage import Coverage

_ATTEMPTED = {None, ReasonCode.FINDINGS, ReasonCode.REQUIREMENT_UNKNOWN, ReasonCode.OTHER}
"""With any other code, the options of the run kept the check from running."""


@dataclass(frozen=True)
class OpenFinding:
    """A finding that no run has shown to be fixed."""

    finding: Offender
    problem_id: str
    suggestion: bool = False
    hidden_by: str = ""
    """Why the latest run could not check it again. Empty if it is not hidden."""
    was_hidden: bool = False
    """Whether the run before that could not either."""

    def __str__(self) -> str:
        finding = self.finding
        return f"{finding.subject or finding.check} on {finding.cluster}: {finding.check} {self.hidden_by}"

    def fails(self, level: str) -> bool:
        """Whether it counts at a level of ``--fail-on`` while it is hidden."""
        if level == "new":
            return not self.was_hidden
        if level == "problems":
            return not self.suggestion
        if level == "any" or not self.finding.severity:
            return True
        return severity_rank(self.finding.severity) >= severity_rank(level)


def among(absent: Sequence[OpenFinding], model: ReportModel) -> list[OpenFinding]:
    """Returns the hidden ones among the earlier findings that a run lacks, each with the reason."""
    results = by_key(model)
    coverages = coverage_of(results, [entry.finding for entry in absent])

    hidden = []
    for entry in absent:
        key = entry.finding.check, entry.finding.cluster
        reason = _reason(entry.finding, results.get(key, []), coverages[key])
        if reason:
            hidden.append(replace(entry, hidden_by=reason))
    return hidden


def demoted(
    earlier: Iterable[OpenFinding], suggestion_ids: set[str], model: ReportModel
) -> list[OpenFinding]:
    """Returns the findings of problems that look like suggestions for lack of data.

    For example, a missing budget is a problem for the backend of an Ingress, but only while Ingresses can be listed.
    """
    candidates = [e for e in earlier if not e.suggestion and e.finding.id in suggestion_ids]
    return among(candidates, model)


def _reason(finding: Offender, results: list[Result], coverage: Coverage) -> str:
    results = [result for result in results if result.reason_code in _ATTEMPTED]
    if not results or not coverage.includes(finding):
        return ""
    if coverage.judged(finding) or coverage.has_passed(finding):
        return ""

    lost = coverage.lost_since(finding)
    if lost:
        return f"could not read {listed(lost, 3)}"
    if coverage.is_inconclusive(finding):
        return "is inconclusive for it"
    if any(map(threshold.was_prevented, results)):
        return "did not finish"
    return ""


def unaccepted(
    hidden: Iterable[OpenFinding],
    model: ReportModel,
    rules: Sequence[Rule],
    exceptions: Exceptions | None,
) -> list[OpenFinding]:
    """Returns the hidden findings without a valid exception. Removes those in use from ``exceptions.unused``."""
    today = clock.wall().date()
    foreign = foreign_clusters(model)
    uids = {cluster.name: cluster.uids for cluster in model.clusters}
    unexpired = [rule for rule in rules if rule.until >= today]
    valid = [rule for rule in unexpired if not rule.uid or uids.get(rule.cluster) == (rule.uid,)]

    remaining = []
    used: set[int] = set()
    for entry in hidden:
        is_foreign = entry.finding.cluster in foreign
        matches = [rule for rule in valid if _accepts(rule, entry, foreign=is_foreign)]
        used.update(map(id, matches))
        if not matches:
            remaining.append(entry)

    if exceptions:
        exceptions.unused = [(rule, why) for rule, why in exceptions.unused if id(rule) not in used]
    return remaining


def _accepts(rule: Rule, entry: OpenFinding, *, foreign: bool) -> bool:
    """Whether an exception accepts the finding, its problem, or that its subject has no verdict."""
    if rule.only_suggestions and not entry.suggestion:
        return False

    finding = entry.finding
    without_verdict = replace(finding, code=INCONCLUSIVE)
    for part in rule.for_findings(finding):
        if part.covers(finding, foreign=foreign) or part.covers(without_verdict, foreign=foreign):
            return True

    if rule.needs_entry_for(finding):
        return False

    if rule.cluster not in {"", finding.cluster} or rule.namespace not in {
        "",
        "*",
        finding.namespace,
    }:
        return False

    # Only the id of the problem is stored. It is derived from the cluster, the object and the cause.
    objects = rule.objects or [rule.object or str(finding.object)]
    ids = (identify("", finding.cluster, name, rule.problem) for name in objects)
    is_named = any(id_.startswith(entry.problem_id) for id_ in ids)
    return is_named and symptoms.is_implied(finding, rule.problem)


def summary(hidden: Sequence[OpenFinding]) -> str:
    """Returns a text such as ``2 earlier findings could not be checked again``."""
    return f"{plural(len(hidden), 'earlier finding')} could not be checked again"


def lines(hidden: Sequence[OpenFinding]) -> list[str]:
    """Returns a line for each hidden finding, the most severe first."""
    ordered = sorted(hidden, key=lambda entry: -severity_rank(entry.finding.severity))
    return list(dict.fromkeys(f"STILL OPEN {entry}" for entry in ordered))


def remedy(hidden: Sequence[OpenFinding]) -> list[str]:
    """Returns the lines that say how to make the run pass again. Empty if nothing is hidden."""
    if not hidden:
        return []

    finding = hidden[0].finding
    keys = (
        f"check: {finding.check}, cluster: '{finding.cluster}', subject: '*', code: {INCONCLUSIVE}"
    )
    return [
        "Restore the access (`k8sha rbac` prints the role). If that is not wanted, add an exception:",
        f"- {{{keys}, until: DATE, owner: NAME, reason: TEXT}}",
    ]
