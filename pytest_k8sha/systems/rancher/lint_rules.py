"""The rules of ``k8sha lint`` for the namespaces and members of Rancher's projects."""

from collections.abc import Iterator

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Scope,
    annotations_of,
    labels_of,
    lint_rule,
)
from pytest_k8sha.lint.tenants.rules import HIERARCHY
from pytest_k8sha.systems.rancher import GROUP
from pytest_k8sha.systems.rancher.namespace_managers import PROJECT

_SUBJECTS = (
    ("userName", "userPrincipalName"),
    ("groupName", "groupPrincipalName"),
    ("serviceAccount",),
)


@lint_rule(HIERARCHY, kinds=[("", "Namespace")])
def _namespace(namespace: Object, _: Scope) -> Iterator[Finding]:
    if PROJECT not in {*annotations_of(namespace), *labels_of(namespace)}:
        return

    # too slow to import for every file.
    from pytest_k8sha.systems.rancher.checks import project_id_problems

    field = "annotations" if PROJECT in annotations_of(namespace) else "labels"
    at = FieldPath(namespace, ("metadata", field, PROJECT))
    for problem in project_id_problems(namespace):
        yield HIERARCHY.failed(problem.code, at, str(problem), problem.remedy, "warning")


@lint_rule(HIERARCHY, kinds=[(GROUP, "ProjectRoleTemplateBinding")])
def _member(binding: Object, _: Scope) -> Iterator[Finding]:
    project = binding.get("projectName", "")
    if "$" not in project and not all(project.partition(":")):
        message = "Rancher rejects a projectName without its cluster"
        at = FieldPath(binding, ("projectName",))
        yield HIERARCHY.failed("project-id-incomplete", at, message, "write CLUSTER:PROJECT")

    if sum(any(map(binding.get, fields)) for fields in _SUBJECTS) != 1:
        message = (
            "Rancher rejects a binding unless it has exactly one user, group or service account"
        )
        at = FieldPath(binding, ("metadata", "name"))
        yield HIERARCHY.failed("not-one-subject", at, message, "write one binding for each subject")


LINT_RULES = [LintRules.of(__name__)]
