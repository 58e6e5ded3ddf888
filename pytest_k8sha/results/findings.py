"""What identifies a finding: its check, cluster, object and cause code; for a finding without a code, its text.

The same finding must get the same id in every run, so that it can be accepted, and reported as new only once.
Therefore `stable` first replaces what varies between runs: the pod ``web-5d78c9869d-x7k2p`` becomes ``web-…``. An
`Offender` is a failed finding in that form, and `match` pairs the offenders of two runs.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from hashlib import sha256
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import text_subjects
from pytest_k8sha.core.access import connections
from pytest_k8sha.core.access.claims import Claim, stored_claims
from pytest_k8sha.core.finding import Finding, Location, RootCause
from pytest_k8sha.core.fix import Fix  # noqa: TC001 - pydantic reads the annotation
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.upgrade import finding_objects, finding_texts
from pytest_k8sha.core.verdicts.judge import CONTROL
from pytest_k8sha.results import copies, searches
from pytest_k8sha.results.merge import recorded_result
from pytest_k8sha.results.ownership.owners import namespace_of
from pytest_k8sha.results.tracking import narrowing
from pytest_k8sha.results.tracking.unread import Unread

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result

VARIES = "…"
"""The placeholder for text that varies between runs."""

INCONCLUSIVE = "inconclusive"
"""The cause code with which an exception accepts that a subject has no verdict."""

BINDINGS = ("RoleBinding", "ClusterRoleBinding")

_RANDOM = "[bcdfghjklmnpqrstvwxz2456789]{5}"
"""What the API server adds to a ``generateName``."""
_POD = re.compile(rf"-(?:[4-9bcdf]{{6,10}}|(?:2[89]|3\d)\d{{6}})-{_RANDOM}\b")
"""The suffix that a pod's name adds to the name of its Deployment or CronJob."""
_NONCE = re.compile(r"(?<=-)[0-9a-f]{10}\b")
"""The random suffix of a name that a run creates, as in ``probe-3fa9c04b1e``."""
_MADE_BY_CHECKS = "k8sha(?:-[a-z]+)*|acme|globex|app|claim|pod|probe|pv|secret|svc|token|volume"
_NONCE_OF_CHECKS = re.compile(rf"\b((?:{_MADE_BY_CHECKS})-)[0-9a-f]{{10}}\b")
_LOCAL_PORT = re.compile(r"\b((?:192\.0\.2\.\d+|127\.0\.0\.1):)\d+\b")
"""Local clusters listen on other ports in each run."""
_EQUAL_NAMESPACES = re.compile(
    r"\bin [a-z0-9-]+ and \d+ more(?=, where they have the same bindings)"
)
"""A permission from a ClusterRoleBinding stays the same finding when tenants are added or removed."""
_DATE = re.compile(r"\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?")
_UNITS = r"ms|s|min|h|(?:second|minute|hour|day|request|write|error|attempt)s?|[KMG]iB"
_MEASURED = re.compile(rf"(?<![\w.])\d[\d.,]*(?: of \d[\d.,]*)?(?= ?(?:%|(?:{_UNITS})\b))")
"""A number before a unit: the ``1.5`` of ``1.5 s``, or the ``3 of 200`` of ``3 of 200 requests``."""


