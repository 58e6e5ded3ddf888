"""``exceptions.yaml``: problems and findings that a person has accepted, each until a date and for a reason.

An exception with ``problem`` covers one cause in a namespace, in all (``*``) or for an object, and its symptoms. It
covers a finding that says more than the cause does, such as a permission, only if it lists that finding.

An exception with ``check`` covers one check on one cluster for one cause: its cause code or, where it has none, its
text. Only its subject is a pattern. One with the code ``inconclusive`` covers only a subject without a verdict. It also
covers what remains when its cause narrows, and the findings of other checks that only repeat it. No exception covers a
failure that names no subject.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, TypeVar

from pydantic import (
    BeforeValidator,
    ConfigDict,
    Field,
    ValidationInfo,
    field_validator,
    model_validator,
)

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.plan_file import Date, Part
from pytest_k8sha.core.yaml_io import models
from pytest_k8sha.reports import connections, exposure, legacy_findings, narrowing
from pytest_k8sha.reports.coverage import Coverage
from pytest_k8sha.reports.findings import (
    INCONCLUSIVE,
    Offender,
    cause_of,
    foreign_clusters,
    inconclusive_subjects,
    of_result,
    stable,
)
from pytest_k8sha.reports.problems import Problem, problems, symptoms
from pytest_k8sha.reports.problems.cause_table import cause_table
from pytest_k8sha.reports.teams import may_hide

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.reports.history.tracker import Case
    from pytest_k8sha.reports.model import ReportModel, Result

_STAR = re.compile(r"(\\\*|\*)")
_PROBLEM_KEYS = {"problem", "namespace", "object", "findings"}
_REQUIRED = [
    ["check", "cluster", "subject", "owner"],
    ["problem", "namespace"],
    ["problem", "object"],
]
_T = TypeVar("_T")
_Optional = Annotated[_T, Field(exclude_if=operator.not_)]


class FindingPattern(Part):
    """The keys that identify a finding."""

    check: str = Field("", description="the check's id, such as AVL-PDB-001")
    subject: str = Field(
        "", description=r"what breaks the rule; * stands for any text, \* for a star"
    )
    code: str = Field("", description="the finding's cause code, as `k8sha accept` writes it")
    cause: str = Field(
        "", validate_default=True, description="the cause in words; compared only without a code"
    )
    targets: list[str] = Field(
        [], description="for open connections: the workloads and ports that were open"
    )

    @field_validator("cause")
    @classmethod
    def _code_or_cause(cls, cause: str, info: ValidationInfo) -> str:
        if info.data.get("check") and not (cause or info.data.get("code")):
            raise ValueError("an exception needs code or cause; `k8sha accept` writes both")
        return cause


class Rule(FindingPattern):
    """One exception: for the problems with one cause (`problem`), or for a finding (`check`)."""

    model_config = ConfigDict(
        json_schema_extra={"anyOf": [{"required": [*keys]} for keys in _REQUIRED]}
    )

    problem: _Optional[str] = Field("", description="the name of a cause, such as single-replica")
    namespace: _Optional[str] = Field(
        "", description="with problem: all objects of this namespace, or of all with *"
    )
    object: _Optional[str] = Field(
        "", description="with problem: only this object, such as Deployment shop/web"
    )
    cluster: str = Field(
        "", description="the cluster's name; empty for a check across clusters, or a problem on any"
    )
    uid: str = Field(
        "",
        description="the uid of the cluster's kube-system namespace; restricts it to that cluster",
    )
    reason: str = Field(min_length=1, description="why it is accepted")
    owner: str = Field("", description="who is responsible for it")
    until: Date = Field(description="the last day on which it is accepted (UTC)")
    findings: _Optional[list[FindingPattern]] = Field(
        [], description="with problem: permissions, ports, other causes"
    )

    @model_validator(mode="after")
    def _one_kind(self) -> Rule:
        keys = {key for key in self.model_fields_set if getattr(self, key) or key == "cluster"}
        is_mixed = keys & _PROBLEM_KEYS and keys & FindingPattern.model_fields.keys()
        if is_mixed or not any(map(keys.issuperset, _REQUIRED)):
            raise ValueError(
                "an exception needs either problem with namespace or object, or check with cluster, subject and owner; "
                f"this one has {', '.join(sorted(keys))}"
            )
        return self

    def __str__(self) -> str:
        return f"until {self.until}{self.owner and f', by {self.owner}'}: {self.reason}"

    @property
    def scope(self) -> str:
        """The subject, object or namespace that it applies to."""
        return (
            self.subject
            or self.object
            or ("all namespaces" if self.namespace == "*" else f"namespace {self.namespace}")
        )

    @property
    def label(self) -> str:
        return f"{self.check or self.problem}{self.cluster and f' on {self.cluster}'}: {self.scope}"

    def names(self, problem: Problem | Case, offender: Offender) -> bool:
        """Whether it is an exception for this problem, of which ``offender`` is a finding."""
        return (
            self.problem == problem.cause
            and self.cluster in {"", problem.cluster}
            and self.namespace in {"", "*", problem.namespace or offender.namespace}
            and self.object in {"", problem.object}
        )

    def for_findings(self, offender: Offender) -> list[Rule]:
        """Returns the exceptions for single findings that it has for the check and cluster of a finding."""
        if not self.problem:
            if (self.check, self.cluster) != (offender.check, offender.cluster):
                return []
            return [self]

        listed = [
            f
            for f in self.findings
            if f.check == offender.check and self.cluster in {"", offender.cluster}
        ]
        return [
            self.model_copy(update={**dict(finding), "cluster": offender.cluster})
            for finding in listed
        ]

    def fits(self, offender: Offender, *, foreign: bool) -> bool:
        """Whether the check, cluster and subject are those of a finding, whatever its cause is."""
        if not offender.subject or (self.check, self.cluster) != (offender.check, offender.cluster):
            return False

        subject = stable(self.subject, foreign=foreign)
        if self.code and connections.is_from_other_tenants(offender.name):
            return self._fits_connections(subject, offender)
        if self.code and offender.code:
            return _pattern(subject).fullmatch(offender.name) is not None

        patterns = _legacy_patterns(subject) if offender.code else [_pattern(subject)]
        return any(
            pattern.fullmatch(name)
            for pattern in patterns
            for name in _names(offender, foreign=foreign)
        )

    def _fits_connections(self, subject: str, offender: Offender) -> bool:
        """Whether the subject is that of a finding whose name omits the sources. Earlier releases listed them."""
        if self.code.startswith((*connections.OPEN_TO_ALL, INCONCLUSIVE)):
            subject = connections.without_sources(subject)
        return any(
            _pattern(subject).fullmatch(name)
            for name in (offender.name, offender.subject_with_sources)
        )

    def covers(self, offender: Offender, *, foreign: bool) -> bool:
        """Whether the exception matches a finding, ignoring its expiry date."""
        if (self.code == INCONCLUSIVE) != (offender.code == INCONCLUSIVE):
            return False
        if not self.fits(offender, foreign=foreign):
            return False
        if self.targets and connections.has_opened(offender.subject_with_sources, self.targets):
            return False
        if self.code and offender.code:
            return stable(self.code, foreign=foreign) == offender.code

        subject = stable(self.subject, foreign=foreign)
        cause = cause_of(self.cause, foreign=foreign)
        if (
            cause
            and cause == offender.cause
            and any(map(_pattern(subject).fullmatch, _names(offender, foreign=foreign)))
        ):
            return True

        return bool(offender.code) and legacy_findings.has_code(subject, cause, offender.code)

    def claims(self, offender: Offender, *, foreign: bool) -> list[narrowing.Claim]:
        """Returns what the exception accepts, for comparison with a finding that it does not cover exactly."""
        name = stable(self.subject, foreign=foreign).replace(r"\*", "*")
        if self.code and self.fits(offender, foreign=foreign):
            name = offender.subject_with_sources

        # An entry of `findings` has no cause, which would name the binding, but the object of its problem is that.
        binding_kind = "ClusterRoleBinding" if self.object.startswith("ClusterRoleBinding ") else ""
        code = stable(self.code, foreign=foreign)
        claims = narrowing.claims(name, code, self.cause, self.targets, binding_kind)
        return [
            claim for claim in claims if narrowing.holder(claim) == narrowing.holder(offender.claim)
        ]

    def same_finding(self, other: Rule) -> bool:
        """Whether two exceptions are for the same finding or problem, whatever their dates, owners and reasons."""
        keys = "problem", "namespace", "object", "check", "cluster", "uid", "subject"
        if any(getattr(self, key) != getattr(other, key) for key in keys):
            return False
        if self.code and other.code:
            return self.code == other.code
        return self.cause == other.cause


def _names(offender: Offender, *, foreign: bool) -> set[str]:
    """Returns the names to match. An exception without a code may use the full subject instead of the shorter name."""
    if offender.code:
        return {offender.name, stable(offender.subject, foreign=foreign)}
    return {offender.name}


@lru_cache(maxsize=4096)
def _pattern(subject: str) -> re.Pattern[str]:
    parts = _STAR.split(subject)
    return re.compile(
        "".join({"*": ".*", r"\*": r"\*"}.get(part) or re.escape(part) for part in parts), re.DOTALL
    )


@lru_cache(maxsize=4096)
def _legacy_patterns(subject: str) -> list[re.Pattern[str]]:
    return [_pattern(name) for name in legacy_findings.names(subject)]


class ExceptionsFile(Part):
    """The file."""

    exceptions: Annotated[
        list[Rule], BeforeValidator(lambda value: [] if value is None else value)
    ] = Field(description="the accepted problems and findings")


@dataclass
class Exceptions:
    """The result of applying an exceptions file to a report."""

    path: str
    accepted: list[tuple[Offender, Rule]] = field(default_factory=list)
    expired: list[tuple[Offender, Rule]] = field(default_factory=list)
    """These findings fail again."""
    unused: list[tuple[Rule, str]] = field(default_factory=list)
    """Exceptions that cover no finding, with the reason."""
    problems: int = 0
    """How many problems are accepted with all of their findings."""


def read(path: Path) -> list[Rule]:
    """Reads an exceptions file. Raises `FileProblems` with all errors, each with line and field."""
    return models.load(path, ExceptionsFile).exceptions


def rule_for(
    offender: Offender, model: ReportModel, *, until: date, reason: str, owner: str
) -> Rule:
    """Returns an exception for one finding. On a cluster that k8sha did not create, it is tied to the cluster's UID."""
    uids = next(
        (cluster.uids for cluster in model.clusters if cluster.name == offender.cluster), ()
    )
    uid = uids[0] if offender.cluster in foreign_clusters(model) and len(uids) == 1 else ""
    keys = dict(_pattern_of(offender, offender.cause))
    return Rule(**keys, cluster=offender.cluster, uid=uid, reason=reason, owner=owner, until=until)


