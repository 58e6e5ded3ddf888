"""Chooses the findings that the record stores for a test. All are counted, but a large cluster has 100,000."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import Impact, Verdict

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.plugin.item_state import Case

PASSED_KEPT = 50
"""The maximum number of passed subjects that are stored per result."""
OTHERS_KEPT = 2000
"""The maximum for subjects that did not pass, and again for the workloads that survived an experiment."""


def judge_fields(case: Case, *, all_passed: bool) -> dict[str, Any]:
    """Returns the fields of a result that come from the test's judge.

    Unless ``all_passed``, a read-only check omits the passed findings that `within_limits` would drop, which saves
    converting them.
    """
    judge = case.judge
    findings = judge.findings
    is_read_only = case.spec is not None and case.spec.impact is Impact.OBSERVE
    if is_read_only and not _proves_workloads(case) and not all_passed:
        findings = _without_surplus_passed(findings)

    count = judge.count()
    fields: dict[str, Any] = {
        "findings": [finding.as_dict() for finding in findings],
        "subjects": {str(verdict): count[verdict] for verdict in Verdict},
        "measures": {measure.name: measure.as_dict() for measure in judge.measures},
    }
    if judge.tables:
        fields["tables"] = judge.tables
    if judge.timelines:
        fields["timelines"] = judge.timelines
    return fields


def within_limits(case: Case, findings: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Returns the findings that the record stores, in their order."""
    proves_workloads = _proves_workloads(case)
    seen: Counter[str] = Counter()
    kept = []
    for finding in findings:
        if finding["verdict"] != Verdict.PASSED:
            group = "not passed"
        elif proves_workloads and _is_about_workload(finding):
            group = "workloads"
        else:
            group = "passed"

        seen[group] += 1
        limit = PASSED_KEPT if group == "passed" else OTHERS_KEPT
        if seen[group] <= limit:
            kept.append(finding)
    return kept


def _proves_workloads(case: Case) -> bool:
    """Returns whether each workload that passes the check is the proof for a cell of the table of service by fault."""
    if case.spec is None:
        return False
    return case.spec.impact is Impact.DISRUPT or case.spec.suite == "restore"


def _is_about_workload(finding: dict[str, Any]) -> bool:
    return finding.get("object", {}).get("kind") in {"Deployment", "StatefulSet"}


def _without_surplus_passed(findings: list[Finding]) -> list[Finding]:
    """Returns the findings without the passed ones beyond `PASSED_KEPT`."""
    kept = []
    passed = 0
    for finding in findings:
        if finding.verdict is Verdict.PASSED:
            passed += 1
            if passed > PASSED_KEPT:
                continue
        kept.append(finding)
    return kept
