"""The fields of findings and problems that a notification may have: names, codes, and the texts of the checks.

What a check observed can quote the cluster, so it stays in the report.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.notifications.safe_text import SafeText
from pytest_k8sha.core.safety.vocabulary import is_code
from pytest_k8sha.results.ownership.owners import Owners
from pytest_k8sha.results.problems.titles import title_without
from pytest_k8sha.results.recovery.standby import standby_answers
from pytest_k8sha.results.recovery.table import recovery_table

if TYPE_CHECKING:
    from pytest_k8sha.results.answers.model import RunAnswers
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.problems import Problem

_FINDING = (
    *("id", "check", "severity", "subject", "name", "since", "accepted", "remedy", "code"),
    *("namespace", "team", "on_copy", "targets"),
)
_PROBLEM = (
    *("id", "cause", "severity", "cluster", "object", "namespace", "team", "remedy", "checks"),
    "suggestion",
)


def finding_data(offender: Offender, cluster: str) -> dict[str, Any]:
    data = {key: getattr(offender, key) for key in _FINDING}
    return {**data, "cluster": cluster, "reasons": reasons(offender.seen)}


def problem_data(problem: Problem) -> dict[str, Any]:
    data = {key: getattr(problem, key) for key in _PROBLEM}
    return {**data, "title": title(problem.title, problem.findings), "consequence": problem.label}


def reasons(observation: str) -> list[str]:
    """Returns the error codes in an observation, such as ``ImagePullBackOff``."""
    words = re.findall(r"(?<![^\s(])[A-Z][A-Za-z]+(?=[:,;)]| \(|$)", observation)
    return list(dict.fromkeys(filter(is_code, words)))


def summary(observation: str) -> str:
    """Returns the reasons in an observation as a text. Empty if it has none."""
    return ", ".join(reasons(observation))


def title(text: str, findings: Iterable[Offender]) -> str:
    """Returns a title with the reasons, or else the check, in place of the observation that it ends with."""
    for finding in findings:
        for observation in filter(None, [finding.seen, finding.cause]):
            head = title_without(text, observation)
            if head != text:
                return f"{head}: {summary(observation) or finding.check}"
    return text


def answers(originals: RunAnswers, model: ReportModel, problems: Iterable[Problem]) -> RunAnswers:
    """Returns the answers with the reasons in place of each quotation. A statement can have an error, so it keeps only
    known words and names."""
    titles = {problem.title: title(problem.title, problem.findings) for problem in problems}
    safe = SafeText([*_names(model), *titles.values()])

    shown = {}
    for question, answer in originals.items():
        statement = answer.statement
        for original, safe_title in titles.items():
            statement = statement.replace(original, safe_title)

        quote = answer.quote and (summary(answer.quote) or "see the report")
        shown[question] = replace(answer, statement=safe(statement), quote=quote)
    return shown


def safe_text(model: ReportModel) -> SafeText:
    """Returns the filter for errors and reasons, which knows the names in a night's results."""
    return SafeText(_names(model))


def _names(model: ReportModel) -> set[str]:
    """Returns the names of clusters, teams, checks and their subjects, and the texts that the checks declare."""
    names = {*model.selection.teams, *model.selection.namespaces}
    for cluster in model.clusters:
        names |= {cluster.name, *Owners.of(cluster.facts).teams}

    for result in model.results:
        names |= {result.name, result.cluster, result.title, result.why, result.remedy}
        names |= {finding.subject for finding in result.findings}

    for entry in recovery_table(model).entries:
        names |= {entry.name, entry.point.workload}
    for standby in standby_answers(model):
        names |= {row.workload for row in standby.workloads}
    return names
