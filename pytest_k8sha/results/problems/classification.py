"""Finds the object and the cause of each failed finding."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from pytest_k8sha.core import text_subjects
from pytest_k8sha.core.errors import LOG, UsageError
from pytest_k8sha.core.model import ObjectRef, Severity, Verdict
from pytest_k8sha.results.findings import BINDINGS, Offender, foreign_clusters, of_result
from pytest_k8sha.results.model import ReportModel, Result, severity_rank
from pytest_k8sha.results.problems.cause_table import (
    FAILED_DRILL,
    FAILED_TEST,
    FALLBACK_PREFIX,
    SEARCH_CAUSES,
    Cause,
    CauseTable,
    cause_table,
)
from pytest_k8sha.results.problems.model import Consequence
from pytest_k8sha.results.problems.objects import problem_object


class ClassifiedFinding(NamedTuple):
    """A failed finding with its result and its cause.

    ``position`` is that of its row in the cause: the lowest shows the cause best.
    """

    finding: Offender
    result: Result
    cause: Cause
    position: int = 0


@dataclass
class CauseGroup:
    """The findings of one object with one cause, and the groups that follow from it."""

    ref: ObjectRef
    cause: Cause
    members: list[ClassifiedFinding] = field(default_factory=list)
    symptoms: list[CauseGroup] = field(default_factory=list)

    def with_symptoms(self) -> Iterator[CauseGroup]:
        yield self
        for symptom in self.symptoms:
            yield from symptom.with_symptoms()

    @property
    def is_harmless(self) -> bool:
        """Whether the rules say that none of its own findings has a consequence."""
        return all(member.finding.suggestion for member in self.members)


type _WithObject = tuple[ObjectRef, ClassifiedFinding]


def classify(model: ReportModel) -> Iterator[_WithObject]:
    """Yields each failed finding with the object of its problem."""
    return _move_to_root_objects([*_classify_drills(model), *_classify_results(model)])


def _classify_drills(model: ReportModel) -> Iterator[_WithObject]:
    if model.selection:  # a drill belongs to no team or namespace
        return

    for drill in model.failed_drills:
        ref = text_subjects.parse_ref(drill.nodeid)
        for finding in of_result(drill, foreign=False):
            yield ref, ClassifiedFinding(finding, drill, FAILED_DRILL)


def _classify_results(model: ReportModel) -> Iterator[_WithObject]:
    """Yields the failed findings of all results. Those that lack the binding of their problem come last."""
    bindings_of_user: dict[tuple[str, str], dict[str, ObjectRef]] = {}
    without_binding = []
    for member in _with_causes(model):
        ref = _object(member)
        if ref is None:
            without_binding.append(member)
            continue

        finding = member.finding
        user = finding.find("User") if member.cause.object == "binding" else None
        if user and ref.kind in BINDINGS:
            bindings_of_user.setdefault((finding.cluster, user.name), {})[str(ref)] = ref
        yield ref, member

    # These name no binding, but other findings may blame exactly one for the same user.
    for member in without_binding:
        finding = member.finding
        user = finding.find("User")
        blamed = bindings_of_user.get((finding.cluster, user.name), {}) if user else {}
        if len(blamed) == 1:
            (ref,) = blamed.values()
        else:
            ref = problem_object(finding, member.cause.object)
        yield ref, member


def _with_causes(model: ReportModel) -> Iterator[ClassifiedFinding]:
    """Yields the failed findings of all results, each with its cause."""
    foreign = foreign_clusters(model)
    for result in model.results:
        if result.verdict is not Verdict.FAILED:
            continue

        table = _table_for(result)
        fallback = None
        for finding in of_result(result, foreign=result.cluster in foreign):
            if finding.call:
                yield ClassifiedFinding(finding, result, SEARCH_CAUSES[finding.code])
                continue

            if not result.check:
                yield ClassifiedFinding(finding, result, FAILED_TEST)
                continue

            row = table.find(finding)
            if row:
                cause, position = row
                yield ClassifiedFinding(finding, result, cause, position)
            else:
                fallback = fallback or _unknown_cause(result)
                yield ClassifiedFinding(finding, result, fallback)


def _object(member: ClassifiedFinding) -> ObjectRef | None:
    """Returns the object of a finding's problem. None if that is a binding, and the finding names none."""
    finding, result, cause, _ = member
    if not result.check and not finding.call:
        return ObjectRef.for_name(result.nodeid, "Test")
    if not finding.name and not finding.cluster:
        return ObjectRef.for_name(result.check)
    if cause.object == "binding":
        return finding.find(*BINDINGS)
    return problem_object(finding, cause.object)


def _move_to_root_objects(classified: list[_WithObject]) -> Iterator[_WithObject]:
    """Moves a finding to the object of a related finding, so that both can become one problem.

    The minimum of an autoscaler goes to the workload that has a single replica. A finding about an unavailable
    webhook goes to the object in the same namespace that has the finding ``blocks-own-pods``.
    """
    scaled_workloads: dict[tuple[str, str], ObjectRef] = {}
    blocked: dict[tuple[str, str], ObjectRef] = {}
    for ref, member in classified:
        finding = member.finding
        if finding.code == "single-replica":
            autoscaler = finding.find("HorizontalPodAutoscaler")
            if autoscaler:
                scaled_workloads[finding.cluster, str(autoscaler)] = ref
        elif finding.code == "blocks-own-pods":
            blocked[finding.cluster, ref.namespace] = ref

    for ref, member in classified:
        cluster = member.finding.cluster
        if member.cause.name == "autoscaler-minimum":
            ref = scaled_workloads.get((cluster, str(ref)), ref)
        elif member.finding.code == "webhook-unavailable":
            ref = blocked.get((cluster, ref.namespace), ref)
        yield ref, member


def _table_for(result: Result) -> CauseTable:
    """Returns the table of causes that applies to a result.

    The causes of a user's own check are in its record. So are those of a bundled check in a copied suite.
    """
    if not result.causes or result.check in cause_table().rows:
        return cause_table()

    table = CauseTable(dict(cause_table().causes))
    try:
        table.add_checks({result.check: result.causes})
    except UsageError as error:
        logging.getLogger(LOG).warning("k8sha ignores the causes of %s: %s", result.check, error)
    return table


def _unknown_cause(result: Result) -> Cause:
    """Returns the cause for a check that declares none. Its suite and severity suggest the consequence."""
    consequence = Consequence.EXPOSED if result.check.startswith("TEN") else Consequence.LOSS
    if severity_rank(result.severity) < Severity.HIGH:
        consequence = Consequence.HYGIENE
    return Cause(
        name=f"{FALLBACK_PREFIX}{result.check.lower()}", consequence=consequence, title="{object}"
    )
