"""Selects the object of a finding's problem."""

from __future__ import annotations

from pytest_k8sha.core import text_subjects
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.results import chart_versions
from pytest_k8sha.results.findings import BINDINGS, Offender


def problem_object(finding: Offender, scope: str) -> ObjectRef:
    """Returns the object that a finding's problem is about.

    ``scope`` is the key ``object`` of the finding's cause. The cluster stands in for a finding without a subject.
    """
    if scope == "cluster" or finding.object is None:
        if finding.cluster:
            return ObjectRef.for_name(finding.cluster, "Cluster")
        return ObjectRef.for_name("the fleet")
    if scope == "binding" and (binding := finding.find(*BINDINGS)):
        return binding
    if scope == "namespace" and (namespace := _namespace(finding, finding.object)):
        return ObjectRef.for_namespace(namespace)
    # The finding of a budget belongs to the one workload that the budget covers.
    workloads = [ref for ref in finding.related if ref.kind != chart_versions.KIND]
    if finding.object.kind == "PodDisruptionBudget" and len(workloads) == 1:
        return workloads[0]
    return finding.object


def _namespace(finding: Offender, subject: ObjectRef) -> str:
    namespaces = (ref.name for ref in (subject, *finding.related) if ref.kind == "Namespace")
    return (
        next(namespaces, "") or text_subjects.leading_namespace(finding.name) or finding.namespace
    )
