"""Waits until the network enforces the policies, and measures how long that takes.

`settle` probes all connections in rounds until they are stable. `stopwatch` probes one connection many times a
second, to time a single change.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from pytest_k8sha.checks.tenancy.network_isolation.connectivity_table import Table
from pytest_k8sha.clusters.kube.streaming.forward import LANES
from pytest_k8sha.core import clock
from pytest_k8sha.core.wait import report_wait
from pytest_k8sha.experiments.connections.probing.agnhost import Agent, Lane, dialled
from pytest_k8sha.experiments.connections.probing.dial import (
    PROBE_TIMEOUT,
    ConnectivityProber,
    new_nonce,
    question,
)
from pytest_k8sha.models.network.connectivity_matrix import (
    Ask,
    Cell,
    ConnectionOutcome,
    Expected,
    ProbeResult,
    Promise,
)
from pytest_k8sha.models.network.endpoints import TCP

AGREEING = 2
"""The number of consecutive identical probe rounds that count as stable."""

CONVERGENCE = 20.0
"""Seconds for the network to enforce the policies."""

LONGEST = 4 * PROBE_TIMEOUT
"""The maximum seconds to wait for a response. The agent itself times out after five."""

RETRANSMISSION = 0.9
"""Seconds after which a TCP response may belong to a packet that was sent again; see `retransmitted`."""

TICK = 0.05
"""Seconds between two probes of `stopwatch`."""


@dataclass
class Settled:
    """The last probe round. ``stable``: it was observed `AGREEING` times in a row. ``lo`` and ``hi`` bound the seconds
    from ``since`` until every connection behaved as expected; ``hi`` is None if that never happened."""

    table: Table
    stable: bool
    rounds: int
    lo: float
    hi: float | None
    spent: float
    per_table: list[float] = field(default_factory=list)
    """The duration of each probe round in seconds."""


def settle(
    prober: ConnectivityProber,
    promises: Mapping[Cell, Promise],
    *,
    lifted: Mapping[Cell, ProbeResult] | None = None,
    since: float | None = None,
    timeout: float = CONVERGENCE,
    agreeing: int = AGREEING,
    probe_timeout: float = PROBE_TIMEOUT,
    counts: Callable[[Cell], bool] = lambda _: True,
) -> Settled:
    """Probes all connections until ``agreeing`` consecutive rounds are identical and as expected, or for ``timeout``
    seconds.

    ``since`` is when the policies were written, on the monotonic clock. Only connections that ``counts`` accepts are
    awaited. Without ``lifted``, these rounds are the positive control, in which every open connection must work. That
    includes waiting for servers to listen, Services to be programmed and names to resolve. A network that converges
    later is slow; one that never does has permanent differences.
    """
    began = clock.now() if since is None else since
    deadline = clock.Deadline(timeout)
    is_control = lifted is None
    state = "are open without policies" if is_control else "follow the policies"

    durations: list[float] = []
    last: dict[Cell, ConnectionOutcome] = {}
    equal_rounds = 0
    lo = 0.0
    hi: float | None = None
    while True:
        report_wait(f"{len(promises)} connections {state}, {agreeing} times in a row", deadline)
        start = clock.now()
        table = Table(promises, prober.look(list(promises), timeout=probe_timeout), lifted or {})
        durations.append(clock.now() - start)

        outcomes = _outcomes(table)
        equal_rounds = equal_rounds + 1 if outcomes == last else 1
        last = outcomes

        as_expected = _is_as_expected(table, counts, is_control=is_control)
        if not as_expected:
            lo = start - began
            hi = None
            # Responses are slow on a busy machine, so increase the timeout, up to the agent's own.
            probe_timeout = max(probe_timeout, min(1.5 * probe_timeout, LONGEST))
        elif hi is None:
            hi = clock.now() - began

        stable = equal_rounds >= agreeing
        if stable:
            is_done = as_expected or deadline.passed
        else:
            # Rounds are slow on a busy machine: after one that is as expected, allow time for another to confirm it.
            longest = 3 * timeout if as_expected else 2 * timeout
            is_done = deadline.passed and deadline.spent > longest

        if is_done:
            rounds = len(durations)
            return Settled(table, stable, rounds, max(lo, 0.0), hi, deadline.spent, durations)


def _outcomes(table: Table) -> dict[Cell, ConnectionOutcome]:
    """Returns the outcomes by which two rounds are compared.

    OPEN and REACHED count as the same: a change between them is not a change in enforcement.
    """
    outcomes = {}
    for cell, result in table.seen.items():
        outcomes[cell] = ConnectionOutcome.OPEN if result.outcome.through else result.outcome
    return outcomes


def _is_as_expected(table: Table, counts: Callable[[Cell], bool], *, is_control: bool) -> bool:
    if any(result.outcome is ConnectionOutcome.UNSEEN for result in table.seen.values()):
        return False

    late = table.differences
    if is_control:
        late += table.closed
    return not any(counts(cell) for cell in late)


def probe_timeout_after(observations: Mapping[Cell, ProbeResult]) -> float:
    """Returns the response timeout in seconds: three times the slowest immediate response among ``observations``,
    between `PROBE_TIMEOUT` and `LONGEST`."""
    latencies = (
        result.latency or 0.0 for cell, result in observations.items() if cell.ask is not Ask.SLOW
    )
    return min(max(PROBE_TIMEOUT, 3 * max(latencies, default=0.0)), LONGEST)


@dataclass(frozen=True)
class Enforced:
    """Seconds from when a change was accepted until the network applied it: more than ``lo``, at most ``hi``. If it was
    never applied, ``hi`` is None and ``lo`` is the time observed."""

    lo: float
    hi: float | None
    probes: int

    def __str__(self) -> str:
        if self.hi is not None:
            return f"{self.lo:.2f} to {self.hi:.2f} s"
        return f"not within {self.lo:.1f} s"


def stopwatch(
    agent: Agent,
    cell: Cell,
    change: Callable[[], object],
    *,
    towards: Expected,
    probe_timeout: float = PROBE_TIMEOUT,
    longest: float = 10.0,
) -> Enforced:
    """Applies a change and sends a probe every `TICK` seconds, without waiting for responses, until it takes effect.

    The change must open or close ``cell``. A probe counts at the time it was *sent*. Over UDP that is one packet; a TCP
    response that took as long as a retransmission says nothing about that time. Raises what ``change`` raises, and
    `RequestError` without a connection.
    """
    lanes: list[Lane] = []
    enforced = Enforced(0.0, None, 0)
    change()
    began = clock.now()
    while clock.now() - began < longest:
        with agent.line(LANES) as line:
            while line.room:
                due = began + len(lanes) * TICK
                line.listen_until(due)
                lanes.append(line.send(question(cell, new_nonce())))
                if _has_changed(lanes, towards, probe_timeout, clock.now()):
                    break
            line.listen(probe_timeout)

        enforced = verdict(lanes, towards, began, resent=cell.protocol == TCP)
        if enforced.hi is not None:
            return enforced
    return enforced


def _has_changed(
    lanes: Sequence[Lane], towards: Expected, probe_timeout: float, now: float
) -> bool:
    """Returns whether the result is certain: half a second of responses, or of probes that have timed out."""
    if towards is Expected.OPEN:
        # The last three probes may still be on their way.
        return len(lanes) > 3 and all(answered(lane) for lane in lanes[-10:-3])
    timed_out = [lane for lane in lanes if now - lane.sent > probe_timeout]
    return len(timed_out) > 10 and not any(answered(lane) for lane in timed_out[-10:])


def answered(lane: Lane) -> bool:
    """Whether the target of a probe responded."""
    if lane.answered is None or lane.status != 200:
        return False
    try:
        responses, _ = dialled(lane.body)
    except ValueError:
        return False
    return bool(responses)


def retransmitted(lane: Lane) -> bool:
    """Whether the answer may be to a packet that was sent again (RFC 6298: after a second at the earliest)."""
    return answered(lane) and (lane.latency or 0.0) > RETRANSMISSION


def verdict(
    lanes: Sequence[Lane], towards: Expected, began: float, *, resent: bool = False
) -> Enforced:
    """Returns the bounds that the probes imply. Ignores probes lost on the control connection and, if packets are
    ``resent``, responses that may belong to a retransmission."""
    times = []
    unchanged = []
    changed = []
    for lane in lanes:
        if lane.problem or (resent and retransmitted(lane)):
            continue

        at = lane.sent - began
        times.append(at)
        if answered(lane) == (towards is Expected.OPEN):
            changed.append(at)
        else:
            unchanged.append(at)

    # The change has taken effect only after the last probe that contradicts it.
    lo = 0.0
    if unchanged:
        lo = max(0.0, unchanged[-1])
        changed = [at for at in changed if at > lo]

    if changed:
        return Enforced(lo, max(changed[0], lo), len(times))

    observed = times[-1] if times else 0.0
    return Enforced(observed, None, len(times))
