"""The subjects that a check evaluated in a run. A missing finding is fixed only if its subject was evaluated."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core import text_subjects
from pytest_k8sha.core.access import connections
from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.finding import NOT_APPLICABLE
from pytest_k8sha.core.model import PLATFORM, ObjectRef, Verdict
from pytest_k8sha.core.upgrade import finding_texts
from pytest_k8sha.results.findings import Offender, stable
from pytest_k8sha.results.not_checked.open_results import has_failed_control
from pytest_k8sha.results.tracking.unread import Unread

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.results.model import Result

WORKLOAD_KINDS = frozenset({"Deployment", "StatefulSet"})
_JUDGED = frozenset({Verdict.PASSED, Verdict.FAILED})


def all_kept(result: Result) -> bool:
    """Whether the record has every subject of a result that did not pass, skipped ones included."""
    counted = sum(count for verdict, count in result.subjects.items() if verdict != Verdict.PASSED)
    listed = sum(finding.verdict is not Verdict.PASSED for finding in result.findings)
    return not result.partly_kept and counted <= max(1, listed)


def with_objects(findings: Iterable[Finding]) -> list[tuple[ObjectRef, Finding]]:
    """Returns the findings that are about a namespaced object, each after that object."""
    pairs = []
    for finding in findings:
        ref = text_subjects.namespaced_object(finding.object, finding.subject)
        if ref:
            pairs.append((ref, finding))
    return pairs


def _obstacle(result: Result) -> str:
    """Returns why a result cannot show a fix. Empty if it has a verdict, and the record has all of its findings."""
    if result.verdict not in _JUDGED and not result.inconclusive_accepted:
        return f"{result.name} was {result.verdict}: {result.reason}".removesuffix(": ")
    if not all_kept(result):
        return f"the record does not have all findings of {result.name}"
    if result.unfinished or has_failed_control(result):
        return f"{result.name} did not finish"
    return ""


def _namespace_limit(results: list[Result]) -> list[str]:
    """Returns the namespaces that the results are limited to. Empty if one of them has no limit."""
    namespaces: set[str] = set()
    for result in results:
        if result.suite != "availability" or not result.namespaces:
            return []
        namespaces.update(result.namespaces)
    return sorted(namespaces)


def _is_only_prediction(result: Result) -> bool:
    """Whether a result from a copy says nothing about earlier findings on the cluster.

    A copy shows the configuration of a cluster, but cannot resolve what an experiment found on the cluster.
    """
    return result.on_copy and (result.impact != "observe" or result.verdict not in _JUDGED)


class Coverage:
    """Says which subjects one check evaluated on one cluster, given its results."""

    def __init__(self, results: list[Result]) -> None:
        self.obstacle = next(filter(None, map(_obstacle, results)), "")
        """Why its results cannot show a fix."""
        self.complete = bool(results) and not self.obstacle
        """The check finished with a verdict, and the record has all of its findings."""
        self.failed_without_subject = any(
            r.verdict is Verdict.FAILED and not r.with_verdict(Verdict.FAILED) for r in results
        )
        self.namespaces = _namespace_limit(results)
        """The namespaces that ``--namespace`` limited the check to; empty without a limit."""
        self.unjudged: set[str] = set()
        """The subjects that were skipped or inconclusive, except those in `exempt`."""
        self.exempt: dict[str, str] = {}
        """The subjects that the check read and does not apply to, each with the reason."""
        self._passed: set[str] = set()
        self._inconclusive: set[str] = set()
        for result in results:
            for finding in result.findings:
                self._add(finding)

        self._unread = [Unread(result) for result in results]
        self._filtered_out = any(result.left_out for result in results)
        self._unproved = any(map(_is_only_prediction, results))
        self._selections = [result.selection for result in results]

    def _add(self, finding: Finding) -> None:
        """Notes a subject that did not fail."""
        if finding.verdict is Verdict.PASSED:
            self._passed.add(stable(finding.subject))
        elif finding.verdict is Verdict.NOT_EVALUATED and finding.code == NOT_APPLICABLE:
            self.exempt[stable(finding.subject)] = finding.seen
        elif finding.verdict not in _JUDGED:
            names = {stable(finding.name or finding.subject)}
            # The sources of connections are grouped differently whenever one of them gets another verdict.
            names.update(connections.pairs(stable(finding.subject)))
            self.unjudged |= names
            if finding.verdict is Verdict.INCONCLUSIVE and not finding.accepted:
                self._inconclusive |= names

    def has_passed(self, offender: Offender) -> bool:
        """Whether the record lists the subject of an earlier finding as passed, and not also as undecided."""
        is_listed = stable(offender.subject) in self._passed
        return is_listed and not _is_among(offender, self.unjudged)

    def is_inconclusive(self, offender: Offender) -> bool:
        """Whether the subject of an earlier finding is inconclusive, and no exception accepts that."""
        return _is_among(offender, self._inconclusive)

    def lost_since(self, offender: Offender) -> list[str]:
        """Describes what the check could read when it reported an earlier finding, and cannot now."""
        refs = [offender.object, *offender.related]
        return [text for now in self._unread for text in now.lost_since(refs, offender.unread)]

    def in_scope(self, subject: str) -> bool:
        """Whether ``--namespace`` includes everything that a subject, or an exception's pattern, can match."""
        if not self.namespaces:
            return True

        namespace = text_subjects.namespace_in_pattern(subject)
        if namespace:
            return namespace in self.namespaces
        return "*" not in subject

    def includes(self, offender: Offender) -> bool:
        """Whether the run selected the namespace and the team of an earlier finding."""
        if not self._selects(offender):
            return False
        if self.namespaces and offender.namespace:
            return offender.namespace in self.namespaces
        return self.in_scope(offender.name)

    def left_out(self, offender: Offender) -> bool:
        """Whether the subject of an earlier finding was skipped, inconclusive, unreadable or not selected."""
        if self._unproved and not offender.on_copy:
            return True
        if self.lost_since(offender) and not self.has_passed(offender):
            return True
        return not self.includes(offender) or _is_among(offender, self.unjudged)

    def is_exempt(self, offender: Offender) -> bool:
        """Whether the check read the subject of an earlier finding, and no longer applies to it."""
        return _is_among(offender, self.exempt) and not self.left_out(offender)

    def _selects(self, offender: Offender) -> bool:
        """Whether the filter of a result would have kept the finding."""
        cluster_wide = not offender.namespace and offender.team in {"", PLATFORM}
        return not self._selections or any(
            selection.includes(offender.namespace, offender.team)
            or (cluster_wide and not self._filtered_out)
            for selection in self._selections
        )

    def judged(self, offender: Offender) -> bool:
        """Whether the subject of an earlier finding was checked again."""
        return (self.complete and not self.left_out(offender)) or self.is_exempt(offender)


