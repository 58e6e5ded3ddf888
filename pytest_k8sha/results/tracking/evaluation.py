"""Decides what it means that a run lacks an earlier finding: a fix, or only missing data."""

from __future__ import annotations

from functools import cached_property
from itertools import chain
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.results import copies
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.not_checked.open_results import is_open, was_prevented
from pytest_k8sha.results.tracking.coverage import (
    WORKLOAD_KINDS,
    Coverage,
    Workloads,
    all_kept,
    with_objects,
)

if TYPE_CHECKING:
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.model import ReportModel, Result

Key = tuple[str, str]
"""The name of a check, and a cluster."""

_ATTEMPTED = {None, ReasonCode.FINDINGS, ReasonCode.REQUIREMENT_UNKNOWN, ReasonCode.OTHER}
"""With any other code, the options of the run kept the check from running."""
_NOT_SELECTED = "its namespace or team was not selected"


def by_key(model: ReportModel) -> dict[Key, list[Result]]:
    """Returns the results by check and cluster, including those of systems that are absent."""
    return grouped(
        ((result.name, result.cluster), result) for result in (*model.results, *model.absent)
    )


class Evaluation:
    """Answers what one run evaluated."""

    def __init__(self, model: ReportModel) -> None:
        self.results = by_key(model)
        self.clusters = {view.name: view for view in model.clusters}

        self._unfinished_runs = {run.id for run in model.runs if run.crashed or run.interrupted}
        self._absent = {(result.name, result.cluster) for result in model.absent}
        self._lost = {view.name for view in model.missing}
        if self._lost:  # checks across clusters need each of them
            self._lost.add("")

        # Caches, since each earlier finding asks about its check.
        self._coverages: dict[Key, Coverage] = {}
        self._workloads: dict[str, Workloads] = {}

    def coverage(self, check: str, cluster: str) -> Coverage:
        """Returns the subjects that a check evaluated on a cluster."""
        key = check, cluster
        if key not in self._coverages:
            self._coverages[key] = Coverage(self.results.get(key, []))
        return self._coverages[key]

    def results_for(self, finding: Offender) -> list[Result]:
        """Returns the results of a finding's check on its cluster."""
        return self.results.get((finding.check, finding.cluster), [])

    def has_passed(self, finding: Offender) -> bool:
        """Whether the record lists the subject of an earlier finding as passed."""
        return self.coverage(finding.check, finding.cluster).has_passed(finding)

    def is_selected(self, finding: Offender) -> bool:
        """Whether ``--namespace`` named the namespace of a finding of this run."""
        return finding.namespace in self.coverage(finding.check, finding.cluster).namespaces

    def doubt(self, finding: Offender, *, selected: bool) -> str:
        """Returns why the absence of an earlier finding is not a fix. Empty if its subject was evaluated again.

        ``selected`` is what `is_selected` said in the run that reported it.
        """
        results = self.results_for(finding)
        view = self.clusters.get(finding.cluster)
        if finding.cluster in self._lost or (view and view.problem and not results):
            return "the cluster could not be checked"
        if not results:
            return f"{finding.check} did not run" if view else "no intact record of the cluster"
        if any(result.run in self._unfinished_runs for result in results):
            return "the run did not finish, or its record is truncated"

        coverage = self.coverage(finding.check, finding.cluster)
        if coverage.is_exempt(finding):
            return ""
        if coverage.obstacle and not self._is_gone(finding):
            return coverage.obstacle
        if finding.subject and coverage.failed_without_subject:
            return f"{finding.check} failed without naming a subject"

        return self._subject_doubt(finding, coverage, selected=selected)

    def _is_gone(self, finding: Offender) -> bool:
        """Whether a check was not evaluated because its objects are gone, and not because it could not run."""
        # Without a copy, a rehearsal says nothing about the cluster. With one, it has counted what it found there.
        results = self.results_for(finding)
        had_copy = any(result.measures for result in results)
        if finding.check.startswith(copies.REHEARSALS) and not had_copy:
            return False

        workload, workloads = self._workload(finding)
        return workload not in workloads.mentioned and all(map(self._has_no_objects, results))

    def _has_no_objects(self, result: Result) -> bool:
        if result.verdict is not Verdict.NOT_EVALUATED or result.reason_code not in _ATTEMPTED:
            return False
        if is_open(result) or result.unfinished or not all_kept(result):
            return False

        says_why = result.unfinished is not None or result.reason_code is not None
        return says_why or (result.name, result.cluster) in self._absent

    def _subject_doubt(self, finding: Offender, coverage: Coverage, *, selected: bool) -> str:
        """Like `doubt`, for a check that ran to its end: returns why it may not have seen this subject."""
        if not coverage.includes(finding):
            return _NOT_SELECTED

        has_passed = coverage.has_passed(finding)
        workload, workloads = self._workload(finding)
        if workload in workloads.stopped and not has_passed:
            return "the workload is scaled to 0"
        if coverage.left_out(finding):
            return f"{finding.check} skipped it, or was inconclusive for it"
        if has_passed:
            return ""
        if any(result.teams and result.left_out for result in self.results_for(finding)):
            return "the run was limited to some teams, and the object may have another owner now"

        # A run without --namespace leaves out the system namespaces.
        is_unlimited = selected and not coverage.namespaces
        if is_unlimited and (finding.cluster, finding.namespace) not in self._namespaces:
            return _NOT_SELECTED
        return ""

    def lack_of_data(self, finding: Offender) -> str:
        """Returns what kept a check from the subject of an earlier finding, such as a lost permission.

        Empty if the user left out its check or namespace, or if the check read its subject and skipped it.
        """
        results = [r for r in self.results_for(finding) if r.reason_code in _ATTEMPTED]
        coverage = self.coverage(finding.check, finding.cluster)
        if not results or not coverage.includes(finding):
            return ""
        if coverage.judged(finding) or coverage.has_passed(finding):
            return ""

        lost = coverage.lost_since(finding)
        if lost:
            return f"could not read {listed(lost, 3)}"
        if coverage.is_inconclusive(finding):
            return "is inconclusive for it"
        if any(map(was_prevented, results)):
            return "did not finish"
        return ""

    def is_checked(self, finding: Offender) -> bool:
        """Whether the run reached the cluster of a finding, and has a result of its check."""
        return finding.cluster not in self._lost and bool(self.results_for(finding))

    def is_deleted(self, finding: Offender) -> bool:
        """Whether the finding concerns a workload that no longer exists."""
        workload, workloads = self._workload(finding)
        is_absent = bool(workload) and workloads.complete and workload not in workloads.mentioned
        return is_absent and not self.has_passed(finding)

    def _workload(self, finding: Offender) -> tuple[str, Workloads]:
        """Returns the workload of a finding, or an empty string, and the workloads of its cluster."""
        if finding.cluster not in self._workloads:
            view = self.clusters.get(finding.cluster)
            self._workloads[finding.cluster] = Workloads(view.results if view else [])

        ref = finding.namespaced_object
        workload = str(ref) if ref and ref.kind in WORKLOAD_KINDS else ""
        return workload, self._workloads[finding.cluster]

    @cached_property
    def _namespaces(self) -> set[tuple[str, str]]:
        """The clusters and namespaces of all subjects of the availability suite."""
        namespaces: set[tuple[str, str]] = set()
        for result in chain.from_iterable(self.results.values()):
            if result.suite == "availability":
                for ref, _ in with_objects(result.findings):
                    namespaces.add((result.cluster, ref.namespace))
        return namespaces
