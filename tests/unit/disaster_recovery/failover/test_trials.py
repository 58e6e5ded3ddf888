"""What a trial is said to have shown, by what was seen of it."""

from __future__ import annotations

import runpy
import threading
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.disaster_recovery.failover.http_server import Response, Server
from pytest_k8sha.disaster_recovery.failover.plan import Objectives
from pytest_k8sha.disaster_recovery.failover.scenarios.environment import Failback
from pytest_k8sha.disaster_recovery.failover.scenarios.mechanism_watch import Look, Watch
from pytest_k8sha.disaster_recovery.failover.scenarios.scenarios import SECOND_FAULT_RATIO, Trial
from pytest_k8sha.disaster_recovery.failover.scenarios.traffic import Store, Writes
from pytest_k8sha.faults.probes.data_loss.ledger import Ledger
from pytest_k8sha.faults.probes.data_loss.loss import Loss
from pytest_k8sha.faults.probes.data_loss.split_brain import AcknowledgedWrite
from pytest_k8sha.faults.probes.data_loss.writer import LedgerWriter
from pytest_k8sha.faults.probes.data_loss.writes import Attempt, WriteOutcome
from pytest_k8sha.faults.probes.outage import Fault, Outage
from pytest_k8sha.faults.probes.sample import RequestOutcome, Sample
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.suites.failover import service_failover, switchover
from tests import detection

LOST = 10.0


def trial(*turns: tuple[str, float, float], until: float = 120.0, **more: Any) -> Trial:
    """Ten requests a second until the end; those fail in which no member has a turn (member, from, to). The first
    member is lost after ten seconds."""
    samples, acks = [], []
    for k in range(int(until * 10)):
        at = k / 10
        member = next((name for name, start, end in turns if start <= at < end), "")
        samples.append(
            Sample(k, at, at, at + 0.01, RequestOutcome.OK if member else RequestOutcome.ERROR)
        )
        if member:
            acks.append(AcknowledgedWrite(member, at, at + 0.01, k))
    faults = [Fault("the loss", LOST, LOST)]
    seen = Outage(samples, faults)
    fields = {
        "acks": {"users": acks},
        "losses": {"users": loss()},
        "unread": "",
        "timeline": {},
        **more,
    }
    return Trial("a loss", "east", "west", faults, seen, seen, **fields)


def loss(*lost: int) -> Loss:
    """What became of two hundred writes: a hundred were acknowledged in the ten seconds before the loss."""
    attempts = {k: Attempt(k, "", "", k / 10, WriteOutcome.OK, k / 10 + 0.01) for k in range(200)}
    return Loss(200, ok=[k for k in attempts if k not in lost], lost=list(lost), attempts=attempts)


def judge_of(judged: Any, seen: Trial, **objectives: Any) -> Judge:
    judge = Judge()
    judged(judge, seen, Objectives.model_validate(objectives))
    return judge


def verdict(judged: Any, seen: Trial, **objectives: Any) -> tuple[Verdict, str]:
    return judge_of(judged, seen, **objectives).conclude()


@pytest.mark.parametrize("until", [35.0, 600.0])
def test_errors_are_counted_in_their_window(until: float) -> None:
    """Eight seconds without an answer are 40 per cent of twenty seconds, however long the trial went on."""
    seen = trial(("east", 0, LOST), ("west", 18, until), until=until)
    assert (
        verdict(service_failover.few_errors, seen, errors="39%", window="20s")[0] is Verdict.FAILED
    )
    assert (
        verdict(service_failover.few_errors, seen, errors="40%", window="20s")[0] is Verdict.PASSED
    )


