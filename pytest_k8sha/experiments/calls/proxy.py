"""Keeps the faults in effect on the pods of their callers, also on pods that start later, and collects the calls."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.dependencies.edges import Edge, Need
from pytest_k8sha.core.errors import Inconclusive, K8shaError, UsageError
from pytest_k8sha.experiments.calls.agents import Agents
from pytest_k8sha.experiments.calls.application import Application, Component, ips_of
from pytest_k8sha.experiments.calls.fault import Call, CallFault, Dependency

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

INTERVAL = 1.0
"""Seconds between two looks for new pods. Each also tells the agents that the run is alive."""
_DNS = 53
_CALL_FIELDS = ("protocol", "start", "end", "outcome", "fault", "connection", "operation", "status")


def agent_settings(fault: CallFault, hang_limit: float) -> dict[str, Any]:
    """Returns the fields of the agent's `Fault` that are the same for each pod and each injection."""
    status, grpc_status = fault.statuses
    return {
        "name": str(fault),
        "action": fault.action,
        "operation": fault.operation,
        "nth": fault.nth,
        "onwards": fault.onwards,
        "seconds": fault.seconds,
        "hangs": fault.hangs,
        "limit": hang_limit if fault.hangs else 0.0,
        "status": status,
        "grpc_status": grpc_status,
    }


