"""The judge of a check: collects a finding for each subject, and determines the verdict."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Unpack

from pytest_k8sha.core.assertions.truth import is_true
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated
from pytest_k8sha.core.finding import Details, Finding, Subject, ref_of
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.text import listed, noun_for
from pytest_k8sha.core.verdicts.gaps import ReadGaps
from pytest_k8sha.core.verdicts.listed_subjects import omission

LISTED = 2
"""The maximum number of skip reasons, and of subjects for each, that the reason of a verdict lists."""
CONTROL = "positive control"
"""The subject of a positive control that failed."""


@dataclass(frozen=True)
class Measure:
    """A measured quantity; ``lo`` and ``hi`` are the ends of its error bar, in the same unit."""

    name: str
    value: float
    unit: str
    lo: float | None = None
    hi: float | None = None
    outage: bool = False

    def as_dict(self) -> dict[str, Any]:
        return {
            k: v for k, v in vars(self).items() if v is not None and v is not False and k != "name"
        }


@dataclass
class Judge:
    """Collects findings during one check and determines its verdict. A check gets it as the fixture ``judge``::

        judge.control(bool(pods), "the namespace has pods")
        for pod in pods:
            if pod["spec"].get("hostNetwork"):
                judge.failed(pod, "it uses the node's network", code="host-network")
            else:
                judge.passed(pod)

    A finding without a ``rule`` or ``remedy`` of its own gets those of the check.
    """

    rule: str = ""
    remedy: str = ""
    findings: list[Finding] = field(default_factory=list)
    measures: list[Measure] = field(default_factory=list)
    tables: dict[str, list[dict[str, Any]]] = field(default_factory=dict)
    timelines: list[dict[str, Any]] = field(default_factory=list)
    """Summaries of probe results, for the record (`pytest_k8sha.experiments.probes.summary`)."""
    namespace: str = ""
    """The namespace of the violations that name none."""
    gaps: ReadGaps = field(default_factory=ReadGaps, repr=False)
    """The kinds that the check needed and could not list."""
    _listed: list[Subject] = field(default_factory=list, repr=False)

    def within(self, namespace: str) -> Judge:
        """Returns a judge that adds to the same findings, and attributes violations to a namespace."""
        return replace(self, namespace=namespace)

    def require(self, *subjects: object) -> None:
        """Declares subjects that the user has listed, such as the entries of a plan. If one is skipped or gets no
        finding, the check is inconclusive and names it. If that is so for all, the check is not evaluated."""
        for subject in subjects:
            self._listed.append(Subject(subject))

    def add(self, findings: Iterable[Finding]) -> None:
        """Records the findings of a rule."""
        for finding in _yielded(findings):
            self._record(finding)

    def _record(self, finding: Finding) -> None:
        if finding.is_failed:
            self.findings.append(self._with_defaults(finding))
        else:
            self.findings.append(_abridged(self.gaps.qualify(finding)))

    def _with_defaults(self, finding: Finding) -> Finding:
        return replace(
            finding,
            rule=finding.rule or self.rule,
            remedy=finding.remedy or self.remedy,
            namespace=finding.namespace or self.namespace,
            # Only a report may date or accept a finding.
            since="",
            accepted="",
        )

    def passed(self, subject: object, seen: str = "", **details: Unpack[Details]) -> None:
        """Records that the subject complies with the rule."""
        self.add([Finding.passed(subject, seen, **details)])

    def failed(self, subject: object, seen: str, **details: Unpack[Details]) -> None:
        """Records a violation. See `Finding` for the arguments."""
        self.add([Finding.failed(subject, seen, **details)])

    def inconclusive(self, subject: object, seen: str, **details: Unpack[Details]) -> None:
        """Records an inconclusive result for the subject; ``seen`` gives the reason."""
        self.add([Finding.inconclusive(subject, seen, **details)])

    def skipped(self, subject: object, reason: str, **details: Unpack[Details]) -> None:
        """Records a skipped subject, which the report lists. It affects the verdict only after `require`."""
        self.add([Finding.skipped(subject, reason, **details)])

    def not_applicable(self, subject: object, reason: str, **details: Unpack[Details]) -> None:
        """Records that the rule does not apply to the subject. Unlike `skipped`, this closes its earlier findings."""
        self.add([Finding.not_applicable(subject, reason, **details)])

    def that(self, condition: bool, subject: object, seen: str, **details: Unpack[Details]) -> bool:  # noqa: FBT001
        """Records a passed finding if ``condition`` is true, and a violation otherwise. Returns ``condition``."""
        self.add([Finding.that(condition, subject, seen, **details)])
        return condition

    def control(self, condition: bool, what: str, *, remedy: str = "") -> bool:  # noqa: FBT001
        """Records a positive control. If it fails, the check is inconclusive. ``what`` describes what must work."""
        if not is_true(condition):
            reason = f"the check proves nothing, because it could not confirm that {what}"
            self.inconclusive(CONTROL, f"{reason}; remedy: {remedy}" if remedy else reason)
        return condition

    def measure(
        self,
        name: str,
        value: float,
        unit: str,
        lo: float | None = None,
        hi: float | None = None,
        *,
        outage: bool = False,
    ) -> None:
        """Records a measured value for the report. An ``outage``, in seconds, is also shown in the terminal."""
        self.measures.append(Measure(name, value, unit, lo, hi, outage))

    def table(self, name: str, rows: Sequence[Mapping[str, Any]]) -> None:
        """Stores a table for the record and the report: flat rows of plain values, all with the same keys."""
        self.tables[name] = [dict(row) for row in rows]

    def count(self) -> Counter[str]:
        """Returns the number of subjects by verdict."""
        return Counter(str(finding.verdict) for finding in self.findings)

    def unfinished(self, error: BaseException | None = None) -> str:
        """Returns why the check ended before it had evaluated every subject; empty if it finished."""
        error = self._ending(error)
        if error is None:
            return ""
        return str(error) or type(error).__name__

    def _ending(self, error: BaseException | None) -> BaseException | None:
        """Returns the error with which the check ends. A listed subject without a verdict prevents a pass."""
        error = self.gaps.ending(error)
        count = self.count()
        would_pass = count[Verdict.PASSED] and not (
            count[Verdict.FAILED] or count[Verdict.INCONCLUSIVE]
        )
        if error is None and would_pass:
            return omission(self._listed, self.findings)
        return error

    def conclude(self, error: BaseException | None = None) -> tuple[Verdict, str]:
        """Returns the verdict and its reason, from the findings and the error that ended the check, if any.

        A violation fails the check, whatever happened later. An error is never a denial: it makes the check
        inconclusive.
        """
        error = self._ending(error)
        count = self.count()
        failed = [f for f in self.findings if f.verdict is Verdict.FAILED]
        if failed:
            first = failed[0]
            remaining = f" (and {len(failed) - 1} more)" if len(failed) > 1 else ""
            return Verdict.FAILED, f"{first.subject}: {first.seen}{remaining}"
        if isinstance(error, NotEvaluated):
            return Verdict.NOT_EVALUATED, str(error)
        if isinstance(error, AssertionError):
            return Verdict.FAILED, str(error) or "an assertion without a message"
        if isinstance(error, Inconclusive):
            return Verdict.INCONCLUSIVE, str(error)
        if error is not None:
            name = "" if isinstance(error, K8shaError) else f"{type(error).__name__}: "
            return Verdict.INCONCLUSIVE, f"{name}{error}"

        for finding in self.findings:
            if finding.is_inconclusive:
                return Verdict.INCONCLUSIVE, described(finding.subject, finding.seen)

        # A pass needs at least one subject that passed: a check that examined nothing proves nothing.
        if not count[Verdict.PASSED]:
            if count[Verdict.NOT_EVALUATED]:
                return (
                    Verdict.NOT_EVALUATED,
                    f"every subject was skipped: {skipped_subjects(self.findings)}",
                )

            return (
                Verdict.INCONCLUSIVE,
                "zero subjects: there was nothing to check, which does not count as a pass",
            )

        return Verdict.PASSED, passed_reason(self.findings, count)


def returned_value_error() -> Inconclusive:
    """Returns the error for a check that returns a value, which may be a violation that its judge never got."""
    return Inconclusive(
        "the check returned a value, which does not count toward its verdict",
        remedy="pass findings to judge.add, and conditions to judge.that",
    )


def _yielded(findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yields the findings. Raises `Inconclusive` if their generator returns a value, which a loop would discard."""
    returned = yield from findings  # type: ignore[func-returns-value]
    if returned is not None:
        raise Inconclusive(
            "a generator of findings returned a value, which does not count toward the verdict",
            remedy="yield each finding, and return nothing",
        )


