"""Merging records into one report model."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha import results as reports
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.hash_chain import Line, Record, RecordFile, read
from pytest_k8sha.results.formats import json_export
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.labels import headline
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.model import ReportModel, together
from pytest_k8sha.results.terminal.changes import change_lines
from pytest_k8sha.results.totals import Totals
from pytest_k8sha.results.tracking.compare import compare


def result(
    verdict: str, check: str = "TEN-ACC-001", cluster: str = "east", at: int = 0, **more: Any
) -> dict[str, Any]:
    """The data of a result that started ``at`` seconds after the hour."""
    return {
        "check": check,
        "title": f"promise {check}",
        "suite": "tenancy",
        "severity": "high",
        "cluster": cluster,
        "nodeid": f"t.py::{check}[{cluster}]",
        "verdict": verdict,
        "reason": "why not",
        "duration": 1.0,
        "started": f"2026-03-02T08:{at // 60:02d}:{at % 60:02d}+00:00",
        "findings": [],
        "subjects": {},
        "measures": {},
        **more,
    }


def record_of(
    *results: dict[str, Any],
    run: str = "r1",
    name: str = "a",
    cluster_entry: dict[str, Any] | None = None,
    **uids: str,
) -> RecordFile:
    """A record in memory, with made-up hashes. ``uids`` are the clusters of the run; it made those without one.
    ``cluster_entry`` is recorded before the results, such as for a cluster that could not be used."""
    data: list[tuple[str, dict[str, Any]]] = [
        ("run.start", {"run": run, "shard": name, "clusters": [*uids]})
    ]
    if cluster_entry:
        data.append(("cluster", cluster_entry))
    data += [("result", item) for item in results]
    data += [
        ("cluster", {"name": cluster, "uid": uid or run, "made": not uid})
        for cluster, uid in uids.items()
    ]
    data += [("run.end", {"exitstatus": 0})]
    record_lines = [
        Line(
            seq=n,
            time=f"2026-03-02T08:00:00+00:00-{run}",
            kind=kind,
            data=item,
            prev="",
            hash=f"{run}-{name}-{n}",
        )
        for n, (kind, item) in enumerate(data)
    ]
    return RecordFile(Path(f"{name}.jsonl"), record_lines)


def report_of(*results, **options):
    return merge([record_of(*results, **options)])


RESULT = st.builds(
    result,
    st.sampled_from([str(verdict) for verdict in Verdict]),
    st.sampled_from(["TEN-ACC-001", "TEN-ACC-002", "AVL-CTL-001"]),
    st.sampled_from(["east", "west"]),
    st.integers(0, 3599),
)
RECORDS = st.lists(st.lists(RESULT, max_size=6), max_size=4).map(
    lambda runs: [record_of(*results, run=f"r{n}", name=f"f{n}") for n, results in enumerate(runs)]
)


def order_independent_json(model: ReportModel) -> str:
    """All of a model that must not depend on the order of the records."""
    data = json_export.as_json(model)
    return json.dumps(
        {name: data[name] for name in ("totals", "suites", "results", "worst", "headline")},
        sort_keys=True,
    )


@given(RECORDS, st.randoms(use_true_random=False))
def test_the_order_and_repetition_of_records_do_not_change_the_report(records, random):
    shuffled = records + records[:2]
    random.shuffle(shuffled)

    assert order_independent_json(merge(shuffled)) == order_independent_json(merge(records))


def results_in(records):
    return [line["data"] for record in records for line in record.lines if line["kind"] == "result"]


@given(RECORDS)
def test_each_test_has_one_result_per_cluster_and_the_others_are_its_history(records):
    results = merge(records).results

    keys = {(merged.check, merged.cluster, merged.nodeid) for merged in results}

    assert len(keys) == len(results)
    assert sum(1 + len(merged.history) for merged in results) == len(results_in(records))


@given(RECORDS)
def test_the_newest_evaluated_result_counts(records):
    for merged in merge(records).results:
        candidates = [data for data in results_in(records) if data["nodeid"] == merged.nodeid]
        evaluated = [data for data in candidates if data["verdict"] != "not evaluated"]

        assert merged.started == max(data["started"] for data in evaluated or candidates)


@given(RECORDS)
def test_the_totals_of_clusters_and_of_suites_add_up(records):
    model = merge(records)

    by_cluster = [cluster.totals.counts for cluster in model.clusters]
    by_suite = [totals.counts for totals in model.suites.values()]

    assert sum(by_cluster, Totals().counts) == model.totals.counts
    assert sum(by_suite, Totals().counts) == model.totals.counts


@pytest.fixture
def shards_and_rerun():
    return merge(
        [
            record_of(result("failed", at=1), run="r1", name="1of2"),
            record_of(result("passed", "TEN-ACC-002", at=2), run="r1", name="2of2"),
            record_of(result("passed", at=60), run="r2"),
        ]
    )


def test_the_results_of_all_shards_count(shards_and_rerun):
    assert [run.shard for run in shards_and_rerun.runs] == ["1of2", "2of2", "a"]
    assert shards_and_rerun.totals.passed == 2


def test_a_later_pass_moves_a_failure_to_the_history(shards_and_rerun):
    [repaired] = [r for r in shards_and_rerun.results if r.check == "TEN-ACC-001"]
    [earlier] = repaired.history

    assert shards_and_rerun.totals.failed == 0
    assert earlier.verdict is Verdict.FAILED
    assert earlier.run == "r1"


def test_a_later_run_that_does_not_evaluate_a_check_keeps_its_failure():
    model = merge(
        [record_of(result("failed", at=1)), record_of(result("not evaluated", at=60), run="r2")]
    )

    assert [r.verdict for r in model.results] == [Verdict.FAILED]
    assert [earlier.verdict for earlier in model.results[0].history] == [Verdict.NOT_EVALUATED]


@pytest.mark.parametrize(
    ("cluster", "first", "second", "verdicts"),
    [
        ("", {"east": "", "west": ""}, {"west": "", "east": ""}, ["passed"]),
        ("", {"east": "", "west": ""}, {"north": "", "south": ""}, ["failed", "passed"]),
        ("", {"prod": "uid-1"}, {"prod": "uid-1"}, ["passed"]),
        ("", {"prod": "uid-1"}, {"prod": "uid-2"}, ["failed", "passed"]),
        ("prod", {"prod": "uid-1"}, {"prod": "uid-2"}, ["failed", "passed"]),
        ("prod", {"prod": "uid-1"}, {"prod": ""}, ["failed", "passed"]),
        ("prod", {"prod": "uid-1"}, {}, ["passed"]),
        ("east", {"east": "", "west": ""}, {"east": ""}, ["passed"]),
    ],
    ids=[
        "same-fleet",
        "other-fleet",
        "fleet-with-same-uid",
        "fleet-with-other-uid",
        "other-uid",
        "created-by-the-run",
        "unknown-uid",
        "created-by-both-runs",
    ],
)
def test_a_pass_replaces_the_failure_of_the_same_clusters_only(cluster, first, second, verdicts):
    model = merge(
        [
            record_of(result("failed", cluster=cluster, at=1), **first),
            record_of(result("passed", cluster=cluster, at=60), run="r2", **second),
        ]
    )

    assert sorted(r.verdict for r in model.results) == verdicts


@pytest.mark.parametrize(
    ("passed", "failed", "inconclusive", "rate", "band"),
    [
        (0, 0, 0, None, "none"),
        (1, 0, 0, 100.0, "high"),
        (0, 1, 0, 0.0, "low"),
        (0, 0, 1, 0.0, "low"),
        (799, 201, 0, 79.9, "low"),
        (80, 20, 0, 80.0, "middle"),
        (9499, 501, 0, 94.9, "middle"),
        (95, 5, 0, 95.0, "high"),
        (9, 0, 1, 90.0, "middle"),
    ],
)
def test_the_pass_rate_is_rounded_down_and_selects_a_band(passed, failed, inconclusive, rate, band):
    """The bands start at 80 and 95. Inconclusive counts as not passed, and not evaluated does not count."""
    totals = Totals()
    totals.counts.update(
        {
            Verdict.PASSED: passed,
            Verdict.FAILED: failed,
            Verdict.INCONCLUSIVE: inconclusive,
            Verdict.NOT_EVALUATED: 7,
        }
    )

    assert totals.pass_rate == rate
    assert totals.band == band


def test_a_combined_verdict_ignores_results_that_were_not_evaluated():
    model = report_of(result("passed", nodeid="a"), result("not evaluated", nodeid="b"))

    assert together(model.results) is Verdict.PASSED


def test_the_combined_verdict_of_no_results_is_not_evaluated():
    assert together([]) is Verdict.NOT_EVALUATED


def test_a_malformed_result_is_inconclusive():
    broken = {
        "check": None,
        "verdict": "fine",
        "severity": "terrible",
        "findings": ["x", {"subject": 1}],
        "controls": "x",
        "subjects": [],
        "measures": {"a": 1, "b": {"value": [1]}},
        "duration": "long",
        "started": 5,
        "diagnostics": "x",
    }
    model = merge([record_of(broken, {})])

    assert [r.verdict for r in model.results] == [Verdict.INCONCLUSIVE]
    assert model.results[0].history
    assert json.dumps(json_export.as_json(model))


@pytest.fixture
def unfinished_runs(tmp_path):
    """The report of run a, whose record has no end, and of run b, which was interrupted."""
    with Record(tmp_path / "crash") as record:
        record.append("run.start", {"run": "a"})
        record.append("result", result("passed"))
    with Record(tmp_path / "ctrl-c") as record:
        record.append("run.start", {"run": "b"})
        record.append("run.end", {"interrupted": True, "exitstatus": 2, "duration": 3})
    return reports.load([tmp_path / "crash", tmp_path / "ctrl-c"])


def test_a_record_without_an_end_is_a_crash(unfinished_runs):
    # Runs that start in the same millisecond have no fixed order.
    (run,) = (run for run in unfinished_runs.runs if run.id == "a")

    assert run.crashed
    assert not run.interrupted


def test_an_interruption_is_not_a_crash(unfinished_runs):
    (run,) = (run for run in unfinished_runs.runs if run.id == "b")

    assert run.interrupted
    assert not run.crashed


def test_the_report_shows_that_runs_did_not_finish(unfinished_runs):
    assert unfinished_runs.crashed
    assert unfinished_runs.interrupted
    assert json_export.as_json(unfinished_runs)["crashed"]
    assert headline(unfinished_runs).text == "The run did not finish; 1 check passed until then"


def test_the_records_of_unfinished_runs_are_still_verified(unfinished_runs):
    assert unfinished_runs.verified


@pytest.mark.parametrize("content", [b"", b'{"data":{"ar'], ids=["empty", "partial-line"])
def test_a_shard_without_a_complete_line_is_a_crash(content, tmp_path):
    with Record(tmp_path / "record-1.jsonl") as record:
        record.append("run.start", {"run": "a"})
        record.append("result", result("passed"))
        record.append("run.end", {"exitstatus": 0})
    (tmp_path / "record-2.jsonl").write_bytes(content)
    model = reports.load(sorted(tmp_path.iterdir()))

    assert headline(model).text == "The run did not finish; 1 check passed until then"
    assert reports.make([], tmp_path, model=model).is_file()


@pytest.mark.parametrize(
    ("status", "before", "is_reported"),
    [(0, "", False), (5, "", False), (1, "", True), (1, "failed", False)],
    ids=["success", "no-tests", "collection-error", "failed-check"],
)
def test_an_exit_status_that_no_result_explains_is_reported(status, before, is_reported, tmp_path):
    with Record(tmp_path / "r") as record:
        record.append("run.start", {"run": "a"})
        if before:
            record.append("result", result(before))
        record.append("run.end", {"exitstatus": status})
        record.append("run.start", {"run": "b"})
        record.append("result", result("passed", at=9))
        record.append("run.end", {"exitstatus": 0})
    heading = headline(reports.load([tmp_path / "r"]))

    assert heading.text == "The one check passed on east"
    assert ("could not be collected" in heading.more) is is_reported


def test_a_changed_record_proves_nothing(tmp_path):
    path = tmp_path / "record.jsonl"

    with Record(path) as record:
        record.append("run.start", {"run": "a"})
        record.append("result", result("passed", why="x"))
        record.append("run.end", {})

    path.write_bytes(path.read_bytes().replace(b'"why":"x"', b'"why":"y"'))

    assert headline(reports.load([path])).text == "The record was changed, so nothing is proved"


@pytest.mark.parametrize("order", [["copy", "finished"], ["finished", "copy"]], ids="-".join)
def test_a_copy_taken_during_the_run_adds_nothing_to_the_finished_record(order, tmp_path):
    with Record(tmp_path / "finished") as record:
        record.append("run.start", {"run": "a"})
        record.append("result", result("passed"))
        (tmp_path / "copy").write_bytes((tmp_path / "finished").read_bytes())
        record.append("result", result("failed", "B"))
        record.append("run.end", {})

    model = merge([read(tmp_path / name) for name in order])

    assert model.totals.passed == 1
    assert model.totals.failed == 1
    assert len(model.runs) == 1
    assert not model.crashed


@pytest.fixture
def recorded_clusters(tmp_path):
    with Record(tmp_path / "r") as record:
        record.append("run.start", {"run": "a", "clusters": ["west", "east"]})
        record.append("cluster", {"name": "west", "uid": "1"})
        record.append("cluster", {"name": "west", "uid": "2", "version": "v1"})
        record.append("result", result("passed", cluster=""))
    return reports.load([tmp_path / "r"]).clusters


def test_clusters_are_listed_in_the_order_of_the_run(recorded_clusters):
    assert [cluster.label for cluster in recorded_clusters] == ["west", "east", "across clusters"]


def test_two_clusters_with_one_name_keep_both_uids_and_the_latest_facts(recorded_clusters):
    west = recorded_clusters[0]

    assert west.uids == ("1", "2")
    assert west.facts["version"] == "v1"


def test_a_missing_record_is_a_usage_error(tmp_path):
    with pytest.raises(UsageError, match="cannot be read"):
        reports.make([tmp_path / "none.jsonl"], tmp_path)


def without_budget(*subjects):
    findings = [
        {"subject": subject, "verdict": "failed", "seen": "has no budget"} for subject in subjects
    ]
    return report_of(result("failed", findings=findings, subjects={"failed": len(findings)}))


def test_a_comparison_finds_changed_subjects_and_ignores_generated_names():
    before = without_budget("Deployment shop/till", "acme-0123456789")
    now = without_budget("Deployment shop/cart", "acme-abcdef0123")

    changes = compare(now, before)

    assert [finding.subject for finding in changes.findings_new] == ["Deployment shop/cart"]
    assert [finding.subject for finding in changes.findings_gone] == ["Deployment shop/till"]
    assert changes.same == 0


def test_reports_name_the_subjects_that_changed():
    before = without_budget("Deployment shop/till")
    now = without_budget("Deployment shop/cart")

    summary = change_lines(now, before)
    html = render(now, compare(now, before))

    assert "new: TEN-ACC-001 on east: Deployment shop/cart: has no budget" in summary
    assert "shop/till" in html


def test_a_check_with_the_same_findings_counts_as_unchanged():
    model = without_budget("Deployment shop/cart", "acme-abcdef0123")

    assert compare(model, model).same == 1