def rule_for_problems(chosen: Sequence[Problem], **keys: Any) -> Rule:
    """Returns one exception, with these further keys, for problems with the same cause and cluster."""
    further = {
        o.id: o
        for problem in chosen
        for o in problem.findings
        if not symptoms.is_implied(o, problem.cause)
    }
    findings = [_pattern_of(o, "" if o.code else o.cause) for o in further.values()]
    return Rule(problem=chosen[0].cause, cluster=chosen[0].cluster, findings=findings, **keys)


def _pattern_of(o: Offender, cause: str) -> FindingPattern:
    subject = o.name.replace("*", r"\*")
    return FindingPattern(
        check=o.check, subject=subject, code=o.code, cause=cause, targets=list(o.targets)
    )


def apply(
    model: ReportModel, rules: list[Rule], path: str = "", today: date | None = None
) -> Exceptions:
    """Marks the accepted findings of a model. Call it before reading anything else from the model."""
    today = today or clock.wall().date()
    outcome = Exceptions(path)
    foreign = foreign_clusters(model)
    uids = {cluster.name: cluster.uids for cluster in model.clusters}
    applicable = [rule for rule in rules if not rule.uid or uids.get(rule.cluster) == (rule.uid,)]
    # A copy, so that the model caches no totals yet.
    every = problems(replace(model)) if rules else []
    problem_of = {offender.id: problem for problem in every for offender in problem.findings}

    # First find the exceptions of each finding, because those of one check also cover the symptoms that others report.
    subjects = [
        _subjects(result, foreign=result.cluster in foreign) if rules else {}
        for result in model.results
    ]
    own_matches: list[dict[int, list[Rule]]] = []
    by_finding: dict[str, list[Rule]] = {}
    for result, of_check in zip(model.results, subjects, strict=True):
        candidates = [
            r
            for r in applicable
            if r.problem or (r.check, r.cluster) == (result.name, result.cluster)
        ]
        is_foreign = result.cluster in foreign
        own_matches.append({})
        for index, offender in of_check.items():
            problem = problem_of.get(offender.id)
            matches = covering(
                candidates, offender, problem, of_check.values(), today, foreign=is_foreign
            )
            own_matches[-1][index] = by_finding[offender.id] = matches

    used: set[int] = set()
    for result, of_check, matches_by_index in zip(
        model.results, subjects, own_matches, strict=True
    ):
        findings = list(result.findings)
        for index, offender in of_check.items():
            matches = matches_by_index[index]
            if not matches and (problem := problem_of.get(offender.id)):
                matches = covering_its_cause(offender, problem.cause, problem.findings, by_finding)

            used.update(map(id, matches))

            valid = bool(matches) and matches[0].until >= today
            if matches:
                (outcome.accepted if valid else outcome.expired).append((offender, matches[0]))
            if valid or offender.accepted:
                findings[index] = replace(
                    findings[index], accepted=str(matches[0]) if valid else ""
                )
        result.findings = tuple(findings)

    accepted = {offender.id for offender, _ in outcome.accepted}
    outcome.problems = sum(
        not p.omitted and all(o.id in accepted for o in p.findings) for p in every
    )
    for rule in (rule for rule in rules if id(rule) not in used):
        why = (
            _why_no_problem(rule, model, every)
            if rule.problem
            else _why_unused(rule, model, applicable)
        )
        outcome.unused += [(rule, why)] if why else []
    return outcome