def test_a_member_that_never_took_over_is_named() -> None:
    """A member that was given back in the end is no failover, and the finding says so; one that was late is not
    accused of it."""
    judge = Judge()
    back = Fault("east is given back", 28.0, 29.0)
    seen = trial(("east", 0, LOST), ("east", 30, 120), given=back, away=loss())
    seen.faults.append(back)
    service_failover.served_again(judge, seen, Objectives(rto=10.0))
    assert detection.failures(judge) == [
        ("RTO", "objective-exceeded"),
        ("mechanism", "no-failover"),
    ]
    judge = Judge()
    service_failover.served_again(
        judge, trial(("east", 0, LOST), ("west", 30, 120)), Objectives(rto=10.0)
    )
    assert detection.failures(judge) == [("RTO", "objective-exceeded")]


def test_the_return_is_not_the_loss() -> None:
    """What users feel when the lost member comes back is judged by itself, and by the same objective."""
    back = Fault("east is given back", 40.0, 41.0)
    seen = trial(("east", 0, LOST), ("west", 15, 42), ("west", 60, 120), given=back, away=loss())
    seen.faults.append(back)
    assert (seen.recovery().lo, seen.recovery(back).lo) == (pytest.approx(4.9), pytest.approx(18.9))
    verdict_, reason = verdict(service_failover.served_again, seen, rto="10s")
    assert verdict_ is Verdict.FAILED
    assert reason.startswith("users, when east came back")


def test_what_the_next_order_broke_is_not_the_fault_before() -> None:
    """A write was under way when the failback was ordered, and failed by that: users had been served for long."""
    seen = trial(("east", 0, LOST), ("west", 12, 120))
    back = Fault("failback", 50.0, 50.1)
    seen.faults.append(back)
    seen.writes.samples = [
        s._replace(outcome=RequestOutcome.ERROR, done=50.05) if s.k == 499 else s
        for s in seen.writes.samples
    ]
    assert seen.recovery().hi == pytest.approx(2.01)


def test_how_long_a_cluster_takes_to_come_back_is_not_what_users_wait() -> None:
    """It is started for a minute, and users miss one second of that."""
    back = Fault("east is given back", 20.0, 80.0)
    seen = trial(("east", 0, LOST), ("west", 12, 70), ("west", 71, 120), given=back, away=loss())
    seen.faults.append(back)
    assert seen.waited(back).hi == pytest.approx(1.11)
    assert verdict(service_failover.served_again, seen, rto="10s")[0] is Verdict.PASSED


def test_a_short_second_fault_proves_no_calm() -> None:
    """It passes only when the second fault was longer than a failover takes; one that followed is a failure."""
    once = ("east", 0, LOST), ("west", 15, 120)
    assert verdict(switchover.calm, trial(*once, held=SECOND_FAULT_RATIO))[0] is Verdict.PASSED
    assert (
        verdict(switchover.calm, trial(*once, held=SECOND_FAULT_RATIO / 2))[0]
        is Verdict.INCONCLUSIVE
    )
    again = trial(("east", 0, LOST), ("west", 15, 30), ("east", 35, 120), held=SECOND_FAULT_RATIO)
    judge = judge_of(switchover.calm, again)
    assert detection.failures(judge) == [("mechanism", "failover-flapping")]
    assert all(value in judge.conclude()[1] for value in ("20.0 s", "300 s"))
    assert verdict(switchover.calm, trial(("east", 0, 120)))[0] is Verdict.INCONCLUSIVE


def test_the_loss_of_a_member_that_did_not_serve_proves_nothing() -> None:
    """Whatever the mechanism says: where the second member serves all the time no user has to move, and nothing is
    proved by it."""
    with pytest.raises(
        Inconclusive, match="west acknowledged user writes before the fault instead of east"
    ):
        trial(("west", 0, 120))
    with pytest.raises(Inconclusive, match="no member acknowledged"):
        trial(("west", 15, 120))


