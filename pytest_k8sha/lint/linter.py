"""Manifests in, findings out. Nothing is sent to a cluster."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from pytest_k8sha import _gc
from pytest_k8sha.chaos.lint import linter
from pytest_k8sha.chaos.lint.finding import Finding
from pytest_k8sha.lint import fixes, objects, rules
from pytest_k8sha.lint.manifest_set import ManifestSet, usual_namespace

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from pytest_k8sha.chaos.lint.finding import Rule
    from pytest_k8sha.lint.files import Texts
    from pytest_k8sha.lint.objects import Manifest
    from pytest_k8sha.workloads.model import RuleResult

NOTHING_EVALUATED = 5


@dataclass(slots=True)
class Result(linter.Result):
    """What was found in some manifests. ``unknown``: what the rules could not decide, by check, subject and reason."""

    tool: ClassVar[str] = "k8sha lint"
    subject: ClassVar[str] = "object"

    unknown: list[tuple[str, str, str]] = field(default_factory=list)
    judged: int = 0

    @property
    def unreadable(self) -> bool:
        """Whether something could not be read at all."""
        return any(f.rule is objects.UNREADABLE for f in self.findings)

    @property
    def exit_code(self) -> int:
        """2 when something could not be read, 1 with errors, 5 when no rule had anything to judge, else 0."""
        if self.unreadable or self.count("error"):
            return 2 if self.unreadable else 1
        return 0 if self.judged or self.findings else NOTHING_EVALUATED

    def catalogue(self) -> list[Rule]:
        """The rules of the findings."""
        every = {f.rule.id: f.rule for f in [*self.findings, *self.allowed]}
        return [every[id_] for id_ in sorted(every)]


@_gc.paused()
def lint(texts: Texts, *, namespace: str = "", strict: bool = False) -> Result:
    """Judges the manifests of all texts together. ``namespace`` is that of the objects that name none, by default the
    one that the others name. ``strict`` makes every warning an error."""
    result = Result(files=len(texts.texts))
    rule = objects.UNREADABLE
    findings = [
        Finding(p.path, p.line, int(p.line > 0), rule, rule.severity, p.field, p.message, rule.remedy)
        for p in texts.problems
    ]
    documents = [objects.read(text) for text in texts.texts]
    findings += [finding for document in documents for finding in document.findings]
    manifests = [manifest for document in documents for manifest in document.manifests]
    broken = {finding.path for finding in findings if finding.rule in {objects.UNREADABLE, objects.REFUSED}}
    result.objects = len(manifests)
    for together, complete in _applied_together(manifests, broken):
        applied = ManifestSet(together, namespace or usual_namespace(together), complete)
        findings += _judge(applied, result)
    if strict:
        findings = [replace(f, severity="error") if f.severity == "warning" else f for f in findings]
    lines = {text.path: linter.split(text.text)[0] for text in texts.texts if "k8sha" in text.text}
    by_path: dict[str, list[Finding]] = {}
    for finding in findings:
        by_path.setdefault(finding.path, []).append(finding)
    for path, file_findings in by_path.items():
        file_findings.sort(key=lambda f: (f.line, f.column, f.rule.id))
        result.findings += [finding for finding in file_findings if finding.rule is objects.UNREADABLE]
        judged = [finding for finding in file_findings if finding.rule is not objects.UNREADABLE]
        kept, allowed = linter.apart_by_comments(judged, lines.get(path, []))
        result.findings += kept
        result.allowed += allowed
    return result


def _applied_together(manifests: Sequence[Manifest], broken: set[str]) -> Iterator[tuple[Sequence[Manifest], bool]]:
    """The manifests in sets that one cluster can hold, and whether none of the ``broken`` files belongs to the set.
    Where two files have the same object, they are alternatives, such as one for each environment: the folders are
    judged apart, and so are the files of a folder that has both."""
    if _are_distinct(manifests):
        yield manifests, not broken
        return
    folders: dict[Path, list[Manifest]] = {}
    for manifest in manifests:
        folders.setdefault(Path(manifest.path).parent, []).append(manifest)
    for folder, members in folders.items():
        if _are_distinct(members):
            yield members, all(Path(path).parent != folder for path in broken)
        else:
            yield from ((list(group), path not in broken) for path, group in groupby(members, lambda m: m.path))


def _are_distinct(manifests: Iterable[Manifest]) -> bool:
    """Whether no two files have the same object."""
    paths: dict[tuple[str, str, str], str] = {}
    return all(paths.setdefault((m.kind, m.namespace, m.name), m.path) == m.path for m in manifests)


def _judge(applied: ManifestSet, result: Result) -> Iterator[Finding]:
    manifests = {f"{m.kind} {m.data['metadata'].get('namespace', '')}/{m.name}": m for m in applied.manifests}
    for check, judged in rules.judge(applied):
        if judged.ok is None:
            if judged.open:
                result.unknown.append((check, judged.subject, judged.seen))
            continue
        result.judged += 1
        if not judged.ok:
            subject = " ".join(judged.subject.split()[:2])
            yield _finding(manifests[subject], rules.rule_of(check), judged)


def _finding(manifest: Manifest, rule: Rule, judged: RuleResult) -> Finding:
    node, _ = manifest.node(judged.field or "metadata.name")
    line, column = node.key_place
    source = f" (from {manifest.source})" if manifest.source else ""
    return Finding(
        manifest.path,
        line,
        column,
        rule,
        rule.severity,
        judged.field,
        f"{judged.subject}: {judged.seen}{source}",
        judged.remedy or rule.remedy,
        edits=fixes.edits_for(manifest, rule.id, judged),
    )
