"""The rule for HorizontalPodAutoscalers: each has a target and a range, and can measure the load."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import value_at
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.workloads import (
    custom_kinds,
    injectors,
    remedies,
    scale_to_zero,
    shared_claims,
)
from pytest_k8sha.rules.workloads.container_fields import is_placeholder
from pytest_k8sha.rules.workloads.controls import CAPACITY
from pytest_k8sha.rules.workloads.fixes.planner import with_fixes
from pytest_k8sha.rules.workloads.fixes.replicas import fix_autoscaler
from pytest_k8sha.rules.workloads.model import SINGLE_WORKER, Inventory, Object, Workload, age
from pytest_k8sha.rules.workloads.results import code_of, require
from pytest_k8sha.rules.workloads.scale_to_zero import AutoscalerProblem
from pytest_k8sha.rules.workloads.workload import long_running

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.workloads.manifests import Manifests


WARM_UP = 300.0
"""Seconds that an autoscaler may wait for its first metrics."""


def _autoscalers_in(manifests: Manifests) -> Iterator[Finding]:
    scalers = []
    for scaler in manifests.inventory.autoscalers:
        # Its target may be in other manifests.
        if not manifests.shows_pods(scaler["metadata"]["namespace"]):
            scaler = {**scaler, "spec": {**scaler["spec"], "scaleTargetRef": {}}}
        if scaler["kind"] == "HorizontalPodAutoscaler":
            scalers.append(scaler)

    return autoscalers(replace(manifests.inventory, autoscalers=scalers), real=False)


@check(
    "AVL-HPA-001",
    "Every autoscaler has a target, keeps two replicas, can add more, and can measure the load",
    severity="medium",
    impact="observe",
    why="An autoscaler without a target, a range or requests does nothing when the load rises.",
    remedy="Correct the target, the range or the requests that the finding names.",
    controls=CAPACITY,
    on_manifests=_autoscalers_in,
    causes=[
        Cause("autoscaler-cannot-scale"),
        Cause(
            "autoscaler-minimum",
            "maintenance",
            "{object} can scale down to a single replica",
            code="autoscaler:min-replicas-too-low",
        ),
    ],
    on_copy="configuration",
)
def check_autoscalers(cluster: Cluster, inventory: Inventory, judge: Judge) -> None:
    """The check includes injected sidecars. For a container with `image: auto`, it reads the container
    in the running pods.

    An autoscaler is inactive at 0 replicas. The check therefore fails for one whose workload is
    scaled to 0, unless KEDA, Knative, Flagger or kube-downscaler scaled it down.
    """
    require(inventory.autoscalers, "HorizontalPodAutoscaler")
    results = autoscalers(inventory, real="nodes:real" in cluster.capabilities.known)
    judge.add(with_fixes(inventory, results, fix_autoscaler))


def autoscalers(inventory: Inventory, *, real: bool) -> Iterator[Finding]:
    """Evaluates each HorizontalPodAutoscaler. ``real`` is false for simulated pods, which have no metrics."""
    by_target = grouped(
        (_target(scaler), scaler["metadata"]["name"]) for scaler in inventory.autoscalers
    )
    for scaler in inventory.autoscalers:
        problems = [*_range_problems(inventory, scaler), *_target_problems(inventory, scaler)]
        competing = by_target[_target(scaler)]
        if len(competing) > 1 and all(_target(scaler)):
            ambiguous = f"the autoscalers {', '.join(competing)} have the same target, so none of them scales it"
            remedy = "keep one autoscaler, with all metrics in spec.metrics"
            source = scale_to_zero.source_of(scaler)
            if source:
                remedy = source.generator.shared_target_remedy

            problems.append(
                AutoscalerProblem("shared-target", ambiguous, remedy, "spec.scaleTargetRef")
            )

        idle = _idle(scaler, real=real)
        if idle and not problems and age(idle[1]) < WARM_UP:
            reason = f"{idle[0].observation}; it may still be waiting for its first metrics"
            yield Finding.inconclusive(scaler, reason)
            continue

        problems += idle[:1] if idle else ()
        source = scale_to_zero.source_of(scaler)
        if source and (obj := source.read(inventory.indexes)):
            problems += source.generator.problems(obj)
        if not problems and (reason := scale_to_zero.unread_minimum(inventory.indexes, scaler)):
            yield Finding.inconclusive(scaler, reason)
            continue

        if not problems and _is_worker(inventory, scaler):
            yield Finding.not_applicable(scaler, f"its target is {SINGLE_WORKER}")
            continue

        least = value_at(scaler, "spec.minReplicas") or 1
        most = value_at(scaler, "spec.maxReplicas")
        yield Finding.that(
            not problems,
            scaler,
            "; ".join(problem.observation for problem in problems) or f"{least} to {most} replicas",
            rule="an autoscaler has a target, a minimum of 2, a maximum above it, and requests to measure against",
            remedy="; ".join(
                remedies.for_autoscaler(scaler, problem.remedy) for problem in problems
            ),
            related=[workload] if (workload := _workload(inventory, scaler)) else [],
            field=problems[0].field if problems else "",
            code=code_of("autoscaler", (problem.code for problem in problems)),
        )


def _target(scaler: Object) -> tuple[str, ...]:
    target = (scaler.get("spec") or {}).get("scaleTargetRef") or {}
    return scaler["metadata"].get("namespace", ""), target.get("kind", ""), target.get("name", "")


IDLE = {
    "AbleToScale": (
        "it cannot scale its target",
        "set spec.scaleTargetRef to an existing object with a scale subresource",
    ),
    "ScalingActive": (
        "it cannot get its metrics",
        "check that its metrics are available, for example from metrics-server",
    ),
}
"""The conditions that an autoscaler needs, each with the meaning of the status False and the remedy."""


def _idle(scaler: Object, *, real: bool) -> tuple[AutoscalerProblem, str] | None:
    """Returns the condition that stops an autoscaler, and its time. None if it works or its target is scaled to 0."""
    required = IDLE.keys() if real else IDLE.keys() - {"ScalingActive"}
    for condition in (scaler.get("status") or {}).get("conditions") or []:
        is_false = condition["type"] in required and condition["status"] == "False"
        if is_false and condition.get("reason") != "ScalingDisabled":
            effect, remedy = IDLE[condition["type"]]
            observation = (
                f"{effect}: {condition.get('reason')}: {redact_text(condition.get('message'))}"
            )
            code = "not-able-to-scale" if condition["type"] == "AbleToScale" else "scaling-inactive"
            return AutoscalerProblem(code, observation, remedy, "spec"), condition[
                "lastTransitionTime"
            ]
    return None


def _workload(inventory: Inventory, scaler: Object) -> Workload | None:
    namespace, kind, name = _target(scaler)
    return inventory.indexes.by_name.get(f"{kind} {namespace}/{name}")


def _is_worker(inventory: Inventory, scaler: Object) -> bool:
    """Whether its target is a worker, for which a minimum of 1 is enough."""
    workload = _workload(inventory, scaler)
    return workload is not None and inventory.redundancy_exemption(workload) == SINGLE_WORKER


def _range_problems(inventory: Inventory, scaler: Object) -> Iterator[AutoscalerProblem]:
    spec = scaler.get("spec") or {}
    least = int(spec.get("minReplicas") or 1)
    most = int(spec.get("maxReplicas") or 1)
    to_zero = scale_to_zero.reaches_zero(inventory.indexes, scaler)
    unknown = scale_to_zero.unread_minimum(inventory.indexes, scaler)
    choices = shared_claims.decision(workload) if (workload := _workload(inventory, scaler)) else ""
    if least < 2 and not (to_zero or unknown or _is_worker(inventory, scaler)):
        observation = f"minReplicas {least}: only one replica is left at low load"
        remedy = choices or "set spec.minReplicas: 2 or more"
        yield AutoscalerProblem("min-replicas-too-low", observation, remedy, "spec.minReplicas")

    if most <= least and not (to_zero or unknown):
        observation = f"minReplicas {least}, maxReplicas {most}: it cannot scale up"
        remedy = (
            "delete the autoscaler" if choices else "set spec.maxReplicas above spec.minReplicas"
        )
        yield AutoscalerProblem("no-scaling-range", observation, remedy, "spec.maxReplicas")


def _target_problems(inventory: Inventory, scaler: Object) -> Iterator[AutoscalerProblem]:
    (_, kind, target), workload = _target(scaler), _workload(inventory, scaler)
    if workload is None:
        user = inventory.indexes.template_users.get(
            f"{kind} {scaler['metadata'].get('namespace', '')}/{target}"
        )
        if user:
            observation = f"its target {kind} {target} only holds the template of {user}"
            api_version = (
                custom.api_version
                if (custom := custom_kinds.of(user))
                else user.obj.get("apiVersion")
            )
            remedy = f"name {user.kind} {user.name} ({api_version}) in spec.scaleTargetRef"
            yield AutoscalerProblem(
                "target-is-workload-ref", observation, remedy, "spec.scaleTargetRef"
            )
        elif kind in {"Deployment", "StatefulSet"}:
            observation = f"its target {kind} {target} does not exist"
            remedy = "name an existing workload in spec.scaleTargetRef"
            yield AutoscalerProblem(
                "missing-target", observation, remedy, "spec.scaleTargetRef.name"
            )
        return

    if not workload.replicas and not scale_to_zero.intended(inventory.indexes, workload):
        observation = f"{workload} is scaled to 0, and an autoscaler does not act on a target at 0"
        remedy = f"scale {workload} to 1 or more and remove its replica count from its manifest"
        remedy += "; or delete the autoscaler"
        yield AutoscalerProblem("target-scaled-to-zero", observation, remedy, "spec.scaleTargetRef")

    running = {container.get("name") for container in _containers(inventory, workload)}
    for name, container in sorted(_measured(scaler.get("spec") or {})):
        if container and container not in running:
            if container not in injectors.proxy_names() or inventory.pods_of(workload):
                observation = f"it scales by container {container}, which {workload} does not have"
                remedy = "name one of its containers in containerResource.container"
                yield AutoscalerProblem("missing-container", observation, remedy, "spec.metrics")
        elif bare := _without_request(inventory, workload, name, container):
            observation = (
                f"it scales by {name} utilisation, and container {', '.join(bare)} requests none"
            )
            remedy = f"set spec.template.spec.containers[].resources.requests.{name} of {workload}"
            if {c.get("name") for c in long_running(workload.pod)}.isdisjoint(bare):
                remedy = f"set the {name} request in the configuration of the webhook that injects {', '.join(bare)}"

            remedy = remedies.for_workload(workload, remedy)
            yield AutoscalerProblem("missing-request", observation, remedy, "spec.metrics")


def _containers(inventory: Inventory, workload: Workload) -> list[Object]:
    """Returns the containers whose requests the autoscaler reads. Injected containers are unknown without a pod."""
    return [c for c in inventory.running_containers(workload) if not is_placeholder(c)]


def _measured(spec: Mapping[str, Any]) -> set[tuple[str, str]]:
    """Returns the resources whose utilization is measured, each with its container; empty for the entire pod. Without
    metrics the API server defaults to 80% CPU."""
    if not spec.get("metrics"):
        return {("cpu", "")}
    sources = (
        metric.get("resource") or metric.get("containerResource") or {}
        for metric in spec["metrics"]
    )
    utilized = (
        source for source in sources if (source.get("target") or {}).get("type") == "Utilization"
    )
    return {(source.get("name", ""), source.get("container", "")) for source in utilized}


def _without_request(inventory: Inventory, workload: Workload, name: str, only: str) -> list[str]:
    """Returns the containers that lack a request that the autoscaler needs.

    As in kubernetes/kubernetes, pkg/controller/podautoscaler/replica_calculator.go: sidecars count, a container metric
    applies only to that container, and a pod with pod-level resources needs the request in only one place.
    """
    if name in inventory.defaults(workload.namespace)["requests"]:
        return []
    if not only and _requested(workload.pod):
        parts = [workload.pod, *workload.containers, *(workload.pod.get("initContainers") or [])]
        if any(name in _requested(part) for part in parts):
            return []

    running = [c for c in _containers(inventory, workload) if only in {"", c.get("name")}]
    return [
        str(container.get("name")) for container in running if name not in _requested(container)
    ]


def _requested(spec: Mapping[str, Any]) -> set[str]:
    """Returns the resources that a pod or container requests. A missing request defaults to the limit."""
    resources = spec.get("resources") or {}
    return {
        name
        for part in ("requests", "limits")
        for name, size in (resources.get(part) or {}).items()
        if size
    }
