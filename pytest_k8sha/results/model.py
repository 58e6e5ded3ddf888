"""The data model of a report: results by check and cluster, totals, clusters and runs.

A `ReportModel` holds one `Result` for each test on each cluster, and a result holds one `Finding` for each subject
that it reports. `Group` views the results by check, and `ClusterView` by cluster.

The annotations (`Words`, `Else` and the like) tell `read` how to take a field from a record. For example,
``Annotated[bool, Else(False)]`` gives False if the stored value cannot be read.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from itertools import islice
from typing import TYPE_CHECKING, Annotated, Any

from pytest_k8sha.core.catalogue.declaration import Cause  # noqa: TC001 - `fields.read` evaluates the annotation
from pytest_k8sha.core.errors import LOG
from pytest_k8sha.core.finding import Finding, Location
from pytest_k8sha.core.fix import Fix  # noqa: TC001 - `fields.read` evaluates the annotation
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef, Severity, Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.fields import (
    Counts,
    Else,
    Reader,
    RecordedVerdict,
    Size,
    Texts,
    Words,
    deduplicated,
    lenient,
    read,
)
from pytest_k8sha.results.ownership.selection import Selection
from pytest_k8sha.results.totals import Totals

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.results.ownership.owners import Owners
    from pytest_k8sha.results.recovery.rows import RestoreRow
    from pytest_k8sha.results.run_view import Digest, RunView, Teardown

SEVERITIES = ("critical", "high", "medium", "low", "")
"""Worst first. Tests that are not checks have no severity, and come last."""
WORST_FIRST = (Verdict.FAILED, Verdict.INCONCLUSIVE, Verdict.PASSED, Verdict.NOT_EVALUATED)
"""The verdict of several results together is the first of these that occurs."""


@cache
def severity_rank(severity: str) -> int:
    """Returns a number to sort by: 4 for critical down to 1 for low, 0 for none."""
    return int(Severity[severity.upper()]) if severity else 0


_ObjectRef = Annotated[ObjectRef, deduplicated(ObjectRef)]
_Diagnostic = Annotated[Any, deduplicated(Any)]
"""A section of diagnostics. The failed checks of a cluster often have the same ones."""
_Mapping = Annotated[dict[str, Any], Else()]
_Severity = Annotated[
    str, lambda value: str(value).lower() if str(value).lower() in SEVERITIES else ""
]


def _finding_reader() -> Reader:
    """Returns the reader of a stored finding. A record cannot claim that an exception accepts it."""
    read_finding = lenient(
        Finding,
        verdict=RecordedVerdict,
        targets=Texts,
        object=_ObjectRef | None,
        related=tuple[_ObjectRef, ...],
        location=Annotated[Location, deduplicated(Location)],
        accepted=Annotated[str, lambda _: ""],
    )
    return deduplicated(Annotated[Finding, read_finding])


@dataclass(frozen=True)
class Measure:
    """A measured quantity. ``lo`` and ``hi``, in the same unit, are the ends of its error bar where it has one."""

    name: str
    value: Annotated[int | float | str, Else("")]
    unit: Words = ""
    lo: Annotated[int | float | str | None, Else(None)] = None
    hi: Annotated[int | float | str | None, Else(None)] = None
    outage: Annotated[bool, Else(False)] = False  # noqa: FBT003

    @property
    def label(self) -> str:
        """The name for display. A probe stores its longest downtime as ``longest of SUBJECT``."""
        return self.name.replace("longest of ", "longest downtime of ", 1)


def _measures(items: dict[str, Any]) -> tuple[Measure, ...]:
    """Reads the measures of a result by name. A bare value stands for a measure without a unit."""
    measures = []
    for name, item in dict.items(items):  # raises `TypeError` for any other type, as a reader must
        data = item if isinstance(item, dict) else {"value": item}
        measures.append(read(Measure, {**data, "name": name}))
    return tuple(measures)


@dataclass(frozen=True)
class RehearsedPatch:
    """What the patch of a problem did on a copy of the cluster. A patch that failed is withheld."""

    verdict: RecordedVerdict = Verdict.NOT_EVALUATED
    text: Words = ""
    fix: Fix | None = None
    """The fix that was rehearsed in place of the problem's own."""

    def as_dict(self) -> dict[str, Any]:
        return {
            "verdict": str(self.verdict),
            "text": self.text,
            "fix": self.fix and self.fix.as_dict(),
        }

    def __str__(self) -> str:
        state = PATCH_STATES[self.verdict]
        if self.verdict is Verdict.FAILED:
            state += ", because it failed"
        if self.verdict is not Verdict.NOT_EVALUATED:
            state += " on a copy"
        return ": ".join(filter(None, [state, self.text]))


