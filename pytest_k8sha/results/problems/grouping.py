"""Groups findings by object and cause.

A Deployment with one replica can fail several checks, and is one problem. It takes five steps to get there:

1. `classification` gives each failed finding an object and a cause.
2. Findings with the same cluster, object and cause form a group. Those of a fault search also have the same call.
3. A group absorbs those groups of its object that are its symptoms. What the cluster reports itself joins the
   group that explains it (`joining`). Each group that remains becomes a problem.
4. `evidence` tells suggestions from problems, `rating` decides how urgent each is, and `ranking` orders them.
5. `combining` makes one problem of those that one action removes, whatever their objects.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import reduce

from pytest_k8sha.core.combined_fix import combine
from pytest_k8sha.core.model import PLATFORM, ObjectRef, Verdict
from pytest_k8sha.core.runtime import garbage_collection
from pytest_k8sha.core.text import one_line, shorten
from pytest_k8sha.results import searches
from pytest_k8sha.results.findings import Offender, identify
from pytest_k8sha.results.model import ReportModel, severity_rank
from pytest_k8sha.results.ownership.owners import namespace_of_ref
from pytest_k8sha.results.problems import joining
from pytest_k8sha.results.problems.cause_table import FALLBACK_PREFIX, Cause, cause_table
from pytest_k8sha.results.problems.classification import CauseGroup, ClassifiedFinding, classify
from pytest_k8sha.results.problems.combining import combine_problems
from pytest_k8sha.results.problems.model import Consequence, Problem, TodoItem
from pytest_k8sha.results.problems.ranking import todo_list, urgency
from pytest_k8sha.results.problems.rating import Rating
from pytest_k8sha.results.problems.titles import omission, title
from pytest_k8sha.results.shared_values import shared

JOINED = 2
"""The maximum number of specific remedies that a problem lists, such as one for nodes and one for zones."""
SEEN_IN_TITLE = 100
"""The maximum length of the observation in the title of a problem without a known cause."""
QUOTED_IN_TITLE = 200
"""The same for what the cluster reports in a status or an event, and for a cause with ``quotes_finding``."""


_ByObject = dict[tuple[str, str], dict[str, CauseGroup]]
"""The groups by cluster and object, and then by `_key`."""


@shared
@garbage_collection.paused()
def problems(model: ReportModel) -> list[Problem]:
    """Returns all problems, most urgent first, and then all suggestions. Accepted ones are included. Each failed
    finding is in exactly one."""
    return combine_problems(object_problems(model), model)


@shared
def todo_items(model: ReportModel) -> list[TodoItem]:
    """Returns the to-do list for all `problems`."""
    return todo_list(problems(model))


@shared
@garbage_collection.paused()
def object_problems(model: ReportModel) -> list[Problem]:
    """Like `problems`, but with a problem for each object and cause. Use these for whatever outlasts a run, such as
    an exception or a baseline: their ids do not depend on root causes."""
    by_object = _group(model)
    order = {name: index for index, name in enumerate(cause_table().causes)}
    omitted = _count_omitted(model)
    rating = Rating(model)

    roots = [root for groups in by_object.values() for root in _roots(groups, order)]

    rated = [rating.rate(_problem(root, omitted), root) for root in _join(roots, by_object)]
    return sorted(rated, key=urgency)


def _group(model: ReportModel) -> _ByObject:
    """Returns the groups of each object."""
    by_object: _ByObject = {}
    for ref, member in classify(model):
        # By text, which ignores the API version.
        groups = by_object.setdefault((member.finding.cluster, str(ref)), {})
        key = _key(member.cause, member.finding)
        if key not in groups:
            groups[key] = CauseGroup(ref, member.cause)
        groups[key].members.append(member)

    # The first problem of a result counts its omitted findings, so the order must not depend on that of the results.
    return {key: dict(sorted(by_object[key].items())) for key in sorted(by_object)}


def _key(cause: Cause, finding: Offender) -> str:
    """Returns what tells the problems of one object apart. Each call of a workload needs its own fix."""
    return f"{cause.name} {finding.call}" if finding.call else cause.name


def _count_omitted(model: ReportModel) -> dict[int, int]:
    """Returns how many failed findings the record lacks, by the `id` of their result."""
    omitted = {}
    for result in model.results:
        if result.partly_kept:
            # A failure without a subject counts as one finding.
            kept = max(1, len(result.with_verdict(Verdict.FAILED)))
            omitted[id(result)] = result.failed_subjects - kept
    return omitted


def _roots(groups: dict[str, CauseGroup], order: dict[str, int]) -> Iterable[CauseGroup]:
    """Moves each group of one object under the first group that absorbs it, and returns those that remain."""
    for group in groups.values():
        group.members.sort(key=_evidence_order)

    roots = dict(groups)
    for group in sorted(groups.values(), key=lambda group: order.get(group.cause.name, 0)):
        for name in group.cause.absorbs:
            symptom = roots.get(name)
            # Two causes can absorb each other, which must not form a cycle.
            if symptom is None or any(below is group for below in symptom.with_symptoms()):
                continue
            if _absorbs(group.cause, name, symptom.members[0].finding):
                group.symptoms.append(roots.pop(name))
    return roots.values()


def _evidence_order(member: ClassifiedFinding) -> tuple[int, bool, str, str]:
    """Sorts the finding that shows a cause best to the front. Reports quote it as the evidence."""
    return member.position, _is_hygiene(member), member.finding.name, member.finding.id


def _is_hygiene(member: ClassifiedFinding) -> bool:
    """For example, a missing audit label of Pod Security says less than a missing enforce label."""
    return _fits_variant(member.finding, member.cause.variants.get("hygiene", ()))


def _fits_variant(finding: Offender, codes_or_fields: tuple[str, ...]) -> bool:
    return finding.code in codes_or_fields or finding.location.field in codes_or_fields


def _join(roots: list[CauseGroup], by_object: _ByObject) -> list[CauseGroup]:
    """Moves each symptom that the cluster reports under the group that explains it. Returns the remaining roots."""
    remaining = []
    for root in roots:
        is_symptom = root.cause.name in joining.EXPLAINED_BY
        explanation = _explanation(root, by_object) if is_symptom else None
        if explanation:
            explanation.symptoms.append(root)
        else:
            remaining.append(root)
    return remaining


def _explanation(symptom: CauseGroup, by_object: _ByObject) -> CauseGroup | None:
    lead = symptom.members[0].finding
    # Objects can refer to each other, which must not form a cycle.
    below = {id(group) for group in symptom.with_symptoms()}

    candidates = []
    for ref in joining.places(symptom):
        for group in by_object.get((lead.cluster, str(ref)), {}).values():
            rank = joining.rank(symptom.cause, group.cause, ref, lead.symptom_of)
            if rank is not None and id(group) not in below and not group.is_harmless:
                candidates.append((rank, group))

    if not candidates:
        return None
    _, best = min(candidates, key=lambda candidate: candidate[0])
    return best


def _absorbs(cause: Cause, symptom: str, finding: Offender) -> bool:
    """Whether the first finding of a symptom meets the conditions of a cause."""
    if symptom in cause.only_if_marked and finding.symptom_of != cause.name:
        return False
    if finding.code not in cause.only_if_code.get(symptom, [finding.code]):
        return False
    return cause.only_if.get(symptom, "") in finding.seen


def _problem(root: CauseGroup, omitted: dict[int, int]) -> Problem:
    """Returns the problem for a group and its symptoms.

    The first problem of a result takes that result's entry out of ``omitted``, so that it is counted once.
    """
    cause = root.cause
    root.members.sort(key=_gravest_first)
    lead, result, _, _ = root.members[0]
    groups = list(root.with_symptoms())
    members = [member for group in groups for member in group.members]
    findings = tuple(member.finding for member in members)
    omitted_count = sum(omitted.pop(id(member.result), 0) for member in members)

    variant, consequence = _variant(groups, findings, is_complete=not omitted_count)
    subject = ObjectRef.for_name(lead.call) if lead.call else root.ref
    template = _specific_title(groups, variant)
    text = title(template or cause.title_with.get(variant, cause.title), [subject])
    if cause.name.startswith(FALLBACK_PREFIX) and not template:
        text += _observation(lead.seen, SEEN_IN_TITLE)
    elif cause.quotes_finding and not (template or variant):
        text += _observation(lead.seen, QUOTED_IN_TITLE)

    remedy = _specific_remedy(_group_in_title(groups, variant))
    quoted = _quoted_finding(groups)
    if quoted:
        if not (template and quoted.title):
            # It replaces the general reason that a title gives after a colon.
            text = text.partition(": ")[0] + _observation(quoted.cause, QUOTED_IN_TITLE)
        if quoted.variant == joining.EXPLAINED:
            remedy = quoted.remedy

    namespaces = (member.finding.namespace for member in root.members)
    fixes = (member.finding.fix for member in root.members if member.finding.fix)
    general_remedy = cause.remedy or result.remedy or lead.remedy
    kind = searches.kind_of(lead)
    return Problem(
        id=identify("", lead.cluster, str(root.ref), _key(cause, lead))[:8],
        cause=cause.name,
        title=text + omission(omitted_count),
        consequence=consequence,
        severity=max({finding.severity for finding in findings}, key=severity_rank),
        cluster=lead.cluster,
        namespace=namespace_of_ref(root.ref) or _shared(namespaces),
        team=_team(root, findings),
        remedy=remedy or general_remedy,
        fix=combine(fixes),
        findings=findings,
        why=kind.why if kind else result.why,
        general_remedy=general_remedy,
        omitted=omitted_count,
        ref=root.ref,
        variant=variant,
        call=lead.call,
        replay=lead.replay,
        template=template,
    )


def _team(root: CauseGroup, findings: tuple[Offender, ...]) -> str:
    """Returns the team of a problem. A cluster-scoped object that concerns several teams belongs to none of them."""
    is_cluster_scoped = root.ref.kind not in {"", "Tenant"} and not namespace_of_ref(root.ref)
    concerned = {member.finding.team for member in root.members} - {"", PLATFORM}
    if is_cluster_scoped and len(concerned) > 1:
        return PLATFORM

    return next((finding.team for finding in findings if finding.team), "")


def _gravest_first(member: ClassifiedFinding) -> tuple[bool, ...]:
    """Sorts the finding that leads a problem to the front. Equally grave ones keep their `_evidence_order`."""
    finding = member.finding
    # That etcd loses its quorum says more than that a Deployment then gets no new pod.
    is_effect = member.cause.object == "cluster" and bool(finding.namespace)
    return finding.suggestion, _is_hygiene(member), not finding.title, is_effect


def _specific_title(groups: list[CauseGroup], variant: str) -> str:
    """Returns the title that a finding gives its problem. Empty if there is none, or if a symptom goes beyond it."""
    group = _group_in_title(groups, variant)
    if any(symptom is not group and symptom.cause.name == variant for symptom in groups):
        return ""
    return next((member.finding.title for member in group.members if member.finding.title), "")


def _variant(
    groups: list[CauseGroup], findings: tuple[Offender, ...], *, is_complete: bool
) -> tuple[str, Consequence]:
    """Returns the variant of a problem's title, and its consequence. ``groups`` are its root and the symptoms."""
    cause = groups[0].cause
    named_in_title = (group.cause.name for group in groups if group.cause.name in cause.title_with)
    chosen_by_rule = (m.finding.variant for m in groups[0].members)
    variant = next(named_in_title, "") or next(
        (v for v in chosen_by_rule if v in cause.title_with), ""
    )
    consequence = min(group.cause.consequence for group in groups)

    # A variant applies only if it fits every finding, which is unknown for those that the record omits.
    if is_complete:
        for name, marks in cause.variants.items():
            if all(_fits_variant(finding, marks) for finding in findings):
                variant = name
                consequence = Consequence[name.upper()]

    # What a check predicts has happened, so the problem does not share an entry with mere predictions.
    has_happened = any(group.cause.name in joining.EXPLAINED_BY for group in groups)
    if has_happened and cause.consequence is not Consequence.BROKEN:
        variant = "broken"
    return variant, consequence


