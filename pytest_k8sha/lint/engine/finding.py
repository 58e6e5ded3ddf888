"""Lint rules, which have stable ids, and findings, which have a line and a column.

A rule makes a `LintFinding` in one of two ways, depending on what it reads:

- A rule about what objects *mean* reads plain dictionaries, and so can also run on a cluster. It yields `Rule.failed`
  with a cause code and a `FieldPath`, and the linter looks up the line. The rules that `lint_rule` declares do this.
- A rule about how a file is *written* reads YAML nodes, and calls `Report.add`. It can point at a key or at its value,
  attach the edits of ``--fix``, and keep a later rule from reporting the same node. The schema check of both linters
  and the rules of ``k8sha chaos lint`` do this.
"""

from __future__ import annotations

import re
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, cast

from pytest_k8sha.core import finding as core
from pytest_k8sha.core.model import ObjectRef, Purpose, Verdict

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node

Severity = Literal["error", "warning", "note"]


DOCUMENT, LINT_DOCUMENT = "docs/chaos-lint.md", "docs/lint-rules.md"
"""The generated rule references of ``k8sha chaos lint`` and ``k8sha lint``."""

UNCHECKED = frozenset({"not-rendered", "no-manifests"})
"""The cause codes of LNT-001 for a template, and for a file or folder of another program."""


@dataclass(frozen=True)
class FieldPath:
    """The field of an object or of a parsed file that a finding is about. The linter derives its line from that::

        containers = FieldPath(pod, ("spec", "containers"))
        image = containers / 0 / "image"

    ``line`` counts from 0 within the field's text; None stands for the field itself.
    """

    obj: dict[str, Any]
    path: tuple[str | int, ...] = ()
    container: str = ""
    line: int | None = None
    node: Node | None = None
    """In a configuration file, the parsed YAML at which ``path`` starts; by default its root."""
    file: Any = None
    """In a configuration file that is not YAML, the `TextFile` that has ``line``."""

    def __truediv__(self, step: str | int) -> FieldPath:
        return FieldPath(self.obj, (*self.path, step), self.container)

    def at_line(self, line: int) -> FieldPath:
        return replace(self, line=line)

    def find(self, root: Node) -> Node:
        """Returns the node of the field, or else its nearest ancestor that exists."""
        node = self.node or root
        for step in self.path:
            child = node.child(step)
            if child is None:
                break
            node = child
        return node


@dataclass(frozen=True, slots=True, eq=False)
class Rule:
    """A lint rule. Its ``id``, which `Finding.rule` holds, is stable and never reused::

        NO_BACKUP = Rule(
            "EXA-001", "warning", "A cache without a backup", "Its data is lost with its pod.", "set spec.backup"
        )

    ``fix`` describes what ``--fix`` does, and is empty if a person must decide. ``page`` is the rule's documentation,
    if that is not a section of a generated reference. An error of an LNT rule proves that something is broken: it is
    refused, or can never start, route, fire or restore. ``not_broken`` has the cause codes of the errors that do not,
    and of the warnings that are only advice. ``broken_warnings`` has those of the warnings that prove it too."""

    id: str
    severity: Severity
    title: str
    why: str
    remedy: str
    fix: str = ""
    page: str = ""
    not_broken: tuple[str, ...] = ()
    broken_warnings: tuple[str, ...] = ()

    def __str__(self) -> str:
        return self.id

    @property
    def anchor(self) -> str:
        """Where the documentation explains the rule."""
        document = LINT_DOCUMENT if self.id.startswith("LNT-") else DOCUMENT
        return self.page or f"{document}#{self.id.lower()}"

    def failed(
        self,
        code: str,
        at: FieldPath,
        message: str,
        remedy: str = "",
        severity: Severity | None = None,
    ) -> core.Finding:
        """Returns a violation with a cause code. ``remedy`` and ``severity`` replace those of the rule. The texts may
        name programs, variables, users and paths, but never quote a script or a value, which may contain a password."""
        is_object = "kind" in at.obj and isinstance(at.obj.get("metadata"), dict)
        ref = ObjectRef.of(at.obj) if is_object else None

        file = at.file.name if at.file else ""
        line = 0 if at.line is None else at.line + 1
        location = core.Location(_dotted(at.path), file, line, _Origin(self, at))

        return core.Finding(
            str(ref or file),
            Verdict.FAILED,
            message,
            self.id,
            remedy or self.remedy,
            code=code,
            object=ref,
            location=location,
            severity=severity,
        )

    def finding(self, path: str, line: int, column: int, field: str, message: str) -> LintFinding:
        """Returns a finding with this rule's severity and remedy."""
        return LintFinding(path, line, column, self, self.severity, field, message, self.remedy)


