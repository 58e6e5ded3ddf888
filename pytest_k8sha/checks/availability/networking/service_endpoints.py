"""Finds Services that have endpoints at which nothing answers: the pods of another program, or a wrong port."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.routes import ingress_references
from pytest_k8sha.clusters.dependencies.settings import config_map_names
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.endpoints import is_headless
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.ports import (
    declared_numbers,
    numbers_by_name,
    ports_of,
    protocol_of,
    target_of,
    target_port_number,
)
from pytest_k8sha.core.kubernetes.probes import PROBES
from pytest_k8sha.models.workloads import ports, remedies
from pytest_k8sha.models.workloads.container_fields import is_placeholder
from pytest_k8sha.models.workloads.results import uncertain
from pytest_k8sha.models.workloads.state import is_metrics_port, is_monitoring_port

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload

OTHER_PODS = "selects-other-pods"
WRONG_PORT = "wrong-target-port"
_RULE = "each endpoint of a Service answers on its target port"
_COMPARED = 8
"""Limits the workloads that are examined for a selector that matches many."""


def dead_endpoints(
    inventory: Inventory, service: Object, workloads: list[Workload], jobs: list[Workload]
) -> Iterator[Finding]:
    """Yields the failures of a Service that selects these running workloads, and these Jobs and CronJobs."""
    spec = service["spec"]
    # The clients of a headless Service choose the pod and the port themselves.
    if not workloads or is_headless(service):
        return

    yield from _other_pods(service, workloads, jobs)
    yield from _pods_of_another_service(inventory, service, workloads)
    yield from _pods_without_named_ports(inventory, service, workloads)
    for port in spec.get("ports") or ():
        findings = [_wrong_port(inventory, service, port, workload) for workload in workloads]
        wrong = [finding for finding in findings if finding is not None]
        if len(wrong) == len(findings):
            yield wrong[0]


def _other_pods(
    service: Object, workloads: list[Workload], jobs: list[Workload]
) -> Iterator[Finding]:
    """Reports the selected pods that show no sign of a server, next to those of one."""
    # A pod without the port is an endpoint for a number, but not for a name.
    numbered = []
    for port in service["spec"].get("ports") or ():
        if isinstance(target_of(port), int) and not is_metrics_port(port):
            numbered.append(target_of(port))
    if not numbered or len(workloads) + len(jobs) < 2:
        return

    target = numbered[0]
    server = next((workload for workload in workloads if _shows_port(workload, target)), None)
    others = [job for job in jobs if not _shows_port(job, target)]
    if server:
        others += [workload for workload in workloads if _is_worker(workload, server)]

    # The names of Jobs often have a revision, so the code has only the kind.
    for kind, other in {other.kind: other for other in reversed(others)}.items():
        seen = (
            f"besides {server or workloads[0]}, it selects the pods of {other}, which neither declare nor probe "
            f"port {target}; while they run, they get a share of the connections"
        )
        remedy = (
            f"give port {target} a name in the containers of {server or workloads[0]}, and when that is rolled out, "
            f"use the name as targetPort; or give the pods of {other} labels that the Service does not select, and "
            "keep them in the NetworkPolicies that they need"
        )
        yield Finding.failed(
            service,
            seen,
            rule=_RULE,
            remedy=remedy,
            related=[other],
            field="spec.ports",
            code=f"{OTHER_PODS}:{kind}",
        )


def _pods_of_another_service(
    inventory: Inventory, service: Object, workloads: list[Workload]
) -> Iterator[Finding]:
    """Reports a Service that shares its selector with another, although each is named after its own workload."""
    own = next((workload for workload in workloads if workload.name == name_of(service)), None)
    if own is None:
        return

    selector = service["spec"]["selector"]
    for other in workloads:
        if other.name == own.name or not _gets_connections(other, service):
            continue

        namesakes = [each for each in inventory.services_of(other) if name_of(each) == other.name]
        if any(each["spec"]["selector"] == selector for each in namesakes):
            yield Finding.failed(
                service,
                f"besides {own}, it selects the pods of {other}, whose own Service has the same selector",
                rule=_RULE,
                remedy=f"add a label that only the pods of {own} have to the selector; if they have none, first "
                "add one to their template, and wait for the rollout",
                related=[other],
                field="spec.selector",
                code=f"{OTHER_PODS}:Service",
            )
            return


def serves_only_others(inventory: Inventory, service: Object, workload: Workload) -> bool:
    """Whether a Service selects a workload, but sends all its connections to the pods of other workloads."""
    if _is_endpoint(inventory, workload, service):
        return False

    templates = inventory.indexes.template_labels(workload.namespace)
    selected = templates.select({"matchLabels": service["spec"]["selector"]})
    return any(_is_endpoint(inventory, other, service) for other in islice(selected, _COMPARED))


def _is_endpoint(inventory: Inventory, workload: Workload, service: Object) -> bool:
    """Whether selected pods get connections. A named target port leads only to the pods that have it."""
    targets = [target_of(port) for port in service["spec"].get("ports") or ()]
    if not targets or not all(isinstance(target, str) for target in targets):
        return True

    # An injected container may have the port.
    containers = [*long_running(workload.pod), *inventory.running_containers(workload)]
    return not numbers_by_name(containers).keys().isdisjoint(targets)


def _pods_without_named_ports(
    inventory: Inventory, service: Object, workloads: list[Workload]
) -> Iterator[Finding]:
    """Reports the backend of an Ingress if it also selects pods that have none of its named target ports.

    Kubernetes leaves such pods out. Some ingress controllers look the name up in the first selected pod.
    """
    if len(workloads) < 2:
        return

    servers = [workload for workload in workloads if _is_endpoint(inventory, workload, service)]
    others = [workload for workload in workloads if workload not in servers]
    if not (servers and others and _is_ingress_backend(inventory, service)):
        return

    finding = Finding.failed(
        service,
        f"besides {servers[0]}, it selects the pods of {others[0]}, which have none of its named target ports; "
        "an ingress controller that looks the port up in one of those finds no backend",
        rule=_RULE,
        remedy=remedies.for_object(
            service,
            f"add to spec.selector a label that all pods with the port have, and those of {others[0]} lack",
        ),
        related=[others[0]],
        field="spec.selector",
        code=f"{OTHER_PODS}:named-port",
        title=f"{{object}} also {{selects|select}} the pods of {others[0]}, which do not have the target port",
    )
    yield uncertain(finding)


def _is_ingress_backend(inventory: Inventory, service: Object) -> bool:
    for ingress in inventory.ingresses:
        if ingress["metadata"].get("namespace") == service["metadata"].get("namespace"):
            backends = ingress_references(ingress.get("spec") or {})
            if any(backend.get("name") == name_of(service) for _, backend in backends):
                return True
    return False


def _gets_connections(workload: Workload, service: Object) -> bool:
    """Whether the selected pods of a workload are endpoints for a port that is not only for metrics."""
    for port in service["spec"].get("ports") or ():
        if target_port_number(port, workload.pod) and not is_metrics_port(port):
            return True
    return False


def _shows_port(workload: Workload, port: int) -> bool:
    containers = long_running(workload.pod)
    return port in declared_numbers(containers) | ports.probed(containers)


def _is_worker(workload: Workload, server: Workload) -> bool:
    """Whether a workload has no port at all, and runs another command than the server."""
    containers = long_running(workload.pod)
    if not workload.containers or declared_numbers(containers) or ports.probed(containers):
        return False

    command = command_line(workload.default_containers[0])
    return bool(command) and command not in map(command_line, server.containers)


def _wrong_port(
    inventory: Inventory, service: Object, port: Object, workload: Workload
) -> Finding | None:
    """Reports a port of a Service if the pods of a workload show that they listen elsewhere."""
    containers = long_running(workload.pod)
    target = target_of(port)
    protocols = set()
    for entry in ports_of(containers):
        if target in {entry.get("name"), entry.get("containerPort")}:
            protocols.add(protocol_of(entry))
    if protocols:
        return _wrong_protocol(service, port, workload, protocols)

    if not isinstance(target, int) or target in ports.IMPLICIT_PORTS:
        return None

    # An injected container may have the port.
    containers += inventory.running_containers(workload)
    if target in declared_numbers(containers):
        return None
    if any(map(is_placeholder, containers)) or ports.mentions(_settings_text(containers), target):
        return None

    meant = _meant_port(inventory, service, port, workload)
    if not meant:
        return None

    finding = _failed(
        service,
        port,
        f"port {port['port']} leads to port {target}, which nothing in the pod template of {workload} names; "
        f"its pods declare port {meant}, to which no Service leads",
        f"set targetPort: {meant}; if the pods do listen on port {target}, declare it in their container instead",
    )
    if is_metrics_port(port) or not _listens_only_on(workload, meant):
        return uncertain(finding)
    return finding


def _settings_text(containers: list[Object]) -> str:
    parts = []
    for container in containers:
        parts += [container.get(field) for field in ("command", "args", "env", *PROBES)]
    return str(parts)


def _meant_port(inventory: Inventory, service: Object, port: Object, workload: Workload) -> int:
    """Returns the declared port that no Service uses, and that a Service's port seems to mean; 0 if there is none."""
    used = set[object]()
    for other in inventory.services_of(workload):
        if not is_headless(other):
            used.update(map(target_of, other["spec"].get("ports") or ()))

    is_only_port = len(service["spec"]["ports"]) == 1 and not is_monitoring_port(port)
    for entry in ports_of(long_running(workload.pod)):
        number: int = entry.get("containerPort", 0)
        if used & {number, entry.get("name")}:
            continue

        has_same_name = port.get("name") and entry.get("name") == port["name"]
        is_for_requests = not is_monitoring_port(entry) and number not in ports.IMPLICIT_PORTS
        if has_same_name or (is_only_port and is_for_requests):
            return number
    return 0


