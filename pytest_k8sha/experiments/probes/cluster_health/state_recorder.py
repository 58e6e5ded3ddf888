"""Records the state of a cluster by polling its pods, nodes and endpoints.

Each state has the times of its request and its response, which bound the time of every change. A failed poll is
omitted, which widens these bounds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints, service_name_of
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at
from pytest_k8sha.core.kubernetes.pod_status import restart_count
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.experiments.probes.polling import Poller

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.workloads.model import Workload

POLL_INTERVAL = 0.2
"""Seconds between the starts of two polls."""

FINAL_POLL_TIMEOUT = 10.0
"""The maximum seconds to wait for one more poll after a wait has timed out."""


@dataclass(frozen=True)
class PodState:
    """The recorded state of a pod. ``leaving`` means that it is terminating, and ``trouble`` says why it is not
    running."""

    uid: str
    namespace: str
    name: str
    node: str
    labels: Mapping[str, str]
    ready: bool
    leaving: bool
    restarts: int
    address: str
    trouble: str

    @classmethod
    def of(cls, pod: Mapping[str, Any]) -> PodState:
        meta = pod["metadata"]
        spec = pod.get("spec") or {}
        status = pod.get("status") or {}
        return cls(
            uid=str(meta["uid"]),
            namespace=str(meta["namespace"]),
            name=str(meta["name"]),
            node=str(spec.get("nodeName") or ""),
            labels=meta.get("labels") or {},
            ready=is_ready(pod),
            leaving=is_being_deleted(pod),
            restarts=restart_count(pod),
            address=str(status.get("podIP") or ""),
            trouble=trouble(pod),
        )


def trouble(pod: Mapping[str, Any]) -> str:
    """Returns why a pod is not running, as the scheduler or the kubelet reports it, or an empty string."""
    failure = next(pod_diagnosis.failures_of([{**pod}]), None)
    if failure is None:
        return ""
    return f"{failure.reason}: {failure.message}".rstrip(": ")


@dataclass(frozen=True)
class ClusterState:
    """The result of one poll, which began at ``asked`` and ended at ``answered`` on the monotonic clock.

    ``pods`` is keyed by uid. ``serving`` holds, for each Service (namespace and name), the uids of the ready pods in
    its EndpointSlices; ``nodes`` whether each node is Ready, and ``tainted`` the keys of its NoExecute taints.
    """

    asked: float
    answered: float
    pods: Mapping[str, PodState]
    serving: Mapping[tuple[str, str], frozenset[str]]
    nodes: Mapping[str, bool]
    tainted: Mapping[str, frozenset[str]]

    def of(self, workload: Workload) -> list[PodState]:
        """Returns the pods that a workload selects."""
        pods = [pod for pod in self.pods.values() if pod.namespace == workload.namespace]
        return [pod for pod in pods if selects(workload.spec.get("selector"), dict(pod.labels))]

    def ready(self, workload: Workload) -> list[PodState]:
        """Returns the pods of a workload that are ready and not being deleted."""
        return [pod for pod in self.of(workload) if pod.ready and not pod.leaving]

    def troubles(self, workload: Workload) -> str:
        """Says what keeps the pods of a workload from being ready, or is empty."""
        return "; ".join(sorted({pod.trouble for pod in self.of(workload) if pod.trouble}))


class StateRecorder(Poller):
    """Records the state of a cluster in a thread, from `__enter__` to `__exit__`."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        super().__init__("state")
        self._cluster = cluster
        self._states: list[ClusterState] = []
        self.problems: list[str] = []

    def __enter__(self) -> Self:
        self._cluster.client.discovery.preferred  # noqa: B018 - read once here, not by the thread
        super().__enter__()
        eventually(
            lambda: bool(self._states),
            what="the first poll of the cluster",
            timeout=30.0,
            interval=0.05,
        )
        return self

    @property
    def frames(self) -> list[ClusterState]:
        """All states so far, the oldest first."""
        return list(self._states)

    @property
    def last(self) -> ClusterState:
        return self._states[-1]

    def within(self, since: float, until: float | None = None) -> Iterator[ClusterState]:
        """Returns the states whose poll started after ``since`` and ended by ``until``, on the monotonic clock."""
        return (
            s for s in self.frames if s.asked >= since and (until is None or s.answered <= until)
        )

    def moment(self, so: Callable[[ClusterState], bool], *, since: float) -> ObservedTransition:
        """Returns when a condition became true, in seconds from ``since``. Earlier states are ignored."""
        transition = ObservedTransition()
        for state in self.within(since):
            transition.look(
                so=so(state), asked=state.asked - since, answered=state.answered - since
            )
            if transition.hi is not None:
                break
        return transition

    def least(self, workload: Workload, *, since: float, until: float | None = None) -> int | None:
        """Returns the lowest recorded number of ready pods of a workload; None without a state."""
        return min(
            (len(state.ready(workload)) for state in self.within(since, until)), default=None
        )

    def until(self, so: Callable[[ClusterState], bool], *, timeout: float, what: str) -> bool:
        """Waits until a new state meets a condition. Returns False after ``timeout`` seconds, once one more state has
        been recorded."""
        started_at = clock.now()
        interval = POLL_INTERVAL / 2

        def is_met() -> bool:
            return self.last.asked >= started_at and so(self.last)

        if wait_at_most(is_met, goal=what, timeout=timeout, interval=interval, growth=1.0):
            return True

        ended = clock.now()
        # After a timeout, the bounds show how long the cluster was observed.
        wait_at_most(
            lambda: self.last.asked >= ended,
            goal="a final poll",
            timeout=FINAL_POLL_TIMEOUT,
            interval=interval,
        )
        return False

    def look(self) -> float:
        started_at = clock.now()
        try:
            self._states.append(look(self._cluster))
        except RequestError as error:
            self.problems.append(str(error))
        return POLL_INTERVAL - (clock.now() - started_at)


def look(cluster: ConnectedCluster) -> ClusterState:
    """Reads the state once. Raises `ApiError` and `TransportError`."""
    requested = clock.now()
    pods = cluster.resource("v1", "Pod").list()
    slices = cluster.resource("discovery.k8s.io/v1", "EndpointSlice").list()
    nodes = cluster.resource("v1", "Node").list()
    answered = clock.now()
    return ClusterState(
        requested,
        answered,
        {p["metadata"]["uid"]: PodState.of(p) for p in pods},
        serving(slices),
        {n["metadata"]["name"]: is_ready(n) for n in nodes},
        {n["metadata"]["name"]: _taints(n) for n in nodes},
    )


def serving(slices: Iterable[Mapping[str, Any]]) -> dict[tuple[str, str], frozenset[str]]:
    """Returns the uids of the pods that get new connections, by Service."""
    ready_uids: dict[tuple[str, str], frozenset[str]] = {}
    for endpoint_slice in slices:
        name = service_name_of(endpoint_slice)
        key = str(endpoint_slice["metadata"].get("namespace", "")), name
        ready = ready_endpoints([endpoint_slice])
        uids = {uid for endpoint in ready if (uid := value_at(endpoint, "targetRef.uid"))}
        ready_uids[key] = ready_uids.get(key, frozenset()) | uids
    return ready_uids


def _taints(node: Mapping[str, Any]) -> frozenset[str]:
    taints = (node.get("spec") or {}).get("taints") or []
    return frozenset(str(t["key"]) for t in taints if t.get("effect") == "NoExecute")
