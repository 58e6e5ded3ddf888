"""The rule for HorizontalPodAutoscalers: each has a target and a range, and can measure the load."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.workloads.fixes.planner import with_fixes
from pytest_k8sha.checks.availability.workloads.fixes.replicas import fix_autoscaler
from pytest_k8sha.checks.availability.workloads.scaling import shared_claims
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.autoscalers import min_active_replicas, scale_target
from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.core.kubernetes.containers import all_containers, long_running
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.pod_resources import written_quantities
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.models.admission import injectors
from pytest_k8sha.models.workloads import custom_kinds, keda, remedies, scale_to_zero
from pytest_k8sha.models.workloads.container_fields import is_placeholder
from pytest_k8sha.models.workloads.controls import CAPACITY
from pytest_k8sha.models.workloads.model import SINGLE_WORKER, Inventory, Workload, age
from pytest_k8sha.models.workloads.results import code_of, require
from pytest_k8sha.models.workloads.unread_kinds import OPERATOR_WORKLOAD

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.manifests import Manifests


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
        finding = _unread_target(inventory, scaler)
        if finding is None:
            finding = _judge_autoscaler(inventory, scaler, by_target[_target(scaler)], real=real)
        yield finding


def _unread_target(inventory: Inventory, scaler: Object) -> Finding | None:
    """Returns the result for an autoscaler whose target may be among the workloads that were not read."""
    target = scale_target(scaler)
    kinds = inventory.unread.refusals.keys() & {target.kind, OPERATOR_WORKLOAD}
    if not kinds or _workload(inventory, scaler):
        return None

    inventory.unread.need_as_subjects(*sorted(kinds))
    return Finding.inconclusive(scaler, f"its target {target} was not read")


def _judge_autoscaler(
    inventory: Inventory, scaler: Object, competing: list[str], *, real: bool
) -> Finding:
    """Combines all problems of an autoscaler into one finding. ``competing`` names all those with its target."""
    problems = [
        *_range_problems(inventory, scaler),
        *_target_problems(inventory, scaler),
        *_shared_target_problems(scaler, competing),
    ]

    condition = _failed_condition(scaler, real=real)
    if condition:
        idle = _condition_problem(scaler, condition)
        if not problems and age(condition["lastTransitionTime"]) < WARM_UP:
            reason = f"{idle.seen}; it may still be waiting for its first metrics"
            return Finding.inconclusive(scaler, reason)
        problems.append(idle)

    source = scale_to_zero.source_of(scaler)
    # The custom resource that generates an autoscaler can have problems that the status hides.
    resource = source.read(inventory.indexes) if source else None
    if resource:
        problems += keda.problems(resource)

    if not problems:
        reason = scale_to_zero.unread_minimum(inventory.indexes, scaler)
        if reason:
            return Finding.inconclusive(scaler, reason)
        if _is_worker(inventory, scaler):
            return Finding.not_applicable(scaler, f"its target is {SINGLE_WORKER}")

    least = min_active_replicas(scaler)
    most = value_at(scaler, "spec.maxReplicas")
    observation = "; ".join(problem.seen for problem in problems) or f"{least} to {most} replicas"
    steps = [remedies.for_autoscaler(scaler, problem.remedy) for problem in problems]
    workload = _workload(inventory, scaler)
    return Finding.that(
        not problems,
        scaler,
        observation,
        rule="an autoscaler has a target, a minimum of 2, a maximum above it, and requests to measure against",
        remedy="; ".join(steps),
        related=[workload] if workload else [],
        field=problems[0].location.field if problems else "",
        code=code_of("autoscaler", [problem.code for problem in problems]),
    )


def _shared_target_problems(scaler: Object, competing: list[str]) -> Iterator[Finding]:
    # The linter empties the target of an autoscaler whose workload may be in other manifests.
    if len(competing) < 2 or not all(_target(scaler)):
        return

    observation = (
        f"the autoscalers {', '.join(competing)} have the same target, so none of them scales it"
    )
    remedy = "keep one autoscaler, with all metrics in spec.metrics"
    if scale_to_zero.source_of(scaler):
        remedy = "add the other autoscaler's metrics to the ScaledObject as triggers, and delete that autoscaler"

    yield Finding.failed(
        scaler, observation, code="shared-target", remedy=remedy, field="spec.scaleTargetRef"
    )


def _target(scaler: Object) -> tuple[str, ...]:
    """Returns the namespace, kind and name of the object that an autoscaler scales."""
    target = scale_target(scaler)
    return target.namespace, target.kind, target.name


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


def _failed_condition(scaler: Object, *, real: bool) -> Object | None:
    """Returns the condition that stops an autoscaler. None if it works or its target is scaled to 0."""
    required = IDLE.keys() if real else IDLE.keys() - {"ScalingActive"}
    for condition in conditions_of(scaler):
        is_false = condition["type"] in required and condition["status"] == "False"
        # The controller reports ScalingDisabled for a target with 0 replicas.
        if is_false and condition.get("reason") != "ScalingDisabled":
            return condition
    return None


def _condition_problem(scaler: Object, condition: Object) -> Finding:
    effect, remedy = IDLE[condition["type"]]
    observation = f"{effect}: {condition.get('reason')}: {redact_text(condition.get('message'))}"
    code = "not-able-to-scale" if condition["type"] == "AbleToScale" else "scaling-inactive"
    return Finding.failed(scaler, observation, code=code, remedy=remedy, field="spec")


def _workload(inventory: Inventory, scaler: Object) -> Workload | None:
    namespace, kind, name = _target(scaler)
    return inventory.indexes.by_name.get(f"{kind} {namespace}/{name}")


def _is_worker(inventory: Inventory, scaler: Object) -> bool:
    """Whether its target is a worker, for which a minimum of 1 is enough."""
    workload = _workload(inventory, scaler)
    return workload is not None and inventory.redundancy_exemption(workload) == SINGLE_WORKER


def _range_problems(inventory: Inventory, scaler: Object) -> Iterator[Finding]:
    spec = scaler.get("spec") or {}
    least = min_active_replicas(scaler)
    most = int(spec.get("maxReplicas") or 1)
    to_zero = scale_to_zero.reaches_zero(inventory.indexes, scaler)
    unknown = scale_to_zero.unread_minimum(inventory.indexes, scaler)
    if to_zero or unknown:
        return

    # A workload whose replicas would share a claim needs a decision, not more replicas.
    workload = _workload(inventory, scaler)
    choices = shared_claims.decision(workload) if workload else ""

    if least < 2 and not _is_worker(inventory, scaler):
        yield Finding.failed(
            scaler,
            f"minReplicas {least}: only one replica is left at low load",
            code="min-replicas-too-low",
            remedy=choices or "set spec.minReplicas: 2 or more",
            field="spec.minReplicas",
        )

    if most <= least:
        remedy = "set spec.maxReplicas above spec.minReplicas"
        if choices:
            remedy = "delete the autoscaler"
        yield Finding.failed(
            scaler,
            f"minReplicas {least}, maxReplicas {most}: it cannot scale up",
            code="no-scaling-range",
            remedy=remedy,
            field="spec.maxReplicas",
        )


def _target_problems(inventory: Inventory, scaler: Object) -> Iterator[Finding]:
    workload = _workload(inventory, scaler)
    if workload is None:
        yield from _missing_target_problems(inventory, scaler)
        return

    if not workload.replicas and not scale_to_zero.intended(inventory.indexes, workload):
        yield Finding.failed(
            scaler,
            f"{workload} is scaled to 0, and an autoscaler does not act on a target at 0",
            code="target-scaled-to-zero",
            remedy=f"scale {workload} to 1 or more and remove its replica count from its manifest; "
            "or delete the autoscaler",
            field="spec.scaleTargetRef",
        )

    yield from _metric_problems(inventory, scaler, workload)


def _missing_target_problems(inventory: Inventory, scaler: Object) -> Iterator[Finding]:
    namespace, kind, name = _target(scaler)
    user = inventory.indexes.template_users.get(f"{kind} {namespace}/{name}")
    if user:
        custom = custom_kinds.of(user)
        api_version = custom.api_version if custom else user.obj.get("apiVersion")
        yield Finding.failed(
            scaler,
            f"its target {kind} {name} only holds the template of {user}",
            code="target-is-workload-ref",
            remedy=f"name {user.kind} {user.name} ({api_version}) in spec.scaleTargetRef",
            field="spec.scaleTargetRef",
        )
    elif kind in {"Deployment", "StatefulSet"}:  # an object of another kind may not have been read
        yield Finding.failed(
            scaler,
            f"its target {kind} {name} does not exist",
            code="missing-target",
            remedy="name an existing workload in spec.scaleTargetRef",
            field="spec.scaleTargetRef.name",
        )


def _metric_problems(inventory: Inventory, scaler: Object, workload: Workload) -> Iterator[Finding]:
    running = {container.get("name") for container in _containers(inventory, workload)}
    for resource, container in sorted(_measured(scaler.get("spec") or {})):
        if container and container not in running:
            # Only a pod shows whether the proxy of a mesh is injected.
            if container not in injectors.proxy_names() or inventory.pods_of(workload):
                yield Finding.failed(
                    scaler,
                    f"it scales by container {container}, which {workload} does not have",
                    code="missing-container",
                    remedy="name one of its containers in containerResource.container",
                    field="spec.metrics",
                )
            continue

        lacking = _without_request(inventory, workload, resource, container)
        if not lacking:
            continue

        names = ", ".join(lacking)
        declared = {c.get("name") for c in long_running(workload.pod)}
        if declared.isdisjoint(lacking):
            remedy = f"set the {resource} request in the configuration of the webhook that injects {names}"
        else:
            remedy = (
                f"set spec.template.spec.containers[].resources.requests.{resource} of {workload}"
            )

        yield Finding.failed(
            scaler,
            f"it scales by {resource} utilisation, and container {names} requests none",
            code="missing-request",
            remedy=remedies.for_workload(workload, remedy),
            field="spec.metrics",
        )


def _containers(inventory: Inventory, workload: Workload) -> list[Object]:
    """Returns the containers whose requests the autoscaler reads. Injected containers are unknown without a pod."""
    return [c for c in inventory.running_containers(workload) if not is_placeholder(c)]


def _measured(spec: Mapping[str, Any]) -> set[tuple[str, str]]:
    """Returns the resources whose utilization is measured, as pairs of resource and container.

    The container is empty for the entire pod. Without metrics, the API server defaults to 80%
    CPU.
    """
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
        parts = [workload.pod, *all_containers(workload.pod)]
        if any(name in _requested(part) for part in parts):
            return []

    running = [c for c in _containers(inventory, workload) if only in {"", c.get("name")}]
    return [
        str(container.get("name")) for container in running if name not in _requested(container)
    ]


def _requested(spec: Mapping[str, Any]) -> set[str]:
    """Returns the resources that a pod or container requests. A missing request defaults to the limit."""
    return {name for name, size in written_quantities(spec, "requests").items() if size}