@pytest.mark.parametrize("judged", [service_failover.served_again, switchover.calm])
def test_the_member_that_takes_over_must_have_the_data(judged: Any) -> None:
    """Users who are served in time, by one failover, and miss the last second of their writes are not well served."""
    once = ("east", 0, LOST), ("west", 12, 120)
    assert verdict(judged, trial(*once, held=SECOND_FAULT_RATIO))[0] is Verdict.PASSED
    seen = trial(*once, held=SECOND_FAULT_RATIO, losses={"users": loss(*range(90, 100))})
    assert verdict(judged, seen, rpo="2s")[0] is Verdict.PASSED
    judge = judge_of(judged, seen)
    assert detection.failures(judge) == [("users", "rpo-exceeded")]
    assert "[0.99, 1.1] s" in judge.conclude()[1]


def test_what_comes_back_with_the_lost_member_was_missed() -> None:
    """At the end everything is there; as long as the first member was lost users had to do without the last second."""
    back = Fault("east is given back", 40.0, 41.0)
    once = ("east", 0, LOST), ("west", 12, 120)
    result = verdict(
        service_failover.little_lost, trial(*once, given=back, away=loss(*range(90, 100)))
    )
    assert result[0] is Verdict.FAILED
    assert result[1].startswith("RPO of users, while east was lost")
    assert (
        verdict(service_failover.little_lost, trial(*once, given=back))[0] is Verdict.INCONCLUSIVE
    )


def test_fencing_is_proved_by_answers_alone(tmp_path: Path) -> None:
    """Writes to a member that is frozen or cut off get none, and a refusal is one."""
    replies = {"/book/1": 200, "/book/2": 503}
    server = Server(
        "127.0.0.1:0", lambda asked: Response(replies[asked.path], headers={"X-Member": "east"})
    )
    threading.Thread(
        target=server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True
    ).start()
    url = f"http://127.0.0.1:{server.server_port}/book"
    ledger, store = Ledger.open(tmp_path / "ledger"), Store(url, "X-Member")
    writes = Writes(ledger, store, url, LedgerWriter(ledger, store))
    began = clock.now()
    for number in (1, 2, 3):
        if number == 3:
            server.shutdown()
            server.server_close()
        with ledger.write() as attempt:
            attempt.outcome = store.write(number, attempt.payload)
    assert writes.answered(began, clock.now()) == 2
    assert [ack.seq for ack in writes.acks()] == [1]
    assert writes.answered(began, ledger.attempts[2].invoked) == 1
    ledger.close()


def test_an_unprobed_member_may_be_a_second_writer() -> None:
    """At the failover it is the first member, at the failback the second; a member that goes on writing then is
    found."""
    back = Failback(Fault("failback", 60.0, 61.0))
    whole = [("east", 0, LOST), ("west", 12, 60), ("east", 62, 120)]

    def message(late: dict[str, int], *others: AcknowledgedWrite) -> tuple[Verdict, str]:
        seen = trial(*whole, returned=back, late=late)
        seen.acks["clients beside west"] = list(others)
        judge = Judge()
        service_failover.one_writer(judge, seen)
        return judge.conclude()

    assert message({"east": 9, "west": 9})[0] is Verdict.PASSED
    for late, name in (
        ({"east": 9, "west": 0}, "west"),
        ({"east": 0, "west": 9}, "east"),
        ({}, "east"),
    ):
        verdict_, reason = message(late)
        assert verdict_ is Verdict.INCONCLUSIVE
        assert f"members.{name}.url" in reason
    verdict_, reason = message({"east": 9, "west": 9}, AcknowledgedWrite("west", 64.0, 64.1))
    assert verdict_ is Verdict.FAILED
    assert "a loss: after the failback was requested, " in reason


