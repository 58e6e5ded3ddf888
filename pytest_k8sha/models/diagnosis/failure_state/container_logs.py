"""Collects the last log lines of containers, starting with unhealthy pods."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.simulated_nodes import is_simulated
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.models.diagnosis.failure_state import object_summary

if TYPE_CHECKING:
    from pytest_k8sha.models.diagnosis.failure_state.object_reader import Reader

MAX_CONTAINERS = 6
"""The maximum number of logs per namespace. Further ones are only counted."""
TAIL_LINES = 20
MAX_LOG_BYTES = 8192
"""The maximum size of one log. A truncated line is dropped, because a partial secret cannot be redacted."""


def tell(reader: Reader, namespace: str, pods: list[Object], first: Collection[str] = ()) -> None:
    """Adds the logs of a namespace to the reader's lines, starting with the pods that ``first`` names."""
    section = f"logs of {namespace}"
    simulated = _simulated(reader, pods) if pods else set()
    real = [pod for pod in pods if pod.get("spec", {}).get("nodeName", "") not in simulated]
    containers = sorted(_containers(real), key=lambda entry: name_of(entry[0]) not in first)
    for pod, container, previous in containers[:MAX_CONTAINERS]:
        name = name_of(pod)
        title = f"{name}/{container}" + (" before its restart" if previous else "")
        reader.at = f"log of {title}"
        if reader.clock.passed:
            reader.missing.append(f"{section}: no time was left for {title}")
            continue

        query = {
            "container": container,
            "tailLines": TAIL_LINES,
            "limitBytes": MAX_LOG_BYTES,
            "previous": previous or None,
        }
        try:
            text = reader.get(f"/api/v1/namespaces/{namespace}/pods/{name}/log", **query)
        except K8shaError as error:
            reader.missing.append(f"{section}: {title}: {error}")
            continue

        for line in reader.masks.text(whole_lines(text)).splitlines():
            reader.tell(section, f"{title}: {line}")

    if len(containers) > MAX_CONTAINERS:
        reader.missing.append(f"{section}: {len(containers) - MAX_CONTAINERS} more containers")
    if len(real) < len(pods):
        reader.missing.append(
            f"{section}: {len(pods) - len(real)} pods are on simulated nodes and have no logs"
        )


def whole_lines(text: Any) -> str:
    """Returns a log as text, without its last line if the server truncated it."""
    log = str(text)
    if len(log.encode()) < MAX_LOG_BYTES:
        return log
    return log.rpartition("\n")[0]


def _simulated(reader: Reader, pods: list[Object]) -> set[str]:
    """Returns the names of the nodes whose pods have no logs. The empty name stands for no node."""
    nodes = reader.list("nodes", "/api/v1/nodes") or []
    simulated = {name_of(node) for node in nodes if is_simulated(node)} | {""}
    if simulated != {""}:  # the list may be cut off, and KWOK is used for very large clusters
        listed = {name_of(node) for node in nodes}
        simulated |= {pod.get("spec", {}).get("nodeName", "") for pod in pods} - listed
    return simulated


def _containers(pods: list[Object]) -> Iterator[tuple[Object, str, bool]]:
    """Lists pod, container, and whether to read the previous container's log. The least healthy come first."""
    for pod in sorted(pods, key=lambda pod: not object_summary.pod(pod)[1]):
        for group in ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"):
            for status in pod.get("status", {}).get(group) or []:
                state = status.get("state") or {}
                if "running" in state or "terminated" in state:
                    yield pod, status["name"], False
                elif status.get("restartCount"):
                    yield pod, status["name"], True
