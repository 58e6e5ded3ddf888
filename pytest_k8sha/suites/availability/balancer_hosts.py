"""Reads which load balancer hosts hold the API's virtual address, and stops the proxy on one of them."""

from __future__ import annotations

import re
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import groupby, pairwise
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import undo
from pytest_k8sha.clusters.undo_names import ACTION
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, WaitTimeout
from pytest_k8sha.core.wait import at_once, eventually
from pytest_k8sha.disaster_recovery.failover.mechanisms.commands import perform
from pytest_k8sha.disaster_recovery.multicluster.api_balancers import BalancerPlan, systems_by_name
from pytest_k8sha.faults.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster

TIMEOUT = 60.0
"""Seconds for a command, and for the proxy to stop or start."""
READ_TIMEOUT = 10.0
PAUSE = 0.2
"""Seconds between two readings."""
_RUNNING = "k8sha-proxy-runs"
_ADDRESS = re.compile(r"\binet6? ([0-9a-f.:]+)")


@dataclass(frozen=True)
class Reading:
    """The state of all hosts, each read at some time between ``began`` and ``ended``. ``errors`` has the hosts that
    could not be read."""

    began: float
    ended: float
    holders: tuple[str, ...]
    stopped: tuple[str, ...]
    errors: dict[str, str]


def longest_overlap(readings: Sequence[Reading]) -> tuple[float, tuple[str, ...]]:
    """Returns the longest time for which the same hosts held the address together, and those hosts. One reading proves
    no overlap, because the address may move between the answers of two hosts."""
    runs = [list(run) for holders, run in groupby(readings, lambda reading: reading.holders) if len(holders) > 1]
    return max(((run[-1].began - run[0].ended, run[0].holders) for run in runs if run[1:]), default=(0.0, ()))


def longest_gap(readings: Sequence[Reading]) -> float:
    """Returns the longest time that may have passed between two readings of a host."""
    complete = [reading for reading in readings if not reading.errors]
    edges = [*readings[:1], *complete, *readings[-1:]]
    return max((later.ended - earlier.began for earlier, later in pairwise(edges)), default=0.0)


class BalancerHosts:
    """Runs the commands of a plan on its hosts."""

    def __init__(self, plan: BalancerPlan) -> None:
        self.plan, self.system = plan, systems_by_name()[plan.system]

    def read(self) -> Reading:
        running = self.plan.running or self.system.running
        command = f"if ({running}) >/dev/null 2>&1; then echo {_RUNNING}; fi; ip -o address show"
        jobs = {
            name: partial(perform, [*argv, command], timeout=READ_TIMEOUT) for name, argv in self.plan.hosts.items()
        }
        began, answers = clock.now(), at_once(jobs, READ_TIMEOUT + 1)
        outputs = {name: text for name in jobs if isinstance(text := answers.get(name), str) and _ADDRESS.search(text)}
        errors = {
            name: str(answers.get(name) or "no answer") for name in jobs if not isinstance(answers.get(name), str)
        }
        errors |= {name: "its command printed no address" for name in jobs if name not in {*outputs, *errors}}
        holders = tuple(name for name, text in outputs.items() if self.plan.address in _ADDRESS.findall(text))
        stopped = tuple(name for name, text in outputs.items() if _RUNNING not in text.split())
        return Reading(began, clock.now(), holders, stopped, errors)

    @contextmanager
    def watching(self) -> Iterator[list[Reading]]:
        """Yields a list that gets a new reading every `PAUSE` seconds."""
        readings, done = [self.read()], threading.Event()

        def watch() -> None:
            while not done.wait(PAUSE):
                readings.append(self.read())

        thread = threading.Thread(target=watch, name="k8sha-holders", daemon=True)
        thread.start()
        try:
            yield readings
        finally:
            done.set()
            thread.join(2 * READ_TIMEOUT)

    @contextmanager
    def without_proxy(self, cluster: Cluster, host: str) -> Iterator[Fault]:
        """Stops the proxy of a host during the block. Raises `Inconclusive` if it does not stop, or does not stay
        stopped. If it does not start again, the fault stays in the journal for `k8sha recover`."""
        stop, start = (
            [*self.plan.hosts[host], command]
            for command in (self.plan.stop or self.system.stop, self.plan.start or self.system.start)
        )
        restore = {"of": ACTION, "action": start, "folder": str(Path.cwd())}
        entry = undo.begin(cluster, f"the API's proxy on {host}", way=restore, apart=True)
        try:
            fault = Fault(f"the proxy on {host} is stopped", clock.now())
            perform(stop, timeout=TIMEOUT)
            fault.end = self._await(host, is_stopped=True).ended
            yield fault
            if host not in self.read().stopped:
                problem = f"the proxy on {host} did not stay stopped"
                raise Inconclusive(problem, remedy="declare a `stop` command that prevents a restart")
        finally:
            perform(start, timeout=TIMEOUT)
            self._await(host, is_stopped=False)
            undo.end(cluster, entry)
        fault.undone = clock.now()

    def _await(self, host: str, *, is_stopped: bool) -> Reading:
        try:
            return eventually(
                self.read,
                what=f"the proxy on {host} {'has stopped' if is_stopped else 'runs'}",
                accept=lambda reading: host not in reading.errors and (host in reading.stopped) == is_stopped,
                timeout=TIMEOUT,
            )
        except WaitTimeout as error:
            action = "stop" if is_stopped else "start"
            problem = f"the proxy on {host} did not {action} within {TIMEOUT:g} s"
            raise Inconclusive(problem, remedy=f"check the commands `{action}` and `running` of the plan") from error
