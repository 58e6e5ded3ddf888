"""Says why the pods of a hook or a workload do not run, and how long to wait before that counts."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import condition, is_condition_true
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.systems.helm.releases import simulation
from pytest_k8sha.systems.helm.releases.objects import pods_of

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object

_CREATION_RETRY = 3.0
"""Seconds after which a refused pod stays refused, where no program could create what it lacks."""
_SCHEDULING_RETRY = 12.0
"""Seconds. The scheduler retries within 10 seconds."""


@dataclass(frozen=True)
class PodFailure:
    """Why a hook or a workload is not ready. It is permanent once it has lasted for ``timeout`` seconds."""

    key: Key
    code: str
    text: str
    remedy: str = ""
    timeout: float = pod_diagnosis.NEVER
    depends_on_cluster: bool = False
    """Whether the cause may be the test cluster, such as its nodes or its access to a registry."""
    pod: str = ""
    container: str = ""
    """With ``pod``, the container whose log has details."""
    log: tuple[str, ...] = ()

    def __str__(self) -> str:
        return "\n".join([f"{self.key}: {self.text}", *self.log])


def diagnose(
    cluster: Cluster, workload: Object, neighbours: list[Object], events: list[Object]
) -> PodFailure | None:
    """Returns what keeps a workload, a Job or a pod from running. ``neighbours`` are all pods of its namespace."""
    key = Key.of(workload)
    pods = pods_of(workload, neighbours)
    is_simulated = simulation.is_needed(cluster)

    refusal = pod_diagnosis.of_creation(workload, pods, neighbours, events)
    if refusal:
        text = f"its pods cannot be created: {refusal.own_message}"
        timeout = min(refusal.timeout, _CREATION_RETRY if is_simulated else 3 * pod_diagnosis.SOON)
        return PodFailure(key, "pod-refused", text, timeout=timeout)

    failure = next(pod_diagnosis.failures_of(pods, neighbours, events), None)
    has_failed = is_condition_true(workload, "Failed")
    if failure is None:
        if has_failed:
            reason = condition(workload, "Failed").get("reason")
            return PodFailure(key, "container-fails", f"it has failed: {reason}", timeout=0)
        return None

    if failure.reason == "Unschedulable":
        timeout = _SCHEDULING_RETRY if is_simulated else failure.timeout
        text = f"a pod fits no node of the test cluster: {failure.message}"
        return PodFailure(
            key, "unschedulable", text, failure.remedy, timeout, depends_on_cluster=True
        )

    if failure.image:
        return PodFailure(
            key,
            "no-image",
            failure.describe(is_own=True),
            failure.remedy,
            failure.timeout,
            depends_on_cluster=True,
        )

    timeout = 0 if has_failed else failure.timeout
    return PodFailure(
        key,
        "container-fails",
        failure.describe(is_own=True),
        "",
        timeout,
        pod=failure.pod,
        container=failure.container,
    )
