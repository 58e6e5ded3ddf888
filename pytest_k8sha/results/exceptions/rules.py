"""The format of ``exceptions.yaml``: reads it, and makes the exceptions that `k8sha accept` writes.

An exception is of one of two kinds. One with ``problem`` accepts a cause, such as ``single-replica``, for some objects
or a namespace. One with ``check`` accepts single findings, by their subjects and their cause code. If the
finding or the exception has no code, their texts are compared.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Protocol, TypeVar

from pydantic import (
    BeforeValidator,
    ConfigDict,
    Field,
    ValidationInfo,
    field_validator,
    model_validator,
)

from pytest_k8sha.core import text_files
from pytest_k8sha.core.access import connections
from pytest_k8sha.core.access.claims import Claim, stored_claims
from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.plan_file import Date, PlanModel
from pytest_k8sha.core.upgrade import exceptions as upgrade
from pytest_k8sha.core.upgrade import finding_texts
from pytest_k8sha.core.yaml_io import is_blank, models
from pytest_k8sha.results import chart_versions
from pytest_k8sha.results.findings import INCONCLUSIVE, Offender, cause_of, foreign_clusters, stable
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.problems import Problem, symptoms

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

_STAR = re.compile(r"(\\\*|\*)")
_PROBLEM_KEYS = {"problem", "namespace", "object", "objects", "only_suggestions", "findings"}
_REQUIRED = [
    ["check", "cluster", "subject", "owner"],
    ["problem", "namespace"],
    ["problem", "object"],
    ["problem", "objects"],
    ["check", "cluster", "subjects", "owner"],
]
"""The sets of keys of which an exception must have one."""
_MISSING_OBJECT_CODES = ("missing-object:", "missing-key:")
_OPEN_PORTS_CODE = "allowed-by-policy"
_T = TypeVar("_T")
# Not a `type` statement, in which pydantic ignores `exclude_if`.
_Optional = Annotated[_T, Field(exclude_if=operator.not_)]
"""A field that is omitted from the output while it is empty."""


class KnownProblem(Protocol):
    """What an exception needs to know about a problem, whether it is from a run or from the history."""

    @property
    def cause(self) -> str: ...

    @property
    def cluster(self) -> str: ...

    @property
    def namespace(self) -> str: ...

    @property
    def object(self) -> str: ...

    @property
    def suggestion(self) -> bool: ...


class FindingPattern(PlanModel):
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
        [], description="the workloads and ports that were open, or the routes that were broken"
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
    objects: _Optional[list[str]] = Field(
        [],
        description="with problem: only these objects, and nothing that is created in them later",
    )
    only_suggestions: _Optional[bool] = Field(
        default=False,
        description="with problem: it does not accept a suggestion that has become a problem",
    )
    subjects: _Optional[list[str]] = Field([], description="with check: several values of subject")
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
    versions: _Optional[str] = Field(
        "",
        description="only for these versions of a chart, such as 1.0.0 to 2.0.0; * stands for any text",
    )

    @model_validator(mode="after")
    def _one_kind(self) -> Rule:
        # An empty cluster counts as given, because it stands for a check across clusters.
        keys = {key for key in self.model_fields_set if getattr(self, key) or key == "cluster"}
        is_mixed = keys & _PROBLEM_KEYS and keys & {*FindingPattern.model_fields, "subjects"}
        is_ambiguous = {"subject", "subjects"} <= keys or {"object", "objects"} <= keys
        if is_mixed or is_ambiguous or not any(map(keys.issuperset, _REQUIRED)):
            raise ValueError(
                "an exception needs either problem with namespace or object, or check with cluster, subject and owner; "
                f"objects and subjects take lists instead; this one has {', '.join(sorted(keys))}"
            )
        return self

    def __str__(self) -> str:
        owner = f", by {self.owner}" if self.owner else ""
        return f"until {self.until}{owner}: {self.reason}"

    @property
    def scope(self) -> str:
        """The subject, object or namespace that it applies to."""
        if self.subject or self.object:
            return self.subject or self.object
        if self.subjects or self.objects:
            return listed(self.subjects or self.objects, 2)
        if self.namespace == "*":
            return "all namespaces"
        return f"namespace {self.namespace}"

    @property
    def label(self) -> str:
        """A short name for messages, such as ``single-replica on prod: namespace shop``."""
        where = f" on {self.cluster}" if self.cluster else ""
        label = f"{self.check or self.problem}{where}: {self.scope}"
        if self.versions:
            return ", ".join(filter(None, [label, self.code, f"chart {self.versions}"]))
        return label

    @property
    def lists_details(self) -> bool:
        """Whether ``findings`` names missing objects, missing keys or open ports."""
        return any(map(_is_detail, self.findings))

    @property
    def is_itemized(self) -> bool:
        """Whether it is for objects that are broken, and so accepts only the listed findings of a listed check."""
        return bool(self.objects) and symptoms.is_broken(self.problem)

    def needs_entry_for(self, offender: Offender) -> bool:
        """Whether it covers a finding only by listing it: one that lists such details accepts no others."""
        if self.is_itemized and any(entry.check == offender.check for entry in self.findings):
            return True
        return _is_detail(offender) and self.lists_details

    def has_versions_of(self, offender: Offender) -> bool:
        """Whether it applies to the chart versions of a finding. Without ``versions``, it applies to all."""
        return matches(stable(self.versions) or "*", stable(chart_versions.of(offender)))

    def names(self, problem: KnownProblem, offender: Offender) -> bool:
        """Whether it is an exception for this problem, of which ``offender`` is a finding."""
        return (
            self.problem == problem.cause
            and self.cluster in {"", problem.cluster}
            and self.namespace in {"", "*", problem.namespace or offender.namespace}
            and self.object in {"", problem.object}
            and (not self.objects or problem.object in self.objects)
        )

    def implies(self, problem: KnownProblem, offender: Offender) -> bool:
        """Whether it covers a finding of a problem without listing it."""
        if not self.names(problem, offender) or self.needs_entry_for(offender):
            return False
        # The problem of a namespace or a cluster can gain a finding about a new object.
        return not self.objects or symptoms.is_about(offender, problem.object)

    def for_findings(self, offender: Offender) -> list[Rule]:
        """Returns the exceptions for single findings that it has for the check and cluster of a finding."""
        if not self.problem:
            if (self.check, self.cluster) != (offender.check, offender.cluster):
                return []
            if not self.subjects:
                return [self]

            # The other subjects need no copy if one is the finding's own.
            own = _escaped(offender.name)
            subjects = [own] if own in self.subjects else self.subjects
            return [self.for_subject(subject) for subject in subjects]

        if self.cluster not in {"", offender.cluster}:
            return []
        return [
            self.model_copy(update={**dict(finding), "cluster": offender.cluster})
            for finding in self.findings
            if finding.check == offender.check
        ]

    def for_subject(self, subject: str) -> Rule:
        """Returns the exception for one of its ``subjects``."""
        return self.model_copy(update={"subject": subject, "subjects": []})

    def fits(self, offender: Offender, *, foreign: bool) -> bool:
        """Whether the check, cluster and subject are those of a finding, whatever its cause is."""
        if not offender.subject or (self.check, self.cluster) != (offender.check, offender.cluster):
            return False

        subject = stable(self.subject, foreign=foreign)
        if not offender.code:
            return matches(subject, offender.name)

        # An exception without a code may have the full subject instead of the shorter name.
        full = (
            offender.subject_with_sources
            if self.code
            else stable(offender.subject, foreign=foreign)
        )
        for_all_sources = connections.is_from_other_tenants(offender.name)
        patterns = upgrade.subjects(subject, self.code, for_all_sources=for_all_sources)
        return any(matches(pattern, offender.name, full) for pattern in patterns)

    def covers(self, offender: Offender, *, foreign: bool) -> bool:
        """Whether the exception matches a finding, ignoring its expiry date."""
        # Accepting a failure does not accept an inconclusive subject, nor the reverse.
        if (self.code == INCONCLUSIVE) != (offender.code == INCONCLUSIVE):
            return False
        if not self.fits(offender, foreign=foreign):
            return False
        # A connection that has opened since, or a route that has broken, is not accepted.
        if self.targets and offender.has_opened_since(self.targets):
            return False
        if self.code and offender.code:
            return stable(self.code, foreign=foreign) == offender.code

        # The exception or the finding has no code, so their texts decide.
        subject = stable(self.subject, foreign=foreign)
        cause = cause_of(self.cause, foreign=foreign)
        has_subject = matches(subject, offender.name, stable(offender.subject, foreign=foreign))
        if cause and cause == offender.cause and has_subject:
            return True

        return bool(offender.code) and finding_texts.has_code(subject, cause, offender.code)

    def claims(self, offender: Offender, *, foreign: bool) -> list[Claim]:
        """Returns what the exception accepts, for comparison with a finding that it does not cover exactly."""
        name = stable(self.subject, foreign=foreign).replace(r"\*", "*")
        if self.code and self.fits(offender, foreign=foreign):
            name = offender.subject_with_sources

        # An entry of `findings` has no cause, which would name the binding, but the object of its problem is that.
        binding_kind = "ClusterRoleBinding" if self.object.startswith("ClusterRoleBinding ") else ""
        code = stable(self.code, foreign=foreign)
        claims = stored_claims(name, code, self.cause, self.targets, binding_kind)
        return [claim for claim in claims if claim.holder == offender.claim.holder]

    def same_finding(self, other: Rule) -> bool:
        """Whether two exceptions are for the same finding or problem, whatever their dates, owners and reasons."""
        keys = _PROBLEM_KEYS - {"findings"} | {"check", "cluster", "uid", "subject", "subjects"}
        if any(getattr(self, key) != getattr(other, key) for key in (*keys, "versions")):
            return False
        if self.code and other.code:
            return self.code == other.code
        return self.cause == other.cause


def _is_detail(finding: Offender | FindingPattern) -> bool:
    """Whether a finding names a missing object or key, or open ports, which the cause of its problem does not."""
    if finding.code.startswith(_MISSING_OBJECT_CODES):
        return finding.check in prefixes_of(Tag.REFERENCES)
    return finding.code.startswith(_OPEN_PORTS_CODE)


def matches(subject: str, *names: str) -> bool:
    """Whether the subject of an exception matches one of the names."""
    return any(map(_pattern(subject).fullmatch, names))


@lru_cache(maxsize=4096)
def _pattern(subject: str) -> re.Pattern[str]:
    r"""Compiles the subject of an exception, in which ``*`` stands for any text and ``\*`` for a star."""
    wildcards = {"*": ".*", r"\*": r"\*"}
    parts = [wildcards.get(part) or re.escape(part) for part in _STAR.split(subject)]
    return re.compile("".join(parts), re.DOTALL)


class ExceptionsFile(PlanModel):
    """The file."""

    exceptions: Annotated[
        list[Rule], BeforeValidator(lambda value: [] if value is None else value)
    ] = Field(description="the accepted problems and findings")


def read(path: Path) -> list[Rule]:
    """Reads an exceptions file. Raises `FileProblems` with all errors, each with line and field."""
    text = text_files.read(path)
    if is_blank(text):
        return []
    return models.load_text(text, str(path), ExceptionsFile).exceptions


def rule_for(offender: Offender, model: ReportModel, **keys: Any) -> Rule:
    """Returns an exception for one finding. On a cluster that k8sha did not create, it is tied to the cluster's UID."""
    keys |= dict(_pattern_of(offender, offender.cause))
    uid = _uid(offender.cluster, model)
    return Rule(**keys, cluster=offender.cluster, uid=uid, versions=chart_versions.of(offender))