PATCH_STATES = {
    Verdict.PASSED: "rehearsed",
    Verdict.INCONCLUSIVE: "partly rehearsed",
    Verdict.NOT_EVALUATED: "not rehearsed",
    Verdict.FAILED: "withheld",
}


@dataclass(frozen=True)
class Earlier:
    """A result that another one of the same check, cluster and test replaced."""

    verdict: Verdict
    started: str
    run: str


@dataclass
class Result:
    """The result of one test on one cluster. ``duration`` is in seconds, and ``started`` is ISO 8601."""

    check: Words
    title: Words
    suite: Words
    severity: _Severity
    impact: Words
    controls: Annotated[tuple[str, ...], deduplicated(Texts)]
    why: Words
    remedy: Words
    cluster: Words
    nodeid: Words
    verdict: RecordedVerdict
    reason: Words
    duration: Size
    started: Words
    run: str
    findings: Annotated[tuple[Annotated[Finding, _finding_reader(), Else()], ...], Else(())] = ()
    subjects: Counts = field(default_factory=dict)
    measures: Annotated[tuple[Measure, ...], _measures, Else(())] = ()
    diagnostics: Annotated[dict[str, _Diagnostic], Else({})] = field(default_factory=dict)
    tables: Annotated[dict[str, Annotated[list[_Mapping], Else()]], Else({})] = field(
        default_factory=dict
    )
    timelines: Annotated[tuple[_Mapping, ...], Else(())] = ()
    """The probe summaries from the record (see `pytest_k8sha.results.html.timeline`)."""
    history: tuple[Earlier, ...] = ()
    unfinished: Annotated[str | None, Else(None)] = None
    """Why a check ended before it had evaluated every subject. Empty if it finished, and None if the record does not
    say."""
    namespaces: Texts = ()
    """The namespaces that the run's ``--namespace`` named."""
    teams: Texts = ()
    """The teams that ``--team`` named."""
    left_out: Annotated[int | None, Else(None)] = None
    """How many failed subjects of other teams and namespaces it omits. None if it is not filtered."""
    on_copy: Annotated[bool, Else(False)] = False  # noqa: FBT003
    """Whether it was evaluated on a copy of the cluster, and so is a prediction for the cluster itself."""
    causes: Annotated[tuple[Cause, ...], Else(())] = ()
    """What the check declares, if it is a user's own."""
    reason_code: Annotated[ReasonCode | None, Else(None)] = field(default=None, kw_only=True)
    """None if the result passed or failed, or if the record does not say."""
    unread: Annotated[dict[str, str] | None, Else(None)] = field(default=None, kw_only=True)
    """The resources that its run could not list on its cluster, with the reason. None if the record does not say."""
    clusters: Texts = field(default=(), kw_only=True)
    """The clusters of a test that uses the whole fleet. Empty if the record does not say."""
    current_nodeid: Words = field(default="", kw_only=True)
    """The node id that its test has today. Results of different runs are matched by it."""

    def __post_init__(self) -> None:
        self.current_nodeid = self.current_nodeid or self.nodeid

    @property
    def selection(self) -> Selection:
        """The teams and namespaces that it is filtered by."""
        if self.left_out is None:
            return Selection()
        return Selection.of(self.teams, self.namespaces)

    @property
    def name(self) -> str:
        """The check's id, or the node id of an ordinary test."""
        return self.check or self.nodeid

    def with_verdict(self, verdict: Verdict) -> list[Finding]:
        """Returns the findings of one verdict."""
        return [finding for finding in self.findings if finding.verdict is verdict]

    @property
    def ran_to_end(self) -> bool:
        """Whether a check that did not pass examined all of its subjects, even if it could not decide about some."""
        if self.verdict is Verdict.FAILED:
            return not self.unfinished
        return self.unfinished == "" and self.reason_code is ReasonCode.FINDINGS

    @property
    def failed_subjects(self) -> int:
        """How many subjects broke the rule; at least 1 for a failure, which may name none."""
        if self.verdict is not Verdict.FAILED:
            return 0
        return max(self.subjects.get(Verdict.FAILED, 0), len(self.with_verdict(Verdict.FAILED)), 1)

    @property
    def open_subjects(self) -> int:
        """How many subjects broke the rule and are not accepted."""
        return self.failed_subjects - sum(
            1 for finding in self.with_verdict(Verdict.FAILED) if finding.accepted
        )

    @property
    def accepted(self) -> bool:
        """Whether exceptions accept this failure: every subject was checked, and each that broke the rule is
        accepted.
        """
        # An `unfinished` of None does not count as finished: the record does not say.
        if self.verdict is not Verdict.FAILED or self.open_subjects or self.unfinished != "":
            return False

        has_inconclusive = self.subjects.get(Verdict.INCONCLUSIVE) or self.with_verdict(
            Verdict.INCONCLUSIVE
        )
        return not has_inconclusive or self.inconclusive_accepted

    @property
    def inconclusive_accepted(self) -> bool:
        """Whether the check finished with inconclusive subjects, and exceptions accept each of them."""
        findings = self.with_verdict(Verdict.INCONCLUSIVE)
        expected = max(1, self.subjects.get(Verdict.INCONCLUSIVE, 0))
        # A subject that the record counts but omits cannot be accepted.
        if self.unfinished != "" or len(findings) < expected:
            return False
        return all(finding.accepted for finding in findings)

    @property
    def partly_kept(self) -> bool:
        """Whether the record omits some of the subjects that violate the rule."""
        count = self.failed_subjects
        return count > 1 and count > len(self.with_verdict(Verdict.FAILED))


