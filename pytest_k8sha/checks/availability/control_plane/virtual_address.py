"""The virtual address of the API: it has one holder, and it moves when the proxy of that host dies."""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import groupby, pairwise
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.control_plane.loss_measurement import RATE, REQUEST_TIMEOUT
from pytest_k8sha.checks.availability.control_sets import RECOVERY
from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import ACTION
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, SystemAbsent, WaitTimeout
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.wait import at_once, eventually
from pytest_k8sha.experiments.failover.mechanisms.commands import perform
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.faults.trial import trial
from pytest_k8sha.experiments.federation.api_balancers import BalancerPlan, systems_by_name
from pytest_k8sha.experiments.probes import thresholds
from pytest_k8sha.experiments.probes.api import apiread
from pytest_k8sha.experiments.probes.cluster_health.control_plane import SERVER_NAME
from pytest_k8sha.experiments.probes.interval import Interval, worst
from pytest_k8sha.experiments.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.federation.plan import Plan
    from pytest_k8sha.experiments.probes.availability import Probe

HANDOVER = 0.5
"""Seconds for which two hosts may hold the address: the old holder releases it when it hears from the new one."""
MAX_GAP = 5.0
"""With more seconds between two readings, it is unknown whether there were two holders."""
MARGIN = 5.0

TIMEOUT = 60.0
"""Seconds for a command, and for the proxy to stop or start."""
READ_TIMEOUT = 10.0
PAUSE = 0.2
"""Seconds between two readings."""
_RUNNING = "k8sha-proxy-runs"
# Matches "inet 10.0.0.5" and "inet6 fd00::5" in the output of `ip -o address show`.
_ADDRESS = re.compile(r"\binet6? ([0-9a-f.:]+)")


@dataclass(frozen=True)
class Reading:
    """The state of all hosts, each read at some time between ``began`` and ``ended``.

    ``holders`` are the hosts that have the virtual address, ``stopped`` those whose proxy does not
    run, and ``errors`` those that could not be read.
    """

    began: float
    ended: float
    holders: tuple[str, ...]
    stopped: tuple[str, ...]
    errors: dict[str, str]


def longest_overlap(readings: Sequence[Reading]) -> tuple[float, tuple[str, ...]]:
    """Returns the longest time for which the same hosts held the address together, and those hosts. One reading proves
    no overlap, because the address may move between the answers of two hosts."""
    runs = [
        list(run)
        for holders, run in groupby(readings, lambda reading: reading.holders)
        if len(holders) > 1
    ]
    return max(
        ((run[-1].began - run[0].ended, run[0].holders) for run in runs if run[1:]),
        default=(0.0, ()),
    )


def longest_gap(readings: Sequence[Reading]) -> float:
    """Returns the longest time that may have passed between two readings of a host."""
    complete = [reading for reading in readings if not reading.errors]
    edges = [*readings[:1], *complete, *readings[-1:]]
    return max((later.ended - earlier.began for earlier, later in pairwise(edges)), default=0.0)


class BalancerHosts:
    """Runs the commands of a plan on its hosts."""

    def __init__(self, plan: BalancerPlan) -> None:
        self.plan = plan
        self.system = systems_by_name()[plan.system]

    def read(self) -> Reading:
        """Asks all hosts at once for their addresses, and whether their proxy runs."""
        running = self.plan.running or self.system.running
        command = f"if ({running}) >/dev/null 2>&1; then echo {_RUNNING}; fi; ip -o address show"
        jobs = {}
        for name, argv in self.plan.hosts.items():
            jobs[name] = partial(perform, [*argv, command], timeout=READ_TIMEOUT)

        began = clock.now()
        answers = at_once(jobs, READ_TIMEOUT + 1)

        holders = []
        stopped = []
        unanswered = {}
        without_address = {}
        for name in jobs:
            answer = answers.get(name)
            if not isinstance(answer, str):
                unanswered[name] = str(answer or "no answer")
                continue

            addresses = _ADDRESS.findall(answer)
            if not addresses:
                without_address[name] = "its command printed no address"
                continue

            if self.plan.address in addresses:
                holders.append(name)
            if _RUNNING not in answer.split():
                stopped.append(name)

        errors = unanswered | without_address
        return Reading(began, clock.now(), tuple(holders), tuple(stopped), errors)

    @contextmanager
    def watching(self) -> Iterator[list[Reading]]:
        """Yields a list that gets a new reading every `PAUSE` seconds."""
        readings = [self.read()]
        done = threading.Event()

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
        stop = [*self.plan.hosts[host], self.plan.stop or self.system.stop]
        start = [*self.plan.hosts[host], self.plan.start or self.system.start]
        restore = {"of": ACTION, "action": start, "folder": str(Path.cwd())}
        entry = undo.begin(
            cluster, f"the API's proxy on {host}", undo_spec=restore, outlives_cluster=True
        )
        try:
            fault = Fault(f"the proxy on {host} is stopped", clock.now())
            perform(stop, timeout=TIMEOUT)
            fault.end = self._await_proxy(host, is_stopped=True).ended
            yield fault
            if host not in self.read().stopped:
                problem = f"the proxy on {host} did not stay stopped"
                raise Inconclusive(
                    problem, remedy="declare a `stop` command that prevents a restart"
                )
        finally:
            perform(start, timeout=TIMEOUT)
            self._await_proxy(host, is_stopped=False)
            undo.end(cluster, entry)

        fault.undone = clock.now()

    def _await_proxy(self, host: str, *, is_stopped: bool) -> Reading:
        def has_state(reading: Reading) -> bool:
            return host not in reading.errors and (host in reading.stopped) == is_stopped

        try:
            return eventually(
                self.read,
                what=f"the proxy on {host} {'has stopped' if is_stopped else 'runs'}",
                accept=has_state,
                timeout=TIMEOUT,
            )
        except WaitTimeout as error:
            action = "stop" if is_stopped else "start"
            problem = f"the proxy on {host} did not {action} within {TIMEOUT:g} s"
            raise Inconclusive(
                problem, remedy=f"check the commands `{action}` and `running` of the plan"
            ) from error


