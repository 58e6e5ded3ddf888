"""Parses the objects in a text with the position of each field, and reports what the API server would reject."""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import labels_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.rules.lint import (
    api_versions,
    constraints,
    kinds,
    resource_fields,
    secret_values,
    skipped,
)
from pytest_k8sha.rules.lint.declarations import lint_rule
from pytest_k8sha.rules.lint.engine import structure
from pytest_k8sha.rules.lint.engine.documents import TWICE, objects
from pytest_k8sha.rules.lint.engine.finding import LintFinding, Report, Rule
from pytest_k8sha.rules.lint.files import STDIN, Text
from pytest_k8sha.rules.lint.skipped import Skipped
from pytest_k8sha.rules.lint.unrendered import argument
from pytest_k8sha.rules.lint.variables import Variables

if TYPE_CHECKING:
    from pytest_k8sha.rules.lint.engine.shapes import Shape


UNREADABLE = Rule(
    "LNT-001",
    "error",
    "A file whose manifests cannot be read",
    "It does not exist, is not YAML, or is a template that has not been rendered. Nothing in it was checked; the exit "
    "code is 2.",
    "correct the file, render it, or exclude it",
)
REFUSED = Rule(
    "LNT-002",
    "error",
    "An object that the API server rejects",
    "A field is missing, has an invalid value, or contradicts another, so the object or its pods cannot be created.",
    "correct the field",
    fix="adds or removes the quotes around a number, and puts a single word in a list",
)
UNKNOWN = Rule(
    "LNT-003",
    "warning",
    "A field that the kind does not have",
    "kubectl rejects it, and other clients silently drop it: a misspelt readinessProbe has no effect.",
    "spell the field as the API does",
)
REMOVED = Rule(
    "LNT-004",
    "error",
    "An apiVersion or kind that Kubernetes does not serve",
    "The version was removed, or the apiVersion or kind is misspelt. The API server has no match for the kind.",
    "write the apiVersion and kind that are served",
)

CONFIGURATION_GROUPS = ("kubeadm.k8s.io/", "kubelet.config.k8s.io/", "kubeproxy.config.k8s.io/")
"""The groups of the files that configure Kubernetes itself. They have a kind, but no metadata."""

CODES = {
    structure.UNKNOWN: "unknown-field",
    structure.MISSING: "missing-field",
    structure.QUOTE: "string-expected",
    structure.UNQUOTE: "quoted-value",
    structure.TYPE: "wrong-type",
}
"""The cause codes of the structural rules."""

_HELM_SOURCE = re.compile(r"# Source: (\S+)")
_STEP = re.compile(r"\[name=([^\]]*)\]|\[(\d+)\]|([^.\[\]]+)")
_steps = lru_cache(maxsize=1024)(_STEP.findall)


@dataclass(frozen=True)
class Manifest:
    """One object. ``data`` is what the API server would receive, without source positions or nulls."""

    path: str
    root: tree.Node
    data: dict[str, Any]
    shared: bool = False
    source: str = ""
    """The Helm template that it was rendered from."""
    has_variables: bool = False
    """Whether a field has the default of a variable, which may get another value."""

    @cached_property
    def kind(self) -> str:
        return str(self.data["kind"])

    @cached_property
    def group(self) -> str:
        return str(self.data["apiVersion"]).rpartition("/")[0]

    @property
    def name(self) -> str:
        return str(self.data["metadata"].get("name") or self.data["metadata"].get("generateName"))

    @property
    def namespace(self) -> str:
        return str(self.data["metadata"].get("namespace") or "")

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef(self.kind, self.name, self.namespace, str(self.data["apiVersion"]))

    def as_skipped(self, reason: str) -> Skipped:
        """Returns the entry that lists the object as not checked."""
        name = str(self.ref)
        is_release = self.kind in skipped.RELEASES.get(self.group, ())
        if is_release and reason == skipped.NO_RULE:
            return Skipped(
                "release", name, skipped.NOT_RENDERED, self.path, self.root.line + 1, self.kind
            )
        return Skipped("object", name, reason, self.path, self.root.line + 1, self.kind)

    def node(self, path: str) -> tuple[tree.Node, bool]:
        """Returns the node of a field such as ``spec.containers[name=web].image``, and whether it exists. If it does
        not, returns its nearest ancestor."""
        node = self.root
        for name, index, key in _steps(path):
            below = node.get(key) if key else _member(node, name, index)
            if below is None:
                return node, False
            node = below
        return node, True


