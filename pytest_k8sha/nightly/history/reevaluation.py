"""Decides what it means that a night lacks an earlier finding: a fix, or only missing data."""

from __future__ import annotations

from functools import cached_property
from itertools import chain
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import CONTROL
from pytest_k8sha.nightly.history.fault_table.evidence import identity
from pytest_k8sha.results import copies
from pytest_k8sha.results.findings import Offender, stable
from pytest_k8sha.results.tracking.compare import Key, by_key
from pytest_k8sha.results.tracking.coverage import (
    WORKLOAD_KINDS,
    Coverage,
    Workloads,
    all_kept,
    with_objects,
)

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ClusterView, ReportModel

COPY_OF = "copy:"
"""The prefix of a twin's identity, before the UID of its source."""
NO_RECORD = "no intact record of the cluster"


class Reevaluation:
    """Answers what one night evaluated, and so whether an earlier finding that it lacks is fixed."""

    def __init__(self, model: ReportModel) -> None:
        self.results = by_key(model)
        self.clusters = {view.name: view for view in model.clusters}
        self.identities = _identities(model.clusters)

        self._unfinished = {run.id for run in model.runs if run.crashed or run.interrupted}
        self._without_subject: set[Key] = set()
        for result in model.results:
            if result.verdict is Verdict.FAILED and not result.with_verdict(Verdict.FAILED):
                self._without_subject.add((result.name, result.cluster))

        # Caches, since each earlier finding asks about its check.
        self._obstacles: dict[Key, str] = {}
        self._coverages: dict[Key, Coverage] = {}
        self._passed: dict[Key, set[str]] = {}
        self._workloads: dict[str, Workloads] = {}

    def coverage(self, key: Key) -> Coverage:
        """Returns the subjects that a check evaluated on a cluster."""
        if key not in self._coverages:
            self._coverages[key] = Coverage(self.results.get(key, []))
        return self._coverages[key]

    def obstacle(self, key: Key) -> str:
        """Returns why a check on a cluster cannot show a fix. Empty if it can."""
        check, cluster = key
        results = self.results.get(key, [])
        view = self.clusters.get(cluster)
        if view is None:
            return NO_RECORD
        if not results:
            if view.problem:
                return "the cluster could not be checked"
            return f"{check} did not run"
        if any(result.run in self._unfinished for result in results):
            return "the run did not finish, or its record is truncated"

        for result in results:
            if result.verdict not in {Verdict.PASSED, Verdict.FAILED}:
                return f"{check} was {result.verdict}: {result.reason}".removesuffix(": ")
            if not all_kept(result):
                return f"the record does not have all findings of {check}"
            if result.unfinished or any(f.subject == CONTROL for f in result.findings):
                return f"{check} did not finish"
        return ""

    def doubt(self, finding: Offender, uid: str, *, selected: bool) -> str:
        """Returns why the absence of an earlier finding is not a fix. Empty if its subject was evaluated again.

        ``uid`` identifies the cluster of the finding. ``selected`` means that ``--namespace`` named its namespace.
        """
        key = finding.check, finding.cluster
        current = self.identities.get(finding.cluster, "")
        if current and current != uid:
            return "the cluster was replaced"
        if current == uid and self._is_exempt(finding):
            return ""
        if key not in self._obstacles:
            self._obstacles[key] = self.obstacle(key)

        obstacle = self._obstacles[key]
        if obstacle:
            return obstacle
        if current != uid:
            return "the record does not identify the cluster"
        if finding.subject and key in self._without_subject:
            return f"{finding.check} failed without naming a subject"

        return self._subject_doubt(finding, selected=selected)

    def _is_exempt(self, finding: Offender) -> bool:
        """Whether a finished run says that the check does not apply to the subject, whatever its verdict is."""
        key = finding.check, finding.cluster
        if any(result.run in self._unfinished for result in self.results.get(key, [])):
            return False
        return self.coverage(key).is_exempt(finding)

    def _subject_doubt(self, finding: Offender, *, selected: bool) -> str:
        """Like `doubt`, for a check that ran to its end: returns why it may not have seen this subject."""
        key = finding.check, finding.cluster
        coverage = self.coverage(key)
        if not coverage.includes(finding):
            return "its namespace or team was not selected"

        workload, workloads = self._workload(finding)
        if workload in workloads.stopped and not self.passed(finding):
            return "the workload is scaled to 0"
        if coverage.left_out(finding):
            return f"{finding.check} skipped it, or was inconclusive for it"
        if self.passed(finding):
            return ""
        if any(result.teams and result.left_out for result in self.results[key]):
            return "the run was limited to some teams, and the object may have another owner now"
        # A run without --namespace leaves out the system namespaces.
        if (
            selected
            and not coverage.namespaces
            and (finding.cluster, finding.namespace) not in self._namespaces
        ):
            return "its namespace or team was not selected"
        return ""

    def passed(self, finding: Offender) -> bool:
        """Whether the record lists the subject of an earlier finding as passed."""
        key = finding.check, finding.cluster
        if key not in self._passed:
            findings = (
                f
                for result in self.results.get(key, [])
                for f in result.with_verdict(Verdict.PASSED)
            )
            self._passed[key] = {stable(f.subject) for f in findings}
        return stable(finding.subject) in self._passed[key]

    def deleted(self, finding: Offender) -> bool:
        """Whether the finding concerns a workload that no longer exists."""
        workload, workloads = self._workload(finding)
        is_absent = bool(workload) and workloads.complete and workload not in workloads.mentioned
        return is_absent and not self.passed(finding)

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


def _identities(clusters: list[ClusterView]) -> dict[str, str]:
    """Returns, by name, the text by which each cluster is recognized on another night."""
    identities = {}
    for view in clusters:
        uids = " ".join(sorted(view.uids))
        if view.uids and copies.is_twin(view.facts):
            identities[view.name] = COPY_OF + uids
        elif view.uids and not view.facts.get("made"):
            identities[view.name] = uids
        else:
            identities[view.name] = identity(view.facts)

    if "" in identities:  # checks across clusters belong to the whole fleet
        members = [f"{name}={uid}" for name, uid in identities.items() if name]
        identities[""] = " ".join(sorted(members))
    return identities