def _subjects(result: Result, *, foreign: bool) -> dict[int, Offender]:
    """Returns the failed and inconclusive subjects of a result, by their position among its findings."""
    failed = (
        index for index, finding in enumerate(result.findings) if finding.verdict is Verdict.FAILED
    )
    subjects = dict(zip(failed, of_result(result, foreign=foreign), strict=False))
    return subjects | inconclusive_subjects(result, foreign=foreign)


def covering_its_cause(
    offender: Offender, cause: str, findings: Iterable[Offender], matches: Mapping[str, list[Rule]]
) -> list[Rule]:
    """Returns the exceptions of the findings that ``offender`` only repeats, the one that ends last first.

    ``cause`` and ``findings`` are those of its problem, and ``matches`` has the exceptions of each finding by id.
    Earlier releases accepted a problem finding by finding, and a later one can report it in a further check.
    """
    covered = [finding for finding in findings if matches.get(finding.id)]
    if not covered:
        return []

    rules = [matches[original.id][0] for original in symptoms.repeated(offender, cause, covered)]
    return sorted(rules, key=lambda rule: rule.until, reverse=True)


def covering(
    rules: Sequence[Rule],
    offender: Offender,
    problem: Problem | Case | None,
    peers: Iterable[Offender],
    today: date,
    *,
    foreign: bool,
) -> list[Rule]:
    """Returns the exceptions that cover a finding, expired or not. The date of the first one applies. ``peers`` are the
    findings of the same check, cluster and run."""
    parts = [(part, rule) for rule in rules for part in rule.for_findings(offender)]
    matches = [rule for part, rule in parts if part.covers(offender, foreign=foreign)]
    if problem and symptoms.is_implied(offender, problem.cause):
        matches += [rule for rule in rules if rule.names(problem, offender)]

    matches.sort(key=lambda rule: rule.until, reverse=True)
    if offender.code in {"", INCONCLUSIVE} or (matches and matches[0].until >= today):
        return matches

    claims = [
        (claim, rule) for part, rule in parts for claim in part.claims(offender, foreign=foreign)
    ]
    return sorted(_broader(offender, peers, claims, today), key=lambda rule: rule.until) + matches


