"""Measured downtime, recovery and rates are compared with services whose outages are known exactly."""

from __future__ import annotations

import math
from itertools import pairwise, product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.interval import Interval, covered
from pytest_k8sha.experiments.probes.objective import Objective
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.recovery import STEADY_SECONDS
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.windows import course, quantile
from tests.thorough import examples

TICK = 0.01
"""The simulated services keep time in whole ticks, so that their outages are exact."""
ROUNDING = 1e-9
UNBOUNDED = Interval(0, math.inf)


def sample(number, sent, latency, outcome=RequestOutcome.OK):
    return Sample(number, sent, sent, sent + latency, outcome)


def successes(count, start=0.0):
    """Returns ten samples a second, each of which takes 10 ms."""
    return [sample(round(start * 10) + i, start + i * 0.1, 0.01) for i in range(count)]


def failures(count, start=0.0, outcome=RequestOutcome.REFUSED):
    return [item._replace(outcome=outcome) for item in successes(count, start)]


def with_missed(count, missed):
    """Returns ``count`` samples that succeed, except that the probe missed those numbered in ``missed``."""
    samples = successes(count)
    for number in missed:
        samples[number] = Sample(number, number * 0.1, 0, 0, RequestOutcome.MISSED)
    return samples


def simulate_probe(outages, *, ticks, period, latencies=(0,), missed=()):
    """Probes a service that is down in the half-open spans ``outages``. A request arrives after half its latency."""
    samples = []
    for number, sent in enumerate(range(0, ticks, period)):
        if number in missed:
            samples.append(Sample(number, sent * TICK, 0, 0, RequestOutcome.MISSED))
            continue

        latency = latencies[number % len(latencies)]
        is_down = any(start <= sent + latency // 2 < end for start, end in outages)
        outcome = RequestOutcome.REFUSED if is_down else RequestOutcome.OK
        samples.append(sample(number, sent * TICK, latency * TICK, outcome))
    return samples


def merge_overlapping(spans):
    """Turns (start, length) pairs into disjoint (start, end) pairs."""
    merged = []
    for start, length in sorted(spans):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], start + length))
        else:
            merged.append((start, start + length))
    return merged


def contains(interval, seconds):
    return interval.lo - ROUNDING <= seconds <= interval.hi + ROUNDING


def bounds(interval):
    return interval.lo, interval.hi


