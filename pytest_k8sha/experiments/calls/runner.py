"""Runs a test again and again behind the proxy."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field
from functools import cache
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.experiments.calls.engine import experiment_of
from pytest_k8sha.experiments.calls.invariants import Invariants
from pytest_k8sha.experiments.calls.runs import Faults, NotReady, Run
from pytest_k8sha.experiments.faults.faults import pod_fault

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.calls.fault import Call, CallFault, Dependency
    from pytest_k8sha.experiments.calls.proxy import Proxy

QUIET = 0.2
"""Seconds without a new call after which a run is over. A service may call others after it has answered."""
LINGER = 2.0
"""The longest wait for that, in seconds, unless a call hangs."""
PROBES = 16.0
"""The longest wait for a probe to run, in seconds."""
RECONNECT_RUNS = 10
"""The number of runs within which the application must have replaced its closed connections."""
RECONNECT_TIMEOUT = 16.0
"""Seconds after which no further one of those runs starts."""


@dataclass
class ProxiedTest:
    """The `Runner` of a search: runs a test with faults, and collects its calls.

    ``test`` runs the test once, and returns its error. ``namespaces`` returns those that it has used so far.
    """

    cluster: ConnectedCluster
    proxy: Proxy
    test: Callable[[], BaseException | None]
    namespaces: Callable[[], list[str]]
    runs: int = 0
    background: set[Dependency] = field(default_factory=set)
    """The calls that are also made while the test does not run, as by probes."""
    invariants: Invariants = field(default_factory=Invariants)
    progress: Callable[[str], None] = lambda _: None
    shows_results: bool = False
    """Whether to show the result of each run with faults at once, before the wait for invariants and for recovery."""
    stated_late: bool = False
    """Whether the test, without faults, makes no call after it has stated its last invariant."""
    _calls_before_invariant: int | None = None
    _reported: int = 0

    @contextmanager
    def started(self) -> Iterator[Run]:
        """Yields a run without faults in which every connection went through the proxy."""
        proxy = self.proxy
        with ExitStack() as stack:
            proxy.add_namespaces(self.namespaces())
            proxy.application.refresh()
            if not proxy.application.workloads:  # the test creates them
                error = self._call_test()
                if error:
                    yield Run((), [], error)
                    return
                proxy.add_namespaces(self.namespaces())

            stack.enter_context(proxy.observing(close=True))
            intercepted = set(proxy.intercepted)
            run = self._run_test(())
            proxy.add_namespaces(self.namespaces())
            proxy.sync()
            connected = {dependency.caller for dependency in proxy.open}
            if proxy.intercepted - intercepted or connected or run.failed:
                run = self._run_until_reconnected()

            # Some clients never connect again.
            if run.failed and connected:
                self.restart(connected)
                run = self._run_until_reconnected()

            self.invariants.on_add = self._note_invariant
            yield run

    def _run_until_reconnected(self) -> Run:
        """Repeats the test until it passes. A client may fail once on each connection that a proxy has closed."""
        deadline = clock.Deadline(RECONNECT_TIMEOUT)
        run = self._run_test(())
        for _ in range(RECONNECT_RUNS - 1):
            if not run.failed or deadline.passed:
                break
            run = self._run_test(())
        return run

    def reconnect(self) -> None:
        """Stops the proxy, and repeats the test until it passes, so that the next test meets no closed connection."""
        self.invariants.on_add = lambda: None
        self.proxy.stop()

        deadline = clock.Deadline(RECONNECT_TIMEOUT)
        for _ in range(RECONNECT_RUNS):
            if self._call_test() is None or deadline.passed:
                return
            clock.pause(QUIET)

    def run(self, faults: Faults) -> Run:
        """Runs the test once with these faults, and checks its invariants after they have ended."""
        run = self._run_test(faults)
        if faults and self.shows_results:
            # Only the class is shown: pytest's report has the message, with its secrets masked.
            outcome = f"raised {type(run.error).__name__}" if run.error else "returned"
            self.progress(
                f"calls affected by the fault: {len(run.hits(faults[-1]))}; the test function {outcome}"
            )

        if not self.invariants:
            return run

        if faults:  # a retry may still be on its way
            self._await_quiet(self._reported)
        elif run.calls:
            self.stated_late |= self._calls_before_invariant == self._reported

        run.invariants = self.invariants.check()
        return run

    def _note_invariant(self) -> None:
        self.proxy.sync()
        self._calls_before_invariant = len(self.proxy.calls())

    def _call_test(self) -> BaseException | None:
        self.runs += 1
        self._calls_before_invariant = None
        self.invariants.start_run()
        return self.test()

    def _run_test(self, faults: Faults) -> Run:
        """Runs the test once with these faults, and returns its result and its calls."""
        proxy = self.proxy
        if not faults:
            proxy.sync()  # as an injection does

        with experiment_of(self.cluster, proxy, faults).running() if faults else nullcontext():
            earlier = proxy.calls(self._reported)
            since = len(proxy.calls())
            is_unready = len(faults) == 1 and self._fails_probes(faults[0], since)
            timer = clock.Deadline(0)
            error = self._call_test()
            seconds = timer.spent
            proxy.sync()
            blocked = any(call.outcome == "limit" for call in proxy.calls(since))
            self._await_quiet(since)

        calls = proxy.calls(since)
        self._reported = since + len(calls)
        if is_unready:
            caller = faults[0].dependency.caller
            error = NotReady(f"no pod of {caller} stays ready")
            self._wait(lambda: all(map(is_ready, self.pods(caller))), READY_TIMEOUT)

        return Run(faults, self._without_peers(calls), error, blocked, seconds, earlier)

    def _without_peers(self, calls: list[Call]) -> list[Call]:
        """Omits the calls between the pods of one workload, such as replication."""
        behind = cache(self.proxy.application.behind)
        return [
            call for call in calls if behind(call.dependency.target) != {call.dependency.caller}
        ]

    def pods(self, caller: str) -> list[Object]:
        return self.proxy.application.pods_of(caller)

    def watch_idle(self) -> None:
        """Finds the calls that are made without the test, for as long as it takes every probe to run once."""
        application = self.proxy.application
        pods = [
            pod
            for c in application.workloads
            if c.namespace in application.namespaces
            for pod in c.pods
        ]
        periods = [probe["periodSeconds"] for probe in _probes(pods)]
        if periods:
            seconds = min(max(periods) + 1, PROBES)
            self.progress(f"waiting {seconds:g} s for the calls that probes make")
            self._wait(lambda: False, LINGER / 2)  # the test's own calls end
            since = len(self.proxy.calls())
            self._wait(lambda: False, seconds)
            self.background = {
                call.dependency for call in self._without_peers(self.proxy.calls(since))
            }

    def _fails_probes(self, fault: CallFault, since: int) -> bool:
        """Lets a fault on a background call take effect, and returns whether no pod of the caller stays ready.

        A refusal lasts until a probe could have failed.
        """
        caller = fault.dependency.caller
        if fault.dependency not in self.background or fault.is_selective:
            return False

        self._wait(lambda: any(call.fault for call in self.proxy.calls(since)), PROBES)
        seconds = [
            probe["periodSeconds"] * probe["failureThreshold"] + 2
            for probe in _probes(self.pods(caller))
        ]
        limit = min(max(seconds, default=0), 3 * PROBES) if fault.action == "refuse" else 0
        if not limit:
            return False

        self.progress(f"waiting up to {limit:g} s to see whether {caller} stays ready")
        return self._wait(lambda: not any(map(is_ready, self.pods(caller))), limit)

    def _wait(self, condition: Callable[[], bool], seconds: float) -> bool:
        deadline = clock.Deadline(seconds)
        while not condition() and not deadline.passed:
            clock.pause(min(2 * QUIET, deadline.left))
            self.proxy.sync()
        return condition()

    def _await_quiet(self, since: int) -> None:
        """Waits until no call is held by a fault and no new one appears, within limits."""
        linger = clock.Deadline(LINGER)
        longest = clock.Deadline(self.proxy.hang_limit + LINGER)
        previous = None
        while not longest.passed:
            calls = self.proxy.calls(since)
            if not any(call.fault and not call.outcome for call in calls) and (
                calls == previous or linger.passed
            ):
                return

            previous = calls
            clock.pause(QUIET)
            self.proxy.sync()

    def restart(self, callers: Collection[str]) -> None:
        """Restarts the containers if it can: their pods keep the rules, so even their first connections are proxied."""
        pods = [pod for caller in callers for pod in self.pods(caller)]
        action = (
            "kill" if self.cluster.capabilities.missing(["faults:containers"]) else "container-kill"
        )
        namespaces = [pod["metadata"]["namespace"] for pod in pods]
        names = [
            f"{namespace}/{name_of(pod)}" for namespace, pod in zip(namespaces, pods, strict=True)
        ]
        pod_fault(
            self.cluster, "restart", action, namespaces, names, accept=["outage", "budget"]
        ).run()
        self.proxy.sync()


def _probes(pods: list[Object]) -> list[Object]:
    """Returns the probes that run code of the application, which may call a dependency."""
    containers = [container for pod in pods for container in pod["spec"]["containers"]]
    probes = [
        container.get(kind)
        for container in containers
        for kind in ("readinessProbe", "livenessProbe")
    ]
    return [probe for probe in probes if probe and "tcpSocket" not in probe]
