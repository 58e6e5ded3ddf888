"""Lints manifests and returns the findings. Nothing is sent to a cluster.

`lint` takes the texts that `files.read` returns through these steps:

1. `text_files` and `config_files` lint the configuration files of other programs. `objects` reads all other texts, and
   reports what the API server would reject.
2. `applied_sets` divides the objects into sets that are deployed together.
3. Each set gets the checks that also run on a cluster (`rules`), and the linter's own rules (`rule_runner`).
   The rules about a whole repository follow.
4. `origins` moves the findings about rendered manifests to their templates.
5. Comments such as ``# k8sha: allow LNT-003`` suppress findings.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import garbage_collection
from pytest_k8sha.core.text import listed, plural
from pytest_k8sha.lint import fixes, rule_runner, rules
from pytest_k8sha.lint.api_versions import class_of
from pytest_k8sha.lint.engine.documents import unreadable
from pytest_k8sha.lint.engine.finding import LintFinding, Rule
from pytest_k8sha.lint.engine.result import NOTHING_EVALUATED, LintResult, split
from pytest_k8sha.lint.for_systems import config_files, text_files
from pytest_k8sha.lint.for_systems.system_rules import rules_for
from pytest_k8sha.lint.manifest_rules import empty_selectors
from pytest_k8sha.lint.sources import objects, origins, refusals, skipped
from pytest_k8sha.lint.sources.applied_sets import applied_sets
from pytest_k8sha.lint.sources.unrendered import KIND, KUSTOMIZATIONS, text_of
from pytest_k8sha.lint.sources.variables import has_likely_placeholder
from pytest_k8sha.lint.tenants import definitions
from pytest_k8sha.lint.validation import REFUSED
from pytest_k8sha.lint.whole_set import Inputs, WholeSet
from pytest_k8sha.models.routes import unresolved_addresses
from pytest_k8sha.models.workloads.purposes import purposes

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import FileProblem
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.sources.files import Text, Texts
    from pytest_k8sha.lint.sources.manifest import Manifest
    from pytest_k8sha.lint.sources.roots import Rendering
    from pytest_k8sha.lint.sources.skipped import Skipped

NO_INPUT = "no-input"
"""The cause code of LNT-001 for a path that does not exist, and for standard input that cannot be read."""
_MANIFEST_KEY = re.compile(r"(?im)^[\s{\"-]*(apiVersion|kind)\b")
_CONTINUITY = re.compile(r"(?m)^(?:business_services|annual_drills|improvements|incidents):")
"""The top-level keys of the continuity files, except ``services``, which many other programs use."""


@dataclass(slots=True)
class Result(LintResult):
    """The result of linting. ``unknown`` holds the check, subject and reason of each inconclusive result. ``skipped``
    holds the files, releases and objects that no rule checked."""

    tool: ClassVar[str] = "k8sha lint"
    subject: ClassVar[str] = "object"

    unknown: list[tuple[str, str, str]] = field(default_factory=list)
    judged: int = 0
    skipped: list[Skipped] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    """Remarks about the exceptions and the baseline."""
    fail_on: str = "error"
    """``error`` or ``broken``."""
    compared: bool = False
    """Whether the findings were compared with a baseline. Only new ones fail then."""
    renderings: refusals.Renderings = field(default_factory=refusals.Renderings)
    has_unchecked_manifests: bool = False
    """Whether the input has a chart, a kustomization or a templated manifest that was not checked."""
    unresolved_addresses: list[str] = field(default_factory=list, kw_only=True)
    """The workloads and settings among ``unknown`` that name a Service that is not in the manifests."""

    @property
    def is_gate(self) -> bool:
        """Whether only some of the errors fail."""
        return self.compared or self.fail_on != "error"

    def fails(self, finding: LintFinding) -> bool:
        """Whether a finding fails a gate."""
        if finding.code == NO_INPUT:
            return True
        if finding.is_unchecked or finding.new is False:
            return False
        return finding.broken or self.fail_on == finding.severity

    def merged(self) -> Result:
        """Returns the result for people, which has a finding only once if several overlays share it."""
        first: dict[object, LintFinding] = {}
        findings = []
        for finding in self.findings:
            if first.setdefault((finding.position, finding.new), finding) is finding:
                findings.append(finding)
        return replace(self, findings=findings)

    @property
    def unread(self) -> set[str]:
        """The files that could not be read, and the templates, charts and kustomizations that were not rendered."""
        paths = {entry.name for entry in self.skipped if entry.type in {"chart", "kustomization"}}
        for finding in self.findings:
            if finding.rule is objects.UNREADABLE or finding.is_unchecked:
                paths.add(finding.path)
        return paths

    @property
    def nothing_checked(self) -> bool:
        return not (self.judged or self.findings or self.accepted)

    @property
    def missed_everything(self) -> bool:
        """Whether the input has manifests, and none of them was checked."""
        has_result = any(
            not finding.is_unchecked for finding in (*self.findings, *self.accepted, *self.allowed)
        )
        return self.has_unchecked_manifests and not (self.judged or has_result)

    @property
    def exit_code(self) -> int:
        """For a gate: 2 if an input does not exist, 1 if a finding fails, 5 if it missed everything, otherwise 0."""
        if not self.is_gate:
            return super().exit_code

        failing = [finding for finding in self.findings if self.fails(finding)]
        if any(finding.code == NO_INPUT for finding in failing):
            return 2
        if failing:
            return 1
        return NOTHING_EVALUATED if self.missed_everything else 0

    def remarks(self) -> list[str]:
        lines = [*self.notes, *skipped.summary(self.skipped)]
        if self.nothing_checked and self.objects:
            lines.append("nothing was checked: no rule applies to any of the objects")
        elif self.nothing_checked:
            lines.append("nothing was checked")

        if self.unresolved_addresses:
            settings = listed(list(dict.fromkeys(self.unresolved_addresses)), skipped.NAMED)
            lines.append(f"addresses of Services that are not in these manifests: {settings}")
        if self.unknown:
            results = plural(len(self.unknown), "result")
            lines.append(
                f"{results} unknown from the manifests alone: --format json gives the reasons"
            )
        if self.judged:
            checks = ", ".join(rules.NEED_A_CLUSTER)
            lines.append(f"not checked, because they need a cluster: {checks}")
        return lines

    def details(self) -> dict[str, Any]:
        unknown = [
            {"rule": rule, "subject": subject, "reason": reason}
            for rule, subject, reason in self.unknown
        ]
        return {
            "accepted": [finding.as_dict() for finding in self.accepted],
            "notes": self.notes,
            "skipped": [asdict(entry) for entry in self.skipped],
            "renderable": sorted(self.renderings.renderable),
            "unknown": unknown,
            "need_a_cluster": rules.NEED_A_CLUSTER,
        }


@garbage_collection.paused()
def lint(texts: Texts, *, namespace: str = "", strict: bool = False) -> Result:
    """Lints the manifests of all texts together. ``namespace`` applies to objects without one, and defaults to that of
    the other objects. ``strict`` turns warnings into errors."""
    result = Result(files=len(texts.texts), skipped=list(texts.skipped))
    findings = [_unreadable(problem) for problem in texts.problems]

    manifest_texts = _lint_text_files(texts.texts, result, findings)
    documents = [(text, _read(text, result)) for text in manifest_texts]
    manifests: list[Manifest] = []
    for _, document in documents:
        findings += [fixes.without_untested_edits(finding) for finding in document.findings]
        result.skipped += document.skipped
        manifests += document.manifests

    # So far, only configuration files are judged. Each counts as an object.
    result.objects = len(manifests) + result.judged
    result.skipped += _unchecked_config_map_keys(manifests)

    inputs = _inputs(manifest_texts, manifests, texts.renderings)
    incomplete = _incomplete_paths(documents, findings)
    for applied in applied_sets(documents, incomplete, namespace, all_rendered=texts.complete):
        findings += _lint_set(applied, inputs, result)

    for entry in inputs.rules:
        for rule in entry.repositories:
            findings += rule(texts, result.unknown)

    findings = origins.in_sources(texts.texts, findings, result.skipped)
    result.renderings = refusals.judge(texts.renderings)
    findings += result.renderings.refused.values()
    result.has_unchecked_manifests = _has_unchecked_manifests(texts, findings, result.skipped)

    contents = {text.path: text.text for text in texts.texts}
    for path, of_file in grouped((finding.path, finding) for finding in findings).items():
        # A finding may have been moved to a template, which is not among the texts.
        content = contents[path] if path in contents else text_of(Path(path))
        result.add(of_file, content, strict=strict)
    return result


def _unchecked_config_map_keys(manifests: Iterable[Manifest]) -> Iterator[Skipped]:
    """Yields the configuration files in ConfigMaps that no rule can check."""
    for manifest in manifests:
        if (manifest.group, manifest.kind) != ("", "ConfigMap"):
            continue

        for key, reason in text_files.unchecked_in(manifest.data).items():
            name = f"{key} in ConfigMap {manifest.name}"
            yield replace(manifest.as_skipped(reason), type="file", name=name, kind="")


def _inputs(
    texts: list[Text], manifests: list[Manifest], renderings: Iterable[Rendering]
) -> Inputs:
    by_kind = grouped(((manifest.group, manifest.kind), manifest.data) for manifest in manifests)
    system_rules = rules_for(text.text for text in texts)

    substituted = set()
    for text in texts:
        release = text.rendering.release if text.rendering else None
        if release is not None and release.variables is not None and not release.values:
            substituted.add(text.path)

    by_file = {str(file): each for each in renderings for file in each.package.manifests}
    return Inputs(by_kind, system_rules, substituted, by_file)


def _incomplete_paths(
    documents: list[tuple[Text, objects.Document]], findings: list[LintFinding]
) -> set[str]:
    """Returns the files that may have an object that the rules do not see."""
    unread = {finding.path for finding in findings if finding.rule is objects.UNREADABLE}
    incomplete = {text.path for text, document in documents if not document.complete}
    return unread | incomplete


def _has_unchecked_manifests(
    texts: Texts, findings: list[LintFinding], entries: list[Skipped]
) -> bool:
    """Whether the input has manifests that were not checked. Library charts, components and the templates of other
    programs do not count."""
    if any(rendering.obstacle for rendering in texts.renderings):
        return True

    templates = {finding.path for finding in findings if finding.is_unchecked}
    templates |= {entry.path for entry in entries if entry.reason == skipped.NEEDS_VALUE}
    # Such as web.yaml.j2.
    templates |= {entry.path for entry in texts.skipped if entry.type == "file"}

    contents = {text.path: text.text for text in texts.texts}
    return any(KIND.search(contents.get(path) or text_of(Path(path))) for path in templates)


def _unreadable(problem: FileProblem) -> LintFinding:
    """Returns the finding for an input that cannot be read, with a cause code for a folder and for a missing path."""
    path = problem.path
    finding = unreadable(objects.UNREADABLE, problem)
    if os.path.isdir(path):  # noqa: PTH112 - never raises
        return replace(finding, code="no-manifests")
    if Path(path).name in KUSTOMIZATIONS:
        finding = replace(
            finding, remedy="correct the kustomization, or add the file that it includes"
        )
    if os.path.lexists(path):
        return finding

    return replace(finding, code=NO_INPUT)


def _with_reason(finding: LintFinding, text: Text, lines: list[str]) -> LintFinding:
    """Marks a finding about a text that need not be a faulty manifest: a template, a patch, or the file of another
    program. Such a finding does not fail a gate."""
    near = lines[max(finding.line - 2, 0) : finding.line]
    if finding.rule is REFUSED and near and _may_be_completed(finding, text, near[-1]):
        return replace(finding, has_placeholder=True)
    if finding.rule is not objects.UNREADABLE:
        return finding

    # In an object, LNT-001 is about a variable.
    if finding.object or "{{" in "".join(near):
        return replace(finding, code="not-rendered")
    if text.explicit or _MANIFEST_KEY.search(text.text):
        return finding
    return replace(finding, code="no-manifests")


def _may_be_completed(finding: LintFinding, text: Text, line: str) -> bool:
    """Whether a rejected value may be replaced, or its object completed, before it is applied."""
    if text.group and text.group.followed:
        return False  # a release deploys the text as it is
    if has_likely_placeholder(line, finding.column):
        return True
    return finding.code in {"", "missing-field"} and text.may_be_patch


def _lint_text_files(
    texts: Iterable[Text], result: Result, findings: list[LintFinding]
) -> list[Text]:
    """Lints the configuration files that are not YAML, adds their findings, and returns what is left to read."""
    files = list[text_files.TextFile]()
    remaining = []
    for text in texts:
        extracted, rest = text_files.extract(text.path, text.text)
        files += [replace(file, byte_order_mark=text.byte_order_mark) for file in extracted]
        if not extracted or rest.strip():
            remaining.append(replace(text, text=rest))

    for file in files:
        reason = text_files.why_unchecked(file)
        if reason:
            result.skipped.append(skipped.Skipped("file", file.name, reason, file.name))
        else:
            result.judged += 1

    findings += text_files.findings_in(files)
    return remaining


def _read(text: Text, result: Result) -> objects.Document:
    """Reads the manifests of a text, or lints it as the configuration file of a system."""
    findings = config_files.lint_file(text)
    if findings is None:
        document = objects.read(text)
        lines = split(text.text)[0] if document.findings else []
        document.findings = [_with_reason(finding, text, lines) for finding in document.findings]
        return document

    result.judged += 1
    return objects.Document(findings=findings)


def _lint_set(applied: ManifestSet, inputs: Inputs, result: Result) -> Iterator[LintFinding]:
    """Yields the findings about one set. Adds to ``result`` what was judged, what is unknown, and what was skipped."""
    # By identity, because a manifest is not hashable. Each step removes the manifests that it has checked.
    unchecked = {id(manifest): manifest for manifest in applied.manifests}

    yield from _run_checks(applied, result, unchecked)
    yield from _run_lint_rules(WholeSet(applied, inputs), result, unchecked)

    for manifest in unchecked.values():
        if not _is_checked_with_another(manifest, applied):
            result.skipped.append(manifest.as_skipped(_why_unchecked(manifest)))


def _run_checks(
    applied: ManifestSet, result: Result, unchecked: dict[int, Manifest]
) -> Iterator[LintFinding]:
    """Yields the findings of the checks that also run on a cluster."""
    manifests = _by_kind_and_name(applied.manifests)
    fixer = fixes.Fixer(applied)
    purpose_by_object = purposes(applied.inventory)

    for check, outcome in rules.judge(applied):
        if outcome.verdict is Verdict.NOT_EVALUATED:
            continue

        ref = outcome.object
        manifest = manifests.get((ref.kind, ref.namespace, str(ref.name))) if ref else None
        unchecked.pop(id(manifest), None)
        if outcome.verdict is Verdict.INCONCLUSIVE:
            result.unknown.append((check, outcome.subject, outcome.seen))
            code, _, setting = outcome.code.partition(":")
            if code == unresolved_addresses.CODE:
                result.unresolved_addresses.append(f"{outcome.subject} ({setting})")
            continue

        result.judged += 1
        if outcome.verdict is not Verdict.FAILED:
            continue

        rated = outcome
        if manifest and outcome.code in empty_selectors.CODES:
            rated = empty_selectors.with_severity(outcome, manifest, applied)

        finding = _finding(manifest, rules.rule_of(check), rated, applied.manifests[0].path)
        purpose = purpose_by_object.get(str(ref))
        if purpose:
            finding = replace(finding, purpose=purpose)
        yield fixer.with_fix(finding, manifest) if manifest else finding


def _by_kind_and_name(manifests: Iterable[Manifest]) -> dict[tuple[str, str, str], Manifest]:
    """Indexes manifests by kind, namespace and name. Where two API groups have the same kind, such as Service or
    Gateway, the checks are about Kubernetes' own."""
    built_in_last = sorted(manifests, key=lambda manifest: not manifest.is_of_add_on)
    return {(m.kind, m.namespace, m.name): m for m in built_in_last}


