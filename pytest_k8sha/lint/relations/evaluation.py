"""Applies the declared relations to a set of manifests.

A relation says what must hold between fields: a name refers to an object that exists, only one object claims a
value, one period is shorter than another, a quorum is odd, or a schedule parses. `schema` describes each kind.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import cron
from pytest_k8sha.core import durations
from pytest_k8sha.core.kubernetes.pod_templates import TEMPLATE_PATHS
from pytest_k8sha.lint.api_versions import is_custom
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule, Severity
from pytest_k8sha.lint.relations.paths import Field, find
from pytest_k8sha.lint.relations.references import Link, Problem, Resolver
from pytest_k8sha.lint.relations.schema import (
    Claim,
    Kind,
    Limit,
    Quorum,
    Reference,
    Relation,
    Schedule,
    read,
)
from pytest_k8sha.lint.sources.variables import PLACEHOLDER

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.sources.manifest import Manifest
    from pytest_k8sha.lint.whole_set import WholeSet

UNRESOLVED = Rule(
    "LNT-115",
    "warning",
    "A reference to an object that is missing, is of another kind, or cannot be used from this namespace",
    "The API server accepts the reference, and the object that has it does not work. A missing target is reported "
    "only if the files show a sign of a mistake, such as a similar name.",
    "correct the reference",
)
CLAIMED_TWICE = Rule(
    "LNT-116",
    "warning",
    "Two objects that claim the same thing",
    "Only one of them takes effect, or they overwrite each other.",
    "keep one of them",
)
CONTRADICTION = Rule(
    "LNT-117",
    "warning",
    "Periods or counts that contradict each other",
    "Each value is valid alone. Together they are refused, or one of them never takes effect.",
    "change one of the values",
)
EVEN_QUORUM = Rule(
    "LNT-118",
    "warning",
    "An even number of voting members",
    "It tolerates no more failures than one member fewer, and a split into halves leaves no majority.",
    "run three or five",
)
BAD_CRON = Rule(
    "LNT-120",
    "warning",
    "A schedule that its controller refuses or misreads",
    "The backup or job never runs, or runs at other times.",
    "correct the schedule",
)
# Matches what stands in for a value: a variable, "<schedule>", "SCHEDULE" or an empty string.
_NO_VALUE = re.compile(f"{PLACEHOLDER.pattern}|<|^[A-Z_]*$")
_RULES = {
    Reference: UNRESOLVED,
    Claim: CLAIMED_TWICE,
    Limit: CONTRADICTION,
    Quorum: EVEN_QUORUM,
    Schedule: BAD_CRON,
}


@dataclass
class Evaluation:
    """What the relations found in one set of manifests.

    ``rules`` has those that a relation may name. ``unresolved`` has the references to custom resources that may exist
    elsewhere, if the manifests have others of the kind. ``checked`` has the objects with a decided relation.
    """

    rules: Mapping[str, Rule]
    findings: list[Finding] = field(default_factory=list)
    certain: set[int] = field(default_factory=set)
    """The identities of the findings whose consequence is certain."""
    unresolved: list[Link] = field(default_factory=list)
    checked: list[Object] = field(default_factory=list)
    conflicts: set[tuple[int, int, tuple[str | int, ...]]] = field(default_factory=set)
    """The reported claims, by their two objects and their field. Kubernetes and a system can declare the same one."""

    def add(self, relation: Relation, at: FieldPath, problem: Problem, name: str = "") -> None:
        """Adds a finding about the value ``name``. The rule, code and remedy of the relation replace the general
        ones."""
        code, message, remedy, is_certain = problem
        rule = self.rules.get(relation.rule, _RULES[type(relation)])

        # helm renders an unknown namespace as default, so only another namespace is certain to be the real one.
        is_placed = (
            code == "namespace-not-admitted" and at.obj["metadata"].get("namespace") != "default"
        )
        severity: Severity = "error" if is_placed else relation.severity

        code = relation.code.replace("{name}", name) or (f"{code}:{name}" if name else code)
        finding = rule.failed(code, at, message, relation.remedy or remedy, severity)
        self.findings.append(finding)

        # A system's rule names its own cause codes in `Rule.broken_warnings`.
        if is_certain and not relation.code:
            self.certain.add(id(finding))


@lint_rule(
    *_RULES.values(), manifests="the fields that Kubernetes' and each system's relations declare"
)
def evaluate(whole_set: WholeSet) -> Iterator[LintFinding]:
    """Applies the ``relations.yaml`` of Kubernetes and of the systems."""
    result = _evaluation(whole_set)
    for mistake in result.findings:
        finding = whole_set.place(mistake)
        if id(mistake) in result.certain and finding.severity == "warning":
            finding = replace(finding, has_broken_cause=True)
        yield finding

    for obj in filter(is_custom, result.checked):
        whole_set.note_checked(obj)

    one_per_target = {(link.kind, link.namespace, link.name): link for link in result.unresolved}
    for link in one_per_target.values():
        reason = f"the manifests do not have the {link.kind[1]} {link.name} that it refers to"
        whole_set.note_unknown(UNRESOLVED, link.source.data, reason)


def _evaluation(whole_set: WholeSet) -> Evaluation:
    inputs = whole_set.inputs
    declarations = [each for entry in inputs.rules for each in entry.declarations]
    of_systems = [rule for each in declarations for rule in each.rules]
    result = Evaluation({rule.id: rule for rule in (*_RULES.values(), *of_systems)})

    roots = _roots_by_kind(whole_set.applied)
    links: list[Link] = []
    for kinds, relations in inputs.relations:
        for relation in relations:
            fields = list(_fields_at(roots, kinds, relation.at))
            if isinstance(relation, Reference):
                for manifest, match in fields:
                    link = Link.of(relation, manifest, match)
                    if link:
                        links.append(link)
            elif isinstance(relation, Claim):
                _check_claims(relation, fields, inputs.renderings, result)
            else:
                _check_amounts(relation, [match for _, match in fields], result)

    # References come last, because whether one is a mistake depends on all the others.
    _resolve(links, Resolver(whole_set.applied, links, inputs.counts), result)
    return result


def _roots_by_kind(applied: ManifestSet) -> dict[Kind, list[tuple[Manifest, Field]]]:
    """Returns the fields at which the paths of each kind start. The relations of a Pod also apply to pod templates."""
    roots: dict[Kind, list[tuple[Manifest, Field]]] = defaultdict(list)
    for manifest in applied.manifests:
        kind = (manifest.group, manifest.kind)
        root = Field(manifest.data, FieldPath(manifest.data))
        roots[kind].append((manifest, root))

        path = TEMPLATE_PATHS.get(kind)
        if path:
            roots["", "Pod"] += [(manifest, template) for template in find(root, ".".join(path))]
    return roots


def _fields_at(
    roots: Mapping[Kind, list[tuple[Manifest, Field]]], kinds: Sequence[Kind], path: str
) -> Iterator[tuple[Manifest, Field]]:
    for kind in kinds:
        for manifest, root in roots.get(kind, ()):
            for match in find(root, path):
                yield manifest, match


def _resolve(links: list[Link], resolver: Resolver, result: Evaluation) -> None:
    """Reports the problems of each reference, and records those whose target may or may not exist."""
    for link in links:
        problems = list(resolver.problems(link))
        for problem in problems:
            result.add(link.reference, link.field.at, problem, str(link.field.value))

        is_in_other_set = (link.kind, link.name) in resolver.counts
        may_be_missing = link.is_custom and not is_in_other_set and not link.is_built_in
        if problems or resolver.targets(link):
            result.checked.append(link.source.data)
        elif may_be_missing and resolver.of_kind[link.kind]:
            result.unresolved.append(link)


def amount_mistakes(obj: Object, file: Path, rule: Rule) -> list[Finding]:
    """Applies the limits and quorums that a file declares for a rule to one object. A system's function includes them
    for its direct callers; the linter drops the repetition."""
    result = Evaluation({rule.id: rule})
    for relation in (
        each for _, relations in read(file) for each in relations if each.rule == rule.id
    ):
        _check_amounts(relation, list(find(Field(obj, FieldPath(obj)), relation.at)), result)
    return result.findings


def count_mistakes(objects: Sequence[Object], relations: Sequence[Relation]) -> list[Finding]:
    """Applies the limits and quorums among the relations to the objects of their kinds."""
    result = Evaluation({rule.id: rule for rule in _RULES.values()})
    roots = [Field(obj, FieldPath(obj)) for obj in objects]
    for relation in relations:
        if isinstance(relation, (Limit, Quorum)):
            fields = [match for root in roots for match in find(root, relation.at)]
            _check_amounts(relation, fields, result)
    return result.findings


def _check_amounts(relation: Relation, fields: Sequence[Field], result: Evaluation) -> None:
    """Applies a relation about numbers or times: a limit, a quorum or a schedule."""
    if isinstance(relation, Limit):
        _check_limits(relation, fields, result)
    elif isinstance(relation, Quorum):
        running = [match for match in fields if _runs(match.at.obj, relation.runs)]
        _check_quorums(relation, running, result)
    elif isinstance(relation, Schedule):
        _check_schedules(relation, fields, result)


def _check_schedules(schedule: Schedule, fields: Sequence[Field], result: Evaluation) -> None:
    """Reports the cron expressions that their controller refuses."""
    for value, at, _ in fields:
        if _NO_VALUE.search(str(value)):
            continue

        try:
            if str(value).lstrip().startswith("@") and not schedule.descriptors:
                raise cron.CronError(f"its controller does not accept a descriptor such as {value}")
            cron.parse(str(value), schedule.fields)
        except cron.CronError as error:
            second = "second, " if schedule.fields == 6 else ""
            remedy = f"write {second}minute, hour, day, month and day of the week"
            result.add(
                schedule, at, Problem("invalid-schedule", f"{error}, so {schedule.effect}", remedy)
            )


def _runs(obj: Object, pattern: str) -> bool:
    """Whether the image and command line of any container of a workload match a pattern. An empty one always does."""
    if not pattern:
        return True

    for container in find(Field(obj, FieldPath(obj)), "spec.template.spec.containers[]"):
        line = "".join(f"{part.value} " for part in find(container, "{image,command[],args[]}"))
        if re.search(pattern, line):
            return True
    return False


def _text(obj: Object, path: str, default: str = "") -> str:
    return next((str(match.value) for match in find(Field(obj, FieldPath(obj)), path)), default)


def _check_claims(
    claim: Claim,
    fields: Sequence[tuple[Manifest, Field]],
    renderings: Mapping[str, object],
    result: Evaluation,
) -> None:
    """Reports each object that claims a value which an earlier one has claimed."""
    owners: dict[tuple[str, ...], Manifest] = {}
    for manifest, (value, at, _) in fields:
        context = (_text(manifest.data, path, default) for path, default in claim.within.items())
        owner = owners.setdefault((str(value), *context), manifest)
        if owner.ref != manifest.ref and value and "$" not in str(value):
            conflict = (id(owner), id(manifest), at.path)
            if conflict in result.conflicts:
                continue

            result.conflicts.add(conflict)

            resource = claim.resource.replace("{name}", str(value))
            message = f"{owner.ref} also claims {resource}, so {claim.effect}"
            remedy = "change or remove one of the two"
            is_certain = claim.certain and _has_rival(manifest, str(value), fields, renderings)
            result.add(claim, at, Problem("claimed-twice", message, remedy, is_certain), str(value))


def _has_rival(
    claimant: Manifest,
    value: str,
    fields: Sequence[tuple[Manifest, Field]],
    renderings: Mapping[str, object],
) -> bool:
    """Whether another object of the same file, chart or kustomization claims the value. Only those are sure to go to
    the same cluster."""
    origin = renderings.get(claimant.path, claimant.path)
    for other, match in fields:
        is_applied_with_it = renderings.get(other.path, other.path) == origin
        if other is not claimant and str(match.value) == value and is_applied_with_it:
            return True
    return False


def _amount(value: object) -> float | None:
    """Returns a number, or the seconds of a duration or of the longest wait for a schedule."""
    if re.fullmatch(r"\d{1,15}", text := str(value)):
        return int(text)

    try:
        if " " in text or "@" in text:
            return cron.longest_interval(text)
        return durations.seconds(text)
    except cron.CronError:
        return None


def _operand(root: Field, path: str, default: object) -> tuple[float | None, str, FieldPath | None]:
    """Returns the amount, its description, and its location if the manifest has it."""
    if path[0].isdecimal():
        return _amount(path), path, None

    name = re.findall(r"\w[\w.-]*", path.removesuffix(".value}"))[-1]
    match = next(find(root, path), None)
    if match is None:
        return _amount(default), f"{name} ({default} by default)", None

    is_schedule = " " in str(match.value) or "@" in str(match.value)
    return (
        _amount(match.value),
        f"{'the longest gap of ' * is_schedule}{name} ({match.value})",
        match.at,
    )


def _check_limits(limit: Limit, fields: Sequence[Field], result: Evaluation) -> None:
    """Reports the fields in which the value ``limit.less`` is not less than ``limit.than``."""
    low_default, high_default = limit.defaults
    zero_is_limit = limit.zero_is_limit or high_default == 0
    for root in fields:
        low, low_text, low_at = _operand(root, limit.less, low_default)
        high, high_text, high_at = _operand(root, limit.than, high_default)
        at = low_at or high_at
        if low is None or high is None or at is None:
            continue
        if high == 0 and not zero_is_limit:
            continue  # zero turns the limit off

        result.checked.append(at.obj)
        scaled = low * limit.factor
        if scaled > high or (scaled == high and not limit.or_equal):
            result.add(limit, at, _contradiction(limit, low_text, high_text, at))


def _contradiction(limit: Limit, low: str, high: str, at: FieldPath) -> Problem:
    """Returns the problem for a violated limit."""
    keys = [step for step in at.path if isinstance(step, str)]
    code = f"contradiction:{keys[-1]}"

    if limit.factor != 1:
        low = f"{limit.factor:g} times {low}"
    comparison = "less" if limit.or_equal else "not more"
    message = f"{high} is {comparison} than {low}, so {limit.effect}"

    # An operand that starts with a digit is a constant, which the user cannot change.
    changes = []
    if not limit.than[0].isdecimal():
        changes.append("raise the first value")
    if not limit.less[0].isdecimal():
        changes.append("lower the second value")
    return Problem(code, message, ", or ".join(changes), limit.certain)


def _check_quorums(quorum: Quorum, fields: Sequence[Field], result: Evaluation) -> None:
    """Reports an even number of voting members. With ``shared_by``, several objects form one quorum."""
    groups: dict[object, list[Field]] = defaultdict(list)
    for index, match in enumerate(fields):
        obj = match.at.obj
        result.checked.append(obj)
        if quorum.shared_by:
            groups[_text(obj, "metadata.namespace"), _text(obj, quorum.shared_by)].append(match)
        else:
            groups[index].append(match)

    for members in groups.values():
        count = sum(_number_of_members(match.value) for match in members)
        if count > 0 and count % 2 == 0:
            message = f"{count} voting members tolerate no more failures than {count - 1}; {quorum.effect}"
            better = count + 1 if count < 6 else count - 1  # some operators refuse 7 or 9
            result.add(quorum, members[0].at, Problem("even-quorum", message, f"run {better}"))


def _number_of_members(value: object) -> int:
    if isinstance(value, list):
        return len(value)
    return value if isinstance(value, int) else 0
