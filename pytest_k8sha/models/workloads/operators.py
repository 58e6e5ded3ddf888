"""Known operators: the fields of their resources, and how they handle a drain. Other operators need no entry."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import group_of, value_at
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.custom_kinds import WorkloadKind
    from pytest_k8sha.models.workloads.indexes import Indexes
    from pytest_k8sha.models.workloads.workload import Workload


@dataclass(frozen=True)
class WorkloadOperator:
    """An operator that runs or scales pods. Its mappings are keyed by the API group and kind of a custom resource.

    With this one, a remedy names ``spec.size`` of the Cache instead of the replicas of its StatefulSet::

        operator = WorkloadOperator(fields={("cache.example.com", "Cache"): {"replicas": "spec.size"}})
        SYSTEM = System("Cache", __name__, provides=[operator])
    """

    fields: Mapping[tuple[str, str], Mapping[str, str]] = field(default_factory=dict)
    """The path in the custom resource for ``replicas``, and for fields of the pod or of its main container."""
    pod_lists: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """The path of the list of pods, for a resource that declares each pod instead of a replica count."""
    drain_handling: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """How the operator moves pods that its own PodDisruptionBudget protects, as a sentence for the report."""
    temporary_labels: tuple[str, ...] = ()
    """Labels that its pods have only during an operation."""
    owner_by_labels: Callable[[Mapping[str, str]], Mapping[str, Any]] | None = None
    """Returns a reference to the owner that the labels of a pod name; empty for other pods."""
    remedy_prefixes: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """Where to apply a remedy, if not in the custom resource itself. ``{name}`` stands for the resource's name."""
    scaled_to_zero: Callable[[Indexes, Workload], str] | None = None
    """Returns why the operator keeps a workload at 0 replicas; empty if it does not."""
    node_agents: tuple[tuple[str, str], ...] = ()
    """The resources whose pods serve one node, and never move to another."""
    workload_kinds: tuple[WorkloadKind, ...] = ()
    """Its custom resources with a pod template, to which the workload checks apply."""
    auxiliary_pods: tuple[tuple[str, str], ...] = ()
    """The resources whose pods the operator creates again, and no running workload needs. Their loss is not judged."""


WORKLOAD_OPERATORS: ExtensionPoint[WorkloadOperator] = ExtensionPoint(
    "WorkloadOperator", WorkloadOperator
)


def kind_of(obj: Mapping[str, Any]) -> tuple[str, str]:
    """The API group and kind of an object or of an owner reference."""
    return group_of(obj), str(obj.get("kind", ""))


def fields_of(obj: Mapping[str, Any]) -> Mapping[str, str]:
    """Returns `WorkloadOperator.fields` for a custom resource or an owner reference; empty for an unknown kind."""
    kind = kind_of(obj)
    return next(
        (operator.fields[kind] for operator in WORKLOAD_OPERATORS if kind in operator.fields), {}
    )


def listed_pods(obj: Mapping[str, Any]) -> int | None:
    """Returns the number of pods that a resource lists one by one; None for any other object."""
    kind = kind_of(obj)
    for operator in WORKLOAD_OPERATORS:
        if kind in operator.pod_lists:
            pods = value_at(obj, operator.pod_lists[kind])
            return len(pods) if pods else None
    return None


def owner_by_labels(labels: Mapping[str, str]) -> Mapping[str, Any]:
    """Returns a reference to the owner of pods whose operator names it in a label, not in an owner reference."""
    for operator in WORKLOAD_OPERATORS:
        if operator.owner_by_labels:
            owner = operator.owner_by_labels(labels)
            if owner:
                return owner
    return {}


def is_temporary_label(key: str) -> bool:
    """Whether an operator sets this label on pods only during an operation."""
    return any(key in operator.temporary_labels for operator in WORKLOAD_OPERATORS)


def is_node_agent(owner: Mapping[str, Any]) -> bool:
    """Whether the pods of this owner serve one node, and never move to another."""
    return any(kind_of(owner) in operator.node_agents for operator in WORKLOAD_OPERATORS)


def has_auxiliary_pods(owner: Mapping[str, Any]) -> bool:
    """Whether this owner is one of `WorkloadOperator.auxiliary_pods`."""
    return any(kind_of(owner) in operator.auxiliary_pods for operator in WORKLOAD_OPERATORS)


def drain_handling(owner: Mapping[str, Any]) -> str:
    """Describes how the owner of a PodDisruptionBudget moves the pods that it protects; empty if that is unknown."""
    kind = kind_of(owner)
    for operator in WORKLOAD_OPERATORS:
        if kind in operator.drain_handling:
            return operator.drain_handling[kind]
    return ""


def remedy_prefix(owner: Mapping[str, Any]) -> str:
    """Returns `WorkloadOperator.remedy_prefixes` for an owner reference, with its name; empty for other kinds."""
    kind = kind_of(owner)
    prefixes = (
        entry.remedy_prefixes[kind] for entry in WORKLOAD_OPERATORS if kind in entry.remedy_prefixes
    )
    return next(prefixes, "").format(name=owner.get("name"))


def scaled_to_zero(indexes: Indexes, workload: Workload) -> str:
    """Returns why an operator keeps a workload at 0 replicas; empty if none does."""
    for operator in WORKLOAD_OPERATORS:
        if operator.scaled_to_zero:
            reason = operator.scaled_to_zero(indexes, workload)
            if reason:
                return reason
    return ""
