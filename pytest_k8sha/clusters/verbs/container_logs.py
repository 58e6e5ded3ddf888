"""Container logs: complete for tests, and a redacted tail for error messages."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.simulated_nodes import require_real_node
from pytest_k8sha.clusters.verbs.images import containers
from pytest_k8sha.core.errors import K8shaError, NodesSimulated, UsageError
from pytest_k8sha.core.kubernetes.pod_status import all_container_statuses
from pytest_k8sha.core.safety.secret_masks import Masks

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object

TAIL = 10
"""The number of log lines in a message."""
_LONGEST = 300


def containers_of(pod: Object, name: str = "", *, restarted: bool = False) -> list[str]:
    """Returns the started containers of a pod, init containers first, or only the named one. With ``restarted``,
    returns only those that have restarted."""
    statuses = all_container_statuses(pod)
    started = [
        s
        for s in statuses
        if s.get("restartCount") or not (restarted or (s.get("state") or {}).get("waiting"))
    ]
    return [status["name"] for status in started if name in {"", status["name"]}]


def require_container(name: str, obj: Object, pods: list[Object]) -> None:
    """Raises `UsageError` if neither an object nor its pods have this container. Its log would look empty."""
    __tracebackhide__ = True
    declared = {container["name"] for container in containers([obj, *pods])}
    if declared and name not in declared:
        raise UsageError("there is no such container", value=name, allowed=declared)


def read(client: Client, pod: Object, container: str, **query: Any) -> str:
    """The log of one container. ``query`` is that of the API, such as ``tailLines``. Raises `ApiError`, and
    `NodesSimulated` without requesting the log."""
    require_real_node(client, pod)
    meta = pod["metadata"]
    text = client.get(
        f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}/log",
        container=container,
        **query,
    )
    return str(text)


def last_lines(
    client: Client, namespace: str, pods: Iterable[Object], pod: str, container: str
) -> list[str]:
    """Returns a header line and the tail of a container's log, with the values of the namespace's Secrets redacted. The
    log is omitted if the Secrets cannot be read."""
    chosen = next((p for p in pods if p["metadata"]["name"] == pod), None)
    if chosen is None or not container:
        return []

    masks = Masks()
    try:
        secrets = client.resource("v1", "Secret").list(namespace)
        config_maps = client.resource("v1", "ConfigMap").list(namespace)
        masks.learn(secrets, config_maps, [chosen])
        lines = masks.text(read(client, chosen, container, tailLines=TAIL)).splitlines()
    except NodesSimulated:
        return [f"{pod} is on a simulated node and has no log"]
    except K8shaError as error:
        return [f"the log of {pod}, container {container}, cannot be shown: {error}"]

    if not lines:
        return [f"the log of {pod}, container {container}, is empty"]

    return [
        f"the last lines of {pod}, container {container}:",
        *(f"  {line[:_LONGEST]}" for line in lines),
    ]
