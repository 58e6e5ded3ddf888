"""Reads the objects of a text, with the position of each field.

`read` parses the text, and has `validation` check each object. An object that the other rules can read becomes a
`Manifest`. Any other object gets a finding, or is listed as not checked with the reason.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.lint import api_versions, constraints, secret_values, validation
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.documents import objects, syntax_error
from pytest_k8sha.lint.engine.finding import LintFinding, Report, Rule
from pytest_k8sha.lint.for_systems import resource_fields
from pytest_k8sha.lint.sources import skipped
from pytest_k8sha.lint.sources.files import STDIN, Text
from pytest_k8sha.lint.sources.manifest import Manifest
from pytest_k8sha.lint.sources.skipped import Skipped
from pytest_k8sha.lint.sources.variables import Variables
from pytest_k8sha.lint.validation import REFUSED, REMOVED, UNKNOWN

UNREADABLE = Rule(
    "LNT-001",
    "error",
    "A file whose manifests cannot be read",
    "It does not exist, is not YAML, or is a template that has not been rendered. Nothing in it was checked; the exit "
    "code is 2. A variable in a numeric or boolean field is evaluated with its default, as in `${replicas:=3}`, and "
    "is a finding without one.",
    "correct the file, render it, or exclude it",
)
CONFIGURATION_GROUPS = ("kubeadm.k8s.io/", "kubelet.config.k8s.io/", "kubeproxy.config.k8s.io/")
"""The groups of the files that configure Kubernetes itself. They have a kind, but no metadata."""

_QUOTED_VALUE = re.compile(r'(?m)^[ -]*[\w./-]+: ".*"\r?$')
_MANIFEST_KEY = re.compile(r"apiversion|^kind", re.IGNORECASE | re.MULTILINE)
_HELM_SOURCE = re.compile(r"# Source: (\S+)")


@dataclass
class Document:
    """The content of a text. ``complete`` is false if an object that the rules need cannot be read."""

    manifests: list[Manifest] = field(default_factory=list)
    findings: list[LintFinding] = field(default_factory=list)
    skipped: list[Skipped] = field(default_factory=list)
    complete: bool = True
    may_be_patch: bool = False


@lint_rule(UNREADABLE, REFUSED, UNKNOWN, REMOVED, constraints.WARNED, files="every manifest")
def read(text: Text) -> Document:
    """Reads the objects of a text. A file that was found in a folder and has no manifest belongs to another program."""
    may_be_foreign = not text.explicit and not _MANIFEST_KEY.search(text.text)
    if may_be_foreign and (text.hidden or text.path.lower().endswith(".json")):
        # Such as the settings of an editor, which are JSON with comments.
        return _skipped_file(text, skipped.NOT_A_MANIFEST)

    documents, mistakes = tree.parse(text.text)
    template_syntax = _template_syntax(text, mistakes)
    if template_syntax and may_be_foreign:
        return _skipped_file(text, skipped.NOT_A_MANIFEST)
    if template_syntax:
        return Document(findings=[_unrendered_template(text, template_syntax)])

    roots = [(root, document.shared) for document in documents for root in _objects(document.root)]
    is_parsed = not any(mistake.fatal for mistake in mistakes)
    if is_parsed and not roots:
        return _skipped_file(text, skipped.NO_OBJECTS)
    if is_parsed and not text.explicit and not any(_is_manifest(root) for root, _ in roots):
        return _skipped_file(text, skipped.NOT_A_MANIFEST)

    result = Document(may_be_patch=text.may_be_patch)
    for mistake in mistakes:
        finding = _syntax_finding(text, mistake)
        repaired = _repaired(text, mistake)
        if repaired != text.text:
            # Without the backslashes, the rest can be checked.
            result = read(replace(text, text=repaired))
            result.findings.append(finding)
            return result

        result.findings.append(finding if mistake.fatal else secret_values.without_key(finding))

    # The findings of a chart that the linter has rendered are moved to their templates later.
    sources = _helm_sources("" if text.rendering else text.text)
    for root, shared in roots:
        _read_object(result, text.path, root, _source_at(sources, root.line), shared=shared)
    return result


def _syntax_finding(text: Text, mistake: tree.Mistake) -> LintFinding:
    finding = syntax_error(UNREADABLE, text.path, mistake)
    if not _is_escaped_dollar(text, mistake):
        return finding

    message = "\\$ is not an escape sequence of YAML"
    return replace(finding, message=message, remedy="remove the backslash before each $")


def _skipped_file(text: Text, reason: str) -> Document:
    return Document(skipped=[Skipped("file", text.path, reason, text.path)])


def _unrendered_template(text: Text, mistake: tree.Mistake) -> LintFinding:
    message = "it has {{, as templates do, and was not rendered"
    remedy = "render it with its template engine and pipe the result to k8sha lint -, or quote a literal {{"
    finding = UNREADABLE.finding(text.path, mistake.line, mistake.column, mistake.field, message)
    return secret_values.without_key(replace(finding, remedy=remedy))


def _repaired(text: Text, mistake: tree.Mistake) -> str:
    """If the mistake is a ``\\$``, replaces the backslash of each with a space, so that the columns stay the same."""
    if not _is_escaped_dollar(text, mistake):
        return text.text
    return _QUOTED_VALUE.sub(lambda value: re.sub(r"(?<!\\)\\\$", " $", value[0]), text.text)


def _template_syntax(text: Text, mistakes: list[tree.Mistake]) -> tree.Mistake | None:
    """Returns the first syntax error on or just below a line with ``{{``."""
    if not mistakes or "{{" not in text.text:
        return None

    lines = text.text.split("\n")
    for mistake in mistakes:
        near = "".join(lines[max(mistake.line - 2, 0) : mistake.line])
        if "{{" in near and not _is_escaped_dollar(text, mistake):
            return mistake
    return None


def _is_escaped_dollar(text: Text, mistake: tree.Mistake) -> bool:
    """Whether a syntax error is a ``\\$`` in double quotes, as it is left over from a shell's here-document."""
    if "escape sequence" not in mistake.message:
        return False

    from_mistake = text.text.split("\n")[mistake.line - 1 :]
    return bool(from_mistake) and "\\$" in from_mistake[0]


def _objects(root: tree.Node) -> list[tree.Node]:
    """Returns the objects of a document."""
    kind = root.text("kind") or ""
    if root.value is None or (kind == "List" and root.get("items") is None):
        return []

    items = [item for item in objects(root) if item.value is not None]
    if kind == "List" or "apiVersion" not in root.entries:
        return items

    # The items of a list such as DeploymentList may leave out apiVersion and kind.
    for item in items:
        if item.entries and not {"apiVersion", "kind"} & item.entries.keys():
            item.entries["apiVersion"] = root.entries["apiVersion"]
            start = item.line, item.column
            item.entries["kind"] = tree.Node(kind.removesuffix("List"), "kind", start, item.end)
    return items


def _is_manifest(root: tree.Node) -> bool:
    """Whether a document is meant as an object, even if a field is missing or misspelt. Other programs' files have a
    ``kind`` or an ``apiVersion`` too, such as a kubeconfig or the values of a chart, but no metadata."""
    entries = {name.lower(): node for name, node in root.entries.items()}
    version = entries["apiversion"].raw if "apiversion" in entries else ""
    kind = entries["kind"].raw if "kind" in entries else ""
    if "metadata" in entries and entries["metadata"].entries:
        return bool(version or kind)

    is_built_in = kind in api_versions.SERVED and bool(version or "spec" in entries)
    return is_built_in or version.startswith(CONFIGURATION_GROUPS)


def _read_object(
    result: Document, path: str, root: tree.Node, source: str, *, shared: bool
) -> None:
    """Adds an object to the result, or the reason why the rules cannot check it."""
    # Any value may be encrypted, and an edit would break the checksum.
    if root.get("sops", "mac") is not None:
        _skip_encrypted(result, path, root)
        return

    metadata = _metadata_for_configuration(path, root)
    if metadata:
        data = {**_data(root, []), "metadata": metadata}
        result.manifests.append(Manifest(path, root, data, shared, source))
        return

    not_an_object = validation.missing_identity(path, root)
    if not_an_object:
        result.findings.append(not_an_object)
        result.complete = False
        for nested in _nested_objects(root):
            _read_object(result, path, nested, source, shared=True)
        return

    version = root.text("apiVersion") or ""
    kind = root.text("kind") or ""
    schema = validation.schema_of(path, root)
    if schema.not_served and kind not in api_versions.SERVED and kind != "PodSecurityPolicy":
        result.complete = False  # the misspelt kind may be one that another object refers to

    dollars: list[str] = []
    data = _data(root, dollars)
    variables = Variables()
    if dollars and kind != "Secret" and not skipped.is_release(version.rpartition("/")[0], kind):
        variables.substitute(root, schema.shape)
        if variables.defaulted:
            data = _data(root, dollars)

    manifest = Manifest(path, root, data, shared, source, has_variables=bool(variables.defaulted))
    if variables.unresolved:
        finding = _unresolved(manifest, variables.unresolved[0])
        result.findings.append(replace(finding, object=manifest.ref))
        return

    for node in variables.defaulted:
        name = variables.describe(node)
        reason = "values other than the default"
        result.skipped.append(Skipped("variable", name, reason, path, node.line + 1))

    _add_validated(result, manifest, schema)


def _skip_encrypted(result: Document, path: str, root: tree.Node) -> None:
    """Lists an object that SOPS has encrypted as not checked."""
    version = root.text("apiVersion") or ""
    kind = root.text("kind") or ""
    is_kind_encrypted = "ENC[" in kind

    name = path if is_kind_encrypted else f"{kind} {root.text('metadata', 'name') or ''}"
    result.skipped.append(Skipped("object", name, skipped.ENCRYPTED, path, root.line + 1))
    result.complete &= kind in {"Secret", "ConfigMap"} or is_kind_encrypted or "." in version


def _metadata_for_configuration(path: str, root: tree.Node) -> dict[str, str] | None:
    """Returns metadata for the configuration file of a tool such as kubeadm, which has a kind but no name. Returns None
    for any other document."""
    version = root.text("apiVersion") or ""
    kind = root.text("kind") or ""
    if kind and version.startswith(CONFIGURATION_GROUPS):
        return {"name": root.text("clusterName") or "kubernetes"}
    if root.text("metadata", "name"):
        return None

    group = version.rpartition("/")[0]
    if (group, kind) in list(resource_fields.FILE_KINDS):
        return {"name": path, "namespace": root.text("metadata", "namespace") or ""}
    return None


def _add_validated(result: Document, manifest: Manifest, schema: validation.Schema) -> None:
    """Adds the findings about an object, and the object itself unless the other rules cannot read it."""
    validated = validation.validate(manifest, schema, may_be_patch=result.may_be_patch)
    if validated.is_patch:
        result.skipped.append(manifest.as_skipped(skipped.PATCH))

    root = manifest.root
    for finding in (*validated.values, *validated.structure):
        is_named = root.text("metadata", "name") or root.text("metadata", "generateName")
        result.findings.append(replace(finding, object=manifest.ref if is_named else None))

    if not _make_readable(manifest, validated):
        result.skipped.append(manifest.as_skipped(skipped.INVALID))
        result.complete = False
    elif schema.not_served and schema.shape is None:
        result.skipped.append(manifest.as_skipped(skipped.INVALID))
    else:
        result.manifests.append(manifest)


def _make_readable(manifest: Manifest, validated: validation.Validation) -> bool:
    """Returns whether the other rules can read an object. Corrects its ``data`` after a few common mistakes, so that
    those do not hide the other findings."""
    data = manifest.data
    root = manifest.root
    refused = validated.refused_fields

    if manifest.kind == "PodDisruptionBudget":
        data.setdefault("spec", {})
        return not refused

    if manifest.kind == "ResourceQuota":
        # The rules about quotas cannot evaluate an invalid scope.
        return not refused and not validated.values

    lacks_selector = root.get("spec", "template", "spec") and not root.get("spec", "selector")
    if refused == ["spec"] and lacks_selector:
        # Assume the selector that the workload is meant to have.
        template = data["spec"]["template"]
        labels = labels_of(template) or {"app": manifest.name}
        template.setdefault("metadata", {})["labels"] = labels
        data["spec"]["selector"] = {"matchLabels": labels}
        return True

    is_only_data = refused and all(name.startswith("data.") for name in refused)
    if manifest.kind == "ConfigMap" and is_only_data:
        # With its values as strings, the program's settings can still be checked.
        node, _ = manifest.node("data")
        data["data"] = {key: value.text() or value.raw for key, value in node.entries.items()}
        return True

    return not refused


def _nested_objects(node: tree.Node) -> Iterator[tree.Node]:
    """Yields the objects below the keys of a document that is not an object itself, such as notes with examples."""
    for child in node.entries.values():
        if child.text("apiVersion") and child.text("kind") and child.text("metadata", "name"):
            yield child
        else:
            yield from _nested_objects(child)


def _unresolved(manifest: Manifest, node: tree.Node) -> LintFinding:
    """Reports a variable such as ``${REPLICAS}`` in a non-string field. GNU envsubst knows only the simplest form."""
    tool = "flux envsubst" if re.search(r"\$\{\w+[^\w}]", node.raw) else "envsubst"
    file = commands.command("{}", Path(manifest.path))
    command = f"… | {tool}" if manifest.path == STDIN else f"{tool} < {file}"
    message = f"it has the variable {Variables.describe(node)} and was not rendered: {command} | k8sha lint -"
    remedy = (
        "export the variables and substitute them, or give each a default, as in ${replicas:=3}"
    )
    return Report(manifest.path).add(UNREADABLE, node, message, remedy=remedy)


def _helm_sources(text: str) -> list[tuple[int, str]]:
    """Returns Helm's ``# Source:`` comments with their line numbers, after an empty entry for the start of the text."""
    sources = [(-1, "")]
    if "# Source: " not in text:
        return sources

    for number, line in enumerate(text.split("\n")):
        match = _HELM_SOURCE.match(line)
        if match:
            sources.append((number, match[1]))
    return sources


def _source_at(sources: list[tuple[int, str]], line: int) -> str:
    """Returns the template of the last ``# Source:`` comment up to a line."""
    following = bisect_right(sources, line, key=lambda entry: entry[0])
    _, template = sources[following - 1]
    return template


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
