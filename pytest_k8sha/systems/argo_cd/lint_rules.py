"""The rules for the generators and the template of an ApplicationSet, and for what a project permits."""

import re
from collections.abc import Iterator
from fnmatch import fnmatchcase

from pytest_k8sha.extension import FieldPath, Finding, LintRules, Object, Scope, lint_rule, value_at
from pytest_k8sha.lint.for_systems.federation import NOT_PLACED, REJECTED

GROUP = "argoproj.io"
CLUSTER_PARAMETERS = frozenset(
    {"name", "nameNormalized", "server", "project", "metadata", "values"}
)
_PLACED_BY = (
    "metadata.name",
    "spec.destination.name",
    "spec.destination.server",
    "spec.destination.namespace",
)
"""The fields that decide where an Application goes. Other fields may hold the templates of a Helm chart."""
# Such as "{{ .values.region }}". The groups are the leading dot, if any, and "values".
_PARAMETER = re.compile(r"\{\{ *(\.?)([A-Za-z_][\w-]*)[\w./-]* *\}\}")


def overrides_template(spec: Object) -> bool:
    """Whether a patch or a generator replaces fields of the template."""
    parts = (part for generator in spec.get("generators") or [] for part in generator.values())
    return bool(spec.get("templatePatch")) or any(
        _has_value(value_at(part, "template")) for part in parts
    )


def _has_value(node: object) -> bool:
    if not isinstance(node, dict):
        return bool(node)
    return any(map(_has_value, node.values()))


@lint_rule(NOT_PLACED, REJECTED, kinds=[(GROUP, "ApplicationSet")])
def application_set(obj: Object, _: Scope) -> Iterator[Finding]:
    """Checks the generators of an ApplicationSet, and the fields of its template that place an Application."""
    spec = obj.get("spec") or {}
    at = FieldPath(obj, ("spec",))
    generators = spec.get("generators") or []
    for index, generator in enumerate(generators):
        # The count is 0 for another kind of generator, and for an empty matrix, which is a placeholder.
        count = len(value_at(generator, "matrix.generators") or [])
        if count not in {0, 2}:
            message = f"a matrix needs exactly two generators, and this one has {count}"
            remedy = "combine two; nest a matrix for a third"
            yield REJECTED.failed("matrix-size", at / "generators" / index, message, remedy)

    if overrides_template(spec):
        return

    destination = value_at(spec, "template.spec.destination") or {}
    name = value_at(spec, "template.metadata.name")
    if destination.get("name") and destination.get("server"):
        message = "the destination has both name and server, so Argo CD rejects each Application"
        yield REJECTED.failed(
            "two-destinations", at / "template" / "spec" / "destination", message, "remove one"
        )

    elements: list[Object] = []
    for generator in generators:
        if "selector" not in generator:  # a selector may leave only one of its elements
            elements += value_at(generator, "list.elements") or []

    if name and "{{" not in name and len(elements) > 1:
        message = (
            f"all {len(elements)} Applications get the same name, so Argo CD creates at most one"
        )
        remedy = "put a parameter that differs for each element into the name"
        yield NOT_PLACED.failed("same-name", at / "template" / "metadata" / "name", message, remedy)

    for path in _PLACED_BY:
        text = str(value_at(spec, f"template.{path}") or "")
        yield from _parameter_mistakes(
            spec, text, FieldPath(obj, ("spec", "template", *path.split(".")))
        )


def _provided_parameters(generator: Object) -> frozenset[str] | None:
    """Returns the parameters of a generator; None if they depend on something outside the manifest."""
    if "clusters" in generator and not value_at(generator, "clusters.flatList"):
        return CLUSTER_PARAMETERS

    elements = value_at(generator, "list.elements")
    if not elements or value_at(generator, "list.elementsYaml"):
        return None

    return frozenset(key.partition(".")[0] for element in elements for key in element)


