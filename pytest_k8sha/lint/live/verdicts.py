"""Applies a lint rule to one object of a cluster, and records the verdict for that object."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.lint.engine.finding import severity_of
from pytest_k8sha.models.workloads.resource_checks import Problem, evaluate_object

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.lint.containers.pods import Scope

    LiveRule = Callable[[Object, Scope], Iterable[Finding | Problem]]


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

    The rule runs like the function of a `resource_check`; `evaluate_object` says what it may raise.
    """

    def problems(_: Object) -> Iterator[Problem]:
        for mistake in rule(obj, scope):
            if isinstance(mistake, Problem):
                yield mistake
            elif counts(mistake):
                yield Problem(mistake.seen, mistake.code, remedy=mistake.remedy)

    for finding in evaluate_object(obj, problems):
        judge.add([replace(finding, namespace=namespace) if finding.is_failed else finding])
