"""The availability section of the report, its timelines, and the comparison of two runs."""

from __future__ import annotations

import json
import re
from dataclasses import replace

import pytest
from click.testing import CliRunner
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha import results as reports
from pytest_k8sha.cli.app import app
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.outage import Outage
from pytest_k8sha.results.html.availability import DRAWN, advice, section
from pytest_k8sha.results.html.run_page import render
from pytest_k8sha.results.html.timeline import Timeline, interval
from pytest_k8sha.results.html.timeline_svg import LEFT, RIGHT, WIDTH, draw
from pytest_k8sha.results.model import ClusterView, ReportModel
from pytest_k8sha.results.totals import Totals
from pytest_k8sha.results.tracking.compare import compare
from tests.thorough import examples
from tests.unit import availability_sample as sample
from tests.unit.results.test_html import Page


@pytest.fixture(scope="module")
def record(tmp_path_factory):
    return sample.write(tmp_path_factory.mktemp("now") / "record.jsonl", sample.COURSES, "r-now")


@pytest.fixture(scope="module")
def earlier_record(record):
    return sample.write(record.with_name("earlier.jsonl"), sample.earlier(), "r-earlier")


@pytest.fixture(scope="module")
def model(record):
    return reports.load([record])


@pytest.fixture(scope="module")
def earlier_model(earlier_record):
    return reports.load([earlier_record])


@pytest.fixture(scope="module")
def html(record, tmp_path_factory):
    return reports.make([record], tmp_path_factory.mktemp("report")).read_text()


@pytest.fixture(scope="module")
def page(html):
    return Page(html)


def timeline_of(model, check):
    result = next(result for result in model.results if result.check == check)
    return Timeline.read(result.timelines[0])


def with_results(model, results):
    by_cluster = {}
    for result in results:
        by_cluster.setdefault(result.cluster, []).append(result)

    clusters = [ClusterView(name, members) for name, members in by_cluster.items()]
    return ReportModel(results, clusters, model.runs, model.digests)


def approx_bounds(duration):
    return pytest.approx((duration.lo, duration.hi), abs=1e-4)


@pytest.mark.parametrize("check", sample.COURSES)
class TestRecordedTimeline:
    @pytest.fixture
    def outage(self, check):
        scenario = sample.COURSES[check]
        return Outage(scenario.samples(), scenario.faults)

    def test_keeps_the_numbers_of_samples(self, model, check, outage):
        timeline = timeline_of(model, check)

        assert timeline.samples == len(outage.samples)
        assert timeline.lost == outage.missed
        assert sum(timeline.failed) == outage.failed

    def test_keeps_the_downtime_with_the_longest_window_first(self, model, check, outage):
        longest_first = sorted(outage.windows, key=lambda window: -window.duration.lo)
        expected = [approx_bounds(window.duration) for window in longest_first]

        timeline = timeline_of(model, check)

        assert timeline.figures["downtime"] == approx_bounds(outage.total)
        assert [window.lasted for window in timeline.windows] == expected

    def test_limits_the_number_of_latency_points(self, model, check):
        assert len(timeline_of(model, check).half) <= 241


def test_verdicts_follow_from_the_samples(model):
    verdicts = {result.check: result.verdict for result in model.results}

    assert verdicts == {
        "AVL-SVC-001": Verdict.FAILED,
        "AVL-SVC-002": Verdict.FAILED,
        "AVL-CTL-003": Verdict.INCONCLUSIVE,  # the probe missed samples
        "AVL-SVC-003": Verdict.PASSED,
    }


def drawn_spans(timeline, kind, height):
    """Returns the start and end of each matching box, converted back to seconds."""
    seconds_per_unit = timeline.seconds / (WIDTH - LEFT - RIGHT)
    spans = []
    for box in draw(timeline).boxes:
        if box.kind == kind and box.height == height:
            start = (box.x - LEFT) * seconds_per_unit
            spans.append((start, start + box.width * seconds_per_unit))
    return sorted(spans)