@dataclass
class Group:
    """A check or ordinary test, with its results on all clusters. Uses the texts of the newest result."""

    name: str
    results: list[Result]

    @cached_property
    def newest(self) -> Result:
        return max(self.results, key=lambda result: result.started)

    @cached_property
    def by_cluster(self) -> dict[str, list[Result]]:
        return grouped((result.cluster, result) for result in self.results)

    @property
    def severity(self) -> str:
        return self.newest.severity

    @property
    def suite(self) -> str:
        return self.newest.suite

    @cached_property
    def verdict(self) -> Verdict:
        return together(self.results)

    def of(self, verdict: Verdict) -> list[Result]:
        """Returns its results with one verdict."""
        return [result for result in self.results if result.verdict is verdict]

    @cached_property
    def failed_subjects(self) -> int:
        return sum(result.failed_subjects for result in self.results)


def together(results: Iterable[Result]) -> Verdict:
    """Returns the combined verdict: failed if any result failed, or else inconclusive if any was inconclusive."""
    verdicts = {result.verdict for result in results}
    return next((verdict for verdict in WORST_FIRST if verdict in verdicts), Verdict.NOT_EVALUATED)


@dataclass
class ClusterView:
    """One cluster: its results, and what was recorded about it. ``facts`` is empty when no line described it."""

    name: str
    results: list[Result]
    facts: dict[str, Any] = field(default_factory=dict)
    uids: tuple[str, ...] = ()
    unnamed_label: str = field(default="across clusters", kw_only=True)
    """The label of the results that belong to no single cluster."""
    fleet_results: list[Result] = field(default_factory=list, kw_only=True)
    """The results of tests that used it together with other clusters. They do not count in its totals."""

    @property
    def failed_in_fleet(self) -> bool:
        return any(r.verdict is Verdict.FAILED and not r.accepted for r in self.fleet_results)

    @property
    def only_in_fleet(self) -> bool:
        """Whether it was tested, but only together with other clusters."""
        if self.totals.rated or self.problem:
            return False
        return bool(Totals.of(self.fleet_results).rated)

    @property
    def label(self) -> str:
        if self.on_copy:
            return f"{self.name} (on a copy)"
        return self.name or self.unnamed_label

    @cached_property
    def on_copy(self) -> bool:
        """Whether all of its results are from a copy."""
        return bool(self.name and self.results) and all(result.on_copy for result in self.results)

    @property
    def problem(self) -> str:
        """Why the cluster could not be checked, or not completely. Empty if there was no such problem."""
        return str(self.facts.get("problem") or "").partition(LOG)[0]

    @property
    def logs(self) -> str:
        """The ends of the logs that belong to the problem."""
        _, begins, rest = str(self.facts.get("problem") or "").partition(LOG)
        return (begins + rest).strip()

    @property
    def unjudged(self) -> int:
        """How many tests did not run because of the `problem`, and have no result."""
        count = self.facts.get("unjudged")
        return count if isinstance(count, int) else 0

    @cached_property
    def totals(self) -> Totals:
        return Totals.of(self.results)

    @cached_property
    def suites(self) -> dict[str, Totals]:
        suites = grouped((result.suite, result) for result in self.results)
        return {suite: Totals.of(suites[suite]) for suite in sorted(suites)}

    @cached_property
    def failed_by_severity(self) -> dict[str, int]:
        """The number of failed, unaccepted results for each severity, worst first."""
        failed = [
            result
            for result in self.results
            if result.verdict is Verdict.FAILED and not result.accepted
        ]
        count = Counter(result.severity for result in failed)
        return {severity: count[severity] for severity in SEVERITIES if count[severity]}


