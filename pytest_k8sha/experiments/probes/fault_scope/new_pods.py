"""Follows the pods that a rollout has started. A rollout is complete as soon as they are ready, even if they crash a
few seconds later."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.endpoints import service_selects
from pytest_k8sha.core.kubernetes.objects import (
    is_being_deleted,
    labels_of,
    name_of,
    namespace_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_status import (
    container_states,
    is_serving,
    long_running_statuses,
)
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.experiments.probes.cluster_health.control_plane import server_time

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.probes.fault_scope.changes import ClusterState

MIN_READY = 12.0
"""Seconds for which a measurement sees each new pod ready: ten, and the time that a kubelet takes to report a crash."""


@dataclass(frozen=True)
class NewPods:
    """The ready pods of new revisions, as they were at the end of their rollouts."""

    cluster: ConnectedCluster
    pods: Sequence[Object]

    @classmethod
    def since(cls, cluster: ConnectedCluster, before: ClusterState) -> NewPods:
        """Leaves out the replacement of a lost pod, since its revision was running before."""
        known = set(map(_revision, before.of_kind("Pod")))
        pods = [
            pod
            for pod in before.current_pods(cluster)
            if _is_long_running(pod) and is_serving(pod) and _revision(pod) not in known
        ]
        return cls(cluster, pods)

    def await_min_ready(self) -> None:
        """Waits until the newest pod became ready `MIN_READY` seconds ago."""
        if self.pods:
            age = server_time(self.cluster) - max(map(_ready_since, self.pods))
            clock.pause(min(max(MIN_READY - age, 0.0), MIN_READY))

    def crashes(self, measured: Sequence[Object]) -> Iterator[str]:
        """Describes each container that has exited since the end of the rollout, if its pod is one of ``measured``,
        or is behind one of these Services. Without any, each pod counts."""
        for pod in self.pods:
            if measured and not any(_stands_for(obj, pod) for obj in measured):
                continue

            current = self.cluster.resource("v1", "Pod").find(name_of(pod), namespace_of(pod))
            if current and _is_same_and_alive(pod, current):
                yield from _exits(pod, current)


def _is_long_running(pod: Object) -> bool:
    """Excludes the pods of Jobs, and helper pods, which have no controller."""
    return bool(controller(pod)) and pod["spec"].get("restartPolicy", "Always") == "Always"


def _revision(pod: Object) -> tuple[str, ...]:
    """Returns what changes in a rollout: the ReplicaSet, the ControllerRevision, or under an operator the images."""
    owner = (controller(pod) or {}).get("uid", "")
    images = [container["image"] for container in pod["spec"]["containers"]]
    return owner, labels_of(pod).get("controller-revision-hash", ""), *images


def _ready_since(pod: Object) -> float:
    # A container without a readinessProbe can restart while its pod stays ready.
    starts = [state.get("startedAt") for state in container_states(pod, "running")]
    return max(map(seconds_or_zero, [condition(pod, "Ready").get("lastTransitionTime"), *starts]))


def _stands_for(measured: Object, pod: Object) -> bool:
    if namespace_of(measured) != namespace_of(pod):
        return False
    if measured["kind"] == "Service":
        return service_selects(measured, pod)
    return name_of(measured) == name_of(pod)


def _is_same_and_alive(pod: Object, current: Object) -> bool:
    """The containers of a deleted pod exit on purpose."""
    return current["metadata"]["uid"] == pod["metadata"]["uid"] and not is_being_deleted(current)


def _exits(pod: Object, current: Object) -> Iterator[str]:
    restarts = {status["name"]: status["restartCount"] for status in long_running_statuses(pod)}
    for status in long_running_statuses(current):
        has_restarted = status["restartCount"] > restarts.get(status["name"], 0)
        if not has_restarted and value_at(status, "state.running") is not None:
            continue

        ended = value_at(status, "state.terminated") or value_at(status, "lastState.terminated")
        code = f" with code {ended['exitCode']}" if ended else ""
        yield f"container {status['name']} of pod {name_of(pod)} exited{code} after it had become ready"
