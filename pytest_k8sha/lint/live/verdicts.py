"""Applies a lint rule to one object of a cluster, and records the verdict for that object."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.lint.engine.finding import severity_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.lint.containers.pods import Scope
    from pytest_k8sha.models.workloads.resource_checks import Problem

    LiveRule = Callable[[Object, Scope], Iterable[Finding | Problem]]


class Skipped(Exception):
    """A rule cannot evaluate the rest of an object. The object is listed as skipped, and its mistakes so far count."""


def is_error(mistake: Finding) -> bool:
    return severity_of(mistake) == "error"


def judge_object(
    judge: Judge,
    obj: Object,
    scope: Scope,
    rule: LiveRule,
    counts: Callable[[Finding], bool] = is_error,
    namespace: str = "",
) -> None:
    """Fails an object for each `Problem` that the rule yields, and for each mistake that ``counts`` accepts.

    The rule may raise `Inconclusive`, `Skipped`, or `NotEvaluated` if none of its mistakes apply to the object.
    """
    findings = []
    try:
        for mistake in rule(obj, scope):
            if isinstance(mistake, Finding) and not counts(mistake):
                continue

            seen = mistake.seen if isinstance(mistake, Finding) else str(mistake)
            findings.append(
                Finding.failed(
                    obj, seen, remedy=mistake.remedy, code=mistake.code, namespace=namespace
                )
            )
    except Inconclusive as reason:
        findings.append(Finding.inconclusive(obj, str(reason)))
    except Skipped as reason:
        findings.append(Finding.skipped(obj, str(reason)))
    except NotEvaluated as reason:
        findings = [Finding.skipped(obj, str(reason))]
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        # The schema of a custom resource may allow any type, and that of an old release requires few fields.
        seen = f"a field is missing or has an unexpected value: {redact_text(error)}"
        findings.append(Finding.inconclusive(obj, seen))

    judge.add(findings or [Finding.passed(obj, "no problems found")])
