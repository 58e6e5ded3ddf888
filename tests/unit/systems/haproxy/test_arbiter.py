"""The arbiter decides which member may write, and when another one takes over."""

from __future__ import annotations

import errno
from copy import deepcopy
from unittest.mock import Mock

import pytest

from pytest_k8sha.experiments.failover.plan import Gate
from pytest_k8sha.systems.haproxy.arbiter import Arbiter, Memory

RULES = Gate(
    listen="127.0.0.1:1",
    control="127.0.0.1:2",
    failures=3,
    cooldown=100,
    failovers=2,
    failback_after=50,
    lease=10,
)


def serving(now: float = 0.0, **rules: float) -> Arbiter:
    """Returns an arbiter whose active member is east. West has replicated every write."""
    arbiter = Arbiter(["east", "west"], RULES.model_copy(update=rules), Memory(), now)
    for name in ("east", "west"):
        arbiter.record_health(name, "", now)
    assert arbiter.due(now)[0] == "east"
    arbiter.open("east", now, ordered=False)
    assert arbiter.grant("east", 1, ["west"], now, arbiter.word)
    return arbiter


def fail_health_checks(arbiter: Arbiter, name: str, now: float) -> None:
    for _ in range(RULES.failures):
        arbiter.record_health(name, "silent", now)


def fail_over(arbiter, source, target, now):
    """Fails the source, promotes the target, and lets the source recover and catch up."""
    fail_health_checks(arbiter, source, now)
    assert arbiter.due(now)[0] == target

    arbiter.open(target, now, ordered=False)
    arbiter.record_health(source, "", now)
    arbiter.grant(target, arbiter.memory.term, [source], now, arbiter.word)


@pytest.fixture
def arbiter():
    return serving()


@pytest.fixture
def west_lagging(arbiter):
    """East reports that no other member has all of its writes."""
    arbiter.grant("east", 1, [], 1)


def test_only_the_third_consecutive_failure_starts_a_failover(arbiter):
    decisions = []

    for problem in ("silent", "silent", "", "silent", "silent", "silent"):
        arbiter.record_health("east", problem, 1)
        decisions.append(arbiter.due(1))

    assert decisions[:-1] == [("", "")] * 5
    assert decisions[-1] == ("west", "east is down: silent")


def test_only_the_active_member_gets_the_lease(arbiter):
    assert arbiter.grant("east", 1, ["west"], 5)
    assert not arbiter.grant("west", 1, [], 5)


def test_a_lease_lasts_from_its_last_renewal(arbiter):
    arbiter.grant("east", 1, ["west"], 5)

    assert arbiter.free_at > 5 + RULES.lease


def test_the_lease_is_not_renewed_during_a_failover(arbiter):
    arbiter.close()

    assert not arbiter.grant("east", 1, ["west"], 6)


def test_the_lease_moves_to_the_promoted_member(arbiter):
    arbiter.close()
    arbiter.open("west", 16, ordered=False)

    assert not arbiter.grant("east", 1, [], 17)
    assert arbiter.grant("west", 1, ["east"], 17, arbiter.word)


def test_a_replication_report_of_an_earlier_term_is_ignored(arbiter):
    earlier_term = arbiter.memory.term
    arbiter.close()
    arbiter.open("west", 16, ordered=False)

    arbiter.grant("west", earlier_term, ["east"], 17, arbiter.word)

    assert arbiter.memory.level == []


def test_a_lagging_member_does_not_take_over(arbiter, west_lagging):
    fail_health_checks(arbiter, "east", 2)

    target, reason = arbiter.due(2)

    assert target == ""
    assert "west may lack writes that east acknowledged" in reason


def test_an_operator_can_force_a_switch_to_a_lagging_member(arbiter, west_lagging):
    fail_health_checks(arbiter, "east", 2)

    assert arbiter.objection("west", force=True) == ""


def test_an_operator_cannot_force_a_switch_to_an_unhealthy_member(arbiter, west_lagging):
    fail_health_checks(arbiter, "east", 2)
    arbiter.record_health("west", "sick", 3)

    assert "unhealthy: sick" in arbiter.objection("west", force=True)


def test_a_healthy_standby_can_take_over(arbiter):
    assert arbiter.unfit() == ""


def test_a_drained_standby_cannot_take_over(arbiter):
    arbiter.drain("west")

    assert (
        arbiter.unfit()
        == "no member can take over: west is drained until an operator switches to it"
    )


def switch_to_west(arbiter):
    arbiter.open("west", 1, ordered=True)
    arbiter.grant("west", 2, ["east"], 1, arbiter.word)


def test_failover_is_possible_again_after_a_switch_to_the_drained_member(arbiter):
    arbiter.drain("west")

    switch_to_west(arbiter)

    assert arbiter.unfit() == ""


def test_an_unhealthy_standby_cannot_take_over(arbiter):
    switch_to_west(arbiter)

    arbiter.record_health("east", "silent", 2)

    assert "east is unhealthy: silent" in arbiter.unfit()


def test_a_failover_starts_the_cooldown(arbiter):
    fail_over(arbiter, "east", "west", now=10)

    assert not arbiter.calm(10)


def test_no_failover_starts_during_the_cooldown(arbiter):
    fail_over(arbiter, "east", "west", now=10)
    fail_health_checks(arbiter, "west", 109)

    target, reason = arbiter.due(109)

    assert target == ""
    assert "the cooldown applies" in reason