def approx_span(timeline, start, end):
    return pytest.approx((start, end), abs=0.01 * timeline.seconds)


def malformed_timelines():
    scalar = st.one_of(st.none(), st.floats(), st.integers(-(10**9), 10**9), st.text(max_size=3))
    short_list = st.lists(scalar, max_size=3)
    series = st.lists(scalar)
    anything = st.one_of(
        scalar, short_list, st.dictionaries(st.text(max_size=3), scalar, max_size=2)
    )

    def mapping(**fields):
        return st.fixed_dictionaries(fields)

    fields = dict.fromkeys(
        ["subject", "seconds", "rate", "outcomes", "figures", "windows_all"], anything
    )
    fields["faults"] = st.lists(mapping(name=anything, start=scalar, end=scalar), max_size=9)
    fields["windows"] = st.lists(mapping(start=short_list, end=short_list), max_size=5)
    fields["strip"] = mapping(step=scalar, half=series, most=series, failed=series)
    fields["objective"] = st.lists(mapping(limit=scalar, unit=st.just("s"), verdict=scalar))
    return st.fixed_dictionaries({}, optional=fields)


class TestDrawing:
    @pytest.fixture
    def timeline(self, model):
        return timeline_of(model, "AVL-SVC-002")

    def test_certain_downtime_spans_the_inner_bounds(self, timeline):
        window = timeline.by_begin[0]

        spans = drawn_spans(timeline, "tl-down", height=28)

        assert spans[0] == approx_span(timeline, window.start[1], window.end[0])

    def test_possible_downtime_spans_the_outer_bounds(self, timeline):
        first, second = timeline.by_begin

        spans = drawn_spans(timeline, "tl-maybe", height=28)

        assert spans[0] == approx_span(timeline, first.start[0], first.end[1])
        assert spans[1] == approx_span(timeline, second.start[0], second.end[1])

    def test_the_fault_is_drawn_to_scale(self, timeline):
        assert drawn_spans(timeline, "tl-fault", height=8)[0] == approx_span(timeline, 10.0, 10.4)
        assert drawn_spans(timeline, "tl-hold", height=8) == [approx_span(timeline, 10.0, 40.0)]

    def test_the_objective_is_drawn_to_scale(self, timeline):
        assert drawn_spans(timeline, "tl-limit", height=4) == [approx_span(timeline, 10.0, 15.0)]

    def test_has_a_text_alternative(self, timeline):
        assert "down from" in draw(timeline).words

    def test_a_very_short_outage_is_visible(self):
        window = {"start": [1800, 1800.01], "end": [1800.02, 1800.05], "lo": 0.01, "hi": 0.05}

        boxes = draw(Timeline.read({"seconds": 3600, "windows": [window]})).boxes

        assert min(box.width for box in boxes if box.kind in {"tl-down", "tl-maybe"}) >= 2
        assert all(box.x >= LEFT and box.x + box.width <= WIDTH for box in boxes)

    @examples(18, 600)
    @given(malformed_timelines())
    def test_malformed_data_gives_finite_coordinates_and_no_pass(self, data):
        timeline = Timeline.read(data)

        boxes = draw(timeline).boxes

        assert all(re.fullmatch(r"-?[0-9.e+-]+", str(box.x)) for box in boxes)
        assert Verdict.PASSED not in {clause.verdict for clause in timeline.objective}


def row_texts(html):
    rows = re.findall(r'<details class="av".*?</summary>', html, re.DOTALL)
    return [" ".join(re.sub("<[^>]+>", " ", row).split()) for row in rows]


