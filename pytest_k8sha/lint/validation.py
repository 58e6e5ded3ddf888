"""Reports what the API server would reject, or silently drop, in one object.

An object is validated in this order:

1. `missing_identity`: it needs an apiVersion, a kind and a name.
2. `schema_of`: the API server must serve that apiVersion and kind.
3. `validate`: its fields must have the names and types of the schema (`engine.structure`). If they do, their values
   must meet the `constraints`.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from typing import TYPE_CHECKING

from pytest_k8sha.lint import api_versions, constraints, kinds, secret_values
from pytest_k8sha.lint.engine import structure
from pytest_k8sha.lint.engine.finding import LintFinding, Report, Rule
from pytest_k8sha.lint.for_systems import resource_fields

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.shapes import Shape
    from pytest_k8sha.lint.sources.manifest import Manifest

REFUSED = Rule(
    "LNT-002",
    "error",
    "An object that the API server rejects",
    "A field is missing, has an invalid value, or contradicts another, so the object or its pods cannot be created. "
    "The rule accepts a value with a variable, and what a feature gate or a newer release allows. In a file that "
    "looks like a patch, it checks only types and required fields.",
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

CODES = {
    structure.UNKNOWN: "unknown-field",
    structure.MISSING: "missing-field",
    structure.QUOTE: "string-expected",
    structure.UNQUOTE: "quoted-value",
    structure.TYPE: "wrong-type",
}
"""The cause codes of the structural rules."""

_USUAL_KEYS = frozenset({"apiVersion", "kind", "metadata", "spec", "data"})


@dataclass(frozen=True)
class Schema:
    """What the linter knows about the apiVersion and kind of an object."""

    shape: Shape | None
    """None for a custom resource, a CustomResourceDefinition, and an unknown kind."""
    not_served: LintFinding | None = None
    """The finding about a removed or misspelt apiVersion or kind."""


@dataclass
class Validation:
    """The findings about one object, apart by whether the other rules can still read it."""

    structure: list[LintFinding] = field(default_factory=list)
    """Findings about the kind, and about missing, unknown or mistyped fields."""
    values: list[LintFinding] = field(default_factory=list)
    """Findings such as a number that is out of range. The rules still read the object, unless it is a ResourceQuota."""
    is_patch: bool = False
    """Whether violated constraints were left out, because the object may be completed by another."""

    @property
    def refused_fields(self) -> list[str]:
        """The fields whose structure the API server rejects."""
        return [finding.field for finding in self.structure if finding.rule is REFUSED]


def missing_identity(path: str, root: Node) -> LintFinding | None:
    """Reports a document that lacks an apiVersion, a kind or a name. Such a document cannot be linted."""
    report = Report(path)
    if not isinstance(root.value, dict):
        return report.add(REFUSED, root, f"expected an object, got {structure.describe_type(root)}")

    missing = [name for name in ("apiVersion", "kind") if not root.text(name)]
    if not _has_name(root):
        missing.append("metadata.name")
    if not missing:
        return None

    message = f"{', '.join(missing)} missing"
    other_keys = [name for name in root.entries if name not in _USUAL_KEYS and name.isalpha()]
    similar = get_close_matches(missing[0].partition(".")[0], other_keys, n=1, cutoff=0.7)
    if similar:
        message = f"{message}; {similar[0]!r} is misspelt"

    to_write = list(missing)
    version = api_versions.SERVED.get(root.text("kind") or "")
    if version and missing[0] == "apiVersion":
        to_write[0] = f"apiVersion: {version}"

    return report.add(REFUSED, root, message, remedy=f"write {', '.join(to_write)}")


def _has_name(root: Node) -> bool:
    names = (root.get("metadata", "name"), root.get("metadata", "generateName"))
    return any(name and name.value for name in names)


def schema_of(path: str, root: Node) -> Schema:
    """Returns the schema of an object. One with a removed version is read as the version that replaces it."""
    version = root.text("apiVersion") or ""
    kind = root.text("kind") or ""
    class_name = api_versions.class_of(version, kind)

    not_served = None
    problem = api_versions.not_served(version, kind)
    if problem:
        not_served = _not_served(path, root, problem)
        class_name = api_versions.read_as_served(root, version, kind)

    if not class_name or kind == "CustomResourceDefinition":
        return Schema(None, not_served)
    return Schema(kinds.shape_of(class_name), not_served)


def _not_served(path: str, root: Node, problem: api_versions.NotServed) -> LintFinding:
    return Report(path).add(
        REMOVED, root.get(problem.field), problem.message, remedy=problem.remedy
    )


def validate(manifest: Manifest, schema: Schema, *, may_be_patch: bool) -> Validation:
    """Validates the fields of an object, and their values."""
    result = Validation()
    if schema.not_served:
        result.structure.append(schema.not_served)
    if manifest.data["apiVersion"] == "v1" and manifest.kind == "Secret":
        result.values = secret_values.not_encoded(manifest.path, manifest.root, REFUSED)

    if schema.shape is None:
        if "." in manifest.group and not schema.not_served:
            result.values = _check_custom_resource(manifest)
        result.structure += _check_name_type(manifest)
        return result

    result.structure += _check_fields(manifest, schema.shape)
    if result.refused_fields:
        return result  # the constraints rely on the types of the fields

    violations = list(constraints.findings(manifest.path, manifest.root, schema.shape, REFUSED))
    if violations and may_be_patch:
        result.is_patch = True
    elif manifest.kind == "Secret":
        result.values += [secret_values.without_key(finding) for finding in violations]
    else:
        result.values += violations
    return result


def _check_name_type(manifest: Manifest) -> list[LintFinding]:
    """Reports a name that YAML reads as another type, such as ``name: 123``. No schema is needed for that."""
    name = manifest.root.get("metadata", "name")
    if name is None or isinstance(name.value, str | None):
        return []

    message = f"expected a string, got {structure.describe_type(name)}"
    return [Report(manifest.path).add(REFUSED, name, message, remedy="write the name in quotes")]


def _check_custom_resource(manifest: Manifest) -> list[LintFinding]:
    """Reports a wrong API group, and unknown fields. Types are not checked, since a value may be a variable."""
    problem, shape = resource_fields.describe(str(manifest.data["apiVersion"]), manifest.kind)

    findings = []
    spec = manifest.root.get("spec")
    if shape and spec and spec.entries:
        for finding in _structural_findings(manifest, spec, shape):
            if finding.rule is structure.UNKNOWN:
                findings.append(_with_own_rule(finding, manifest))

    if problem:
        findings.append(_not_served(manifest.path, manifest.root, problem))
    return findings


def _check_fields(manifest: Manifest, shape: Shape) -> list[LintFinding]:
    """Reports the fields that the API server would reject or drop."""
    findings = []
    for finding in _structural_findings(manifest, manifest.root, shape):
        rated = kinds.rated(finding, shape) if finding.rule is structure.UNKNOWN else finding
        # Empty fields are common in the output of Helm, and count as absent.
        if rated.rule is not structure.EMPTY:
            findings.append(_with_own_rule(rated, manifest))

    if findings and manifest.kind == "Secret":
        findings = secret_values.without_values(findings, manifest.root)
    if any(finding.rule is REFUSED for finding in findings):
        return findings

    for path in kinds.SPECIFIED.get(manifest.kind, ()):
        node, exists = manifest.node(path)
        if not exists:
            report = Report(manifest.path)
            findings.append(report.add(REFUSED, node, f"{path} is missing", remedy=f"write {path}"))
            break
    return findings


def _structural_findings(manifest: Manifest, node: Node, shape: Shape) -> list[LintFinding]:
    report = Report(manifest.path, api="the kind")
    structure.check(report, node, shape)
    return report.findings


def _with_own_rule(finding: LintFinding, manifest: Manifest) -> LintFinding:
    """Maps a structural finding to this linter's rule ids, and drops edits that would change the object's meaning."""
    path = manifest.own_field(finding.field)
    encoded_section = "data." if manifest.kind == "Secret" else "binaryData."

    edits = finding.edits
    remedy = finding.remedy
    if finding.rule is structure.QUOTE and path.startswith(encoded_section):
        # In quotes, the digits would be decoded as base64.
        edits = ()
        remedy = "encode the value in base64"
    elif finding.rule is structure.UNQUOTE and path.endswith((".mode", ".defaultMode")):
        edits = ()
        remedy = "write the mode as a number; an octal mode needs a leading zero, as in 0644"
    elif manifest.shared or manifest.has_variables:
        # An edit at an anchor would change its aliases too.
        edits = ()

    rule = UNKNOWN if finding.rule is structure.UNKNOWN else REFUSED
    code = CODES.get(finding.rule, "")
    finding = replace(
        finding, rule=rule, severity=rule.severity, edits=edits, remedy=remedy, code=code
    )
    if rule is UNKNOWN:
        return secret_values.without_key(finding)
    return finding
