"""The failover plan: every mistake is told with its line before anything is touched."""

from __future__ import annotations

from pathlib import Path

import pytest

from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.spec import from_file
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.experiments.failover import plan

GOOD = """\
service: {url: http://shop.example/books}
members:
  east: {priority: 1}
  west: {priority: 2}
mechanism:
  orders: {status: http://lb/status, switch: [sh, -c, "exit 0"], drain: http://lb/drain, failback: http://lb/back}
"""


def problems(folder: Path, text: str, clusters: list[str] | None = None) -> str:
    path = folder / "failover.yaml"
    path.write_text(text)
    with pytest.raises(FileProblems) as caught:
        plan.load(path, clusters)
    return str(caught.value)


def test_a_plan_needs_little(tmp_path: Path) -> None:
    """Three keys; times and shares carry their units."""
    path = tmp_path / "failover.yaml"
    path.write_text(GOOD + "objectives: {rto: 2m, errors: 1%}\n")
    found = plan.load(path, ["east", "west"])
    assert found.names == ["east", "west"]
    assert (found.objectives.rto, found.objectives.errors) == (120, 1)


def test_a_time_without_end_promises_nothing(tmp_path: Path) -> None:
    """Users who are never served again would be served in time."""
    assert ":7: objectives.rto: " in problems(tmp_path, GOOD + "objectives: {rto: .inf}\n")


def test_every_mistake_is_reported_with_its_line(tmp_path: Path) -> None:
    """Weights that do not add up, an unknown key, an address that is none, two mechanisms: all at once."""
    text = (
        GOOD.replace("{priority: 1}", "{priority: 1, weight: 70}")
        .replace("{priority: 2}", "{priority: 2, weight: 20}")
        .replace("http://shop.example", "ftp://shop.example")
        + "  dns: {server: ns:53, zone: example, name: shop, addresses: {east: 192.0.2.1, west: somewhere}}\n"
        + "objectives: {rtoo: 5m, errors: 5}\n"
    )
    caught = problems(tmp_path, text)
    assert ":2: members: " in caught
    assert "the weights must add up to 100 (given: 90)" in caught
    assert ":1: service.url: " in caught
    assert "'somewhere' is not an IP address" in caught
    assert ":8: objectives.rtoo: " in caught
    assert "write it as 34%" in caught


def test_members_must_fit(tmp_path: Path) -> None:
    """A failover of one, two of one priority, and weights for some alone."""
    assert "two members or more, not 1" in problems(
        tmp_path, GOOD.replace("  west: {priority: 2}\n", "")
    )
    assert "two members have the same priority" in problems(
        tmp_path, GOOD.replace("priority: 2", "priority: 1")
    )
    assert "add up to 100" in problems(
        tmp_path, GOOD.replace("priority: 2", "priority: 2, weight: 100")
    )


def test_what_the_schema_cannot_say(tmp_path: Path) -> None:
    """Clusters that the fleet does not have, programs that are not there, placeholders that mean nothing."""
    text = GOOD.replace('"exit 0"', '"echo ${who}"').replace(
        "http://lb/drain", "[no-such-program, now]"
    )
    caught = problems(tmp_path, text, ["east", "north"])
    assert ":4: members.west: the fleet has no such cluster; it has east, north" in caught
    assert ":6: mechanism.orders.drain: there is no program no-such-program" in caught
    assert "mechanism.orders.switch: ${who} is neither `to` nor `member`" in caught


def test_the_gate_wants_to_know_more(tmp_path: Path) -> None:
    """Where each member is reached, and how it is."""
    gate = "  gate: {listen: '127.0.0.1:80', control: '127.0.0.1:81', token: nowhere}\n"
    caught = problems(tmp_path, "".join(GOOD.splitlines(keepends=True)[:5]) + gate)
    assert "members.east: the gate needs its `address`" in caught
    assert "members.west: the gate needs its `health`" in caught
    assert "mechanism.gate.token" in caught
    both = problems(tmp_path, GOOD + gate)
    assert "exactly one of orders, object, dns, gate is expected, not 2" in both


def test_a_file_for_a_token_holds_one(tmp_path: Path) -> None:
    """Whatever else it holds could not be sent, or would be no secret. What that is stays untold."""
    gate = "  gate: {listen: '127.0.0.1:80', control: '127.0.0.1:81', token: word}\n"
    members = [
        f"  {n}: {{priority: {p}, address: '{n}:1', health: 'http://{n}/'}}\n"
        for n, p in (("a", 1), ("b", 2))
    ]
    text = "".join(
        ["service: {url: http://shop.example/books}\nmembers:\n", *members, "mechanism:\n", gate]
    )
    for content, said in (
        (b"", "exactly one word"),
        (b"two words\n", "exactly one word"),
        (b"\xff\xfe", "as text"),
        (None, "does not exist"),
    ):
        (tmp_path / "word").unlink(missing_ok=True)
        if content is not None:
            (tmp_path / "word").write_bytes(content)
        caught = problems(tmp_path, text)
        assert ":6: mechanism.gate.token: " in caught
        assert said in caught
        assert "two" not in caught


def test_the_gate_has_long_timeouts_by_default() -> None:
    """A check every 30 s that may take 10, three failures; 300 s and three failovers until an operator has to look;
    home after an hour."""
    gate = plan.Gate(listen="127.0.0.1:80", control="127.0.0.1:81")
    assert (gate.every, gate.timeout, gate.failures) == (30, 10, 3)
    assert (gate.cooldown, gate.failovers, gate.failback_after) == (300, 3, 3600)


def test_a_fleet_file_names_it(tmp_path: Path) -> None:
    """Counted from the folder of the fleet file; one that is not there is told with its line."""
    fleet = tmp_path / "fleet.yaml"
    fleet.write_text("clusters: {east: {}, west: {}}\nfailover: failover.yaml\n")
    with pytest.raises(FileProblems, match=r":2: failover: .* does not exist"):
        from_file(fleet, Registry())
    (tmp_path / "failover.yaml").write_text(GOOD)
    assert from_file(fleet, Registry()).failover == tmp_path / "failover.yaml"