class TestPage:
    def test_has_a_row_for_each_probe(self, html):
        assert len(row_texts(html)) == 4

    def test_a_row_shows_the_fault_objective_measurement_and_verdict(self, html):
        row = row_texts(html)[1]

        assert "node west-node-2 is stopped" in row
        assert "downtime &lt;= 5s" in row
        assert "[12.8, 14.29] s" in row
        assert "failed" in row

    def test_has_an_accessible_image_for_each_probe(self, page):
        images = [
            svg
            for svg in page.all("svg")
            if svg.get("role") == "img" and "tl-svg" in svg.get("class", "")
        ]

        assert len(images) == 4
        assert "down from" in images[0]["aria-label"]

    def test_has_no_inline_styles(self, page):
        assert [tag for tag, attributes in page.tags if "style" in attributes] == []

    def test_has_unique_ids(self, page):
        assert len(page.ids) == len(set(page.ids))

    def test_shows_the_digest_of_the_samples(self, page):
        assert "3f3f3f3f" in page.text

    def test_limits_the_number_of_drawings_to_stay_small(self, model):
        results = [
            replace(model.results[n % 4], nodeid=f"t{n}", cluster=f"c{n % 9}") for n in range(180)
        ]

        rows = section(results).courses
        html = render(with_results(model, results))

        assert sum(row.picture is not None for row in rows) == DRAWN
        assert len(html) < 10_000_000
        assert "Not drawn" in html


class TestSummary:
    @pytest.fixture
    def tenancy_failure(self, model):
        return replace(
            model.results[0],
            check="TEN-ACC-001",
            suite="tenancy",
            verdict=Verdict.FAILED,
            timelines=(),
        )

    @pytest.mark.parametrize(
        ("passed", "failed", "inconclusive", "opening"),
        [
            (79, 21, 0, "Fewer than 80"),
            (80, 20, 0, "Fewer than 95"),
            (94, 6, 0, "Fewer than 95"),
            (95, 5, 0, "95 per cent or more"),
            (95, 0, 5, "95 per cent or more"),
            (10, 0, 0, "All that was evaluated"),
            (0, 0, 0, "Nothing was evaluated"),
        ],
    )
    def test_the_advice_depends_on_the_pass_rate(self, passed, failed, inconclusive, opening):
        totals = Totals()
        totals.counts.update(
            {Verdict.PASSED: passed, Verdict.FAILED: failed, Verdict.INCONCLUSIVE: inconclusive}
        )

        assert advice(totals).startswith(opening)

    def test_availability_failures_are_ranked_by_severity(self, model, tenancy_failure):
        results = {result.check: result for result in model.results}
        results["AVL-SVC-001"] = replace(results["AVL-SVC-001"], severity="critical")

        summary = section([*results.values(), tenancy_failure])

        assert [row.check for row in summary.worst] == ["AVL-SVC-001", "AVL-SVC-002"]

    def test_other_suites_are_not_counted(self, model, tenancy_failure):
        assert section([*model.results, tenancy_failure]).totals.total == 4

    def test_is_omitted_without_availability_results(self, tenancy_failure):
        assert section([tenancy_failure]) is None


def with_three_measurements(model, seconds):
    """Returns a report in which one test measured the subject once, and another twice."""
    first, *others = [
        {"subject": "api", "figures": {"longest": [value, value]}} for value in seconds
    ]
    once = replace(model.results[0], nodeid="t.py::x[a]", timelines=(first,))
    twice = replace(model.results[0], nodeid="t.py::x[b]", timelines=tuple(others))
    return with_results(model, [once, twice])