@dataclass(frozen=True)
class Offender:
    """A subject that violates a check's rule on a cluster. ``id`` identifies it across runs."""

    id: str
    check: str
    cluster: str
    severity: str
    subject: str
    seen: str
    name: str
    """The subject, without the parts that vary between runs."""
    cause: str
    """The observation, without the parts that vary between runs. Prefixed with the rule if that differs from the
    check's title."""
    since: str
    """When it was first seen, according to the records."""
    accepted: str = ""
    """The exception that accepts it, as text. Empty if there is none."""
    remedy: str = ""
    code: str = ""
    """The cause code. It is empty in files of earlier releases, and where a user's check gives none."""
    namespace: str = ""
    team: str = ""
    fix: Fix | None = field(default=None, compare=False)
    on_copy: bool = field(default=False, compare=False)
    targets: tuple[str, ...] = field(default=(), compare=False)
    object: ObjectRef | None = field(default=None, compare=False)
    """Like ``name``, it and ``related`` omit the parts that vary between runs. None only without a subject."""
    related: tuple[ObjectRef, ...] = field(default=(), compare=False)
    location: Location = field(default=Location(), compare=False)
    symptom_of: str = field(default="", compare=False)
    suggestion: bool = field(default=False, compare=False)
    variant: str = field(default="", compare=False)
    replay: str = field(default="", compare=False)
    no_fix_reason: str = field(default="", compare=False)
    unread: tuple[str, ...] | None = field(default=None, compare=False)
    """What its check could not read when it reported it. None if the record does not say."""
    title: str = field(default="", compare=False)
    caused_by: RootCause | None = field(default=None, compare=False)

    def __post_init__(self) -> None:
        """Completes a finding without an object, whether it comes from a record or a baseline."""
        if self.object is None and self.name:
            ref, related, symptom_of = finding_objects.fields(
                self.name, self.code, self.seen, self.remedy
            )
            # The class is frozen, so the fields cannot be assigned.
            vars(self).update(object=ref, related=self.related or related)
            vars(self).update(symptom_of=self.symptom_of or symptom_of)

    def find(self, *kinds: str) -> ObjectRef | None:
        """Returns the first related object of one of these kinds, or else its own object if that has one of them."""
        return next(
            (ref for ref in (*self.related, self.object) if ref and ref.kind in kinds), None
        )

    @property
    def statement(self) -> str:
        """Its subject and its observation, as reports quote them."""
        return ": ".join(filter(None, [self.subject, self.seen]))

    @property
    def call(self) -> str:
        """For the finding of a fault search, its call, such as ``web -> db``. Otherwise empty."""
        return self.name if searches.kind_of(self) else ""

    @property
    def namespaced_object(self) -> ObjectRef | None:
        return text_subjects.namespaced_object(self.object, self.name)

    @property
    def subject_with_sources(self) -> str:
        """Its name, or its subject if the name omits the source tenants of connections."""
        if not connections.is_from_other_tenants(self.name):
            return self.name
        return stable(self.subject, foreign=True)

    @property
    def claim(self) -> Claim:
        """The finding in the form in which it is compared with others."""
        binding = self.find(*BINDINGS)
        name = self.subject_with_sources
        return Claim(name, self.code, self.cause, self.targets, binding.kind if binding else "")

    def has_opened_since(self, targets: Sequence[str]) -> bool:
        """Whether it has a source, a port or a route beyond the targets of an earlier finding or an exception."""
        has_further_source = connections.has_opened(self.subject_with_sources, targets)
        return has_further_source or narrowing.has_further_targets(self.targets, targets)

    def object_fields(self) -> dict[str, Any]:
        """Returns its object, related objects and location as JSON data."""
        return {
            "object": self.object and self.object.as_dict(),
            "related": [ref.as_dict() for ref in self.related],
            "location": self.location.as_dict(),
        }


def offenders(model: ReportModel, foreign: Collection[str] = ()) -> Iterator[Offender]:
    """Yields the findings of all failed results. ``foreign`` names additional clusters that k8sha did not create."""
    foreign = {*foreign, *foreign_clusters(model)}
    for result in model.results:
        yield from of_result(result, foreign=result.cluster in foreign)


def of_result(result: Result, *, foreign: bool) -> Iterator[Offender]:
    """Yields the findings of a failed result, in order. A failure without a subject yields one finding with an empty
    subject, and its reason as the cause."""
    if result.verdict is not Verdict.FAILED:
        return

    failed = result.with_verdict(Verdict.FAILED)
    if not failed:
        failed = [Finding("", Verdict.FAILED, result.reason)]

    unread = Unread(result)
    for finding in failed:
        yield _offender(finding, result, unread, foreign=foreign)


def _offender(finding: Finding, result: Result, unread: Unread, *, foreign: bool) -> Offender:
    """Returns a failed finding without the parts that vary between runs, and with its id."""
    name = stable(finding.name or finding.subject, foreign=foreign)
    breach = _breach(finding.rule, finding.cause or finding.seen, result.title)
    cause = cause_of(breach, foreign=foreign)
    code = stable(finding.code, foreign=foreign)
    targets = tuple(stable(target, foreign=foreign) for target in finding.targets)
    ref = finding.object and _stable_ref(finding.object, foreign=foreign)
    related = tuple(_stable_ref(other, foreign=foreign) for other in finding.related)
    kind = searches.kind_of(finding)

    return Offender(
        id=identify(result.name, result.cluster, name, code or cause),
        check=result.name,
        cluster=result.cluster,
        severity=kind.severity if kind else result.severity,
        subject=finding.subject,
        seen=finding.seen,
        name=name,
        cause=cause,
        since=finding.since or result.started,
        accepted=finding.accepted,
        remedy=finding.remedy or result.remedy,
        code=code,
        namespace=namespace_of(finding),
        team=finding.team,
        fix=finding.fix,
        on_copy=result.on_copy,
        targets=targets,
        object=ref,
        related=related,
        location=finding.location,
        symptom_of=finding.symptom_of,
        suggestion=finding.suggestion,
        variant=finding.variant,
        replay=finding.replay,
        no_fix_reason=finding.no_fix_reason,
        unread=unread.for_objects([ref, *related]),
        title=finding.title,
        caused_by=finding.caused_by,
    )


