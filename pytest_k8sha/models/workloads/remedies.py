"""Directs a remedy to the object that users edit: an operator reverts changes to the objects that it generates."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import wraps
from typing import TYPE_CHECKING, Concatenate

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.finding import Finding, Location
from pytest_k8sha.core.kubernetes.owners import controller, owner_of
from pytest_k8sha.models.workloads import keda, managers, operators, scale_to_zero

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload


# Matches the fields that a remedy names: "spec.template.spec.containers[name=web].resources" (the
# groups are the container and the field), "spec.template.spec.affinity" and "spec.replicas".
_FIELD = re.compile(
    r"spec\.template\.spec\.((?:containers|initContainers)\[[^\]]*\]\.)?(\w+)|spec\.(replicas)\b"
)


def for_workload(workload: Workload, remedy: str) -> str:
    """Adapts a remedy that was written for a Deployment to a workload of any kind."""
    if workload.template_source and "spec.template" in remedy:
        remedy = f"{remedy} (the template is in {workload.template_source})"

    operator = workload.operator
    if not operator or not remedy:
        return remedy

    # Its owner is generated too. `managers.with_manager` says where the platform takes the change.
    if managers.manager_of(workload.obj):
        return remedy

    prefix = operators.remedy_prefix(operator)
    if prefix:
        return f"{prefix}: {remedy}"

    fields = dict(operators.fields_of(operator)) if workload.derived else {}
    if workload.derived and workload.replicas_field:
        fields["replicas"] = workload.replicas_field

    main = f"[name={workload.default_containers[0].get('name')}]" if workload.containers else ""

    def translate(match: re.Match[str]) -> str:
        container = match[1] or ""
        _, pod_field, replicas = match.groups()
        name = pod_field or replicas
        if name in fields and (not container or main in container):
            return fields[name]
        if replicas:
            return "the replica count"
        return f"the pods' {container}{name}"

    remedy = _FIELD.sub(translate, remedy)
    return f"change {operator['kind']} {operator['name']}, from which its operator generates the pods: {remedy}"


def for_object(obj: Object, remedy: str) -> str:
    """Adapts a remedy to a Service, budget or autoscaler that its owner may have generated."""
    owner = owner_of(obj)
    if not owner:
        return remedy
    return f"change {owner.get('kind')} {owner.get('name')}, from which this {obj.get('kind')} is generated: {remedy}"


def for_deployed(obj: Object, remedy: str) -> str:
    """Adds to a remedy that edits a live object which Helm release or GitOps source would revert the edit."""
    change = changes.patch(obj, {})
    if not (remedy and change.managed_by) or controller(obj):
        return remedy
    return (
        f"{remedy.rstrip('.')}. {change.managed_by} manages {change.kind} {change.name} "
        "and would revert a direct change: make it there"
    )


def for_autoscaler(scaler: Object, remedy: str) -> str:
    """Adapts a remedy to the source of a generated autoscaler, because its generator would revert a direct change."""
    source = scale_to_zero.source_of(scaler)
    if not source:
        return remedy

    for field, source_field in keda.FIELDS.items():
        remedy = remedy.replace(field, source_field)

    # Such a remedy changes the workload or a webhook, not the autoscaler.
    if "spec.template" in remedy or "webhook" in remedy:
        return remedy
    return f"in {source}, {remedy}"


def workload_of(inventory: Inventory, result: Finding) -> Workload | None:
    """The workload that a result is about. A result without an object must have the workload's name."""
    indexes = inventory.indexes
    name = str(result.object or result.name or result.subject)
    return indexes.by_ref_id.get(id(result.object)) or indexes.by_name.get(name)


def for_any_kind[**P](
    rule: Callable[Concatenate[Inventory, P], Iterable[Finding]],
) -> Callable[Concatenate[Inventory, P], Iterator[Finding]]:
    """Decorates a rule whose findings are about workloads: applies `for_workload` to each remedy."""

    @wraps(rule)
    def adapted(inventory: Inventory, /, *args: P.args, **kwargs: P.kwargs) -> Iterator[Finding]:
        for result in rule(inventory, *args, **kwargs):
            workload = workload_of(inventory, result) if result.is_failed else None
            if workload is not None and (workload.operator or workload.template_source):
                elsewhere = workload.template_source and result.location.field.startswith(
                    "spec.template"
                )
                field = "spec.workloadRef" if elsewhere else result.location.field
                result = replace(
                    result, remedy=for_workload(workload, result.remedy), location=Location(field)
                )
            yield result

    return adapted
