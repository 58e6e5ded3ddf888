"""The format of ``exceptions.yaml``: reads it, and makes the exceptions that `k8sha accept` writes.

An exception is of one of two kinds. One with ``problem`` accepts a cause, such as ``single-replica``, for an object
or a namespace. One with ``check`` accepts a single finding, by its subject and its cause code. Findings and
exceptions of earlier releases have no code, and are compared by their text.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Sequence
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

from pytest_k8sha.core.plan_file import Date, Part
from pytest_k8sha.core.yaml_io import models
from pytest_k8sha.reports import connections, legacy_findings, narrowing
from pytest_k8sha.reports.findings import (
    INCONCLUSIVE,
    Offender,
    cause_of,
    foreign_clusters,
    stable,
)
from pytest_k8sha.reports.problems import Problem, symptoms

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.reports.history.tracker import Case
    from pytest_k8sha.reports.model import ReportModel

_STAR = re.compile(r"(\\\*|\*)")
_PROBLEM_KEYS = {"problem", "namespace", "object", "findings"}
_REQUIRED = [
    ["check", "cluster", "subject", "owner"],
    ["problem", "namespace"],
    ["problem", "object"],
]
"""The sets of keys of which an exception must have one."""
_T = TypeVar("_T")
_Optional = Annotated[_T, Field(exclude_if=operator.not_)]
"""A field that is omitted from the output while it is empty."""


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
        # An empty cluster counts as given, because it stands for a check across clusters.
        keys = {key for key in self.model_fields_set if getattr(self, key) or key == "cluster"}
        is_mixed = keys & _PROBLEM_KEYS and keys & FindingPattern.model_fields.keys()
        if is_mixed or not any(map(keys.issuperset, _REQUIRED)):
            raise ValueError(
                "an exception needs either problem with namespace or object, or check with cluster, subject and owner; "
                f"this one has {', '.join(sorted(keys))}"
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
        if self.namespace == "*":
            return "all namespaces"
        return f"namespace {self.namespace}"

    @property
    def label(self) -> str:
        """A short name for messages, such as ``single-replica on prod: namespace shop``."""
        where = f" on {self.cluster}" if self.cluster else ""
        return f"{self.check or self.problem}{where}: {self.scope}"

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

        if self.cluster not in {"", offender.cluster}:
            return []
        return [
            self.model_copy(update={**dict(finding), "cluster": offender.cluster})
            for finding in self.findings
            if finding.check == offender.check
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

        patterns = legacy_patterns(subject) if offender.code else [_pattern(subject)]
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
        # Accepting a failure does not accept an inconclusive subject, nor the reverse.
        if (self.code == INCONCLUSIVE) != (offender.code == INCONCLUSIVE):
            return False
        if not self.fits(offender, foreign=foreign):
            return False
        # A connection that has opened since is not accepted.
        if self.targets and connections.has_opened(offender.subject_with_sources, self.targets):
            return False
        if self.code and offender.code:
            return stable(self.code, foreign=foreign) == offender.code

        # The exception or the finding has no code, so their texts decide.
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
    r"""Compiles the subject of an exception, in which ``*`` stands for any text and ``\*`` for a star."""
    wildcards = {"*": ".*", r"\*": r"\*"}
    parts = [wildcards.get(part) or re.escape(part) for part in _STAR.split(subject)]
    return re.compile("".join(parts), re.DOTALL)


@lru_cache(maxsize=4096)
def legacy_patterns(subject: str) -> list[re.Pattern[str]]:
    """Returns the patterns for a subject, and for each name that a check may report for the same object today."""
    return [_pattern(name) for name in legacy_findings.names(subject)]


class ExceptionsFile(Part):
    """The file."""

    exceptions: Annotated[
        list[Rule], BeforeValidator(lambda value: [] if value is None else value)
    ] = Field(description="the accepted problems and findings")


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
    # A finding that says more than the cause does, such as a permission, is accepted only if it is listed.
    listed: dict[str, FindingPattern] = {}
    for problem in chosen:
        for offender in problem.findings:
            if not symptoms.is_implied(offender, problem.cause):
                cause = "" if offender.code else offender.cause
                listed[offender.id] = _pattern_of(offender, cause)

    first = chosen[0]
    return Rule(problem=first.cause, cluster=first.cluster, findings=list(listed.values()), **keys)


def _pattern_of(offender: Offender, cause: str) -> FindingPattern:
    """Returns the keys that match exactly this finding. A star in its name is escaped, so that it is no wildcard."""
    return FindingPattern(
        check=offender.check,
        subject=offender.name.replace("*", r"\*"),
        code=offender.code,
        cause=cause,
        targets=list(offender.targets),
    )
