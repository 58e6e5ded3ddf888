"""The rule for probes that connect to a port on which the container does not listen."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.ports import declared_numbers, numbers_by_name, target_of
from pytest_k8sha.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.models.workloads import ports
from pytest_k8sha.models.workloads.container_fields import is_placeholder
from pytest_k8sha.models.workloads.state import is_monitoring_port

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.containers.pods import Container

_METRICS = re.compile("metrics|monitoring|prometheus")
PROBE_PORT = Rule(
    "LNT-123",
    "error",
    "A probe of a port on which the container does not listen",
    "The pod never becomes ready, or is restarted again and again. It is an error if a setting such as `--listen` or "
    "`PORT` confirms the declared port, and no sidecar or unread file can open another. Otherwise it is a warning.",
    "probe the port on which the program listens",
)


@lint_rule(PROBE_PORT, images=ALL_IMAGES)
def probe_ports(container: Container) -> Iterator[Finding]:
    """Reports each wrong port once, at the last probe that has it."""
    probes = {port: (probe, kind) for probe, kind, port in ports.network_probes(container.spec)}
    if not probes:
        return

    numbers = numbers_by_name([container.spec])
    for port, (probe, kind) in probes.items():
        at = container.location / probe / kind / "port"
        number = numbers.get(port, port)
        if isinstance(number, int):
            yield from _wrong_number(container, probe, number, at)
        elif not number.isdecimal() and "$" not in number and not is_placeholder(container.spec):
            message = f"its {probe} names the port {port}, which this container does not declare, so it cannot run"
            remedy = "use the name of a port of this container, or the number"
            # The kubelet ignores a liveness probe that it cannot run.
            is_ignored = _probes_of(container, port) == {"livenessProbe"}
            yield PROBE_PORT.failed(
                f"probe-port:{port}", at, message, remedy, "warning" if is_ignored else None
            )


def _probes_of(container: Container, port: object) -> set[str]:
    return {probe for probe, _, other in ports.network_probes(container.spec) if other == port}


def _wrong_number(container: Container, probe: str, port: int, at: FieldPath) -> Iterator[Finding]:
    """Reports a port that is bound only to the loopback address, or that no setting names."""
    settings = list(ports.listen_settings(container.spec))
    is_alone = _is_alone(container)

    # A proxy in another container may listen on the same port of the pod's address.
    for_port = [setting for setting in settings if setting.port == port]
    if for_port and is_alone and all(setting.is_loopback for setting in for_port):
        message = (
            f"{for_port[0].name} binds port {port} to the loopback address, but its {probe} connects to the "
            "address of the pod"
        )
        remedy = "listen on 0.0.0.0 if other pods may connect; otherwise use an exec probe"
        yield PROBE_PORT.failed(f"probe-port:{port}", at, message, remedy)
    else:
        yield from _unnamed_port(container, probe, port, at)


def _unnamed_port(container: Container, probe: str, port: int, at: FieldPath) -> Iterator[Finding]:
    settings = list(ports.listen_settings(container.spec))
    declared = declared_numbers(other.spec for other in container.pod.containers)
    is_alone = _is_alone(container)
    if (port in declared and not settings) or ports.mentions(container.pod.text, port):
        return

    for_health = [setting for setting in settings if setting.is_for_health]
    own = declared_numbers([container.spec])
    # A program with several ports for requests, such as a proxy, often has one more for its health.
    served = [entry for entry in container.spec.get("ports") or () if not is_monitoring_port(entry)]
    if not for_health and (port in ports.IMPLICIT_PORTS or len(served) > 1):
        return

    # A setting that moves the metrics says nothing about the port for health checks, which may have a default.
    for_metrics = _metrics_ports(container)
    for_requests = [setting for setting in settings if setting.port not in for_metrics]

    setting = next(iter(for_health or for_requests), None)
    if setting and port not in declared:
        is_confirmed = bool(for_health) or own == {setting.port}
        is_certain = is_confirmed and is_alone and not _has_unread_settings(container)
        evidence = f"{setting.name} sets port {setting.port}"
    elif setting and is_alone and own == {port} and not _is_for_monitoring(container):
        is_certain = False
        evidence = f"{setting.name} sets port {setting.port}"
    elif port not in declared and len(own) == 1 and _serves_only_declared_ports(container):
        is_certain = False
        evidence = f"the container and its Service have only port {min(own)}"
    else:
        return

    message = f"its {probe} connects to port {port}, which no setting names; {evidence}"
    meant = setting.port if setting else min(own)
    remedy = f"probe port {meant}; if the program listens on both ports, declare both"
    code = f"probe-port:{port}"
    yield PROBE_PORT.failed(code, at, message, remedy, None if is_certain else "warning")


def _is_alone(container: Container) -> bool:
    return sum(not other.is_init for other in container.pod.containers) == 1


def _metrics_ports(container: Container) -> set[int]:
    entries = container.spec.get("ports") or ()
    return {each.get("containerPort") for each in entries if _METRICS.search(str(each.get("name")))}


def _has_unread_settings(container: Container) -> bool:
    """Whether a file or a variable that the rule cannot see may open another port."""
    return bool(container.unseen_mounts) or container.may_import("MANAGEMENT_PORT")


def _is_for_monitoring(container: Container) -> bool:
    return all(map(is_monitoring_port, container.spec.get("ports") or ()))


def _serves_only_declared_ports(container: Container) -> bool:
    """Whether the pod has Services, and all of them lead to ports that this container declares for requests."""
    # A configuration file can turn on a health endpoint without naming its port.
    if container.unseen_mounts or container.files:
        return False
    if _is_for_monitoring(container) or declared_numbers([container.spec]) & ports.IMPLICIT_PORTS:
        return False

    pod = container.pod
    targets = set[object]()
    for service in pod.scope.by_name("", "Service", pod.namespace).values():
        if pod.is_selected_by(service):
            targets.update(map(target_of, value_at(service, "spec.ports") or ()))

    own = {*declared_numbers([container.spec]), *numbers_by_name([container.spec])}
    return bool(targets) and targets <= own
