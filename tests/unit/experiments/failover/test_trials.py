"""Verdicts on failover trials, from synthetic requests and acknowledged writes."""

from __future__ import annotations

import runpy
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.failover import service_failover, switchover
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.failover.http_server import Response, Server
from pytest_k8sha.experiments.failover.plan import Objectives
from pytest_k8sha.experiments.failover.scenarios.environment import Failback
from pytest_k8sha.experiments.failover.scenarios.mechanism_watch import Look, Watch
from pytest_k8sha.experiments.failover.scenarios.scenarios import SECOND_FAULT_RATIO
from pytest_k8sha.experiments.failover.scenarios.service_writes import Client, Store
from pytest_k8sha.experiments.failover.scenarios.trial import Trial
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.loss import Loss
from pytest_k8sha.experiments.writes.data_loss.split_brain import AcknowledgedWrite
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, WriteOutcome
from tests import detection
from tests.beside import served

FAULT_AT = 10.0

# A period in which a member serves users is (member, from, to), in seconds.
EAST_UNTIL_FAULT = ("east", 0, FAULT_AT)
NO_FAILOVER = [("east", 0, 120)]
FAILOVER = [EAST_UNTIL_FAULT, ("west", 12, 120)]
FAILOVER_AND_BACK = [EAST_UNTIL_FAULT, ("west", 12, 60), ("east", 60, 120)]

EAST_RESTORED = Fault("east is restored", 40.0, 41.0)
FAILBACK = Failback(Fault("failback", 60.0, 61.0))
LAST_SECOND_BEFORE_FAULT = range(90, 100)
BOTH_PROBED = {"east": 9, "west": 9}
"""How many direct writes each member responded to after it lost the write role."""


def data_loss(lost=()):
    """Returns the result of 200 acknowledged writes, half of them from before the fault."""
    attempts = {k: Attempt(k, "", "", k / 10, WriteOutcome.OK, k / 10 + 0.01) for k in range(200)}
    return Loss(200, ok=[k for k in attempts if k not in lost], lost=list(lost), attempts=attempts)


def make_trial(periods, *, duration=120.0, lost=(), **fields):
    """Returns a trial with ten requests a second, which fail outside of ``periods``."""
    samples = []
    acks = []
    for number in range(int(duration * 10)):
        sent = number / 10
        member = next((name for name, start, end in periods if start <= sent < end), None)
        outcome = RequestOutcome.OK if member else RequestOutcome.ERROR
        samples.append(Sample(number, sent, sent, sent + 0.01, outcome))
        if member:
            acks.append(AcknowledgedWrite(member, sent, sent + 0.01, number))

    faults = [Fault("the loss", FAULT_AT, FAULT_AT)]
    outage = Outage(samples, faults)
    return Trial(
        "a loss",
        "east",
        "west",
        faults,
        reads=outage,
        writes=outage,
        acks={"users": acks},
        losses={"users": data_loss(lost)},
        unread="",
        timeline={},
        **fields,
    )


def trial_with_restore(periods, restore=EAST_RESTORED, **fields):
    trial = make_trial(periods, given=restore, away=data_loss(), **fields)
    trial.faults.append(restore)
    return trial


def evaluate(rule, *arguments):
    judge = Judge()
    rule(judge, *arguments)
    return judge


def verdict(judge):
    return judge.conclude()[0]


def reason(judge):
    return judge.conclude()[1]


@pytest.mark.parametrize(
    ("period", "message"),
    [
        (("west", 0, 120), "west acknowledged user writes before the fault instead of east"),
        (("west", 15, 120), "no member acknowledged"),
    ],
    ids=["the standby served", "no member served"],
)
def test_a_trial_is_inconclusive_unless_the_primary_served_before_the_fault(period, message):
    with pytest.raises(Inconclusive, match=message):
        make_trial([period])


@pytest.mark.parametrize("duration", [35.0, 600.0])
@pytest.mark.parametrize(("limit", "expected"), [("39%", Verdict.FAILED), ("40%", Verdict.PASSED)])
def test_the_error_rate_does_not_depend_on_the_length_of_the_trial(duration, limit, expected):
    """Eight seconds of errors are 40% of a window of 20 seconds."""
    trial = make_trial([EAST_UNTIL_FAULT, ("west", 18, duration)], duration=duration)

    judge = evaluate(service_failover.few_errors, trial, Objectives(errors=limit, window="20s"))

    assert verdict(judge) is expected