class TestDowntime:
    def test_a_window_is_bounded_by_the_requests_at_its_edges(self):
        samples = [sample(0, 0.0, 0.02), *failures(2, start=0.1), sample(3, 0.3, 0.03)]

        (window,) = course(samples).windows

        assert bounds(window.start) == pytest.approx((0.0, 0.11))
        assert bounds(window.end) == pytest.approx((0.2, 0.33))
        assert bounds(window.duration) == pytest.approx((0.09, 0.33))

    @examples(45, 1500)
    @given(
        start=st.integers(30, 900),
        length=st.integers(0, 400),
        period=st.integers(2, 20),
        latencies=st.lists(st.integers(0, 25), min_size=1, max_size=7),
        missed=st.frozensets(st.integers(3, 300), max_size=40),
    )
    def test_the_bounds_contain_the_true_duration(self, start, length, period, latencies, missed):
        samples = simulate_probe(
            [(start, start + length)], ticks=1500, period=period, latencies=latencies, missed=missed
        )

        downtime = course(samples)

        assert contains(downtime.longest, length * TICK)
        assert contains(downtime.total, length * TICK)

    @examples(30, 1000)
    @given(
        spans=st.lists(st.tuples(st.integers(30, 900), st.integers(1, 200)), max_size=3),
        period=st.integers(2, 10),
    )
    def test_each_outage_has_its_own_window(self, spans, period):
        outages = [(start, end) for start, end in merge_overlapping(spans) if end - start > period]
        if not outages or any(start - end <= period for (_, end), (start, _) in pairwise(outages)):
            return  # below the probe's resolution
        durations = [(end - start) * TICK for start, end in outages]

        downtime = course(simulate_probe(outages, ticks=1500, period=period))

        assert len(downtime.windows) == len(outages)
        for window, (start, end) in zip(downtime.windows, outages, strict=True):
            assert contains(window.start, start * TICK)
            assert contains(window.end, end * TICK)
            assert window.duration.width <= 2 * period * TICK + ROUNDING
        assert contains(downtime.longest, max(durations))
        assert contains(downtime.total, sum(durations))

    @examples(18, 600)
    @given(
        st.lists(
            st.tuples(
                st.integers(0, 60),
                st.integers(0, 30),
                st.sampled_from([RequestOutcome.TIMEOUT, RequestOutcome.OK]),
            ),
            min_size=1,
            max_size=14,
            unique_by=lambda request: request[0],
        )
    )
    def test_the_upper_bound_is_the_longest_span_without_a_complete_success(self, requests):
        samples = [sample(number, *request) for number, request in enumerate(requests)]

        longest = course(samples).longest

        assert longest.hi == pytest.approx(max(longest_span_without_success(samples), longest.lo))

    @pytest.mark.parametrize("seconds", [0.0, 0.12, 0.5, 3.0, 17.3])
    @pytest.mark.parametrize("start", range(200, 210))
    def test_ten_samples_a_second_resolve_a_quarter_of_a_second(self, start, seconds):
        end = start + round(seconds / TICK)
        samples = simulate_probe([(start, end)], ticks=2500, period=10, latencies=[2])

        longest = course(samples).longest

        assert contains(longest, seconds)
        assert longest.width <= 0.25

    @pytest.mark.parametrize(
        ("first", "last"),
        [
            (RequestOutcome.RESET, RequestOutcome.OK),
            (RequestOutcome.OK, RequestOutcome.TIMEOUT),
            (RequestOutcome.RESET, RequestOutcome.TIMEOUT),
        ],
        ids=["at the start", "at the end", "throughout"],
    )
    def test_an_outage_at_an_edge_of_the_run_has_no_upper_bound(self, first, last):
        downtime = course([sample(0, 0.0, 0.01, first), sample(1, 0.1, 0.01, last)])

        assert downtime.total.hi == math.inf
        assert downtime.longest.hi == math.inf

    def test_is_unbounded_without_samples(self):
        assert course([]).longest == UNBOUNDED

    def test_an_outage_may_fit_between_two_successes(self):
        assert course(successes(2)).longest.hi == pytest.approx(0.11)


def longest_span_without_success(samples):
    """An independent calculation, over all pairs of successful requests."""
    ordered = sorted(samples, key=lambda item: item.sent)
    if not ordered[0].ok or not ordered[-1].ok:
        return math.inf

    succeeded = [item for item in ordered if item.ok]
    longest = 0.0
    for earlier in succeeded[:-1]:
        next_response = min(later.done for later in succeeded if later.sent > earlier.sent)
        longest = max(longest, next_response - earlier.sent)
    return longest


FREEZE = Fault("freeze", 5.0, 5.1)


