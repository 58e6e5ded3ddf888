"""The result of a rule, and how it reaches the judge."""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import Finding, Verdict

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.rules.judge import Judge


@dataclasses.dataclass(frozen=True, init=False)
class RuleResult(Finding):
    """The `Finding` that a rule yields, with a verdict that follows from ``ok``.

    ``ok`` is None where the rule does not apply, or, with ``open``, where its result is unknown; ``seen`` then gives
    the reason. ``field`` is where the subject's manifest has the cause, or would have the remedy:
    ``spec.template.spec.containers[name=web].image``.
    """

    verdict: Verdict = dataclasses.field(init=False, repr=False)
    ok: bool | None = None
    open: bool = False
    field: str = ""

    def __init__(
        self,
        subject: str,
        ok: bool | None,  # noqa: FBT001
        seen: str,
        rule: str = "",
        remedy: str = "",
        open: bool = False,  # noqa: A002, FBT001, FBT002
        field: str = "",
        name: str = "",
        cause: str = "",
        code: str = "",
        *,
        namespace: str = "",
        team: str = "",
        fix: Fix | None = None,
        targets: tuple[str, ...] = (),
    ) -> None:
        if ok is None:
            verdict = Verdict.INCONCLUSIVE if open else Verdict.NOT_EVALUATED
        else:
            verdict = Verdict.PASSED if ok else Verdict.FAILED
        vars(self).update(subject=subject, verdict=verdict, seen=seen, rule=rule, remedy=remedy)  # the class is frozen
        vars(self).update(name=name, cause=cause, code=code, ok=ok, open=open, field=field)
        vars(self).update(namespace=namespace, team=team, fix=fix, targets=targets)


def code_of(kind: str, values: Iterable[str]) -> str:
    """A cause code with its values, such as ``missing-probe:livenessProbe,readinessProbe``; empty without values."""
    listed = ",".join(sorted(set(values)))
    return f"{kind}:{listed}" if listed else ""


def require(objects: Collection[object], kind: str) -> None:
    """Raises `NotEvaluated` if there are no objects. For rules about a kind that a cluster need not have."""
    if not objects:
        raise NotEvaluated(f"there is no {kind}")


def report(judge: Judge, findings: Iterable[RuleResult]) -> None:
    """Reports the results of a rule to the judge."""
    for finding in findings:
        if finding.verdict is Verdict.INCONCLUSIVE:
            judge.unsure(finding.subject, finding.seen, name=finding.name)
        elif finding.verdict is Verdict.NOT_EVALUATED:
            judge.skip(finding.subject, finding.seen)
        else:
            judge.that(
                finding.verdict is Verdict.PASSED,
                finding.subject,
                seen=finding.seen,
                rule=finding.rule,
                remedy=finding.remedy,
                name=finding.name,
                cause=finding.cause,
                code=finding.code,
                namespace=finding.namespace,
                fix=finding.fix,
            )