class TestRecoveryTime:
    def test_recovery_by_the_restored_primary_is_not_a_failover(self):
        restore = Fault("east is restored", 28.0, 29.0)
        trial = trial_with_restore([EAST_UNTIL_FAULT, ("east", 30, 120)], restore)

        judge = evaluate(service_failover.served_again, trial, Objectives(rto=10.0))

        assert detection.failures(judge) == [
            ("RTO", "objective-exceeded"),
            ("mechanism", "no-failover"),
        ]

    def test_a_slow_failover_fails_only_the_rto(self):
        trial = make_trial([EAST_UNTIL_FAULT, ("west", 30, 120)])

        judge = evaluate(service_failover.served_again, trial, Objectives(rto=10.0))

        assert detection.failures(judge) == [("RTO", "objective-exceeded")]

    def test_an_outage_when_the_primary_returns_is_judged_separately(self):
        trial = trial_with_restore([EAST_UNTIL_FAULT, ("west", 15, 42), ("west", 60, 120)])

        judge = evaluate(service_failover.served_again, trial, Objectives(rto="10s"))

        assert trial.recovery().lo == pytest.approx(4.9)
        assert trial.recovery(EAST_RESTORED).lo == pytest.approx(18.9)
        assert verdict(judge) is Verdict.FAILED
        assert reason(judge).startswith("users, when east came back")

    def test_a_write_interrupted_by_the_failback_does_not_extend_the_failover(self):
        trial = make_trial(FAILOVER)
        trial.faults.append(Fault("failback", 50.0, 50.1))
        samples = list(trial.writes.samples)
        samples[499] = samples[499]._replace(outcome=RequestOutcome.ERROR, done=50.05)
        trial.writes.samples = samples

        assert trial.recovery().hi == pytest.approx(2.01)

    def test_the_startup_time_of_the_primary_is_not_downtime(self):
        slow_restore = Fault("east is restored", 20.0, 80.0)
        trial = trial_with_restore(
            [EAST_UNTIL_FAULT, ("west", 12, 70), ("west", 71, 120)], slow_restore
        )

        judge = evaluate(service_failover.served_again, trial, Objectives(rto="10s"))

        assert trial.waited(slow_restore).hi == pytest.approx(1.11)
        assert verdict(judge) is Verdict.PASSED


class TestFlapping:
    @pytest.mark.parametrize(
        ("ratio", "expected"),
        [(SECOND_FAULT_RATIO, Verdict.PASSED), (SECOND_FAULT_RATIO / 2, Verdict.INCONCLUSIVE)],
        ids=["long enough", "too short"],
    )
    def test_the_second_fault_must_outlast_a_failover(self, ratio, expected):
        trial = make_trial([EAST_UNTIL_FAULT, ("west", 15, 120)], held=ratio)

        judge = evaluate(switchover.calm, trial, Objectives())

        assert verdict(judge) is expected

    def test_a_second_failover_soon_after_the_first_fails(self):
        trial = make_trial(
            [EAST_UNTIL_FAULT, ("west", 15, 30), ("east", 35, 120)], held=SECOND_FAULT_RATIO
        )

        judge = evaluate(switchover.calm, trial, Objectives())

        assert detection.failures(judge) == [("mechanism", "failover-flapping")]
        assert "20.0 s" in reason(judge)
        assert "300 s" in reason(judge)

    def test_is_inconclusive_without_a_first_failover(self):
        judge = evaluate(switchover.calm, make_trial(NO_FAILOVER), Objectives())

        assert verdict(judge) is Verdict.INCONCLUSIVE


@pytest.mark.parametrize("rule", [service_failover.served_again, switchover.calm])
class TestDataOnTheStandby:
    def test_no_loss_passes(self, rule):
        trial = make_trial(FAILOVER, held=SECOND_FAULT_RATIO)

        assert verdict(evaluate(rule, trial, Objectives())) is Verdict.PASSED

    def test_a_loss_within_the_rpo_passes(self, rule):
        trial = make_trial(FAILOVER, held=SECOND_FAULT_RATIO, lost=LAST_SECOND_BEFORE_FAULT)

        assert verdict(evaluate(rule, trial, Objectives(rpo="2s"))) is Verdict.PASSED

    def test_a_loss_fails_by_default(self, rule):
        trial = make_trial(FAILOVER, held=SECOND_FAULT_RATIO, lost=LAST_SECOND_BEFORE_FAULT)

        judge = evaluate(rule, trial, Objectives())

        assert detection.failures(judge) == [("users", "rpo-exceeded")]
        assert "[0.99, 1.1] s" in reason(judge)