def inconclusive_subjects(result: Result, *, foreign: bool) -> dict[int, Offender]:
    """Returns the inconclusive subjects that an exception can accept, by their position among the findings. There are
    none after a failed positive control, since the check then proves nothing."""
    findings = {
        position: f
        for position, f in enumerate(result.findings)
        if f.verdict is Verdict.INCONCLUSIVE
    }
    if any(finding.subject == CONTROL for finding in findings.values()):
        return {}

    coded = tuple(
        replace(finding, verdict=Verdict.FAILED, code=INCONCLUSIVE) for finding in findings.values()
    )
    subjects = of_result(replace(result, verdict=Verdict.FAILED, findings=coded), foreign=foreign)
    return dict(zip(findings, subjects, strict=False))


def all_inconclusive_subjects(model: ReportModel) -> list[Offender]:
    """Returns the `inconclusive_subjects` of all results."""
    foreign = foreign_clusters(model)
    subjects: list[Offender] = []
    for result in model.results:
        subjects += inconclusive_subjects(result, foreign=result.cluster in foreign).values()
    return subjects


def _breach(rule: str, observation: str, title: str) -> str:
    """Returns the observation, prefixed with the violated rule if that is more specific than the check's title."""
    if rule in {"", title}:
        return observation
    return f"{rule}: {observation}"


def identify(check: str, cluster: str, name: str, cause: str) -> str:
    """Returns a finding's id: 12 hexadecimal digits. ``cause`` is its cause code, or its text if it has no code."""
    return sha256(json.dumps([check, cluster, name, cause]).encode()).hexdigest()[:12]


# Many checks name the same objects, and many findings have the same text.
@lru_cache(maxsize=16_384)
def stable(text: str, *, foreign: bool = False) -> str:
    """Replaces random names, and the ports of local clusters, with `VARIES`.

    On a ``foreign`` cluster, which k8sha did not create, ten hexadecimal digits can be a customer number. There, only
    names with a prefix that the checks use count as random.
    """
    text = _POD.sub(f"-{VARIES}", " ".join(text.split()))
    text = _NONCE_OF_CHECKS.sub(rf"\1{VARIES}", text) if foreign else _NONCE.sub(VARIES, text)
    text = _EQUAL_NAMESPACES.sub(f"in {VARIES}", text)
    return _LOCAL_PORT.sub(rf"\1{VARIES}", text)


@lru_cache(maxsize=16_384)
def _stable_ref(ref: ObjectRef, *, foreign: bool) -> ObjectRef:
    return replace(
        ref,
        name=stable(ref.name, foreign=foreign),
        namespace=stable(ref.namespace, foreign=foreign),
    )


@lru_cache(maxsize=16_384)
def cause_of(observation: str, *, foreign: bool = False) -> str:
    """Like `stable`, but also replaces dates and measured values."""
    return _MEASURED.sub(VARIES, _DATE.sub(VARIES, stable(observation, foreign=foreign)))


def foreign_clusters(model: ReportModel) -> set[str]:
    """Returns the clusters that the runs did not create, and their twins, whose objects have the same names."""
    return {
        view.name
        for view in model.clusters
        if view.facts.get("made") is False or copies.is_twin(view.facts)
    }


def index(findings: Iterable[Offender]) -> dict[str, Offender]:
    """Returns the findings by id. Bindings that grant the same access share one. A ClusterRoleBinding then stands for
    them, because its access reaches other namespaces too."""
    by_id: dict[str, Offender] = {}
    for finding in findings:
        if finding.id not in by_id or not by_id[finding.id].find("ClusterRoleBinding"):
            by_id[finding.id] = finding
    return by_id


def match(current: Iterable[Offender], earlier: Iterable[Offender]) -> dict[str, list[Offender]]:
    """Maps the id of each recurring finding to the earlier findings that it matches, oldest first.

    Findings match by id. An earlier finding without a code matches one with a code for the same check, cluster and
    object if it has the same cause (see `finding_texts`). If its cause is unknown, it matches one finding of that
    object which matches nothing else. A finding also matches the earlier ones that cover it (see `narrowing`).
    """
    current = list(current)
    by_id = index(earlier)
    uncoded = _uncoded_by_name(by_id.values())

    matches: dict[str, list[Offender]] = {}
    same_object: dict[str, list[Offender]] = {}
    # Findings that differ only in their sources share an id, and one of them may have gained access.
    opened = {f.id for f in current if f.id in by_id and f.has_opened_since(by_id[f.id].targets)}
    for new in current:
        if new.id in by_id and new.id not in opened:
            matches[new.id] = [by_id[new.id]]
        elif new.code:
            names = _names(new)
            candidates = []
            for name in names:
                candidates += uncoded.get((new.check, new.cluster, name), [])

            continued = [old for old in candidates if _same_cause(old, new, names)]
            if continued:
                matches[new.id] = sorted(continued, key=lambda old: old.since)
            else:
                same_object[new.id] = candidates

    unmatched = [new for new in current if new.code and new.id not in matches]
    matches |= _narrowed(unmatched, current, by_id.values())
    _match_unknown_causes(matches, same_object)
    return matches