class TestRecovery:
    def test_lasts_from_the_fault_to_the_end_of_the_last_outage(self):
        samples = [
            *successes(10),
            *failures(10, start=1.0),
            *successes(5, start=2.0),
            *failures(2, start=2.5),
            *successes(30, start=2.7),
        ]

        outage = Outage(samples, [Fault("kill", 0.95, 1.05)])

        assert len(outage.windows) == 2
        assert bounds(outage.recovery) == pytest.approx((2.6 - 1.05, 2.71 - 0.95))

    def test_two_successes_are_not_yet_a_recovery(self):
        outage = Outage([*successes(10), *failures(5, start=1.0), *successes(2, start=1.5)])

        assert outage.recovery_of(Fault("kill", 0.95, 1.05)).hi == math.inf

    def test_ends_with_the_next_response_if_no_request_failed(self):
        outage = Outage(successes(30), [Fault("harmless", 1.0, 1.1)])

        assert bounds(outage.recovery) == pytest.approx((0.0, 0.11))

    @examples(30, 1000)
    @given(
        start=st.integers(30, 900),
        length=st.integers(1, 300),
        period=st.integers(2, 10),
        gap_start=st.integers(0, 500),
        gap_length=st.integers(100, 400),
    )
    def test_the_bounds_contain_the_true_time_despite_a_gap(
        self, start, length, period, gap_start, gap_length
    ):
        missed = range(gap_start // period, (gap_start + gap_length) // period)
        samples = simulate_probe(
            [(start, start + length)], ticks=2000, period=period, missed=missed
        )
        if any(item.outcome is RequestOutcome.REFUSED for item in samples):
            resolution = period * TICK
        elif any(start <= number * period < start + length for number in missed):
            resolution = STEADY_SECONDS
        else:
            return  # the outage fits between two samples

        recovery = Outage(samples).recovery_of(Fault("freeze", start * TICK, start * TICK))

        assert contains(Interval(recovery.lo, recovery.hi + resolution), length * TICK)

    def test_a_gap_after_the_fault_raises_the_upper_bound(self):
        outage = Outage(with_missed(400, range(50, 350)), [FREEZE])

        assert bounds(outage.recovery) == pytest.approx((0.0, 30.01))
        assert outage.verdict("recovery <= 10s") is Verdict.INCONCLUSIVE

    def test_is_unbounded_if_the_gap_lasts_to_the_end(self):
        assert Outage(with_missed(350, range(50, 350)), [FREEZE]).recovery == UNBOUNDED

    def test_scattered_missed_samples_do_not_raise_the_upper_bound(self):
        outage = Outage(with_missed(400, [60, 61, 300]), [FREEZE])

        assert bounds(outage.recovery) == pytest.approx((0.0, 0.11))

    def test_a_gap_of_900ms_matters_only_for_a_shorter_objective(self):
        outage = Outage(with_missed(400, range(50, 59)), [FREEZE])

        assert outage.verdict("recovery <= 500ms") is Verdict.INCONCLUSIVE
        assert outage.verdict("recovery <= 1s") is Verdict.PASSED

    def test_needs_a_fault(self):
        with pytest.raises(UsageError, match="needs a fault"):
            Outage(successes(50)).verdict("recovery <= 5s")


class TestMissingEvidence:
    def test_a_target_that_was_never_up_is_inconclusive(self):
        outage = Outage(failures(50))

        assert outage.verdict("downtime <= 1s, error_rate < 1%") is Verdict.INCONCLUSIVE
        assert "never answered" in outage.judgements("downtime <= 1s")[0].reason

    def test_a_run_without_samples_is_inconclusive(self):
        assert Outage([]).verdict("availability >= 99%") is Verdict.INCONCLUSIVE

    def test_a_verdict_needs_an_objective(self):
        with pytest.raises(UsageError, match="no objective"):
            Outage(successes(50)).verdict()

    @pytest.mark.parametrize("objective", ["downtime <= 5s", "error_rate < 1%"])
    def test_a_crashed_probe_cannot_pass(self, objective):
        outage = Outage(successes(500), broken="the probe's process died")

        assert outage.verdict(objective) is Verdict.INCONCLUSIVE

    def test_a_crashed_probe_can_fail(self):
        samples = [*successes(5), *failures(50, start=0.5), *successes(5, start=5.5)]

        assert Outage(samples, broken="died").verdict("downtime <= 1s") is Verdict.FAILED

    @pytest.mark.parametrize(
        ("count", "objective", "verdict"),
        [
            (100, "error_rate < 0.1%", Verdict.INCONCLUSIVE),
            (100, "availability >= 99.9%", Verdict.INCONCLUSIVE),
            (100, "p99.9 < 1s", Verdict.INCONCLUSIVE),
            (100, "error_rate <= 1%, p99 < 1s, availability >= 99%", Verdict.PASSED),
            (100, "error_rate <= 0%", Verdict.PASSED),
            (4, "error_rate <= 0%", Verdict.INCONCLUSIVE),
            (5, "error_rate <= 0%", Verdict.PASSED),
        ],
    )
    def test_a_rate_needs_enough_requests(self, count, objective, verdict):
        assert Outage(successes(count)).verdict(objective) is verdict

    @pytest.mark.parametrize("objective", ["downtime <= 5s", "longest <= 5s", "error_rate <= 10%"])
    @pytest.mark.parametrize(
        "fault",
        [Fault("kill", 10.0, 10.1), Fault("kill", 9.0, 10.0), Fault("kill", 10.0)],
        ids=["starts late", "ends late", "never ends"],
    )
    def test_a_fault_without_a_later_request_is_inconclusive(self, fault, objective):
        outage = Outage(successes(100), [FREEZE, fault])

        assert outage.verdict(objective) is Verdict.INCONCLUSIVE
        assert "after the fault kill" in outage.judgements(objective)[0].reason

    def test_one_request_after_the_fault_is_enough(self):
        outage = Outage(successes(102), [Fault("kill", 10.0, 10.1)])

        assert outage.verdict("downtime <= 5s") is Verdict.PASSED


POD_DELETED = Fault("a pod is deleted", 10.0, 10.1)
gaps_after_the_fault = pytest.mark.parametrize(
    "gap", [range(100, 130), range(400, 430)], ids=["at the fault", "30 s later"]
)


class TestMissedSamples:
    def test_count_neither_as_errors_nor_as_successes(self):
        outage = Outage(with_missed(130, range(50, 80)))

        assert outage.missed == 30
        assert outage.error_rate == Interval(0, 0)
        assert outage.verdict("error_rate <= 1%") is Verdict.INCONCLUSIVE

    def test_a_gap_counts_as_possible_downtime(self):
        outage = Outage(with_missed(130, range(50, 80)))

        assert outage.longest.hi == pytest.approx(8.01 - 4.9)
        assert outage.verdict("longest <= 2s") is Verdict.INCONCLUSIVE
        assert outage.verdict("longest <= 4s") is Verdict.PASSED

    def test_a_long_gap_at_the_start_leaves_downtime_unbounded(self):
        assert Outage(with_missed(700, range(600))).longest.hi == math.inf

    def test_a_long_gap_at_the_end_leaves_downtime_unbounded(self):
        outage = Outage(with_missed(700, range(100, 700)))

        assert outage.longest == UNBOUNDED
        assert outage.total == UNBOUNDED
        assert outage.verdict("downtime <= 5s") is Verdict.INCONCLUSIVE
        assert outage.verdict("longest <= 2min") is Verdict.INCONCLUSIVE

    def test_two_samples_cut_off_at_the_end_do_not_prevent_a_pass(self):
        outage = Outage(with_missed(102, [100, 101]))

        assert outage.longest.hi == pytest.approx(0.2)
        assert outage.verdict("downtime <= 5s, longest <= 500ms") is Verdict.PASSED

    def test_a_final_gap_longer_than_the_objective_is_inconclusive(self):
        outage = Outage(with_missed(109, range(100, 109)))

        assert outage.verdict("longest <= 500ms") is Verdict.INCONCLUSIVE

    def test_gaps_add_up(self):
        four_of_every_five_seconds = [number for number in range(500) if number % 50 >= 10]

        outage = Outage(with_missed(510, four_of_every_five_seconds))

        assert outage.longest.hi == pytest.approx(4.11)
        assert outage.total.hi == pytest.approx(41.1)
        assert outage.verdict("downtime <= 10s") is Verdict.INCONCLUSIVE

    def test_single_missed_samples_do_not_add_up(self):
        assert Outage(with_missed(600, range(5, 600, 12))).total.hi == pytest.approx(0.21)

    @gaps_after_the_fault
    @pytest.mark.parametrize(
        ("objective", "verdict"),
        [
            ("error_rate <= 0%", Verdict.INCONCLUSIVE),
            ("availability >= 99%", Verdict.INCONCLUSIVE),
            ("p99 < 1s", Verdict.INCONCLUSIVE),
            ("error_rate <= 10%, p50 < 1s", Verdict.PASSED),
        ],
    )
    def test_a_rate_passes_only_if_it_would_with_a_gap_full_of_errors(
        self, gap, objective, verdict
    ):
        outage = Outage(with_missed(600, gap), [POD_DELETED])

        assert outage.verdict(objective) is verdict

    @gaps_after_the_fault
    def test_the_reason_explains_that_a_gap_may_hide_errors(self, gap):
        outage = Outage(with_missed(600, gap), [POD_DELETED])

        assert "may have occurred" in outage.judgements("error_rate <= 0%")[0].reason

    @pytest.mark.parametrize(
        ("missed", "faults"),
        [
            ([*range(100, 104), *range(200, 204)], [POD_DELETED]),
            (range(60, 90), [POD_DELETED]),
            (range(100, 130), []),
        ],
        ids=["short gaps", "before the fault", "no fault"],
    )
    def test_a_gap_that_cannot_hide_the_effect_of_a_fault_passes(self, missed, faults):
        outage = Outage(with_missed(600, missed), faults)

        assert outage.verdict("error_rate <= 0%, p90 < 1s") is Verdict.PASSED


class TestRates:
    REPLICA_LOST = Fault("one of two pods is lost", 60.0, 60.1)

    @pytest.fixture
    def samples(self):
        """A healthy minute, then ten seconds in which every second request fails."""
        degraded = successes(100, start=60.0)
        degraded[1::2] = failures(100, start=60.0)[1::2]
        return [*successes(600), *degraded]

    def test_requests_before_the_fault_do_not_dilute_the_rates(self, samples):
        outage = Outage(samples, [self.REPLICA_LOST])

        assert outage.error_rate == Interval.exactly(0.5)
        assert outage.availability == Interval.exactly(0.5)
        assert outage.latency(0.9).lo == math.inf
        assert outage.verdict("error_rate <= 10%") is Verdict.FAILED

    def test_the_totals_include_requests_before_the_fault(self, samples):
        outage = Outage(samples, [self.REPLICA_LOST])

        assert outage.sent == 700
        assert outage.failed == 50

    def test_without_a_fault_all_requests_count(self, samples):
        assert Outage(samples).verdict("error_rate <= 10%") is Verdict.PASSED


class TestLatency:
    @pytest.fixture
    def outage(self):
        """98 requests are sent 20 ms late and take 100 ms. Two are refused at once."""
        delayed = [sample(k, k + 0.02, 0.1)._replace(scheduled=k) for k in range(98)]
        refused = [sample(k, k, 0.001, RequestOutcome.REFUSED) for k in (98, 99)]
        return Outage([*delayed, *refused])

    def test_the_upper_bound_counts_from_the_scheduled_time(self, outage):
        assert bounds(outage.latency(0.98)) == pytest.approx((0.1, 0.12))

    def test_a_failed_request_has_infinite_latency(self, outage):
        assert outage.latency(0.99).lo == math.inf

    def test_a_quantile_above_one_is_rejected(self, outage):
        with pytest.raises(UsageError, match="between 0 and 1"):
            outage.latency(99)

    @given(st.lists(st.floats(0, 100), min_size=1), st.floats(0.01, 0.999))
    def test_the_quantile_is_the_nearest_rank(self, values, share):
        result = quantile(sorted(values), share)

        assert result in values
        assert sum(value <= result for value in values) >= share * len(values) - 1e-6


class TestErrorBudget:
    def budget_used(self, objective):
        samples = [*successes(998), *failures(2, start=99.8, outcome=RequestOutcome.ERROR)]
        return Outage(samples, objective=Objective.parse(objective)).budget_used

    def test_two_errors_in_a_thousand_are_twice_the_budget_of_three_nines(self):
        assert self.budget_used("availability >= 99.9%").lo == pytest.approx(2.0)

    def test_a_downtime_objective_has_no_budget(self):
        assert self.budget_used("downtime <= 5s") is None

    def test_any_error_exhausts_a_budget_of_zero(self):
        assert self.budget_used("error_rate <= 0%") == Interval(1, math.inf)


intervals = st.builds(
    lambda lo, width: Interval(lo, lo + width), st.integers(-50, 50), st.integers(0, 50)
)


def integers_in(interval):
    return range(int(interval.lo), int(interval.hi) + 1)


class TestIntervals:
    @given(st.lists(st.tuples(st.integers(0, 60), st.integers(0, 20)), max_size=8))
    def test_overlapping_spans_are_counted_once(self, starts_and_lengths):
        spans = [(start, start + length) for start, length in starts_and_lengths]
        units = set()
        for start, end in spans:
            units.update(range(start, end))

        assert covered(spans) == len(units)

    @given(intervals, intervals)
    def test_a_sum_spans_all_possible_sums(self, left, right):
        sums = [x + y for x, y in product(integers_in(left), integers_in(right))]

        assert left + right == Interval(min(sums), max(sums))

    @given(intervals, intervals)
    def test_a_difference_spans_all_possible_differences(self, left, right):
        differences = [x - y for x, y in product(integers_in(left), integers_in(right))]

        assert left - right == Interval(min(differences), max(differences))

    @given(intervals, st.integers(1, 9))
    def test_a_quotient_contains_all_possible_quotients(self, interval, divisor):
        assert all(x / divisor in interval / divisor for x in integers_in(interval))

    @given(intervals, st.integers(-20, 20))
    def test_a_clamped_interval_contains_all_clamped_values(self, interval, floor):
        assert all(max(x, floor) in interval.at_least(floor) for x in integers_in(interval))

    @pytest.mark.parametrize(("lo", "hi"), [(1.0, 0.0), (math.nan, 1.0), (0.0, math.nan)])
    def test_reversed_or_nan_bounds_are_rejected(self, lo, hi):
        with pytest.raises(ValueError, match="invalid interval"):
            Interval(lo, hi)
