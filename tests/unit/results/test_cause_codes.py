"""A finding's identity is its check, cluster, object and cause code, whatever its messages say."""

from __future__ import annotations

from datetime import date
from typing import Any

import pytest

from pytest_k8sha.nightly.baseline import ClusterBaseline, changes
from pytest_k8sha.results.exceptions import Rule, apply, rule_for
from pytest_k8sha.results.findings import History, offenders
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.tracking.compare import compare
from tests.unit.results.test_findings import WEB, failed, model_of
from tests.unit.results.test_model import result

UNTIL = date(2099, 1, 1)
VIEWER = "viewer (ann)"
FIRST_NIGHT = "2026-12-01T02:00:00+00:00"


def finding(
    subject: str = WEB, seen: str = "seen", verdict: str = "failed", **more: str
) -> dict[str, str]:
    return {"subject": subject, "verdict": verdict, "seen": seen, **more}


def data_of(*findings: dict[str, str], **more: Any) -> dict[str, Any]:
    return failed(
        *[(f["subject"], f["seen"]) for f in findings if f["verdict"] == "failed"], **more
    ) | {"findings": list(findings)}


def run_of(*findings: dict[str, str], **more: Any) -> ReportModel:
    return model_of(data_of(*findings, **more))


def exception(model: ReportModel, **changed: str) -> Rule:
    """What `k8sha accept` writes for the first finding."""
    rule = rule_for(
        next(offenders(model)), model, until=UNTIL, reason="by design", owner="shop-team"
    )
    return rule.model_copy(update=changed)


def counts(now: ReportModel, before: ReportModel) -> tuple[int, int, int]:
    """New, gone, and still there."""
    comparison = compare(now, before)
    return (
        len(comparison.findings_new),
        len(comparison.findings_gone),
        len(comparison.findings_known),
    )


def test_rewording_changes_no_identity() -> None:
    """Title, subject, rule and message differ. The id, the date and the exception stay."""
    before = run_of(
        finding("the pods of web", "one", rule="a", name=WEB, code="single-replica"),
        started=FIRST_NIGHT,
    )
    data = data_of(
        finding("web", "two", rule="b", name=WEB, code="single-replica"), title="Another title"
    )
    History(before).date(data)
    now = model_of(data)
    assert [(o.id, o.since) for o in offenders(now)] == [
        (o.id, FIRST_NIGHT) for o in offenders(before)
    ]
    assert counts(now, before) == (0, 0, 1)
    assert apply(now, [exception(before)]).accepted


@pytest.mark.parametrize("version", ["0.1.0", "9"])
def test_another_code_is_another_finding(version: str) -> None:
    """The message is the same and a verb was added. An upgrade between the runs does not hide that."""
    before, now = (
        run_of(finding(code=f"permission-granted:{verbs}")) for verbs in ("get", "get,list")
    )
    now.runs[0].tool_version = version
    assert counts(now, before) == (1, 1, 0)
    assert not apply(now, [exception(before)]).accepted


@pytest.mark.parametrize(
    ("subject", "name", "same", "other"),
    [
        (f"{VIEWER}: get, list secrets in bank", f"{VIEWER}: secrets in bank", "permission-granted:get,list",
         "permission-granted:get,list,watch"),
        (f"{VIEWER} tries to list the pods of bank", VIEWER, "list-allowed:pods:bank", "list-allowed:secrets:bank"),
        (f"{VIEWER} tries to list the pods of bank", VIEWER, "list-allowed:pods:bank", "list-allowed:pods:shop"),
        (f"{VIEWER} tries to list the pods of bank", VIEWER, "list-allowed:pods:bank", "a-later-cause"),
    ],
)  # fmt: skip
def test_a_stored_text_matches_only_its_own_code(
    subject: str, name: str, same: str, other: str
) -> None:
    """Another verb, resource, namespace or cause is new, even where the same RoleBinding explains it."""
    seen = "RoleBinding shop/x allows get, list, watch on pods, secrets"
    before = run_of(finding(subject, seen))
    now = run_of(
        finding("one", "reworded", name=name, code=same),
        finding("two", seen, name=name, code=other),
    )
    assert [o.code for o in compare(now, before).findings_new] == [other]
    assert counts(now, before) == (1, 0, 1)
    assert [o.code for o, _ in apply(now, [exception(before)]).accepted] == [same]
    assert counts(run_of(finding("two", seen, name=name, code=other)), before) == (1, 1, 0)


def test_a_star_in_an_exception_without_a_code_keeps_its_meaning() -> None:
    """Any persona and any namespace, and only pods."""
    rule = exception(run_of(finding()), subject="* tries to list the pods of *")
    now = run_of(
        *(
            finding(kind, "", name=VIEWER, code=f"list-allowed:{kind}:bank")
            for kind in ("pods", "secrets")
        )
    )
    assert [o.subject for o, _ in apply(now, [rule]).accepted] == ["pods"]


def test_a_check_of_a_user_can_add_a_code() -> None:
    """Its exception holds while the message stays. With another message, one finding of the object is still known."""
    before = run_of(finding(seen="no owner label"))
    assert apply(
        run_of(finding(seen="no owner label", code="no-owner")), [exception(before)]
    ).accepted
    now = run_of(finding(seen="unowned", code="no-owner"), finding(seen="no team", code="no-team"))
    assert counts(now, before) == (1, 0, 1)
    assert not apply(now, [exception(before)]).accepted


def skipped_web() -> ReportModel:
    findings = [finding(seen="one replica", verdict="not evaluated")]
    return model_of(result("not evaluated", "AVL-PDB-001", findings=findings))


def test_a_failure_that_is_no_longer_evaluated_is_not_better() -> None:
    """The Deployment lost a replica, so the check skips it. Nothing was fixed."""
    comparison = compare(skipped_web(), model_of(failed(WEB)))
    assert (comparison.better, comparison.findings_gone, len(comparison.other)) == ([], [], 1)
    beside_another = run_of(finding("Deployment bank/web"), finding(verdict="not evaluated"))
    assert compare(beside_another, run_of(finding(f"{WEB}, container web"))).findings_gone == []


def test_the_baseline_keeps_the_finding_of_a_skipped_subject() -> None:
    """So it is neither announced as gone nor, after the next scale-up, as new."""
    baseline = changes(model_of(failed(WEB)), ClusterBaseline(), "first").baseline
    second = changes(skipped_web(), baseline, "second")
    assert (second.resolved, second.baseline.findings) == ([], baseline.findings)


@pytest.mark.parametrize(
    ("subject", "fixed"),
    [("Deployment a/web", True), ("Deployment b/web", False), ("Deployment */web", False)],
)
def test_a_subject_outside_the_namespaces_of_a_run_is_not_fixed(subject: str, fixed: bool) -> None:
    """Its finding is not gone, and its exception is not to be removed."""
    before = run_of(finding(subject), suite="availability")
    now = model_of(result("passed", "AVL-PDB-001", suite="availability"))
    now.results[0].namespaces = ("a",)
    ((_, reason),) = apply(now, [exception(before, subject=subject)]).unused
    assert ("remove" in reason, bool(compare(now, before).findings_gone)) == (fixed, fixed)


def test_the_exception_of_a_skipped_subject_is_not_to_be_removed() -> None:
    """The check judged other subjects only."""
    now = run_of(finding("Deployment bank/web"), finding(verdict="not evaluated"))
    ((_, reason),) = apply(now, [exception(run_of(finding()))]).unused
    assert "remove" not in reason