class Proxy:
    """The agents of one test or experiment. Call `stop` at its end."""

    def __init__(self, cluster: ConnectedCluster, *, foreign: bool = False) -> None:
        """``foreign`` allows callers in namespaces that the run did not create, on a cluster that it did not create."""
        self._cluster = cluster
        self._foreign = foreign
        self._agents = Agents(cluster)
        self.application = Application(cluster, self._resolve)
        self.hang_limit = 0.0
        """Seconds after which a waiting call ends its hang; 0 is never."""
        self.open: set[Dependency] = set()
        """The dependencies that have had an open connection while they were observed."""
        self.intercepted: set[str] = set()
        """The UIDs of the pods that an agent has found."""
        self._faults: list[CallFault] = []
        self._injections = Counter[CallFault]()
        """How often each fault was injected. With each injection, the agents count calls from 1."""
        self._observers: list[bool] = []
        """For each open `observing` block, its ``close``."""
        self._calls: dict[tuple[str, int], Call] = {}
        self._lock = threading.RLock()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._follow, name="k8sha-proxy", daemon=True)
        self._thread.start()

    def add_namespaces(self, namespaces: Iterable[str]) -> None:
        with self._lock:
            self.application.namespaces = list(
                dict.fromkeys([*self.application.namespaces, *namespaces])
            )

    @contextmanager
    def observing(self, *, close: bool = False) -> Iterator[None]:
        """Proxies every new connection of the workloads. With ``close``, the open ones have to connect again."""
        with self._changed(self._observers, [close]):
            yield

    def callers(self, faults: Sequence[CallFault]) -> list[Object]:
        """Returns the pods that the faults apply to, and starts their agents.

        Raises `UsageError` for an unknown caller or target.
        """
        callers = []
        with self._lock:
            self._refresh(faults)
            for fault in faults:
                pods = [pod for _, pod in self._pods(fault.dependency.caller)]
                self._agents.start({pod["spec"]["nodeName"] for pod in pods})
                self.application.require(*fault.dependency)
                callers += pods
        return callers

    @contextmanager
    def injected(self, faults: Sequence[CallFault]) -> Iterator[None]:
        """Keeps the faults of an experiment in effect during the block. Call `callers` first.

        Raises `Inconclusive` if a caller's pod is not found.
        """
        self._injections.update(faults)
        with self._changed(self._faults, faults):
            for fault in faults:
                callers = [pod for _, pod in self._pods(fault.dependency.caller)]
                if not {pod["metadata"]["uid"] for pod in callers} & self.intercepted:
                    raise Inconclusive(
                        f"the proxy finds no process of {fault.dependency.caller} on its nodes"
                    )
            yield

    @contextmanager
    def _changed(self, state: list[Any], items: Sequence[Any]) -> Iterator[None]:
        """Adds ``items`` to the faults or the observers during the block, and tells the agents both times."""
        try:
            with self._lock:
                state.extend(items)
                self.sync()
            yield
        finally:
            with self._lock:
                try:
                    self._send()  # the last calls, also those of pods that are gone by now
                finally:
                    for item in items:
                        state.remove(item)
                self._send()

    def calls(self, since: int = 0) -> list[Call]:
        """Returns the calls as of the last `sync`, without the first ``since``."""
        with self._lock:
            return sorted(list(self._calls.values())[since:], key=lambda call: call.start)

    def sync(self) -> None:
        """Finds new pods, sends the agents the wanted state, and collects the calls that they have seen."""
        with self._lock:
            self._refresh(self._faults)
            self._agents.start({pod["spec"]["nodeName"] for _, pod in self._wanted_pods()})
            self._send()

    def edge(self, dependency: Dependency, test: str, need: Need = "") -> Edge:
        """Returns an observed dependency as an edge of the dependency map."""
        with self._lock:
            caller = next(map(str, self.application.callers(dependency.caller)), dependency.caller)
            return Edge(
                caller, *self.application.describe(dependency.target), "observed", test, need
            )

    def stop(self) -> None:
        self._stopped.set()
        with self._lock:
            self._agents.stop()

    def _follow(self) -> None:
        while not self._stopped.wait(INTERVAL):
            # A lasting error also fails the next request of the test.
            with self._lock, suppress(K8shaError):
                if self._agents.sessions:
                    self._send()
                if (self._faults or self._observers) and not self._stopped.is_set():
                    self.sync()

    def _refresh(self, faults: Sequence[CallFault]) -> None:
        names = [name for fault in faults for name in fault.dependency]
        self.application.refresh(names, everywhere=bool(self._observers))

    def _resolve(self, host: str) -> list[str]:
        node = next(iter(self._agents.sessions), "")
        if not node:
            return []
        return list(self._agents.ask(node, {"resolve": host})["addresses"])

    def _pods(self, caller: str = "") -> list[tuple[Component, Object]]:
        """Returns the pods of a caller, or of all workloads."""
        application = self.application
        cluster = self._cluster
        everyone = [
            workload
            for workload in application.workloads
            if workload.namespace in application.namespaces
        ]
        workloads = application.callers(caller) if caller else everyone
        for workload in workloads:
            if not (self._foreign or cluster.state.made or cluster.guard.owns(workload.namespace)):
                problem = f"neither cluster {cluster.name} nor the namespace of {workload} was created by k8sha"
                raise UsageError(
                    problem,
                    remedy="apply the workload in the test, or use a drill that accepts `foreign`",
                )

        return [
            (workload, pod)
            for workload in workloads
            for pod in workload.pods
            if not pod["spec"].get("hostNetwork")
        ]

    def _wanted_pods(self) -> list[tuple[Component, Object]]:
        """Returns the pods to intercept: those of each fault's caller, and all while something observes."""
        callers = {fault.dependency.caller for fault in self._faults} | (
            {""} if self._observers else set()
        )
        return [entry for caller in callers for entry in self._pods(caller)]

    def _send(self) -> None:
        """Sends each agent the wanted state of its pods, and stores the calls in its answer."""
        uids = {pod["metadata"]["uid"] for _, pod in self._wanted_pods()} | self.intercepted
        pods = {p["metadata"]["uid"]: (w, p) for w in self.application.workloads for p in w.pods}
        for node in self._agents.sessions:
            local = {
                uid: pods[uid]
                for uid in uids & pods.keys()
                if pods[uid][1]["spec"]["nodeName"] == node
            }
            answer = self._agents.ask(
                node, {"pods": {uid: self._state(*entry) for uid, entry in local.items()}}
            )
            for uid, report in answer["pods"].items():
                self.intercepted.add(uid)
                self._store(node, uid, self.application.name_of(local[uid][0]), report)

    def _state(self, workload: Component, pod: Object) -> dict[str, Any]:
        """Returns what the agent needs to know about a pod."""
        faults = []
        for fault in dict.fromkeys(self._faults):
            if workload in self.application.callers(fault.dependency.caller):
                faults.append(self._describe(fault, pod))

        observers = self._observers if workload.namespace in self.application.namespaces else []
        versions = {6 if ":" in ip else 4 for ip in ips_of(pod)}
        return {
            "versions": sorted(versions),
            "faults": faults,
            "all": bool(observers),
            "close": any(observers),
        }

    def _describe(self, fault: CallFault, pod: Object) -> dict[str, Any]:
        addresses = self.application.addresses(fault.dependency.target, pod)
        settings = agent_settings(fault, self.hang_limit)
        return {**settings, "addresses": addresses, "injection": self._injections[fault]}

    def _store(self, node: str, pod: str, caller: str, report: dict[str, Any]) -> None:
        """Records the calls and open connections in an agent's report. DNS counts only if a fault has hit it."""
        faulted = {str(fault): fault.dependency for fault in self._faults}
        for call in report["calls"]:
            ip, port = call["destination"]
            if port != _DNS or call["fault"]:
                target = self.application.target_at(ip, port, call["host"])
                fields = {key: call[key] for key in _CALL_FIELDS}
                dependency = faulted.get(call["fault"], Dependency(caller, target))
                self._calls[node, call["id"]] = Call(dependency, pod=pod, **fields)

        self.open |= {
            Dependency(caller, self.application.target_at(*to))
            for to in report["open"]
            if to[1] != _DNS
        }
