"""Combines the problems of single objects that one action removes.

The combined problem keeps them as its ``parts``. Exceptions, the history and comparisons only use the parts, so a root
cause that comes or goes changes neither what is accepted nor what is new. Suggestions are never combined.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import PLATFORM, ObjectRef, Purpose, Verdict
from pytest_k8sha.core.text import one_line
from pytest_k8sha.results.findings import identify
from pytest_k8sha.results.model import RehearsedPatch, severity_rank
from pytest_k8sha.results.ownership.owners import namespace_of_ref
from pytest_k8sha.results.problems.cause_table import cause_named
from pytest_k8sha.results.problems.entry_ids import entry_key
from pytest_k8sha.results.problems.ranking import shared_remedy, shared_title, urgency
from pytest_k8sha.results.problems.root_causes import RootCauses, object_of
from pytest_k8sha.results.problems.titles import NAMED, omission

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import RootCause
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.problems.model import Problem

_DNS_PLACEMENT = {"single-replica", "replicas-colocated", "replicas-in-one-zone"}


def combine_problems(problems: Sequence[Problem], model: ReportModel) -> list[Problem]:
    """Returns one problem for each action. ``problems`` and the result have the most urgent first."""
    facts = {cluster.name: cluster.facts for cluster in model.clusters}
    by_cluster = grouped((_cluster_of(p), p) for p in problems if not p.suggestion)

    result = [problem for problem in problems if problem.suggestion]
    for cluster, own in by_cluster.items():
        roots = RootCauses(own, facts.get(cluster, {}))
        combined = list(_by_root_cause(own, roots))
        result += _by_change(_with_one_dns_problem(combined))
    return sorted(result, key=urgency)


def _cluster_of(problem: Problem) -> str:
    """Returns the cluster that a problem concerns. A check of the fleet names it only as the object."""
    if not problem.cluster and problem.ref.kind == "Cluster":
        return problem.ref.name
    return problem.cluster


def _by_root_cause(problems: Sequence[Problem], roots: RootCauses) -> Iterator[Problem]:
    parts: dict[tuple[str, str], list[Problem]] = {}
    descriptions: dict[tuple[str, str], RootCause] = {}
    for problem in problems:
        root = roots.of(problem)
        if root is None:
            yield problem
            continue

        name = str(object_of(root, _cluster_of(problem)))
        key = root.name, name
        parts.setdefault(key, []).append(problem)
        # The finding about the causing object knows most about it.
        if key not in descriptions or problem.object == name:
            descriptions[key] = root

    for key, root in descriptions.items():
        yield _of_root_cause(root, parts[key])


def _of_root_cause(root: RootCause, parts: Sequence[Problem]) -> Problem:
    ref = object_of(root, _cluster_of(parts[0]))
    problem = _combined(parts, ref, root.name)

    own = [part for part in parts if part.object == problem.object]
    teams = {part.team for part in own or parts}
    problem = replace(
        problem,
        cause=root.name,
        title=one_line(root.title) + omission(problem.omitted),
        template="",
        variant="",
        remedy=root.remedy,
        general_remedy=root.remedy,
        team=teams.pop() if len(teams) == 1 else PLATFORM,
        dependents=(),
        is_root_cause=True,
    )
    return _with_patches(problem)


def _with_one_dns_problem(problems: list[Problem]) -> list[Problem]:
    """Combines what the check of the cluster DNS says about its pods with the problem of their workload."""
    # An outage must not be listed under the placement of the pods.
    working = [p for p in problems if p.cause != "dns-down"]
    of_service = [p for p in working if p.checks == [check_with(Tag.CLUSTER_DNS)] and not p.parts]
    of_workload = [p for p in problems if any(map(_is_dns_placement, p.parts or [p]))]
    if not of_service or len(of_workload) != 1:
        return problems

    (workload,) = of_workload
    parts = [*(workload.parts or [workload]), *of_service]
    combined = replace(
        workload,
        id=_combined_id(workload.cluster, workload.object, workload.cause),
        findings=(*workload.findings, *(f for part in of_service for f in part.findings)),
        parts=tuple(parts),
    )
    ids = {problem.id for problem in (workload, *of_service)}
    return [_with_patches(combined), *(p for p in problems if p.id not in ids)]


def _is_dns_placement(problem: Problem) -> bool:
    return problem.purpose is Purpose.DNS and entry_key(problem).cause in _DNS_PLACEMENT


def _by_change(problems: Sequence[Problem]) -> Iterator[Problem]:
    """Combines the problems for which one team makes the same change to many objects of one namespace, or to many
    namespaces. As long as a title can name each object, they stay apart."""
    alike: dict[tuple[ObjectRef, str, str], list[Problem]] = {}
    for problem in problems:
        place = _place_of_change(problem)
        if place:
            alike.setdefault((place, problem.team, str(entry_key(problem))), []).append(problem)
        else:
            yield problem

    for (place, team, entry), parts in alike.items():
        if len(parts) <= NAMED:
            yield from parts
            continue

        problem = _combined(parts, place, f"{entry} {team}")
        remedy = shared_remedy(parts) or problem.general_remedy
        yield _with_patches(replace(problem, title=shared_title(parts), remedy=remedy))


def _place_of_change(problem: Problem) -> ObjectRef | None:
    """Returns where the remedy of a problem can be applied to many objects at once. None if it needs a decision for
    this object, as the replication of a database or a variant of the cause does."""
    cause = cause_named(problem.cause)
    if not cause or not cause.same_change or problem.parts or problem.variant or problem.accepted:
        return None
    if problem.purpose in {Purpose.DNS, Purpose.DATABASE} or not problem.namespace:
        return None

    if cause.object == "namespace":
        return ObjectRef.for_name(problem.cluster, "Cluster")
    return ObjectRef.for_namespace(problem.namespace)


def _combined(parts: Sequence[Problem], ref: ObjectRef, key: str) -> Problem:
    """Returns a problem about ``ref`` that is as urgent as the first of the parts that is not accepted."""
    open_parts = [part for part in parts if not part.accepted] or parts
    gravest = open_parts[0]
    cluster = _cluster_of(gravest)
    name = str(ref)

    # The finding about the object itself shows the cause, so reports quote it.
    by_evidence = sorted(parts, key=lambda part: (part.accepted, part.object != name))
    return replace(
        gravest,
        id=_combined_id(cluster, name, key),
        cluster=cluster,
        ref=ref,
        namespace=namespace_of_ref(ref),
        severity=max((part.severity for part in open_parts), key=severity_rank),
        findings=tuple(finding for part in by_evidence for finding in part.findings),
        why=by_evidence[0].why,
        omitted=sum(part.omitted for part in parts),
        parts=tuple(parts),
    )


def _combined_id(cluster: str, name: str, key: str) -> str:
    """Returns an id that no part has, so that the id of a part keeps selecting only that part."""
    return identify("combined", cluster, name, key)[:8]


def _with_patches(problem: Problem) -> Problem:
    """Returns a combined problem with the patches of its parts, and with the weakest of their rehearsals."""
    problem = replace(problem, fix=None, rehearsal=RehearsedPatch())
    patched = [part for part in problem.to_fix if part.fix]
    fixes = [part.fix for part in patched if part.fix]
    needs_own_remedy = problem.to_fix[0] is problem
    if not fixes or needs_own_remedy:
        return problem

    fix = fixes[0]
    if len(fixes) > 1:
        summary = f"Apply {len(fixes)} patches. For {patched[0].object}: {fix.summary}"
        changes = tuple(change for each in fixes for change in each.changes)
        fix = replace(fix, summary=summary, changes=changes)

    weakest_first = [Verdict.FAILED, Verdict.NOT_EVALUATED, Verdict.INCONCLUSIVE, Verdict.PASSED]
    weakest = min(patched, key=lambda part: weakest_first.index(part.rehearsal.verdict))
    return replace(problem, fix=fix, rehearsal=weakest.rehearsal)
