"""One container of a pod, with its spec and its status."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.containers import all_containers, long_running
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import all_container_statuses
from pytest_k8sha.systems.helm.releases.pod_failures import PodFailure

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(frozen=True)
class Container:
    workload: Key
    pod: Object
    spec: Object
    status: Object

    @property
    def name(self) -> str:
        return str(self.spec["name"])

    @property
    def restarts(self) -> int:
        return int(self.status.get("restartCount", 0))

    @property
    def run_id(self) -> tuple[str, str, int]:
        """Changes with each restart."""
        return self.pod["metadata"]["uid"], self.name, self.restarts

    @property
    def is_running(self) -> bool:
        return value_at(self.status, "state.running") is not None

    @property
    def has_completed(self) -> bool:
        """Whether it has succeeded, and is meant to end."""
        keeps_running = self.spec in long_running(self.pod["spec"])
        if keeps_running and self.pod["spec"]["restartPolicy"] == "Always":
            return False
        return bool(value_at(self.status, "state.terminated.exitCode") == 0)

    def failure(self, code: str, text: str, remedy: str, timeout: float) -> PodFailure:
        pod = name_of(self.pod)
        return PodFailure(self.workload, code, text, remedy, timeout, pod=pod, container=self.name)


def containers_of(workload: Key, pods: list[Object]) -> list[Container]:
    """Returns the containers that have a status. The init containers of each pod come first."""
    containers = []
    for pod in pods:
        specs = {spec["name"]: dict(spec) for spec in all_containers(pod["spec"])}
        for status in all_container_statuses(pod):
            containers.append(Container(workload, pod, specs[status["name"]], status))
    return containers