def _listens_only_on(workload: Workload, port: int) -> bool:
    """Whether a setting or a probe confirms a declared port, and no unread configuration may add another."""
    containers = long_running(workload.pod)
    for container in containers:
        if any(setting.port == port for setting in ports.listen_settings(container)):
            return True

    is_redacted = "redacted-" in _settings_text(containers)  # on a copy
    has_unread_settings = is_redacted or any(config_map_names(workload.pod))
    return port in ports.probed(containers) and not has_unread_settings


def _wrong_protocol(
    service: Object, port: Object, workload: Workload, protocols: set[str]
) -> Finding | None:
    """Reports a port of a Service whose target the pods declare only for other ``protocols``."""
    protocol = protocol_of(port)
    target = target_of(port)
    if protocol in protocols:
        return None

    # A name is looked up together with its protocol. For a number, a declaration is only a hint: TCP is its default,
    # and a server of both protocols often declares one.
    if isinstance(target, int):
        siblings = [each for each in service["spec"]["ports"] if target_of(each) == target]
        is_probed = target in ports.probed(long_running(workload.pod))
        if "TCP" in protocols or len(siblings) > 1 or is_probed:
            return None

    finding = _failed(
        service,
        port,
        f"port {port['port']} is for {protocol}, but {workload} declares its target port {target} for {min(protocols)}",
        f"make the protocols agree; if the pods serve both, declare a port for {protocol} too, and target that one",
    )
    return replace(finding, code=f"{finding.code}/{protocol}")


def _failed(service: Object, port: Object, seen: str, remedy: str) -> Finding:
    return Finding.failed(
        service,
        seen,
        rule=_RULE,
        remedy=remedies.for_object(service, remedy),
        field=f"spec.ports[{service['spec']['ports'].index(port)}]",
        code=f"{WRONG_PORT}:{port['port']}",
    )