class _Origin(NamedTuple):
    """What `Rule.failed` keeps in the ``location`` of a finding."""

    rule: Rule
    at: FieldPath


def _dotted(path: tuple[str | int, ...]) -> str:
    """Formats the steps to a field, as in ``spec.containers[0].image``."""
    steps = [f"[{step}]" if isinstance(step, int) else f".{step}" for step in path]
    return "".join(steps).removeprefix(".")


def without_indexes(path: str) -> str:
    """Returns the path of a field without the positions in lists, which change when an item is inserted."""
    return re.sub(r"\[\d+\]", "[]", path)


def source_of(finding: core.Finding) -> FieldPath:
    """Returns the field that was passed to `Rule.failed`."""
    return cast("_Origin", finding.location.source).at


def _rule_of(finding: core.Finding) -> Rule:
    return cast("_Origin", finding.location.source).rule


def severity_of(finding: core.Finding) -> Severity:
    """Returns the severity of a lint rule's finding: its own, or else that of its rule."""
    return cast("Severity", finding.severity or _rule_of(finding).severity)


def moved(finding: core.Finding, at: FieldPath, prefix: str = "") -> core.Finding:
    """Returns a lint rule's finding for another field, with a prefix before its message."""
    severity = cast("Severity | None", finding.severity)
    return _rule_of(finding).failed(
        finding.code, at, prefix + finding.seen, finding.remedy, severity
    )


@dataclass(frozen=True, slots=True)
class Edit:
    """Replaces the text from ``start`` to ``end`` with ``text``. Positions are (line, column), counted from 0."""

    start: tuple[int, int]
    end: tuple[int, int]
    text: str


