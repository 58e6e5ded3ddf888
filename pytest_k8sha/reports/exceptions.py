"""``exceptions.yaml``: findings that a person has accepted, each until a date and for a reason.

An exception covers one check on one cluster for one cause: its cause code or, where it has none, its text. Only its
subject is a pattern. It never covers a failure that names no subject. One with the code ``inconclusive`` covers only a
subject without a verdict. An exception also covers what remains when its cause narrows.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from pydantic import BeforeValidator, Field, ValidationInfo, field_validator

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.plan_file import Date, Part
from pytest_k8sha.core.yaml_io import models
from pytest_k8sha.reports import legacy_findings, narrowing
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
from pytest_k8sha.reports.teams import may_hide

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.reports.model import ReportModel

_STAR = re.compile(r"(\\\*|\*)")


class Rule(Part):
    """One exception."""

    check: str = Field(min_length=1, description="the check's id, such as AVL-PDB-001")
    cluster: str = Field(description="the cluster's name in the fleet; empty for a check across clusters")
    uid: str = Field("", description="the uid of the cluster's kube-system namespace; restricts it to that cluster")
    subject: str = Field(min_length=1, description=r"what breaks the rule; * stands for any text, \* for a star")
    code: str = Field("", description="the finding's cause code, as `k8sha accept` writes it")
    cause: str = Field("", validate_default=True, description="the cause in words; compared only without a code")
    targets: list[str] = Field([], description="for open connections: the workloads and ports that were open")
    reason: str = Field(min_length=1, description="why it is accepted")
    owner: str = Field(min_length=1, description="who is responsible for it")
    until: Date = Field(description="the last day on which it is accepted (UTC)")

    @field_validator("cause")
    @classmethod
    def _code_or_cause(cls, cause: str, info: ValidationInfo) -> str:
        if not (cause or info.data.get("code")):
            raise ValueError("an exception needs code or cause; `k8sha accept` writes both")
        return cause

    def __str__(self) -> str:
        return f"until {self.until}, by {self.owner}: {self.reason}"

    def fits(self, offender: Offender, *, foreign: bool) -> bool:
        """Whether the check, cluster and subject are those of a finding, whatever its cause is."""
        if not offender.subject or (self.check, self.cluster) != (offender.check, offender.cluster):
            return False
        subject = stable(self.subject, foreign=foreign)
        if self.code and offender.code:
            return _pattern(subject).fullmatch(offender.name) is not None
        patterns = _legacy_patterns(subject) if offender.code else [_pattern(subject)]
        return any(pattern.fullmatch(name) for pattern in patterns for name in _names(offender, foreign=foreign))

    def covers(self, offender: Offender, *, foreign: bool) -> bool:
        """Whether the exception matches a finding, ignoring its expiry date."""
        if (self.code == INCONCLUSIVE) != (offender.code == INCONCLUSIVE):
            return False
        if not self.fits(offender, foreign=foreign):
            return False
        if self.code and offender.code:
            return stable(self.code, foreign=foreign) == offender.code
        subject, cause = stable(self.subject, foreign=foreign), cause_of(self.cause, foreign=foreign)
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
            name = offender.name
        claims = narrowing.claims(name, stable(self.code, foreign=foreign), self.cause, self.targets)
        return [claim for claim in claims if narrowing.holder(claim) == narrowing.holder(offender.claim)]

    def same_finding(self, other: Rule) -> bool:
        """Whether two exceptions are for the same finding, whatever their dates, owners and reasons."""
        if any(getattr(self, name) != getattr(other, name) for name in ("check", "cluster", "uid", "subject")):
            return False
        return self.code == other.code if self.code and other.code else self.cause == other.cause


def _names(offender: Offender, *, foreign: bool) -> set[str]:
    """Returns the names to match. An exception without a code may use the full subject instead of the shorter name."""
    return {offender.name, stable(offender.subject, foreign=foreign)} if offender.code else {offender.name}


@lru_cache(maxsize=4096)
def _pattern(subject: str) -> re.Pattern[str]:
    parts = _STAR.split(subject)
    return re.compile("".join({"*": ".*", r"\*": r"\*"}.get(part) or re.escape(part) for part in parts), re.DOTALL)


@lru_cache(maxsize=4096)
def _legacy_patterns(subject: str) -> list[re.Pattern[str]]:
    return [_pattern(name) for name in legacy_findings.names(subject)]


class ExceptionsFile(Part):
    """The file."""

    exceptions: Annotated[list[Rule], BeforeValidator(lambda value: [] if value is None else value)] = Field(
        description="the accepted findings"
    )


@dataclass
class Exceptions:
    """The result of applying an exceptions file to a report."""

    path: str
    accepted: list[tuple[Offender, Rule]] = field(default_factory=list)
    expired: list[tuple[Offender, Rule]] = field(default_factory=list)
    """These findings fail again."""
    unused: list[tuple[Rule, str]] = field(default_factory=list)
    """Exceptions that cover no finding, with the reason."""


def read(path: Path) -> list[Rule]:
    """Reads an exceptions file. Raises `FileProblems` with all errors, each with line and field."""
    return models.load(path, ExceptionsFile).exceptions


def rule_for(offender: Offender, model: ReportModel, *, until: date, reason: str, owner: str) -> Rule:
    """Returns an exception for one finding. On a cluster that k8sha did not create, it is tied to the cluster's UID."""
    uids = next((cluster.uids for cluster in model.clusters if cluster.name == offender.cluster), ())
    return Rule(
        check=offender.check,
        cluster=offender.cluster,
        uid=uids[0] if offender.cluster in foreign_clusters(model) and len(uids) == 1 else "",
        subject=offender.name.replace("*", r"\*"),
        code=offender.code,
        cause=offender.cause,
        targets=list(offender.targets),
        reason=reason,
        owner=owner,
        until=until,
    )