class TestDataAfterThePrimaryReturns:
    def test_writes_that_were_missing_during_the_fault_count_as_lost(self):
        trial = make_trial(FAILOVER, given=EAST_RESTORED, away=data_loss(LAST_SECOND_BEFORE_FAULT))

        judge = evaluate(service_failover.little_lost, trial, Objectives())

        assert verdict(judge) is Verdict.FAILED
        assert reason(judge).startswith("RPO of users, while east was lost")

    def test_is_inconclusive_without_a_read_during_the_fault(self):
        trial = make_trial(FAILOVER, given=EAST_RESTORED)

        judge = evaluate(service_failover.little_lost, trial, Objectives())

        assert verdict(judge) is Verdict.INCONCLUSIVE

    @pytest.mark.parametrize(
        ("lost", "expected"), [([], Verdict.PASSED), ([130], Verdict.FAILED)], ids=["kept", "lost"]
    )
    def test_an_automatic_failback_must_keep_the_writes_of_the_standby(self, lost, expected):
        trial = make_trial(FAILOVER_AND_BACK, late=BOTH_PROBED, lost=lost)

        judge = Judge()
        service_failover.check_failback(trial, judge)

        assert verdict(judge) is expected


def test_a_rejected_write_counts_as_a_response_but_a_failed_connection_does_not(tmp_path):
    """Only a response can prove that a member is fenced."""
    statuses = {"/book/1": 200, "/book/2": 503}
    server = Server(
        "127.0.0.1:0",
        lambda request: Response(statuses[request.path], headers={"X-Member": "east"}),
    )
    url = f"http://127.0.0.1:{server.server_port}/book"
    ledger = Ledger.open(tmp_path / "ledger")
    store = Store(url, "X-Member")
    writes = Client(LedgerWriter(ledger, store), store, url)
    started = clock.now()

    def write():
        with ledger.write() as attempt:
            attempt.outcome = store.write(attempt.seq, attempt.payload)

    with closing(ledger):
        with served(server):
            write()  # acknowledged
            write()  # rejected
        write()  # the server is down

    assert writes.answered(started, clock.now()) == 2
    assert writes.answered(started, ledger.attempts[2].invoked) == 1
    assert [ack.seq for ack in writes.acks()] == [1]


FAILBACK_WITH_PAUSE = [EAST_UNTIL_FAULT, ("west", 12, 60), ("east", 62, 120)]


def judge_writers(periods, *direct_writes, failback=None, responses=BOTH_PROBED):
    trial = make_trial(periods, returned=failback, late=responses)
    trial.acks["direct clients"] = list(direct_writes)
    return evaluate(service_failover.one_writer, trial)


class TestSplitBrain:
    def test_passes_if_both_members_reject_writes_after_their_demotion(self):
        assert verdict(judge_writers(FAILBACK_WITH_PAUSE, failback=FAILBACK)) is Verdict.PASSED

    @pytest.mark.parametrize(
        ("responses", "silent_member"),
        [({"east": 9, "west": 0}, "west"), ({"east": 0, "west": 9}, "east"), ({}, "east")],
        ids=["west", "east", "both"],
    )
    def test_is_inconclusive_if_a_demoted_member_never_responded(self, responses, silent_member):
        judge = judge_writers(FAILBACK_WITH_PAUSE, failback=FAILBACK, responses=responses)

        assert verdict(judge) is Verdict.INCONCLUSIVE
        assert f"members.{silent_member}.url" in reason(judge)

    def test_fails_if_the_standby_accepts_a_write_after_the_failback(self):
        write = AcknowledgedWrite("west", 64.0, 64.1)

        judge = judge_writers(FAILBACK_WITH_PAUSE, write, failback=FAILBACK)

        assert verdict(judge) is Verdict.FAILED
        assert "a loss: after the failback was requested, " in reason(judge)

    def test_an_automatic_failback_passes(self):
        """HAProxy does this with `backup` servers."""
        assert verdict(judge_writers(FAILOVER_AND_BACK)) is Verdict.PASSED

    @pytest.mark.parametrize(
        ("member", "sent"), [("east", 30.0), ("east", 59.85), ("west", 80.0), ("west", 119.95)]
    )
    def test_fails_if_the_inactive_member_accepts_a_write(self, member, sent):
        judge = judge_writers(FAILOVER_AND_BACK, AcknowledgedWrite(member, sent, sent + 0.01))

        assert verdict(judge) is Verdict.FAILED
        assert detection.codes(judge) == ["split-brain"]

    @pytest.mark.parametrize(
        ("write", "expected"),
        [
            (AcknowledgedWrite("east", 59.93, 59.97), Verdict.FAILED),
            (AcknowledgedWrite("east", 59.0, 60.2), Verdict.PASSED),
        ],
        ids=["acknowledged before it", "in flight"],
    )
    def test_the_primary_may_acknowledge_only_after_the_failback_command(self, write, expected):
        failback = Failback(Fault("failback", 60.0, 60.1))

        assert verdict(judge_writers(FAILOVER_AND_BACK, write, failback=failback)) is expected


