"""Measures a partition, a delay or packet loss with TCP handshakes between the two sides, for any engine."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple, Protocol

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.faults.effects.meters import TargetsMeter, effect_unknown
from pytest_k8sha.experiments.faults.engine import Observation
from pytest_k8sha.experiments.faults.preflight import runs, workload_key

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Address
    from pytest_k8sha.experiments.faults.network.sides import Host, Sides

_FEW = 21
"""The handshakes that show whether a path works, and how long it takes."""
_MANY = 3000
"""The most handshakes for one measurement of loss."""
_EXPECTED_LOSSES = 80
"""Fewer than half of these occur by chance in less than one of 100,000 measurements."""
_TIMEOUT = 3.0
_RETRANSMISSION = 0.9
"""Linux sends a lost packet of a handshake again after a second, so an answer that is this late counts as lost."""


class Probe(Protocol):
    def round_trips(
        self, source: Host, addresses: Sequence[Address], count: int, timeout: float, /
    ) -> list[list[float]]:
        """Returns for each address the seconds of those of ``count`` handshakes that were answered. A probe that is
        used only for partitions may try once, and report any time."""

    def stop(self) -> None:
        """Ends what the probe has started in the cluster. The next measurement starts it again."""


def as_round_trips(addresses: Sequence[Address], reached: Collection[Address]) -> list[list[float]]:
    """Returns the result of a `Probe` that only knows which addresses answer."""
    return [[0.0] if address in reached else [] for address in addresses]


@dataclass(frozen=True)
class Effect:
    """What a fault does to a round trip: it adds ``delay`` seconds, or drops the share ``loss``, which is 1 for a
    partition."""

    delay: float = 0.0
    loss: float = 0.0

    @property
    def count(self) -> int:
        """The number of handshakes that show it."""
        if 0 < self.loss < 1:
            return min(_MANY, math.ceil(_EXPECTED_LOSSES / self.loss))
        return _FEW

    def judge(self, path: str, before: list[float], now: list[float]) -> Observation:
        if self.loss == 1:
            return Observation(not now, f"{path}: {'still answered' if now else 'no answer'}")

        # A host that is down must not count as a lossy one.
        if not now and (not self.loss or len(before) * (1 - self.loss) > 10):
            return effect_unknown(f"{path}: no answer at all")

        if self.loss:
            lost_before, lost = (1 - len(times) / self.count for times in (before, now))
            is_lossy = lost - lost_before >= (1 - lost_before) * self.loss / 2
            shares = (
                f"{lost:.1%} of {self.count} round trips lost, {lost_before:.1%} before the fault"
            )
            return Observation(is_lossy, f"{path}: {shares}")

        usual_before, usual = _lower_quartile(before), _lower_quartile(now)
        # A delay in only one of two directions stays below this.
        is_slow = usual - usual_before >= 0.75 * self.delay
        times = f"{1000 * usual:.1f} ms, {1000 * usual_before:.1f} ms before the fault"
        return Observation(is_slow, f"{path}: round trip {times}")


class _Path(NamedTuple):
    """From ``source`` to the measured address of ``destination`` with this ``number``."""

    source: Host
    destination: Host
    number: int

    @property
    def address(self) -> Address:
        return self.destination.measured[self.number]

    def __str__(self) -> str:
        return f"{self.source.name} to {self.destination.name} ({self.address})"


class NetworkMeter(TargetsMeter):
    """Compares the paths between the sides with their baseline. ``sides`` returns their current hosts.

    Every target needs a path that works without the fault. With ``partly`` one target is enough, since another fault
    may have cut off the others.
    """

    def __init__(
        self, sides: Callable[[], Sides], probe: Probe, effect: Effect, *, partly: bool = False
    ) -> None:
        self._sides = sides
        self._probe = probe
        self._effect = effect
        self._partly = partly
        self._baseline: dict[_Path, list[float]] = {}
        self._unmeasured: list[Host] = []

    def before(self) -> None:
        sides = self._original = self._sides()
        self._unmeasured = sides.targets
        errors: list[Inconclusive] = []
        # A NetworkPolicy may allow connections only towards a target, its image may have no tool to open one, and
        # another fault may drop a first attempt.
        for is_inward in (False, True, False):
            paths = list(_paths(self._unmeasured, sides.peers, inward=is_inward))
            for answers in parallel_map(self._try_paths, _by_source(paths), workers=8):
                if isinstance(answers, Inconclusive):
                    errors.append(answers)
                else:
                    self._baseline |= {path: times for path, times in answers.items() if times}

            sources = {path.source for path in self._baseline}
            destinations = {path.destination for path in self._baseline}
            covered = sources | destinations
            self._unmeasured = [target for target in sides.targets if target not in covered]

        # An enclosing fault explains a missing answer, but not a probe that cannot run.
        if self._unmeasured and errors:
            raise errors[0]
        if not self._baseline or (self._unmeasured and not self._partly):
            raise Inconclusive(
                f"{_names(self._unmeasured)} cannot reach the other side even without the fault, so its effect "
                "cannot be measured",
                value=_names(sides.peers),
            )

        if self._effect.count != _FEW:
            self._baseline = self._measure(list(_covering(self._baseline)), self._effect.count)

    def _try_paths(self, paths: list[_Path]) -> dict[_Path, list[float]] | Inconclusive:
        try:
            return self._measure(paths, _FEW)
        except Inconclusive as error:
            return error

    def looks(self) -> Iterator[tuple[str, Observation]]:
        sides = self._sides()
        baseline = {}
        for path, times in self._baseline.items():
            if current := self._current(path, sides):
                baseline[current] = times

        try:
            measured = self._measure(list(baseline), self._effect.count)
        except Inconclusive as error:
            yield "", effect_unknown(str(error))
            return

        for path, times in measured.items():
            target = path.source if path.source in sides.targets else path.destination
            yield (
                target.name.removeprefix("Pod "),
                self._effect.judge(str(path), baseline[path], times),
            )

    def look(self) -> Observation:
        observation = super().look()
        if not self._unmeasured:
            return observation

        note = f"not measured, because of another fault: {_names(self._unmeasured)}"
        return Observation(observation.holds, f"{observation.seen}; {note}")

    def stop(self) -> None:
        self._probe.stop()

    def _current(self, path: _Path, sides: Sides) -> _Path | None:
        """Returns the path between the hosts that have taken the places of its own; None while one is missing."""
        is_outward = path.source in self._original.targets
        sources, destinations = sides if is_outward else reversed(sides)
        for source in _successors(path.source, sources):
            for destination in _successors(path.destination, destinations):
                if source != destination:
                    return _Path(source, destination, path.number)
        return None

    def _measure(self, paths: Sequence[_Path], count: int) -> dict[_Path, list[float]]:
        timeout = _TIMEOUT + self._effect.delay

        def measure(group: list[_Path]) -> Mapping[_Path, list[float]]:
            addresses = [path.address for path in group]
            answers = self._probe.round_trips(group[0].source, addresses, count, timeout)
            return dict(zip(group, map(_first_attempts, answers), strict=True))

        results = parallel_map(measure, _by_source(paths), workers=8)
        return {path: times for result in results for path, times in result.items()}


def _paths(targets: Sequence[Host], peers: Sequence[Host], *, inward: bool) -> Iterator[_Path]:
    for target in targets:
        for peer in peers:
            source, destination = (peer, target) if inward else (target, peer)
            if source != destination and source.node and source.measured:
                numbers = range(len(destination.measured))
                yield from (_Path(source, destination, number) for number in numbers)


def _by_source(paths: Sequence[_Path]) -> list[list[_Path]]:
    return list(grouped((path.source, path) for path in paths).values())


def _covering(paths: Mapping[_Path, object]) -> Iterator[_Path]:
    """Yields a few of the paths, so that each host is on one."""
    covered: set[Host] = set()
    for path in paths:
        if not covered >= {path.source, path.destination}:
            covered |= {path.source, path.destination}
            yield path


def _successors(host: Host, side: Sequence[Host]) -> list[Host]:
    """Returns the running pods of a host's workload on its side, the one with its name first."""
    if not host.pod:
        return [host]

    running = [other for other in side if other.pod and runs(other.pod) and other.measured]
    siblings = [other for other in running if workload_key(other.pod) == workload_key(host.pod)]
    return sorted(siblings, key=lambda other: other.name != host.name)


def _lower_quartile(times: list[float]) -> float:
    """Returns a time that a busy machine hardly changes, since that only makes some round trips longer."""
    return sorted(times)[len(times) // 4]


def _first_attempts(times: list[float]) -> list[float]:
    limit = min(times, default=0.0) + _RETRANSMISSION
    return [seconds for seconds in times if seconds < limit]


def _names(hosts: Sequence[Host]) -> str:
    return ", ".join(host.name for host in hosts)
