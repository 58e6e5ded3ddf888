"""The three properties. Each yields its violations for one check of a recorded case."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from typing import NamedTuple

from pytest_k8sha.core.errors import SystemAbsent
from pytest_k8sha.core.finding import NOT_APPLICABLE
from pytest_k8sha.core.model import Verdict
from tests.properties.helpers import equivalents, unrelated

YEAR = 366 * 86400
EVIDENCE = re.compile(
    "success|succeeded|complet|finished|heartbeat|renew|probe|checked|reconciled|sync|backup"
    "|validat|^creationTime$|^timestamp$|-timestamp$",
    re.IGNORECASE,
)
"""The names of fields that say when something last worked."""
TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\dT")


class Violation(NamedTuple):
    variation: str
    """What an exemption names: a resource, a pair of equivalents, or a field."""
    detail: str


def less_data_never_helps(recorded, check):
    """If a resource that the check reads is forbidden or times out, no failing subject passes."""
    before = recorded.outcomes[check]
    if before.verdict is not Verdict.FAILED:
        return

    for resource in sorted(before.resources):
        for loss in ("forbidden", "times_out"):
            after = recorded.evaluate(check, **{loss: resource})
            for subject in _cleared(before, after):
                yield Violation(resource, f"{loss}: {subject}; {after.verdict}: {after.reason}")


def _cleared(before, after):
    """Yields the failing subjects that now pass, or that are missing without notice."""
    earlier = _verdicts(before)

    # An object can have several findings, such as for nodes and for zones. One that passed before is no new pass.
    changed = [each for each in after.findings if each.is_failed or each not in before.findings]
    later = _verdicts(replace(after, findings=changed))
    has_notice = _gaps(after) - _gaps(before)

    for subject, verdicts in earlier.items():
        if Verdict.FAILED not in verdicts:
            continue
        if subject not in later and not has_notice:
            yield f"{subject} is missing"
        elif subject in later and later[subject] <= {Verdict.PASSED, NOT_APPLICABLE}:
            yield f"{subject} passes"


def _gaps(outcome):
    """Returns what the result says that it could not evaluate."""
    gaps = {
        (finding.subject, finding.seen)
        for finding in outcome.findings
        if _verdict(finding) in {Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED}
    }

    # Reports omit the checks of a system that is not installed.
    if outcome.error and not isinstance(outcome.error, SystemAbsent):
        gaps.add(str(outcome.error))
    return gaps


def same_meaning_same_verdict(recorded, check):
    """Each subject has the same verdict, however its objects are written and whatever other namespaces have."""
    original = recorded.outcomes[check]

    for name, (first, second) in equivalents.pairs(recorded.lab.objects.values()).items():
        if all(_written(obj, first) == _written(obj, second) for obj in original.objects):
            continue

        before = recorded.evaluate(check, rewrite=first) if first else original
        after = recorded.evaluate(check, rewrite=second)
        subjects = _verdicts(before).keys() | _verdicts(after).keys()
        for difference in _differences(before, after, subjects):
            yield Violation(name, difference)

    after = recorded.evaluate(check, added=unrelated.copies(recorded.lab.good_objects))
    for difference in _differences(original, after, _verdicts(original)):
        yield Violation("unrelated objects", difference)


def _written(obj, rewrite):
    changed = json.loads(json.dumps(obj))
    if rewrite:
        rewrite(changed)
    return repr(changed)  # unlike dictionaries, texts differ in the order of their keys


def _differences(before, after, subjects):
    earlier = _verdicts(before)
    later = _verdicts(after)
    for subject in sorted(subjects):
        if earlier.get(subject) != later.get(subject):
            yield f"{subject}: {_describe(before, subject)} -> {_describe(after, subject)}"


def evidence_expires(recorded, check):
    """A year later, a check that reads the time of a success, a heartbeat or a renewal does not pass."""
    before = recorded.outcomes[check]
    if before.verdict is not Verdict.PASSED:
        return

    evidence = {field for obj in before.objects for field in _evidence_in(obj)}
    if check.startswith("RST-"):
        evidence.add("backups")  # their times can be in files and buckets
    if not evidence:
        return

    after = recorded.evaluate(check, seconds_later=YEAR)
    if after.verdict is Verdict.PASSED:
        for field in sorted(evidence):
            yield Violation(field, after.reason)


def _evidence_in(obj):
    for mapping in equivalents.mappings(obj):
        for key, value in mapping.items():
            if isinstance(value, str) and TIMESTAMP.match(value) and EVIDENCE.search(key):
                yield f"{obj['kind']}.{key}"


def _subject(finding):
    """Identifies the subject by its object, because its text can differ between verdicts."""
    return str(finding.object or finding.name or finding.subject)


def _verdict(finding):
    return NOT_APPLICABLE if finding.code == NOT_APPLICABLE else finding.verdict


def _verdicts(outcome):
    verdicts = {}
    for finding in outcome.findings:
        verdicts.setdefault(_subject(finding), set()).add(_verdict(finding))
    return verdicts


def _describe(outcome, subject):
    findings = [finding for finding in outcome.findings if _subject(finding) == subject]
    texts = [f"{finding.verdict} ({finding.seen})" for finding in findings]
    return ", ".join(texts) or f"missing ({outcome.reason})"


PROPERTIES = [less_data_never_helps, same_meaning_same_verdict, evidence_expires]
