"""The result of a rule for one subject."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any, Self, TypedDict, Unpack

from pytest_k8sha.core.assertions.truth import Conclusion, is_true
from pytest_k8sha.core.fix import Fix  # noqa: TC001 - `results.fields` reads the annotation
from pytest_k8sha.core.model import ObjectRef, Purpose, Verdict

NOT_APPLICABLE = "not-applicable"
"""The code of a subject that was read, and is exempt from the rule."""

ROUTE = "route "
"""Starts an item of `Finding.targets` that names a broken route, and not an open connection."""


@dataclass(frozen=True)
class Location:
    """Where the cause of a finding is, or where its remedy applies.

    ``field`` is a path in the finding's object, such as ``spec.template.spec.containers[name=web].image``. ``line``
    counts from 1, in ``file`` or else in the text of the field.
    """

    field: str = ""
    file: str = ""
    line: int = 0
    source: Any = dataclasses.field(default=None, compare=False, repr=False)
    """The parsed input, from which the linter gets the position in a file. It is not stored."""

    def as_dict(self) -> dict[str, Any]:
        return {
            key: value
            for key, value in (("field", self.field), ("file", self.file), ("line", self.line))
            if value
        }


@dataclass(frozen=True)
class RootCause:
    """The object that causes a finding about another object. Findings with the same ``name`` and ``object`` are one
    problem, whatever their checks::

        RootCause("priority-class-missing", "PriorityClass high does not exist", "Create it.", ref)

    Give it to a finding only if ``remedy`` alone removes that finding. It is not part of the finding's identity.
    """

    name: str
    """The id of the entry in the to-do list, such as ``too-few-nodes``. It never changes."""
    title: str
    """States the fact. Every affected team reads it, so it does not name the affected objects."""
    remedy: str
    object: ObjectRef | None = None
    """None for a fact about the whole cluster."""

    def as_dict(self) -> dict[str, Any]:
        fields: dict[str, Any] = {"name": self.name, "title": self.title, "remedy": self.remedy}
        if self.object:
            fields["object"] = self.object.as_dict()
        return fields


class Details(TypedDict, total=False):
    """The optional parts of a finding. `Finding` describes most of them."""

    about: object
    """The finding's object, if the subject is a text."""
    related: Iterable[object]
    field: str
    rule: str
    remedy: str
    name: str
    cause: str
    code: str
    namespace: str
    team: str
    fix: Fix | None
    targets: tuple[str, ...]
    symptom_of: str
    suggestion: bool
    variant: str
    replay: str
    no_fix_reason: str
    title: str
    caused_by: RootCause | None


