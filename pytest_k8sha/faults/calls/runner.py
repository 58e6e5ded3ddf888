"""Runs a test again and again behind the proxy."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import name_of
from pytest_k8sha.core import clock
from pytest_k8sha.faults.calls.search import Faults, Run
from pytest_k8sha.faults.chaos.faults import pod_fault

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.faults.calls.proxy import Proxy

QUIET = 0.2
"""Seconds without a new call after which a run is over. A service may call others after it has answered."""
LINGER = 2.0
"""The longest wait for that, in seconds, unless a call hangs."""


@dataclass
class ProxiedTest:
    """``test`` runs the test once, and returns its error. ``namespaces`` returns those that it has used so far."""

    cluster: Cluster
    proxy: Proxy
    test: Callable[[], BaseException | None]
    namespaces: Callable[[], list[str]]
    runs: int = 0
    _reported: int = 0

    @contextmanager
    def started(self) -> Iterator[Run]:
        """Yields a run without faults in which every connection went through the proxy."""
        proxy = self.proxy
        with ExitStack() as stack:
            proxy.add_namespaces(self.namespaces())
            proxy.application.refresh()
            if not proxy.application.workloads:  # the test creates them
                self.runs += 1
                if error := self.test():
                    yield Run((), [], error)
                    return
                proxy.add_namespaces(self.namespaces())
            stack.enter_context(proxy.observing())
            connected = {dependency.caller for dependency in proxy.open}
            stack.enter_context(proxy.observing(close=True))
            intercepted, run = set(proxy.intercepted), self.run(())
            proxy.add_namespaces(self.namespaces())
            proxy.sync()
            connected |= {dependency.caller for dependency in proxy.open} if proxy.intercepted - intercepted else set()
            # A client may fail once on a connection that was closed, and some never connect again.
            if proxy.intercepted - intercepted or (run.failed and connected):
                run = self.run(())
            if run.failed and connected:
                self.restart(connected)
                run = self.run(())
            yield run

    def run(self, faults: Faults) -> Run:
        proxy, self.runs = self.proxy, self.runs + 1
        with proxy.injected(faults):
            earlier, since = {call.dependency for call in proxy.calls(self._reported)}, len(proxy.calls())
            timer, error = clock.Deadline(0), self.test()
            seconds = timer.spent
            proxy.sync()
            blocked = any(call.outcome == "limit" for call in proxy.calls(since))
            self._await_quiet(since)
        calls, behind = proxy.calls(since), proxy.application.behind
        self._reported = since + len(calls)
        internal = {
            d for d in {call.dependency for call in calls} if behind(d.target) == {d.caller}
        }  # such as replication
        return Run(
            faults, [call for call in calls if call.dependency not in internal], error, blocked, seconds, earlier
        )

    def _await_quiet(self, since: int) -> None:
        linger, longest, previous = clock.Deadline(LINGER), clock.Deadline(self.proxy.hang_limit + LINGER), None
        while not longest.passed:
            calls = self.proxy.calls(since)
            if not any(call.fault and not call.outcome for call in calls) and (calls == previous or linger.passed):
                return
            previous = calls
            clock.pause(QUIET)
            self.proxy.sync()

    def restart(self, callers: Collection[str]) -> None:
        """Restarts the containers if it can: their pods keep the rules, so even their first connections are proxied."""
        pods = [
            pod for caller in callers for workload in self.proxy.application.callers(caller) for pod in workload.pods
        ]
        action = "kill" if self.cluster.capabilities.missing(["faults:containers"]) else "container-kill"
        namespaces = [pod["metadata"]["namespace"] for pod in pods]
        names = [f"{namespace}/{name_of(pod)}" for namespace, pod in zip(namespaces, pods, strict=True)]
        pod_fault(self.cluster, "restart", action, namespaces, names, accept=["outage", "budget"]).run()
        self.proxy.sync()