class TestComparison:
    @pytest.fixture
    def comparison(self, model, earlier_model):
        return compare(model, earlier_model)

    def test_a_check_that_now_passes_is_better(self, comparison):
        (change,) = comparison.better

        assert change.check == "AVL-SVC-003"
        assert change.before is Verdict.FAILED
        assert change.now is Verdict.PASSED
        assert comparison.worse == []

    def test_a_check_that_now_fails_is_worse(self, model, earlier_model):
        (change,) = compare(earlier_model, model).worse

        assert change.check == "AVL-SVC-003"
        assert change.now is Verdict.FAILED

    def test_a_removed_check_is_listed(self, comparison):
        (change,) = comparison.gone

        assert change.check == "AVL-OLD-001"
        assert change.now is None

    def test_an_added_check_is_listed(self, model, earlier_model):
        (change,) = compare(earlier_model, model).new

        assert change.check == "AVL-OLD-001"

    def test_measurements_with_higher_disjoint_intervals_are_worse(self, comparison):
        figures = {
            change.figure
            for change in comparison.figures_worse
            if change.subject == "Service shop/cart"
        }

        assert figures >= {"downtime", "recovery", "error_rate"}

    def test_measurements_with_overlapping_intervals_are_unchanged(self, comparison):
        changes = comparison.figures_worse + comparison.figures_better

        assert "AVL-SVC-001" not in {change.check for change in changes}

    def test_intact_records_are_trusted(self, comparison):
        assert comparison.trusted

    @pytest.mark.parametrize(
        "seconds", [(60.0, 1.0, 1.0), (1.0, 60.0, 1.0), (1.0, 1.0, 60.0)], ids=str
    )
    def test_each_measurement_of_a_subject_is_compared(self, model, seconds):
        earlier = with_three_measurements(model, (1.0, 1.0, 1.0))

        comparison = compare(with_three_measurements(model, seconds), earlier)

        assert comparison.compared == 3
        assert [change.now for change in comparison.figures_worse] == [(60.0, 60.0)]


class TestReportCommand:
    @pytest.fixture
    def compare_with(self, record, tmp_path):
        def invoke(earlier, *options):
            arguments = ["report", str(record), "-o", str(tmp_path), "--compare", str(earlier)]
            return CliRunner().invoke(app, [*arguments, *options])

        return invoke

    def test_summarizes_the_changes(self, compare_with, earlier_record):
        result = compare_with(earlier_record)

        assert re.search(r"since the earlier run: .* \d measurements? worse", result.output)

    def test_details_list_each_change(self, compare_with, earlier_record, tmp_path):
        result = compare_with(earlier_record, "--details")

        assert result.exit_code == 0, result.output
        assert "0 verdicts worse, 1 better, 1 gone" in result.output
        assert (
            "worse: downtime of Service shop/cart: [0.95, 2.2] s, now [12.8, 14.29] s"
            in result.output
        )
        assert "Since the earlier run" in (tmp_path / "index.html").read_text()

    def test_json_has_the_comparison_and_the_totals(self, compare_with, earlier_record):
        report = json.loads(compare_with(earlier_record, "--json").output)

        assert report["comparison"]["better"][0]["check"] == "AVL-SVC-003"
        assert report["availability"]["totals"]["failed"] == 2

    def test_a_missing_record_is_a_usage_error(self, compare_with, tmp_path):
        assert compare_with(tmp_path / "missing").exit_code == 2

    def test_warns_of_a_tampered_record(self, compare_with, earlier_record, tmp_path):
        original = earlier_record.read_bytes()
        tampered = tmp_path / "earlier.jsonl"
        tampered.write_bytes(original.replace(b'"verdict":"failed"', b'"verdict":"passed"', 1))

        result = compare_with(tampered)

        assert result.exit_code == 0, result.output
        assert "so the comparison is unreliable" in result.output
        assert "so the comparison is unreliable" in (tmp_path / "index.html").read_text()


@pytest.mark.parametrize(
    ("bounds", "unit", "text"),
    [
        ((0.9512, 2.2), "s", "[0.951, 2.2] s"),
        ((0.01, 0.01), "%", "1 %"),
        ((None, 3.0), "s", "[…, 3] s"),
        ((None, None), "s", "unbounded"),
        ((0.0, 120.4), "s", "[0, 120] s"),
    ],
)
def test_an_interval_is_rounded_for_display(bounds, unit, text):
    assert interval(bounds, unit) == text