def test_two_writers_are_reported_whatever_else_can_be_tried() -> None:
    """The plan does not say how the network is lost, and one trial broke off: the third has found them all the same."""
    suite = runpy.run_path(
        str(Path(__file__).parents[4] / "suites" / "failover" / "test_failover.py")
    )

    def message(
        workload: Trial, path: Trial | Exception, answers: Exception
    ) -> tuple[Verdict, str]:
        def find(name: str) -> Trial:
            one = {"workload_lost": workload, "path_lost": path, "answers_lost": answers}[name]
            if isinstance(one, Exception):
                raise one
            return one

        judge = Judge()
        suite["test_only_one_cluster_accepts_writes"](SimpleNamespace(getfixturevalue=find), judge)
        return judge.conclude()

    assert {"workload_lost", "path_lost", "answers_lost"} <= suite.keys()
    both = [("east", 0, LOST), ("west", 12, 30), ("east", 30, 31), ("west", 31, 120)]
    one, unsaid = (
        trial(("east", 0, LOST), ("west", 12, 120), late={"east": 9}),
        NotEvaluated("the plan does not say how"),
    )
    assert (
        message(trial(*both, late={"east": 9}), unsaid, Inconclusive("it broke off"))[0]
        is Verdict.FAILED
    )
    assert message(one, one, Inconclusive("it broke off"))[1].endswith("it broke off")
    assert message(one, one, unsaid)[0] is Verdict.PASSED
    verdict_, reason = message(one, unsaid, unsaid)
    assert (verdict_, reason.endswith("does not say how")) == (Verdict.INCONCLUSIVE, True), (
        "a cut network is the test"
    )


def test_a_return_by_itself_is_no_second_writer() -> None:
    """As with `backup` servers of HAProxy: the lost member serves again when it is well, and the other one ends. What
    was written meanwhile must be there. As soon as the other one goes on there are two."""
    alone = [("east", 0, LOST), ("west", 12, 60), ("east", 60, 120)]

    def message(
        judged: Any, *others: AcknowledgedWrite, back: Failback | None = None, **more: Any
    ) -> tuple[Verdict, Any]:
        seen = trial(*alone, returned=back, late={"east": 9, "west": 9}, **more)
        seen.acks["clients beside somebody"] = list(others)
        judge = Judge()
        judged(judge, seen)
        return judge.conclude()[0], detection.codes(judge)

    assert message(service_failover.one_writer)[0] is Verdict.PASSED
    assert message(service_failover.data_kept)[0] is Verdict.PASSED
    assert message(service_failover.data_kept, losses={"users": loss(130)})[0] is Verdict.FAILED
    # The last write of all is west's; east's clients are served while west has the users, also in the last moment.
    for at, member in ((119.95, "west"), (80.0, "west"), (30.0, "east"), (59.85, "east")):
        result = message(service_failover.one_writer, AcknowledgedWrite(member, at, at + 0.01))
        assert result == (Verdict.FAILED, ["split-brain"]), at
    # The mechanism said that west serves, and was ordered home, when east had written for a moment.
    order = Failback(Fault("failback", 60.0, 60.1))
    assert (
        message(service_failover.one_writer, AcknowledgedWrite("east", 59.93, 59.97), back=order)[0]
        is Verdict.FAILED
    )
    # A write that was on its way when the order came may have waited for it.
    assert (
        message(service_failover.one_writer, AcknowledgedWrite("east", 59.0, 60.2), back=order)[0]
        is Verdict.PASSED
    )