@pytest.fixture(scope="module")
def suite():
    return runpy.run_path(str(Path(__file__).parents[4] / "suites/failover/test_failover.py"))


def run_single_writer_check(suite, **scenarios):
    """Runs the bundled check. Each scenario is a trial, or the error that its fixture raises."""

    def getfixturevalue(name):
        if isinstance(scenarios[name], Exception):
            raise scenarios[name]
        return scenarios[name]

    judge = Judge()
    request = SimpleNamespace(getfixturevalue=getfixturevalue)
    suite["test_only_one_cluster_accepts_writes"](request, judge)
    return judge


NOT_CONFIGURED = NotEvaluated("the plan does not configure this fault")
INTERRUPTED = Inconclusive("the trial was interrupted")


class TestSplitBrainAcrossScenarios:
    @pytest.fixture
    def fenced(self):
        return make_trial(FAILOVER, late={"east": 9})

    def test_the_suite_defines_the_scenarios(self, suite):
        assert {"workload_lost", "path_lost", "answers_lost"} <= suite.keys()

    def test_one_split_brain_fails_although_the_other_scenarios_did_not_run(self, suite):
        periods = [EAST_UNTIL_FAULT, ("west", 12, 30), ("east", 30, 31), ("west", 31, 120)]
        split_brain = make_trial(periods, late={"east": 9})

        judge = run_single_writer_check(
            suite, workload_lost=split_brain, path_lost=NOT_CONFIGURED, answers_lost=INTERRUPTED
        )

        assert verdict(judge) is Verdict.FAILED

    def test_an_interrupted_scenario_is_reported(self, suite, fenced):
        judge = run_single_writer_check(
            suite, workload_lost=fenced, path_lost=fenced, answers_lost=INTERRUPTED
        )

        assert reason(judge).endswith("the trial was interrupted")

    def test_one_kind_of_network_fault_is_enough(self, suite, fenced):
        judge = run_single_writer_check(
            suite, workload_lost=fenced, path_lost=fenced, answers_lost=NOT_CONFIGURED
        )

        assert verdict(judge) is Verdict.PASSED

    def test_is_inconclusive_without_a_network_fault(self, suite, fenced):
        judge = run_single_writer_check(
            suite, workload_lost=fenced, path_lost=NOT_CONFIGURED, answers_lost=NOT_CONFIGURED
        )

        assert verdict(judge) is Verdict.INCONCLUSIVE
        assert reason(judge).endswith("the plan does not configure this fault")


STATUS_POLLS = {9.0: "east", 11.0: "east", 12.0: "", 13.0: "west", 42.0: "east"}
"""The active member that the mechanism reported at each time; empty if it did not respond."""


def judge_phases(periods=(EAST_UNTIL_FAULT, ("west", 14, 120)), polls=STATUS_POLLS, read_at=20.0):
    watch = Watch(SimpleNamespace())
    for sent, active in polls.items():
        error = "" if active else "no answer"
        watch._polls.append(Look(sent, sent + 0.1, active, error))

    trial = trial_with_restore(periods, watch=watch, read=read_at)
    return evaluate(service_failover.served_again, trial, Objectives())


def measured_phases(judge):
    phases = [measure for measure in judge.measures if measure.name.startswith("RTA")]
    return [f"{phase.name} {phase.lo:.1f}-{phase.hi:.1f}" for phase in phases]