def _run_lint_rules(
    whole_set: WholeSet, result: Result, unchecked: dict[int, Manifest]
) -> Iterator[LintFinding]:
    """Yields the findings of the rules that `lint_rule` declares."""
    yield from rule_runner.run(whole_set)

    result.unknown += whole_set.unknown
    result.skipped += whole_set.skipped

    for manifest in whole_set.checked:
        # A rule about a release does not check what the release deploys.
        if not skipped.is_release(manifest.group, manifest.kind):
            result.judged += 1
            unchecked.pop(id(manifest), None)

    for manifest in whole_set.fields_checked:
        if unchecked.pop(id(manifest), None):
            result.skipped.append(manifest.as_skipped(skipped.FIELDS_ONLY))


def _is_checked_with_another(manifest: Manifest, applied: ManifestSet) -> bool:
    """Whether the rules read an object as a part of another, such as the Deployment that a Rollout refers to."""
    name = f"{manifest.kind} {manifest.namespace}/{manifest.name}"
    if name in applied.inventory.indexes.template_users:
        return True
    return (manifest.group, manifest.kind) in rules.READ_BY_RULES


def _why_unchecked(manifest: Manifest) -> str:
    other_command = reason_for(manifest)
    if other_command:
        return other_command

    is_built_in = class_of(str(manifest.data["apiVersion"]), manifest.kind)
    if is_built_in and manifest.kind != definitions.KIND:
        return skipped.FIELDS_ONLY
    return skipped.NO_RULE


