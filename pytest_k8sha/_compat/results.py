"""The result types of earlier releases, which `Finding` has replaced."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import fields
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.finding import Finding, Location, ref_of
from pytest_k8sha.core.model import ObjectRef, Verdict

if TYPE_CHECKING:
    from pytest_k8sha.rules.judge import Judge


class _AnyFinding(type):
    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, Finding)


class RuleResult(Finding, metaclass=_AnyFinding):
    """``ok`` is None where the rule does not apply, or, with ``open``, where its result is unknown."""

    def __init__(
        self,
        subject: str,
        ok: bool | None = None,  # noqa: FBT001
        seen: str = "",
        rule: str = "",
        remedy: str = "",
        open: bool = False,  # noqa: A002, FBT001, FBT002
        field: str = "",
        name: str = "",
        cause: str = "",
        code: str = "",
        **details: Any,
    ) -> None:
        # `dataclasses.replace` passes the fields of `Finding`.
        verdict = details.pop("verdict", Verdict.NOT_EVALUATED)
        if ok is not None:
            verdict = Verdict.PASSED if ok else Verdict.FAILED
        elif open:
            verdict = Verdict.INCONCLUSIVE

        if field:
            details["location"] = Location(field)

        super().__init__(subject, verdict, seen, rule, remedy, name, cause, code=code, **details)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Finding) and _compared(self) == _compared(other)

    __hash__ = Finding.__hash__


class Effect(Finding, metaclass=_AnyFinding):
    """The effect of a change on one object."""

    subject = ""
    verdict = Verdict.PASSED

    def __init__(
        self,
        subject: str,
        text: str = "",
        verdict: Verdict = Verdict.PASSED,
        code: str = "",
        namespace: str = "",
        remedy: str = "",
        related: tuple[ObjectRef, ...] = (),
        field: str = "",
        **details: Any,
    ) -> None:
        # `dataclasses.replace`, which a judge calls, passes the fields of `Finding`.
        details = {"seen": text, "object": ref_of(subject), "location": Location(field)} | details
        super().__init__(
            str(subject),
            verdict,
            remedy=remedy,
            code=code,
            namespace=namespace,
            related=related,
            **details,
        )

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Finding) and _compared(self) == _compared(other)

    __hash__ = Finding.__hash__

    def as_finding(self) -> Finding:
        return Finding(**{field.name: getattr(self, field.name) for field in fields(Finding)})


def unknown(subject: object, text: str) -> Finding:
    return Finding.inconclusive(subject, text)


def skipped(subject: object, text: str) -> Finding:
    return Finding.skipped(subject, text)


class AutoscalerProblem(Finding, metaclass=_AnyFinding):
    """One reason why an autoscaler fails its check."""

    def __init__(self, code: str, observation: str, remedy: str, field: str) -> None:
        location = Location(field)
        super().__init__(
            "", Verdict.FAILED, observation, remedy=remedy, code=code, location=location
        )

    def __iter__(self) -> Iterator[str]:
        """It was a named tuple."""
        return iter((self.code, self.seen, self.remedy, self.location.field))


def _compared(finding: Finding) -> list[object]:
    return [getattr(finding, field.name) for field in fields(Finding) if field.compare]


def report(judge: Judge, findings: Iterable[Finding]) -> None:
    judge.add(findings)