def _quoted_finding(groups: list[CauseGroup]) -> Offender | None:
    """Returns the finding whose words from the cluster complete the title. None if the title says enough."""
    root = groups[0].cause
    reported = [g.members[0].finding for g in groups if g.cause.name in joining.EXPLAINED_BY]
    if root.name in joining.EXPLAINED_BY or root.name in joining.QUOTING:
        return next(iter(reported), None)
    return None


def _group_in_title(groups: list[CauseGroup], variant: str) -> CauseGroup:
    """Returns the group that the title describes: the root, unless the title is entirely that of a symptom."""
    root = groups[0]
    for group in groups:
        if group.cause.name == variant and root.cause.takes_title_of(group.cause):
            return group
    return root


def _observation(seen: str, length: int) -> str:
    """Returns what a finding saw, shortened, as the end of a title."""
    text = shorten(one_line(seen), length)
    return f": {text}" if text else ""


def _shared(values: Iterable[str]) -> str:
    """Returns the only value that is not empty; empty if there are several."""
    distinct = set(filter(None, values))
    return distinct.pop() if len(distinct) == 1 else ""


def _specific_remedy(root: CauseGroup) -> str:
    """Returns the remedy of the findings that show the cause best. Empty if they have too many different ones."""
    members = root.members
    if not root.cause.parts:
        members = [member for member in members if member.position == members[0].position]

    remedies = list(dict.fromkeys(m.finding.remedy for m in members if m.finding.remedy))
    limit = 1 if root.cause.parts else JOINED
    if not remedies or len(remedies) > limit:
        return ""

    # A last step that the other remedies end with too is given once.
    *others, last = remedies
    last_step = last.rpartition("; then ")[2]
    others = [r.removesuffix(f"; then {last_step}") for r in others if r != last_step]
    return reduce(_join_remedies, [*others, last])


def _join_remedies(first: str, second: str) -> str:
    """Joins two remedies, each of which is a clause or ends with a period."""
    if first.endswith("."):
        return f"{first} {second}"
    if second.endswith("."):
        return f"{first}. {second}"
    return f"{first}; also {second}"
