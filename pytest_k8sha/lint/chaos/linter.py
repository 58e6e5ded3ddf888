"""Lints experiment files without a cluster."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar

from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.experiments.faults import terms
from pytest_k8sha.lint.chaos import k8sha_experiment
from pytest_k8sha.lint.chaos.catalogue import rules
from pytest_k8sha.lint.engine import source, structure
from pytest_k8sha.lint.engine.documents import TWICE, UNREADABLE, objects, version_and_kind
from pytest_k8sha.lint.engine.finding import LintFinding, Report, Rule
from pytest_k8sha.lint.engine.result import LintResult, apart_by_comments, split
from pytest_k8sha.lint.for_systems.chaos_linters import CHAOS_LINTERS, Identity, ManifestLinter

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.shapes import Bundle

ANY_NAMESPACE = "my-namespace"
"""Stands for ``${namespace}``, which a test fills in. It has the same length, so findings keep their columns."""


@dataclass(slots=True)
class Result(LintResult):
    """The findings in a set of experiment files. ``objects`` counts K8shaExperiments and engine manifests."""

    tool: ClassVar[str] = "k8sha chaos lint"
    subject: ClassVar[str] = "experiment"

    @property
    def exit_code(self) -> int:
        """2 if a file could not be read, 1 if there are errors, 5 if there is no experiment, otherwise 0."""
        return super(Result, self).exit_code or (0 if self.objects else 5)

    def catalogue(self) -> list[Rule]:
        return rules()


class Linter:
    """Lints texts and files in sequence, and remembers object names to detect duplicates."""

    def __init__(
        self, bundle: Bundle | None = None, *, strict: bool = False, accept: Collection[str] = ()
    ) -> None:
        """``bundle`` replaces the engine's bundled schemas. ``strict`` turns warnings into errors. ``accept`` lists
        preflight risks (`experiments.faults.spec.RULES`) to accept in addition to those that the files accept."""
        self.bundle = bundle
        self.strict = strict
        self._accept = accept
        self.result = Result()
        self._seen: dict[tuple[str, str, str], str] = {}
        self._unique_names: dict[tuple[str, str], tuple[str, str]] = {}

    def file(self, path: Path) -> None:
        """Lints a file, and adds its findings to the result. A file that cannot be read is a finding."""
        try:
            text = source.read(path)
        except FileProblems as error:
            problem = error.problems[0]
            finding = UNREADABLE.finding(
                problem.path, problem.line, int(problem.line > 0), "", problem.message
            )
            self.result.findings.append(finding)
            self.result.files += 1
        else:
            self.text(text.replace("${namespace}", ANY_NAMESPACE), str(path))

    def text(self, text: str, path: str) -> list[LintFinding]:
        """Lints a text and returns its findings, which are also added to the result."""
        lines, newline = split(text)
        report = Report(path, lines, newline)
        documents, syntax_errors = tree.parse(text)
        for problem in syntax_errors:
            rule = UNREADABLE if problem.fatal or problem.invalid_value else TWICE
            report.findings.append(
                rule.finding(path, problem.line, problem.column, problem.field, problem.message)
            )

        count = 0
        for document in documents:
            for root in objects(document.root):
                if self._lint_object(report, root, document):
                    count += 1

        if not count and not report.findings:
            groups = [linter.group for linter in CHAOS_LINTERS]
            message = f"the file contains no object of {' or '.join([*groups, terms.GROUP])}"
            report.add(k8sha_experiment.NOTHING, None, message)

        kept, allowed = apart_by_comments(self._ordered(report.findings), lines)
        self.result.allowed += allowed
        self.result.findings += kept
        self.result.files += 1
        self.result.objects += count
        return kept

    def manifest(self, manifest: Mapping[str, Any], path: str = "manifest") -> list[LintFinding]:
        """Lints an object that has no file. Positions are meaningless then; use ``field``."""
        return self.text(json.dumps(manifest, default=str), path)

    def _lint_object(self, report: Report, root: tree.Node, document: tree.Document) -> bool:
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
        self, report: Report, root: tree.Node, document: tree.Document, accepted: Collection[str]
    ) -> tuple[ManifestLinter, Identity] | None:
        """Lints the manifest of an engine. Returns None if the object belongs to no engine."""
        first = len(report.findings)
        match = self._offer_to_engines(report, root, document)
        k8sha_experiment.drop_accepted(report, first, {*self._accept, *accepted})

        # An edit would change the aliases too, or break SOPS' checksum.
        if document.shared or "sops" in root.entries:
            report.findings[first:] = [
                replace(finding, edits=()) for finding in report.findings[first:]
            ]
        return match

    def _offer_to_engines(
        self, report: Report, root: tree.Node, document: tree.Document
    ) -> tuple[ManifestLinter, Identity] | None:
        """Calls the linter of each engine, until one recognizes the object."""
        if version_and_kind(report, root) is None:
            return None

        for linter in CHAOS_LINTERS:
            has_schemas = self.bundle and self.bundle.group in {"", linter.group}
            bundle = self.bundle if has_schemas else None
            identity = linter.check(report, root, bundle, document.shared)
            if identity:
                return linter, identity
        return None

    def _report_collisions(
        self, report: Report, root: tree.Node, linter: ManifestLinter, identity: Identity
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

    def _ordered(self, findings: list[LintFinding]) -> list[LintFinding]:
        """Returns each finding once, sorted by position."""
        explained = {(f.line, f.column) for f in findings if f.rule is not structure.PATTERN}
        unique = {}
        for finding in findings:
            place = (finding.line, finding.column)
            if finding.rule is structure.PATTERN and place in explained:
                continue  # another rule says more about this value than the pattern of the CRD

            key = (*place, finding.rule.id, finding.message)
            if self.strict and finding.severity == "warning":
                unique[key] = replace(finding, severity="error")
            else:
                unique[key] = finding

        return sorted(unique.values(), key=lambda f: (f.line, f.column, f.rule.id))


def lint(paths: Iterable[Path], bundle: Bundle | None = None, *, strict: bool = False) -> Result:
    """Lints files and folders (their ``*.yaml``, ``*.yml`` and ``*.json``)."""
    linter = Linter(bundle, strict=strict)
    for path in files(paths):
        linter.file(path)
    return linter.result


def files(paths: Iterable[Path]) -> list[Path]:
    """Expands folders to the manifests below them. Other paths are kept, even if they do not exist."""
    manifests: list[Path] = []
    for path in paths:
        if not path.is_dir():
            manifests.append(path)
            continue

        # A folder that cannot be listed, or that has no manifest, gets a path that is reported as unreadable.
        listing = source.listing(path)
        unlisted = [Path(problem.path) for problem in listing.problems]
        below = listing.files + unlisted
        manifests += below or [path / "*.yaml"]
    return list(dict.fromkeys(manifests))
