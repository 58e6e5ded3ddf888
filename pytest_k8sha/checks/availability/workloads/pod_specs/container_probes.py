"""Rules for readiness, liveness and startup probes."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.fixes import rollouts
from pytest_k8sha.checks.availability.workloads.fixes.planner import Planner, with_fixes
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.ports import numbers_by_name
from pytest_k8sha.core.kubernetes.probes import timing_of
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.models.workloads import remedies, unmanaged_pods
from pytest_k8sha.models.workloads.container_fields import (
    describe_handler,
    field_path,
    handlers_of,
    injected_containers,
    injector_remedy,
    is_placeholder,
    skip_placeholder,
)
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.manifests import for_all_pods
from pytest_k8sha.models.workloads.model import SINGLE_WORKER, Inventory, Workload
from pytest_k8sha.models.workloads.results import code_of

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge

_IDENTICAL = "liveness-equals-readiness"

TIME_TO_START = 30
"""Seconds that a container needs to start before its liveness probe may restart it. The probe's defaults allow this."""


def _check_injected_probe(inventory: Inventory, workload: Workload, placeholder: Object) -> Finding:
    """Judges the readiness probe of a container that a webhook completes.

    The gateway of a mesh has no liveness probe by design: its agent exits when the proxy does.
    """
    injected = injected_containers(inventory, workload)
    container = next((c for c in injected if c["name"] == placeholder["name"]), placeholder)
    if is_placeholder(container):
        return skip_placeholder(workload, container)

    name = f"{workload} container {container.get('name')}"
    ready = bool(container.get("readinessProbe"))
    observation = "its pods get a readinessProbe by injection" if ready else "no readinessProbe"
    remedy = injector_remedy(container, "enable the readinessProbe")
    return Finding.that(
        ready, name, observation, remedy=remedy, code="missing-probe:readinessProbe", about=workload
    )


@remedies.for_any_kind
def probes(inventory: Inventory) -> Iterator[Finding]:
    """The container that serves requests has a readiness and a liveness probe of its own, and a startup probe where the
    liveness probe would kill a slow start."""
    for workload in inventory.workloads:
        if not inventory.gets_requests(workload):
            reason = "no Service selects it and it declares no port, except for metrics"
            yield Finding.not_applicable(workload, reason)
            continue

        if inventory.is_single_worker(workload):
            yield Finding.not_applicable(workload, SINGLE_WORKER)
            continue

        serving = inventory.serving(workload)
        sidecars = [c for c in long_running(workload.pod) if c not in serving]
        for container in serving:
            if is_placeholder(container):
                yield _check_injected_probe(inventory, workload, container)
            else:
                yield _judge_probes(workload, container, sidecars)

    yield from unmanaged_pods.unjudged(inventory)


def _judge_probes(workload: Workload, container: Object, sidecars: list[Object]) -> Finding:
    missing = _missing_probes(container)
    observation = "it is probed, and has time to start"
    remedy = ""
    if missing:
        observation = f"no {', no '.join(missing)}"
        remedy = "add " + ", ".join(field_path(workload, container, probe) for probe in missing)

    probed_sidecars = []
    for sidecar in sidecars:
        if any(sidecar.get(probe) for probe in missing):
            probed_sidecars.append(sidecar.get("name", ""))
    if probed_sidecars:
        names = ", ".join(probed_sidecars)
        observation = f"{observation}; a probe of the sidecar {names} does not cover it"

    return Finding.that(
        not missing,
        f"{workload} container {container.get('name')}",
        observation,
        rule="the container that serves has a readiness and a liveness probe, and a startup probe where the "
        f"liveness probe kills it within {TIME_TO_START} s",
        remedy=remedy,
        about=workload,
        field=field_path(workload, container, *missing[:1]),
        code=code_of("missing-probe", missing),
    )


def _missing_probes(container: Object) -> list[str]:
    """Returns the names of the required probes that a container lacks.

    A startup probe is needed only if the liveness probe would otherwise restart the container
    early.
    """
    required = ["readinessProbe", "livenessProbe"]
    liveness = container.get("livenessProbe")
    if liveness and timing_of(liveness).first_failure < TIME_TO_START:
        required.append("startupProbe")

    return [probe for probe in required if not container.get(probe)]


