"""Which result of a run proves which fault for which workload."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import text_subjects
from pytest_k8sha.core.catalogue.check_index import declared_trials
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.nightly.history.fault_table.evidence import Evidence, Ref, limits
from pytest_k8sha.results.fields import moment
from pytest_k8sha.results.tracking.coverage import WORKLOAD_KINDS, all_kept

if TYPE_CHECKING:
    from pytest_k8sha.core.catalogue.tags import FaultTrial
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.results.model import Result


def evidence(
    result: Result, workloads: Collection[Ref], facts: Mapping[str, Any], *, finished: bool
) -> Iterator[tuple[Ref, Evidence]]:
    """Yields the workloads for which a result is a proof or a failure. ``workloads`` are those of the cluster, and
    ``finished`` says that the run reached its end.

    A failed or inconclusive subject that cannot be attributed to one workload prevents a proof for all workloads of
    its namespace, or of the cluster if it has none.
    """
    experiment = declared_trials().get(result.check)
    time = moment(result.started)
    if experiment is None or time is None or result.verdict is Verdict.NOT_EVALUATED:
        return

    subjects = _Subjects(result, experiment, workloads)
    failed, passed, doubted = subjects.by_verdict(result.findings)
    fault = _lost_domain(result) if experiment.or_node else experiment.fault

    for workload, finding in failed.items():
        detail = f"{finding.subject}: {finding.seen}"
        yield workload, Evidence(fault, False, time, result.check, result.run, detail)  # noqa: FBT003

    # A failure always counts. A pass counts only if no failure can be missing from the record.
    if not (finished and _has_ended(result) and all_kept(result)) or "" in doubted:
        return

    measures_requests = fault not in {"restore", "drain"} and experiment.subjects != "databases"
    for workload in passed:
        if workload in failed or workload in doubted or workload.namespace in doubted:
            continue

        notes = limits(facts)
        if experiment.objects_only:
            notes = ["objects only, no volumes"]
        elif measures_requests and not subjects.probed(workload):
            notes.append("no requests measured")

        lacks_volumes = experiment.objects_only and workload.kind == "StatefulSet"
        sufficient = experiment.sufficient and not lacks_volumes
        detail = ", ".join(filter(None, notes))
        yield workload, Evidence(fault, True, time, result.check, result.run, detail, sufficient)  # noqa: FBT003


def _has_ended(result: Result) -> bool:
    """Whether a check reached its end. The record does not say that of an inconclusive one."""
    if result.verdict is Verdict.FAILED:
        return result.unfinished == ""
    return result.verdict is Verdict.PASSED


class _Subjects:
    """Attributes the subjects of a result, such as pods, Services and claims, to workloads."""

    def __init__(self, result: Result, trial: FaultTrial, workloads: Collection[Ref]) -> None:
        self._trial = trial
        self._sources: dict[str, str] = {}
        """The namespace that each restored namespace came from."""
        for row in result.tables.get("namespaces", ()):
            self._sources[str(row.get("restored as"))] = str(row.get("namespace"))

        probed = set()
        self._backends: dict[Ref, list[Ref]] = {}
        for line in result.timelines:
            service = Ref.parse(str(line.get("subject", "")))
            workload = Ref.parse(str(line.get("workload", "")))
            probed.add(service)
            if service and workload:
                self._backends.setdefault(service, []).append(workload)

        refs = list(filter(None, map(self.ref, result.findings)))
        self._services = {ref for ref in refs if ref.kind == "Service" and ref in probed}

        named = [ref for ref in refs if ref.kind in WORKLOAD_KINDS]
        self._workloads: dict[str, set[Ref]] = {}
        for ref in (*workloads, *named):
            self._workloads.setdefault(ref.namespace, set()).add(ref)

    def by_verdict(
        self, findings: Iterable[Finding]
    ) -> tuple[dict[Ref, Finding], list[Ref], set[Ref | str]]:
        """Returns the workloads that failed, each with its first finding; those that passed; and the workloads and
        namespaces that are in doubt. The empty namespace stands for the whole cluster."""
        failed: dict[Ref, Finding] = {}
        passed: list[Ref] = []
        doubted: set[Ref | str] = set()
        for finding in findings:
            ref = self.ref(finding)
            owners = self.owners(ref, certain=finding.verdict is Verdict.PASSED) if ref else []
            if finding.verdict is Verdict.PASSED:
                passed += owners
            elif finding.verdict is Verdict.FAILED and owners:
                for owner in owners:
                    failed.setdefault(owner, finding)
            elif finding.verdict is not Verdict.NOT_EVALUATED:
                namespace = ref.namespace if ref else ""
                doubted.update(owners or [namespace])
        return failed, list(dict.fromkeys(passed)), doubted

    def ref(self, finding: Finding) -> Ref | None:
        """Returns the object of a finding, in the namespace from which it was restored."""
        ref = Ref.of(finding.object, finding.subject)
        if ref and ref.namespace.startswith("k8sha-restore-"):
            if ref.namespace not in self._sources:
                return None
            return ref._replace(namespace=self._sources[ref.namespace])
        return ref

    def owners(self, ref: Ref, *, certain: bool) -> list[Ref]:
        """Returns the workloads that a subject concerns. Unless ``certain``, also those that only its name suggests."""
        candidates = self._workloads.get(ref.namespace, set())
        if ref in candidates:
            return [ref]
        if ref in self._backends:
            return self._backends[ref]
        if self._trial.subjects == "databases":
            return [w for w in candidates if (w.kind, w.name) == ("StatefulSet", ref.name)]
        if certain and self._trial.subjects != "claims":
            return []

        return sorted(
            w for w in candidates if w.owns(ref) or (ref.kind == "Service" and w.name == ref.name)
        )

    def probed(self, workload: Ref) -> bool:
        """Whether requests to one of the workload's Services were measured."""
        return any(workload in self.owners(service, certain=False) for service in self._services)


def _lost_domain(result: Result) -> str:
    """Returns whether the experiment stopped a ``zone`` or a ``node``."""
    codes = {finding.code for finding in result.findings}
    if codes & {"single-zone", "outside-lost-zone"}:
        return "zone"
    if codes & {"single-node", "outside-lost-node"}:
        return "node"
    return "zone" if any(map(text_subjects.is_about_zone, result.findings)) else "node"
