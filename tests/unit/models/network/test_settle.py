"""Which looks at a network are believed: the positive control waits for every way that has to work."""

from __future__ import annotations

from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Self, cast

import pytest

from pytest_k8sha.checks.tenancy.network_isolation import new_pods
from pytest_k8sha.checks.tenancy.network_isolation.convergence import probe_timeout_after, settle
from pytest_k8sha.clusters.kube.streaming.forward import LANES
from pytest_k8sha.core import clock
from pytest_k8sha.experiments.connections.probing.agnhost import Lane
from pytest_k8sha.models.network.connectivity_matrix import (
    Ask,
    ConnectionOutcome,
    Expected,
    Listener,
    ProbeResult,
    Promise,
    cells,
)
from tests.unit.network_worlds import OTHER, WEB

if TYPE_CHECKING:
    from collections.abc import Sequence

    from pytest_k8sha.experiments.connections.probing.agnhost import Agent
    from pytest_k8sha.experiments.connections.probing.dial import ConnectivityProber
    from pytest_k8sha.models.network.connectivity_matrix import Cell

WAY = cells([OTHER], [Listener(WEB, (("TCP", 8080),))])[0]
DOOR = cells([OTHER], [Listener(WEB, (("TCP", 10250),), ask=Ask.HTTP)])[0]


class Script:
    """A prober that sees one outcome after the other, and the last one for ever. Each look takes ``seconds``."""

    def __init__(self, *outcomes: ConnectionOutcome, seconds: float = 0.0) -> None:
        self.outcomes, self.seconds = list(outcomes), seconds
        self.timeouts: list[float] = []

    def look(self, ways: Sequence[Cell], *, timeout: float) -> dict[Cell, ProbeResult]:
        self.timeouts.append(timeout)
        clock.pause(self.seconds)
        now = self.outcomes.pop(0) if len(self.outcomes) > 1 else self.outcomes[0]
        return dict.fromkeys(ways, ProbeResult(now))


def _prober(*outcomes: ConnectionOutcome) -> ConnectivityProber:
    return cast("ConnectivityProber", Script(*outcomes))


@pytest.mark.parametrize(
    "first",
    [
        ConnectionOutcome.REFUSED,
        ConnectionOutcome.NO_NAME,
        ConnectionOutcome.BLOCKED,
        ConnectionOutcome.UNSEEN,
    ],
)
def test_the_control_waits_for_a_way_that_does_not_work_yet(first: ConnectionOutcome) -> None:
    """A server that does not listen yet refuses; taken for a control, that would prove no block later."""
    found = settle(
        _prober(first, ConnectionOutcome.OPEN),
        {WAY: Promise(Expected.OPEN, ())},
        agreeing=1,
        timeout=60,
    )
    assert (found.rounds, found.table.seen[WAY].outcome) == (2, ConnectionOutcome.OPEN)


def test_the_control_does_not_wait_for_what_does_not_count() -> None:
    """Nothing need answer at a kubelet's port."""
    promises = {DOOR: Promise(Expected.OPEN, ())}
    found = settle(
        _prober(ConnectionOutcome.REFUSED),
        promises,
        agreeing=1,
        timeout=60,
        counts=lambda cell: cell is not DOOR,
    )
    assert found.rounds == 1


def test_the_control_ends_at_its_deadline() -> None:
    """A way that never works is told as it is, and nothing is made of it."""
    found = settle(
        _prober(ConnectionOutcome.REFUSED), {WAY: Promise(Expected.OPEN, ())}, agreeing=1, timeout=0
    )
    assert found.hi is None
    assert found.table.closed == [WAY]


def test_policies_in_force_may_close_a_name_server() -> None:
    """With a control at hand, a name that is not resolved is what the policies make of it, and is not waited for."""
    lifted = {WAY: ProbeResult(ConnectionOutcome.OPEN)}
    found = settle(
        _prober(ConnectionOutcome.NO_NAME),
        {WAY: Promise(Expected.OPEN, ())},
        lifted=lifted,
        timeout=60,
    )
    assert (found.rounds, found.stable) == (2, True)


def test_a_look_that_shows_all_kept_is_given_another_one(fake_clock: None) -> None:
    """A busy machine takes so long for each look that the time is over when the first good one comes."""
    prober = Script(ConnectionOutcome.OPEN, ConnectionOutcome.BLOCKED, seconds=25)
    lifted = {WAY: ProbeResult(ConnectionOutcome.OPEN)}
    found = settle(
        cast("ConnectivityProber", prober),
        {WAY: Promise(Expected.BLOCKED, ())},
        lifted=lifted,
        timeout=20,
    )
    assert (found.rounds, found.stable) == (3, True)
    assert not found.table.differences
    assert not found.table.unproved


def test_the_probe_timeout_grows_and_never_shrinks() -> None:
    """A pod that is known to answer late is waited for as long at the next look, and is no measure for the others."""
    prober = Script(ConnectionOutcome.BLOCKED, ConnectionOutcome.BLOCKED, ConnectionOutcome.OPEN)
    settle(
        cast("ConnectivityProber", prober),
        {WAY: Promise(Expected.OPEN, ())},
        agreeing=1,
        timeout=60,
        probe_timeout=4.5,
    )
    assert prober.timeouts == [4.5, 4.5, 4.5]
    slow = cells([OTHER], [Listener(WEB, (("TCP", 53),), ask=Ask.SLOW)])[0]
    assert (
        probe_timeout_after(
            {
                WAY: ProbeResult(ConnectionOutcome.OPEN, latency=0.5),
                slow: ProbeResult(ConnectionOutcome.OPEN, latency=3.0),
            }
        )
        == 1.5
    )


@dataclass
class Knocker:
    """An agent whose probes are counted. The server that it dials is there after the first so many."""

    before: int
    serves: Future[float] = field(default_factory=Future)
    sent: int = 0
    room: int = 0

    def line(self, lanes: int) -> Self:
        self.room = lanes
        return self

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None: ...

    def listen(self, seconds: float) -> None:
        clock.pause(seconds)

    def listen_until(self, moment: float) -> None:
        clock.pause(moment - clock.now())

    def send(self, path: str) -> Lane:
        lane = Lane(path, sent=clock.now())
        self.sent, self.room = self.sent + 1, self.room - 1
        if self.sent == self.before:
            self.serves.set_result(clock.now())
        return lane


@pytest.mark.parametrize("before", [1, 30, 3 * LANES])
def test_a_new_pod_is_dialled_until_its_server_was_there(before: int, fake_clock: None) -> None:
    """Silence of a pod whose program is still being started would prove nothing, by either protocol."""
    agent = Knocker(before)
    sent = new_pods._probe_until_ready(cast("Agent", agent), "10.244.1.9", agent.serves)
    heard = {
        name: sum(lane.sent > agent.serves.result() for _, lane in probes)
        for name, probes in sent.items()
    }
    assert sum(heard.values()) == new_pods.PROBES
    assert min(heard.values()) >= new_pods.PROBES // 2 - 1
    assert agent.sent == before + new_pods.PROBES