@dataclass
class ReportModel:
    """The content of a report. ``results`` holds the effective result of each check, cluster and test."""

    results: list[Result]
    clusters: list[ClusterView]
    runs: list[RunView]
    digests: list[Digest]
    teardowns: list[Teardown] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    absent: list[Result] = field(default_factory=list)
    """The results of systems that are not on their cluster. They are not in ``results``, and are not counted."""
    failed_drills: list[Result] = field(default_factory=list, kw_only=True)
    """One result for each drill that failed in its last run. They are problems, and are not counted as results."""
    selection: Selection = field(default_factory=Selection)
    """The teams and namespaces that the report is filtered by."""
    owners: dict[str, Owners] = field(default_factory=dict)
    """For a filtered report, the owners of all namespaces by cluster. Reports must not show them."""
    patches: dict[tuple[str, str], RehearsedPatch] = field(default_factory=dict)
    """By the ids of the run and of the problem."""
    dependencies: dict[str, DependencyMap] = field(default_factory=dict, kw_only=True)
    """The dependency map of each cluster that has one."""
    restores: list[RestoreRow] = field(default_factory=list, kw_only=True)
    """The real restores that the checks and drills of the records made, oldest first."""

    @property
    def left_out(self) -> int:
        """How many findings of other teams and namespaces the report omits."""
        return sum(result.left_out or 0 for result in self.results)

    @property
    def filter_notice(self) -> str:
        """Says how the report is filtered. Empty if it is not."""
        if not self.selection:
            return ""

        count = plural(self.left_out, "finding")
        is_partial_run = any(run.namespaces for run in self.runs)
        rest = ", and the run did not check all workloads" if is_partial_run else ""
        return f"Filtered to {self.selection} and cluster-wide findings: {count} of others left out{rest}."

    @cached_property
    def totals(self) -> Totals:
        return Totals.of(self.results)

    @cached_property
    def suites(self) -> dict[str, Totals]:
        return ClusterView("", self.results).suites

    @cached_property
    def groups(self) -> list[Group]:
        """The checks by suite and name."""
        groups = grouped((result.name, result) for result in self.results)
        by_name = [Group(name, results) for name, results in groups.items()]
        return sorted(by_name, key=lambda group: (group.suite, not group.newest.check, group.name))

    @cached_property
    def failures(self) -> list[Group]:
        """Checks with a failure, the worst first: by severity, then by the number of subjects."""
        failed = [group for group in self.groups if group.verdict is Verdict.FAILED]
        return sorted(
            failed, key=lambda g: (-severity_rank(g.severity), -g.failed_subjects, g.name)
        )

    @cached_property
    def open_failures(self) -> list[Group]:
        """The failures that no exception accepts."""
        return [
            group
            for group in self.failures
            if not all(result.accepted for result in group.of(Verdict.FAILED))
        ]

    @property
    def has_several_clusters(self) -> bool:
        named = (cluster for cluster in self.clusters if cluster.name)
        return len(list(islice(named, 2))) > 1

    @cached_property
    def shown_clusters(self) -> list[ClusterView]:
        """The clusters as a summary shows them. If the run has only one, all results count for it."""
        with_name = [cluster for cluster in self.clusters if cluster.name]
        if not with_name:
            return [replace(cluster, unnamed_label="all tests") for cluster in self.clusters]
        if len(with_name) > 1:
            return self.clusters

        merged = replace(with_name[0], results=self.results)
        merged.on_copy = with_name[0].on_copy
        return [merged]

    @cached_property
    def missing(self) -> list[ClusterView]:
        """The clusters on which tests could not start."""
        return [cluster for cluster in self.clusters if cluster.unjudged]

    def with_verdict(self, verdict: Verdict) -> list[Result]:
        """Results with one verdict, the most severe first."""
        matching = [result for result in self.results if result.verdict is verdict]
        return sorted(
            matching, key=lambda r: (-severity_rank(r.severity), r.name, r.cluster, r.nodeid)
        )

    @property
    def current_runs(self) -> list[RunView]:
        """The last run, and the others of which a result still counts, the latest first."""
        counted = {result.run for result in self.results}
        earlier = [run for run in self.runs[:-1] if run.id in counted]
        return [*self.runs[-1:], *reversed(earlier)]

    @property
    def carried_over(self) -> int:
        """How many results of a continued record are from before its last run. 0 for a report of several records."""
        if len(self.digests) != 1 or not self.runs:
            return 0
        return sum(result.run != self.runs[-1].id for result in self.results)

    @property
    def crashed(self) -> bool:
        return any(run.crashed for run in self.runs)

    @property
    def interrupted(self) -> bool:
        return any(run.interrupted for run in self.runs)

    @property
    def verified(self) -> bool:
        """Whether every record passed verification."""
        return all(digest.verified for digest in self.digests)