@dataclass(frozen=True)
class Finding(Conclusion):
    """The result for one subject. Create it with `passed`, `failed`, `inconclusive` or `skipped`::

        Finding.failed(deployment, "it has one replica", code="single-replica", field="spec.replicas")

    The subject is a Kubernetes object, an `ObjectRef`, a value with the attribute ``ref``, or a text. Reports use only
    ``object``, ``related`` and ``code`` to group findings and assign them to teams. The messages are for people:
    ``seen`` is the observed state, ``rule`` the requirement, and ``cause`` is ``seen`` without the details that change
    from run to run.

    A failed finding is identified by its check, its ``name`` and ``code``, the cause code: ``single-replica``, or with
    the Kubernetes values that distinguish two findings, ``missing-request:cpu``. A code never changes. ``name`` is
    needed only where ``subject`` has parts that change, such as the nodes of pods.

    A finding without a code is identified by ``cause``, or else by its message, ignoring pod names, dates and measured
    values. When you add a code, keep the message unchanged while exceptions without that code exist. For a bundled
    check, also add the message to ``pytest_k8sha/core/upgrade/finding_texts.toml``.
    """

    subject: str
    verdict: Verdict
    seen: str
    rule: str = ""
    remedy: str = ""
    name: str = ""
    cause: str = ""
    _: dataclasses.KW_ONLY
    code: str = ""
    namespace: str = ""
    """The namespace that the finding concerns, if that is not the namespace of ``object``."""
    team: str = ""
    """The team that owns the object, where it differs from the owner of the namespace."""
    fix: Fix | None = dataclasses.field(default=None, compare=False)
    targets: tuple[str, ...] = ()
    """For open connections, each workload with its open ports: ``shop/db: TCP 5432``. For an Ingress or a route of the
    Gateway API, each broken host and path. Not part of the identity."""
    object: ObjectRef | None = dataclasses.field(default=None, compare=False)
    related: tuple[ObjectRef, ...] = dataclasses.field(default=(), compare=False)
    """Other objects that are involved, such as the workloads of a budget, or the binding that grants a permission."""
    location: Location = dataclasses.field(default=Location(), compare=False)
    symptom_of: str = dataclasses.field(default="", compare=False)
    """The cause whose remedy also resolves this finding, where that does not follow from its code."""
    suggestion: bool = dataclasses.field(default=False, compare=False)
    """Whether the violation has no consequence on this cluster, which ``seen`` explains. The check still fails, but
    the finding is listed as a suggestion, and does not count with ``--fail-on problems``."""
    variant: str = dataclasses.field(default="", compare=False)
    """Selects a more specific title of its cause, without a change of its identity."""
    replay: str = dataclasses.field(default="", compare=False)
    """For a problem of a fault search, the command that runs the test with the faults that show it."""
    no_fix_reason: str = dataclasses.field(default="", compare=False)
    """Why it has no ``fix``, if findings with its cause usually have one."""
    title: str = dataclasses.field(default="", compare=False)
    """Replaces the title of its cause with the specific fact, such as ``{object} can read every Secret``."""
    caused_by: RootCause | None = dataclasses.field(default=None, compare=False)
    severity: str | None = None
    """For the finding of a lint rule, a severity that replaces that of the rule."""
    purpose: Purpose | None = dataclasses.field(default=None, compare=False)
    """Set when it is recorded, if its object is the cluster DNS, an entry point or a database."""
    since: str = ""
    """Set by reports: when an earlier run first reported it. Empty if it is new, or if the run was not compared."""
    accepted: str = ""
    """Set by reports: until when, by whom and why an exception accepts it. No check or record can set it."""

    @staticmethod
    def passed(subject: Any, seen: str = "", **details: Unpack[Details]) -> Finding:
        """The subject complies with the rule."""
        return _create(Verdict.PASSED, subject, seen, details)

    @staticmethod
    def failed(subject: Any, seen: str, **details: Unpack[Details]) -> Finding:
        """The subject violates the rule."""
        return _create(Verdict.FAILED, subject, seen, details)

    @staticmethod
    def inconclusive(subject: Any, seen: str, **details: Unpack[Details]) -> Finding:
        """The rule applies, but its result is unknown. ``seen`` gives the reason."""
        return _create(Verdict.INCONCLUSIVE, subject, seen, details)

    @staticmethod
    def skipped(subject: Any, seen: str, **details: Unpack[Details]) -> Finding:
        """The subject was not evaluated. ``seen`` gives the reason. Its earlier findings stay open."""
        return _create(Verdict.NOT_EVALUATED, subject, seen, details)

    @staticmethod
    def not_applicable(subject: Any, reason: str, **details: Unpack[Details]) -> Finding:
        """The subject was read, and the rule does not apply to it. Like `skipped`, but closes its earlier findings."""
        details["code"] = NOT_APPLICABLE
        return _create(Verdict.NOT_EVALUATED, subject, reason, details)

    @staticmethod
    def that(condition: bool, subject: Any, seen: str, **details: Unpack[Details]) -> Finding:  # noqa: FBT001
        """`passed` if ``condition`` is true, and `failed` otherwise."""
        verdict = Verdict.PASSED if is_true(condition) else Verdict.FAILED
        return _create(verdict, subject, seen, details)

    @property
    def is_passed(self) -> bool:
        return self.verdict is Verdict.PASSED

    @property
    def is_failed(self) -> bool:
        return self.verdict is Verdict.FAILED

    @property
    def is_inconclusive(self) -> bool:
        return self.verdict is Verdict.INCONCLUSIVE

    def as_inconclusive(self, reason: str) -> Finding:
        """Returns the finding with an unknown result."""
        return replace(self, verdict=Verdict.INCONCLUSIVE, seen=reason)

    def as_dict(self) -> dict[str, Any]:
        """Returns the finding as a record stores it, without the optional fields that are empty."""
        fields: dict[str, Any] = {
            "subject": self.subject,
            "verdict": str(self.verdict),
            "seen": self.seen,
            "rule": self.rule,
            "remedy": self.remedy,
        }
        optional = {
            "name": self.name,
            "cause": self.cause,
            "code": self.code,
            "namespace": self.namespace,
            "team": self.team,
            "targets": list(self.targets),
            "fix": self.fix and self.fix.as_dict(),
            "object": self.object and self.object.as_dict(),
            "related": [ref.as_dict() for ref in self.related],
            "location": self.location.as_dict(),
            "symptom_of": self.symptom_of,
            "suggestion": self.suggestion,
            "variant": self.variant,
            "replay": self.replay,
            "no_fix_reason": self.no_fix_reason,
            "title": self.title,
            "caused_by": self.caused_by and self.caused_by.as_dict(),
            "since": self.since,
            "accepted": self.accepted,
        }
        for key, value in optional.items():
            if value:
                fields[key] = value
        return fields


class Subject(str):
    """The subject of a finding as a text that keeps its object, for code that uses the text as a key or passes it on.

    It is a `str`, so that the same value serves as a key, in a message and in a record. `ref_of` reads its ``ref``.
    ``subject`` and ``about`` are as for `Finding.failed`. A text that is derived from it has no object.
    """

    __slots__ = ("ref",)
    ref: ObjectRef | None

    def __new__(cls, subject: object, about: object = None) -> Self:
        ref = ref_of(subject)
        self = super().__new__(cls, ref if ref and isinstance(subject, dict) else subject)
        self.ref = ref_of(about) or ref
        return self


def ref_of(value: object) -> ObjectRef | None:
    """Returns the reference to a subject. None for a text, which is never parsed."""
    if isinstance(value, dict) and "metadata" in value:
        return ObjectRef.of(value)
    ref = getattr(value, "ref", value)
    return ref if isinstance(ref, ObjectRef) else None


def _required_ref(value: object) -> ObjectRef:
    ref = ref_of(value)
    if ref is None:
        raise TypeError(f"expected a Kubernetes object or an ObjectRef, not {type(value).__name__}")
    return ref


def _create(verdict: Verdict, subject: object, seen: str, details: Details) -> Finding:
    fields: dict[str, Any] = dict(details)
    about = fields.pop("about", None)
    ref = ref_of(subject)
    related = fields.pop("related", None)
    if related:
        fields["related"] = tuple(dict.fromkeys(map(_required_ref, related)))

    field = fields.pop("field", "")
    if field:
        fields["location"] = Location(field)

    text = str(ref if ref and isinstance(subject, dict) else subject)
    return Finding(
        text, verdict, seen, object=ref if about is None else _required_ref(about), **fields
    )
