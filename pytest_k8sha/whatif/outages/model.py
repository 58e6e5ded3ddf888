"""An outage, and the workloads that it can affect."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.workloads.objects import newest

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload


@dataclass
class Outage:
    """``effect`` continues the sentence "Without DEPENDENCY, …". ``findings`` are about what is avoidable."""

    dependency: str
    effect: str
    affected: int
    """The number of workloads that are known to need it."""
    findings: list[Finding] = field(default_factory=list)


class Running(NamedTuple):
    """A workload and its newest ready pod, which has the injected containers."""

    workload: Workload
    pod: Object


def running(inventory: Inventory, namespaces: Collection[str]) -> list[Running]:
    """Returns the workloads with a ready pod, of the namespaces or of all."""
    result = []
    for workload in inventory.workloads:
        if namespaces and workload.namespace not in namespaces:
            continue

        ready = list(filter(is_ready, inventory.pods_of(workload)))
        if ready:
            result.append(Running(workload, newest(ready)))
    return result


def some(workloads: Iterable[object]) -> str:
    """Returns a text such as ``Deployment shop/api and 3 more``."""
    return listed(sorted(set(map(str, workloads))), 1)
