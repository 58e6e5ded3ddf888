"""Helpers of the container rules: field paths, injected containers and probe handlers."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.models.admission.injectors import by_placeholder_image

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload

_HANDLERS = ("httpGet", "tcpSocket", "exec", "grpc")


def field_path(workload: Workload, container: Mapping[str, Any], *path: str) -> str:
    """Returns the path of a container's field in the workload's manifest."""
    kind = "containers" if container in workload.containers else "initContainers"
    return ".".join([f"spec.template.spec.{kind}[name={container.get('name')}]", *path])


def is_placeholder(container: Object) -> bool:
    """Whether a mutating webhook fills in this container when a pod is created."""
    return str(container.get("image")) in by_placeholder_image()


def injected_containers(inventory: Inventory, workload: Workload) -> list[Object]:
    """The containers of the workload's pods that admission added or completed."""
    declared = {c.get("name") for c in long_running(workload.pod) if not is_placeholder(c)}
    return [c for c in inventory.running_containers(workload) if c.get("name") not in declared]


def skip_placeholder(workload: Workload, container: Object) -> Finding:
    """Returns the finding for a container whose real settings only a webhook knows."""
    reason = f"a webhook completes this container (image: {container.get('image')}), and no pod shows the result"
    return Finding.skipped(f"{workload} container {container.get('name')}", reason, about=workload)


def injector_remedy(container: Object, change: str) -> str:
    """Directs a change to the webhook that injects a container, since the workload does not declare it."""
    return f"{change} in the configuration of the webhook that injects container {container.get('name')}"


def handlers_of(
    probe: Mapping[str, Any], ports: Mapping[Any, Any] = MappingProxyType({})
) -> list[tuple[str, Any]]:
    """Returns a probe's handlers with defaults applied. ``ports`` maps the container's port names to numbers."""
    handlers = []
    for name in _HANDLERS:
        handler = probe.get(name)
        if handler is not None:
            defaults = {"path": "/", "scheme": "HTTP"} if name == "httpGet" else {}
            port = (
                {"port": ports.get(handler["port"], handler["port"])} if "port" in handler else {}
            )
            handlers.append((name, {**defaults, **handler, **port}))
    return handlers


def describe_handler(probe: Mapping[str, Any]) -> str:
    """Describes the action of a probe or lifecycle hook, such as ``GET /healthz on port 80``."""
    for name, handler in handlers_of(probe):
        if name == "httpGet":
            return f"GET {redact_text(handler.get('path'), 'path')} on port {handler.get('port')}"
        if name == "exec":
            return f"exec {redact_text(handler.get('command'), 'command')}"
        return f"{name} {handler.get('port')}"
    return "nothing"
