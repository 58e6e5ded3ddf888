"""Turns symptoms into findings: one for each subject and cause code."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.commands import command
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of, value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.models.diagnosis import (
    api_extensions,
    capacity,
    conditions,
    deletions,
    events,
    node_causes,
    pods,
    runs,
)
from pytest_k8sha.models.diagnosis.symptom import Symptom, describe_command

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.diagnosis.state import ClusterState

_RULES = (
    api_extensions.symptoms,
    capacity.of_autoscalers,
    capacity.of_claims,
    capacity.of_nodes,
    conditions.symptoms,
    pods.symptoms,
    runs.symptoms,
    runs.unfinished_backups,
)
_BLOCKS_JOB = {"unschedulable", "cannot-start", "pods-not-created"}
_MAX_RELATED = 10
_OPENINGS = {
    "claim-pending": "it stays Pending: ",
    "deletion-stuck": "its deletion does not finish: ",
    "recurring-warning": "a warning recurs: ",
    "unschedulable": "it stays Pending: ",
}
"""A finding is also shown without the title of its problem."""


def of_status(state: ClusterState) -> Iterator[Finding]:
    """Yields the findings about the status of all objects."""
    symptoms = list(deletions.symptoms(state))
    for rule in _RULES:
        symptoms += [symptom for symptom in rule(state) if not state.is_inactive(symptom.obj)]

    # A Deployment whose pods wait on purpose calls itself unavailable.
    waiting = filter(pods.waits_on_purpose, state.of_kind("", "Pod"))
    expected = {(state.subject_of(pod), conditions.CODE) for pod in waiting}
    unexpected = [s for s in symptoms if (ObjectRef.of(s.obj), s.code) not in expected]
    return _findings(state, unexpected)


def of_events(state: ClusterState, warnings: Iterable[Object]) -> Iterator[Finding]:
    """Yields the findings about recurring warnings."""
    symptoms = events.symptoms(state, warnings)
    return _findings(state, [s for s in symptoms if not state.is_inactive(s.obj)])


def _findings(state: ClusterState, symptoms: list[Symptom]) -> Iterator[Finding]:
    selected = [symptom for symptom in symptoms if state.is_selected(symptom.obj)]
    # The clock of a node can be ahead of this one.
    lasting = [s for s in selected if max(0.0, state.age(s.obj, s.since)) >= s.grace]

    # An owner is usually unhealthy because something that it owns is.
    owned = grouped((ObjectRef.of(owner), s.obj) for s in lasting for owner in state.owners(s.obj))

    by_identity = grouped(((state.subject_of(s.obj), s.code), s) for s in lasting)
    root_causes = node_causes.find(state, by_identity)
    for (subject, code), similar in sorted(by_identity.items()):
        # The most certain symptom speaks for the others.
        symptom = min(similar, key=lambda s: (s.grace, name_of(s.obj)))
        if code == conditions.CODE:
            symptom = replace(symptom, causes=[*symptom.causes, *owned.get(subject, ())])

        finding = _failure(state, subject, _with_blocked_schedule(state, symptom))
        yield replace(finding, caused_by=root_causes.get((subject, code), finding.caused_by))

    # A skipped subject keeps its earlier findings, so a failure that pauses or starts again is not news.
    undecided = {state.subject_of(symptom.obj) for symptom in selected}
    undecided -= {subject for subject, _ in by_identity}
    for subject in sorted(undecided):
        yield Finding.skipped(subject, "its symptoms are too recent or too rare to report")


def _failure(state: ClusterState, subject: ObjectRef, symptom: Symptom) -> Finding:
    obj = symptom.obj
    causes = list(symptom.causes)
    if obj["kind"] == "Pod":  # other checks report the pods of an operator under its resource
        causes += state.owners(obj)
    related = [ref for ref in dict.fromkeys(map(state.subject_of, causes)) if ref != subject]

    seen = _OPENINGS.get(symptom.code.partition(":")[0], "") + symptom.text
    summary = symptom.text
    if ObjectRef.of(obj) != subject:
        seen = f"{obj['kind']} {name_of(obj)}: {seen}"
        # The titles of these causes do not say that they are about something that the subject owns.
        if symptom.code in {conditions.CODE, "deletion-stuck"}:
            summary = f"one of its {plural_of(obj['kind'])}: {summary}"

    return Finding.failed(
        subject,
        seen,
        code=symptom.code,
        cause=summary,
        remedy=symptom.remedy or f"correct the cause that {describe_command(obj)} shows in full",
        related=related[:_MAX_RELATED],
        symptom_of=symptom.symptom_of,
        variant="explained" if symptom.is_explained else "",
    )


def _with_blocked_schedule(state: ClusterState, symptom: Symptom) -> Symptom:
    """Adds that a Job which cannot start keeps its CronJob from starting another."""
    chain = {obj["kind"]: obj for obj in (symptom.obj, *state.owners(symptom.obj))}
    job = chain.get("Job")
    is_exclusive = value_at(chain.get("CronJob"), "spec.concurrencyPolicy") == "Forbid"
    if not (job and is_exclusive and symptom.code in _BLOCKS_JOB):
        return symptom
    if value_at(job, "spec.activeDeadlineSeconds"):
        return symptom

    delete = command("kubectl -n {} delete job {}", namespace_of(job), name_of(job))
    first_step = symptom.remedy or f"correct the cause that {describe_command(symptom.obj)} shows"
    return replace(
        symptom,
        text=f"{symptom.text}, and concurrencyPolicy: Forbid blocks all later runs",
        remedy=f"{first_step}; then delete the Job, which keeps its old template: `{delete}`",
    )
