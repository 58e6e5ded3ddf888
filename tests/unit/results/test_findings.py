"""Findings keep their identity over runs, and comparisons go by it."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.results.findings import History, cause_of, offenders, stable
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.terminal.changes import change_lines
from pytest_k8sha.results.tracking.compare import compare
from tests.unit.results.test_model import record_of, result
from tests.unit.workload_sample import inventory, pods, workload

WEB, NEW = "Deployment shop/web", "Deployment shop/new"
NO_BUDGET = "no PodDisruptionBudget selects its pods"


def failed(
    *subjects: str | tuple[str, str], check: str = "AVL-PDB-001", **more: Any
) -> dict[str, Any]:
    """Returns a failed result with one finding for each subject, or each pair of subject and observation."""
    pairs = [(subject, NO_BUDGET) if isinstance(subject, str) else subject for subject in subjects]
    findings = [{"subject": subject, "verdict": "failed", "seen": seen} for subject, seen in pairs]
    count = {"failed": len(findings)}
    return result(
        "failed", check, **{"findings": findings, "subjects": count, "unfinished": "", **more}
    )


def model_of(*results: dict[str, Any], **uids: str) -> ReportModel:
    """The model of one record."""
    return merge([record_of(*results, **uids)])


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("Pod shop/web-5f7f9d9c95-4hrn7", "Pod shop/web-6b46cf555d-6l6d2"),
        ("Pod shop/backup-29876540-x2x9p", "Pod shop/backup-29877980-kbtzl"),
        (
            "ann in b and 3 more, where they have the same bindings",
            "ann in a and 4 more, where they have the same bindings",
        ),
        ("exec in pod-4c7be7d8b6", "exec in pod-9d636fe4ec"),
        ("made by API server 192.0.2.10:24305", "made by API server 192.0.2.10:24314"),
    ],
    ids=["deployment-pod", "cronjob-pod", "namespace-list", "test-object", "local-port"],
)
def test_generated_names_do_not_change_a_subject(first, second):
    assert stable(first) == stable(second) == stable(first, foreign=True)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("Deployment shop/web-https", "Deployment shop/web-grpcs"),
        ("Namespace customer-1a2b3c4d5e", "Namespace customer-ffee001122"),
        ("Node 10.0.0.5:30080", "Node 10.0.0.5:30443"),
        ("StatefulSet shop/db-20261224", "StatefulSet shop/db-20261225"),
    ],
)
def test_names_that_only_resemble_generated_ones_stay_distinct(first, second):
    """On an existing cluster, an exception for one customer must not cover the next."""
    assert stable(first, foreign=True) != stable(second, foreign=True)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("answers in 132 ms, 100 ms allowed", "answers in 98.5 ms, 100 ms allowed"),
        ("13 of 24 requests were refused", "2 of 30 requests were refused"),
        ("its last job ended on 2026-12-24T02:00:00Z", "its last job ended on 2026-12-25"),
    ],
    ids=["latency", "ratio", "date"],
)
def test_measured_values_do_not_change_a_cause(first, second):
    assert cause_of(first) == cause_of(second)


@pytest.mark.parametrize(
    ("first", "second"),
    [("port 80 is open", "port 22 is open"), ("replicas is 1", "replicas is 0"), ("by A", "by B")],
    ids=["port", "count", "name"],
)
def test_configured_values_change_a_cause(first, second):
    assert cause_of(first) != cause_of(second)


def subjects_of(findings):
    return [finding.subject for finding in findings]


def test_a_check_that_keeps_failing_reports_new_and_resolved_findings():
    before = model_of(failed(WEB))
    now = model_of(failed(NEW))

    changes = compare(now, before)

    assert subjects_of(changes.findings_new) == [NEW]
    assert subjects_of(changes.findings_gone) == [WEB]
    assert changes.findings_known == []
    assert changes.same == 0


def test_the_summary_counts_new_and_resolved_findings():
    summary = change_lines(model_of(failed(NEW)), model_of(failed(WEB)))

    assert "findings: 1 new, 1 resolved, 0 open" in summary


def replicas_on(node, ready=3):
    """Returns the report of the spread check for a Deployment whose ready pods all run on one node."""
    web = workload(replicas=3)
    judge = Judge()
    judge.add(spread.losses(inventory(web, pods=pods(web, *[node] * ready))))

    verdict, reason = judge.conclude()
    findings = [finding.as_dict() for finding in judge.findings]
    return model_of(
        result(str(verdict), "AVL-SPR-003", findings=findings, reason=reason, unfinished="")
    )


def test_a_finding_stays_known_when_its_pods_move_to_another_node():
    moved = replicas_on("node-1")

    changes = compare(moved, replicas_on("node-0"))

    assert "without node node-1" in next(offenders(moved)).subject
    assert len(changes.findings_known) == 2
    assert changes.findings_new == []
    assert changes.findings_gone == []


def test_losing_every_ready_pod_is_a_new_finding():
    changes = compare(replicas_on("node-0", ready=0), replicas_on("node-0"))

    assert len(changes.findings_new) == 2


def test_pods_on_an_unknown_node_resolve_no_finding():
    changes = compare(replicas_on("elsewhere"), replicas_on("node-0"))

    assert changes.findings_gone == []


def test_another_cause_is_another_finding():
    """The budget that was missing is there, and blocks every drain."""
    changes = compare(model_of(failed((WEB, "its budget lets 0 go"))), model_of(failed(WEB)))

    assert [f.seen for f in changes.findings_new] == ["its budget lets 0 go"]
    assert [f.seen for f in changes.findings_gone] == [NO_BUDGET]


def test_the_findings_of_a_check_that_passed_before_are_new():
    changes = compare(model_of(failed(WEB)), model_of(result("passed", "AVL-PDB-001")))

    assert subjects_of(changes.findings_new) == [WEB]


def test_the_findings_of_a_check_that_passes_now_are_resolved():
    changes = compare(model_of(result("passed", "AVL-PDB-001")), model_of(failed(WEB)))

    assert subjects_of(changes.findings_gone) == [WEB]


@pytest.mark.parametrize(
    "now",
    [
        result("inconclusive", "AVL-PDB-001"),
        result("not evaluated", "AVL-PDB-001"),
        result("passed", "AVL-PDB-002"),
        failed(NEW, unfinished="the API server was gone"),
        failed(NEW, subjects={"failed": 3000}),
    ],
    ids=["inconclusive", "not-evaluated", "not-run", "unfinished", "truncated"],
)
def test_a_finding_that_was_not_checked_again_is_not_resolved(now):
    assert compare(model_of(now), model_of(failed(WEB))).findings_gone == []


@pytest.fixture
def second_night():
    """A result with one finding from the night before and a new one."""
    first_night = model_of(failed(WEB, started="2026-12-01T02:00:00+00:00"))
    data = failed(WEB, NEW, started="2026-12-02T02:00:00+00:00")
    History(first_night).date(data)
    return data


def test_a_known_finding_is_recorded_with_its_first_date(second_night):
    known, new = second_night["findings"]

    assert known["since"] == "2026-12-01T02:00:00+00:00"
    assert new.get("since") is None


def test_the_first_date_is_reported_without_the_first_record(second_night):
    third_night = model_of(failed(WEB, NEW, started="2026-12-03T02:00:00+00:00"))

    changes = compare(third_night, model_of(second_night))

    assert [f.since[:10] for f in changes.findings_known] == ["2026-12-01", "2026-12-02"]
    assert "2026-12-01 02:00:00 UTC" in render(third_night, changes)


def test_findings_on_another_cluster_with_the_same_name_are_new():
    before = model_of(failed(WEB), east="uid-1")
    now = model_of(failed(WEB), east="uid-2")

    changes = compare(now, before)

    assert changes.replaced == ["east"]
    assert len(changes.findings_new) == 1
    assert changes.findings_gone == []
    assert any(
        "not the same cluster" in line and "east" in line for line in change_lines(now, before)
    )


def test_a_finding_inherits_no_date_from_another_cluster_with_the_same_name():
    history = History(model_of(failed(WEB), east="uid-1"))
    data = failed(WEB)

    history.date(data, "uid-2")

    assert "since" not in data["findings"][0]


def test_after_an_upgrade_a_reworded_cause_is_known_and_a_second_cause_is_new():
    before = model_of(failed(WEB))
    now = model_of(failed((WEB, "it has no budget"), (WEB, "one replica is left")))
    now.runs[0].tool_version = "9"

    changes = compare(now, before)

    assert len(changes.findings_known) == 1
    assert len(changes.findings_new) == 1


@pytest.mark.parametrize(("total", "new"), [(3000, 0), (3001, 1)], ids=["same", "grown"])
def test_after_a_truncated_record_a_finding_is_new_only_if_the_total_grew(total, new):
    before = model_of(failed(WEB, subjects={"failed": 3000}))
    now = model_of(failed(NEW, subjects={"failed": total}))

    assert len(compare(now, before).findings_new) == new


def test_a_failure_without_a_subject_is_identified_by_its_cause():
    [first] = offenders(model_of(result("failed", reason="1 ms are too long")))
    [second] = offenders(model_of(result("failed", reason="2 ms are too long")))

    assert first.id == second.id
    assert first.subject == ""
    assert first.cause == "… ms are too long"


def test_a_check_without_an_error_is_finished():
    assert Judge().unfinished() == ""


@pytest.mark.parametrize(
    ("error", "reason"),
    [(ValueError("gone"), "gone"), (ValueError(), "ValueError")],
    ids=["message", "no-message"],
)
def test_an_error_leaves_a_check_unfinished(error, reason):
    assert Judge().unfinished(error) == reason
