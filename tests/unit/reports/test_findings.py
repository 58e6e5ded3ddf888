"""Findings keep their identity over runs, and comparisons go by it."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.reports.comparison.compare import compare
from pytest_k8sha.reports.findings import History, cause_of, offenders, stable
from pytest_k8sha.reports.html import render
from pytest_k8sha.reports.merge import merge
from pytest_k8sha.reports.model import ReportModel
from pytest_k8sha.reports.summary import lines
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.workloads.pod_placement import spread
from tests.unit.reports.test_model import record_of, result
from tests.unit.workload_sample import inventory, pods, workload

WEB, NEW = "Deployment shop/web", "Deployment shop/new"
NO_BUDGET = "no PodDisruptionBudget selects its pods"


def failed(
    *subjects: str | tuple[str, str], check: str = "AVL-PDB-001", **more: Any
) -> dict[str, Any]:
    """The data of a failed result with a finding a subject; a pair gives what was seen, too."""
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
        tuple(
            f"ann in {spaces} more, where they have the same bindings"
            for spaces in ("b and 3", "a and 4")
        ),
        ("exec in pod-4c7be7d8b6", "exec in pod-9d636fe4ec"),
        ("made by API server 192.0.2.10:24305", "made by API server 192.0.2.10:24314"),
    ],
)
def test_a_subject_outlives_names_that_each_run_makes_anew(first: str, second: str) -> None:
    """Pods of Deployments and CronJobs, objects of checks, ports of local clusters."""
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
def test_names_that_only_look_random_stay_apart(first: str, second: str) -> None:
    """On a cluster in use, what one customer is forgiven says nothing of the next one."""
    assert stable(first, foreign=True) != stable(second, foreign=True)


def test_a_cause_is_what_was_seen_without_its_measured_values() -> None:
    """A latency differs each night, and what is broken does not. Another port, count or name is another cause."""
    assert cause_of("answers in 132 ms, 100 ms allowed") == cause_of(
        "answers in 98.5 ms, 100 ms allowed"
    )
    assert cause_of("13 of 24 requests were refused") == cause_of("2 of 30 requests were refused")
    assert cause_of("its last job ended on 2026-12-24T02:00:00Z") == cause_of(
        "its last job ended on 2026-12-25"
    )
    for one, other in (
        ("port 80 is open", "port 22 is open"),
        ("replicas is 1", "replicas is 0"),
        ("by A", "by B"),
    ):
        assert cause_of(one) != cause_of(other)


def test_a_check_that_stays_red_hides_neither_the_new_nor_the_gone() -> None:
    """Deployment web got its budget, Deployment new lost its own: one finding gone, one new, and nothing the same."""
    before, now = model_of(failed(WEB)), model_of(failed(NEW))
    changes = compare(now, before)
    assert [f.subject for f in changes.findings_new] == [NEW]
    assert [f.subject for f in changes.findings_gone] == [WEB]
    assert (changes.findings_known, changes.same) == ([], 0)
    assert "findings: 1 new, 1 resolved, 0 open" in lines(now, earlier=before)


def test_a_finding_outlives_the_places_of_its_pods() -> None:
    """The scheduler has moved the replicas to another node, where they share one again. That no replica is ready is
    another cause. Where their places are unknown, no finding is gone."""

    def placed(node: str, ready: int) -> ReportModel:
        web, judge = workload(replicas=3), Judge()
        judge.add(spread.losses(inventory(web, pods=pods(web, *[node] * ready))))
        verdict, reason = judge.conclude()
        data = {
            "findings": [finding.as_dict() for finding in judge.findings],
            "subjects": {},
            "reason": reason,
        }
        return model_of(result(str(verdict), "AVL-SPR-003", **data, unfinished=""))

    first, moved = placed("node-0", 3), placed("node-1", 3)
    assert "without node node-1" in next(offenders(moved)).subject
    changes = compare(moved, first)
    assert (len(changes.findings_known), changes.findings_new, changes.findings_gone) == (2, [], [])
    assert len(compare(placed("node-0", 0), first).findings_new) == 2
    assert compare(placed("elsewhere", 3), first).findings_gone == []


def test_another_cause_is_another_finding() -> None:
    """The budget that was missing is there, and blocks every drain."""
    changes = compare(model_of(failed((WEB, "its budget lets 0 go"))), model_of(failed(WEB)))
    assert [f.seen for f in changes.findings_new] == ["its budget lets 0 go"]
    assert [f.seen for f in changes.findings_gone] == [NO_BUDGET]


def test_findings_of_checks_that_passed_before_are_new_and_of_those_that_pass_are_gone() -> None:
    """Whatever the check's verdict was."""
    red, green = model_of(failed(WEB)), model_of(result("passed", "AVL-PDB-001"))
    assert [f.subject for f in compare(red, green).findings_new] == [WEB]
    assert [f.subject for f in compare(green, red).findings_gone] == [WEB]