def _declared_hosts(cluster: Cluster, plan: Plan) -> BalancerHosts:
    if cluster.name not in plan.balancers:
        remedy = "declare them under `balancers` in the federation plan"
        raise SystemAbsent("no load balancer hosts are declared", remedy=remedy)
    return BalancerHosts(plan.balancers[cluster.name])


@check(
    "AVL-VIP-001",
    "The virtual address of the API has one holder, and the proxy runs on every host",
    severity="critical",
    impact="observe",
    why="The API answers as usual with two holders or a dead standby, until the address has to move.",
    remedy="Start the proxy on every host, and let the hosts reach each other.",
    controls=RECOVERY,
    causes=[Cause("api-address-not-redundant")],
)
def check_holder(cluster: Cluster, federation_plan: Plan, judge: Judge) -> None:
    """The check fails when no host holds the address, two hosts do, or the proxy does not run on a
    host. The hosts are declared under `balancers` in the federation plan.
    """
    hosts = _declared_hosts(cluster, federation_plan)
    judge_state(judge, hosts, _observe(hosts))


def _observe(hosts: BalancerHosts) -> list[Reading]:
    """Reads the hosts for long enough to tell a handover from a lasting state."""
    readings = [hosts.read()]
    while readings[-1].began - readings[0].ended < 2 * HANDOVER:
        clock.pause(PAUSE)
        readings.append(hosts.read())
    return readings


def judge_state(judge: Judge, hosts: BalancerHosts, readings: Sequence[Reading]) -> str:
    """Checks that exactly one host holds the address, and that every proxy runs.

    Returns that host if its proxy may be stopped, and an empty string otherwise.
    """
    subject = ObjectRef.for_name(f"virtual address {hosts.plan.address}")
    last = readings[-1]
    for host in last.stopped:
        proxy = ObjectRef.for_name(f"proxy on {host}")
        remedy = "start it; if it runs, correct the command `running` in the plan"
        judge.failed(proxy, seen="it does not run", remedy=remedy, code="proxy-not-running")

    for host, error in last.errors.items():
        judge.inconclusive(ObjectRef.for_name(f"host {host}"), f"could not be read: {error}")

    if _has_two_holders(judge, hosts, readings) or last.errors:
        return ""
    if not any(reading.holders for reading in readings):
        remedy = (
            f"check that {hosts.system.name} runs, and that the plan has the address and all hosts"
        )
        judge.failed(subject, seen="no host holds it", remedy=remedy, code="no-holder")
    elif len(last.holders) != 1 or any(reading.holders != last.holders for reading in readings):
        judge.inconclusive(subject, "it moved while the hosts were read")
    else:
        judge.passed(subject, f"only {last.holders[0]} holds it")
        return "" if last.stopped else last.holders[0]
    return ""


def _has_two_holders(judge: Judge, hosts: BalancerHosts, readings: Sequence[Reading]) -> bool:
    """Returns whether two hosts held the address for longer than a handover, and fails the check if so."""
    seconds, holders = longest_overlap(readings)
    if seconds > HANDOVER:
        observation = (
            f"{' and '.join(holders)} held it at the same time, for {seconds:.1f} s or more"
        )
        subject = ObjectRef.for_name(f"virtual address {hosts.plan.address}")
        judge.failed(subject, seen=observation, remedy=hosts.system.if_shared, code="two-holders")
    return seconds > HANDOVER


