"""The container of a pod as the target of a fault: kills, signals and freezes its processes, and observes them."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.base import Process, SupportsProcesses
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import container_statuses
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.experiments.faults.engine import ContainerKiller, Observation

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

CONTAINER_KILLERS: ExtensionPoint[ContainerKiller] = ExtensionPoint(
    "ManifestEngine.container_killer", ContainerKiller
)

RESTART_ANNOTATION = "k8sha.dev/restart"
"""Any change of a pod makes the kubelet look at its containers again."""

_NAME_LENGTH = 15
"""The kernel truncates the name of a process to this length."""


def container_killer_of(cluster: ConnectedCluster) -> ContainerKiller | None:
    """Returns the installed system that kills containers, or None if the provider does. Raises `NotEvaluated` if
    nothing can."""
    missing = cluster.capabilities.missing(["faults:containers"])
    if not missing:
        return None

    for killer in CONTAINER_KILLERS:
        if killer.is_installed(cluster):
            return killer

    systems = " or ".join(killer.name for killer in CONTAINER_KILLERS) or "a chaos engine"
    error_type = cluster.capabilities.error_type(["faults:containers"])
    raise error_type(f"killing a container {missing[0]}", remedy=f"install {systems}, or use kind")


def status_of(pod: Object, container: str) -> Object | None:
    """Returns the status of a container, by default the first."""
    first = ((pod.get("spec") or {}).get("containers") or [{}])[0].get("name")
    return next((s for s in container_statuses(pod) if s.get("name") == (container or first)), None)


@dataclass
class Container:
    """A container as it was before the fault. Raises `Inconclusive` if the status of ``pod`` has no ID for it."""

    cluster: ConnectedCluster
    pod: Object
    name: str = ""
    """Empty for the first container."""
    _signalled: list[str] = field(default_factory=list)
    """The pids of the processes that got a signal."""
    _was_frozen: bool = False
    _has_no_back_off: bool = False

    def __post_init__(self) -> None:
        status = status_of(self.pod, self.name)
        if not status or not status.get("containerID"):
            raise Inconclusive(f"pod {name_of(self.pod)} reports no running container")

        self._status = status
        self.name = status["name"]
        self.id: str = status["containerID"]
        self.node: str = self.pod["spec"]["nodeName"]

    def __str__(self) -> str:
        return f"container {self.name} of pod {name_of(self.pod)}"

    def kill(self) -> None:
        killer = container_killer_of(self.cluster)
        if killer:
            killer.kill(self.cluster, self.pod, self.name)
        else:
            self.cluster.faults.kill_container(self.node, self.id)

    def signal(self, signal: str, process: str) -> None:
        """Sends a signal to the processes with this name, or else to the main process."""
        self._signalled = self._pids(process)
        self._require_provider().signal(self.node, self._signalled, signal)

    def freeze(self, process: str) -> None:
        """Stops the processes with this name, or else all."""
        if not process:
            self.cluster.faults.freeze_container(self.node, self.id)
            return

        # `thaw` ends this entry.
        self.cluster.faults.begin(f"container {self.id} on {self.node}")
        self.signal("STOP", process)

    def thaw(self) -> None:
        self.cluster.faults.thaw_container(self.node, self.id)

    def observe_freeze(self, current: Object | None) -> Observation:
        """Whether the processes are stopped. ``current`` is the pod now."""
        if self._signalled:
            processes = self._signalled_processes()
            is_frozen = bool(processes) and all(process.is_stopped for process in processes)
            has_ended = not processes
        elif self._was_frozen and self._provider():
            # The main process decides by now. It adopts what an exec probe leaves running after its timeout.
            processes = self._processes()
            is_frozen = bool(processes) and processes[0].is_stopped
            has_ended = not processes
        else:
            is_frozen = self.cluster.faults.is_frozen(self.node, self.id)
            has_ended = not is_frozen and not self._is_running(current)

        self._was_frozen |= is_frozen
        # A liveness probe or a supervisor may replace what is frozen. That is the application's recovery.
        if is_frozen or (self._was_frozen and has_ended):
            return Observation(holds=True, seen=f"{self} was frozen")
        return Observation(holds=False, seen=f"processes of {self} are still running")

    def observe_end(self, current: Object | None) -> Observation:
        """Whether the signalled processes have ended, or else the container. ``current`` is the pod now."""
        if self._signalled_processes():
            problem = "is still running; the first process of a container ignores a signal that it does not handle"
            return Observation(holds=False, seen=f"a process of {self} {problem}")

        if current and self._may_back_off() and not self._processes():
            return self._restart_at_once(current)
        if not self._signalled and self._is_running(current):
            return Observation(holds=False, seen=f"{self} was not restarted")
        return Observation(
            holds=True, seen=f"{'a process of ' if self._signalled else ''}{self} ended"
        )

    def end_back_off(self) -> None:
        """Lets a container that has ended start at once. The kubelet delays each restart after the first, by 10 s up to
        five minutes, but only while it finds a container that has ended."""
        if self._may_back_off() and not self._has_no_back_off:
            earlier = value_at(self._status, "lastState.terminated.containerID")
            for container in filter(None, (earlier, self.id)):
                self._require_provider().remove_container(self.node, container)
            self._has_no_back_off = True

    def _restart_at_once(self, current: Object) -> Observation:
        self.end_back_off()
        status = status_of(current, self.name) or {}
        if (
            status.get("containerID") not in {None, "", self.id}
            and "waiting" not in status["state"]
        ):
            return Observation(holds=True, seen=f"{self} was restarted")

        # The kubelet may have started its delay already, and does not react to the removal.
        meta = current["metadata"]
        change = {"metadata": {"uid": meta["uid"], "annotations": {RESTART_ANNOTATION: nonce("r")}}}
        with ApiError.suppress(404, 409, 422):  # the pod has been replaced
            self.cluster.resource("v1", "Pod").patch(meta["name"], change, meta["namespace"])
        return Observation(holds=False, seen=f"{self} has ended, and was not started again")

    def _may_back_off(self) -> bool:
        return bool(self._status.get("restartCount")) and self._provider() is not None

    def _is_running(self, current: Object | None) -> bool:
        status = status_of(current or {}, self.name) or {}
        return status.get("containerID") == self.id and "running" in (status.get("state") or {})

    def _provider(self) -> SupportsProcesses | None:
        provider: object = self.cluster.provider.faults(self.cluster.state)
        return provider if isinstance(provider, SupportsProcesses) else None

    def _require_provider(self) -> SupportsProcesses:
        provider = self._provider()
        if provider is None:
            problem = (
                f"the provider of cluster {self.cluster.name} cannot send a signal to a process"
            )
            raise NotEvaluated(problem, allowed=["kind"])
        return provider

    def _processes(self) -> list[Process]:
        return self._require_provider().processes(self.node, self.id)

    def _signalled_processes(self) -> list[Process]:
        if not self._signalled:
            return []
        return [process for process in self._processes() if process.pid in self._signalled]

    def _pids(self, name: str) -> list[str]:
        processes = self._processes()
        if not processes:
            raise Inconclusive(f"{self} is not running")
        if not name:
            return [processes[0].pid]

        pids = [process.pid for process in processes if process.name == name[:_NAME_LENGTH]]
        if not pids:
            names = sorted({process.name for process in processes})
            raise UsageError(f"{self} has no process of this name", value=name, allowed=names)
        return pids
