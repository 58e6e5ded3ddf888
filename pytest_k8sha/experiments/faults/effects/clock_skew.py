"""Measures the clock of a pod's processes from the ``Date`` header of their HTTP responses.

A newly started process, such as ``date``, has the correct time, because clock skew only affects the processes that
exist at injection. If a server sends no ``Date``, the API server adds its own. The effect is then never observed, and
the experiment is inconclusive.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from email.utils import parsedate_to_datetime
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, RequestError
from pytest_k8sha.experiments.faults.effects.before_after import UNREACHED, is_servers_own, proxied
from pytest_k8sha.experiments.faults.effects.meters import (
    TargetsMeter,
    effect_absent,
    effect_present,
    effect_unknown,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.faults.engine import Observation

MIN_OFFSET = 3.0
"""The smallest detectable offset, in seconds. The header has a resolution of one second, and a response takes time."""


class Clocks(TargetsMeter):
    """Checks that each server's clock has shifted by ``offset`` seconds relative to this machine, within 50 %.
    ``servers`` maps a pod, ``NAMESPACE/NAME``, to the ports to query."""

    def __init__(
        self, cluster: ConnectedCluster, servers: Mapping[str, list[int]], offset: float
    ) -> None:
        self._cluster = cluster
        self._offset = offset
        self._endpoints = [(pod, port) for pod, ports in servers.items() for port in ports]
        self._baseline: dict[tuple[str, int], float] = {}

    def before(self) -> None:
        self._baseline = {endpoint: self._difference(*endpoint) for endpoint in self._endpoints}

    def looks(self) -> Iterator[tuple[str, Observation]]:
        for (pod, port), baseline in self._baseline.items():
            try:
                shift = self._difference(pod, port) - baseline
            except Inconclusive as error:
                yield pod, effect_unknown(str(error))
                continue

            description = f"the clock of {pod} moved by {shift:.0f} s"
            if abs(shift - self._offset) <= abs(self._offset) / 2:
                yield pod, effect_present(description)
            else:
                yield pod, effect_absent(f"{description}, not {self._offset:.0f} s")

    def _difference(self, pod: str, port: int) -> float:
        """Returns the seconds by which the pod's clock is ahead of this machine's. The result is too low by at most one
        second plus the response time. Raises `Inconclusive` if that is too imprecise."""
        deadline = clock.Deadline(abs(self._offset) / 2 - 1)
        try:
            response = self._cluster.client.answer(proxied(pod, port), timeout=10.0)
        except RequestError as error:
            raise Inconclusive(f"the clock of {pod} cannot be read: {error}") from error

        now = clock.epoch()
        if deadline.passed:
            raise Inconclusive(
                f"the clock of {pod} cannot be read: its response took {deadline.spent:.1f} s"
            )

        if response.status >= 400:
            message = str(response.body.get("message", ""))
            reason = str(response.body.get("reason", ""))
            # The API server responded, not the pod.
            if UNREACHED in message or is_servers_own(reason, message):
                raise Inconclusive(f"the clock of {pod} cannot be read: {reason}: {message[:120]}")

        return server_date(response.headers, pod) - now


def server_date(headers: Mapping[str, str], pod: str) -> float:
    """Returns the ``Date`` header in seconds since the epoch. Raises `Inconclusive` if it is missing or invalid."""
    text = headers.get("date", "")
    try:
        return parsedate_to_datetime(text).timestamp()
    except ValueError as error:
        problem = f"the clock of {pod} cannot be read: its response has the Date header {text!r}"
        remedy = "define how to verify the fault with the annotation k8sha.dev/measure"
        raise Inconclusive(problem, remedy=remedy) from error
