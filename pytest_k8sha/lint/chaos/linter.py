"""Lints experiment files without a cluster. Each chaos engine adds its rules as a `ManifestLinter`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.experiments.faults import terms
from pytest_k8sha.lint.chaos import k8sha_experiment
from pytest_k8sha.lint.engine import documents, fixer, source, structure
from pytest_k8sha.lint.engine.documents import UNREADABLE, objects, version_and_kind
from pytest_k8sha.lint.engine.finding import LintFinding, Report, Rule
from pytest_k8sha.lint.engine.result import LintResult, split

if TYPE_CHECKING:
    from types import ModuleType

    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.shapes import Bundle

PASSES = 20
"""The maximum number of passes of ``--fix``. Several are needed, because an experiment is edited before it is moved
into a Schedule."""

Identity = tuple[str, str, str]
"""The kind, namespace and name of an object."""


@dataclass(frozen=True)
class ManifestLinter:
    """The rules of ``k8sha chaos lint`` for the manifests of one API group.

    ``check`` reads the YAML nodes of an object, and adds its findings to the report::

        ENDLESS = Rule("EXA-001", "error", "A fault without a duration", "It never ends.", "set spec.duration")

        def check(report, root, schemas, has_anchors):
            if root.text("apiVersion") != "chaos.example.com/v1":
                return None
            if not root.text("spec", "duration"):
                report.add(ENDLESS, root, "it has no duration")
            return "Fault", root.text("metadata", "namespace") or "", root.text("metadata", "name") or ""

        ManifestLinter("chaos.example.com", [ENDLESS], check)
    """

    group: str
    rules: Sequence[Rule]
    check: Callable[[Report, Node, Bundle | None, bool], Identity | None]
    """Lints one object and returns its identity, or None if the object belongs to another engine. The last two
    arguments are the schemas from ``--schemas``, and whether the document has YAML anchors."""
    load_schemas: Callable[[Path], Bundle] | None = None
    """Reads the CRDs in the ``--schemas`` folder. Raises `FileProblems` if there are none for this group."""
    sections: Mapping[str, str] = field(default_factory=dict)
    """Headings for the rule reference, by the first five characters of a rule id."""
    risk_rules: Mapping[str, Rule] = field(default_factory=dict)
    """The rule to suppress when an experiment accepts a preflight risk, by the name of the risk."""
    unique_name_rules: Mapping[str, Rule] = field(default_factory=dict)
    """For each kind whose names must be unique across namespaces, the rule that reports a duplicate."""
    note: str = ""
    """A sentence about this engine for the introduction of the rule reference."""

    def errors(
        self, texts: Iterable[tuple[str, str]], accept: Collection[str]
    ) -> list[FileProblem]:
        """Returns the errors that keep the engine's manifests from running. ``texts`` has the path and the text of each
        file, and ``accept`` the preflight risks that the caller accepts."""
        linter = Linter(accept=accept, engines=[self])

        problems = []
        for path, text in texts:
            for finding in linter.text(text, path):
                # The reader of an experiment reports the errors in its settings.
                is_about_settings = finding.rule in {k8sha_experiment.WRONG, k8sha_experiment.TERM}
                if finding.severity == "error" and not is_about_settings:
                    message = f"{finding.message} ({finding.rule.id}; {finding.remedy})"
                    problems.append(FileProblem(path, finding.line, finding.field, message))
        return problems


CHAOS_LINTERS: ExtensionPoint[ManifestLinter] = ExtensionPoint("ManifestLinter", ManifestLinter)


def load_schemas(folder: Path) -> Bundle:
    """Returns the schemas of the first engine that has CRDs in ``folder``. Raises `FileProblems` if none has."""
    problems: list[FileProblem] = []
    for linter in CHAOS_LINTERS:
        if linter.load_schemas is not None:
            try:
                return linter.load_schemas(folder)
            except FileProblems as error:
                problems += error.problems

    raise FileProblems(problems)


def rules_in(*modules: ModuleType) -> list[Rule]:
    """Returns the rules that the modules define or import."""
    return [
        value for module in modules for value in vars(module).values() if isinstance(value, Rule)
    ]


def rules() -> list[Rule]:
    """Returns all rules, sorted by id. Raises ValueError if two rules share an id."""
    by_id: dict[str, Rule] = {}
    engine_rules = [rule for linter in CHAOS_LINTERS for rule in linter.rules]
    for rule in [*rules_in(documents, k8sha_experiment, structure), *engine_rules]:
        if by_id.setdefault(rule.id, rule) is not rule:
            raise ValueError(f"two rules are {rule.id}")

    return [by_id[id_] for id_ in sorted(by_id)]


@dataclass(slots=True)
class Result(LintResult):
    """The findings in a set of experiment files. ``objects`` counts K8shaExperiments and engine manifests."""

    tool: ClassVar[str] = "k8sha chaos lint"
    subject: ClassVar[str] = "experiment"

    def catalogue(self) -> list[Rule]:
        return rules()


class Linter:
    """Lints texts and files in sequence, and remembers object names to detect duplicates."""

    def __init__(
        self,
        bundle: Bundle | None = None,
        *,
        strict: bool = False,
        accept: Collection[str] = (),
        engines: Iterable[ManifestLinter] = CHAOS_LINTERS,
    ) -> None:
        """``bundle`` replaces the engine's bundled schemas. ``strict`` turns warnings into errors. ``accept`` lists
        preflight risks (`experiments.faults.spec.RULES`) to accept in addition to those that the files accept."""
        self.bundle = bundle
        self.strict = strict
        self._accept = accept
        self._engines = list(engines)
        self.result = Result()
        self._seen: dict[tuple[str, str, str], str] = {}
        self._unique_names: dict[tuple[str, str], tuple[str, str]] = {}

    def text(self, text: str, path: str) -> list[LintFinding]:
        """Lints a text and returns its findings, which are also added to the result."""
        report = Report(path, *split(text))
        parsed, mistakes = tree.parse(text)
        report.findings += [documents.syntax_error(UNREADABLE, path, each) for each in mistakes]

        count = 0
        for document in parsed:
            for root in objects(document.root):
                if self._lint_object(report, root, document):
                    count += 1

        if not count and not report.findings:
            groups = [linter.group for linter in self._engines]
            message = f"the file contains no object of {' or '.join([*groups, terms.GROUP])}"
            report.add(k8sha_experiment.NOTHING, None, message)

        self.result.files += 1
        self.result.objects += count
        return self.result.add(_distinct(report.findings), text, strict=self.strict)

    def _lint_object(self, report: Report, root: Node, document: tree.Document) -> bool:
        """Lints one object, and returns whether it is an experiment."""
        accepted = k8sha_experiment.accepts(root)
        if k8sha_experiment.is_own(root):
            embedded = k8sha_experiment.check(report, root)
            if embedded:
                self._lint_manifest(report, embedded, document, accepted)
            return True

        match = self._lint_manifest(report, root, document, accepted)
        if match is None:
            return False

        k8sha_experiment.terms(report, root)
        self._report_collisions(report, root, *match)
        return True

    def _lint_manifest(
        self, report: Report, root: Node, document: tree.Document, accepted: Collection[str]
    ) -> tuple[ManifestLinter, Identity] | None:
        """Lints the manifest of an engine. Returns None if the object belongs to no engine."""
        first = len(report.findings)
        match = self._offer_to_engines(report, root, document)

        risks = {*self._accept, *accepted}
        dropped = {linter.risk_rules.get(risk) for linter in self._engines for risk in risks}
        findings = [finding for finding in report.findings[first:] if finding.rule not in dropped]

        # An edit would change the aliases too, or break SOPS' checksum.
        if document.shared or "sops" in root.entries:
            findings = [replace(finding, edits=()) for finding in findings]

        report.findings[first:] = findings
        return match

    def _offer_to_engines(
        self, report: Report, root: Node, document: tree.Document
    ) -> tuple[ManifestLinter, Identity] | None:
        """Calls the linter of each engine, until one recognizes the object."""
        if version_and_kind(report, root) is None:
            return None

        for linter in self._engines:
            has_schemas = self.bundle and self.bundle.group in {"", linter.group}
            bundle = self.bundle if has_schemas else None
            identity = linter.check(report, root, bundle, document.shared)
            if identity:
                return linter, identity
        return None

    def _report_collisions(
        self, report: Report, root: Node, linter: ManifestLinter, identity: Identity
    ) -> None:
        """Reports an object that was already defined, and a name that must be unique across namespaces but is not."""
        kind, namespace, name = identity
        node = root.get("metadata", "name")
        if not name or node is None:
            return

        location = f"{report.path}:{node.place[0]}"
        if identity in self._seen:
            # Separate files may be alternatives, but the documents of one file are applied together.
            in_other_file = not self._seen[identity].startswith(f"{report.path}:")
            message = f"{kind} {namespace or 'default'}/{name} is also in {self._seen[identity]}"
            report.add(
                k8sha_experiment.SAME, node, message, severity="warning" if in_other_file else None
            )

        self._seen.setdefault(identity, location)
        rule = linter.unique_name_rules.get(kind)
        if rule:
            first = self._unique_names.setdefault((kind, name), (namespace, location))
            first_namespace, first_location = first
            if first_namespace != namespace:
                message = f"{name!r} is also defined for another namespace in {first_location}"
                report.add(rule, node, message)


def _distinct(findings: list[LintFinding]) -> Iterable[LintFinding]:
    """Returns each finding once. Any other rule says more about a value than the pattern of its CRD."""
    explained = {(f.line, f.column) for f in findings if f.rule is not structure.PATTERN}
    unique = {}
    for finding in findings:
        place = (finding.line, finding.column)
        if finding.rule is not structure.PATTERN or place not in explained:
            unique[place, finding.rule.id, finding.message] = finding
    return unique.values()


def lint(paths: Iterable[Path], bundle: Bundle | None = None, *, strict: bool = False) -> Result:
    """Lints files and folders. What cannot be read is a finding."""
    linter = Linter(bundle, strict=strict)
    listing = source.listing(*paths)
    problems = list(dict.fromkeys(listing.problems))
    for path in listing.files:
        try:
            text = source.read(path)
        except FileProblems as error:
            problems += error.problems
        else:
            linter.text(text.replace("${namespace}", terms.ANY_NAMESPACE), str(path))

    linter.result.findings[:0] = [documents.unreadable(UNREADABLE, each) for each in problems]
    linter.result.files += len(problems)
    return linter.result


def fix_file(path: Path, bundle: Bundle | None = None) -> list[LintFinding]:
    """Applies every remedy that needs no decision, and returns the fixed findings. Skips an unreadable file. Raises
    `EnvironmentFailure` if the file cannot be written."""
    if not path.is_file():  # a pipe can be read only once
        return []

    fixed: list[LintFinding] = []
    for _ in range(PASSES):
        try:
            text = source.read(path)
        except FileProblems:
            break

        written = fixer.write(Linter(bundle).text(text, str(path)), partial(_is_safe, bundle))
        if not written:
            break
        fixed += written
    return fixed


def _is_safe(bundle: Bundle | None, old: str, new: str, findings: list[LintFinding]) -> bool:
    """Whether an edited text has the same documents, changes only the edited ones, and has no more errors."""
    before, _ = tree.parse(old)
    after, mistakes = tree.parse(new)
    if any(mistake.fatal for mistake in mistakes) or len(before) != len(after):
        return False

    for original, result in zip(before, after, strict=True):
        if not _is_edited(original.root, findings) and original.root.plain() != result.root.plain():
            return False

    return _count_errors(new, bundle) <= _count_errors(old, bundle)


def _is_edited(node: Node, findings: list[LintFinding]) -> bool:
    edits = [edit for finding in findings for edit in finding.edits]
    return any(edit.start[0] <= node.last_line and node.line <= edit.end[0] for edit in edits)


def _count_errors(text: str, bundle: Bundle | None) -> int:
    return sum(finding.severity == "error" for finding in Linter(bundle).text(text, ""))