def _member(node: tree.Node, name: str, index: str) -> tree.Node | None:
    if index:
        if int(index) < len(node.members):
            return node.members[int(index)]
        return None
    return next((member for member in node.members if str(member.text("name")) == name), None)


@dataclass
class Document:
    """The content of a text. ``complete`` is false if an object that the rules need cannot be read."""

    manifests: list[Manifest] = field(default_factory=list)
    findings: list[LintFinding] = field(default_factory=list)
    skipped: list[Skipped] = field(default_factory=list)
    complete: bool = True
    may_be_patch: bool = False


_QUOTED_VALUE = re.compile(r'(?m)^[ -]*[\w./-]+: ".*"\r?$')


@lint_rule(UNREADABLE, REFUSED, UNKNOWN, REMOVED, constraints.WARNED, files="every manifest")
def read(text: Text) -> Document:
    """Reads the objects of a text. A file that was found in a folder and has no manifest belongs to another program."""
    result = Document(may_be_patch=not text.group and bool(constraints.PATCH.search(text.path)))
    not_a_manifest = Document(
        skipped=[Skipped("file", text.path, skipped.NOT_A_MANIFEST, text.path)]
    )
    may_be_foreign = not text.explicit and not re.search(
        r"apiversion|^kind", text.text, re.IGNORECASE | re.MULTILINE
    )
    if may_be_foreign and (text.hidden or text.path.lower().endswith(".json")):
        return not_a_manifest  # such as an editor's settings: JSON with comments

    documents, mistakes = tree.parse(text.text)
    template = _template_syntax(text, mistakes)
    if template:
        if may_be_foreign:
            return not_a_manifest

        message = "it has {{, as templates do, and was not rendered"
        finding = UNREADABLE.finding(
            text.path, template.line, template.column, template.field, message
        )
        remedy = "render it with its template engine and pipe the result to k8sha lint -, or quote a literal {{"
        return Document(findings=[secret_values.without_key(replace(finding, remedy=remedy))])

    roots = [(root, document.shared) for document in documents for root in _objects(document.root)]
    if not any(mistake.fatal for mistake in mistakes):
        if not roots:
            return Document(skipped=[Skipped("file", text.path, skipped.NO_OBJECTS, text.path)])
        if not text.explicit and not any(_is_manifest(root) for root, _ in roots):
            return not_a_manifest

    for mistake in mistakes:
        rule = UNREADABLE if mistake.fatal else TWICE
        finding = rule.finding(
            text.path, mistake.line, mistake.column, mistake.field, mistake.message
        )
        if _is_escaped_dollar(text, mistake):
            message = "\\$ is not an escape sequence of YAML"
            finding = replace(finding, message=message, remedy="remove the backslash before each $")
            # Without the backslashes, the rest can be checked. Spaces take their place, so that the columns stay.
            repaired = _QUOTED_VALUE.sub(
                lambda value: re.sub(r"(?<!\\)\\\$", " $", value[0]), text.text
            )
            if repaired != text.text:
                result = read(replace(text, text=repaired))
                result.findings.append(finding)
                return result
        result.findings.append(finding if mistake.fatal else secret_values.without_key(finding))

    sources = _helm_sources("" if text.rendering else text.text)
    for root, shared in roots:
        source = sources[bisect_right(sources, root.line, key=lambda entry: entry[0]) - 1][1]
        _read_object(result, text.path, root, source, shared=shared)
    return result


def _template_syntax(text: Text, mistakes: list[tree.Mistake]) -> tree.Mistake | None:
    """Returns the first syntax error on or just below a line with ``{{``."""
    lines = text.text.split("\n") if mistakes and "{{" in text.text else []
    mistakes = [mistake for mistake in mistakes if not _is_escaped_dollar(text, mistake)]
    return next((m for m in mistakes if "{{" in "".join(lines[max(m.line - 2, 0) : m.line])), None)


