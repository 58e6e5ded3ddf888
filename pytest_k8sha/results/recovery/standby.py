"""The standby's answer: whether the workloads of a lost primary would start there, as rehearsed on a copy."""

from __future__ import annotations

from collections import Counter
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Annotated, Any

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.fields import Count, Else, Words, read
from pytest_k8sha.results.shared_values import shared

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

SUMMARY = "standby summary"
WORKLOADS = "standby workloads"
TABLES = (SUMMARY, WORKLOADS)

_VERDICTS = {"failed": Verdict.FAILED, "left-out": Verdict.NOT_EVALUATED, "passed": Verdict.PASSED}
_LABELS = {
    Verdict.FAILED: "failed",
    Verdict.INCONCLUSIVE: "unknown",
    Verdict.NOT_EVALUATED: "left out",
    Verdict.PASSED: "admitted and scheduled",
}
"""The worst comes first. A copy runs no containers, so a pass says no more than this."""


@dataclass(frozen=True)
class StandbyWorkload:
    """A row of `WORKLOADS`."""

    primary: Words
    standby: Words
    namespace: Words
    workload: Words
    status: Words
    reason: Words
    replicas: Annotated[int | None, Else(None)]
    standby_replicas: Annotated[int | None, Else(None)]

    @property
    def verdict(self) -> Verdict:
        return _VERDICTS.get(self.status, Verdict.INCONCLUSIVE)

    @property
    def label(self) -> str:
        return _LABELS[self.verdict]

    @property
    def needs_scale_up(self) -> bool:
        """Whether it has fewer replicas in the standby than in the primary."""
        return self.standby_replicas is not None and self.standby_replicas < (self.replicas or 0)


@dataclass(frozen=True)
class StandbyPair:
    """A row of `SUMMARY`, without the counts of workloads: in a team's report, only its own rows count."""

    primary: Words
    standby: Words
    other_failures: Count
    not_compared: Words
    is_declared: Annotated[bool, Else(False)] = False  # noqa: FBT003


@dataclass(frozen=True)
class StandbyView:
    """One primary and one standby, with the worst workloads first."""

    pair: StandbyPair
    workloads: list[StandbyWorkload]

    @property
    def counts(self) -> Counter[Verdict]:
        return Counter(workload.verdict for workload in self.workloads)

    @property
    def summary(self) -> str:
        counts = self.counts
        parts = [
            f"{counts[verdict]:,} {label}"
            for verdict, label in _LABELS.items()
            if counts[verdict] or verdict is Verdict.INCONCLUSIVE
        ]
        pair = self.pair
        total = plural(len(self.workloads), "workload")
        text = (
            f"If {pair.primary} is lost, {total} on a copy of {pair.standby}: {', '.join(parts)}."
        )
        if pair.other_failures:
            text += (
                f" {plural(pair.other_failures, 'failure')} of routes, Services, volumes or nodes."
            )
        return text

    def as_dict(self) -> dict[str, Any]:
        workloads = [asdict(workload) for workload in self.workloads]
        return {**asdict(self.pair), "summary": self.summary, "workloads": workloads}


@shared
def standby_answers(model: ReportModel) -> list[StandbyView]:
    """Returns an answer for each pair of clusters, the one with the most failures first."""
    order = list(_LABELS)
    answers = []
    for result in model.results:
        workloads = [read(StandbyWorkload, row) for row in result.tables.get(WORKLOADS, ())]
        workloads.sort(key=lambda row: (order.index(row.verdict), row.workload))
        for row in result.tables.get(SUMMARY, ()):
            pair = read(StandbyPair, row)
            own = [w for w in workloads if (w.primary, w.standby) == (pair.primary, pair.standby)]
            answers.append(StandbyView(pair, own))
    return sorted(answers, key=_rank)


def _rank(answer: StandbyView) -> tuple[int, int]:
    failures = answer.counts[Verdict.FAILED] + answer.pair.other_failures
    return -failures, -answer.counts[Verdict.INCONCLUSIVE]
