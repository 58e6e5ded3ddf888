"""Tests connectivity between pods from inside them, with whichever tool their images contain."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.faults.effects.before_after import (
    AttemptResult,
    BeforeAfterMeter,
    Command,
    port_of,
    run,
)
from pytest_k8sha.experiments.faults.effects.meters import name_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


_PYTHON = "import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), 2)"
PROGRAMS = (
    ("agnhost", "connect", "{host}:{port}", "--timeout=2s"),
    ("/agnhost", "connect", "{host}:{port}", "--timeout=2s"),
    ("nc", "-z", "-w", "2", "{host}", "{port}"),
    ("timeout", "2", "bash", "-c", 'exec 3<>"/dev/tcp/$0/$1"', "{host}", "{port}"),
    ("python3", "-c", _PYTHON, "{host}", "{port}"),
    ("wget", "-q", "-T", "2", "-O", "/dev/null", "http://{host}:{port}/"),
)
"""Commands that open a TCP connection within two seconds, and exit with 0 only on success."""


@dataclass(frozen=True)
class Path:
    """A connection from one pod to a TCP port that another pod declares."""

    source: Object
    target: Object
    port: int

    def __str__(self) -> str:
        return f"{name_of(self.source)} to {name_of(self.target)}:{self.port}"

    def commands(self) -> Iterator[Command]:
        """Yields each candidate command for each container, since all containers share the pod's network."""
        host = self.target["status"].get("podIP", "")
        meta = self.source["metadata"]
        for container in self.source["spec"]["containers"]:
            for program in PROGRAMS:
                argv = tuple(
                    argument.replace("{host}", host).replace("{port}", str(self.port))
                    for argument in program
                )
                yield Command(meta["namespace"], meta["name"], argv, container["name"])


def between(near: Sequence[Object], far: Sequence[Object]) -> list[Path]:
    """Returns paths between two groups, in either direction, that cover every pod. Empty if any pod has no path."""
    paths: dict[str, Path] = {}
    for pods, peers in ((near, far), (far, near)):
        for pod in pods:
            path = next(
                (Path(source, to, port_of(to)) for source, to in _pairs(pod, peers) if port_of(to)),
                None,
            )
            if path is None:
                return []
            paths[str(path)] = path
    return list(paths.values())


def _pairs(pod: Object, peers: Sequence[Object]) -> list[tuple[Object, Object]]:
    """Returns each (source, target) between a pod and one of its peers, in both directions."""
    return [
        pair
        for other in peers
        if name_of(other) != name_of(pod)
        for pair in ((pod, other), (other, pod))
    ]


class Paths(BeforeAfterMeter):
    """Checks that connections which worked before the fault now fail. Nothing is installed in the pods: the first
    command that succeeds on a path is used for all later attempts."""

    def __init__(self, cluster: ConnectedCluster, paths: Sequence[Path]) -> None:
        super().__init__("fails")
        self._cluster = cluster
        self._paths = {str(path): path for path in paths}
        self._commands: dict[str, Command] = {}

    def names(self) -> list[str]:
        return list(self._paths)

    def attempt(self, name: str) -> AttemptResult:
        if name in self._commands:
            return run(self._cluster, self._commands[name])

        failures = []
        for command in self._paths[name].commands():
            try:
                answer = run(self._cluster, command)
            except Inconclusive as error:  # usually the image lacks this tool
                failures.append(f"{command.argv[0]}: {error.problem}")
                continue

            if answer.worked:
                self._commands[name] = command
                return answer
            failures.append(f"{command.argv[0]}: {answer.said}")

        raise Inconclusive(f"no tool in the pod could open a connection ({'; '.join(failures)})")
