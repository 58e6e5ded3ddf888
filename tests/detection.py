"""Failed findings by their objects and cause codes, which do not change when a message is reworded."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.system_checks import built_in_ids

if TYPE_CHECKING:
    from pytest_k8sha.checks.mutants import ExpectedFinding, Mutant

FIELDS = ("verdict", "subject", "name", "code", "seen", "rule", "remedy", "object")
LISTED = 40
"""The maximum number of findings that a failure lists for each check."""


def failures(result: Any) -> list[tuple[str, str]]:
    """Returns the object and cause code of each failed finding of a judge, a result, or a list of findings."""
    return [(_object(f), f["code"]) for f in _findings(result, {}) if f["verdict"] == "failed"]


def codes(result: Any) -> list[str]:
    """Like `failures`, but returns only the cause codes."""
    return [code for _, code in failures(result)]


def assert_detected(
    mutant: Mutant, results: Mapping[str, Any], renamed: Mapping[str, str] | None = None
) -> None:
    """Asserts that each check of the mutant fails with the findings that the mutant expects, and that each failed
    finding of a bundled check has an object.

    ``results`` has, for each check, a judge, a result, a result as stored in a record, or a list of findings.
    ``renamed`` maps names of this run, such as a generated namespace, to the names in the mutant's file.
    """
    __tracebackhide__ = True
    if message := mismatch(mutant, results, renamed):
        raise AssertionError(message)


def mismatch(
    mutant: Mutant, results: Mapping[str, Any], renamed: Mapping[str, str] | None = None
) -> str:
    """Returns the unmet expectations and what was found instead; empty if all are met."""
    found = {check: _findings(results[check], renamed or {}) for check in mutant.checks}
    failed = {
        check: [f for f in findings if f["verdict"] == "failed"]
        for check, findings in found.items()
    }
    unmet = [f"{check}: any failed finding" for check in mutant.checks if not failed[check]]
    for check in mutant.checks:
        unmet += [
            f"{check}: {expected.model_dump(exclude_defaults=True, exclude={'check'})}"
            for expected in mutant.findings
            if expected.check in {"", check}
            and not any(_meets(finding, expected) for finding in failed[check])
        ]
    for check in sorted(built_in_ids().intersection(mutant.checks)):
        unmet += [
            f"{check}: an object on {_object(finding)!r}"
            for finding in failed[check]
            if not finding["object"]
        ]
    text = "\n".join(_text(finding) for findings in failed.values() for finding in findings)
    unmet += [
        f"the text {says!r}"
        for says in mutant.says
        if not any(one in text for one in says.split(" | "))
    ]
    if not unmet:
        return ""
    lines = [f"mutant {mutant.suite}/{mutant.name}: {mutant.title}", "expected, but not found:"]
    lines += [f"  {line}" for line in unmet]
    lines.append("found (check, object, code):")
    for check in mutant.checks:
        lines += _listed(check, failed[check] or found[check])
    return "\n".join(lines)


def only(mutant: Mutant, *checks: str) -> Mutant:
    """Returns the mutant with only these of its checks, for a harness that runs them separately."""
    return mutant.model_copy(update={"checks": [*checks]})


def _findings(result: Any, renamed: Mapping[str, str]) -> list[dict[str, str]]:
    findings = (
        result["findings"] if isinstance(result, Mapping) else getattr(result, "findings", result)
    )
    plain = []
    for finding in findings:
        fields = finding if isinstance(finding, Mapping) else finding.as_dict()
        plain.append({key: _rename(str(fields.get(key, "")), renamed) for key in FIELDS})
    return plain


def _rename(text: str, renamed: Mapping[str, str]) -> str:
    for actual, written in renamed.items():
        text = text.replace(actual, written)
    return text


def _object(finding: Mapping[str, str]) -> str:
    return finding["name"] or finding["subject"]


def _text(finding: Mapping[str, str]) -> str:
    """Both ways to join subject and observation occur in the ``says`` of existing mutants."""
    return "{subject} {seen} {rule} {remedy}\n{subject}: {seen}".format_map(finding)


def _meets(finding: Mapping[str, str], expected: ExpectedFinding) -> bool:
    return expected.matches(_object(finding), finding["code"], _text(finding))


def _listed(check: str, findings: list[dict[str, str]]) -> list[str]:
    """Lists one finding of each code first, so that the limit hides no code."""
    first = [*{finding["code"]: finding for finding in reversed(findings)}.values()][::-1]
    ordered = first + [finding for finding in findings if finding not in first]
    lines = [
        f"  {(check, _object(f), f['code'])} {f['verdict']}: {f['seen']}" for f in ordered[:LISTED]
    ]
    if omitted := len(ordered[LISTED:]):
        lines.append(f"  {check}: {omitted} more")
    return lines or [f"  {check}: no findings"]
