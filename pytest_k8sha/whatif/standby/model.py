"""What the steps of the rehearsal share."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.standbys import WorkloadPair
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.clusters.usage.model import Usage
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.restarts.lookup import Lookup
    from pytest_k8sha.models.restarts.next_pods import NextPod
    from pytest_k8sha.models.workloads.model import Inventory
    from pytest_k8sha.whatif.replicas import Replica


@dataclass(frozen=True)
class ClusterView:
    """What was read of the primary or the standby. It is not redacted, so none of it goes to the copy."""

    name: str
    inventory: Inventory
    lookup: Lookup
    calls: DependencyMap
    usage: Usage
    kinds: Sequence[Kind]
    list_kind: Callable[[str, str], list[Object]]
    """Lists a kind by API group and name. Raises if its objects are not known."""


@dataclass(eq=False)
class ScaleUp:
    """A workload of the standby, on its way to the size that it has in the primary."""

    pair: WorkloadPair
    pod: NextPod
    new: list[Replica] = field(default_factory=list)
    """The pods that it lacks."""
    findings: list[Finding] = field(default_factory=list)
    """What keeps it from that size, or may do so."""
    notes: set[str] = field(default_factory=set)
    """The limits of a pass."""

    @property
    def size(self) -> int:
        return max(self.pair.primary.replicas, self.pair.standby.replicas)

    @property
    def has_failed(self) -> bool:
        return any(finding.is_failed for finding in self.findings)

    def fail(self, code: str, observation: str, remedy: str) -> None:
        """Adds a failure, unless another pod of the workload has had it."""
        if not any(finding.code == code for finding in self.findings):
            self.findings.append(self.pod.failed(code, observation, remedy))

    def mark_unknown(self, reason: str) -> None:
        finding = self.pod.unknown(reason)
        if finding not in self.findings:
            self.findings.append(finding)