def _broader(
    offender: Offender,
    findings: Iterable[Offender],
    claims: list[tuple[narrowing.Claim, Rule]],
    today: date,
) -> list[Rule]:
    """Returns the exceptions that together cover a narrowed finding; expired ones only if the others do not suffice."""
    if not claims:
        return []

    current = [
        other.claim
        for other in findings
        if narrowing.holder(other.claim) == narrowing.holder(offender.claim)
    ]
    for usable in ([(claim, rule) for claim, rule in claims if rule.until >= today], claims):
        broader = narrowing.covering(offender.claim, [claim for claim, _ in usable], current)
        if broader:
            return [rule for claim, rule in usable if claim in broader]
    return []


def _why_no_problem(rule: Rule, model: ReportModel, every: list[Problem]) -> str:
    """Returns why an exception for a problem covers nothing. Empty unless the check that shows its cause ran for all
    namespaces."""
    if any(rule.names(problem, problem.findings[0]) for problem in every):
        return "the problem has permissions, ports or other findings that it does not list: `k8sha accept` adds them"

    cause = cause_table().causes.get(rule.problem)
    if not (cause or rule.findings):
        return "unknown cause: `k8sha findings` lists the causes"

    check, _, code = next(
        iter(cause.checks if cause else [f.check for f in rule.findings]), ""
    ).partition(" ")
    results = [
        result
        for result in model.results
        if result.name == check and rule.cluster in {"", result.cluster}
    ]
    if not Coverage(results).complete or any(
        result.selection or result.namespaces for result in results
    ):
        return ""
    # Only a filtered report has these.
    if code in exposure.CODES:
        return ""

    return "the run found no such problem"