@check(
    "AVL-VIP-002",
    "The virtual address of the API moves when its proxy dies, and never has two holders",
    severity="critical",
    impact="disrupt",
    why="Three API servers are of no use while their address stays on a host whose proxy is dead.",
    remedy="Make the address depend on the health of the proxy.",
    controls=RECOVERY,
    causes=[Cause("api-address-not-redundant")],
    tags=["real-loss"],
)
def check_move(
    cluster: Cluster,
    federation_plan: Plan,
    goals: Mapping[str, float],
    availability: Callable[..., Probe],
    judge: Judge,
) -> None:
    """Stops the proxy on the host that holds the address, and starts it again.

    The check fails if the address stays, or if two hosts hold it. It also fails if the API is
    unavailable for more than 10 s (`--k8sha-goal api=20s`), including when the proxy is back and
    the address may move back.

    The experiment runs `ip -o address show` on every host, with a pause of 0.2 s between readings.
    Use SSH's `ControlMaster` to keep that fast. Two holders count after half a second, because VRRP
    hands over with a short overlap. The result states the longest time between two readings, and is
    inconclusive above 5 s.

    The experiment fails without `track_script`, with a weight of 2 for priorities 10 apart, and
    with different router ids.

    Nothing is stopped unless AVL-VIP-001 would pass and the address leads to this cluster. These
    keys of the balancer in the federation plan set the commands:

    - `stop` is `systemctl stop haproxy` by default. For a static pod, use
      `mv /etc/kubernetes/manifests/haproxy.yaml /root/`.
    - `start` is `systemctl start haproxy`. For a static pod, use
      `if test -e /root/haproxy.yaml; then mv /root/haproxy.yaml /etc/kubernetes/manifests/; fi`.
    - `running` is `pgrep -x haproxy`.

    The experiment is tested with custom commands, not with these. After a killed run,
    `k8sha recover` runs `start`. The journal stores the commands, so keep passwords out of them.
    """
    hosts = _declared_hosts(cluster, federation_plan)
    limit = goals["api"]
    holder = judge_state(judge, hosts, _observe(hosts))
    if not holder:
        judge.skipped(
            "the move of the address",
            "no proxy was stopped, because the hosts are not in a safe state",
        )
        return

    # The probe succeeds only if the address leads to this cluster, so the hosts of another one are never touched.
    target = apiread(cluster, url=hosts.plan.url, server_name=SERVER_NAME)
    with ClusterLock(cluster, "virtual-address", 4 * TIMEOUT + 3 * limit), trial() as run:
        probe = run.add_probe(availability(target, rate=RATE, timeout=min(REQUEST_TIMEOUT, limit)))
        with hosts.watching() as readings:
            if readings[0].holders != (holder,):
                raise Inconclusive("the address moved before the proxy was stopped")

            with hosts.without_proxy(cluster, holder) as fault:
                run.mark(fault)
                run.await_steady(limit + MARGIN)
                stopped = hosts.read()
                outage = probe.outage()

            restart = run.mark(Fault(f"the proxy on {holder} is back", clock.now(), clock.now()))
            clock.pause(limit)
            run.await_steady(limit + MARGIN)

    subject = ObjectRef.for_name(f"API at {hosts.plan.address} after its proxy was stopped")
    if holder in stopped.holders:
        observation = f"the address stayed on {holder} for {stopped.began - fault.start:.0f} s without a proxy"
        judge.failed(
            subject, seen=observation, remedy=hosts.system.if_not_moved, code="address-not-moved"
        )
    elif stopped.errors:
        judge.inconclusive(
            subject,
            f"the new holder is unknown, because {', '.join(stopped.errors)} could not be read",
        )
    else:
        remedy = f"{hosts.system.if_not_moved}; check that the proxy of every host reaches the API servers"
        _judge_time(judge, subject, outage.recovery_of(fault), limit, remedy)
        # The longest outage, not the time until the last error: the address may move back at any time.
        outages = [
            window.duration for window in probe.outage().windows if window.end.hi > restart.start
        ]
        subject = ObjectRef.for_name(
            f"API at {hosts.plan.address} after its proxy was started again"
        )
        _judge_time(
            judge, subject, worst(outages or [probe.outage().recovery_of(restart)]), limit, remedy
        )

    judge_holders(judge, hosts, readings)


def _judge_time(
    judge: Judge, subject: ObjectRef, seconds: Interval, limit: float, remedy: str
) -> None:
    if seconds.bounded:
        thresholds.within(judge, str(subject), seconds, limit, remedy, about=subject, outage=True)
    elif seconds.lo > limit:
        judge.failed(
            subject,
            seen=f"requests still failed after {seconds.lo:.0f} s",
            remedy=remedy,
            code="not-recovered",
        )
    else:
        judge.inconclusive(subject, "the probe could not measure when requests succeeded again")


def judge_holders(judge: Judge, hosts: BalancerHosts, readings: Sequence[Reading]) -> None:
    """Checks that two hosts never held the address together, and that the readings were frequent enough to tell."""
    subject = ObjectRef.for_name(f"holders of {hosts.plan.address}")
    gap = longest_gap(readings)
    judge.measure(f"{subject}: longest time between two readings", round(gap, 2), "s")
    if _has_two_holders(judge, hosts, readings):
        return
    if gap > MAX_GAP:
        judge.inconclusive(subject, f"the hosts could not be read for {gap:.0f} s")
    else:
        holders = [reading.holders[0] for reading in readings if len(reading.holders) == 1]
        sequence = " → ".join(holder for holder, _ in groupby(holders))
        judge.passed(
            subject, f"{sequence}; never two in {len(readings)} readings, at most {gap:.1f} s apart"
        )