def test_a_moment_that_was_not_seen_is_said() -> None:
    """The parts of a recovery are recorded together or not at all: none is filled in, and the reason is told."""
    turns_, given = [("east", 0, LOST), ("west", 14, 120)], Fault("east is given back", 40.0, 41.0)

    def watch(*looks: tuple[float, str]) -> Any:
        asked = Watch(SimpleNamespace())  # type: ignore[arg-type]
        asked._polls = [
            Look(at, at + 0.1, active, "" if active else "no answer") for at, active in looks
        ]
        return asked

    def message(*turns: tuple[str, float, float], **more: Any) -> tuple[list[str], str]:
        judge, seen = Judge(), trial(*turns, given=given, away=loss(), **more)
        seen.faults.append(given)
        service_failover.served_again(judge, seen, Objectives())
        unseen = next((f.seen for f in judge.findings if f.verdict is Verdict.NOT_EVALUATED), "")
        return [
            f"{m.name} {m.lo:.1f}-{m.hi:.1f}" for m in judge.measures if m.name.startswith("RTA")
        ], unseen

    known = watch((9.0, "east"), (11.0, "east"), (12.0, ""), (13.0, "west"), (42.0, "east"))
    figures = [
        "RTA detect 0.0-0.0",
        "RTA decide 1.0-3.1",
        "RTA recover 0.8-3.0",
        "RTA verify 6.0-6.1",
    ]
    assert message(*turns_, watch=known, read=20.0) == (figures, "")
    for watched, read, turns, reason in (
        (known, 0.0, turns_, "data could not be read"),
        (known, 20.0, [("east", 0, 120)], "no user request failed"),
        (
            known,
            20.0,
            [("east", 0, LOST), ("east", 41, 120)],
            "did not recover while east was down",
        ),
        (
            watch((9.0, "east"), (11.0, "east"), (42.0, "west")),
            20.0,
            turns_,
            "did not report another active member",
        ),
        (watch((11.0, "east"), (13.0, "")), 20.0, turns_, "while east was down: no answer"),
        (
            watch((11.0, "east"), (15.0, "east"), (16.0, "west")),
            20.0,
            turns_,
            "still reported east",
        ),
    ):
        measured, unseen = message(*turns, watch=watched, read=read)
        assert (measured, reason in unseen) == ([], True), (reason, unseen)


def test_only_a_refusal_keeps_users_from_a_sick_cluster() -> None:
    """That no user moved counts when the mechanism said no, and when the same order moves users to a healthy one."""
    stays, well = (
        trial(("east", 0, 120), refused="west is sick"),
        trial(("east", 0, LOST), ("west", LOST, 120)),
    )

    def message(seen: Trial, control: Trial) -> tuple[Verdict, str]:
        judge = Judge()
        switchover.unhealthy_target_refused(judge, seen, control, Objectives(pause=5.0))
        return judge.conclude()

    assert message(stays, well)[0] is Verdict.PASSED
    verdict_, reason = message(trial(("east", 0, 120), failed="no answer"), well)
    assert verdict_ is Verdict.INCONCLUSIVE
    assert "cannot tell whether the command was refused: no answer" in reason
    verdict_, reason = message(stays, trial(("east", 0, 120), refused="401"))
    assert verdict_ is Verdict.INCONCLUSIVE
    assert "could not confirm that the same command moves users" in reason
    assert (
        message(trial(("east", 0, LOST), ("west", LOST, 120), failed="no answer"), well)[0]
        is Verdict.FAILED
    )


def test_moved_users_are_counted_after_the_pause() -> None:
    """Until then any user may wait for the switch, and after the failback no user has to be elsewhere. A share of the
    reads is the first member's by the plan."""
    back = Failback(Fault("failback", 60.0, 61.0))

    def judged(*turns_: tuple[str, float, float], reads: str = "west", **more: Any) -> Judge:
        seen = trial(("east", 0, LOST), *turns_, **more)
        seen.reads.samples = [s._replace(instance=reads) for s in seen.reads.samples]
        return judge_of(switchover.moved, seen, pause="20s")

    good = ("west", 12, 60), ("east", 60, 120)
    assert judged(*good, returned=back).conclude()[0] is Verdict.PASSED
    unmoved = judged(*good, returned=back, reads="east")
    assert detection.failures(unmoved) == [("users", "readers-not-switched")]
    assert "299" in unmoved.conclude()[1]
    assert judged(*good, returned=back, reads="east", shared=True).conclude()[0] is Verdict.PASSED
    soon = Failback(Fault("failback", 15.0, 16.0))
    verdict_, reason = judged(("west", 12, 15), ("east", 15, 120), returned=soon).conclude()
    assert verdict_ is Verdict.INCONCLUSIVE
    assert "between the pause of 20 s and the failback" in reason