def _why_unused(rule: Rule, model: ReportModel, applicable: list[Rule]) -> str:
    """Empty if the exception's check did not run, or a filter may hide its finding."""
    results = [
        result
        for result in model.results
        if (result.name, result.cluster) == (rule.check, rule.cluster)
    ]
    if all(r.verdict is Verdict.NOT_EVALUATED for r in results) or may_hide(
        model, rule.check, rule.cluster, rule.subject
    ):
        return ""
    if rule not in applicable:
        return f"the cluster {rule.cluster} of this report does not have the uid {rule.uid}"
    if not any(result.verdict in {Verdict.PASSED, Verdict.FAILED} for result in results):
        return "its check has no verdict on that cluster"

    foreign = rule.cluster in foreign_clusters(model)
    for result in results:
        for offender in of_result(result, foreign=foreign):
            if rule.fits(offender, foreign=foreign):
                return f"{offender.subject} fails for another cause: {offender.cause}"

    coverage = Coverage(results)
    patterns = _legacy_patterns(stable(rule.subject))
    if not coverage.in_scope(rule.subject):
        return f"its subject was not checked: the run was limited to --namespace {','.join(coverage.namespaces)}"
    if any(pattern.fullmatch(name) for pattern in patterns for name in coverage.unjudged):
        return "its subject was not checked: the check skipped it, or was inconclusive for it"

    for name, reason in coverage.exempt.items():
        # The subject of the exception can be a container of the workload that is exempt.
        if rule.subject.startswith(f"{name} ") or any(
            pattern.fullmatch(name) for pattern in patterns
        ):
            return f"the check does not apply to its subject ({reason}): remove the exception"

    if not coverage.complete:
        return "its subject may not have been checked: the record does not have all subjects of its check"

    return "the check has no such finding: remove the exception"
