"""Chooses the meter that verifies each kind of Chaos Mesh experiment."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes import go_durations, pod_resources
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.experiments.faults.chaos_mesh import network_effects, value_formats
from pytest_k8sha.experiments.faults.effects.before_after import Command, Proxied, port_of
from pytest_k8sha.experiments.faults.effects.clock_skew import MIN_OFFSET, Clocks
from pytest_k8sha.experiments.faults.effects.meters import (
    Containers,
    Identities,
    Meter,
    Together,
    Unready,
    Usage,
    name_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import EmbeddedExperiment
    from pytest_k8sha.experiments.faults.spec import Measure


MIN_CORES_PER_WORKER = 0.2
"""The minimum rise in a stressed pod's CPU usage, in cores per worker at full load."""

MIN_DELAY = 0.01
"""The smallest detectable delay, in seconds. Response times vary by a few milliseconds without a fault."""


def meter(
    cluster: ConnectedCluster,
    part: EmbeddedExperiment,
    pods: Sequence[Object],
    count: int | None = None,
    far: Sequence[Object] = (),
) -> Meter | None:
    """Returns the built-in meter for an experiment's kind and action, or None if the user must define one.

    ``count`` is the number of affected pods if they are not known in advance; the default is all. ``far`` are the pods
    on the other side of a network fault.
    """
    spec = part.spec
    match part.kind, part.action:
        case "PodChaos", "pod-kill":
            return Identities(cluster, pods, count)
        case "PodChaos", "container-kill":
            return Containers(cluster, pods, spec.get("containerNames") or ())
        case "PodChaos", "pod-failure":
            return Unready(cluster, pods)
        case "NetworkChaos", _ if part.silences:
            return Proxied(cluster, pods, "falls silent")
        case "NetworkChaos", "delay" if not part.aimed:
            # Requests through the API server need no privileged pod, but show only a long delay.
            slower = _slower(cluster, pods, (spec.get("delay") or {}).get("latency", ""))
            has_ports = all(map(port_of, pods))
            return (
                slower if slower and has_ports else network_effects.meter(cluster, part, pods, far)
            )
        case "NetworkChaos", _:
            return network_effects.meter(cluster, part, pods, far)
        case "HTTPChaos", _:
            return _http(cluster, spec, pods)
        case "TimeChaos", _:
            return _clocks(cluster, spec, pods)
        case "StressChaos", _:
            return _stress(cluster, spec, pods)
    return None


def meters_of(
    cluster: ConnectedCluster,
    experiments: Sequence[tuple[EmbeddedExperiment, Sequence[Object]]],
    fitting: Sequence[Sequence[Object]],
    far: Mapping[int, Sequence[Object]],
) -> list[Meter]:
    """Returns the meter for each experiment of a manifest.

    ``experiments`` has the chosen pods of each. ``fitting`` has all matching pods, which are used if an experiment
    selects again on each run. ``far`` has the other side of each network fault, by experiment index. Raises
    `Inconclusive` with every experiment that has no meter.
    """
    meters = []
    missing = []
    for number, ((part, targets), matching) in enumerate(zip(experiments, fitting, strict=True)):
        pods, count = (targets, None) if part.stable else (matching, len(targets))
        built_in = meter(cluster, part, pods, count, far.get(number, ()))
        if built_in:
            meters.append(built_in)
        else:
            missing.append(f"{part.title}{' with a target' if part.aimed else ''}")

    if missing:
        remedy = "define a measure: the annotation k8sha.dev/measure, or `spec.manifest.measure` in a K8shaExperiment"
        problem = f"nothing measures the effect of {', '.join(missing)}, so it cannot be verified"
        raise Inconclusive(problem, remedy=remedy)
    return meters


def custom_meter(cluster: ConnectedCluster, measure: Measure, hit: Collection[Object]) -> Meter:
    """Returns a meter for the user's command. If a selector chooses the pod, a target of the fault is preferred,
    because the effect shows there.

    Raises `Inconclusive` if no ready pod matches the selector.
    """
    pod = measure.pod
    if measure.selector is not None:
        selector = measure.selector.as_labels()
        listed = cluster.resource("v1", "Pod").list(measure.namespace)
        ready = [p for p in listed if selects(selector, labels_of(p)) and is_ready(p)]
        if not ready:
            raise Inconclusive(
                f"no ready pod in {measure.namespace} matches the selector in `measure`"
            )

        target_names = {
            p["metadata"]["name"] for p in hit if p["metadata"]["namespace"] == measure.namespace
        }
        pod = min(
            (p["metadata"]["name"] for p in ready),
            key=lambda name: (name not in target_names, name),
        )

    return Command(cluster, measure, pod)