def _finding(
    manifest: Manifest | None, rule: Rule, outcome: Finding, first_path: str
) -> LintFinding:
    """Places a check's finding in its file. One without a manifest, such as for a namespace, goes to the first file."""
    path = first_path
    place = (0, 0)
    ref = outcome.object
    message = f"{outcome.subject}: {outcome.seen}"
    if manifest:
        node, _ = manifest.node(outcome.location.field or "metadata.name")
        path = manifest.path
        place = node.key_place
        ref = manifest.ref
        if manifest.source:
            message = f"{message} (from {manifest.source})"

    return LintFinding(
        path,
        *place,
        rule,
        "warning" if outcome.severity == "warning" else rule.severity,
        outcome.location.field,
        message,
        outcome.remedy or rule.remedy,
        code=outcome.code,
        object=ref,
        outcome=outcome,
    )


def reason_for(manifest: Manifest) -> str:
    """Names the command that checks an object for which ``k8sha lint`` has no rule. Empty if there is none."""
    if (manifest.group, manifest.kind) == ("", "ConfigMap"):
        texts = (manifest.data.get("data") or {}).values()
        if any(_CONTINUITY.search(str(text)) for text in texts):
            return "run k8sha bcp check on the file"
        return ""

    # This test avoids importing the chaos rules for every other custom resource.
    if "chaos" not in manifest.group:
        return ""

    from pytest_k8sha.lint.chaos.linter import CHAOS_LINTERS

    if any(linter.group == manifest.group for linter in CHAOS_LINTERS):
        return "run k8sha chaos lint on the file"
    return ""