def _is_escaped_dollar(text: Text, mistake: tree.Mistake) -> bool:
    """Whether a syntax error is a ``\\$`` in double quotes, as it is left over from a shell's here-document."""
    return "escape sequence" in mistake.message and "\\$" in "".join(
        text.text.split("\n")[mistake.line - 1 :][:1]
    )


def _objects(root: tree.Node) -> list[tree.Node]:
    """Returns the objects of a document. Those in a list such as DeploymentList may leave out apiVersion and kind."""
    kind = root.text("kind") or ""
    if root.value is None or (kind == "List" and root.get("items") is None):
        return []

    items = [item for item in objects(root) if item.value is not None]
    for item in items if kind != "List" and "apiVersion" in root.entries else ():
        if item.entries and not {"apiVersion", "kind"} & item.entries.keys():
            item.entries["apiVersion"] = root.entries["apiVersion"]
            item.entries["kind"] = tree.Node(
                kind.removesuffix("List"), "kind", (item.line, item.column), item.end
            )
    return items


def _is_manifest(root: tree.Node) -> bool:
    """Whether a document is meant as an object, even if a field is missing or misspelt. Other programs' files have a
    ``kind`` or an ``apiVersion`` too, such as a kubeconfig or the values of a chart, but no metadata."""
    entries = {name.lower(): node for name, node in root.entries.items()}
    version, kind = (
        entries[name].raw if name in entries else "" for name in ("apiversion", "kind")
    )
    if "metadata" in entries and entries["metadata"].entries:
        return bool(version or kind)

    is_built_in = kind in api_versions.SERVED and bool(version or "spec" in entries)
    return is_built_in or version.startswith(CONFIGURATION_GROUPS)


def _read_object(
    result: Document, path: str, root: tree.Node, source: str, *, shared: bool
) -> None:
    """Adds an object, or the reason why the rules cannot check it."""
    report = Report(path, api="the kind")
    version = root.text("apiVersion") or ""
    kind = root.text("kind") or ""
    # Any value may be encrypted, and an edit would break the checksum.
    if root.get("sops", "mac") is not None:
        name = f"{kind} {root.text('metadata', 'name') or ''}" if "ENC[" not in kind else path
        result.skipped.append(Skipped("object", name, skipped.ENCRYPTED, path, root.line + 1))
        result.complete &= kind in {"Secret", "ConfigMap"} or "ENC[" in kind or "." in version
        return

    metadata = None  # for the documents of other tools, which have no name
    if kind and version.startswith(CONFIGURATION_GROUPS):
        metadata = {"name": root.text("clusterName") or "kubernetes"}
    elif not root.text("metadata", "name") and (version.rpartition("/")[0], kind) in list(
        resource_fields.FILE_KINDS
    ):
        metadata = {"name": path, "namespace": root.text("metadata", "namespace") or ""}

    if metadata:
        result.manifests.append(
            Manifest(path, root, {**_data(root, []), "metadata": metadata}, shared, source)
        )
        return

    if not _is_object(report, root):
        result.findings += report.findings
        result.complete = False
        for nested in _nested_objects(root):
            _read_object(result, path, nested, source, shared=True)
        return

    class_name = api_versions.class_of(version, kind)
    problem = api_versions.not_served(version, kind)
    if problem:
        report.add(REMOVED, root.get(problem.field), problem.message, remedy=problem.remedy)
        class_name = api_versions.read_as_served(root, version, kind)
        result.complete &= kind in api_versions.SERVED or kind == "PodSecurityPolicy"

    shape = (
        kinds.shape_of(class_name) if class_name and kind != "CustomResourceDefinition" else None
    )
    dollars: list[str] = []
    data = _data(root, dollars)
    variables = Variables()
    if (
        dollars
        and kind != "Secret"
        and kind not in skipped.RELEASES.get(version.rpartition("/")[0], ())
    ):
        variables.substitute(root, shape)
        data = _data(root, dollars) if variables.defaulted else data

    manifest = Manifest(path, root, data, shared, source, has_variables=bool(variables.defaulted))
    if variables.unresolved:
        result.findings.append(
            replace(_unresolved(manifest, variables.unresolved[0]), object=manifest.ref)
        )
        return

    for node in variables.defaulted:
        reason = "values other than the default"
        result.skipped.append(
            Skipped("variable", variables.describe(node), reason, path, node.line + 1)
        )

    findings = (
        secret_values.not_encoded(path, root, REFUSED)
        if (version, kind) == ("v1", "Secret")
        else []
    )
    if shape is not None:
        report.findings += _check_fields(manifest, shape)
        if not any(finding.rule is REFUSED for finding in report.findings):
            # The other rules can still check the object.
            violated = [*constraints.findings(path, root, shape, REFUSED)]
            if violated and result.may_be_patch:
                violated = []
                result.skipped.append(manifest.as_skipped(skipped.PATCH))
            findings += map(secret_values.without_key, violated) if kind == "Secret" else violated
    elif "." in manifest.group and not problem:
        findings = _check_custom_resource(manifest)

    if (
        shape is None
        and (name_node := root.get("metadata", "name"))
        and not isinstance(name_node.value, str | None)
    ):
        message = f"expected a string, got {structure.describe_type(name_node)}"
        report.add(REFUSED, name_node, message, remedy="write the name in quotes")

    for finding in (*findings, *report.findings):
        is_named = root.text("metadata", "name") or root.text("metadata", "generateName")
        result.findings.append(replace(finding, object=manifest.ref if is_named else None))

    refused = [finding.field for finding in report.findings if finding.rule is REFUSED]
    if kind == "PodDisruptionBudget":
        data.setdefault("spec", {})
    elif kind == "ResourceQuota":  # the rules about quotas cannot evaluate an invalid scope
        refused += [finding.field for finding in findings]
    elif (
        refused == ["spec"]
        and root.get("spec", "template", "spec")
        and not root.get("spec", "selector")
    ):
        # What the missing selector would have.
        labels = labels_of(data["spec"]["template"]) or {"app": manifest.name}
        data["spec"]["template"].setdefault("metadata", {})["labels"] = labels
        data["spec"]["selector"], refused = {"matchLabels": labels}, []
    elif kind == "ConfigMap" and refused and all(name.startswith("data.") for name in refused):
        entries = manifest.node("data")[0].entries  # the program's settings can still be checked
        data["data"], refused = {key: node.text() or node.raw for key, node in entries.items()}, []

    if (problem and shape is None) or refused:
        result.skipped.append(manifest.as_skipped(skipped.INVALID))
        result.complete &= not refused
    else:
        result.manifests.append(manifest)