@dataclass(frozen=True, slots=True)
class LintFinding:
    """One violation of a rule, at a position in a file. ``line`` and ``column`` count from 1, and are 0 if there is no
    position."""

    path: str
    line: int
    column: int
    rule: Rule
    severity: Severity
    field: str
    message: str
    remedy: str
    edits: tuple[Edit, ...] = ()
    code: str = ""
    """The cause code, where the rule is a check."""
    object: ObjectRef | None = None
    _: KW_ONLY
    outcome: core.Finding | None = None
    """The finding as it would be on a cluster, where the rule is a check. ``purpose`` is that of its workload."""
    purpose: Purpose | None = None
    occurrence: int = 1
    """Counts the objects that one rendering of a template gives this finding."""
    has_placeholder: bool = False
    """Whether the value may be replaced, or the object completed, before it is applied."""
    strict: bool = False
    """Whether it is a warning that ``--strict`` made an error."""
    id: str = ""
    """Identifies it across runs. `pytest_k8sha.lint.results` sets this field and the following ones."""
    cause: str = ""
    has_broken_cause: bool = False
    accepted: str = ""
    expired: bool = False
    new: bool | None = None
    """None without a baseline."""

    @staticmethod
    def of(
        finding: core.Finding, path: str, position: tuple[int, int], field: str, message: str
    ) -> LintFinding:
        """Places a lint rule's finding at a line and column."""
        rule = _rule_of(finding)
        severity = severity_of(finding)
        is_certain = finding.code.partition(":")[0] in rule.broken_warnings
        return LintFinding(
            path,
            *position,
            rule,
            severity,
            field,
            message,
            finding.remedy,
            code=finding.code,
            object=finding.object,
            has_broken_cause=is_certain and severity == "warning",
        )

    @property
    def own_severity(self) -> Severity:
        """The severity without ``--strict``."""
        return "warning" if self.strict else self.severity

    @property
    def position(self) -> tuple[str | int, ...]:
        """What is the same for a finding that several overlays share."""
        return (
            self.path,
            self.line,
            self.column,
            self.field,
            self.rule.id,
            self.code,
            self.severity,
            self.occurrence,
        )

    @property
    def is_unchecked(self) -> bool:
        """Whether it is about input that could not be checked, and that may well be correct."""
        return self.code in UNCHECKED or self.has_placeholder

    @property
    def broken(self) -> bool:
        """Whether the files prove that something is refused, or can never start, route, fire or restore."""
        if not self.rule.id.startswith("LNT-") or self.own_severity != "error":
            return self.has_broken_cause
        return not self.is_unchecked and self.code.partition(":")[0] not in self.rule.not_broken

    @property
    def fixable(self) -> bool:
        """Whether ``--fix`` can write the remedy."""
        return bool(self.edits)

    def as_dict(self) -> dict[str, Any]:
        """Returns the finding for JSON output. Keys that do not apply are left out."""
        data: dict[str, Any] = {
            "path": self.path,
            "line": self.line,
            "column": self.column,
            "rule": self.rule.id,
            "severity": self.severity,
            "field": self.field,
            "message": self.message,
            "remedy": self.remedy,
            "documentation": self.rule.anchor,
            "fixable": self.fixable,
        }
        if self.code:
            data["code"] = self.code
        if self.object:
            data["object"] = self.object.as_dict()
        if self.outcome is not None and self.outcome.targets:
            data["targets"] = list(self.outcome.targets)
        if self.id:
            data.update(id=self.id, cause=self.cause, broken=self.broken)
        if self.strict:
            data["own_severity"] = self.own_severity
        if self.accepted:
            data["accepted"] = self.accepted
        if self.new is not None:
            data["new"] = self.new
        return data

    def __str__(self) -> str:
        where = f"{self.path}:{self.line}:{self.column}" if self.line else self.path
        message = f"{self.field}: {self.message}" if self.field else self.message
        return f"{where}: {self.severity}: {self.rule.id} {message}"


@dataclass
class Report:
    """Collects the findings of one file. A node that one rule has explained is not reported again as unknown."""

    path: str
    lines: list[str] = field(default_factory=list)
    newline: str = "\n"
    findings: list[LintFinding] = field(default_factory=list)
    explained: set[int] = field(default_factory=set)
    excused: set[tuple[int, str]] = field(default_factory=set)
    api: str = "the API"
    """The name of the API whose schema applies, for messages."""
    units: dict[str, str] = field(default_factory=dict)
    """An example unit for each string field that needs one. Quoting a bare number there would not fix it."""

    def add(
        self,
        rule: Rule,
        node: Node | None,
        message: str,
        *,
        key: bool = False,
        remedy: str = "",
        severity: Severity | None = None,
        edits: tuple[Edit, ...] = (),
        code: str = "",
    ) -> LintFinding:
        """Adds and returns a finding at the value of ``node``, or at its key if ``key`` is set. Without a node, the
        finding is about the whole file."""
        place = (0, 0)
        name = ""
        if node is not None:
            place = node.key_place if key else node.place
            name = node.field

        severity = severity or rule.severity
        remedy = remedy or rule.remedy
        finding = LintFinding(self.path, *place, rule, severity, name, message, remedy, edits, code)
        self.findings.append(finding)
        return finding

    def excuse(self, node: Node, name: str) -> None:
        """Suppresses the finding that ``name`` is missing from ``node``, because another rule covers it."""
        self.excused.add((id(node), name))

    def explain(self, node: Node) -> None:
        """Marks a node as already dealt with."""
        self.explained.add(id(node))
