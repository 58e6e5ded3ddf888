"""Groups findings by object and cause."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from pytest_k8sha.core import garbage_collection
from pytest_k8sha.core.combined_fix import combine
from pytest_k8sha.core.errors import LOG, UsageError
from pytest_k8sha.core.model import PLATFORM, ObjectRef, Purpose, Severity, Verdict
from pytest_k8sha.core.text import one_line
from pytest_k8sha.reports import legacy_findings
from pytest_k8sha.reports.findings import BINDINGS, Offender, foreign_clusters, identify, of_result
from pytest_k8sha.reports.model import RehearsedPatch, ReportModel, Result, severity_rank
from pytest_k8sha.reports.owners import APPLIED_FACT, Owners, namespace_of_ref
from pytest_k8sha.reports.problems.cause_table import (
    FAILED_DRILL,
    FAILED_TEST,
    FALLBACK_PREFIX,
    Cause,
    CauseTable,
    cause_table,
)
from pytest_k8sha.reports.problems.model import Consequence, Problem
from pytest_k8sha.reports.problems.objects import problem_object
from pytest_k8sha.reports.problems.ranking import urgency
from pytest_k8sha.reports.problems.titles import omission, title

JOINED = 2
"""The maximum number of specific remedies that a problem lists, such as one for nodes and one for zones."""
SEEN_IN_TITLE = 100
"""The maximum length of the observation in the title of a problem without a known cause."""


class _Member(NamedTuple):
    """A finding with its result. ``position`` is that of its row in the cause: the lowest shows the cause best."""

    position: int
    finding: Offender
    result: Result


@dataclass
class _Group:
    """The findings of one object with one cause, and the groups that follow from it."""

    ref: ObjectRef
    cause: Cause
    members: list[_Member] = field(default_factory=list)
    symptoms: list[_Group] = field(default_factory=list)

    def with_symptoms(self) -> Iterator[_Group]:
        yield self
        for symptom in self.symptoms:
            yield from symptom.with_symptoms()


@garbage_collection.paused()
def problems(model: ReportModel) -> list[Problem]:
    """Returns all problems, accepted ones included, most urgent first. Each failed finding is in exactly one."""
    by_object: dict[tuple[str, str], dict[str, _Group]] = {}
    classified = list(_classified(model))
    scaled_workloads = {
        (finding.cluster, str(autoscaler)): ref
        for ref, _, (_, finding, _) in classified
        if finding.code == "single-replica"
        and (autoscaler := finding.find("HorizontalPodAutoscaler"))
    }
    webhooks = {
        (f.cluster, ref.namespace): ref
        for ref, _, (_, f, _) in classified
        if f.code == "blocks-own-pods"
    }
    for ref, cause, member in classified:
        cluster = member.finding.cluster
        if cause.name == "autoscaler-minimum":
            ref = scaled_workloads.get((cluster, str(ref)), ref)
        elif member.finding.code == "webhook-unavailable":
            ref = webhooks.get((cluster, ref.namespace), ref)

        # By text, which ignores the API version.
        groups = by_object.setdefault((cluster, str(ref)), {})
        if cause.name not in groups:
            groups[cause.name] = _Group(ref, cause)
        groups[cause.name].members.append(member)

    order = {name: index for index, name in enumerate(cause_table().causes)}
    omitted = {
        id(r): r.failed_subjects - len(r.with_verdict(r.verdict) or [r])
        for r in model.results
        if r.partly_kept
    }
    purposes = {
        (r.cluster, str(f.object)): f.purpose
        for r in model.results
        for f in r.findings
        if f.purpose
    }
    owners = model.owners or {cluster.name: Owners.of(cluster.facts) for cluster in model.clusters}
    applied = {cluster.name: cluster.facts.get(APPLIED_FACT) or () for cluster in model.clusters}
    unordered = []
    for (cluster, name), groups in by_object.items():
        for root in _roots(groups, order):
            problem = _problem(root, omitted)
            rehearsal = problem.fix and model.patches.get((root.members[0].result.run, problem.id))
            if rehearsal:
                problem = _rehearsed(problem, rehearsal)
            if cluster in model.dependencies and problem.consequence not in {
                Consequence.EXPOSED,
                Consequence.HYGIENE,
            }:
                problem = replace(
                    problem, dependents=model.dependencies[cluster].dependents_of(name)
                )

            is_selected = (
                PLATFORM in model.selection.teams or problem.namespace in model.selection.namespaces
            )
            team = owners.get(cluster, Owners()).teams.get(problem.namespace)
            is_add_on = problem.team == PLATFORM == team and not is_selected
            is_add_on &= problem.namespace not in applied.get(cluster, ())
            unordered.append(
                _rated(problem, root.cause, purposes.get((cluster, name)), is_add_on=is_add_on)
            )
    return sorted(unordered, key=urgency)


def _rehearsed(problem: Problem, rehearsal: RehearsedPatch) -> Problem:
    if rehearsal.verdict is Verdict.FAILED:
        remedy = f"its patch is {rehearsal}. Resolve that first. Then: {problem.remedy}"
        return replace(problem, fix=None, remedy=remedy, rehearsal=rehearsal)
    return replace(problem, fix=rehearsal.fix or problem.fix, rehearsal=rehearsal)


def _rated(problem: Problem, cause: Cause, purpose: Purpose | None, *, is_add_on: bool) -> Problem:
    """Decides whether a problem is minor, and whether it stops something that many others depend on."""
    purpose = None if cause.never_minor else cause.purpose or purpose
    consequence = problem.consequence
    is_low = 0 < severity_rank(problem.severity) < Severity.HIGH and not (
        cause.cluster_wide or cause.never_minor
    )
    # Few add-ons serve the requests of users, and their only pod is replaced within minutes.
    restarts = is_add_on and cause.name == "single-replica" and not (purpose or problem.variant)
    if consequence is Consequence.HYGIENE or (
        consequence > Consequence.EXPOSED and (is_low or restarts)
    ):
        variant = problem.variant if problem.variant in cause.variants else ""
        return replace(
            problem, minor=True, variant=variant, add_on=problem.namespace if is_add_on else ""
        )
    if purpose and consequence is not Consequence.EXPOSED and not cause.cluster_wide:
        return replace(problem, purpose=purpose)
    return problem


def _classified(model: ReportModel) -> Iterator[tuple[ObjectRef, Cause, _Member]]:
    """Yields each failed finding with its object and cause."""
    foreign = foreign_clusters(model)
    bindings: dict[tuple[str, str], dict[str, ObjectRef]] = {}
    unbound: list[tuple[Cause, _Member]] = []
    # A drill belongs to no team or namespace.
    for drill in () if model.selection else model.failed_drills:
        for finding in of_result(drill, foreign=False):
            yield legacy_findings.parse_ref(drill.nodeid), FAILED_DRILL, _Member(0, finding, drill)

    for result in model.results:
        fallback = None
        table = _table_for(result)
        for finding in of_result(result, foreign=result.cluster in foreign):
            if not result.check:
                yield (
                    ObjectRef.for_name(result.nodeid, "Test"),
                    FAILED_TEST,
                    _Member(0, finding, result),
                )
                continue

            cause, position = table.find(finding) or (
                fallback := fallback or _unknown_cause(result),
                0,
            )
            member = _Member(position, finding, result)
            if not finding.name and not finding.cluster:
                yield ObjectRef.for_name(result.check), cause, member
            elif cause.object != "binding":
                yield problem_object(finding, cause.object), cause, member
            elif binding := finding.find(*BINDINGS):
                user = finding.find("User")
                if user:
                    bindings.setdefault((finding.cluster, user.name), {})[str(binding)] = binding
                yield binding, cause, member
            else:
                unbound.append((cause, member))

    # It names no binding, but other findings may blame exactly one for the same user.
    for cause, member in unbound:
        user = member.finding.find("User")
        blamed = (
            list(bindings.get((member.finding.cluster, user.name), {}).values()) if user else []
        )
        yield (
            blamed[0] if len(blamed) == 1 else problem_object(member.finding, cause.object),
            cause,
            member,
        )


def _table_for(result: Result) -> CauseTable:
    """The causes of a user's own check are in its record. So are those of a bundled check in a copied suite."""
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


