"""Accepts and describes the earlier findings that a lack of data hides. They still fail a run."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.findings import INCONCLUSIVE, foreign_clusters, identify
from pytest_k8sha.results.model import severity_rank
from pytest_k8sha.results.problems import symptoms

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Exceptions, Rule
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.tracking.tracker import OpenFinding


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

    is_in_namespace = rule.namespace in {"", "*", finding.namespace}
    if rule.cluster not in {"", finding.cluster} or not is_in_namespace:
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