@check(
    "AVL-PRB-001",
    "The container that serves requests has a readiness and a liveness probe, and time to start",
    severity="medium",
    impact="observe",
    why="Without a readiness probe a broken pod gets requests and a rollout continues; without a liveness probe a "
    "stuck process is never restarted.",
    remedy="Add the probes to the container that serves requests, not to its sidecar. A container that starts slowly "
    "needs a startupProbe first, or the liveness probe restarts it in a loop.",
    controls=REDUNDANCY,
    on_manifests=lambda manifests: for_all_pods(manifests, probes, {"Pod"}),
    causes=[
        Cause(
            "missing-probes",
            "maintenance",
            "{object} {lacks|lack} a readiness, liveness or startup probe",
        )
    ],
    on_copy="configuration",
)
def check_probes(inventory: Inventory, judge: Judge) -> None:
    """The check skips a workload with one replica that gets no requests, such as a controller or a
    load generator. Such a workload has no host port, no Service except for its metrics, and is not
    a database.
    """
    judge.add(with_fixes(inventory, probes(inventory), _fix))


@remedies.for_any_kind
def distinct_probes(inventory: Inventory) -> Iterator[Finding]:
    """The liveness probe does not restart a container that the readiness probe would only take out of service.

    The two probes may be identical if the liveness probe fails later, as the Kubernetes documentation recommends, or if
    they only open a TCP connection, which the kernel accepts however slow a dependency is. Workloads that receive no
    requests are skipped.
    """
    for workload in inventory.workloads:
        if not inventory.gets_requests(workload):
            yield Finding.not_applicable(workload, "it gets no requests")
            continue

        for container in long_running(workload.pod):
            yield _compare_probes(workload, container)

    yield from unmanaged_pods.unjudged(inventory)


def _compare_probes(workload: Workload, container: Object) -> Finding:
    ready = container.get("readinessProbe")
    live = container.get("livenessProbe")
    name = f"{workload} container {container.get('name')}"
    if not ready or not live:
        reason = "it does not have both probes (see AVL-PRB-001)"
        return Finding.not_applicable(name, reason, about=workload)

    ports = numbers_by_name([container])
    identical = handlers_of(ready, ports) == handlers_of(live, ports)
    ready_seconds = timing_of(ready).failure
    live_seconds = timing_of(live).failure
    if identical:
        observation = (
            f"the liveness and readiness probes are identical ({describe_handler(ready)}); "
            f"liveness fails after {live_seconds} s, readiness after {ready_seconds} s"
        )
    else:
        observation = f"readiness: {describe_handler(ready)}; liveness: {describe_handler(live)}"

    field = field_path(workload, container, "livenessProbe")
    return Finding.that(
        not identical or live.get("tcpSocket") is not None or live_seconds > ready_seconds,
        name,
        observation,
        rule="a pod that is not ready for a while is taken out of service, not killed",
        remedy=f"let {field} check only the process itself, "
        "not its dependencies, or raise its failureThreshold * periodSeconds above the readiness probe's",
        about=workload,
        field=field,
        code=_IDENTICAL,
    )


@check(
    "AVL-PRB-002",
    "The liveness probe does not restart a container that the readiness probe would only take out of service",
    severity="high",
    impact="observe",
    why="When both probes check the same thing, one slow dependency restarts all replicas at once.",
    remedy="Let the liveness probe check the process alone, or let it fail later than the readiness probe.",
    controls=REDUNDANCY,
    on_manifests=lambda manifests: for_all_pods(manifests, distinct_probes, {"Pod"}),
    causes=[Cause("liveness-restarts-busy-pods")],
    on_copy="configuration",
)
def check_distinct_probes(inventory: Inventory, judge: Judge) -> None:
    judge.add(with_fixes(inventory, distinct_probes(inventory), _fix))


def _fix(planner: Planner, result: Finding) -> Fix | None:
    """Adds a startup probe, or makes the liveness probe fail later.

    Only delays restarts. What a missing readiness or liveness probe should check is a decision.
    """
    if result.code not in {"missing-probe:startupProbe", _IDENTICAL}:
        return None

    target = rollouts.container_to_patch(planner, result)
    if target is None:
        return None

    workload, container = target
    live = container["livenessProbe"]
    name = f"container {container['name']} of {workload}"
    if result.code == _IDENTICAL:
        seconds = max(TIME_TO_START, 3 * timing_of(container["readinessProbe"]).failure)
        failures = math.ceil(seconds / timing_of(live).period)
        fields: Object = {"livenessProbe": {"failureThreshold": failures}}
        summary = f"Restart {name} only after its liveness probe has failed for {seconds} s"
    else:
        request = live.get("httpGet") or {}
        path = request.get("path", "")
        if "exec" in live or request.get("httpHeaders") or redact_text(path, "path") != path:
            return None  # a copy could put a credential into the record

        handler = {
            key: live[key]
            for key in ("httpGet", "tcpSocket", "grpc", "timeoutSeconds")
            if key in live
        }
        fields = {"startupProbe": {**handler, "periodSeconds": 5, "failureThreshold": 60}}
        summary = f"Give {name} 5 minutes to start before its liveness probe begins"

    change = changes.patch(workload.obj, rollouts.container_patch(workload, container, fields))
    return rollouts.template_fix(workload, summary, change)
