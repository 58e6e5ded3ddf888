"""The rules of the reference mechanism: which member may write, which takes over, and when none does."""

from __future__ import annotations

from pathlib import Path

import pytest

from pytest_k8sha.disaster_recovery.failover.plan import Gate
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
    """East serves, and west has everything."""
    arbiter = Arbiter(["east", "west"], RULES.model_copy(update=rules), Memory(), now)
    for name in ("east", "west"):
        arbiter.record_health(name, "", now)
    assert arbiter.due(now)[0] == "east"
    arbiter.open("east", now, ordered=False)
    assert arbiter.grant("east", 1, ["west"], now, arbiter.word)
    return arbiter


def lose(arbiter: Arbiter, name: str, now: float) -> None:
    for _ in range(RULES.failures):
        arbiter.record_health(name, "silent", now)


def test_it_takes_several_failures() -> None:
    """One failed check moves no user; the third does, and one good one in between begins the count anew."""
    arbiter = serving()
    for problem in ("silent", "silent", "", "silent", "silent"):
        arbiter.record_health("east", problem, 1)
        assert arbiter.due(1) == ("", "")
    arbiter.record_health("east", "silent", 1)
    assert arbiter.due(1) == ("west", "east is down: silent")


def test_no_member_writes_before_the_last_lease_is_over() -> None:
    """It lasts from the last time that it was given, and is given to no member while the members change."""
    arbiter = serving()
    assert arbiter.grant("east", 1, ["west"], 5)
    assert not arbiter.grant("west", 1, [], 5)
    assert arbiter.free_at > 15
    arbiter.close()
    assert not arbiter.grant("east", 1, ["west"], 6)
    arbiter.open("west", 16, ordered=False)
    assert not arbiter.grant("east", 1, [], 17)
    assert arbiter.grant("west", 1, ["east"], 17, arbiter.word)
    assert arbiter.memory.level == []  # what it said was of a term that is over


def test_a_member_that_lacks_writes_does_not_take_over() -> None:
    """Unless an operator orders it by force."""
    arbiter = serving()
    arbiter.grant("east", 1, [], 1)
    lose(arbiter, "east", 2)
    to, why = arbiter.due(2)
    assert to == ""
    assert "west may lack writes that east acknowledged" in why
    assert arbiter.objection("west", force=True) == ""
    arbiter.record_health("west", "sick", 3)
    assert "unhealthy: sick" in arbiter.objection("west", force=True)


def test_the_arbiter_says_why_no_member_is_fit() -> None:
    """A member that was drained stays so until an operator switches to it, and the status says so."""
    arbiter = serving()
    assert arbiter.unfit() == ""
    arbiter.drain("west")
    assert (
        arbiter.unfit()
        == "no member can take over: west is drained until an operator switches to it"
    )
    arbiter.open("west", 1, ordered=True)
    arbiter.grant("west", 2, ["east"], 1, arbiter.word)
    assert arbiter.unfit() == ""
    arbiter.record_health("east", "silent", 2)
    assert "east is unhealthy: silent" in arbiter.unfit()


def test_no_ping_pong() -> None:
    """After a failover none follows for the cooldown, after two none before an order."""
    arbiter, now = serving(), 10.0
    for lost, heir in (("east", "west"), ("west", "east")):
        lose(arbiter, lost, now)
        assert arbiter.due(now)[0] == heir
        arbiter.open(heir, now, ordered=False)
        arbiter.record_health(lost, "", now)
        arbiter.grant(heir, arbiter.memory.term, [lost], now, arbiter.word)
        assert not arbiter.calm(now)
        lose(arbiter, heir, now + 99)
        assert arbiter.due(now + 99)[0] == ""
        assert "the cooldown applies" in arbiter.due(now + 99)[1] or arbiter.memory.failovers == 2
        now += 101
    lose(arbiter, "east", now)
    assert arbiter.due(now) == (
        "",
        "east is down: silent; after 2 failovers an operator must intervene",
    )
    arbiter.open("west", now, ordered=True)
    assert arbiter.calm(now)


def test_a_failback_waits() -> None:
    """The first member must have been well for a while; a failed check begins the time anew."""
    arbiter = serving()
    assert arbiter.too_soon("east", 49) == "east has been healthy for 49 s, but 50 s are required"
    assert arbiter.too_soon("east", 50) == ""
    arbiter.record_health("east", "silent", 50)
    arbiter.record_health("east", "", 51)
    assert arbiter.too_soon("east", 100)


def test_a_member_that_does_not_renew_its_right_is_lost() -> None:
    """Its health check is green, and it writes nothing: the way from it to the arbiter may be cut."""
    arbiter = serving()
    for _ in range(3):
        arbiter.record_health("east", "", 20)
    assert arbiter.due(20) == ("west", "east is down: it no longer renews its write lease")


def test_at_the_start_the_first_member_is_waited_for() -> None:
    """It may need a moment longer than the second one."""
    arbiter = Arbiter(["east", "west"], RULES, Memory(), 0)
    arbiter.record_health("east", "silent", 0)
    arbiter.record_health("west", "", 0)
    assert arbiter.due(0)[0] == ""
    lose(arbiter, "east", 1)
    assert arbiter.due(1)[0] == "west"


def test_a_restart_forgets_nothing(tmp_path: Path) -> None:
    """The members that serve, lack writes or are drained, and that one may still have the right to write."""
    before = serving()
    before.drain("west")
    before.memory.save(tmp_path / "gate.json")
    memory = Memory.load(tmp_path / "gate.json", ["east", "west"])
    assert memory == before.memory
    after = Arbiter(["east", "west"], RULES, memory, 1000)
    assert after.free_at >= 1010
    after.record_health("west", "", 1000)
    assert "west is drained" in after.unfit()
    assert after.grant("east", 1, ["west"], 1001)
    assert Memory.load(tmp_path / "none", ["east", "west"]) == Memory()


def test_reads_go_by_weight_to_members_with_every_write() -> None:
    """Without weights, and when no member with one is fit, they follow the writes."""
    arbiter = serving()
    assert arbiter.shares({"east": None, "west": None}) == {"east": 100, "west": 0}
    assert arbiter.shares({"east": 70, "west": 30}) == {"east": 70, "west": 30}
    arbiter.grant("east", 1, [], 1)
    assert arbiter.shares({"east": 70, "west": 30}) == {"east": 70, "west": 0}
    assert arbiter.shares({"east": 0, "west": 100}) == {"east": 100, "west": 0}


def test_a_drained_member_gets_no_reads() -> None:
    """It has everything, and a weight; an operator wants to switch it off."""
    arbiter = serving()
    arbiter.drain("west")
    assert arbiter.shares({"east": 70, "west": 30}) == {"east": 70, "west": 0}


def test_what_cannot_be_written_down_does_not_happen() -> None:
    """A restart would not know of it, and let two members write, or one that lacks something."""
    full = False

    def keep(memory: Memory) -> None:
        if full:
            raise OSError(28, f"no space for {memory}")

    arbiter = Arbiter(["east", "west"], RULES, Memory("east", 1, ["west"]), 0, keep)
    full = True
    before, word = arbiter.memory, arbiter.word
    for change in (
        lambda: arbiter.open("west", 1, ordered=True),
        lambda: arbiter.grant("east", 1, [], 1, word),
        lambda: arbiter.drain("west"),
    ):
        with pytest.raises(OSError, match="no space"):
            change()
    assert (arbiter.memory, arbiter.word) == (before, word)
    assert arbiter.grant("east", 1, ["west"], 1, word)  # nothing new in that
