"""Rules over objects that refer to workloads: selectors, autoscalers and the Service of a StatefulSet; and
replica counts."""

from __future__ import annotations

from difflib import SequenceMatcher
from typing import TYPE_CHECKING, Any

from pytest_k8sha.kube.selectors import covers, selects, text
from pytest_k8sha.workloads import shared_claims, unmanaged_pods
from pytest_k8sha.workloads.model import ALONE, Inventory, RuleResult, Workload, age, subject

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from pytest_k8sha.workloads.model import Object


def replicas(inventory: Inventory, least: int) -> Iterator[RuleResult]:
    """Each Deployment and StatefulSet has ``least`` or more replicas, at the minimum of its autoscaler too."""
    for workload in inventory.scalable:
        if inventory.must_run_alone(workload):
            yield RuleResult(str(workload), None, ALONE)
            continue
        minimum = inventory.wanted(workload)
        scaled = minimum != workload.replicas
        remedy = f"set the autoscaler's spec.minReplicas: {least}" if scaled else f"set spec.replicas: {least}"
        if workload.kind == "Deployment" and minimum == 1 and not scaled and not inventory.gets_requests(workload):
            remedy += ", or spec.strategy.type: Recreate for a worker that must not run twice"
        yield RuleResult(
            str(workload),
            ok=minimum >= least,
            seen=f"{minimum} replica{'s' if minimum != 1 else ''}" + (" at its autoscaler's minimum" if scaled else ""),
            rule=f"a service has {least} replicas or more",
            remedy=shared_claims.qualified(workload, remedy),
            field="spec.replicas",
        )
    yield from unmanaged_pods.left_out(inventory)


def selectors(inventory: Inventory) -> Iterator[RuleResult]:
    """Each Service and each PodDisruptionBudget selects pods, and these have each named target port.

    Skips Services without a selector, whose endpoints are managed by hand, and ExternalName Services.
    """
    unmanaged = [pod for pods in unmanaged_pods.groups(inventory).values() for pod in pods]
    # Of what made such a pod the pod itself tells the ports.
    as_workloads = [Workload({"metadata": p["metadata"], "spec": {"template": p}}) for p in unmanaged]
    templates = Inventory([*inventory.workloads, *as_workloads]).indexes.workloads
    labels_by_namespace: dict[str, list[dict[str, str]]] = {}
    for namespace in {obj["metadata"].get("namespace", "") for obj in (*inventory.services, *inventory.budgets)}:
        labels_by_namespace[namespace] = _pod_labels(inventory, namespace)
    for service in inventory.services:
        spec = service.get("spec") or {}
        selector = spec.get("selector")
        if not selector or spec.get("type") == "ExternalName":
            yield RuleResult(subject(service), None, "it has no selector")
            continue
        namespace = service["metadata"].get("namespace", "")
        labels = labels_by_namespace[namespace]
        if not any(covers(selector, pod_labels) for pod_labels in labels):
            yield _misses(service, text(selector), _nearest(selector, labels), "spec.selector")
            continue
        yield _ports(templates[namespace], service)
    for budget in inventory.budgets:
        selector = (budget.get("spec") or {}).get("selector")
        labels = labels_by_namespace[budget["metadata"].get("namespace", "")]
        if any(selects(selector, pod_labels) for pod_labels in labels):
            yield RuleResult(subject(budget), ok=True, seen=f"selects {text(selector)}")
        else:
            plain = (selector or {}).get("matchLabels") or {}
            yield _misses(budget, text(selector), _nearest(plain, labels), "spec.selector.matchLabels")


def _pod_labels(inventory: Inventory, namespace: str) -> list[dict[str, str]]:
    """The labels of the pods in a namespace, and of the pod templates there."""
    desired = [w.labels for w in inventory.indexes.workloads[namespace]]
    running = [p["metadata"].get("labels") or {} for p in inventory.indexes.pods[namespace]]
    return [*desired, *running]


def _misses(obj: Object, selector: str, near: str, field: str) -> RuleResult:
    return RuleResult(
        subject(obj),
        ok=False,
        seen=f"{selector} matches no pod of the namespace" + (f"; the nearest pods carry {near}" if near else ""),
        rule="what selects pods finds some",
        remedy=f"make {field} equal to the labels in spec.template.metadata.labels of the workload it is meant for",
        field=field,
    )


def _nearest(selector: Mapping[str, str], labels: list[dict[str, str]]) -> str:
    """The labels of the pods that match the selector best, reduced to the keys of the selector."""
    alike = [
        (sum(_likeness(pod_labels.get(k, ""), v) for k, v in selector.items()), pod_labels) for pod_labels in labels
    ]
    best = max(alike, key=lambda pair: pair[0], default=(0.0, {}))[1]
    return text({key: best[key] for key in selector if key in best} or best) if best else ""