def rule_for_subjects(chosen: Sequence[Offender], model: ReportModel, **keys: Any) -> Rule:
    """Returns one exception, with these further keys, for findings with the same check, cluster and cause code."""
    first = chosen[0]
    subjects = sorted({_escaped(offender.name) for offender in chosen})
    uid = _uid(first.cluster, model)
    return Rule(
        check=first.check,
        subjects=subjects,
        code=first.code,
        cluster=first.cluster,
        uid=uid,
        **keys,
    )


def _uid(name: str, model: ReportModel) -> str:
    """Returns the UID of a cluster that k8sha did not create. Empty for another cluster."""
    uids = next((cluster.uids for cluster in model.clusters if cluster.name == name), ())
    return uids[0] if name in foreign_clusters(model) and len(uids) == 1 else ""


def rule_for_problems(chosen: Sequence[Problem], **keys: Any) -> Rule:
    """Returns one exception, with these further keys, for problems with the same cause and cluster."""
    first = chosen[0]
    rule = Rule(problem=first.cause, cluster=first.cluster, **keys)

    # A finding that says more than the cause does, such as a permission, is accepted only if it is listed.
    patterns: dict[str, FindingPattern] = {}
    for problem in chosen:
        for offender in problem.findings:
            is_other_object = rule.objects and not symptoms.is_about(offender, problem.object)
            is_implied = symptoms.is_implied(offender, problem.cause)
            if rule.is_itemized or is_other_object or not is_implied or _is_detail(offender):
                cause = "" if offender.code else offender.cause
                patterns[offender.id] = _pattern_of(offender, cause)

    return rule.model_copy(update={"findings": list(patterns.values())})


def _escaped(name: str) -> str:
    """Escapes each star in the name of a finding, so that it is no wildcard."""
    return name.replace("*", r"\*")


def _pattern_of(offender: Offender, cause: str) -> FindingPattern:
    """Returns the keys that match exactly this finding."""
    return FindingPattern(
        check=offender.check,
        subject=_escaped(offender.name),
        code=offender.code,
        cause=cause,
        targets=list(offender.targets),
    )
