"""Compares two reports: changed verdicts, and measurements that regressed beyond their error bars."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.findings import Offender, foreign_clusters, index, offenders
from pytest_k8sha.results.html.timeline import Timeline, called, measured
from pytest_k8sha.results.model import ReportModel, Result, severity_rank, together
from pytest_k8sha.results.ownership.teams import comparable
from pytest_k8sha.results.tracking.evaluation import Evaluation, by_key
from pytest_k8sha.results.tracking.tracker import (
    Changes,
    Known,
    OpenFinding,
    overflow_of,
    versions_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.results.fields import Pair

LISTED = 200

_GOOD = {Verdict.PASSED: 2, Verdict.INCONCLUSIVE: 1, Verdict.NOT_EVALUATED: 1, Verdict.FAILED: 0}
"""Ranks verdicts. Inconclusive and not evaluated lie between passed and failed. Only a pass is an improvement."""

SLACK = 1.1
"""Differences of less than 10% are ignored, because machines vary that much from day to day."""

Name = tuple[str, str, str, str, str, int]
"""Identifies a metric: check, cluster, subject, metric name, test parameters and occurrence."""


@dataclass(frozen=True)
class Change:
    """One check on one cluster. A verdict is None where that report has no result of it."""

    check: str
    title: str
    cluster: str
    severity: str
    before: Verdict | None
    now: Verdict | None


@dataclass(frozen=True)
class Moved:
    """A metric whose intervals do not overlap, so measurement error cannot explain the change."""

    check: str
    cluster: str
    subject: str
    figure: str
    before: Pair
    now: Pair

    @property
    def name(self) -> str:
        """The name of the metric, for display."""
        return called(self.figure)

    @property
    def was(self) -> str:
        """The earlier interval, for display."""
        return measured(self.figure, self.before)

    @property
    def is_now(self) -> str:
        """The current interval, for display."""
        return measured(self.figure, self.now)


@dataclass
class Comparison:
    """What changed between two reports: verdicts, findings and metrics.

    ``worse`` and ``better`` are verdicts; ``same`` counts those that did not change.
    """

    earlier: list[tuple[str, str]]
    """The id and start time of each earlier run."""
    trusted: bool
    """Whether the earlier record is complete and unmodified."""
    worse: list[Change] = field(default_factory=list)
    better: list[Change] = field(default_factory=list)
    other: list[Change] = field(default_factory=list)
    """From failed to inconclusive or not evaluated, or from one of those two to the other."""
    gone: list[Change] = field(default_factory=list)
    new: list[Change] = field(default_factory=list)
    findings_new: list[Offender] = field(default_factory=list)
    findings_gone: list[Offender] = field(default_factory=list)
    """Earlier findings whose subjects were checked again and no longer fail."""
    findings_known: list[Offender] = field(default_factory=list)
    """Findings that persist, with the time they were first seen. Accepted findings count as neither known nor new."""
    replaced: list[str] = field(default_factory=list)
    """Clusters whose name meant another cluster in the earlier run: all of their findings are new."""
    figures_worse: list[Moved] = field(default_factory=list)
    figures_better: list[Moved] = field(default_factory=list)
    same: int = 0
    compared: int = 0
    """The number of metrics that both reports have."""


def compare(now: ReportModel, before: ReportModel) -> Comparison:
    """Returns the changes since ``before``. Matches results by check and cluster, findings also by identity (see
    `pytest_k8sha.results.findings`), and metrics by subject."""
    before = comparable(before, now)
    earlier = [(run.id, run.started) for run in before.runs]
    comparison = Comparison(earlier, trusted=before.verified and not before.crashed)
    old = by_key(before)
    new = by_key(now)
    _compare_findings(comparison, now, before)
    changed = {(o.check, o.cluster) for o in (*comparison.findings_new, *comparison.findings_gone)}
    for key in dict.fromkeys([*new, *old]):
        _compare_verdicts(comparison, old.get(key, []), new.get(key, []), changed=key in changed)

    for group in (
        comparison.worse,
        comparison.better,
        comparison.other,
        comparison.gone,
        comparison.new,
    ):
        group.sort(key=_most_severe_first)

    earlier_figures = dict(_figures(before))
    today = dict(_figures(now))
    for name, value in today.items():
        if name in earlier_figures:
            comparison.compared += 1
            _compare_figure(comparison, name, earlier_figures[name], value)
    return comparison


def changes_since(now: ReportModel, before: ReportModel) -> Changes:
    """Tracks the findings of a report from those of an earlier one, which has the same filter."""
    foreign = foreign_clusters(now) | foreign_clusters(before)
    replaced = replaced_clusters(now, before)
    earlier = Evaluation(before)

    findings = index(o for o in offenders(before, foreign) if o.cluster not in replaced)
    entries = [OpenFinding(o, selected=earlier.is_selected(o)) for o in findings.values()]
    results = {key: of_check for key, of_check in earlier.results.items() if key[1] not in replaced}
    known = Known(entries, versions_of(before), overflow_of(results))
    return Changes(now, known, offenders(now, foreign))


def _compare_findings(comparison: Comparison, now: ReportModel, before: ReportModel) -> None:
    changes = changes_since(now, before)
    comparison.replaced = replaced_clusters(now, before)
    comparison.findings_new = sorted(changes.new, key=_most_severe_first)
    comparison.findings_known = sorted(changes.unchanged, key=_most_severe_first)
    gone = [entry.finding for entry in changes.resolved]
    comparison.findings_gone = sorted(gone, key=_most_severe_first)


def replaced_clusters(now: ReportModel, before: ReportModel) -> list[str]:
    """Returns the names that stood for another cluster before. A cluster that a run creates always has a new UID."""
    foreign = foreign_clusters(now) | foreign_clusters(before)
    earlier_uids = {cluster.name: set(cluster.uids) for cluster in before.clusters}
    replaced = []
    for cluster in now.clusters:
        earlier = earlier_uids.get(cluster.name)
        if (
            cluster.name in foreign
            and earlier
            and cluster.uids
            and earlier.isdisjoint(cluster.uids)
        ):
            replaced.append(cluster.name)
    return replaced


def _most_severe_first(item: Change | Offender) -> tuple[int, str, str]:
    return -severity_rank(item.severity), item.check, item.cluster


def _compare_verdicts(
    comparison: Comparison, old: list[Result], new: list[Result], *, changed: bool
) -> None:
    """Adds one check on one cluster to the comparison. ``changed`` says whether it gained or lost findings."""
    sample = (new or old)[0]
    before = together(old) if old else None
    now = together(new) if new else None
    change = Change(sample.name, sample.title, sample.cluster, sample.severity, before, now)
    if before is None:
        comparison.new.append(change)
    elif now is None:
        comparison.gone.append(change)
    elif before is now:
        # A check that still fails, but with other findings, does not count as unchanged.
        comparison.same += not changed
    elif _GOOD[now] < _GOOD[before]:
        comparison.worse.append(change)
    elif now is Verdict.PASSED:
        comparison.better.append(change)
    else:
        comparison.other.append(change)


def _figures(model: ReportModel) -> Iterator[tuple[Name, Pair]]:
    """Yields the probe metrics. Lower is better for all of them. A check may probe a subject several times, with
    different parameters or in sequence."""
    times: Counter[tuple[str, ...]] = Counter()
    for result in model.results:
        for data in result.timelines:
            line = Timeline.read(data)
            parameters = result.nodeid.partition("[")[2]
            subject = result.name, result.cluster, parameters, line.subject
            times[subject] += 1
            for figure, value in line.figures.items():
                yield (
                    (result.name, result.cluster, line.subject, figure, parameters, times[subject]),
                    value,
                )


def _compare_figure(comparison: Comparison, name: Name, before: Pair, now: Pair) -> None:
    """Adds a metric to the comparison if its two intervals are further apart than `SLACK`."""
    check, cluster, subject, figure, _, _ = name
    moved = Moved(check, cluster, subject, figure, before, now)
    before_lo, before_hi = _ends(before)
    now_lo, now_hi = _ends(now)

    if now_lo > SLACK * before_hi:
        comparison.figures_worse.append(moved)
    elif before_lo > SLACK * now_hi:
        comparison.figures_better.append(moved)


def _ends(value: Pair) -> tuple[float, float]:
    """Returns the bounds, with None as infinity. The lower bound is missing if requests never got a response."""
    lo, hi = value
    return math.inf if lo is None else lo, math.inf if hi is None else hi