def _parameter_mistakes(spec: Object, text: str, at: FieldPath) -> Iterator[Finding]:
    """Finds the parameters in a text of an ApplicationSet's template that will not be replaced."""
    is_go = bool(spec.get("goTemplate"))
    by_generator = [_provided_parameters(generator) for generator in spec.get("generators") or []]
    provided = [names for names in by_generator if names]
    has_condition = re.search(r"\{\{-? *(?:if|with|range)\b", text)
    for match in _PARAMETER.finditer(text):
        dot, name = match.groups()
        lacking = [names for names in provided if name not in names]
        if dot and not is_go:
            message = f"{match[0]} is left as text, because goTemplate is not set"
            remedy = "set spec.goTemplate: true, or remove the dot"
            yield NOT_PLACED.failed("template-syntax", at, message, remedy, "warning")
        elif is_go and not dot:
            if any(name in names for names in provided):
                message = (
                    f"with goTemplate, {match[0]} calls a function instead of reading the parameter"
                )
                yield NOT_PLACED.failed(
                    "template-syntax", at, message, f"write a dot before {name}"
                )
        elif lacking and not has_condition:
            message = f"a generator has no parameter {name}"
            remedy = f"use one of {', '.join(sorted(lacking[0]))}"
            yield NOT_PLACED.failed(f"unknown-parameter:{name}", at, message, remedy)


@lint_rule(NOT_PLACED, kinds=[(GROUP, "Application")])
def project_permissions(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds what an Application needs, and its AppProject does not permit."""
    spec = obj.get("spec") or {}
    projects = scope.by_name(GROUP, "AppProject", obj["metadata"]["namespace"])
    project = projects.get(spec.get("project", ""), {})
    repositories = value_at(project, "spec.sourceRepos")
    if not repositories:
        return

    lacking = {}
    for source in spec.get("sources") or [spec.get("source") or {}]:
        if not any(_matches(source.get("repoURL"), pattern) for pattern in repositories):
            lacking["sourceRepos"] = "its repository"

    target = spec.get("destination") or {}
    if not _permits_destination(project, target):
        lacking["destinations"] = "its destination"

    existing = {
        "default",
        "kube-system",
        obj["metadata"]["namespace"],
        *scope.by_name("", "Namespace"),
    }
    creates = "CreateNamespace=true" in (value_at(spec, "syncPolicy.syncOptions") or [])
    kinds = [entry.get("kind") for entry in project["spec"].get("clusterResourceWhitelist") or []]
    needs_namespace = creates and target.get("namespace") not in existing
    if needs_namespace and not any(_matches("Namespace", kind) for kind in kinds):
        lacking["clusterResourceWhitelist"] = (
            "the kind Namespace, which CreateNamespace=true needs for a new namespace"
        )

    # These are warnings, because a global project, or a Secret of a repository or cluster, can permit more.
    at = FieldPath(obj, ("spec", "project"))
    for field, subject in lacking.items():
        message = f"AppProject {spec['project']} does not permit {subject}"
        remedy = f"add it to the project's {field}"
        yield NOT_PLACED.failed(f"not-permitted:{field}", at, message, remedy, "warning")


def _permits_destination(project: Object, target: Object) -> bool:
    for entry in project["spec"].get("destinations") or []:
        if not _matches(target.get("namespace"), entry.get("namespace")):
            continue

        for key in ("server", "name"):
            if key in entry and _matches(target.get(key), entry[key]):
                return True
    return False


def _matches(value: str | None, pattern: str | None) -> bool:
    """Returns whether a value matches a glob pattern of an AppProject.

    In doubt, as with a negation or a variable, it matches. The spellings of a URL are treated
    alike.
    """
    value = _normalize(value)
    pattern = _normalize(pattern)
    if not value or not pattern or re.search(r"[!${<]", value + pattern):
        return True
    return fnmatchcase(value, pattern)


def _normalize(text: str | None) -> str:
    """Converts ``https://Example.com/org/app.git`` to ``example.com/org/app``."""
    return re.sub(r"^\w+://|(\.git)?/?$", "", (text or "").lower()).replace(":", "/")


LINT_RULES = [LintRules.of(__name__)]
RULES = LINT_RULES[0].objects
