"""The effects of a change, and their findings."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.finding import Finding, Location, Subject, ref_of
from pytest_k8sha.core.model import ObjectRef, Verdict

if TYPE_CHECKING:
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.whatif.change.manifests import Key

SERVED_ELSEWHERE = frozenset(
    {"MutatingWebhookConfiguration", "ValidatingWebhookConfiguration", "APIService"}
)
_CONTENT_NOT_EVALUATED = frozenset(
    {"Secret", "ConfigMap", "Ingress", "HorizontalPodAutoscaler", "Pod", "CronJob"}
)


class Effect(NamedTuple):
    """``subject`` is a text such as ``Service shop/web``. A failed effect has a ``code``."""

    subject: str
    text: str
    verdict: Verdict = Verdict.PASSED
    code: str = ""
    namespace: str = ""
    remedy: str = ""
    related: tuple[ObjectRef, ...] = ()
    field: str = ""

    def as_finding(self) -> Finding:
        return Finding(
            str(self.subject),
            self.verdict,
            self.text,
            remedy=self.remedy,
            code=self.code,
            namespace=self.namespace,
            object=ref_of(self.subject),
            related=self.related,
            location=Location(self.field),
        )


def harmful(subject: object, text: str, code: str, *, unless: str = "", remedy: str = "") -> Effect:
    """With ``unless``, something that the copy cannot know may prevent the harm."""
    if unless:
        return unknown(subject, f"{text}; {unless}")._replace(remedy=remedy)
    ref = ref_of(subject)
    return Effect(
        Subject(subject), text, Verdict.FAILED, code, ref.namespace if ref else "", remedy
    )


def unknown(subject: object, text: str) -> Effect:
    return Effect(Subject(subject), text, Verdict.INCONCLUSIVE)


def skipped(subject: object, text: str) -> Effect:
    return Effect(Subject(subject), text, Verdict.NOT_EVALUATED)


def of_object(key: Key, verb: str, custom_groups: Collection[str]) -> Effect:
    if key.kind in SERVED_ELSEWHERE:
        return unknown(key, f"it is {verb}, and its server does not run on the copy")
    if key.group in custom_groups:
        return unknown(key, f"it is {verb}, and its operator does not run on the copy")
    if key.kind in _CONTENT_NOT_EVALUATED or key.group == "rbac.authorization.k8s.io":
        return skipped(key, f"it is {verb}; the effect of its content is not evaluated")

    return Effect(Subject(key), f"it is {verb}")


def report(judge: Judge, effects: Iterable[Effect], otherwise: str) -> None:
    """``otherwise`` describes a change without any of these effects."""
    unique = list(dict.fromkeys(effects))
    judge.add(effect.as_finding() for effect in unique)
    if all(effect.verdict is Verdict.NOT_EVALUATED for effect in unique):
        judge.passed("the change", otherwise)

    rows = [
        {"subject": str(e.subject), "effect": e.text, "verdict": str(e.verdict)} for e in unique
    ]
    judge.table("change effects", rows)