@pytest.fixture
def two_failovers(arbiter):
    fail_over(arbiter, "east", "west", now=10)
    fail_over(arbiter, "west", "east", now=111)


def test_two_failovers_reach_the_limit(arbiter, two_failovers):
    assert arbiter.memory.failovers == RULES.failovers
    assert not arbiter.calm(111)


@pytest.mark.parametrize("now", [210, 212], ids=["during-cooldown", "after-cooldown"])
def test_a_third_failover_needs_an_operator(arbiter, two_failovers, now):
    fail_health_checks(arbiter, "east", now)

    target, reason = arbiter.due(now)

    assert target == ""
    assert reason == "east is down: silent; after 2 failovers an operator must intervene"


def test_a_manual_switch_resets_the_failover_limit(arbiter, two_failovers):
    fail_health_checks(arbiter, "east", 212)

    arbiter.open("west", 212, ordered=True)

    assert arbiter.calm(212)


def test_a_failback_waits_until_the_member_has_been_healthy_long_enough(arbiter):
    assert arbiter.too_soon("east", 49) == "east has been healthy for 49 s, but 50 s are required"
    assert arbiter.too_soon("east", 50) == ""


def test_a_failed_health_check_restarts_the_failback_delay(arbiter):
    arbiter.record_health("east", "silent", 50)
    arbiter.record_health("east", "", 51)

    assert arbiter.too_soon("east", 100)


def test_a_healthy_member_that_stops_renewing_its_lease_is_down():
    """It cannot write, for example because it cannot reach the arbiter."""
    arbiter = serving()
    for _ in range(3):
        arbiter.record_health("east", "", 20)

    assert arbiter.due(20) == ("west", "east is down: it no longer renews its write lease")


@pytest.mark.parametrize(("failures", "target"), [(1, ""), (4, "west")], ids=["slow", "down"])
def test_at_startup_the_first_member_is_awaited_until_it_counts_as_down(failures, target):
    arbiter = Arbiter(["east", "west"], RULES, Memory(), 0)
    arbiter.record_health("west", "", 0)

    for _ in range(failures):
        arbiter.record_health("east", "silent", 1)

    assert arbiter.due(1)[0] == target


@pytest.fixture
def saved_state(arbiter, tmp_path):
    """The state with west drained, as read back from its file."""
    arbiter.drain("west")
    arbiter.memory.save(tmp_path / "gate.json")
    return Memory.load(tmp_path / "gate.json", ["east", "west"])


@pytest.fixture
def restarted(saved_state):
    return Arbiter(["east", "west"], RULES, saved_state, 1000)


def test_the_state_is_loaded_as_it_was_saved(arbiter, saved_state):
    assert saved_state == arbiter.memory


def test_a_restart_assumes_that_a_lease_was_just_granted(restarted):
    assert restarted.free_at >= 1000 + RULES.lease


def test_a_member_stays_drained_after_a_restart(restarted):
    restarted.record_health("west", "", 1000)

    assert "west is drained" in restarted.unfit()


def test_the_active_member_keeps_its_lease_after_a_restart(restarted):
    assert restarted.grant("east", 1, ["west"], 1001)


def test_a_missing_file_gives_the_initial_state(tmp_path):
    assert Memory.load(tmp_path / "none", ["east", "west"]) == Memory()


def test_without_weights_the_active_member_gets_all_reads(arbiter):
    assert arbiter.shares({"east": None, "west": None}) == {"east": 100, "west": 0}


def test_reads_are_shared_by_weight(arbiter):
    assert arbiter.shares({"east": 70, "west": 30}) == {"east": 70, "west": 30}


def test_a_lagging_member_gets_no_reads(arbiter, west_lagging):
    assert arbiter.shares({"east": 70, "west": 30}) == {"east": 70, "west": 0}


def test_the_active_member_gets_all_reads_if_every_weighted_member_lags(arbiter, west_lagging):
    assert arbiter.shares({"east": 0, "west": 100}) == {"east": 100, "west": 0}


def test_a_drained_member_gets_no_reads():
    arbiter = serving()
    arbiter.drain("west")

    assert arbiter.shares({"east": 70, "west": 30}) == {"east": 70, "west": 0}


def arbiter_with_full_disk():
    """Returns an arbiter whose disk filled up after it started."""
    save = Mock()
    arbiter = Arbiter(["east", "west"], RULES, Memory("east", 1, ["west"]), 0, save)
    save.side_effect = OSError(errno.ENOSPC, "no space")
    return arbiter


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda arbiter: arbiter.open("west", 1, ordered=True), id="switch"),
        pytest.param(lambda arbiter: arbiter.grant("east", 1, [], 1, arbiter.word), id="lag"),
        pytest.param(lambda arbiter: arbiter.drain("west"), id="drain"),
    ],
)
def test_a_change_that_cannot_be_saved_has_no_effect(change):
    """After a restart, the arbiter would let two members write, or promote a lagging one."""
    arbiter = arbiter_with_full_disk()
    state = deepcopy(arbiter.memory)
    token = arbiter.word

    with pytest.raises(OSError, match="no space"):
        change(arbiter)

    assert arbiter.memory == state
    assert arbiter.word == token
    assert arbiter.grant("east", 1, ["west"], 1, token)  # a plain renewal saves nothing
