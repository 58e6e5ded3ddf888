"""Lints manifests and returns the findings. Nothing is sent to a cluster."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from pytest_k8sha.clusters.kube.objects import labels_of
from pytest_k8sha.core import garbage_collection
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.rules.lint import (
    certainty,
    config_files,
    fixes,
    objects,
    origins,
    refusals,
    rule_runner,
    rules,
    skipped,
    text_files,
)
from pytest_k8sha.rules.lint.api_versions import class_of
from pytest_k8sha.rules.lint.chaos_linters import CHAOS_LINTERS
from pytest_k8sha.rules.lint.constraints import PATCH
from pytest_k8sha.rules.lint.engine.finding import LintFinding, Rule
from pytest_k8sha.rules.lint.engine.result import LintResult, apart_by_comments, split
from pytest_k8sha.rules.lint.manifest_set import CLUSTER_SCOPED, ManifestSet, usual_namespace
from pytest_k8sha.rules.lint.system_rules import rules_for
from pytest_k8sha.rules.lint.tenants import definitions
from pytest_k8sha.rules.lint.unrendered import KIND, KUSTOMIZATIONS, text_of
from pytest_k8sha.rules.workloads.purposes import purposes

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import FileProblem
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.files import Text, Texts
    from pytest_k8sha.rules.lint.objects import Manifest
    from pytest_k8sha.rules.lint.roots import Group
    from pytest_k8sha.rules.lint.skipped import Skipped

NOTHING_EVALUATED = 5
NO_INPUT = "no-input"
"""The cause code of LNT-001 for a path that does not exist, and for standard input that cannot be read."""
_PLACEHOLDER = re.compile(
    r"(\S+: +)?[^\s,]*?(<[\w -]+>|\$[{(]?[A-Za-z_]{2}|\{\{|__\w+__|%\w+%|\.\.\."
    # Not a key, EXCHANGE, or a CronJob's policy.
    r"|(?<![A-Z])(?<!Policy: )(REPLACE|CHANGE|YOUR)(?![\w.-]*: ))"
)
_SELECTS_NOTHING = frozenset({"selects-no-pod", "selects-no-pods"})
_SUFFIX = re.compile(r"-(svc|service|headless|pdb|budget|policy|netpol|deployment|deploy|app)$")
_COMPARED = 200
"""Limits the pod templates of a namespace that are compared with a selector."""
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

    @property
    def is_gate(self) -> bool:
        """Whether only some of the errors fail."""
        return self.compared or self.fail_on != "error"

    def fails(self, finding: LintFinding) -> bool:
        """Whether a finding fails a gate."""
        counts = finding.broken or self.fail_on == finding.severity
        return finding.code == NO_INPUT or (
            counts and not finding.is_unchecked and finding.new is not False
        )

    def merged(self) -> Result:
        """Returns the result for people, which has a finding only once if several overlays share it."""
        first: dict[object, LintFinding] = {}
        return replace(
            self,
            findings=[f for f in self.findings if first.setdefault((f.position, f.new), f) is f],
        )

    @property
    def unread(self) -> set[str]:
        """The files that could not be read, and the templates, charts and kustomizations that were not rendered."""
        unrendered = {
            entry.name for entry in self.skipped if entry.type in {"chart", "kustomization"}
        }
        return unrendered | {
            f.path for f in self.findings if f.rule is objects.UNREADABLE or f.is_unchecked
        }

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
    def unreadable(self) -> bool:
        return any(f.rule is objects.UNREADABLE for f in self.findings)

    @property
    def exit_code(self) -> int:
        """2 if an input could not be read, 1 if there are errors, 5 if no rule applied to any object, otherwise 0.
        For a gate: 2 if an input does not exist, 1 if a finding fails, 5 if it missed everything, otherwise 0."""
        if self.is_gate:
            codes = [
                2 if finding.code == NO_INPUT else 1
                for finding in self.findings
                if self.fails(finding)
            ]
            return max(codes, default=NOTHING_EVALUATED if self.missed_everything else 0)
        if self.unreadable or self.count("error"):
            return 2 if self.unreadable else 1

        return NOTHING_EVALUATED if self.nothing_checked else 0


@garbage_collection.paused()
def lint(texts: Texts, *, namespace: str = "", strict: bool = False) -> Result:
    """Lints the manifests of all texts together. ``namespace`` applies to objects without one, and defaults to that of
    the other objects. ``strict`` turns warnings into errors."""
    result = Result(files=len(texts.texts), skipped=list(texts.skipped))
    findings = [*map(_unreadable, texts.problems)]
    manifest_texts = _without_text_files(texts.texts, result, findings)
    documents = [_read(text, result) for text in manifest_texts]
    findings += [
        fixes.without_untested_edits(finding)
        for document in documents
        for finding in document.findings
    ]
    result.skipped += [entry for document in documents for entry in document.skipped]
    manifests = [manifest for document in documents for manifest in document.manifests]
    broken = {finding.path for finding in findings if finding.rule is objects.UNREADABLE}
    broken |= {
        text.path
        for text, document in zip(manifest_texts, documents, strict=True)
        if not document.complete
    }
    result.objects = len(manifests) + result.judged
    by_kind = grouped(((manifest.group, manifest.kind), manifest.data) for manifest in manifests)
    for manifest in manifests:
        if (manifest.group, manifest.kind) == ("", "ConfigMap"):
            for key, reason in text_files.unchecked_in(manifest.data).items():
                name = f"{key} in ConfigMap {manifest.name}"
                result.skipped.append(
                    replace(manifest.as_skipped(reason), type="file", name=name, kind="")
                )

    releases = {text.path: text.rendering.release for text in manifest_texts if text.rendering}
    substituted = {
        path
        for path, release in releases.items()
        if release.variables is not None and not release.values
    }
    inputs = rule_runner.Inputs(
        by_kind, rules_for(text.text for text in manifest_texts), substituted
    )
    applied_with = {str(file): each for each in texts.renderings for file in each.package.manifests}
    for applied in _sets(zip(manifest_texts, documents, strict=True), broken, namespace, texts):
        for finding in _judge(applied, inputs, result):
            is_certain = finding.severity == "warning" and certainty.is_certain(
                finding, applied, applied_with
            )
            findings.append(replace(finding, has_broken_cause=True) if is_certain else finding)

    findings = origins.in_sources(texts.texts, findings, result.skipped)

    result.renderings = refusals.judge(texts.renderings)
    findings += result.renderings.refused.values()
    result.has_unchecked_manifests = _has_unchecked_manifests(texts, findings, result.skipped)

    if strict:
        findings = [
            replace(f, severity="error", strict=True) if f.severity == "warning" else f
            for f in findings
        ]

    contents = {text.path: text.text for text in texts.texts}
    for path, file_findings in grouped((finding.path, finding) for finding in findings).items():
        file_findings.sort(
            key=lambda f: (f.rule is not objects.UNREADABLE, f.line, f.column, f.rule.id)
        )
        content = contents[path] if path in contents else text_of(Path(path))
        kept, allowed = apart_by_comments(
            file_findings, split(content)[0] if "k8sha" in content else []
        )
        result.findings += kept
        result.allowed += allowed
    return result


def _has_unchecked_manifests(
    texts: Texts, findings: list[LintFinding], entries: list[Skipped]
) -> bool:
    """Library charts, components and the templates of other programs are nothing to check."""
    if any(rendering.obstacle for rendering in texts.renderings):
        return True

    templates = {finding.path for finding in findings if finding.is_unchecked}
    templates |= {entry.path for entry in entries if entry.reason == skipped.NEEDS_VALUE}
    # Such as web.yaml.j2.
    templates |= {entry.path for entry in texts.skipped if entry.type == "file"}
    contents = {text.path: text.text for text in texts.texts}
    return any(KIND.search(contents.get(path) or text_of(Path(path))) for path in templates)


def _unreadable(problem: FileProblem) -> LintFinding:
    path = problem.path
    line = problem.line
    finding = objects.UNREADABLE.finding(path, line, int(line > 0), problem.field, problem.message)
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
    """Gives a cause code if the text need not be a faulty manifest. In an object, LNT-001 is about a variable."""
    near = lines[max(finding.line - 2, 0) : finding.line]
    if finding.rule is not objects.UNREADABLE:
        may_be_template = (
            finding.rule is objects.REFUSED and near and not (text.group and text.group.followed)
        )
        is_template = may_be_template and _PLACEHOLDER.match(
            near[-1], finding.column - 1, finding.column + 200
        )
        is_incomplete = may_be_template and not text.group and finding.code in {"", "missing-field"}
        # Of a kustomization that is not in the input.
        is_patch = is_incomplete and PATCH.search(text.path)
        if is_template or is_patch:
            return replace(finding, has_placeholder=True)
        return finding
    if finding.object or "{{" in "".join(near):
        return replace(finding, code="not-rendered")

    is_manifest = text.explicit or re.search(r"(?im)^[\s{\"-]*(apiVersion|kind)\b", text.text)
    if is_manifest:
        return finding

    return replace(finding, code="no-manifests")


def _without_text_files(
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


def _sets(
    documents: Iterable[tuple[Text, objects.Document]],
    broken: set[str],
    namespace: str,
    texts: Texts,
) -> Iterator[ManifestSet]:
    """Yields a set for each group, and the sets of the other files, which may refer to the objects of any group."""
    groups: dict[Group | None, list[Manifest]] = {}
    for text, document in documents:
        groups.setdefault(text.group, []).extend(document.manifests)
        if text.group and text.path in broken:
            text.group.complete = False
        for manifest in document.manifests if text.namespace else ():
            if manifest.kind not in CLUSTER_SCOPED:
                manifest.data["metadata"].setdefault("namespace", text.namespace)

    for group, members in ((group, members) for group, members in groups.items() if group):
        # Several releases may create the same namespace, or include the same file.
        unique = {(m.ref, "" if m.kind == "Namespace" else repr(m.data)): m for m in members}
        parts = list(_applied_together([*unique.values()], set()))
        for together, _ in parts:
            complete = group.complete and len(parts) == 1
            yield ManifestSet(
                together, namespace or usual_namespace(together), complete, foreign={*group.foreign}
            )

    used = {
        manifest.namespace for group, members in groups.items() if group for manifest in members
    }
    for together, readable in _applied_together(groups.get(None, []), broken):
        complete = readable and texts.complete
        yield ManifestSet(
            together, namespace or usual_namespace(together), complete, foreign={*used}
        )


def _applied_together(
    manifests: Sequence[Manifest], broken: set[str]
) -> Iterator[tuple[Sequence[Manifest], bool]]:
    """Yields the manifests in sets that one cluster can hold, each with whether it is free of ``broken`` files. Two
    files with the same object are alternatives, such as one per environment. Their folders are then linted separately,
    and so are the files of a folder that has both."""
    if _are_distinct(manifests):
        yield manifests, not broken
        return

    broken_folders = {Path(path).parent for path in broken}
    for folder, members in grouped(
        (Path(manifest.path).parent, manifest) for manifest in manifests
    ).items():
        if _are_distinct(members):
            yield members, folder not in broken_folders
        else:
            yield from (
                (list(group), path not in broken)
                for path, group in groupby(members, lambda m: m.path)
            )


def _are_distinct(manifests: Iterable[Manifest]) -> bool:
    """Whether no two files have the same object."""
    paths: dict[tuple[str, str, str, str], str] = {}
    return all(
        paths.setdefault((m.group, m.kind, m.namespace, m.name), m.path) == m.path
        for m in manifests
    )


def _judge(
    applied: ManifestSet, inputs: rule_runner.Inputs, result: Result
) -> Iterator[LintFinding]:
    # Where two API groups have the same kind, such as Service or Gateway, the rules are about Kubernetes' own.
    ordered = sorted(
        applied.manifests, key=lambda m: "." not in m.group or m.group.endswith(".k8s.io")
    )
    manifests = {(m.kind, m.namespace, m.name): m for m in ordered}
    fixer = fixes.Fixer(applied)
    unchecked = {id(manifest): manifest for manifest in applied.manifests}
    served = purposes(applied.inventory)
    for check, outcome in rules.judge(applied):
        if outcome.verdict is Verdict.NOT_EVALUATED:
            continue

        ref = outcome.object
        manifest = manifests.get((ref.kind, ref.namespace, str(ref.name))) if ref else None
        unchecked.pop(id(manifest), None)
        if outcome.verdict is Verdict.INCONCLUSIVE:
            result.unknown.append((check, outcome.subject, outcome.seen))
            continue

        result.judged += 1
        if outcome.verdict is Verdict.FAILED:
            rated = (
                _rated(outcome, manifest, applied)
                if manifest and outcome.code in _SELECTS_NOTHING
                else outcome
            )
            finding = _finding(manifest, rules.rule_of(check), rated, applied.manifests[0].path)
            finding = (
                replace(finding, purpose=purpose) if (purpose := served.get(str(ref))) else finding
            )
            yield fixer.with_fix(finding, manifest) if manifest else finding

    stateful = rule_runner.run(applied, inputs)
    yield from stateful.findings
    result.unknown += stateful.unknown
    result.skipped += [
        manifest.as_skipped(skipped.NO_SHELL_PARSER) for manifest in stateful.without_parser
    ]
    # A rule about a release does not check what the release deploys.
    checked = [m for m in stateful.checked if m.kind not in skipped.RELEASES.get(m.group, ())]
    result.judged += len(checked)
    for manifest in checked:
        unchecked.pop(id(manifest), None)

    for manifest, violations in definitions.custom_resources(applied):
        yield from (replace(violation, object=manifest.ref) for violation in violations)
        if unchecked.pop(id(manifest), None):
            result.skipped.append(manifest.as_skipped(skipped.FIELDS_ONLY))

    for manifest in unchecked.values():
        is_used = (
            f"{manifest.kind} {manifest.namespace}/{manifest.name}"
            in applied.inventory.indexes.template_users
        )
        if is_used or (manifest.group, manifest.kind) in rules.READ_BY_RULES:
            continue  # checked as a part of another object, such as a Rollout

        is_validated = (
            class_of(str(manifest.data["apiVersion"]), manifest.kind)
            and manifest.kind != definitions.KIND
        )
        reason = reason_for(manifest) or (skipped.FIELDS_ONLY if is_validated else skipped.NO_RULE)
        result.skipped.append(manifest.as_skipped(reason))


def _finding(
    manifest: Manifest | None, rule: Rule, outcome: Finding, first_path: str
) -> LintFinding:
    """Builds a finding. A result without a manifest, such as for a namespace, is reported for the first file."""
    line, column = (
        manifest.node(outcome.location.field or "metadata.name")[0].key_place
        if manifest
        else (0, 0)
    )
    source = f" (from {manifest.source})" if manifest and manifest.source else ""
    return LintFinding(
        manifest.path if manifest else first_path,
        line,
        column,
        rule,
        "warning" if outcome.severity == "warning" else rule.severity,
        outcome.location.field,
        f"{outcome.subject}: {outcome.seen}{source}",
        outcome.remedy or rule.remedy,
        code=outcome.code,
        object=manifest.ref if manifest else outcome.object,
        outcome=outcome,
    )


def reason_for(manifest: Manifest) -> str:
    """Returns the reason to list the object with; empty if no other command checks it."""
    if (manifest.group, manifest.kind) == ("", "ConfigMap"):
        texts = (manifest.data.get("data") or {}).values()
        if not any(_CONTINUITY.search(str(text)) for text in texts):
            return ""
        return "run k8sha bcp check on the file"

    # The first test avoids importing the chaos rules for every other custom resource.
    is_experiment = "chaos" in manifest.group and any(
        linter.group == manifest.group for linter in CHAOS_LINTERS
    )
    if not is_experiment:
        return ""

    return "run k8sha chaos lint on the file"


def _rated(finding: Finding, manifest: Manifest, applied: ManifestSet) -> Finding:
    """A selector that matches nothing stays an error only if a workload has the name of its object, or nearly has its
    labels. Otherwise it is a warning: another chart or repository may deploy its pods."""
    spec = manifest.data["spec"]
    indexes = applied.inventory.indexes
    selector = spec.get("podSelector") or spec.get("selector") or {}
    required = dict(selector if manifest.kind == "Service" else selector.get("matchLabels") or {})
    for term in () if manifest.kind == "Service" else selector.get("matchExpressions") or ():
        required |= (
            {term["key"]: term["values"][0]}
            if term["operator"] == "In" and term.get("values")
            else {}
        )

    pods = [
        (workload.name, workload.labels)
        for workload in indexes.workloads[manifest.namespace][:_COMPARED]
    ]
    pods += [
        (pod["metadata"]["name"], labels_of(pod))
        for pod in indexes.pods[manifest.namespace][:_COMPARED]
    ]
    name = _SUFFIX.sub("", manifest.name)
    if any(
        _SUFFIX.sub("", other) == name or _nearly_has(labels, required) for other, labels in pods
    ):
        return finding

    return replace(
        finding, severity="warning", seen=f"{finding.seen}; its pods may be deployed from elsewhere"
    )


def _nearly_has(labels: Mapping[str, str], required: Mapping[str, str]) -> bool:
    """Whether some value is there, perhaps misspelt or under another key, and no key has a quite different value."""
    if any(key in labels and not _is_close(value, labels[key]) for key, value in required.items()):
        return False
    return any(_is_close(value, other) for value in required.values() for other in labels.values())


def _is_close(value: str, other: str) -> bool:
    return bool(
        get_close_matches(
            _SUFFIX.sub("", value.lower()), [_SUFFIX.sub("", other.lower())], cutoff=0.75
        )
    )