@pytest.mark.parametrize(
    "now",
    [
        result("inconclusive", "AVL-PDB-001"),
        result("not evaluated", "AVL-PDB-001"),
        result("passed", "AVL-PDB-002"),
        failed(NEW, unfinished="the API server was gone"),
        failed(NEW, subjects={"failed": 3000}),
    ],
)
def test_what_was_not_judged_again_is_not_gone(now: dict[str, Any]) -> None:
    """No data is never a repair."""
    assert compare(model_of(now), model_of(failed(WEB))).findings_gone == []


def test_a_finding_keeps_its_date_from_record_to_record() -> None:
    """The second record says since when the finding is there, so that the third one needs no older record."""
    first = model_of(failed(WEB, started="2026-12-01T02:00:00+00:00"))
    data = failed(WEB, NEW, started="2026-12-02T02:00:00+00:00")
    History(first).date(data)
    assert [finding.get("since") for finding in data["findings"]] == [
        "2026-12-01T02:00:00+00:00",
        None,
    ]
    third = model_of(failed(WEB, NEW, started="2026-12-03T02:00:00+00:00"))
    changes = compare(third, model_of(data))
    assert [f.since[:10] for f in changes.findings_known] == ["2026-12-01", "2026-12-02"]
    assert "2026-12-01 02:00:00 UTC" in render(third, changes)


def test_a_name_that_means_another_cluster_hides_nothing() -> None:
    """A context may point to another cluster tomorrow. Its findings are new, and those of the first are not gone."""
    before, now = model_of(failed(WEB), east="uid-1"), model_of(failed(WEB), east="uid-2")
    changes = compare(now, before)
    assert (changes.replaced, len(changes.findings_new), changes.findings_gone) == (["east"], 1, [])
    assert "east is not the same cluster as in the earlier run" in lines(now, earlier=before)
    data = failed(WEB)
    History(before).date(data, "uid-2")
    assert "since" not in data["findings"][0]


def test_a_release_that_words_a_cause_anew_makes_no_finding_new() -> None:
    """Records of two releases are compared by subject where the causes differ; a second cause is still new."""
    before, now = (
        model_of(failed(WEB)),
        model_of(failed((WEB, "it has no budget"), (WEB, "one replica is left"))),
    )
    now.runs[0].tool_version = "9"
    changes = compare(now, before)
    assert (len(changes.findings_known), len(changes.findings_new)) == (1, 1)


def test_of_more_findings_than_a_record_keeps_further_ones_are_new_when_there_are_more() -> None:
    """The earlier record does not show all: what it may have had is not new unless their number has grown."""
    before = model_of(failed(WEB, subjects={"failed": 3000}))
    assert compare(model_of(failed(NEW, subjects={"failed": 3000})), before).findings_new == []
    assert len(compare(model_of(failed(NEW, subjects={"failed": 3001})), before).findings_new) == 1


def test_a_failure_without_a_subject_has_an_identity_too() -> None:
    """An assertion that failed, by its message."""
    first, second = (
        next(iter(offenders(model_of(result("failed", reason=f"{n} ms are too long")))))
        for n in (1, 2)
    )
    assert (first.id, first.subject, first.cause) == (second.id, "", "… ms are too long")


def test_a_judge_says_whether_all_was_judged() -> None:
    """An error after the first finding leaves the others open."""
    judge = Judge()
    assert judge.unfinished() == ""
    assert judge.unfinished(ValueError("gone")) == "gone"
    assert judge.unfinished(ValueError()) == "ValueError"
