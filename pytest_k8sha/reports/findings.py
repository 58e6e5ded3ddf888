"""What identifies a finding: its check, cluster, subject and cause, without what differs from run to run."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from hashlib import sha256
from typing import TYPE_CHECKING, Any

from pytest_k8sha.model import Verdict
from pytest_k8sha.reports.model import Finding

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from pytest_k8sha.reports.model import ReportModel, Result

VARIES = "…"
"""Stands for what differs from run to run."""

_RANDOM = "[bcdfghjklmnpqrstvwxz2456789]{5}"
"""What the API server adds to a ``generateName``."""
_POD = re.compile(rf"-(?:[4-9bcdf]{{6,10}}|(?:2[89]|3\d)\d{{6}})-{_RANDOM}\b")
"""The end of a pod's name after that of its Deployment or CronJob."""
_NONCE = re.compile(r"(?<=-)[0-9a-f]{10}\b")
_MADE_BY_CHECKS = "k8sha(?:-[a-z]+)*|acme|globex|app|claim|pod|probe|pv|secret|svc|token|volume"
_NONCE_OF_CHECKS = re.compile(rf"\b((?:{_MADE_BY_CHECKS})-)[0-9a-f]{{10}}\b")
_LOCAL_PORT = re.compile(r"\b((?:192\.0\.2\.\d+|127\.0\.0\.1):)\d+\b")
"""Local clusters listen on other ports in each run."""
_EQUAL_NAMESPACES = re.compile(r"\bin [a-z0-9-]+ and \d+ more(?=, where they have the same bindings)")
"""A right that a ClusterRoleBinding gives is the same finding when a tenant comes or goes."""
_DATE = re.compile(r"\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?")
_UNITS = r"ms|s|min|h|(?:second|minute|hour|day|request|write|error|attempt)s?|[KMG]iB"
_MEASURED = re.compile(rf"(?<![\w.])\d[\d.,]*(?: of \d[\d.,]*)?(?= ?(?:%|(?:{_UNITS})\b))")


@dataclass(frozen=True)
class Offender:
    """A subject that breaks a check's rule on a cluster. Two runs mean the same one when ``id`` is the same."""

    id: str
    check: str
    cluster: str
    severity: str
    subject: str
    seen: str
    name: str
    """The subject without what differs from run to run."""
    cause: str
    """What was seen, without what differs from run to run. The rule stands before it where it is not the check's
    title."""
    since: str
    """When a run first had it, as far as the records say."""
    accepted: str = ""
    """How an exception accepts it; empty where none does."""
    remedy: str = ""


def offenders(model: ReportModel, foreign: Collection[str] = ()) -> Iterator[Offender]:
    """All findings of failed results. ``foreign`` adds to the clusters that the model's runs did not make."""
    foreign = {*foreign, *foreign_clusters(model)}
    for result in model.results:
        yield from of_result(result, foreign=result.cluster in foreign)


def of_result(result: Result, *, foreign: bool) -> Iterator[Offender]:
    """The findings of a failed result, in their order. A failure that names no subject has one with an empty subject,
    and its reason as the cause."""
    if result.verdict is not Verdict.FAILED:
        return
    for finding in result.with_verdict(Verdict.FAILED) or [Finding("", Verdict.FAILED, result.reason)]:
        name = stable(finding.name or finding.subject, foreign=foreign)
        cause = cause_of(_breach(finding.rule, finding.cause or finding.seen, result.title), foreign=foreign)
        yield Offender(
            id=identify(result.name, result.cluster, name, cause),
            check=result.name,
            cluster=result.cluster,
            severity=result.severity,
            subject=finding.subject,
            seen=finding.seen,
            name=name,
            cause=cause,
            since=finding.since or result.started,
            accepted=finding.accepted,
            remedy=finding.remedy or result.remedy,
        )


def _breach(rule: str, observation: str, title: str) -> str:
    """What was seen, after the rule that it breaks where that is finer than the check's title."""
    return observation if rule in {"", title} else f"{rule}: {observation}"


def identify(check: str, cluster: str, name: str, cause: str) -> str:
    """Twelve hexadecimal digits for a finding."""
    return sha256(json.dumps([check, cluster, name, cause]).encode()).hexdigest()[:12]


def stable(text: str, *, foreign: bool = False) -> str:
    """A text with `VARIES` in place of random names and of ports of local clusters.

    On a ``foreign`` cluster, which no run made, ten hexadecimal digits can be a customer's number: there only names
    count as random that begin as those of checks do.
    """
    text = _POD.sub(f"-{VARIES}", " ".join(text.split()))
    text = _NONCE_OF_CHECKS.sub(rf"\1{VARIES}", text) if foreign else _NONCE.sub(VARIES, text)
    text = _EQUAL_NAMESPACES.sub(f"in {VARIES}", text)
    return _LOCAL_PORT.sub(rf"\1{VARIES}", text)


def cause_of(observation: str, *, foreign: bool = False) -> str:
    """What was seen as `stable` gives it, and without dates and measured values."""
    return _MEASURED.sub(VARIES, _DATE.sub(VARIES, stable(observation, foreign=foreign)))


def foreign_clusters(model: ReportModel) -> set[str]:
    """The clusters that the runs did not make."""
    return {cluster.name for cluster in model.clusters if cluster.facts.get("made") is False}


class History:
    """When earlier runs first had a finding."""

    def __init__(self, earlier: ReportModel) -> None:
        self._foreign = foreign_clusters(earlier)
        self._uids = {cluster.name: cluster.uids for cluster in earlier.clusters}
        self._since = {offender.id: offender.since for offender in offenders(earlier)}

    def date(self, result: dict[str, Any], uid: str = "") -> None:
        """Writes ``since`` into those findings of a result that are not new. ``uid`` is that of the cluster."""
        cluster = result["cluster"]
        foreign = cluster in self._foreign
        uids = self._uids.get(cluster)
        if foreign and uid and uids and uid not in uids:
            return
        for finding in result["findings"]:
            if finding["verdict"] == Verdict.FAILED:
                name = stable(finding.get("name") or finding["subject"], foreign=foreign)
                breach = _breach(finding.get("rule", ""), finding.get("cause") or finding["seen"], result["title"])
                cause = cause_of(breach, foreign=foreign)
                since = self._since.get(identify(result["check"] or result["nodeid"], cluster, name, cause))
                if since:
                    finding["since"] = since