def _likeness(actual: str, expected: str) -> float:
    return SequenceMatcher(None, actual, expected).ratio() if actual else 0.0


def _ports(workloads: list[Workload], service: Object) -> RuleResult:
    spec = service["spec"]
    matched = [w for w in workloads if covers(spec["selector"], w.labels)]
    names = {
        port.get("name")
        for workload in matched
        for container in [*workload.containers, *workload.sidecars]
        for port in container.get("ports") or []
    }
    target_ports = [p["targetPort"] for p in spec.get("ports") or [] if isinstance(p.get("targetPort"), str)]
    unknown = [name for name in target_ports if matched and name not in names]
    return RuleResult(
        subject(service),
        ok=not unknown,
        seen=f"targetPort {', '.join(unknown)} is a name that no container of its pods gives to a port"
        if unknown
        else f"selects {text(spec['selector'])}",
        rule="what selects pods finds some, and the ports that it names",
        remedy="make spec.ports[].targetPort equal to the name of a port in spec.template.spec.containers[].ports",
        field="spec.ports",
    )


def stateful_services(inventory: Inventory) -> Iterator[RuleResult]:
    """The ``serviceName`` of each StatefulSet is a headless Service that selects its pods, so that their
    names resolve."""
    for workload in inventory.workloads:
        if workload.kind != "StatefulSet":
            continue
        name = workload.spec.get("serviceName") or ""
        governing = [s for s in inventory.indexes.services[workload.namespace] if s["metadata"]["name"] == name]
        if not name:
            observation, ok = "no serviceName: its pods have no names of their own in DNS", False
        elif not governing:
            observation, ok = f"serviceName {name}: there is no such Service", False
        elif (governing[0].get("spec") or {}).get("clusterIP") != "None":
            observation, ok = f"serviceName {name}: the Service is not headless, so no pod has a name of its own", False
        elif governing[0] not in inventory.services_of(workload):
            observation, ok = (
                f"serviceName {name}: the Service selects {text(governing[0]['spec'].get('selector'))}",
                False,
            )
        else:
            observation, ok = f"headless Service {name}", True
        yield RuleResult(
            str(workload),
            ok=ok,
            seen=observation,
            rule="the serviceName of a StatefulSet is a headless Service that selects its pods",
            remedy=f"make a Service {name or workload.name} with spec.clusterIP: None and spec.selector "
            f"{text(workload.labels)}, and name it in spec.serviceName (which cannot be changed later)",
            field="spec.serviceName",
        )


WARM_UP = 300.0
"""Seconds in which an autoscaler may wait for its first metrics."""


def autoscalers(inventory: Inventory, *, real: bool) -> Iterator[RuleResult]:
    """Each HorizontalPodAutoscaler has a target, keeps two or more replicas, can add more, and can measure the load.

    ``real`` is false for simulated pods, which have no metrics.
    """
    by_target: dict[tuple[str, ...], list[str]] = {}
    for scaler in inventory.autoscalers:
        by_target.setdefault(_target(scaler), []).append(scaler["metadata"]["name"])
    for scaler in inventory.autoscalers:
        mistakes = list(_wrong_scaler(inventory, scaler))
        if len(rivals := by_target[_target(scaler)]) > 1 and all(_target(scaler)):
            ambiguous = f"the autoscalers {', '.join(rivals)} have one target, so none of them scales it"
            mistakes.append((ambiguous, "keep one autoscaler, with all metrics in spec.metrics", "spec.scaleTargetRef"))
        idle = _idle(scaler, real=real)
        if idle and not mistakes and age(idle[2]) < WARM_UP:
            yield RuleResult(
                subject(scaler), None, f"{idle[0]}; it may still be waiting for its first metrics", open=True
            )
            continue
        if idle:
            mistakes.append((*idle[:2], "spec"))
        yield RuleResult(
            subject(scaler),
            ok=not mistakes,
            seen="; ".join(mistake for mistake, *_ in mistakes) or _range(scaler),
            rule="an autoscaler has a target, a minimum of 2, a maximum above it, and requests to measure against",
            remedy="; ".join(how for _, how, _ in mistakes),
            field=mistakes[0][2] if mistakes else "",
        )


def _target(scaler: Object) -> tuple[str, ...]:
    target = (scaler.get("spec") or {}).get("scaleTargetRef") or {}
    return scaler["metadata"].get("namespace", ""), target.get("kind", ""), target.get("name", "")


