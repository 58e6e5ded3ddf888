"""How long containers took to start, against the time after which a probe restarts them.

The status has the time at which a container began to run, and the time at which all containers last became ready. Their
difference is the duration of a start only if nothing else explains it.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.containers import native_sidecars
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.owners import is_mirror_pod
from pytest_k8sha.core.kubernetes.pod_status import long_running_statuses
from pytest_k8sha.core.kubernetes.probes import timing_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.models.admission.injectors import proxy_names
from pytest_k8sha.models.usage.figures import Figure

if TYPE_CHECKING:
    from pytest_k8sha.checks.availability.usage.scope import Scope
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.model import ObjectRef

CODES = ("start-time",)

_THRESHOLD = 0.8
_SHORTEST = 10
"""Seconds. A shorter start is mostly the kubelet's own delay."""


def figures(scope: Scope) -> Iterator[Figure]:
    for ref, pods in scope.workloads.items():
        slowest: dict[str, Figure] = {}
        for pod in pods:
            figure = _figure(ref, pod)
            if figure and figure.share >= slowest.get(figure.code, figure).share:
                slowest[figure.code] = figure
        yield from slowest.values()


def _figure(ref: ObjectRef, pod: Object) -> Figure | None:
    container = _last_to_start(pod)
    # The readiness of a control plane's pod follows that of its peers.
    if not container or is_mirror_pod(pod):
        return None

    seconds = _seconds_until_ready(pod, container["name"])
    if seconds < _SHORTEST or not _is_duration_of_start(seconds, container):
        return None

    name = container["name"]
    allowed = _allowed(container)
    mitigation = ""
    if container.get("startupProbe"):
        kind = "startup"
        failures = math.ceil(2 * allowed / timing_of(container["startupProbe"]).period)
        remedy = f"raise startupProbe.failureThreshold of container {name} to {failures}"
    else:
        kind = "liveness"
        remedy = (
            f"give container {name} a startupProbe with the test of its livenessProbe, periodSeconds 10 and "
            f"failureThreshold {math.ceil(2 * allowed / 10)}"
        )
        paths = {value_at(container, f"{key}Probe.httpGet.path") for key in (kind, "readiness")}
        if len(paths) > 1:
            mitigation = "that probe differs from the readiness probe, and may succeed much earlier"

    return Figure(
        ref,
        f"start-time:{name}",
        min(seconds, allowed),
        allowed,
        f"container {name} took {seconds:.0f} s to become ready, and its {kind} probe restarts it after {allowed} s",
        remedy=remedy,
        threshold=_THRESHOLD,
        basis="slowest start of the running pods",
        mitigation=mitigation,
    )


def _last_to_start(pod: Object) -> Object | None:
    """Returns the container for which the pod has most likely waited: the one that may take longest."""
    # A native sidecar with a startup probe has started before the containers run, so the pod's readiness does not
    # show how long it took.
    sidecars = native_sidecars(pod["spec"])
    concurrent = [sidecar for sidecar in sidecars if not sidecar.get("startupProbe")]

    awaited: list[Object] = [
        container
        for container in (*pod["spec"]["containers"], *concurrent)
        if container.get("startupProbe") or container.get("readinessProbe")
    ]
    own = [container for container in awaited if container["name"] not in proxy_names()] or awaited
    if not own or not _allowed(own[0]):  # the main container may take any time
        return None
    return max(own, key=_allowed)


def _seconds_until_ready(pod: Object, name: str) -> float:
    """Returns 0 if the status does not show it."""
    # Ready also changes with readiness gates, and when a node misses its heartbeats.
    ready = condition(pod, "ContainersReady") or condition(pod, "Ready")
    if ready.get("status") != "True" or not ready.get("lastTransitionTime"):
        return 0

    ready_at = seconds_of(ready["lastTransitionTime"])
    waits = {}
    for status in long_running_statuses(pod):
        started = value_at(status, "state.running.startedAt")
        if started:
            waits[status["name"]] = ready_at - seconds_of(started)

    # Another container that restarted, or whose image came late, explains the wait.
    seconds = waits.get(name, 0)
    return seconds if min(waits.values(), default=0) >= seconds / 2 else 0


def _is_duration_of_start(seconds: float, container: Object) -> bool:
    startup = container.get("startupProbe")
    readiness = container.get("readinessProbe")
    if not startup and _target(container["livenessProbe"]) != _target(container["readinessProbe"]):
        return False

    # If the first probe succeeded, the time is only the configured delay.
    for timing in map(timing_of, filter(None, [startup, readiness])):
        if seconds <= timing.delay + timing.successes * timing.period + 1:
            return False

    # A longer start would have been killed, so the pod was unready for a while after its start.
    return seconds <= _allowed(container)


def _allowed(container: Object) -> int:
    """Returns the seconds after which a container that does not respond is restarted; 0 if it never is."""
    probe = container.get("startupProbe") or container.get("livenessProbe")
    return timing_of(probe).first_failure if probe else 0


def _target(probe: Object) -> object:
    handler = probe.get("httpGet") or probe.get("tcpSocket") or probe.get("grpc")
    return handler.get("port") if handler else probe.get("exec")
