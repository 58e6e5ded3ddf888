"""Tracks which of the kinds that the user may not list a check needs. `partial_inventory` explains the use."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import plural_of

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import ApiError
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.workload import Workload

AUTOSCALER = "HorizontalPodAutoscaler"
BUDGET = "PodDisruptionBudget"
OPERATOR_WORKLOAD = "operator workload"
"""Stands for the workloads that are found or grouped through pods, ReplicaSets, Services and budgets."""
REPLICATED = ("Deployment", "StatefulSet", "ReplicaSet", OPERATOR_WORKLOAD)
WORKLOADS = (*REPLICATED, "DaemonSet")


@dataclass(frozen=True)
class UnreadKinds:
    """The kinds that an inventory lacks, each with the API server's refusal, and the judge to tell about them."""

    refusals: Mapping[str, ApiError] = field(default_factory=dict)
    judge: Judge | None = None

    def need_as_subjects(self, *kinds: str) -> None:
        """Notes that the check is about objects of these kinds. If one is unread, the check cannot pass."""
        self._note(kinds, affects_others=False)

    def need_as_context(self, *kinds: str) -> None:
        """Notes that objects of these kinds can make other objects fail. If one is unread, no subject can pass."""
        self._note(kinds, affects_others=True)

    def doubt(self, finding: Finding, *kinds: str) -> Finding:
        """Makes a failure inconclusive if it rests on the absence of an object that may be of an unread kind."""
        unread = [plural_of(kind) for kind in kinds if kind in self.refusals]
        if not (unread and finding.is_failed):
            return finding

        self.need_as_subjects(*kinds)
        return finding.as_inconclusive(f"it depends on {', '.join(unread)}, which were not read")

    def _note(self, kinds: Iterable[str], *, affects_others: bool) -> None:
        if self.judge is None:
            return

        for kind in kinds:
            if kind in self.refusals:
                self.judge.gaps.add(
                    plural_of(kind), self.refusals[kind], affects_others=affects_others
                )


class PartialWorkloads(list["Workload"]):
    """The workloads of the readable kinds. A rule that goes through all of them needs every kind."""

    def __init__(self, workloads: Iterable[Workload], unread: UnreadKinds) -> None:
        super().__init__(workloads)
        self._unread = unread

    def __iter__(self) -> Iterator[Workload]:
        self._unread.need_as_subjects(*WORKLOADS)
        return super().__iter__()

    def __len__(self) -> int:
        self._unread.need_as_subjects(*WORKLOADS)
        return super().__len__()
