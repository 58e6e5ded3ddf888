"""The workloads of a cluster and their ready pods, before a disaster and after the restore."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.extension import is_being_deleted, name_of

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Object

KINDS = {
    "Deployment": ("readyReplicas", "spec", "replicas"),
    "StatefulSet": ("readyReplicas", "spec", "replicas"),
    "DaemonSet": ("numberReady", "status", "desiredNumberScheduled"),
}
"""For each kind, the fields that hold the number of ready pods and the desired number."""


class Pods(NamedTuple):
    """The number of ready and of desired pods of a workload."""

    ready: int
    wanted: int


def ready(
    cluster: ConnectedCluster, count: Callable[[Object], int] | None = None
) -> dict[str, Pods]:
    """Returns the pod counts of each workload that is not being deleted, by ``KIND NAMESPACE/NAME``. If ``count`` is
    set, it counts the ready pods instead of the workload's status."""
    listed = cluster.resource("v1", "Namespace").list()
    namespaces = {name_of(item) for item in listed if not is_being_deleted(item)}

    pods = {}
    for kind, (ready_field, part, wanted_field) in KINDS.items():
        for workload in cluster.resource("apps/v1", kind).list():
            namespace = workload["metadata"]["namespace"]
            if is_being_deleted(workload) or namespace not in namespaces:
                continue

            ready_pods = count(workload) if count else _number(workload, "status", ready_field)
            wanted = _number(workload, part, wanted_field)
            pods[f"{kind} {namespace}/{name_of(workload)}"] = Pods(ready_pods, wanted)
    return pods


def _number(workload: Object, part: str, field: str) -> int:
    fields = workload.get(part) or {}
    return int(fields.get(field) or 0)


def workloads_in_snapshot(before: Mapping[str, Pods], content: Iterable[bytes]) -> dict[str, Pods]:
    """Returns the workloads that a snapshot contains, based on its keys (``/registry/deployments/NAMESPACE/NAME``). A
    restore cannot recover any others."""
    stored = set(map(path_of_key, content))
    return {name: pods for name, pods in before.items() if path_of(name) in stored}


def path_of(name: str) -> str:
    """Converts ``Deployment shop/web`` to ``deployments/shop/web``."""
    return name.lower().replace(" ", "s/")


def path_of_key(key: bytes) -> str:
    """Converts ``/registry/deployments/shop/web`` to ``deployments/shop/web``."""
    return b"/".join(key.split(b"/")[-3:]).decode("utf-8", "replace")


def unready_workloads(
    before: Mapping[str, Pods], now: Mapping[str, Pods], *, scaled: bool = False
) -> list[str]:
    """Describes the workloads that are missing or have fewer ready pods than before. With ``scaled``, a user may have
    scaled them since the snapshot, so they need at most their current desired number."""
    problems = []
    for name, (count, _) in sorted(before.items()):
        if name not in now:
            problems.append(f"{name} does not exist")
        elif now[name].ready < (min(count, now[name].wanted) if scaled else count):
            problems.append(f"{name} has {now[name].ready} ready pods, and had {count}")
    return problems