def _nested_objects(node: tree.Node) -> Iterator[tree.Node]:
    """Yields the objects below the keys of a document that is not an object itself, such as notes with examples."""
    for child in node.entries.values():
        if child.text("apiVersion") and child.text("kind") and child.text("metadata", "name"):
            yield child
        else:
            yield from _nested_objects(child)


def _check_custom_resource(manifest: Manifest) -> list[LintFinding]:
    """Reports a wrong API group, and unknown fields. Types are not checked, since a value may be a variable."""
    problem, shape = resource_fields.describe(str(manifest.data["apiVersion"]), manifest.kind)
    report = Report(manifest.path, api="the kind")
    spec = manifest.root.get("spec")
    if shape and spec and spec.entries:
        structure.check(report, spec, shape)

    report.findings = [
        _translated(f, manifest) for f in report.findings if f.rule is structure.UNKNOWN
    ]
    if problem:
        report.add(
            REMOVED, manifest.root.get(problem.field), problem.message, remedy=problem.remedy
        )
    return report.findings


def _unresolved(manifest: Manifest, node: tree.Node) -> LintFinding:
    """Reports a variable such as ``${REPLICAS}`` in a non-string field. GNU envsubst knows only the simplest form."""
    tool = "flux envsubst" if re.search(r"\$\{\w+[^\w}]", node.raw) else "envsubst"
    command = f"… | {tool}" if manifest.path == STDIN else f"{tool} < {argument(manifest.path)}"
    message = f"it has the variable {Variables.describe(node)} and was not rendered: {command} | k8sha lint -"
    remedy = (
        "export the variables and substitute them, or give each a default, as in ${replicas:=3}"
    )
    return LintFinding(
        manifest.path, *node.place, UNREADABLE, UNREADABLE.severity, node.field, message, remedy
    )