IDLE = {
    "AbleToScale": ("it reaches no target", "name in spec.scaleTargetRef what is there and has a scale subresource"),
    "ScalingActive": (
        "it cannot measure",
        "see that the metrics that it names are served, such as by a metrics server",
    ),
}
"""Conditions that an autoscaler works by: what it means when one is false, and the remedy."""


def _idle(scaler: Object, *, real: bool) -> tuple[str, str, str] | None:
    """The condition that stops an autoscaler, the remedy, and the time of the condition. None for an autoscaler that
    works, and for one whose target is scaled to 0."""
    judged = IDLE.keys() if real else IDLE.keys() - {"ScalingActive"}
    for condition in (scaler.get("status") or {}).get("conditions") or []:
        if (
            condition["type"] in judged
            and condition["status"] == "False"
            and condition.get("reason") != "ScalingDisabled"
        ):
            effect, remedy = IDLE[condition["type"]]
            return (
                f"{effect}: {condition.get('reason')}: {condition.get('message')}",
                remedy,
                condition["lastTransitionTime"],
            )
    return None


def _range(scaler: Object) -> str:
    spec = scaler["spec"]
    return f"{spec.get('minReplicas') or 1} to {spec.get('maxReplicas')} replicas"


def _wrong_scaler(inventory: Inventory, scaler: Object) -> Iterator[tuple[str, str, str]]:
    """What is wrong, the remedy, and the field."""
    spec = scaler.get("spec") or {}
    target = spec.get("scaleTargetRef") or {}
    least, most = int(spec.get("minReplicas") or 1), int(spec.get("maxReplicas") or 1)
    if least < 2:
        remedy = "set spec.minReplicas: 2 or more"
        yield f"minReplicas {least}: on a quiet day one replica is left", remedy, "spec.minReplicas"
    if most <= least:
        remedy = "set spec.maxReplicas above spec.minReplicas"
        yield f"minReplicas {least}, maxReplicas {most}: it cannot grow", remedy, "spec.maxReplicas"
    if target.get("kind") not in {"Deployment", "StatefulSet"}:
        return
    workload = next(
        (
            w
            for w in inventory.indexes.workloads[scaler["metadata"].get("namespace", "")]
            if (w.kind, w.name) == (target.get("kind"), target.get("name"))
        ),
        None,
    )
    if workload is None:
        yield (
            f"its target {target.get('kind')} {target.get('name')} does not exist",
            "name an existing workload in spec.scaleTargetRef",
            "spec.scaleTargetRef.name",
        )
        return
    for name, container in sorted(_measured(spec)):
        if container and container not in {c.get("name") for c in (*workload.containers, *workload.sidecars)}:
            yield (
                f"it scales by container {container}, which {workload} does not have",
                "name one of its containers in containerResource.container",
                "spec.metrics",
            )
            continue
        bare = _without_request(inventory, workload, name, container)
        if bare:
            yield (
                f"it scales by {name} utilisation, and container {', '.join(bare)} requests none",
                f"set spec.template.spec.containers[].resources.requests.{name} of {workload}",
                "spec.metrics",
            )


def _measured(spec: Mapping[str, Any]) -> set[tuple[str, str]]:
    """The resources whose use is compared with the requests, and of which container; empty for all of a pod. Without
    metrics the API server assumes CPU at 80 %."""
    metrics = spec.get("metrics")
    if not metrics:
        return {("cpu", "")}
    resources = set()
    for metric in metrics:
        source = metric.get("resource") or metric.get("containerResource") or {}
        if (source.get("target") or {}).get("type") == "Utilization":
            resources.add((source.get("name", ""), source.get("container", "")))
    return resources


def _without_request(inventory: Inventory, workload: Workload, name: str, only: str) -> list[str]:
    """The containers that the autoscaler asks for a request and that have none. By its rules (kubernetes/kubernetes,
    pkg/controller/podautoscaler/replica_calculator.go) sidecars count, a metric of one container asks this one alone,
    and a pod with resources of its own needs the request in one place only."""
    if name in inventory.defaults(workload.namespace)["requests"]:
        return []
    if not only and _requested(workload.pod):
        parts = [workload.pod, *workload.containers, *(workload.pod.get("initContainers") or [])]
        if any(name in _requested(part) for part in parts):
            return []
    running = [c for c in (*workload.containers, *workload.sidecars) if only in {"", c.get("name")}]
    return [str(container.get("name")) for container in running if name not in _requested(container)]


def _requested(spec: Mapping[str, Any]) -> set[str]:
    """The resources that a pod or a container requests; a limit without a request is the request too."""
    resources = spec.get("resources") or {}
    return {name for part in ("requests", "limits") for name, size in (resources.get(part) or {}).items() if size}
