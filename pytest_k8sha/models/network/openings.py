"""The workloads of tenants, and the openings between them that `reachability` finds."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.models.network.conditions import (
    Comparison,
    Condition,
    Ports,
    Variable,
    all_of,
    any_of,
)
from pytest_k8sha.models.network.endpoints import TCP
from pytest_k8sha.models.network.kubernetes_steps import not_isolated
from pytest_k8sha.models.network.port_ranges import PortRange, in_words

if TYPE_CHECKING:
    from pytest_k8sha.clusters.expectations import Visitor
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.endpoints import Labels, Namespace, Pod
    from pytest_k8sha.models.network.steps import AllowRule

Admission = Literal["not isolated", "everybody", "named"]
"""Why the target's end is open: no policy isolates it, a rule admits pods of any namespace, or a rule names the
source's namespace."""


NOT_SELECTED = (not_isolated("Egress").why, not_isolated("Ingress").why)
"""Why a connection is allowed where no policy selects either end."""


@dataclass(frozen=True)
class Workload:
    """Pods of one controller that all policies treat alike; ``pod`` is one of them. An empty namespace is represented
    by a hypothetical pod (``count`` is 0)."""

    name: str
    pod: Pod
    count: int = 1
    obj: Object = field(default_factory=dict, compare=False, repr=False)
    """The object of ``pod``; empty for a hypothetical pod."""

    def __str__(self) -> str:
        return f"{self.pod.namespace.name}/{self.name}"


@dataclass(frozen=True)
class TenantPods:
    """The workloads of a tenant. ``labels`` are required on each of its pods; ``visitors`` are its declared clients."""

    name: str
    namespaces: tuple[Namespace, ...]
    workloads: tuple[Workload, ...]
    labels: Labels = field(default_factory=dict, hash=False)
    visitors: tuple[Visitor, ...] = field(default=(), hash=False)


@dataclass(frozen=True)
class Opening:
    """Ports of a workload that pods of another tenant reach. ``why`` names the policies of both ends. ``declared``: the
    workload's tenant expects this visitor at this port. ``ip_block``: they are open only if an ipBlock matches pods."""

    source: str
    pods: tuple[str, ...]
    target: Workload
    ports: tuple[PortRange, ...]
    why: tuple[str, ...]
    admission: Admission
    declared: bool = False
    ip_block: bool = False
    rules: tuple[AllowRule, ...] = ()
    """The rules of the target's end that give it its ``admission``."""

    @property
    def port(self) -> str:
        """The ``ports`` as text."""
        return in_words(self.ports)


@dataclass
class Result:
    """What one tenant reaches of another."""

    openings: list[Opening] = field(default_factory=list)
    doubts: dict[Workload, list[str]] = field(default_factory=dict)
    """Why further connections to a workload may be open."""

    @property
    def possibly_reached(self) -> set[Workload]:
        """The workloads that are open to more than declared visitors, or may be."""
        undeclared = {opening.target for opening in self.openings if not opening.declared}
        return {*self.doubts, *undeclared}


def from_visitors(visitors: Iterable[Visitor], *, at_any_port: bool = False) -> Condition:
    """Returns when a connection is that of a declared visitor, to its port or else to any port of TCP."""
    alternatives = []
    for visitor in visitors:
        ports = Ports(TCP) if at_any_port else Ports(TCP, visitor.port, visitor.port)
        parts: list[Condition] = [ports]
        for key, value in visitor.labels.items():
            parts.append(Comparison(Variable("source", "label", key), "in", (value,)))
        for key, value in visitor.namespace.items():
            parts.append(Comparison(Variable("source", "namespace label", key), "in", (value,)))
        alternatives.append(all_of(parts))
    return any_of(alternatives)


def is_visitor(pod: Pod, visitor: Visitor) -> bool:
    """Whether a pod and its namespace have the labels of a declared visitor."""
    return (
        visitor.namespace.items() <= pod.namespace.labels.items()
        and visitor.labels.items() <= pod.labels.items()
    )