def _is_among(offender: Offender, subjects: Collection[str]) -> bool:
    # Most checks have no such subjects, and the names are slow to compute.
    return bool(subjects) and not _names(offender).isdisjoint(subjects)


def _names(offender: Offender) -> set[str]:
    """Returns the subjects under which a later run can list what a finding is about."""
    subject = stable(offender.subject)
    pairs = connections.pairs(subject)
    if pairs:
        return set(pairs)

    names = {subject, *finding_texts.names(stable(offender.name))}
    ref = offender.namespaced_object
    if ref:
        names.add(str(ref))
    return names


class Workloads:
    """The workloads that the read-only availability checks saw on one cluster."""

    def __init__(self, results: list[Result]) -> None:
        results = [r for r in results if r.suite == "availability" and r.impact == "observe"]
        self.namespaces = results[0].namespaces if results else ()
        """The namespaces that the run was limited to; empty without a limit."""
        self.mentioned: set[str] = set()
        """The Deployments and StatefulSets in any subject, even if they are scaled to 0."""
        for result in results:
            for ref, _ in with_objects(result.findings):
                if ref.kind in WORKLOAD_KINDS:
                    self.mentioned.add(str(ref))

        self.complete = False
        """Whether `running` has every workload of `namespaces`. A record keeps only 50 passed subjects of a check."""
        self.stopped: set[str] = set()
        """The workloads that are scaled to 0."""
        self.running: set[str] = set()
        """The workloads that should run."""
        self.count = 0
        """The number of workloads that should run, whether the record names them or not."""
        self.started = ""

        check = check_with(Tag.WORKLOAD_LIST)
        listing = next((r for r in results if r.check == check and r.findings), None)
        if listing:
            self._read_listing(listing)
        if not self.complete:
            self.running |= self.mentioned - self.stopped

    def _read_listing(self, listing: Result) -> None:
        """Takes the workloads from the result of the check that lists them all."""
        for ref, finding in with_objects(listing.findings):
            if finding.code == "scaled-to-zero":
                self.stopped.add(str(ref))
            if ref.kind != "Pod":
                self.running.add(str(ref))
        self.running -= self.stopped

        unnamed = max(0, sum(listing.subjects.values()) - len(listing.findings))
        self.count = len(self.running) + unnamed
        self.complete = Coverage([listing]).complete and not (unnamed or listing.teams)
        self.started = listing.started

    def in_scope(self, namespace: str) -> bool:
        """Whether the run included a namespace."""
        return not self.namespaces or namespace in self.namespaces
