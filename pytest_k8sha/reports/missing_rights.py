"""Lists the missing permissions that prevented checks from reaching a verdict, each once."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.reports.labels import plural
from pytest_k8sha.reports.threshold import is_open

if TYPE_CHECKING:
    from pytest_k8sha.reports.model import ReportModel, Result

_FORBIDDEN = re.compile(r'User "([^"]+)" cannot (\w+) (?:resource|path) "([^"]+)"')
"""The message of the API server for a 403."""
_SENSITIVE = re.compile(r"(?<= may not )(impersonate \w+|(get|list|watch) secrets)$")
"""The permissions that the role for a first look omits on purpose."""


def open_question(result: Result) -> str:
    """Returns why a result is incomplete."""
    findings = result.with_verdict(Verdict.INCONCLUSIVE)
    partly_accepted = result.unfinished == "" and any(finding.accepted for finding in findings)
    if result.verdict is not Verdict.FAILED and not partly_accepted:
        return result.reason

    open_subjects = (
        f"{finding.subject}: {finding.seen}" for finding in findings if not finding.accepted
    )
    return result.unfinished or next(open_subjects, "some subjects could not be checked")


def missing_right(result: Result) -> str:
    """Returns ``USER may not VERB RESOURCE`` if that is why a result is incomplete."""
    match = _FORBIDDEN.search(open_question(result)) if is_open(result) else None
    if not match:
        return ""
    return f"{match[1]} may not {match[2]} {match[3]}"


def lines(model: ReportModel) -> list[str]:
    """Returns a line for each permission, starting with the one that blocks the most checks."""
    missing = []
    for result in model.results:
        right = missing_right(result)
        if right:
            missing.append((right, result.name))
    if not missing:
        return []

    # The permissions that are omitted on purpose share one line for each user.
    sensitive = _describe_sensitive(right for right, _ in missing)
    checks: dict[str, set[str]] = {}
    for right, name in missing:
        checks.setdefault(_SENSITIVE.sub(sensitive, right), set()).add(name)

    text = ["missing permissions (`k8sha rbac` prints the role):"]
    for right in sorted(checks, key=lambda right: (-len(checks[right]), right)):
        text.append(f"  {right}: {plural(len(checks[right]), 'check')}")
    return text


def _describe_sensitive(rights: Iterable[str]) -> str:
    kinds = set()
    for right in rights:
        match = _SENSITIVE.search(right)
        if match:
            kinds.add("read Secrets" if match[2] else "impersonate users")
    return " or ".join(sorted(kinds))