def _uncoded_by_name(earlier: Iterable[Offender]) -> dict[tuple[str, str, str], list[Offender]]:
    """Returns the findings without a code by check, cluster and each name that their object may have today."""
    uncoded: dict[tuple[str, str, str], list[Offender]] = {}
    for old in earlier:
        if not old.code:
            for name in finding_texts.names(old.name):
                uncoded.setdefault((old.check, old.cluster, name), []).append(old)
    return uncoded


def _match_unknown_causes(
    matches: dict[str, list[Offender]], same_object: dict[str, list[Offender]]
) -> None:
    """Gives each finding without a match one earlier finding of its object that is unmatched and has no known cause."""
    matched = {old.id for olds in matches.values() for old in olds}
    for id_, candidates in same_object.items():
        if id_ in matches:
            continue
        for old in candidates:
            if old.id not in matched and not finding_texts.is_known(old.name, old.cause):
                matches[id_] = [old]
                matched.add(old.id)
                break


def _narrowed(
    unmatched: list[Offender], current: list[Offender], earlier: Iterable[Offender]
) -> dict[str, list[Offender]]:
    """Maps the id of each unmatched finding to the earlier findings that cover it, if any do."""
    checks = {new.check for new in unmatched}
    before: dict[tuple[str, str, str], dict[Claim, Offender]] = {}
    now: dict[tuple[str, str, str], list[Claim]] = {}
    for old in earlier:
        if old.check in checks:
            for claim in stored_claims(*old.claim):
                key = old.check, old.cluster, claim.holder
                before.setdefault(key, {})[claim] = old

    for new in current:
        if new.check in checks:
            key = new.check, new.cluster, new.claim.holder
            now.setdefault(key, []).append(new.claim)

    matches = {}
    uncovered = set()
    for new in unmatched:
        key = new.check, new.cluster, new.claim.holder
        claims = narrowing.covering(new.claim, list(before.get(key, ())), now[key])
        if claims:
            matches[new.id] = sorted(
                dict.fromkeys(before[key][claim] for claim in claims), key=lambda old: old.since
            )
        else:
            uncovered.add(new.id)

    # Findings that differ only in their sources share an id. It is new if one of them is.
    return {id_: covering for id_, covering in matches.items() if id_ not in uncovered}


def _names(offender: Offender) -> list[str]:
    """Returns the name of a finding, and its subject, which was the name before the check supplied one."""
    return list(
        dict.fromkeys(
            [offender.name, stable(offender.subject), stable(offender.subject, foreign=True)]
        )
    )


def _same_cause(old: Offender, new: Offender, names: list[str]) -> bool:
    """Whether an earlier finding without a code has the cause of a new one, by its text or by the code that it
    implies.
    """
    if old.name in names and old.cause == new.cause:
        return True
    return finding_texts.has_code(old.name, old.cause, new.code)


class History:
    """Looks up when earlier runs first reported a finding."""

    def __init__(self, earlier: ReportModel) -> None:
        self._foreign = foreign_clusters(earlier)
        self._uids = {cluster.name: cluster.uids for cluster in earlier.clusters}
        self._findings = grouped(
            ((offender.check, offender.cluster), offender) for offender in offenders(earlier)
        )

    def date(self, result: dict[str, Any], uid: str = "") -> None:
        """Writes ``since`` into those findings of a result that are not new. ``uid`` is that of the cluster."""
        cluster = result["cluster"]
        foreign = cluster in self._foreign
        uids = self._uids.get(cluster)
        # The name stood for another cluster in the earlier runs, so every finding is new.
        if foreign and uid and uids and uid not in uids:
            return

        recorded = recorded_result(result, "", "")
        current = list(of_result(recorded, foreign=foreign))
        matches = match(current, self._findings.get((recorded.name, cluster), ()))
        failed = [finding for finding in result["findings"] if finding["verdict"] == Verdict.FAILED]
        for finding, offender in zip(failed, current, strict=False):
            if offender.id in matches:
                finding["since"] = matches[offender.id][0].since