def _helm_sources(text: str) -> list[tuple[int, str]]:
    """Returns Helm's ``# Source:`` comments with their line numbers, after an empty entry for the start of the text."""
    lines = enumerate(text.split("\n")) if "# Source: " in text else ()
    return [
        (-1, ""),
        *((number, match[1]) for number, line in lines if (match := _HELM_SOURCE.match(line))),
    ]


def _is_object(report: Report, root: tree.Node) -> bool:
    """Whether the document has an apiVersion, a kind and a name. If not, it is reported and cannot be linted."""
    if not isinstance(root.value, dict):
        report.add(REFUSED, root, f"expected an object, got {structure.describe_type(root)}")
        return False

    absent = [name for name in ("apiVersion", "kind") if not root.text(name)]
    if not any(
        (name := root.get("metadata", key)) and name.value for key in ("name", "generateName")
    ):
        absent.append("metadata.name")

    if absent:
        version = api_versions.SERVED.get(root.text("kind") or "")
        fields = ", ".join(
            f"{name}: {version}" if name == "apiVersion" and version else name for name in absent
        )
        usual_keys = {"apiVersion", "kind", "metadata", "spec", "data"}
        other_keys = [name for name in root.entries if name not in usual_keys and name.isalpha()]
        near = get_close_matches(absent[0].partition(".")[0], other_keys, n=1, cutoff=0.7)
        hint = f"; {near[0]!r} is misspelt" if near else ""
        report.add(REFUSED, root, f"{', '.join(absent)} missing{hint}", remedy=f"write {fields}")
    return not absent


def _check_fields(manifest: Manifest, shape: Shape) -> list[LintFinding]:
    """Reports the fields that the API server would reject or drop. Empty fields, common with Helm, count as absent."""
    report = Report(manifest.path, api="the kind")
    structure.check(report, manifest.root, shape)
    rated = (kinds.rated(f, shape) if f.rule is structure.UNKNOWN else f for f in report.findings)
    findings = [
        _translated(finding, manifest) for finding in rated if finding.rule is not structure.EMPTY
    ]
    if findings and manifest.kind == "Secret":
        findings = secret_values.without_values(findings, manifest.root)

    absent = next(
        (path for path in kinds.SPECIFIED.get(manifest.kind, ()) if not manifest.node(path)[1]), ""
    )
    if absent and not any(finding.rule is REFUSED for finding in findings):
        report.add(
            REFUSED, manifest.node(absent)[0], f"{absent} is missing", remedy=f"write {absent}"
        )
        findings.append(report.findings[-1])
    return findings


def _translated(finding: LintFinding, manifest: Manifest) -> LintFinding:
    """Maps a structural finding to this linter's rule ids, and drops edits that would change the object's meaning."""
    rule = UNKNOWN if finding.rule is structure.UNKNOWN else REFUSED
    edits = finding.edits
    remedy = finding.remedy
    field = finding.field.removeprefix(manifest.root.field).removeprefix(".")
    if finding.rule is structure.QUOTE and field.startswith(
        "data." if manifest.kind == "Secret" else "binaryData."
    ):
        # In quotes, the digits would be decoded as base64.
        edits = ()
        remedy = "encode the value in base64"
    elif finding.rule is structure.UNQUOTE and field.endswith((".mode", ".defaultMode")):
        edits = ()
        remedy = "write the mode as a number; an octal mode needs a leading zero, as in 0644"
    elif manifest.shared or manifest.has_variables:
        # An edit at an anchor would change its aliases too.
        edits = ()

    code = CODES.get(finding.rule, "")
    finding = replace(
        finding, rule=rule, severity=rule.severity, edits=edits, remedy=remedy, code=code
    )
    if rule is not UNKNOWN:
        return finding

    return secret_values.without_key(finding)


def _data(node: tree.Node, dollars: list[str]) -> Any:
    """Returns a mapping or list as the API server receives it, with null fields omitted. Adds the strings that may
    contain a variable to ``dollars``."""
    data: dict[Any, Any] = {}
    is_mapping = type(node.value) is dict
    for key, child in node.value.items() if is_mapping else enumerate(node.value):
        value = child.value
        if type(value) is str:
            if "$" in value:
                dollars.append(value)
        elif type(value) is dict or type(value) is list:
            value = _data(child, dollars)
        elif value is None:
            continue
        data[key] = value

    return data if is_mapping else list(data.values())