def _roots(groups: dict[str, _Group], order: dict[str, int]) -> Iterable[_Group]:
    """Moves each group of one object under the first group that absorbs it, and returns those that remain."""
    for group in groups.values():
        group.members.sort(
            key=lambda member: (member.position, member.finding.name, member.finding.id)
        )

    roots = dict(groups)
    for group in sorted(groups.values(), key=lambda group: order.get(group.cause.name, 0)):
        for name in group.cause.absorbs:
            symptom = roots.get(name)
            if symptom is None or any(below is group for below in symptom.with_symptoms()):
                continue
            if _absorbs(group.cause, name, symptom.members[0].finding):
                group.symptoms.append(roots.pop(name))
    return roots.values()


def _absorbs(cause: Cause, symptom: str, finding: Offender) -> bool:
    """Whether the first finding of a symptom meets the conditions of a cause."""
    if symptom in cause.only_if_marked and finding.symptom_of != cause.name:
        return False
    if finding.code not in cause.only_if_code.get(symptom, [finding.code]):
        return False
    return legacy_findings.meets(cause.only_if.get(symptom, ""), finding.seen)


def _problem(root: _Group, omitted: dict[int, int]) -> Problem:
    """``omitted`` has the number of findings that the record lacks, by the `id` of their result. The first problem of
    a result takes that entry."""
    groups, cause, (_, lead, result) = list(root.with_symptoms()), root.cause, root.members[0]
    members = [member for group in groups for member in group.members]
    findings = tuple(member.finding for member in members)
    count = sum(omitted.pop(id(member.result), 0) for member in members) if omitted else 0
    variant = next(
        (group.cause.name for group in groups if group.cause.name in cause.title_with), ""
    )
    consequence = min(group.cause.consequence for group in groups)
    for name, marks in cause.variants.items():
        if not count and all(
            finding.code in marks or finding.location.field in marks for finding in findings
        ):
            variant = name
            consequence = Consequence[name.upper()]

    text = title(cause.title_with.get(variant, cause.title), [root.ref])
    if cause.name.startswith(FALLBACK_PREFIX):
        text += _observation(lead)

    general_remedy = cause.remedy or result.remedy or lead.remedy
    return Problem(
        id=identify("", lead.cluster, str(root.ref), cause.name)[:8],
        cause=cause.name,
        title=text + omission(count),
        consequence=consequence,
        severity=max({finding.severity for finding in findings}, key=severity_rank),
        cluster=lead.cluster,
        object=str(root.ref),
        namespace=namespace_of_ref(root.ref)
        or _shared(member.finding.namespace for member in root.members),
        team=next((finding.team for finding in findings if finding.team), ""),
        remedy=_specific_remedy(root) or general_remedy,
        fix=combine(member.finding.fix for member in root.members if member.finding.fix),
        findings=findings,
        why=result.why,
        general_remedy=general_remedy,
        omitted=count,
        ref=root.ref,
        variant=variant,
    )


def _observation(finding: Offender) -> str:
    text = one_line(finding.seen)
    if len(text) > SEEN_IN_TITLE:
        text = f"{text[: SEEN_IN_TITLE - 1]}…"
    return f": {text}" if text else ""


def _shared(values: Iterable[str]) -> str:
    """Returns the only value that is not empty; empty if there are several."""
    distinct = set(filter(None, values))
    return distinct.pop() if len(distinct) == 1 else ""


def _specific_remedy(root: _Group) -> str:
    """Returns the remedy of the findings that show the cause best. Empty if they have too many different ones."""
    members = [
        m for m in root.members if root.cause.parts or m.position == root.members[0].position
    ]
    remedies = list(
        dict.fromkeys(member.finding.remedy for member in members if member.finding.remedy)
    )
    # given once, if others end with it too.
    last_step = remedies[-1].rpartition("; then ")[2] if remedies else ""
    earlier = [
        remedy.removesuffix(f"; then {last_step}")
        for remedy in remedies[:-1]
        if remedy != last_step
    ]
    if len(remedies) <= (1 if root.cause.parts else JOINED):
        return "; also ".join(earlier + remedies[-1:])
    return ""