def described(subject: str, seen: str) -> str:
    """Returns a finding as ``SUBJECT: SEEN``. A failed positive control has no subject that a reader knows."""
    return seen if subject == CONTROL else f"{subject}: {seen}"


@dataclass
class _ObjectJudge(Judge):
    """The judge that `about` returns."""

    about: ObjectRef | None = None
    related: tuple[ObjectRef, ...] = ()
    name: str = ""

    def _record(self, finding: Finding) -> None:
        super()._record(self._with_objects(finding))

    def _with_objects(self, finding: Finding) -> Finding:
        if finding.subject == CONTROL:
            return finding
        if finding.is_failed and not finding.name:
            finding = replace(finding, name=self.name)

        ref = finding.object or self.about or ObjectRef.for_name(finding.name or finding.subject)
        others = [other for other in (*self.related, *finding.related) if other != ref]
        return replace(finding, object=ref, related=tuple(dict.fromkeys(others)))


def _abridged(finding: Finding) -> Finding:
    """Returns what a record keeps of a finding that did not fail. It has many of these, and needs little of each."""
    name = ""
    code = finding.code
    if finding.is_passed:
        code = ""
    elif finding.is_inconclusive:
        name = finding.name
        # The values in a code may name other teams, and only a failure needs them for its identity.
        code = code.partition(":")[0]

    return Finding(
        finding.subject,
        finding.verdict,
        finding.seen,
        name=name,
        code=code,
        object=finding.object,
        related=finding.related,
    )


