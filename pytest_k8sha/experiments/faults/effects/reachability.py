"""Finds out which addresses answer a pod, with whichever tool its images contain. Nothing is installed in the pod."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.core.errors import Inconclusive, RequestError
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.faults.effects.meters import name_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.providers.base import Address
    from pytest_k8sha.core.kubernetes.objects import Object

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
    """Opens connections from one pod. Any of its containers will do, because they share its network."""

    def __init__(self, cluster: ConnectedCluster, pod: Object) -> None:
        self._cluster = cluster
        self._pod = pod
        self._tools = [
            (container["name"], program)
            for container in pod["spec"]["containers"]
            for program in PROGRAMS
        ]

    def reaches(self, addresses: Sequence[Address]) -> list[Address]:
        """Returns the addresses that answer. Raises `Inconclusive` if no container has a tool that works."""
        answers = parallel_map(self._answers, addresses, workers=MAX_PARALLEL)
        return [address for address, answer in zip(addresses, answers, strict=True) if answer]

    def _answers(self, address: Address) -> bool:
        meta = self._pod["metadata"]
        errors = []
        values = {"{host}": address.ip, "{port}": str(address.port), "{address}": str(address)}
        for tool in self._tools:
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
                # This tool works, so it is tried first for the next address.
                self._tools = [tool, *(other for other in self._tools if other != tool)]
                return answer
            errors.append(f"exit code {result.code}: {result.stderr.strip()[:200]}")

        problem = f"cannot test the connection from {name_of(self._pod)} to {address}: {errors[0]}"
        remedy = "allow pods/exec, and run a container that has nc, python3, or bash and timeout in the pod"
        raise Inconclusive(problem, remedy=remedy)
