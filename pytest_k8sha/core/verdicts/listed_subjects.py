"""The subjects that the user has listed for a check, such as the backups of a restore plan."""

from __future__ import annotations

from collections.abc import Sequence

from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated
from pytest_k8sha.core.finding import NOT_APPLICABLE, Finding, Subject
from pytest_k8sha.core.model import Verdict


def omission(subjects: Sequence[Subject], findings: Sequence[Finding]) -> K8shaError | None:
    """Returns the error with which a check ends if a listed subject has no verdict among ``findings``."""
    reasons = {subject: _why_unevaluated(subject, findings) for subject in subjects}
    omitted = [f"{subject} was not evaluated: {why}" for subject, why in reasons.items() if why]
    if not omitted:
        return None

    remaining = f" (and {len(omitted) - 1} more)" if omitted[1:] else ""
    error = NotEvaluated if len(omitted) == len(reasons) else Inconclusive
    return error(f"{omitted[0]}{remaining}")


def _why_unevaluated(subject: Subject, findings: Sequence[Finding]) -> str:
    """Returns why a subject has no verdict; empty if it has one.

    The findings that name it decide. Without any, those about its object do, such as one for each table of a database.
    """
    named = [finding for finding in findings if finding.subject == subject]
    of_object = [finding for finding in findings if subject.ref and finding.object == subject.ref]

    skips = [finding.seen for finding in named or of_object if is_skip(finding)]
    if named:
        return skips[0] if skips else ""
    if len(skips) < len(of_object):
        return ""
    return skips[0] if skips else "the check found nothing of it to examine"


def is_skip(finding: Finding) -> bool:
    """Whether a subject was left without a verdict, although the rule applies to it."""
    return finding.verdict is Verdict.NOT_EVALUATED and finding.code != NOT_APPLICABLE