def apply(model: ReportModel, rules: list[Rule], path: str = "", today: date | None = None) -> Exceptions:
    """Marks the accepted findings of a model. Call it before reading anything else from the model."""
    today = today or clock.wall().date()
    outcome = Exceptions(path)
    foreign, uids = foreign_clusters(model), {cluster.name: cluster.uids for cluster in model.clusters}
    applicable = [rule for rule in rules if not rule.uid or uids.get(rule.cluster) == (rule.uid,)]
    used: set[int] = set()
    for result in model.results:
        candidates = [rule for rule in applicable if (rule.check, rule.cluster) == (result.name, result.cluster)]
        if not candidates:
            continue
        failed = (index for index, finding in enumerate(result.findings) if finding.verdict is Verdict.FAILED)
        subjects = dict(zip(failed, of_result(result, foreign=result.cluster in foreign), strict=False))
        subjects |= inconclusive_subjects(result, foreign=result.cluster in foreign)
        findings = list(result.findings)
        for index, offender in subjects.items():
            covering = [rule for rule in candidates if rule.covers(offender, foreign=result.cluster in foreign)]
            latest = max(covering, key=lambda rule: rule.until, default=None)
            if offender.code not in {"", INCONCLUSIVE} and (latest is None or latest.until < today):
                broader = _broader(offender, subjects.values(), candidates, today, foreign=result.cluster in foreign)
                covering += broader
                latest = min(broader, key=lambda rule: rule.until, default=latest)
            used.update(map(id, covering))
            valid = latest is not None and latest.until >= today
            if latest:
                (outcome.accepted if valid else outcome.expired).append((offender, latest))
            findings[index] = replace(findings[index], accepted=str(latest) if valid else "")
        result.findings = tuple(findings)
    for rule in rules:
        if id(rule) not in used and not may_hide(model, rule.check, rule.cluster, rule.subject):
            outcome.unused.append((rule, _why_unused(rule, model, same_cluster=rule in applicable)))
    return outcome


def _broader(
    offender: Offender, findings: Iterable[Offender], rules: list[Rule], today: date, *, foreign: bool
) -> list[Rule]:
    """Returns the exceptions that together cover a narrowed finding; expired ones only if the others do not suffice."""
    claims = [(claim, rule) for rule in rules for claim in rule.claims(offender, foreign=foreign)]
    if not claims:
        return []
    current = [other.claim for other in findings if narrowing.holder(other.claim) == narrowing.holder(offender.claim)]
    for usable in ([(claim, rule) for claim, rule in claims if rule.until >= today], claims):
        if covering := narrowing.covering(offender.claim, [claim for claim, _ in usable], current):
            return [rule for claim, rule in usable if claim in covering]
    return []


def _why_unused(rule: Rule, model: ReportModel, *, same_cluster: bool) -> str:
    if not same_cluster:
        return f"the cluster {rule.cluster} of this report does not have the uid {rule.uid}"
    results = [result for result in model.results if (result.name, result.cluster) == (rule.check, rule.cluster)]
    if not any(result.verdict in {Verdict.PASSED, Verdict.FAILED} for result in results):
        return "its check has no verdict on that cluster"
    foreign = rule.cluster in foreign_clusters(model)
    for result in results:
        for offender in of_result(result, foreign=foreign):
            if rule.fits(offender, foreign=foreign):
                return f"{offender.subject} fails for another cause: {offender.cause}"
    coverage, patterns = Coverage(results), _legacy_patterns(stable(rule.subject))
    if not coverage.in_scope(rule.subject):
        return f"its subject was not checked: the run was limited to --namespace {','.join(coverage.namespaces)}"
    if any(pattern.fullmatch(name) for pattern in patterns for name in coverage.unjudged):
        return "its subject was not checked: the check skipped it, or was inconclusive for it"
    if not coverage.complete:
        return "its subject may not have been checked: the record does not have all subjects of its check"
    return "the check has no such finding: remove the exception"