def about(judge: Judge, obj: object, *related: object, name: str = "") -> Judge:
    """Returns a judge that adds to the same findings, with ``obj`` as the object of those whose subject is a text.

    ``related`` follow the related objects that ``judge`` already has. If ``obj`` is None, a finding is about its own
    name. Positive controls belong to the whole check, and get no object. ``name`` is the `Finding.name` of the
    violations that have none.
    """
    scoped = _ObjectJudge(**vars(judge))
    scoped.about = ref_of(obj)
    scoped.name = name or scoped.name
    scoped.related += tuple(filter(None, map(ref_of, related)))
    return scoped


def passed_reason(findings: Sequence[Finding], count: Mapping[str, int]) -> str:
    """Returns a text such as ``passed for 12 subjects; 3 skipped: …``. ``count`` is the number of subjects by
    verdict."""
    passed = count.get(Verdict.PASSED, 0)
    skipped = count.get(Verdict.NOT_EVALUATED, 0)
    reason = f"passed for {passed} {noun_for(passed, 'subject')}"
    if not skipped:
        return reason

    return f"{reason}; {skipped} skipped: {skipped_subjects(findings)}".removesuffix(": ")


def skipped_subjects(findings: Sequence[Finding]) -> str:
    """Returns the first skipped subjects, grouped by their reason."""
    by_reason = grouped((f.seen, f.subject) for f in findings if f.verdict is Verdict.NOT_EVALUATED)
    # A rare reason is the more surprising one.
    groups = sorted(by_reason.items(), key=lambda group: len(group[1]))
    parts = [f"{listed(subjects, LISTED)} ({reason})" for reason, subjects in groups[:LISTED]]
    remaining = sum(len(subjects) for _, subjects in groups[LISTED:])
    if remaining:
        parts.append(f"{remaining} more for other reasons")
    return "; ".join(parts)


def add_table_rows(judge: Judge, name: str, rows: Sequence[dict[str, Any]]) -> None:
    """Appends to a table of `Judge.table`. The rows are not copied, so the caller can fill in a result later."""
    judge.tables.setdefault(name, []).extend(rows)
