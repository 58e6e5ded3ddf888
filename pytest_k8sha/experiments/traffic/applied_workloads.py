"""Waits for the workloads that a test has applied, before its checks, traffic and faults."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs import conditions, wait
from pytest_k8sha.clusters.verbs.references import ObjectName
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError, WaitFailed, WaitTimeout
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import group_of, is_being_deleted, value_at
from pytest_k8sha.core.kubernetes.rollouts import is_on_delete, is_settled

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


def is_workload(obj: Object) -> bool:
    return obj["kind"] in wait.WITH_PODS and group_of(obj) in {"", "apps"}


def is_awaited(obj: Object) -> bool:
    """Whether a test's next step waits for an applied object."""
    return is_workload(obj) or (obj["kind"] == "Service" and not group_of(obj))


def is_custom(obj: Object) -> bool:
    """Whether an object is a custom resource: its group has a dot, apart from a final ``.k8s.io``."""
    return "." in group_of(obj).removesuffix(".k8s.io")


def await_ready(
    cluster: ConnectedCluster, objects: Iterable[Object], timeout: float
) -> list[dict[str, str]]:
    """Waits until each object is ready, gone, or certain not to start, and until its Services are routed. Returns a row
    for each that is not ready."""
    deadline = clock.Deadline(timeout)
    rows = []
    started = []
    for obj in objects:
        try:
            target = ObjectName.parse(cluster.client, obj, "")
            waiting = wait.Wait(cluster.client, target, _GOAL, uncopied={}, steady=0.0)
            started.append(waiting.run(deadline.left))
        except WaitFailed, WaitTimeout:
            name = f"{obj['kind']} {obj['metadata']['namespace']}/{obj['metadata']['name']}"
            rows.append({"workload": name, "state": _state(cluster, obj)})

    cluster._await_routing(filter(None, started), deadline.left)  # noqa: SLF001 - not for tests
    return rows


def _has_started(obj: Object | None) -> tuple[bool, str]:
    """Like `conditions.readiness`, but does not wait for what will not happen by itself."""
    if obj is None or is_being_deleted(obj) or value_at(obj, "spec.paused"):
        return True, ""
    if not is_workload(obj) and not (condition(obj, "Ready") or condition(obj, "Available")):
        return True, ""

    ready, state = conditions.readiness(obj)
    if obj["kind"] in {"StatefulSet", "DaemonSet"} and is_on_delete(obj):
        ready = is_settled(obj)
    return ready, state


_GOAL = conditions.Goal("is ready", _has_started, ready=True)


def _state(cluster: ConnectedCluster, obj: Object) -> str:
    """Describes why an object is not ready.

    Gives only counts and reasons, because messages and logs may quote a secret.
    """
    if is_workload(obj):
        with suppress(K8shaError):
            current = cluster.get(obj)
            failures = wait.explain(cluster.client, current)[: wait.SHOWN]
            reasons = [f"{failure.subject}: {failure.reason}" for failure in failures]
            return "; ".join([_has_started(current)[1], *reasons])

    return "it does not report that it is ready"
