"""The text that summarizes a report: headline, advice, terminal lines and labels."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.durations import format_duration
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.labels import advice, badge, figure, headline, listed, rate
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.terminal.overview import Overview
from pytest_k8sha.results.worst import worst
from tests.unit.results.test_model import record_of, report_of, result


def test_the_advice_warns_of_a_critical_failure_despite_a_high_pass_rate():
    passed = [result("passed", f"TEN-ACC-{n:03d}") for n in range(99)]
    model = merge([record_of(*passed, result("failed", "TEN-ACC-999", severity="critical"))])

    assert "the high pass rate does not mean that the cluster is safe" in advice(model.clusters[0])


def test_the_advice_counts_the_checks_that_were_not_evaluated():
    model = report_of(result("passed", "TEN-ACC-001"), result("not evaluated", "TEN-ACC-002"))

    assert "1 check was not evaluated" in advice(model.clusters[0])


def test_the_advice_has_no_such_count_if_every_check_was_evaluated():
    model = report_of(result("passed"))

    assert "not evaluated" not in advice(model.clusters[0])


@pytest.mark.parametrize(
    ("results", "tone", "text"),
    [
        ([], "inconclusive", "Nothing was checked"),
        ([result("passed")], "passed", "The one check passed on east"),
        (
            [result("passed"), result("passed", cluster="west")],
            "passed",
            "The one check passed on east and west",
        ),
        (
            [result("passed"), result("passed", "B"), result("not evaluated", "B", "west")],
            "passed",
            "2 of 3 checked, all passed",
        ),
        (
            [result("failed", cluster=f"c{n}") for n in range(5)] + [result("passed")],
            "failed",
            "1 check failed on 5 of 6 clusters; east passed",
        ),
        ([result("not evaluated")], "not evaluated", "No check applied"),
        (
            [result("passed"), result("inconclusive", "X")],
            "inconclusive",
            "Nothing failed, but 1 check had no verdict",
        ),
        (
            [result("failed"), result("passed", cluster="west")],
            "failed",
            "1 check failed on east; west passed",
        ),
        (
            [result("failed"), result("inconclusive", cluster="west")],
            "failed",
            "1 check failed on east",
        ),
        ([result("failed"), result("passed", cluster="")], "failed", "1 check failed on east"),
        (
            [result("failed", severity="critical")],
            "failed",
            "1 check failed on east, and it is critical",
        ),
        (
            [
                result("failed", severity="critical"),
                result("failed", "B"),
                result("failed", "C", "west"),
            ],
            "failed",
            "3 checks failed on east and west, 1 of them critical",
        ),
    ],
    ids=[
        "empty",
        "one-pass",
        "two-clusters",
        "partly-evaluated",
        "many-clusters",
        "nothing-evaluated",
        "inconclusive",
        "other-cluster-passed",
        "other-cluster-inconclusive",
        "pass-across-clusters",
        "critical",
        "partly-critical",
    ],
)
def test_the_headline_summarizes_the_verdicts(results, tone, text):
    heading = headline(report_of(*results))

    assert heading.tone == tone
    assert heading.text == text


NEEDS_NODES = "needs nodes:real"
READ_ONLY = "may be observed only; remedy: raise its ceiling"


@pytest.fixture
def two_of_six_checked():
    return report_of(
        result("passed", "A"),
        result("passed", "B"),
        result("inconclusive", "C", severity="critical"),
        result("not evaluated", "D", severity="critical", reason=NEEDS_NODES),
        result("not evaluated", "E", reason=NEEDS_NODES),
        result("not evaluated", "F", reason=READ_ONLY),
    )


def test_the_summary_explains_the_checks_without_a_verdict(two_of_six_checked):
    assert set(Overview(two_of_six_checked).details()) >= {
        "east: 2 of 6 checked, all passed; 1 inconclusive, 3 not evaluated",
        "not evaluated:",
        f"    2  {NEEDS_NODES}",
        f"    1  {READ_ONLY}",
        "2 critical checks without a verdict: C and D.",
    }


def test_low_coverage_is_shown_instead_of_a_pass_rate(two_of_six_checked):
    html = render(two_of_six_checked)
    cluster_section = html.partition('id="clusters"')[2].partition("</section>")[0]

    assert rate(two_of_six_checked.totals) == "2 of 6 checked"
    assert "<dt>Coverage</dt><dd>2 of 6 checks passed or failed" in cluster_section
    assert "%" not in cluster_section


def test_one_reason_on_several_clusters_is_one_line():
    """The line names the clusters, and counts their results together."""
    reason = "needs nodes:real"
    results = [
        result("not evaluated", "A", cluster=name, reason=f"cluster {name}: {reason}")
        for name in ("a", "b")
    ]

    assert f"    2  clusters a and b: {reason}" in Overview(merge([record_of(*results)])).details()


START_ERROR = "etcd did not start; remedy: free its port"
UNUSABLE_WEST = {"name": "west", "problem": START_ERROR, "unjudged": 88}


def test_the_headline_names_a_cluster_that_did_not_start():
    heading = headline(report_of(result("passed"), cluster_entry=UNUSABLE_WEST))

    assert heading.text == "1 checked, all passed, but west could not be used"
    assert heading.more == START_ERROR


def test_a_cluster_that_did_not_start_is_reported_once_with_its_error():
    model = report_of(result("passed"), cluster_entry=UNUSABLE_WEST)

    lines = Overview(model).details()

    assert lines[1:3] == ["east: 1 checked, all passed", "west: none of 88 checked; 88 not run"]
    assert sum(START_ERROR in line for line in lines) == 1
    assert START_ERROR in render(model)


def test_nothing_was_checked_if_the_only_cluster_did_not_start():
    heading = headline(report_of(cluster_entry=UNUSABLE_WEST))

    assert heading.text == "Nothing was checked: west could not be used"


@pytest.fixture
def four_failures():
    finding = {"subject": "Pod a/b", "verdict": "failed", "seen": "broke\nit"}
    return report_of(
        result("failed", "A", severity="high", findings=[finding] * 3, subjects={"failed": 30}),
        result("failed", "B", severity="critical", findings=[finding]),
        result("failed", "C", severity="high", findings=[finding] * 4),
        result("failed", "D", severity=""),
        result("passed", "E"),
    )


def test_failures_are_sorted_by_severity_and_then_by_number_of_subjects(four_failures):
    rows = [(row.check, row.more) for row in worst(four_failures)]

    assert rows == [("B", 0), ("A", 29), ("C", 3), ("D", 0)]


def test_a_failure_has_its_first_finding(four_failures):
    row = worst(four_failures, 2)[1]

    assert (row.severity, row.cluster, row.subject, row.seen) == (
        "high",
        "east",
        "Pod a/b",
        "broke\nit",
    )


def test_a_failure_without_findings_shows_its_reason(four_failures):
    assert worst(four_failures, 4)[3].seen == "why not"


def test_the_summary_counts_all_failures(four_failures):
    assert headline(four_failures).text == "4 checks failed on east, 1 of them critical"
    assert "east: 5 checked, 4 failed" in Overview(four_failures).details()


def test_each_verdict_has_a_badge():
    badges = [badge(verdict) for verdict in Verdict]

    assert badges == ["✓ passed", "✕ failed", "? inconclusive", "\N{EN DASH} not evaluated"]


def test_an_unknown_verdict_has_no_badge():
    with pytest.raises(ValueError, match="nonsense"):
        badge("nonsense")


@pytest.mark.parametrize(
    ("letters", "text"), [("a", "a"), ("ab", "a and b"), ("abcdef", "a, b, c and 3 more")]
)
def test_only_a_long_list_is_shortened(letters, text):
    assert listed(list(letters)) == text


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0.0124, "12 ms"),
        (0.9999, "1.0 s"),
        (3.44, "3.4 s"),
        (125, "2 min 5 s"),
        (7260, "2 h 1 min"),
        (None, "unknown"),
    ],
)
def test_a_duration_is_shown_in_a_suitable_unit(seconds, text):
    assert format_duration(seconds) == text


@pytest.mark.parametrize(
    ("value", "text"),
    [(3, "3"), (2.0, "2"), (0.12345, "0.1235"), (123456.7, "123,457"), ("x", "x"), (True, "True")],
)
def test_a_measurement_is_rounded_for_display(value, text):
    assert figure(value) == text
