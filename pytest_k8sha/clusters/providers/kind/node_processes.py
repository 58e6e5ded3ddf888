"""The processes inside a node container: its kubelet, and the containers of its pods."""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.base import Process
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.kind.engine import Engine

_CTR = ("ctr", "--namespace=k8s.io")
"""The namespace of containerd that the kubelet's containers live in."""

_REMOVE_CONTAINER = (
    *("curl", "--silent", "--show-error", "--fail", "--max-time", "30", "--noproxy", "*"),
    *("--unix-socket", "/run/containerd/containerd.sock", "--http2-prior-knowledge"),
    *("--header", "Content-Type: application/grpc", "--header", "TE: trailers"),
    *("--data-binary", "@-", "--output", "/dev/null"),
    "http://localhost/runtime.v1.RuntimeService/RemoveContainer",
)
"""Calls the CRI, whose containers ``ctr`` cannot remove. Not every node image has ``crictl``."""

_UNIT = "kubelet"
_DEADLINE = 90.0


class NodeProcesses:
    """Controls the processes inside nodes. A container is identified by the id in its pod's status."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine

    def stop_kubelet(self, node: str) -> None:
        """Ends the kubelet and keeps it down; the containers go on. Idempotent."""
        self._engine.execute(node, "systemctl", "stop", _UNIT)

    def start_kubelet(self, node: str) -> None:
        """Idempotent. Raises `WaitTimeout` if the kubelet does not start; the timeout allows for a booting node."""

        def active() -> bool:
            self._engine.execute(node, "systemctl", "start", "--no-block", _UNIT, check=False)
            state = self._engine.execute(
                node, "systemctl", "is-active", "--quiet", _UNIT, check=False
            )
            return state.code == 0

        eventually(active, what=f"the kubelet on {node} is active", timeout=_DEADLINE, interval=0.3)

    def kill(self, node: str, container: str) -> None:
        """SIGKILL to every process of a container; its kubelet makes another one. Raises `ProgramFailed` when it does
        not run."""
        self._engine.execute(
            node, *_CTR, "tasks", "kill", "--signal", "SIGKILL", "--all", plain(container)
        )

    def freeze(self, node: str, container: str) -> None:
        """SIGSTOP to every process of a container: it holds its connections and answers nothing.

        The cgroup freezer is not used, because the kubelet could then not kill the container. Raises
        `EnvironmentFailure` if there is nothing to freeze.
        """
        stopped: set[str] = set()

        def all_are() -> bool:
            pids = self._pids(node, container)
            if not pids:
                raise EnvironmentFailure(f"no process of the container {container} runs on {node}")

            new_pids = set(pids) - stopped  # since the last poll; an exited process does not matter
            if new_pids:
                self.signal(node, sorted(new_pids), "STOP")
                stopped.update(new_pids)
            return not new_pids

        condition = f"every process of the container {container} is stopped"
        eventually(all_are, what=condition, timeout=_DEADLINE, interval=0.01)

    def thaw(self, node: str, container: str) -> None:
        """Nothing happens when the container is gone."""
        pids = self._pids(node, container)
        if pids:
            self.signal(node, pids, "CONT")

    def signal(self, node: str, pids: Sequence[str], name: str) -> None:
        """A process that has ended meanwhile is no error."""
        self._engine.execute(node, "kill", f"-{name}", *pids, check=False)

    def processes(self, node: str, container: str) -> list[Process]:
        pids = self._pids(node, container)
        if not pids:
            return []

        command = "ps", "-o", "pid=,stat=,comm=", "--sort=start_time,pid", "-p", ",".join(pids)
        processes = []
        for line in self._engine.execute(node, *command, check=False).stdout.splitlines():
            pid, state, name = line.split(maxsplit=2)
            if not state.startswith("Z"):
                processes.append(Process(pid, name, is_stopped=state.startswith("T")))
        return processes

    def remove(self, node: str, container: str) -> None:
        # A RemoveContainerRequest has the id as field 1, and gRPC puts a flag and the length before it.
        identifier = plain(container).encode()
        request = bytes([0x0A, len(identifier)]) + identifier
        frame = struct.pack("!BI", 0, len(request)) + request
        self._engine.execute(node, *_REMOVE_CONTAINER, stdin=frame)

    def is_frozen(self, node: str, container: str) -> bool:
        """Whether the container's first process and its descendants are stopped. Exec probes start other processes."""
        pids = self._pids(node, container)
        if not pids:
            return False

        command = "ps", "-o", "pid=,ppid=,stat=", "--sort=start_time,pid", "-p", ",".join(pids)
        states: dict[str, str] = {}
        for pid, parent, state in map(
            str.split, self._engine.execute(node, *command, check=False).stdout.splitlines()
        ):
            if not states or parent in states:
                states[pid] = state

        return bool(states) and all(state.startswith("T") for state in states.values())

    def thaw_all(self, node: str) -> None:
        """Resumes every stopped process of the node; running processes are unaffected."""
        self._engine.execute(node, "bash", "-c", "kill -CONT -1", check=False)

    def main_pid(self, node: str, container: str) -> str:
        """The container's first process, by its number in the node. Raises `EnvironmentFailure` if it has none."""
        for line in self._engine.execute(node, *_CTR, "tasks", "ls").stdout.splitlines():
            task, pid, state = line.split()
            if task == plain(container) and state != "STOPPED":
                return pid
        raise EnvironmentFailure(f"no process of the container {container} runs on {node}")

    def _pids(self, node: str, container: str) -> list[str]:
        """The container's processes, by their numbers in the node; empty when it does not run."""
        completed = self._engine.execute(node, *_CTR, "tasks", "ps", plain(container), check=False)
        return [line.split()[0] for line in completed.stdout.splitlines() if line[:1].isdigit()]


def plain(container: str) -> str:
    """Strips the scheme from the container id in a pod's status (``containerd://ID``)."""
    return container.rpartition("//")[2]
