"""Checks CustomResourceDefinitions, and the custom resources that the same manifests define."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine import structure
from pytest_k8sha.lint.engine.finding import FieldPath, LintFinding, Report, Rule
from pytest_k8sha.lint.engine.shapes import Shape, from_openapi
from pytest_k8sha.lint.sources.files import STDIN
from pytest_k8sha.lint.validation import CODES

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.containers.pods import Scope
    from pytest_k8sha.lint.sources.manifest import Manifest
    from pytest_k8sha.lint.whole_set import WholeSet

SCHEMA = Rule(
    "LNT-084",
    "error",
    "A custom resource that does not match its CustomResourceDefinition",
    "The API server rejects the object, or drops the field. Patterns and CEL rules are not evaluated.",
    "correct the field",
)
DEFINITION = Rule(
    "LNT-085",
    "error",
    "A CustomResourceDefinition that is rejected, or whose status is not protected",
    "The kind is not served, or each user who may write an object may also write its status. The rule finds a "
    "definition with a wrong name, without exactly one storage version, without the status subresource, or in one "
    "file with its objects.",
    "correct the definition",
)

GROUP = "apiextensions.k8s.io"
KIND = "CustomResourceDefinition"
_OBJECT_FIELDS = ("apiVersion", "kind", "metadata")


@lint_rule(DEFINITION, kinds=[(GROUP, KIND)])
def definition(crd: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a definition that the API server rejects, and a status that is not a subresource."""
    spec = crd.get("spec") or {}
    at = FieldPath(crd, ("spec",))
    group = spec.get("group")
    plural = value_at(spec, "names.plural")
    versions = spec.get("versions")
    if not (group and plural and versions):
        return  # a patch
    if name_of(crd) != f"{plural}.{group}":
        message = "the API server rejects a name other than PLURAL.GROUP"
        yield DEFINITION.failed(
            "wrong-name", FieldPath(crd, ("metadata", "name")), message, f"write {plural}.{group}"
        )

    stored = sum(version.get("storage") is True for version in versions)
    if stored != 1:
        message = f"the API server rejects it, because {stored} versions have storage: true"
        yield DEFINITION.failed(
            "storage-versions", at / "versions", message, "set it on exactly one version"
        )

    used = {obj["apiVersion"] for obj in scope.objects(group, value_at(spec, "names.kind"))}
    for index, version in enumerate(versions):
        has_status = value_at(version, "schema.openAPIV3Schema.properties.status.properties")
        if (
            has_status
            and value_at(version, "subresources.status") is None
            and f"{group}/{version['name']}" in used
        ):
            field = at / "versions" / index / "schema" / "openAPIV3Schema" / "properties" / "status"
            message = "status is not a subresource: a user who may edit the spec may also write the status, and a "
            message += "controller that updates /status gets 404"
            remedy = "add subresources: {status: {}} to the version, and have the controller write /status"
            yield DEFINITION.failed("no-status-subresource", field, message, remedy, "warning")


@lint_rule(SCHEMA, DEFINITION, manifests="a custom resource whose definition is in the manifests")
def custom_resources(whole_set: WholeSet) -> Iterator[LintFinding]:
    """Reports the custom resources that violate the schema of a definition in the manifests."""
    applied = whole_set.applied
    for crd in applied.inventory.objects(GROUP, KIND):
        group = value_at(crd, "spec.group")
        kind = value_at(crd, "spec.names.kind")
        instances = [manifest for manifest in applied.of_kind(kind) if manifest.group == group]
        if not instances:
            continue

        try:
            served = {f"{group}/{v['name']}": v for v in crd["spec"]["versions"] if v.get("served")}
            shapes = {name: _shape(version) for name, version in served.items()}
        except AttributeError, LookupError, TypeError:
            continue  # the schema of a definition is not validated
        if not shapes:
            continue

        first_in_same_file = _first_written_in(whole_set.manifest_of(crd).path, instances)
        for manifest in instances:
            findings = _violations(manifest, shapes)
            if manifest is first_in_same_file:
                findings.append(_same_file(manifest))

            whole_set.fields_checked.append(manifest)
            for finding in findings:
                yield replace(finding, object=manifest.ref)


def _first_written_in(path: str, manifests: list[Manifest]) -> Manifest | None:
    """Returns the first manifest of a file. Standard input and the output of Helm join several files."""
    for manifest in manifests:
        if manifest.path == path and path != STDIN and not manifest.source:
            return manifest
    return None


def _same_file(manifest: Manifest) -> LintFinding:
    report = Report(manifest.path)
    message = "the first kubectl apply of this file fails, because kubectl looks up all kinds before it creates any"
    remedy = f"move the definition of {manifest.kind} to a file that is applied first"
    kind = manifest.root.get("kind")
    return report.add(
        DEFINITION, kind, message, remedy=remedy, severity="note", code="defined-in-same-file"
    )


def _shape(version: Object) -> Shape:
    """Returns the shape of the objects of one version. The fields that every object has, and the status, are not
    checked."""
    shape = from_openapi(_as_enforced(version["schema"]["openAPIV3Schema"]))
    shape.fields |= dict.fromkeys((*_OBJECT_FIELDS, "status"), Shape("any"))
    return replace(shape, required=shape.required - {"status"})


def _as_enforced(schema: Any) -> Object:
    """Returns a schema without what the API server does not require of a manifest: fields with a default, and the
    metadata of an embedded object. Patterns are left out, because Python's syntax differs from Go's."""
    result = {key: value for key, value in schema.items() if key != "pattern"}
    properties = {
        name: _as_enforced(field) for name, field in (schema.get("properties") or {}).items()
    }
    if properties:
        embedded = _OBJECT_FIELDS if schema.get("x-kubernetes-embedded-resource") else ()
        result["properties"] = properties | {name: {} for name in embedded}

    result["required"] = [
        name for name in schema.get("required") or () if "default" not in properties.get(name, {})
    ]
    if schema.get("additionalProperties") is True:
        result["x-kubernetes-preserve-unknown-fields"] = True

    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            result[key] = _as_enforced(schema[key])
    return result


def _violations(manifest: Manifest, shapes: dict[str, Shape]) -> list[LintFinding]:
    """Checks a custom resource against the schema of its version."""
    report = Report(manifest.path, api="its CustomResourceDefinition")
    shape = shapes.get(manifest.data["apiVersion"])
    if shape:
        structure.check(report, manifest.root, shape)
    else:
        message = "its CustomResourceDefinition does not serve this version"
        remedy = f"write {' or '.join(shapes)}"
        report.add(SCHEMA, manifest.root.get("apiVersion"), message, remedy=remedy)

    if not report.findings:
        return []

    with_variable = {node.field for node in manifest.root.walk() if "$" in (node.text() or "")}
    violations = []
    for finding in report.findings:
        if finding.rule is structure.EMPTY:
            continue
        # A later step substitutes a variable. That may correct a value, but not an unknown field.
        if finding.field in with_variable and finding.rule is not structure.UNKNOWN:
            continue

        violation = replace(
            finding,
            rule=SCHEMA,
            severity=SCHEMA.severity,
            field=manifest.own_field(finding.field),
            message=f"{manifest.kind} {manifest.name}: {finding.message}",
            edits=(),
            code=CODES.get(finding.rule, "invalid-value"),
        )
        violations.append(violation)
    return violations
