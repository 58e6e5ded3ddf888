"""Creates and records the findings about a change. Each finding describes one effect on one object.

A harmful effect fails, and a harmless one is a passed finding, which the report lists too.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding, ref_of
from pytest_k8sha.core.model import Verdict

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.verdicts.judge import Judge

SERVED_ELSEWHERE = frozenset(
    {"MutatingWebhookConfiguration", "ValidatingWebhookConfiguration", "APIService"}
)
"""The kinds that send requests to another server, which does not run on the copy."""
_CONTENT_NOT_EVALUATED = frozenset(
    {"Secret", "ConfigMap", "Ingress", "HorizontalPodAutoscaler", "Pod", "CronJob"}
)


def harmful(
    subject: object, text: str, code: str, *, unless: str = "", remedy: str = ""
) -> Finding:
    """Returns a failed finding, or an inconclusive one if ``unless`` names something that may prevent the harm."""
    if unless:
        return Finding.inconclusive(subject, f"{text}; {unless}", remedy=remedy)

    ref = ref_of(subject)
    namespace = ref.namespace if ref else ""
    return Finding.failed(subject, text, code=code, namespace=namespace, remedy=remedy)


def of_object(key: Key, verb: str, custom_groups: Collection[str]) -> Finding:
    """Returns the finding that an object is created, changed or deleted. It passes if the copy shows what follows."""
    if key.kind in SERVED_ELSEWHERE:
        return Finding.inconclusive(key, f"it is {verb}, and its server does not run on the copy")
    if key.group in custom_groups:
        return Finding.inconclusive(key, f"it is {verb}, and its operator does not run on the copy")
    if key.kind in _CONTENT_NOT_EVALUATED or key.group == "rbac.authorization.k8s.io":
        return Finding.skipped(key, f"it is {verb}; the effect of its content is not evaluated")

    return Finding.passed(key, f"it is {verb}")


def report(judge: Judge, effects: Iterable[Finding], otherwise: str) -> None:
    """Records each finding once, and lists them in a table. ``otherwise`` describes a change without any effect."""
    # Equal findings may still differ in their related objects and their field.
    distinct: dict[object, Finding] = {}
    for finding in effects:
        distinct.setdefault((finding, finding.related, finding.location), finding)

    findings = list(distinct.values())
    judge.add(findings)
    if all(finding.verdict is Verdict.NOT_EVALUATED for finding in findings):
        judge.passed("the change", otherwise)

    rows = [
        {"subject": finding.subject, "effect": finding.seen, "verdict": str(finding.verdict)}
        for finding in findings
    ]
    judge.table("change effects", rows)


def report_fields(judge: Judge, changed_fields: Mapping[Key, list[str]]) -> None:
    """Lists the fields that the change alters in a table."""
    rows = []
    for key, lines in changed_fields.items():
        rows += [{"subject": str(key), "change": line} for line in lines]

    if rows:
        judge.table("changed fields", rows)
