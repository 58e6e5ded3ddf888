"""Finds out which addresses answer a pod, with whichever tool its images contain. Nothing is installed in the pod."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import partial
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.core.errors import Inconclusive, RequestError
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.faults.effects.meters import name_of
from pytest_k8sha.experiments.faults.network.meter import as_round_trips

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.providers.base import Address
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.network.sides import Host

_PYTHON = "import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), 2)"
PROGRAMS = (
    (
        "timeout",
        "2",
        "env",
        "LC_ALL=C",
        "bash",
        "-c",
        'exec 3<> "/dev/tcp/$0/$1"',
        "{host}",
        "{port}",
    ),
    ("nc", "-v", "-z", "-w", "2", "{host}", "{port}"),
    ("python3", "-c", _PYTHON, "{host}", "{port}"),
    ("agnhost", "connect", "{address}", "--timeout=2s"),
    ("/agnhost", "connect", "{address}", "--timeout=2s"),
    ("wget", "-T", "2", "-t", "1", "-O", "/dev/null", "{address}"),
)
"""Commands that open a TCP connection within two seconds, and tell a refusal from a timeout."""

MAX_PARALLEL = 8

_TIMED_OUT = 124
"""The exit code of ``timeout``."""

_NO_ANSWER = re.compile(r"timed out|^TIMEOUT$|no route to host|unreachable", re.IGNORECASE)


def answered(result: ExecResult) -> bool | None:
    """Whether the address answered one of the `PROGRAMS`. A refusal is an answer. None if the program failed for
    another reason, which proves nothing about the network."""
    output = (result.stderr + result.stdout).strip()
    if result.code == 0 or "refused" in output.lower():
        return True
    if result.code == _TIMED_OUT or _NO_ANSWER.search(output):
        return False
    return None


class Reachability:
    """Opens connections from pods. Any container of a pod will do, because they share its network."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        self._cluster = cluster
        self._working: dict[str, tuple[str, tuple[str, ...]]] = {}
        """The container and the program that have worked in each pod, which are tried first."""

    def reaches(self, pod: Object, addresses: Sequence[Address]) -> list[Address]:
        """Returns the addresses that answer. Raises `Inconclusive` if no container has a tool that works."""
        answers = parallel_map(partial(self._answers, pod), addresses, workers=MAX_PARALLEL)
        return [address for address, answer in zip(addresses, answers, strict=True) if answer]

    def round_trips(
        self, source: Host, addresses: Sequence[Address], *_: float
    ) -> list[list[float]]:
        return as_round_trips(addresses, self.reaches(source.pod, addresses))

    def stop(self) -> None:
        """Does nothing: each command has ended."""

    def _answers(self, pod: Object, address: Address) -> bool:
        meta = pod["metadata"]
        tools = list(
            product([container["name"] for container in pod["spec"]["containers"]], PROGRAMS)
        )
        tools.sort(key=lambda tool: tool != self._working.get(meta["uid"]))

        errors = []
        values = {"{host}": address.ip, "{port}": str(address.port), "{address}": str(address)}
        for tool in tools:
            container, program = tool
            command = [values.get(argument, argument) for argument in program]
            try:
                result = execute(
                    self._cluster.client,
                    meta["name"],
                    meta["namespace"],
                    command,
                    container=container,
                )
            except RequestError as error:
                errors.append(str(error))
                continue

            answer = answered(result)
            if answer is not None:
                self._working[meta["uid"]] = tool
                return answer
            errors.append(f"exit code {result.code}: {result.stderr.strip()[:200]}")

        problem = f"cannot test the connection from {name_of(pod)} to {address}: {errors[0]}"
        remedy = "allow pods/exec, and run a container that has nc, python3, or bash and timeout in the pod"
        raise Inconclusive(problem, remedy=remedy)