def _slower(
    cluster: ConnectedCluster, pods: Sequence[Object], delay: str, **where: Any
) -> Meter | None:
    """Returns the meter of a delay.

    Requires responses to be slower by at least half of the delay. Returns None if the delay is too short to detect.
    """
    min_delay = _seconds(delay) / 2
    if min_delay >= MIN_DELAY:
        return Proxied(cluster, pods, "slower", by=min_delay, **where)
    return None


def _http(cluster: ConnectedCluster, spec: Object, pods: Sequence[Object]) -> Meter | None:
    """Returns the meter of an HTTPChaos; None if no GET request is sure to be affected.

    Probes any path that matches the pattern, since a 404 is aborted or delayed like any other response. An invented
    path cannot be used if the fault selects by status code or modifies the content.
    """
    pattern = spec.get("path") or "/"
    path = pattern.replace("*", "x")
    needs_real_path = spec.get("code") or not (spec.get("abort") or spec.get("delay"))
    if (needs_real_path and path != pattern) or str(spec.get("method", "GET")).upper() != "GET":
        return None

    port = int(spec.get("port") or 0)
    if spec.get("abort"):
        return Proxied(cluster, pods, "fails", port=port, path=path)
    if spec.get("delay"):
        return _slower(cluster, pods, spec["delay"], port=port, path=path)

    return Proxied(cluster, pods, "answers otherwise", port=port, path=path)


def _clocks(cluster: ConnectedCluster, spec: Object, pods: Sequence[Object]) -> Meter | None:
    """Returns the meter of a TimeChaos. None if the offset is too small, or if an affected container has no port."""
    offset = _seconds(spec.get("timeOffset", ""))
    servers = {}
    for pod in pods:
        ports = [port_of(pod, container["name"]) for container in _containers(spec, pod)]
        if not ports or not all(ports):
            return None
        servers[name_of(pod)] = ports

    if abs(offset) < MIN_OFFSET:
        return None
    return Clocks(cluster, servers, offset)


def _stress(cluster: ConnectedCluster, spec: Object, pods: Sequence[Object]) -> Meter | None:
    """Returns the meter of a StressChaos.

    Requires the effect of every stressor. Returns None if any of them cannot be measured.
    """
    stressors = spec.get("stressors") or {}
    meters: list[Meter] = []
    cpu = stressors.get("cpu")
    memory = stressors.get("memory")
    if cpu:
        load = int(cpu.get("load", 100)) / 100
        meters.append(
            Usage(cluster, pods, "cpu", MIN_CORES_PER_WORKER * int(cpu.get("workers", 1)) * load)
        )

    if memory:
        sizes = [_size(str(memory.get("size", "")), _containers(spec, pod)) for pod in pods]
        if not all(sizes):
            return None
        meters += [
            Usage(cluster, [pod], "memory", size / 2) for pod, size in zip(pods, sizes, strict=True)
        ]

    return Together(meters) if meters else None


def _size(text: str, containers: list[Object]) -> float:
    """Returns the minimum extra memory of a pod in bytes, or 0 if unknown. A percentage refers to the container's
    limit. Without a limit it refers to the node's memory, which is not known here."""
    share = value_formats.percent_of_memory(text)
    if share is None:
        return _bytes(text)

    sizes = []
    for container in containers:
        limit = pod_resources.declared(container, "limits").get("memory", 0)
        sizes.append(float(limit) * share / 100)
    return min(sizes, default=0.0)


def _containers(spec: Object, pod: Object) -> list[Object]:
    """Returns the containers that an experiment names, by default the first."""
    all_containers: list[Object] = pod["spec"]["containers"]
    names = spec.get("containerNames")
    if names:
        return [container for container in all_containers if container["name"] in names]
    return all_containers[:1]


def _seconds(text: str) -> float:
    return (go_durations.parse(str(text)) or 0) / go_durations.SECOND


def _bytes(text: str) -> int:
    """Converts a size such as ``256MB`` to bytes. Returns 0 for an invalid size.

    Decimal units follow the daemon's ``units.FromHumanSize``; binary units such as ``KiB`` are powers of 1024.
    """
    match = re.fullmatch(r"([0-9]+(?:\.[0-9]+)?) ?([kKmMgGtT]?)(i?)[bB]?", text.strip())
    if match is None:
        return 0

    number, prefix, is_binary = match.groups()
    base = 1024 if is_binary else 1000
    exponent = " kmgt".index(prefix.lower() or " ")
    return int(float(number) * base**exponent)