def not_evaluated(judge):
    return [finding.seen for finding in judge.findings if finding.verdict is Verdict.NOT_EVALUATED]


class TestPhasesOfARecovery:
    def test_all_are_measured_if_each_was_observed(self):
        judge = judge_phases()

        assert measured_phases(judge) == [
            "RTA detect 0.0-0.0",
            "RTA decide 1.0-3.1",
            "RTA recover 0.8-3.0",
            "RTA verify 6.0-6.1",
        ]
        assert not_evaluated(judge) == []

    @pytest.mark.parametrize(
        ("observations", "explanation"),
        [
            ({"read_at": 0.0}, "data could not be read"),
            ({"periods": NO_FAILOVER}, "no user request failed"),
            (
                {"periods": [EAST_UNTIL_FAULT, ("east", 41, 120)]},
                "did not recover while east was down",
            ),
            (
                {"polls": {9.0: "east", 11.0: "east", 42.0: "west"}},
                "did not report another active member",
            ),
            ({"polls": {11.0: "east", 13.0: ""}}, "while east was down: no answer"),
            ({"polls": {11.0: "east", 15.0: "east", 16.0: "west"}}, "still reported east"),
        ],
        ids=["no read", "no outage", "no failover", "no switch", "no status", "stale status"],
    )
    def test_none_is_measured_if_one_was_not_observed(self, observations, explanation):
        judge = judge_phases(**observations)

        assert measured_phases(judge) == []
        assert explanation in not_evaluated(judge)[0]


SWITCHOVER = [EAST_UNTIL_FAULT, ("west", FAULT_AT, 120)]


def judge_unhealthy_target(trial, control=None):
    control = control or make_trial(SWITCHOVER)
    return evaluate(switchover.unhealthy_target_refused, trial, control, Objectives(pause=5.0))


class TestSwitchToAnUnhealthyCluster:
    def test_passes_if_the_mechanism_refuses(self):
        judge = judge_unhealthy_target(make_trial(NO_FAILOVER, refused="west is unhealthy"))

        assert verdict(judge) is Verdict.PASSED

    def test_an_error_is_not_a_refusal(self):
        judge = judge_unhealthy_target(make_trial(NO_FAILOVER, failed="no answer"))

        assert verdict(judge) is Verdict.INCONCLUSIVE
        assert "cannot tell whether the command was refused: no answer" in reason(judge)

    def test_is_inconclusive_if_a_healthy_target_is_refused_too(self):
        trial = make_trial(NO_FAILOVER, refused="west is unhealthy")

        judge = judge_unhealthy_target(trial, control=make_trial(NO_FAILOVER, refused="401"))

        assert verdict(judge) is Verdict.INCONCLUSIVE
        assert "could not confirm that the same command moves users" in reason(judge)

    def test_fails_if_users_move_despite_an_error(self):
        judge = judge_unhealthy_target(make_trial(SWITCHOVER, failed="no answer"))

        assert verdict(judge) is Verdict.FAILED


def judge_switchover(*, reads_from, periods=FAILOVER_AND_BACK, failback=FAILBACK, shared=False):
    trial = make_trial(periods, returned=failback, shared=shared)
    trial.reads.samples = [sample._replace(instance=reads_from) for sample in trial.reads.samples]
    return evaluate(switchover.moved, trial, Objectives(pause="20s"))


class TestPlannedSwitchover:
    def test_passes_if_reads_and_writes_move(self):
        assert verdict(judge_switchover(reads_from="west")) is Verdict.PASSED

    def test_fails_if_reads_stay_on_the_primary(self):
        judge = judge_switchover(reads_from="east")

        assert detection.failures(judge) == [("users", "readers-not-switched")]
        assert "299" in reason(judge)  # the reads between the pause and the failback

    def test_reads_may_stay_if_the_plan_shares_them(self):
        assert verdict(judge_switchover(reads_from="east", shared=True)) is Verdict.PASSED

    def test_is_inconclusive_if_the_failback_starts_within_the_pause(self):
        periods = [EAST_UNTIL_FAULT, ("west", 12, 15), ("east", 15, 120)]
        failback = Failback(Fault("failback", 15.0, 16.0))

        judge = judge_switchover(reads_from="west", periods=periods, failback=failback)

        assert verdict(judge) is Verdict.INCONCLUSIVE
        assert "between the pause of 20 s and the failback" in reason(judge)
