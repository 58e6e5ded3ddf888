"""Compares two reports: changed verdicts, and measurements that regressed beyond their error bars."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.findings import Offender, foreign_clusters, index, match, offenders
from pytest_k8sha.results.model import ReportModel, Result, severity_rank, together
from pytest_k8sha.results.ownership.teams import comparable
from pytest_k8sha.results.problems import object_problems, symptoms
from pytest_k8sha.results.sections.timeline import Timeline, called, measured
from pytest_k8sha.results.tracking.coverage import Coverage

if TYPE_CHECKING:
    from pytest_k8sha.results.fields import Pair

LISTED = 200

_GOOD = {Verdict.PASSED: 2, Verdict.INCONCLUSIVE: 1, Verdict.NOT_EVALUATED: 1, Verdict.FAILED: 0}
"""Ranks verdicts. Inconclusive and not evaluated lie between passed and failed. Only a pass is an improvement."""

SLACK = 1.1
"""Differences of less than 10% are ignored, because machines vary that much from day to day."""

Key = tuple[str, str]
"""The name of a check, and a cluster."""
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


def _compare_findings(comparison: Comparison, now: ReportModel, before: ReportModel) -> None:
    """Sorts the findings into new, known and gone."""
    foreign = foreign_clusters(now) | foreign_clusters(before)
    comparison.replaced = _replaced_clusters(now, before, foreign)
    old = index(o for o in offenders(before, foreign) if o.cluster not in comparison.replaced)
    new = index(offenders(now, foreign))

    upgraded = {run.tool_version for run in now.runs} != {run.tool_version for run in before.runs}
    since, absent = continued(new, old, upgraded=upgraded)
    if new.keys() - since.keys():  # one of these may only be a symptom of an earlier finding
        since = symptoms.first_seen(object_problems(now), old.values()) | since

    results = by_key(now)
    earlier_results = by_key(before)
    for id_, offender in new.items():
        if offender.accepted:
            continue
        if id_ in since:
            comparison.findings_known.append(replace(offender, since=since[id_]))
        elif not _may_hold(earlier_results.get((offender.check, offender.cluster), []), results):
            comparison.findings_new.append(offender)

    coverage = coverage_of(results, absent)
    comparison.findings_gone = [o for o in absent if coverage[o.check, o.cluster].judged(o)]
    for group in (comparison.findings_new, comparison.findings_gone, comparison.findings_known):
        group.sort(key=_most_severe_first)


def _replaced_clusters(now: ReportModel, before: ReportModel, foreign: set[str]) -> list[str]:
    """Returns the names that stood for another cluster before. A cluster that a run creates always has a new UID."""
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


def continued(
    new: dict[str, Offender], old: dict[str, Offender], *, upgraded: bool
) -> tuple[dict[str, str], list[Offender]]:
    """Returns when each ``new`` finding that is also in ``old`` was first seen, by id, and the ``old`` findings that
    ``new`` lacks. ``upgraded`` means that another version of this package stored the old findings."""
    matches = match(new.values(), old.values())
    matched = {offender.id for earlier in matches.values() for offender in earlier}
    absent = {
        id_: offender for id_, offender in old.items() if id_ not in matched and id_ not in new
    }
    since = {id_: earlier[0].since for id_, earlier in matches.items()}
    if upgraded:
        uncoded = {
            id_: offender
            for id_, offender in new.items()
            if not offender.code and id_ not in matches
        }
        for id_, offender in reworded(uncoded, absent).items():
            if id_ in absent:
                since[offender.id] = absent.pop(id_).since
    return since, list(absent.values())


def reworded(new: dict[str, Offender], old: dict[str, Offender]) -> dict[str, Offender]:
    """Returns the findings without a cause code, keyed by the ids of earlier findings for the same subjects."""
    by_subject = {(o.check, o.cluster, o.name): id_ for id_, o in old.items() if id_ not in new}
    rekeyed = {}
    for id_, offender in new.items():
        if id_ not in old:
            id_ = by_subject.pop((offender.check, offender.cluster, offender.name), id_)
        rekeyed[id_] = offender
    return rekeyed


def _may_hold(earlier: list[Result], results: dict[Key, list[Result]]) -> bool:
    """Whether a truncated earlier record may have omitted a finding: true unless the number of findings has grown."""
    if not any(result.partly_kept for result in earlier):
        return False
    today = results[earlier[0].name, earlier[0].cluster]
    return sum(r.failed_subjects for r in today) <= sum(r.failed_subjects for r in earlier)


def judged_again(offender: Offender, results: list[Result]) -> bool:
    """Whether the subject of an earlier finding was checked again. Inconclusive, skipped or truncated results do not
    count."""
    return Coverage(results).judged(offender)


def coverage_of(results: dict[Key, list[Result]], findings: list[Offender]) -> dict[Key, Coverage]:
    """Returns the coverage of each check and cluster that one of the findings belongs to."""
    return {key: Coverage(results.get(key, [])) for key in {(o.check, o.cluster) for o in findings}}


def by_key(model: ReportModel) -> dict[Key, list[Result]]:
    """Returns the results by check and cluster, including those of systems that are absent."""
    return grouped(
        ((result.name, result.cluster), result) for result in (*model.results, *model.absent)
    )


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
