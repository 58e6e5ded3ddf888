"""Records the state of a cluster by polling its pods and endpoints.

Each state has the times of its request and its response, which bound the time of every change. A failed poll is
omitted, which widens these bounds.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints, service_name_of
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of, workload_reference
from pytest_k8sha.core.kubernetes.pod_status import restart_count
from pytest_k8sha.core.kubernetes.taints import seconds_until_eviction
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.experiments.probes.polling import Poller
from pytest_k8sha.models.workloads.workload import role_of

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
    owner: str
    """The UID of its controller, or of the controller of its ReplicaSet."""
    ready: bool
    leaving: bool
    restarts: int
    address: str
    trouble: str
    role: str = ""
    tolerated: float | None = 0.0
    """The seconds for which it stays on a lost node; None is for ever."""

    @classmethod
    def of(cls, pod: Object, replica_sets: Mapping[str, Object]) -> PodState:
        meta = pod["metadata"]
        spec = pod.get("spec") or {}
        status = pod.get("status") or {}
        return cls(
            uid=str(meta["uid"]),
            namespace=str(meta["namespace"]),
            name=str(meta["name"]),
            node=str(spec.get("nodeName") or ""),
            owner=workload_reference(pod, replica_sets).get("uid", ""),
            ready=is_ready(pod),
            leaving=is_being_deleted(pod),
            restarts=restart_count(pod),
            address=str(status.get("podIP") or ""),
            trouble=trouble(pod),
            role=role_of(pod),
            tolerated=seconds_until_eviction(pod),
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
    its EndpointSlices.
    """

    asked: float
    answered: float
    pods: Mapping[str, PodState]
    serving: Mapping[tuple[str, str], frozenset[str]]

    def of(self, workload: Workload) -> list[PodState]:
        """Returns the pods that a workload controls, including terminating ones. A selector would also match those of a
        canary release, and an operator's workload has none."""
        owners = workload.controllers or [workload.uid]
        pods = [pod for pod in self.pods.values() if pod.owner in owners]
        return [pod for pod in pods if workload.role in {"", pod.role}]

    def ready(self, workload: Workload) -> list[PodState]:
        """Returns the pods of a workload that are ready and not being deleted."""
        return [pod for pod in self.of(workload) if pod.ready and not pod.leaving]

    def ready_outside(self, workload: Workload, nodes: Container[str]) -> int:
        """Counts the ready pods of a workload on other nodes than these."""
        return sum(pod.node not in nodes for pod in self.ready(workload))

    def has_moved(self, workload: Workload, nodes: Container[str]) -> bool:
        """Returns whether all replicas of a workload are ready on other nodes than these."""
        return self.ready_outside(workload, nodes) >= workload.replicas

    def troubles(self, workload: Workload) -> str:
        """Says what keeps the pods of a workload from being ready, or is empty."""
        return "; ".join(sorted({pod.trouble for pod in self.of(workload) if pod.trouble}))


class StateRecorder(Poller):
    """Records the state of a cluster in a thread, from `__enter__` to `__exit__`."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        super().__init__("state")
        self._cluster = cluster
        self._states: list[ClusterState] = []
        self._replica_sets: dict[str, Object] = {}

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
        with suppress(RequestError):
            state = look(self._cluster, self._replica_sets)
            self._states.append(_sharing(state, self.last) if self._states else state)
        return POLL_INTERVAL - (clock.now() - started_at)


def look(cluster: ConnectedCluster, replica_sets: dict[str, Object]) -> ClusterState:
    """Reads the state once. ``replica_sets`` has those that are known, by UID, and gets any new ones. Raises `ApiError`
    and `TransportError`."""
    requested = clock.now()
    pods = cluster.resource("v1", "Pod").list()
    slices = cluster.resource("discovery.k8s.io/v1", "EndpointSlice").list()
    answered = clock.now()

    owners = [owner for owner in map(owner_of, pods) if owner.get("kind") == "ReplicaSet"]
    if any(owner["uid"] not in replica_sets for owner in owners):
        for replica_set in cluster.resource("apps/v1", "ReplicaSet").list():
            replica_sets[replica_set["metadata"]["uid"]] = replica_set

    states = {pod["metadata"]["uid"]: PodState.of(pod, replica_sets) for pod in pods}
    return ClusterState(requested, answered, states, serving(slices))


def _sharing(state: ClusterState, earlier: ClusterState) -> ClusterState:
    """Returns the state with the earlier one's objects for what has not changed, so that minutes of a large cluster fit
    into memory."""
    pods = {
        uid: earlier.pods[uid] if pod == earlier.pods.get(uid) else pod
        for uid, pod in state.pods.items()
    }
    endpoints = earlier.serving if state.serving == earlier.serving else state.serving
    return replace(state, pods=pods, serving=endpoints)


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
